//! Creates, extends, ends and removes grants.
//!
//! **Invariants.** Each call has the authorization and the dependencies of the matching IAM call.
//! Only the end of a grant that its holder asked for needs no `Allow`. The permission to grant
//! never shortens or removes a membership or an attachment.

use model::{AccountId, Credential, Timestamp};
use policy::ContextValue;
use wire::v1;

use super::{Grant, GrantDuration, GrantFault, Link, Reason, Subject, is_grant, list::show};
use crate::{
    Ctx, Error, Outcome, Read, Reader, Reply,
    authz::authorize::Extra,
    call::{reliance, writes::Writes},
    facts::fact::Fact,
    iam::{access_request, attachment, group},
    state::field::readings::Term,
};

/// The condition key of the time from the call to the grant's end.
const DURATION_KEY: &str = "writ:GrantDurationSeconds";

/// A grant that has ended, for a node to remove.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndedGrant(Link);

/// An authorized change, without the write of the slot itself.
struct Permitted {
    action: &'static str,
    link: Link,
    writes: Writes,
}

impl EndedGrant {
    /// Returns the grant's account.
    pub fn account(self) -> AccountId {
        self.0.holder.account
    }

    /// Describes the grant, if it is still stored.
    pub fn show(self, identity: &dyn Reader, now: Timestamp) -> Option<v1::TimedGrant> {
        show(identity, self.0, &self.0.read(identity), now)
    }
}

/// Returns the stored grants of all accounts that ended by `now`, the oldest first.
pub fn ended(identity: &dyn Reader, now: Timestamp) -> impl Iterator<Item = EndedGrant> {
    let due = identity.grant_ends(Timestamp::from_ms(0));
    let due = due.take_while(move |(at, _)| *at <= now).map(|(_, link)| link);
    due.filter(move |link| is_due(identity, *link, now)).map(EndedGrant)
}

fn is_due(identity: &dyn Reader, link: Link, now: Timestamp) -> bool {
    link.has_ended(identity, now) && !super::repeat::has_doubted_copy(identity, &link.key())
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    grant: &Grant,
) -> Result<Outcome, Error> {
    write(identity, ctx, permit_adding(identity, ctx, grant)?, grant)
}

pub(crate) fn extend(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    grant: &Grant,
) -> Result<Outcome, Error> {
    let permitted = permit_adding(identity, ctx, grant)?;
    let stored = permitted.link.read(identity);
    refuse_permanent(permitted.link, &stored)?;
    match Term::of(&stored) {
        Term::Until(tenure) if ctx.now.ms() < tenure.ends_ms => {
            write(identity, ctx, permitted, grant)
        }
        Term::Never if is_grant(&stored) => Err(Error::Grant(GrantFault::Conflict)),
        Term::Until(_) | Term::Never | Term::Permanent => {
            Err(Error::Grant(GrantFault::NoSuchGrant))
        }
    }
}

pub(crate) fn end(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    subject: &Subject,
) -> Result<Outcome, Error> {
    let keys = duration_key(0);
    let (action, permitted) = match subject {
        Subject::Membership(edge) => match access_request::permit_return(identity, ctx, edge) {
            Some(Ok(own)) => (access_request::REQUEST, Ok(own)),
            own => {
                let permitted = group::permit_removal(identity, ctx, edge, keys);
                ("iam:RemoveUserFromGroup", permitted.or_else(|error| own.unwrap_or(Err(error))))
            }
        },
        Subject::UserPolicy(edge) => {
            ("iam:DetachUserPolicy", attachment::permit_detaching(identity, ctx, edge, keys))
        }
        Subject::GroupPolicy(edge) => {
            ("iam:DetachGroupPolicy", attachment::permit_detaching(identity, ctx, edge, keys))
        }
        Subject::RolePolicy(edge) => {
            ("iam:DetachRolePolicy", attachment::permit_detaching(identity, ctx, edge, keys))
        }
    };
    let (link, mut writes) = permitted?;
    let stored = link.read(identity);
    refuse_permanent(link, &stored)?;
    let shown = show(identity, link, &stored, ctx.now);
    let shown = shown.ok_or(Error::Grant(GrantFault::NoSuchGrant))?;
    let ends_ms = shown.ends_ms.min(ctx.now.ms());
    link.rely_on_original(identity);
    link.remove(&mut writes);
    declare_timed(link, &mut writes);
    let reply = v1::TimedGrant { ends_ms, status: super::list::ENDED.to_owned(), ..shown };
    finish(identity, ctx, (action, writes), reply)
}

/// Removes a grant that has ended, and with it its denies. Only a node may call it.
pub(crate) fn expire(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    EndedGrant(link): &EndedGrant,
) -> Result<Outcome, Error> {
    let is_node = matches!(ctx.caller.credential, Credential::Node(_));
    if !is_node || ctx.caller.account != link.holder.account {
        return Err(Error::InvalidClientTokenId);
    }
    if !is_due(identity, *link, ctx.now) {
        return Err(Error::Grant(GrantFault::NoSuchGrant));
    }
    let mut writes = Writes::new(link.holder.account);
    link.rely_on_original(identity);
    link.remove(&mut writes);
    declare_timed(*link, &mut writes);
    Ok(Outcome::written(writes, Reply::Done))
}

fn permit_adding(identity: &dyn Reader, ctx: &Ctx<'_>, grant: &Grant) -> Result<Permitted, Error> {
    let keys = duration_key(grant.duration.0);
    let (action, permitted) = match &grant.subject {
        Subject::Membership(edge) => {
            ("iam:AddUserToGroup", group::permit_addition(identity, ctx, edge, keys))
        }
        Subject::UserPolicy(edge) => {
            ("iam:AttachUserPolicy", attachment::permit_attaching(identity, ctx, edge, keys))
        }
        Subject::GroupPolicy(edge) => {
            ("iam:AttachGroupPolicy", attachment::permit_attaching(identity, ctx, edge, keys))
        }
        Subject::RolePolicy(edge) => {
            ("iam:AttachRolePolicy", attachment::permit_attaching(identity, ctx, edge, keys))
        }
    };
    permitted.map(|(link, writes)| Permitted { action, link, writes })
}

fn write(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    Permitted { action, link, mut writes }: Permitted,
    Grant { subject: _, duration: GrantDuration(secs), reason: Reason(reason) }: &Grant,
) -> Result<Outcome, Error> {
    let stored = link.read(identity);
    refuse_permanent(link, &stored)?;
    let mut tenure = v1::Tenure {
        ends_ms: ctx.now.plus_ms(secs * 1000).ms(),
        starts_ms: ctx.now.ms(),
        reason: reason.clone(),
        granted_by: ctx.caller.arn(identity).to_string(),
        only_extends: super::longest::only_extends(identity, link),
        follows_permanent: link.follows_permanent(identity),
    };
    if let Term::Until(active) = Term::of(&stored)
        && ctx.now.ms() < active.ends_ms
    {
        if tenure.ends_ms < active.ends_ms {
            return Err(Error::Grant(GrantFault::EndsLater(Timestamp::from_ms(active.ends_ms))));
        }
        tenure.starts_ms = active.starts_ms;
        if reason.is_empty() {
            tenure.reason.clone_from(&active.reason);
        }
    }
    link.put(&mut writes, &tenure);
    declare_timed(link, &mut writes);
    let reply = show(identity, link, &Read::Known(tenure), ctx.now).unwrap_or_default();
    finish(identity, ctx, (action, writes), reply)
}

/// Keeps a concurrent import of the holder from doubting the call.
fn declare_timed(link: Link, writes: &mut Writes) {
    writes.declare(link.holder.id, Fact::Timed);
}

/// Records the dependencies of the IAM action that authorized the call.
fn finish(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, writes): (&str, Writes),
    reply: v1::TimedGrant,
) -> Result<Outcome, Error> {
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &[action], &mut writes)?;
    Ok(Outcome::Write { writes, reply: Reply::Grant(Box::new(reply)) })
}

fn refuse_permanent(link: Link, stored: &Read<v1::Tenure>) -> Result<(), Error> {
    if stored.may().all(|side| side.ends_ms > 0) {
        return Ok(());
    }
    if is_grant(stored) {
        return Err(Error::Grant(GrantFault::RacedPermanent));
    }
    let noun = if link.is_membership() { "membership" } else { "attachment" };
    Err(Error::Grant(GrantFault::Permanent(noun)))
}

pub(crate) fn duration_key(secs: u64) -> Extra {
    vec![(DURATION_KEY.to_owned(), ContextValue::Known(vec![secs.to_string()]))]
}
