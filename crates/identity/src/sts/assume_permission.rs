//! Decides one action of `AssumeRole` from the caller's policies and the role's trust policy.
//!
//! **Invariants.** A refusal does not show whether the role exists.
//!
//! **Must not know:** how sessions are sealed.

use policy::{Decision, TrustGrant, Verdict};

use super::trust_policy::{trust, untrusted};
use crate::{
    Ctx, Error, Reader,
    authority::Needs,
    authz::authorize::{Extra, decide, demand_granted, denied, resource_tags},
    call::decisions::note_spared,
    state::entity::Entity,
};

/// The caller's own policies and the role's trust policy together. AWS: within one account, a trust
/// policy that names the caller itself is enough; one that names the account leaves it to the
/// account's policies; across accounts both must allow. Returns the grants that the call needs.
pub(super) fn permit_action(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, resource): (&str, &str),
    role: Option<Entity>,
    told: &Extra,
) -> Result<Needs, Error> {
    // A refusal does not tell the role's tags: it may be another account's.
    let mut extra = told.clone();
    extra.extend(role.into_iter().flat_map(|role| resource_tags(identity, role)));
    let own = decide(identity, ctx, action, resource, &extra);
    let asked = (action, resource);
    let refuse = |decision: &Decision| Err(denied(identity, ctx, decision, asked, told));
    if let Verdict::ExplicitDeny { .. } = own.verdict {
        return refuse(&own);
    }
    let trust = match role {
        Some(role) => trust(identity, ctx, (action, resource), role, &extra),
        None => untrusted(),
    };
    if !trust.is_allowed() {
        // Which of its statements said so is the role's account's to know.
        return refuse(&Decision { statements: Vec::new(), ..trust });
    }
    let same_account = role.is_some_and(|role| role.account == ctx.caller.account);
    if same_account && trust.grant == Some(TrustGrant::Direct) {
        // The trust policy stands in for the caller's identity policies.
        if !own.is_allowed() {
            demand_granted(identity, ctx, action, resource, &extra)?;
        }
        note_spared(identity, action);
        return Ok(Needs::default());
    }
    if own.is_allowed() {
        return Ok(Needs::of(identity, ctx, asked, &extra));
    }
    refuse(&own)
}
