//! Finds the bin's entries that a decision about a conflict may still read.
//!
//! A revocation that missed its item, or that an undelete had not seen, exists only in the bin.
//!
//! **Invariants.** Calls that follow a conflict add no entry to the result, except that newer
//! deletions of a name take the place of older ones. So an open conflict holds a bounded room.

use std::collections::{BTreeMap, BTreeSet};

use crdt::Dot;
use model::{Key, KeyRef, UniqueId};

use super::{
    entries::{Bin, any_member},
    record::KINDS,
};
use crate::{
    merge::missed::returning::NAMESAKES_MAX,
    state::{
        field,
        index::bin_topics::{Topic, by_name},
    },
};

/// `names` has the names of the unstable deletions, which may yet be doubted.
pub(super) fn entries(bin: Bin<'_>, mut names: BTreeSet<String>) -> BTreeSet<UniqueId> {
    let Bin { identity, account, .. } = bin;
    let mut found = BTreeSet::new();
    for (id, sides) in in_conflict(bin) {
        names.extend(id.kind().map(|kind| by_name(kind, &identity.face(bin.entity(id)).name)));
        let addresses = bin.names(id);
        for address in addresses {
            let own = [Topic::Holder, Topic::Life, Topic::Renamed, Topic::Successor];
            let own = own.map(|it| (it, &address));
            let members = any_member(&address);
            let all = own.into_iter().chain([(Topic::Holder, &members)]);
            let all = all.flat_map(|(topic, address)| bin.entries(topic, address));
            let raced = all.filter(|entry| sides.iter().any(|dot| !entry.has_seen(dot)));
            found.extend(raced.map(|entry| entry.id));
        }
    }
    // `reject` counts them, to tell whether a removal may have skipped an entity.
    for name in names {
        let all = identity.index().sources(account, Topic::Life.marker(account, &name));
        found.extend(Vec::from_iter(all).into_iter().rev().take(NAMESAKES_MAX + 1));
    }
    found
}

/// Returns each owner of a slot in conflict and each target of such a link, with the slots' writes.
fn in_conflict(Bin { identity, account, .. }: Bin<'_>) -> BTreeMap<UniqueId, Vec<Dot>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for key in identity.index().contested(&Key::account_prefix(account)) {
        let Ok(KeyRef { id, tag, qualifier, .. }) = KeyRef::from_bytes(key) else { continue };
        let target: Option<UniqueId> = qualifier.parse().ok();
        let ids = target.filter(|_| field::rules(tag).is_link()).into_iter().chain([id]);
        for id in ids.filter(|id| id.kind().is_some_and(|kind| KINDS.contains(&kind))) {
            found.entry(id).or_default().extend(identity.slot(key).iter().map(|side| side.dot));
        }
    }
    found
}
