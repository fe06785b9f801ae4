//! Tells whether the credential of a missed removal had ended before its item was given.
//!
//! **Invariants.** The answer depends only on the calls that precede the removal or the item. It
//! ignores a later call that enables the credential again. A change here is a new merge rule.

use crdt::{Cause as _, Sibling};
use model::{KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{Unsettled, possible::Outlook};
use crate::{
    credentials::api_key,
    merge::{fact::Fact, marker::Marker, reliance::fact_in, revocations::access::is_inactive},
    state::field::{self, Access, HEAD, SESSIONS_REVOKED, SIGN_OUT, USER_DISABLED},
};

impl Outlook<'_> {
    /// Returns true if the preceding transactions end a principal, key or session behind the call.
    pub(super) fn ends_credential(&self, call: &Unsettled) -> bool {
        let Self { doubts, state, deps, before, .. } = *self;
        // In some order, an unstable issue follows the end of the earlier sessions.
        let is_new = call
            .keys
            .iter()
            .filter_map(fact_in)
            .any(|it| matches!(it.1, Fact::IssuedAs(_) | Fact::NoChange));
        call.rests.iter().any(|&marker| {
            let nodes = doubts.changing.nodes(marker).filter(|it| deps.get(it) < before.get(it));
            let of_node =
                |it| doubts.changing.of_node(marker, it, deps.get(&it) + 1..=before.get(&it));
            let changes = nodes.flat_map(of_node).filter_map(|dot| doubts.unsettled.get(&dot));
            changes.flat_map(|change| change.keys.iter()).any(|key| {
                let ends = |side: &Sibling<Meta>| {
                    ended_by(key, side.value.as_deref(), is_new) == Some(marker)
                        && !doubts
                            .past
                            .doubters(key, &side.dot)
                            .iter()
                            .any(|it| it.is_within(before))
                };
                let mut sides = doubts.past.seen(key, state.get(key), before).peekable();
                sides.peek().is_some() && sides.all(ends)
            })
        })
    }
}

/// Returns the marker of the credentials that cannot work while a slot has this value.
fn ended_by(key: &[u8], value: Option<&[u8]>, is_new: bool) -> Option<UniqueId> {
    let KeyRef { id, tag, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
    match value {
        _ if field::rules(tag).access == Access::AllowsIfActive
            && value.is_none_or(is_inactive) =>
        {
            if qualifier.is_empty() {
                Some(id)
            } else {
                api_key::id_in_slot(key)
            }
        }
        None if tag == HEAD.tag() => Marker::Existence(id).id(),
        Some(_) if tag == USER_DISABLED.tag() => Marker::Standing(id).id(),
        Some(_) if tag == SESSIONS_REVOKED.tag() && !is_new => Marker::Revocation(qualifier).id(),
        Some(_) if tag == SIGN_OUT.tag() && !is_new => Marker::SignOut(id, qualifier).id(),
        Some(_) | None => None,
    }
}
