//! Evaluates a role's stored trust policy, for `AssumeRole` and for the simulator.
//!
//! **Invariants.** A trust policy that may have been removed allows no caller.

use std::sync::Arc;

use model::UniqueId;
use policy::{Decision, Document, Layer, Request, TrustCaller, evaluate_trust};

use crate::{
    Ctx, Identity,
    authz::{
        authorize::{Extra, context},
        check::implicit,
    },
    state::{entity::Entity, field::TRUST_POLICY},
};

/// All concurrent versions of a trust policy.
pub(crate) struct TrustPolicy {
    pub(crate) alternatives: Vec<Arc<Document>>,
    /// The unique id that each principal's ARN had when the policy was saved.
    pub(crate) bindings: Vec<(String, UniqueId)>,
}

impl TrustPolicy {
    /// Returns `None` if the policy may have been removed.
    pub(crate) fn of(identity: &Identity, role: Entity) -> Option<Self> {
        let sides = identity.document(&TRUST_POLICY, role, "");
        if sides.is_empty() || sides.iter().any(Option::is_none) {
            return None;
        }
        let stored = || sides.iter().flatten();
        Some(Self {
            alternatives: stored().map(|stored| Arc::clone(&stored.document)).collect(),
            bindings: stored()
                .flat_map(|stored| &stored.message.bindings)
                .filter_map(|binding| Some((binding.arn.clone(), binding.unique_id.parse().ok()?)))
                .collect(),
        })
    }

    pub(crate) fn decide(&self, caller: &TrustCaller, request: &Request<'_>) -> Decision {
        evaluate_trust(&self.alternatives, &self.bindings, caller, request)
    }
}

/// Returns the trust policy's decision on the caller.
pub(super) fn trust(
    identity: &Identity,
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
    let context = context(identity, ctx, (action, resource), extra);
    policy.decide(&caller, &Request { action, resource, context: &context })
}

/// Returns the decision of a trust policy that does not name the caller.
pub(super) fn untrusted() -> Decision {
    implicit(Layer::Trust)
}
