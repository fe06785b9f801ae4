//! Evaluates a role's stored trust policy, for `AssumeRole` and for the simulator.
//!
//! **Invariants.** A trust policy that may have been removed allows no caller.

use std::sync::Arc;

use model::UniqueId;
use policy::{Decision, Document, Layer, Request, TrustCaller, evaluate_trust, keys_read};
use wire::v1::authorization_record::{Answer, Trust};

use super::origin::SET_CONTEXT;
use crate::{
    Ctx, Reader,
    authz::{
        authorize::{Extra, context},
        check::implicit,
    },
    call::decisions::note_trust,
    state::{
        entity::Entity,
        field::{TRUST_POLICY, readings::Unanimous},
        index::StoredDocument,
    },
};

/// All concurrent versions of a trust policy.
pub(crate) struct TrustPolicy {
    pub(crate) alternatives: Vec<Arc<Document>>,
    /// The unique id that each principal's ARN had when the policy was saved.
    pub(crate) bindings: Vec<(String, UniqueId)>,
}

impl TrustPolicy {
    /// Returns `None` if the policy may have been removed.
    pub(crate) fn of(identity: &dyn Reader, role: Entity) -> Option<Self> {
        let (sides, is_certain) = Unanimous::of_parsed(identity.document(&TRUST_POLICY, role, ""));
        is_certain.then(|| Self::of_sides(&Vec::from_iter(sides)))
    }

    pub(crate) fn of_sides(sides: &[&Arc<StoredDocument>]) -> Self {
        Self {
            alternatives: sides.iter().map(|stored| Arc::clone(&stored.document)).collect(),
            bindings: (sides.iter().flat_map(|stored| &stored.message.bindings))
                .filter_map(|binding| Some((binding.arn.clone(), binding.unique_id.parse().ok()?)))
                .collect(),
        }
    }

    pub(crate) fn decide(&self, caller: &TrustCaller, request: &Request<'_>) -> Decision {
        evaluate_trust(&self.alternatives, &self.bindings, caller, request)
    }
}

/// Returns the trust policy's decision on the caller.
pub(super) fn trust(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, resource): (&str, &str),
    role: Entity,
    extra: &Extra,
) -> Decision {
    let Some(policy) = TrustPolicy::of(identity, role) else { return untrusted() };
    let mut arns = vec![ctx.caller.arn(identity).to_string()];
    if let Some(entity) = ctx.caller.entity() {
        arns.extend(identity.arns(entity).iter().map(ToString::to_string));
    }
    arns.dedup();
    let caller =
        TrustCaller { account: ctx.caller.account, arns, unique_id: ctx.caller.unique_id() };
    let reads_keys = policy.alternatives.iter().any(|it| !keys_read(it, action).is_empty());
    let context = reads_keys.then(|| context(identity, ctx, (action, resource), extra));
    let context = context.unwrap_or_default();
    let request = Request { action, resource, context: &context };
    let decision = policy.decide(&caller, &request);
    note_trust(identity, (role, ctx.caller.entity()), (&request, &decision), || {
        let TrustCaller { account, arns, unique_id } = caller;
        let needs = match action {
            SET_CONTEXT => Answer::Silent,
            _ if account == role.account => Answer::AllowsDirectly,
            _ => Answer::Allows,
        };
        let (account, principal) = (account.number(), unique_id.to_string());
        Trust { account, principal, arns, needs: needs.into(), ..Trust::default() }
    });
    decision
}

/// Returns the decision of a trust policy that does not name the caller.
pub(super) fn untrusted() -> Decision {
    implicit(Layer::Trust)
}
