//! The access that a request would give, and the people who can approve it.
//!
//! **Invariants.** A requester learns the names of policies and roles, and none of their text.

use std::collections::BTreeSet;

use model::UniqueIdKind;
use policy::{Request, SourceLabel, evaluate};
use wire::v1;

use super::{GRANT, list, stored};
use crate::{
    Ctx, Error, Principal, Reader,
    authz::{
        access::caller_of,
        authorize::{Extra, context, demand, demand_entity},
        check::principal_of,
        effective::layers,
    },
    iam::{group_access::GroupAccess, timed::duration_key},
    state::entity::Entity,
};

const APPROVERS_MAX: usize = 10;
/// The search for approvers reads so many users and so many roles, under the state's lock.
const CANDIDATES_MAX: usize = 5_000;
const MFA: [(&str, &str); 2] =
    [("aws:MultiFactorAuthPresent", "true"), ("aws:MultiFactorAuthAge", "0")];

/// Describes the request that a filter names. Returns `None` unless the caller may see it.
///
/// # Errors
/// As [`list`].
pub fn details(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    filter: &v1::ListAccessRequestsRequest,
) -> Result<Option<v1::AccessRequestDetails>, Error> {
    if filter.id.is_empty() || list(identity, ctx, filter)?.is_empty() {
        return Ok(None);
    }
    let request = stored::find(identity, ctx, &filter.id)?;
    let (mut access, has_more_access) = access_of(identity, ctx, &request).rows(identity);
    let may_grant =
        |secs| demand_entity(identity, ctx, GRANT, request.group, duration_key(secs)).is_ok();
    if ![request.shown.duration_seconds, 1].into_iter().any(may_grant)
        && demand(identity, ctx, "writ:GetPrincipalAccess", "*", &Extra::new()).is_err()
    {
        let name = |v1::RequestedAccess { role, policy, .. }| v1::RequestedAccess {
            role,
            policy,
            ..Default::default()
        };
        access = access.into_iter().map(name).collect();
        access.sort_by(|one, other| (&one.role, &one.policy).cmp(&(&other.role, &other.policy)));
        access.dedup();
    }
    let approvers =
        if request.is_pending() { approvers(identity, ctx, &request) } else { Vec::new() };
    Ok(Some(v1::AccessRequestDetails { access, has_more_access, approvers }))
}

pub(super) fn access_of(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    request: &stored::Request,
) -> GroupAccess {
    let user = caller_of(request.user.account, Principal::User(request.user.id));
    let own = layers(identity, &user, ctx.now).unwrap_or_default();
    GroupAccess::of(identity, (request.user, &own), request.group, ctx.now)
}

/// Decides each principal's approval with MFA, for the requested time or the shortest. An approver
/// by a built-in policy is an administrator, and comes last.
fn approvers(identity: &dyn Reader, ctx: &Ctx<'_>, request: &stored::Request) -> Vec<String> {
    let account = request.user.account;
    let approver = |id| {
        let caller = &caller_of(account, principal_of(id)?);
        caller.check_can_act(identity).ok()?;
        let (own, resource) = (layers(identity, caller, ctx.now)?, &*request.shown.group);
        let decisions = [request.shown.duration_seconds, 1].into_iter().map(|secs| {
            let ctx = &Ctx { caller, ..*ctx };
            let mut context = context(identity, ctx, (GRANT, resource), &duration_key(secs));
            MFA.iter().for_each(|(key, value)| context.insert(key, *value));
            evaluate(&own, &Request { action: GRANT, resource, context: &context })
        });
        let (is_short, decision) = decisions.enumerate().find(|(_, it)| it.is_allowed())?;
        let is_general = decision.statements.iter().any(|it| is_built_in(&it.label));
        let arn = identity.face(Entity { account, id }).arn.to_string();
        Some((is_general, is_short, id.kind() == Some(UniqueIdKind::Role), arn))
    };
    let kinds = [UniqueIdKind::User, UniqueIdKind::Role].into_iter();
    let ids = kinds.flat_map(|kind| identity.index().heads(account, kind).take(CANDIDATES_MAX));
    let all = BTreeSet::from_iter(ids.filter(|id| *id != request.user.id).filter_map(approver));
    all.into_iter().take(APPROVERS_MAX).map(|(.., arn)| arn).collect()
}

fn is_built_in(label: &SourceLabel) -> bool {
    matches!(label, SourceLabel::Managed { arn } if arn.contains("::aws:"))
}
