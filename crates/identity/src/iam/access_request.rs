//! A user's request for a group, which another person's approval turns into a grant.
//!
//! **Invariants.** No decision on access reads a request. An approval is `CreateGrant` by the
//! approver. A concurrent denial or cancellation doubts it, and so does the requester's disabling,
//! new password or loss of the permission to ask.

mod details;
pub(crate) mod stored;

use std::collections::BTreeMap;

use model::{AccountId, GroupName, UniqueId};
use wire::v1;

pub use self::details::details;
use self::stored::{APPROVED, CANCELLED, DENIED, Request};
use super::{
    group::{self, Membership},
    timed::{GrantDuration, Link, Reason, duration_key},
};
use crate::{
    Ctx, Error, Outcome, Principal, Reader, Reply, SelfServiceFault as Fault,
    authority::federated_names,
    authz::authorize::{Extra, check_credential, decide, demand, demand_entity, demand_granted},
    call::{reliance, writes::Writes},
    console::refusal,
    facts::fact::Fact,
    state::{
        entity::Entity,
        field::{ACCESS_REQUEST, readings::Term},
    },
};

pub(crate) const REQUEST: &str = "writ:RequestAccess";
pub(crate) const GRANT: &str = "iam:AddUserToGroup";
pub(crate) const PENDING_MS: u64 = 24 * 3_600_000;
const RETAIN_MS: u64 = 30 * 86_400_000;
pub(crate) const PENDING_PER_USER_MAX: usize = 10;
/// The most requests of an account. One reply holds all of them.
pub(crate) const STORED_MAX: usize = 1_000;
/// One user's requests must not push out the others'.
const STORED_PER_USER_MAX: usize = 50;

/// Asks for a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestAccess {
    pub(crate) group: GroupName,
    pub(crate) duration: GrantDuration,
    pub(crate) reason: Reason,
}

/// Approves, denies or cancels a request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decision {
    /// The request's id or ARN.
    pub id: String,
    /// A note for the requester.
    pub comment: Reason,
    /// Replaces the requested duration in an approval.
    pub duration: Option<GrantDuration>,
}

impl RequestAccess {
    /// The duration counts from the approval.
    pub fn new(group: GroupName, duration: GrantDuration, reason: Reason) -> Self {
        Self { group, duration, reason }
    }
}

impl Decision {
    /// Returns a decision without a comment.
    pub fn new(id: String) -> Self {
        Self { id, comment: Reason::default(), duration: None }
    }
}

/// Lists the requests that the caller may see, the newest first.
///
/// # Errors
/// When the caller's credential is not valid.
pub fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    filter: &v1::ListAccessRequestsRequest,
) -> Result<Vec<v1::AccessRequest>, Error> {
    check_credential(identity, ctx)?;
    let sees_all = demand(identity, ctx, "writ:ListGrants", "*", &Extra::new()).is_ok();
    let mut known = BTreeMap::new();
    let mut may_grant = |group: Entity, secs: u64| {
        let ask = || demand_entity(identity, ctx, GRANT, group, duration_key(secs)).is_ok();
        *known.entry((group, secs)).or_insert_with(ask)
    };
    let mut all = match filter.id.as_str() {
        "" => stored::all(identity, ctx).into_iter().map(|it| it.current(identity)).collect(),
        id => Vec::from_iter(stored::find(identity, ctx, id).ok()),
    };
    all.retain(|request| !filter.only_pending || request.is_pending());
    let visible = all.into_iter().rev().filter_map(|request| {
        let in_full = may_grant(request.group, request.shown.duration_seconds);
        let is_approver = in_full || may_grant(request.group, 1);
        let is_own = request.is_by(identity, ctx.caller);
        let may_decide = is_approver && !is_own && request.is_pending();
        let may_approve_in_full = may_decide && in_full;
        (sees_all || is_approver || is_own && demand_own(identity, ctx, &request).is_ok())
            .then_some(v1::AccessRequest {
                is_own,
                may_decide,
                may_approve_in_full,
                ..request.shown
            })
    });
    Ok(visible.collect())
}

pub(crate) fn arn(account: AccountId, id: &str) -> String {
    format!("arn:aws:writ::{account}:access-request/{id}")
}

pub(crate) fn deny(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    decision: &Decision,
) -> Result<Outcome, Error> {
    let mut request = stored::find(identity, ctx, &decision.id)?;
    demand_approver(identity, ctx, &request, 1)
        .or_else(|_| demand_approver(identity, ctx, &request, request.shown.duration_seconds))?;
    request.close(identity, ctx, DENIED, decision)?;
    save(identity, ctx, request, (|it| Fact::Claims(it), GRANT), Writes::new(ctx.caller.account))
}

pub(crate) fn cancel(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    decision: &Decision,
) -> Result<Outcome, Error> {
    let mut request = stored::find(identity, ctx, &decision.id)?;
    demand_own(identity, ctx, &request)?;
    request.close(identity, ctx, CANCELLED, decision)?;
    request.shown.is_own = true;
    save(identity, ctx, request, (|it| Fact::Claims(it), REQUEST), Writes::new(ctx.caller.account))
}

/// Lets a user end the grant that its own request gave it, unless that lifts a `Deny` or a policy
/// denies the removal. An error explains a refusal better than the missing permission does.
pub(super) fn permit_return(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    edge: &Membership,
) -> Option<Result<(Link, Writes), Error>> {
    let user = requester(ctx).filter(|it| identity.face(*it).name == edge.user.as_str())?;
    let own = identity.may_find(user.account, &edge.user).ok().filter(|it| *it == user);
    let pair = (own?, identity.may_find(user.account, &edge.group).ok()?);
    let request = identity.without_copying(|| {
        let all = stored::all(identity, ctx).into_iter().filter(|it| (it.user, it.group) == pair);
        let approved = all.map(|it| it.current(identity)).filter(|it| it.shown.status == APPROVED);
        approved.max_by_key(|it| it.shown.grant_ends_ms)
    })?;
    let refuse = |text: &str| Err(Error::AccessDenied { message: text.to_owned().into() });
    if request.shown.grant_ends_ms == 0 {
        let has_left = group::link(pair.0, pair.1).read(identity).may().next().is_none();
        return has_left.then(|| refuse("This access has already ended."));
    }
    if identity.without_copying(|| details::access_of(identity, ctx, &request).limits()) {
        return Some(refuse(
            "A Deny comes with this group, so only an approver can end the grant.",
        ));
    }
    let removal =
        decide(identity, ctx, "iam:RemoveUserFromGroup", &request.shown.group, &duration_key(0));
    let is_denied = matches!(removal.verdict, policy::Verdict::ExplicitDeny { .. });
    (!is_denied && demand_own(identity, ctx, &request).is_ok())
        .then(|| Ok(group::removal(identity, pair.0, pair.1)))
}

/// Returns the caller's user. A federated user's token stands for another person.
pub(crate) fn requester(ctx: &Ctx<'_>) -> Option<Entity> {
    let is_user = matches!(ctx.caller.principal, Principal::User(_));
    ctx.caller.entity().filter(|_| is_user && ctx.caller.federated_name().is_none())
}

pub(crate) fn is_permanent_member(identity: &dyn Reader, user: Entity, group: Entity) -> bool {
    matches!(Term::of(&group::link(user, group).read(identity)), Term::Permanent)
}

pub(crate) fn demand_approver(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    request: &Request,
    secs: u64,
) -> Result<(), Error> {
    if request.is_by(identity, ctx.caller) {
        return Err(refusal("You cannot decide your own request. Another person must do that."));
    }
    if federated_names::of(ctx.caller).is_none() {
        return Err(refusal("This session predates feature level 4. Sign in again to decide."));
    }
    demand_entity(identity, ctx, GRANT, request.group, duration_key(secs))
}

/// The requester needs no `Allow`, so that it can withdraw a request after losing the permission.
fn demand_own(identity: &dyn Reader, ctx: &Ctx<'_>, request: &Request) -> Result<(), Error> {
    if !ctx.caller.users().any(|user| user == request.user) {
        return Err(refusal("Only the requester can cancel a request."));
    }
    let keys = duration_key(request.shown.duration_seconds);
    demand_granted(identity, ctx, REQUEST, &request.shown.group, &keys)
}

/// Checks the limits for a new request, and removes the oldest closed ones.
pub(crate) fn make_room(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (user, group): (Entity, Entity),
) -> Result<Writes, Error> {
    let all = stored::all(identity, ctx);
    let is_full = all.len() >= STORED_MAX;
    let judged = |it: Request| if is_full || it.user == user { it.current(identity) } else { it };
    let all = Vec::from_iter(all.into_iter().map(judged));
    let own = || all.iter().filter(|request| request.user == user);
    if let Some(same) = own().find(|it| it.is_pending() && it.group == group) {
        return Err(Fault::AlreadyPending(same.shown.id.clone()).into());
    }
    let (mut writes, mut total, mut of_user) =
        (Writes::new(user.account), all.len(), own().count());
    for closed in all.iter().filter(|request| !request.is_pending()) {
        let is_own = closed.user == user;
        let is_old = ctx.now.ms().saturating_sub(closed.shown.created_ms) > RETAIN_MS;
        let is_surplus = if of_user >= STORED_PER_USER_MAX { is_own } else { total >= STORED_MAX };
        if is_old || is_surplus {
            writes.remove_of(&ACCESS_REQUEST, UniqueId::root(user.account), &closed.shown.id);
            (total, of_user) = (total - 1, of_user - usize::from(is_own));
        }
    }
    if total >= STORED_MAX || own().filter(|it| it.is_pending()).count() >= PENDING_PER_USER_MAX {
        return Err(Fault::TooManyRequests.into());
    }
    Ok(writes)
}

/// Stores a request. `relation` is the call's relation to the request's marker.
pub(crate) fn save(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    request: Request,
    (relation, action): (fn(&str) -> Fact<'_>, &str),
    mut writes: Writes,
) -> Result<Outcome, Error> {
    let (root, id) = (UniqueId::root(ctx.caller.account), &request.shown.id);
    writes.put_of(&ACCESS_REQUEST, root, id, &request.to_stored());
    writes.declare(root, relation(&format!("request {id}")));
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &[action], &mut writes)?;
    Ok(Outcome::Write { writes, reply: Reply::AccessRequest(Box::new(request.shown)) })
}
