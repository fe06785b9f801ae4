//! The markers of the writes that may give a principal more access. Such a write can refuse a
//! concurrent call that needs the principal to be [unprivileged](crate::authz::privileged).
//!
//! **Invariants.** Only transactions of feature level 4 depend on these markers.

use crdt::Found;
use model::{KeyRef, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind};
use wire::{Message as _, v1};

use super::change::Change;
use crate::{
    authz::privileged::trusted,
    facts::marker::Marker,
    state::field::{NAME, POLICY_VERSION, TRUST_POLICY},
};

/// Returns the markers that a write changes. A removal refuses no call, but passes its doubt on.
pub(super) fn changes(
    slot: KeyRef<'_>,
    value: Option<&[u8]>,
    found: Found,
) -> Vec<(UniqueId, Change)> {
    if found == Found::Same {
        return Vec::new();
    }
    let (KeyRef { account, id, tag, .. }, of) = (slot, |id| Marker::Gains(id).id());
    let is_new = found == Found::Nothing;
    // After a rename, a user's permissions on its former name can reach another user.
    if tag == NAME.tag() && (is_new || id.kind() != Some(UniqueIdKind::User)) {
        return Vec::new();
    }
    if tag != TRUST_POLICY.tag() {
        // A new version applies only once it is the default.
        let may_gain = value.is_some() && !(is_new && tag == POLICY_VERSION.tag());
        let change = if may_gain { Change::MayTake } else { Change::Gives };
        return Vec::from_iter(of(id).map(|marker| (marker, change)));
    }
    let stored = value.and_then(|value| v1::Document::decode(value).ok()).unwrap_or_default();
    let document = Document::parse(&stored.text, DocumentKind::Trust);
    let gaining = document.iter().flat_map(|it| trusted(account, it, &stored)).filter_map(of);
    let new = Marker::NewRoles(account).id().filter(|_| value.is_some() && is_new);
    // The replaced policy may have trusted anyone.
    let everyone = of(UniqueId::root(account)).filter(|_| !is_new);
    let taking = gaining.chain(new).map(|marker| (marker, Change::MayTake));
    taking.chain(everyone.map(|marker| (marker, Change::Gives))).collect()
}
