//! Tells whether the credential of a missed removal may work after its item was given.
//!
//! **Invariants.** The result depends only on the set of applied transactions, and only grows with
//! it. A change here is a new merge rule.

use model::{KeyRef, UniqueId};

use super::{Unsettled, possible::Outlook, when::When};
use crate::{
    credentials::{access_key::is_inactive, api_key},
    facts::{fact::Fact, keys::fact_in, marker::Marker},
    state::field::{self, Access, MarkerRule, USER_DISABLED},
};

impl<'a> Outlook<'a> {
    /// Returns the condition on which each principal, key and session behind the call may work.
    pub(super) fn spares_credential(self, call: &'a Unsettled) -> When {
        let is_new = is_new_session(call);
        self.ending_slots(call).fold(When::always(), |all, (marker, key)| {
            let values = self.values(key).into_iter();
            let working =
                values.filter(|it| ended_by(key, it.0.map(|it| &**it), is_new) != Some(marker));
            all.and(&When::any(working.map(|(_, when)| when)))
        })
    }

    /// Returns the slots in which a preceding transaction that the call had not seen can have ended
    /// one of the call's markers.
    pub(super) fn ending_slots(
        self,
        call: &'a Unsettled,
    ) -> impl Iterator<Item = (UniqueId, &'a [u8])> {
        let (Self { doubts, deps, before, .. }, is_new) = (self, is_new_session(call));
        call.rests.iter().flat_map(move |&marker| {
            let nodes = doubts.changing.nodes(marker).filter(|it| deps.get(it) < before.get(it));
            let of_node =
                move |it| doubts.changing.of_node(marker, it, deps.get(&it) + 1..=before.get(&it));
            let changes = nodes.flat_map(of_node).filter_map(|dot| doubts.unsettled.get(&dot));
            let can_end = move |key: &&[u8]| {
                [None, Some(&[][..])].iter().any(|it| ended_by(key, *it, is_new) == Some(marker))
            };
            changes.flat_map(|it| it.keys.iter()).filter(can_end).map(move |key| (marker, key))
        })
    }
}

/// In some order, an unstable issue follows the end of the earlier sessions.
fn is_new_session(call: &Unsettled) -> bool {
    let mut facts = call.keys.iter().filter_map(fact_in);
    facts.any(|it| matches!(it.1, Fact::IssuedAs(_) | Fact::NoChange))
}

/// Returns the marker of the credentials that cannot work while a slot has this value.
fn ended_by(key: &[u8], value: Option<&[u8]>, is_new: bool) -> Option<UniqueId> {
    let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
    let row = field::rules(tag);
    let has = |rule| row.markers.contains(&rule);
    match value {
        _ if row.access == Access::AllowsIfActive && value.is_none_or(is_inactive) => {
            if qualifier.is_empty() { Some(id) } else { api_key::id_in_slot(key) }
        }
        None if has(MarkerRule::Exists) => Marker::Existence(id).id(),
        Some(_) if tag == USER_DISABLED.tag() => Marker::Standing(id).id(),
        Some(_) if has(MarkerRule::RevokesSessions) && !is_new => {
            Marker::Revocation(qualifier).id()
        }
        Some(_) if has(MarkerRule::SignsOut) && !is_new => Marker::SignOut(id, qualifier).id(),
        Some(_) | None => None,
    }
}
