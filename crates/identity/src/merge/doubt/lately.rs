//! What was written and overwritten lately: it is known until it is settled.
//!
//! **Must not know:** who asks, and why.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use crdt::{
    Barrier, Cause as _, Dot, Doubter, Name, Overwritten, Sibling, State, Value, VersionVector,
    Write, covers,
};
use model::Key;
use wire::transaction::Meta;

use super::{Doubts, Unsettled, name, says_nothing, when::Cause};
use crate::{
    facts::marker::Marker,
    iam::timed::hides_permanent,
    state::{
        entity::Entity,
        field::NAME,
        index::{call_kind::NOT_FOUND, differ},
    },
};

impl Doubts {
    /// The keys of what a transaction wrote, if it is not settled, without what it relied on.
    pub(crate) fn keys(&self, dot: &Dot) -> Option<impl Iterator<Item = &[u8]>> {
        let keys = self.unsettled.get(&name(dot)).map(|transaction| transaction.keys.iter());
        keys.map(|keys| keys.filter(|key| !says_nothing(key)))
    }

    /// The keys that the transactions of `vector` beyond `upto` wrote, if these are at most `max`.
    pub(crate) fn keys_after(
        &self,
        upto: &VersionVector,
        vector: &VersionVector,
        max: usize,
    ) -> Option<impl Iterator<Item = &[u8]>> {
        let after = |node| (node, upto.get(&node) + 1)..=(node, u64::MAX);
        let after = vector.dots.keys().flat_map(|node| self.unsettled.range(after(*node)));
        let after: Vec<_> = after.take(max + 1).collect();
        let few = after.len() <= max;
        few.then(|| after.into_iter().flat_map(|(_, transaction)| transaction.keys.iter()))
    }

    /// The keys that the transactions up to here wrote, as far as they are not settled.
    pub(crate) fn keys_upto(&self, upto: &VersionVector) -> impl Iterator<Item = &[u8]> {
        keys_upto(&self.unsettled, upto)
    }

    /// Returns true if an unsettled transaction took this name from an entity of the same kind.
    pub(crate) fn was_vacated(&self, Entity { account, id }: Entity, name: &str) -> bool {
        Marker::FreedName(account, id, name)
            .id()
            .is_some_and(|id| self.changing.of(id).next().is_some())
    }

    /// Returns true if an unsettled transaction released this value within an entity.
    pub(crate) fn was_released(&self, scope: model::UniqueId, value: &str) -> bool {
        Marker::Exclusive(scope, value).id().is_some_and(|id| self.changing.of(id).next().is_some())
    }

    /// Returns true if an unsettled removal did not find the item with this hash.
    pub(crate) fn was_missed(&self, item: &str) -> bool {
        Marker::Missed(item).id().is_some_and(|id| self.changing.of(id).next().is_some())
    }

    /// Returns true if a slot has a view or any metadata.
    pub(crate) fn remembers(&self, key: &[u8]) -> bool {
        self.past.overwritten(key).is_some() || self.views.get(key).is_some()
    }

    /// What was overwritten in a slot and is not forgotten.
    pub(crate) fn gone(&self, key: &[u8]) -> impl Iterator<Item = &Sibling<Meta>> + use<'_> {
        self.past.gone(key)
    }

    /// Returns the overwritten values of a slot, without a visit to each write of the same value.
    pub(crate) fn gone_values(&self, key: &[u8]) -> impl Iterator<Item = &Value> + use<'_> {
        self.past.overwritten(key).into_iter().flat_map(Overwritten::values).flatten()
    }

    /// Returns true if an overwritten write gave a slot this value.
    pub(crate) fn was_written(&self, key: &[u8], value: Option<&[u8]>) -> bool {
        self.past.overwritten(key).is_some_and(|gone| gone.has_value(&value.map(Value::from)))
    }

    /// Returns true if an overwritten write made a link without an end, whose value is empty.
    pub(crate) fn was_permanent(&self, key: &[u8]) -> bool {
        self.was_written(key, Some(&[]))
    }

    /// What a slot was to be read as by who had applied just `upto`, as far as it is not settled.
    pub(crate) fn seen<'a>(
        &'a self,
        key: &[u8],
        siblings: &'a [Sibling<Meta>],
        upto: &'a VersionVector,
    ) -> impl Iterator<Item = &'a Sibling<Meta>> {
        self.past.seen(key, siblings, upto)
    }

    /// What a transaction wrote in a slot, as long as it stands or its overwriter is not settled.
    pub(crate) fn written<'a>(
        &'a self,
        key: &[u8],
        siblings: &'a [Sibling<Meta>],
        dot: &Dot,
    ) -> Option<&'a Sibling<Meta>> {
        let standing = siblings.iter().find(|sibling| sibling.dot == *dot);
        standing.or_else(|| self.past.written(key, dot))
    }

    /// Returns true if a missed removal applies to the slot.
    pub(crate) fn has_missed_removal(&self, key: &[u8]) -> bool {
        let Some(sides) = self.views.get(key) else { return false };
        let mut causes = sides.iter().flat_map(|side| self.missed_causes(key, side));
        causes.any(|cause| cause.is_missed() || differ(sides))
    }

    /// Returns the causes that make a missed removal apply to a write. A removal by an entity's
    /// former name repeats the new name, and applies once the rename is doubted. A grant hides a
    /// permanent value from each replacement, which applies once the grant is doubted.
    pub(super) fn missed_causes<'a>(
        &'a self,
        key: &[u8],
        side: &Sibling<Meta>,
    ) -> impl Iterator<Item = &'a Cause> + use<'a> {
        let is_by_former_name = side.value.is_some()
            && side.meta.call.action.ends_with(NOT_FOUND)
            && Key::tag_of(key) == Some(NAME.tag());
        let all = self.past.doubters(key, &side.dot).iter();
        let is_hiding = !all.as_slice().is_empty() && hides_permanent(key, side.value.as_deref());
        all.filter(move |cause| is_by_former_name || is_hiding || cause.is_missed())
    }

    /// Returns the slots of the names that the latest unsettled transactions changed from this one.
    pub(crate) fn renamed_from(&self, marker: model::UniqueId, max: usize) -> Vec<&[u8]> {
        let of_node = |node| self.changing.of_node(marker, node, 0..=u64::MAX).rev().take(max);
        let calls = self.changing.nodes(marker).flat_map(of_node);
        let keys = calls.filter_map(|dot| self.unsettled.get(&dot)).flat_map(|it| it.keys.iter());
        keys.filter(|key| Key::tag_of(key) == Some(NAME.tag())).collect()
    }

    /// Returns the slots that had only stable, undoubted tombstones at a barrier's cut, and that a
    /// later transaction has removed again.
    pub(crate) fn removed_again<'a>(
        &'a self,
        state: &'a State<Meta>,
        Barrier { stable, cut, .. }: &'a Barrier,
    ) -> impl Iterator<Item = &'a [u8]> {
        let later = self.unsettled.iter().filter(|((node, seq), _)| cut.get(node) < *seq);
        let keys = later.flat_map(|(_, transaction)| transaction.keys.iter());
        keys.filter(move |key| {
            let (stored, is_in_cut) = (state.get(key), |dot: &Dot| covers(cut, dot));
            let gone = self.past.overwritten(key).into_iter().flat_map(|all| all.iter());
            let gone = gone.filter(|it| !it.by.iter().any(|by| is_in_cut(&by.dot)));
            let at_cut = stored.iter().chain(gone.map(|it| &it.sibling));
            let mut at_cut = at_cut.filter(|it| is_in_cut(&it.dot)).peekable();
            stored.iter().all(|it| it.value.is_none())
                && at_cut.peek().is_some()
                && at_cut.all(|it| {
                    it.value.is_none()
                        && covers(stable, &it.dot)
                        && self.past.doubters(key, &it.dot).is_empty()
                })
        })
    }

    /// Returns true if an unstable transaction changed any of these markers.
    pub(crate) fn has_unstable_change(
        &self,
        mut ids: impl Iterator<Item = model::UniqueId>,
    ) -> bool {
        ids.any(|id| {
            let unstable =
                |node| self.changing.of_node(id, node, self.stable.get(&node) + 1..=u64::MAX);
            self.changing.nodes(id).flat_map(unstable).next().is_some()
        })
    }

    /// Returns the transactions of all causes that doubt a write. They may repeat.
    pub(crate) fn doubters(
        &self,
        key: &[u8],
        dot: &Dot,
    ) -> impl Iterator<Item = &Doubter<Meta>> + use<'_> {
        self.past.doubters(key, dot).iter().flat_map(Cause::parts)
    }

    /// Returns a write's first doubter, and the first missed removal among them. Unlike the
    /// others, these do not depend on the order of arrival.
    pub(crate) fn first_doubters(
        &self,
        key: &[u8],
        dot: &Dot,
    ) -> impl Iterator<Item = &Doubter<Meta>> + use<'_> {
        let alone = self.past.doubters(key, dot).iter().filter(|cause| cause.parts().len() == 1);
        let missed = alone.filter(|cause| cause.is_missed()).flat_map(Cause::parts);
        self.doubter(key, dot).into_iter().chain(missed.take(1))
    }

    /// Returns the keys of the unsettled transactions that removed a part or a member of an entity.
    pub(crate) fn keys_of_removals(&self, id: model::UniqueId) -> impl Iterator<Item = &[u8]> {
        Marker::Cleared(id).id().into_iter().flat_map(|marker| self.keys_of_changes(marker))
    }

    /// Returns the keys of the unsettled transactions that changed a marker.
    pub(crate) fn keys_of_changes(&self, marker: model::UniqueId) -> impl Iterator<Item = &[u8]> {
        let dots = self.changing.of(marker);
        dots.filter_map(|dot| self.unsettled.get(&dot)).flat_map(|it| it.keys.iter())
    }

    /// Returns the slots of the keys and devices that unsettled transactions took from an owner.
    pub(crate) fn taken_from(&self, owner: model::UniqueId) -> impl Iterator<Item = &[u8]> {
        self.had.get(&owner).into_iter().flatten().map(|key| &**key)
    }

    /// Who first doubts what a transaction wrote in a slot.
    pub(crate) fn doubter(&self, key: &[u8], dot: &Dot) -> Option<&Doubter<Meta>> {
        self.past.doubters(key, dot).first()?.parts().first()
    }
}

/// The keys that those of these transactions wrote that a vector covers.
pub(super) fn keys_upto<'a>(
    unsettled: &'a BTreeMap<Name, Arc<Unsettled>>,
    upto: &VersionVector,
) -> impl Iterator<Item = &'a [u8]> {
    let all = ranges(upto).flat_map(|range| unsettled.range(range));
    all.flat_map(|(_, transaction)| transaction.keys.iter())
}

/// The transactions that a vector covers, by node.
pub(super) fn ranges(upto: &VersionVector) -> impl Iterator<Item = RangeInclusive<Name>> {
    upto.dots.iter().map(|(node, seq)| (*node, 0)..=(*node, *seq))
}

impl Doubts {
    /// Returns the writes of a transaction that is not settled.
    pub(crate) fn unsettled_writes(&self, state: &State<Meta>, dot: &Dot) -> Option<Vec<Write>> {
        let writes = self.keys(dot)?.map(|key| {
            let sibling = self.written(key, state.get(key), dot)?;
            Some(Write { key: key.into(), value: sibling.value.clone() })
        });
        writes.collect()
    }
}
