//! Decides a question about assuming a role with the role's stored trust policy, as STS does.
//!
//! **Invariants.** A role that the node does not have trusts no principal. The statements and keys
//! of another account's trust policy stay hidden.

use model::{Arn, UniqueIdKind};
use policy::{
    Context, Decision, Explanation, Layer, Layers, Outcome, Request, ResourceLayer, Source,
    SourceLabel, Step, TrustCaller, TrustGrant, Verdict, evaluate, evaluate_granted, is_assumption,
};

use super::Question;
use crate::{
    Principal, Reader,
    authz::{
        authorize::find_arn,
        check::{Asked, implicit},
        principal::insert_tags,
    },
    state::entity::Entity,
    sts::trust_policy::TrustPolicy,
};

impl Question<'_> {
    /// Returns true if the verdict depends on a role's stored trust policy.
    pub fn reads_trust_policy(&self) -> bool {
        self.resource_policy.is_none() && is_assumption(self.action, self.resource)
    }

    /// Returns the decision, unless the principal's `own` policies alone give it.
    pub(super) fn decide_by_trust(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        own: &Layers,
        request: &Request<'_>,
    ) -> Option<Decision> {
        let by_own = evaluate(own, request);
        if let Verdict::ExplicitDeny { .. } = by_own.verdict {
            return None;
        }
        // AWS: a root user cannot assume a role.
        let role = self.role(identity).filter(|_| asked.caller.principal != Principal::Root);
        let Some((role, policy)) = role.and_then(|it| Some((it, TrustPolicy::of(identity, it)?)))
        else {
            return Some(implicit(Layer::Trust));
        };
        let is_own = role.account == asked.caller.account;
        let mut trusted = policy.decide(&self.trust_caller(identity, asked), request);
        trusted.statements.retain(|_| is_own);
        match trusted.grant {
            None => Some(trusted),
            Some(TrustGrant::Direct) if is_own && !by_own.is_allowed() => {
                let mut granted = evaluate_granted(own, request);
                if granted.is_allowed() {
                    granted.statements.extend(trusted.statements);
                }
                Some(granted)
            }
            Some(TrustGrant::Direct | TrustGrant::Account) => None,
        }
    }

    /// The node has the role's tags, so the question need not give them.
    pub(super) fn insert_role_tags(&self, context: &mut Context, identity: &dyn Reader) {
        let Some(role) = self.role(identity) else { return };
        for prefix in ["aws:ResourceTag/", "iam:ResourceTag/"] {
            context.insert_unknown_under(prefix);
            context.assume_absent(&format!("{prefix}*"));
            insert_tags(context, identity, role, prefix);
        }
    }

    /// Returns the trust policy of a role of the principal's account, to find its condition keys.
    pub(super) fn trust_layer(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        context: &Context,
    ) -> Option<ResourceLayer> {
        let role = self.role(identity).filter(|role| role.account == asked.caller.account)?;
        let TrustPolicy { alternatives, bindings } = TrustPolicy::of(identity, role)?;
        let sources = vec![Source { label: SourceLabel::Trust, certain: true, alternatives }];
        Some(ResourceLayer { sources, bindings, ..self.resource_side(identity, asked, context) })
    }

    fn role(&self, identity: &dyn Reader) -> Option<Entity> {
        let (role, session) = find_arn(identity, &self.resource.parse().ok()?)?;
        let is_role = session.is_none() && role.id.kind() == Some(UniqueIdKind::Role);
        (is_role && identity.can_act(role)).then_some(role)
    }

    fn trust_caller(&self, identity: &dyn Reader, asked: &Asked) -> TrustCaller {
        let caller = self.caller().unwrap_or(&asked.caller);
        let own = caller.entity().map(|entity| identity.arns(entity)).unwrap_or_default();
        let mut arns: Vec<String> = own.iter().map(Arn::to_string).collect();
        arns.extend(self.principal_arn(identity));
        TrustCaller { account: caller.account, arns, unique_id: caller.unique_id() }
    }
}

/// Explains a decision that the principal's own policies did not make.
pub(crate) fn explained(decision: Decision) -> Explanation {
    let is_trusted = decision.statements.iter().any(|one| one.label == SourceLabel::Trust);
    let outcome = match decision.verdict {
        Verdict::ExplicitDeny { layer: Layer::Trust } => Some(Outcome::Denies),
        Verdict::ImplicitDeny { layer: Layer::Trust } => Some(Outcome::AllowsNothing),
        Verdict::Allow if is_trusted => Some(Outcome::Allows),
        Verdict::Allow | Verdict::ExplicitDeny { .. } | Verdict::ImplicitDeny { .. } => None,
    };
    let step = |outcome| Step { layer: Layer::Trust, outcome, policies: 1 };
    Explanation { chain: Vec::from_iter(outcome.map(step)), ..Explanation::bare(decision) }
}
