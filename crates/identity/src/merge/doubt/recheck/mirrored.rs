//! Asks the opposite of a recheck: after which concurrent transactions may a call be allowed?
//!
//! A mirrored recheck swaps the effects of each document. Its [`Sway::denies`] then says that a
//! policy may allow, and its [`Sway::fails`] that no policy may deny.
//!
//! **Invariants.** Those of the recheck. The rule applies from feature level 5.

use crdt::Value;
use model::{UniqueId, UniqueIdKind};

use super::{Decision, Documents, Outlook, Recheck, Record, Sway, When, text, whole};
use crate::state::field::BOUNDARY;

/// Returns the condition on which the caller's policies may allow a request.
pub(in crate::merge::doubt) fn may_allow(
    outlook: Outlook<'_>,
    documents: &Documents<'_>,
    record: &Record,
    decision: &Decision,
) -> When {
    let Decision { principal, is_bound, is_granted, .. } = *decision;
    let of = Recheck { is_mirrored: true, ..Recheck::new(outlook, documents, record, decision) };
    let places = [whole(), UniqueId::root(principal.account)].into_iter().filter(|_| is_bound);
    let by_scps = places.fold(When::always(), |all, id| all.and(&of.scps(id).admits()));
    if principal.id.kind() == Some(UniqueIdKind::Root) {
        return by_scps;
    }
    let own = of.holder(principal);
    let own = if is_granted { own.fails } else { own.admits() };
    let within = |(value, when): (Option<&Value>, When)| match text(value) {
        Some(id) => id.parse().map_or(When::NEVER, |id| of.policy(id).admits().and(&when)),
        None => when,
    };
    let boundaries = outlook.values(&BOUNDARY.key(principal.account, principal.id));
    by_scps.and(&own).and(&When::any(boundaries.into_iter().map(within)))
}

impl Sway {
    fn admits(self) -> When {
        self.denies.and(&self.fails)
    }
}
