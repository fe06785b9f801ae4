//! The findings that an account has accepted, each with a reason and an end.
//!
//! **Invariants.** No decision reads an acceptance. Of concurrent acceptances the first end counts,
//! and a concurrent reopening or a doubt leaves the finding open.

use std::{collections::BTreeMap, str::FromStr};

use model::{AccountId, Timestamp, UniqueId};
use wire::v1;

use super::timed::{GrantDuration, Reason};
use crate::{
    Ctx, Error, Outcome, Reader, Reply,
    authz::authorize::demand,
    call::writes::Writes,
    state::{entity::Entity, field::ACCEPTED_FINDING},
};

const ACTION: &str = "writ:AcceptAccessFinding";
/// The most ended acceptances that one call removes.
const PRUNED_MAX: usize = 32;

/// The id of a finding: 16 hexadecimal digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FindingId(String);

/// Accepts a finding, or replaces its acceptance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptFinding {
    id: FindingId,
    reason: Reason,
    duration: GrantDuration,
}

impl FromStr for FindingId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_valid = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_valid
            .then(|| Self(text.to_ascii_lowercase()))
            .ok_or("a finding's id has 16 hexadecimal digits")
    }
}

impl AcceptFinding {
    /// The reason and the duration have the limits of a grant's.
    pub fn new(id: FindingId, reason: Reason, duration: GrantDuration) -> Self {
        Self { id, reason, duration }
    }
}

/// Returns the acceptances that are in force, by the finding's id.
pub fn current(
    identity: &dyn Reader,
    account: AccountId,
    now: Timestamp,
) -> BTreeMap<Box<str>, v1::FindingAcceptance> {
    let all =
        identity.narrow_all(&ACCEPTED_FINDING, Entity { account, id: UniqueId::root(account) });
    let in_force = all.into_iter().filter_map(|(id, sides)| {
        let first = sides.values.into_iter().min_by_key(|side| side.ends_ms)?;
        (sides.is_certain && now.ms() < first.ends_ms).then_some((id, first))
    });
    in_force.collect()
}

pub(crate) fn accept(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    AcceptFinding { id, reason, duration }: &AcceptFinding,
) -> Result<Outcome, Error> {
    let mut writes = permit(identity, ctx)?;
    let acceptance = v1::FindingAcceptance {
        reason: reason.0.clone(),
        ends_ms: ctx.now.plus_ms(duration.0 * 1000).ms(),
        accepted_by: ctx.caller.arn(identity).to_string(),
    };
    writes.put_of(&ACCEPTED_FINDING, UniqueId::root(ctx.caller.account), &id.0, &acceptance);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Writes a tombstone even for an open finding, so that it wins over an acceptance on its way.
pub(crate) fn reopen(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    id: &FindingId,
) -> Result<Outcome, Error> {
    let mut writes = permit(identity, ctx)?;
    writes.remove_of(&ACCEPTED_FINDING, UniqueId::root(ctx.caller.account), &id.0);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Authorizes the caller, and removes some acceptances that have ended.
fn permit(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<Writes, Error> {
    demand(identity, ctx, ACTION, "*", &Vec::new())?;
    let (account, id) = (ctx.caller.account, UniqueId::root(ctx.caller.account));
    let (mut writes, all) =
        (Writes::new(account), identity.read_all(&ACCEPTED_FINDING, Entity { account, id }));
    let ended = all.iter().filter(|(_, sides)| sides.may().all(|it| it.ends_ms <= ctx.now.ms()));
    ended
        .take(PRUNED_MAX)
        .for_each(|(finding, _)| writes.remove_of(&ACCEPTED_FINDING, id, finding));
    Ok(writes)
}
