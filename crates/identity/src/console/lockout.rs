//! Counts failed sign-ins across nodes.
//!
//! **Invariants.** Each writer appends only to its own slot, so concurrent failures add up. An
//! attempt during a lockout does not extend it. Every refused attempt writes one slot, so the
//! response time does not reveal whether a user exists or is locked.

use model::{Timestamp, UniqueId, UserName};
use wire::v1::{self, sign_in_failures::Failure};

use super::{Limits, session::stamp};
use crate::{
    Ctx, Error, Outcome, Reader, Reply,
    call::{reliance, writes::Writes},
    iam::user::named_or_own,
    is_untouched,
    state::{
        entity::Entity,
        field::{LOGIN_PROFILE, SIGN_IN_FAILURES},
    },
};

/// The root user is locked per client address, so that one stranger cannot lock it for its owner.
/// All addresses together get this multiple of the limit.
const ROOT_FACTOR: usize = 10;

/// The failures against an owner's current password.
pub(super) struct Failures {
    owner: Entity,
    stamp: Vec<u8>,
    by_node: Vec<(Box<str>, Vec<Failure>)>,
}

impl Failures {
    /// Returns `None` if the owner has no usable login profile.
    pub(super) fn of(identity: &dyn Reader, owner: Entity) -> Option<Self> {
        let stamp = stamp(&identity.narrow(&LOGIN_PROFILE, owner)?);
        let current = |(node, all): (_, Vec<v1::SignInFailures>)| {
            let sides = all.into_iter().filter(|side| side.password_stamp == stamp);
            (node, sides.flat_map(|side| side.failures).collect())
        };
        let by_node = identity.narrow_all(&SIGN_IN_FAILURES, owner).into_iter().map(current);
        Some(Self { owner, by_node: by_node.collect(), stamp })
    }

    pub(super) fn is_locked(&self, ctx: &Ctx<'_>, limits: &Limits) -> bool {
        self.locked_until(&self.source(ctx), limits, ctx.now).is_some()
    }

    /// Returns the end of a running lockout. Only a root user's failures have a source.
    pub(super) fn locked_until(
        &self,
        source: &str,
        limits: &Limits,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let end = |limit: usize, times: Vec<u64>| {
            let last = times.iter().copied().max()?;
            let count = times.iter().filter(|at| last - **at < limits.lockout_ms).count();
            let end = Timestamp::from_ms(last).plus_ms(limits.lockout_ms);
            (count >= limit && now < end).then_some(end)
        };
        let from_source = self.all().filter(|failure| failure.source == source);
        let limit = limits.lockout_failures;
        end(limit, from_source.map(|failure| failure.at_ms).collect())
            .max(end(limit * ROOT_FACTOR, self.all().map(|failure| failure.at_ms).collect()))
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Failure> {
        self.by_node.iter().flat_map(|(_, failures)| failures)
    }

    pub(super) fn add(&self, writes: &mut Writes, ctx: &Ctx<'_>, limits: &Limits, node: u32) {
        let node = node.to_string();
        let own = self.by_node.iter().filter(|(other, _)| **other == node);
        let mut failures: Vec<_> = own.flat_map(|(_, failures)| failures.clone()).collect();
        // A lockout that is still running may count failures from one period before it began.
        failures.retain(|old| ctx.now.ms().saturating_sub(old.at_ms) < 2 * limits.lockout_ms);
        failures.push(Failure { at_ms: ctx.now.ms(), source: self.source(ctx) });
        let value = v1::SignInFailures { password_stamp: self.stamp.clone(), failures };
        writes.put_of(&SIGN_IN_FAILURES, self.owner.id, &node, &value);
    }

    pub(super) fn clear(&self, writes: &mut Writes) {
        for (node, _) in &self.by_node {
            writes.remove_of(&SIGN_IN_FAILURES, self.owner.id, node);
        }
    }

    fn source(&self, ctx: &Ctx<'_>) -> String {
        let is_root = self.owner.id == UniqueId::root(self.owner.account);
        let source = ctx.request.sender().filter(|_| is_root);
        source.map(|ip| super::client_network(ip).to_string()).unwrap_or_default()
    }
}

/// Forgets a user's failures. A new password does that too, so it needs the same permission.
pub(crate) fn unlock(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    name: &UserName,
) -> Result<Outcome, Error> {
    const ACTION: &str = "iam:UpdateLoginProfile";
    let user = named_or_own(identity, ctx, ACTION, Some(name))?;
    let mut writes = Writes::new(user.account);
    if let Some(failures) = Failures::of(identity, user) {
        failures.clear(&mut writes);
    }
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &[ACTION], &mut writes)?;
    Ok(Outcome::Write { writes, reply: Reply::Done })
}

/// Makes an attempt that counts against no principal cost a durable write too.
pub(super) fn write_decoy(writes: &mut Writes, identity: &dyn Reader, ctx: &Ctx<'_>) {
    let account = ctx.caller.account;
    // Any write would prevent an interrupted `CreateAccount` from creating the first root key.
    if !is_untouched(identity, account) {
        let empty = v1::SignInFailures::default();
        writes.put_of(&SIGN_IN_FAILURES, UniqueId::root(account), "decoy", &empty);
    }
}
