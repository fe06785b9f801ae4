//! The access that a request would give, and the people who can approve it.
//!
//! **Invariants.** A requester learns the names of policies and roles, and none of their text.

use model::UniqueIdKind;
use policy::SourceLabel;
use wire::v1;

use super::{GRANT, list, stored};
use crate::{
    Ctx, Error, Identity, PRINCIPALS_PER_PAGE_MAX, Page, WhoCan,
    authz::authorize::{Extra, demand, demand_entity},
    iam::{group_access::GroupAccess, timed::duration_key},
    who_can,
};

const APPROVERS_MAX: usize = 10;
/// The search for approvers runs under the state's lock.
const PAGES_MAX: usize = 10;

/// Describes the request that a filter names. Returns `None` unless the caller may see it.
///
/// # Errors
/// As [`list`].
pub fn details(
    identity: &Identity,
    ctx: &Ctx<'_>,
    filter: &v1::ListAccessRequestsRequest,
) -> Result<Option<v1::AccessRequestDetails>, Error> {
    if filter.id.is_empty() || list(identity, ctx, filter)?.is_empty() {
        return Ok(None);
    }
    let request = stored::find(identity, ctx, &filter.id)?;
    let (mut access, has_more_access) =
        GroupAccess::of(identity, request.user, request.group, ctx.now).rows(identity);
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

/// An approver by a built-in policy is an administrator, and comes last.
fn approvers(identity: &Identity, ctx: &Ctx<'_>, request: &stored::Request) -> Vec<String> {
    let secs = request.shown.duration_seconds.to_string();
    let keys = [
        ("writ:GrantDurationSeconds", &*secs),
        ("aws:MultiFactorAuthPresent", "true"),
        ("aws:MultiFactorAuthAge", "0"),
        ("aws:SecureTransport", "true"),
    ];
    let mut question = WhoCan {
        action: GRANT.to_owned(),
        resource: request.shown.group.clone(),
        context: keys.map(|(key, value)| (key.to_owned(), vec![value.to_owned()])).into(),
        page: Page { marker: None, max_items: PRINCIPALS_PER_PAGE_MAX },
    };
    let mut all = Vec::new();
    for _ in 0..PAGES_MAX {
        let page = who_can(identity, ctx.now, ctx.caller.account, &question);
        // The root user has no statements.
        all.extend(
            page.items
                .into_iter()
                .filter(|it| !it.statements.is_empty() && it.unique_id != request.user.id),
        );
        let Some(next) = page.next else { break };
        question.page.marker = Some(next);
    }
    all.sort_by_cached_key(|it| {
        let is_general = it.statements.iter().any(|own| is_built_in(&own.label));
        (is_general, it.unique_id.kind() == Some(UniqueIdKind::Role), it.arn.clone())
    });
    all.into_iter().take(APPROVERS_MAX).map(|it| it.arn.to_string()).collect()
}

fn is_built_in(label: &SourceLabel) -> bool {
    matches!(label, SourceLabel::Managed { arn } if arn.contains("::aws:"))
}
