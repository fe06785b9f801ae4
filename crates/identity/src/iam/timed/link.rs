//! Reads one membership or attachment, with its end.
//!
//! **Invariants.** Of concurrent values, the first end counts. Beside a removal, none allows.

use model::{Timestamp, UniqueId, UniqueIdKind};
use wire::{Message as _, v1};

use super::repeat::{has_doubted_copy, is_copied_end};
use crate::{
    Read, Reader,
    call::writes::Writes,
    iam::group::is_permanent,
    state::{
        entity::Entity,
        field::{self, ATTACHMENT, Field, MEMBERSHIP, readings::first_to_end},
    },
};

/// The slot of a membership or an attachment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Link {
    /// The user, group or role.
    pub(crate) holder: Entity,
    /// The group or policy.
    pub(crate) target: UniqueId,
}

impl Link {
    pub(crate) fn is_membership(self) -> bool {
        self.target.kind() == Some(UniqueIdKind::Group)
    }

    pub(crate) fn key(self) -> Box<[u8]> {
        self.field().key_of(self.holder.account, self.holder.id, self.target.as_str())
    }

    pub(crate) fn read(self, identity: &dyn Reader) -> Read<v1::Tenure> {
        identity.read_of(self.field(), self.holder, self.target.as_str())
    }

    /// Returns true for a grant that has ended, and that no transaction has removed yet.
    pub(crate) fn has_ended(self, identity: &dyn Reader, now: Timestamp) -> bool {
        identity.index().has_grants() && has_ended(&self.read(identity), now)
    }

    pub(crate) fn may_be_permanent(self, identity: &dyn Reader) -> bool {
        may_be_permanent(&self.read(identity))
    }

    /// Returns the value that a call without a duration writes. It keeps the end of an active
    /// grant, so a repeated call makes nothing permanent.
    pub(crate) fn repeated(self, identity: &dyn Reader, now: Timestamp) -> v1::Tenure {
        let stored = self.read(identity);
        let active = stored.may().filter(|side| now.ms() < side.ends_ms);
        active.min_by_key(|side| side.ends_ms).cloned().unwrap_or_default()
    }

    /// Returns true if a new grant hides a permanent value that may return, and then makes the call
    /// depend on that value's removal. A replacement leaves the grant, but would remove that value.
    pub(crate) fn follows_permanent(self, identity: &dyn Reader) -> bool {
        let (key, doubts) = (self.key(), identity.doubts());
        let sides = identity.without_copying(|| identity.slot(&key));
        let unstable = || sides.iter().filter(|side| !doubts.is_stable(&side.dot));
        let follows = identity.merges_by_name()
            && (sides.iter().any(is_permanent)
                || unstable().next().is_some() && doubts.was_permanent(&key));
        let removals = unstable().filter(|side| follows && side.value.is_none());
        let removals = Vec::from_iter(removals.map(|side| (side.dot.actor, side.dot.counter)));
        identity.with_footprint(|footprint| footprint.sources.extend(removals));
        follows
    }

    pub(crate) fn put(self, writes: &mut Writes, tenure: &v1::Tenure) {
        writes.put_of(self.field(), self.holder.id, self.target.as_str(), tenure);
    }

    pub(crate) fn remove(self, writes: &mut Writes) {
        writes.remove_of(self.field(), self.holder.id, self.target.as_str());
    }

    fn field(self) -> &'static Field<v1::Tenure> {
        if self.is_membership() { &MEMBERSHIP } else { &ATTACHMENT }
    }
}

/// Returns true if the slot has values, and all of them have ended.
pub(crate) fn has_ended(edge: &Read<v1::Tenure>, now: Timestamp) -> bool {
    is_grant(edge) && edge.may().all(|side| (1..=now.ms()).contains(&side.ends_ms))
}

/// Returns true if any of the concurrent values has an end.
pub(crate) fn is_grant(edge: &Read<v1::Tenure>) -> bool {
    first_to_end(edge).is_some()
}

/// Returns true if a value has no end, or cannot be read.
pub(crate) fn may_be_permanent(edge: &Read<v1::Tenure>) -> bool {
    edge.is_possible() && (!is_grant(edge) || edge.may().any(|side| side.ends_ms == 0))
}

/// Returns true if a slot holds a grant and a permanent value, and one removal may have taken both.
///
/// A replacement leaves grants, but removes a permanent value that overwrote one. Ending a grant
/// leaves a permanent value, but removes an addition that kept the grant's end. Such an addition
/// may itself be permanent while that end is doubted.
pub(crate) fn may_be_lost(identity: &dyn Reader, key: &[u8]) -> bool {
    let sides = identity.slot(key);
    let mut permanent = sides.iter().filter(|side| is_permanent(side)).peekable();
    if permanent.peek().is_none() {
        return sides.len() > 1
            && has_doubted_copy(identity, key)
            && sides.iter().any(|side| is_copied_end(key, side));
    }
    sides.iter().any(|side| is_grant_write(key, side.value.as_deref()))
        && (permanent.all(|side| identity.doubts().doubter(key, &side.dot).is_some())
            || identity.doubts().has_missed_removal(key))
}

/// Returns true for a grant that [`Link::follows_permanent`].
pub(crate) fn hides_permanent(key: &[u8], value: Option<&[u8]>) -> bool {
    let grant = value.filter(|_| is_grant_write(key, value));
    grant.is_some_and(|it| v1::Tenure::decode(it).is_ok_and(|it| it.follows_permanent))
}

/// Returns true if a write gives a membership or an attachment an end.
pub(crate) fn is_grant_write(key: &[u8], value: Option<&[u8]>) -> bool {
    field::of(key).can_end() && value.is_some_and(|bytes| !bytes.is_empty())
}

impl dyn Reader + '_ {
    /// Returns the ends of grants from a time on, the earliest first.
    pub(crate) fn grant_ends(&self, first: Timestamp) -> impl Iterator<Item = (Timestamp, Link)> {
        self.index().grant_ends(first).map(as_link)
    }

    /// The same for API keys. A link's target is the key.
    pub(crate) fn api_key_ends(&self, first: Timestamp) -> impl Iterator<Item = (Timestamp, Link)> {
        self.index().api_key_ends(first).map(as_link)
    }
}

fn as_link((end, (holder, target)): (Timestamp, (Entity, UniqueId))) -> (Timestamp, Link) {
    (end, Link { holder, target })
}
