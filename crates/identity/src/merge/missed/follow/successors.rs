//! Makes a call that takes over a name depend on the restrictions of the name's former holder.
//!
//! A node that lacks the deletion or the rename can still give that entity a tag, a `Deny` or a
//! narrower policy. Its caller means the name. The rare call thus pays, and a restriction needs no
//! marker of its own.
//!
//! **Invariants.** Once the loss of a name is stable, this node has each call that lacked it.

use model::{Key, KeyRef, UniqueIdKind};
use wire::{Message as _, v1};

use super::After;
use crate::{
    facts::{fact::Fact, keys::fact_key, marker::Marker},
    recycle_bin::entries::Bin,
    state::{
        field::{EXTERNAL_ID, NAME},
        index::bin_topics::{by_external_id, by_name},
    },
};

impl After<'_> {
    pub(super) fn follow_former_holders(&mut self, key: &[u8], value: &[u8]) -> Option<()> {
        let Self { identity, account, .. } = *self;
        let (text, address): (_, fn(UniqueIdKind, &str) -> String) = match Key::tag_of(key)? {
            tag if tag == NAME.tag() => (v1::Text::decode(value).ok()?.text, by_name),
            tag if tag == EXTERNAL_ID.tag() => {
                (v1::DirectoryIdentifier::decode(value).ok()?.text, by_external_id)
            }
            _ => return None,
        };
        let (id, mut stored) = (KeyRef::from_bytes(key).ok()?.id, identity.state().get(key).iter());
        let kind = id.kind().filter(|_| stored.all(|it| it.value.as_deref() != Some(value)))?;
        let holders = Bin::new(identity, account).holders_of(&address(kind, &text));
        let holders = Vec::from_iter(holders.filter(|it| !identity.doubts().is_stable(&it.1.dot)));
        for (holder, loss) in &holders {
            // The later holder's own creation has this dependency, and passes its doubts on.
            let is_last = holders.iter().all(|(_, it)| it.dot == loss.dot || !it.follows(loss));
            // Each restriction but a tag or a policy's version is a rival of a deletion.
            let markers = match loss.is_deletion() && kind != UniqueIdKind::Policy {
                true => [Marker::Description(*holder), Marker::Existence(*holder)].map(Marker::id),
                false => [Some(*holder), None],
            };
            let needed = markers.into_iter().flatten().filter(|_| is_last && *holder != id);
            self.markers.extend(needed.map(|it| fact_key(account, it, Fact::Succeeds)));
        }
        Some(())
    }
}
