//! Transactions that are not stable, by what they have to do with: an entity or access key.
//!
//! **Invariants.** There may be a great many while a member is away: those of one node that
//! somebody has heard of are passed over without a look at each.
//!
//! **Must not know:** what a transaction has to do with them.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::RangeInclusive,
};

use crdt::{Name, NodeId, each_node};
use model::{AccountId, UniqueId, UniqueIdKind};

use super::dots::Dots;

const LAST: Name = (NodeId(u32::MAX), u64::MAX);

#[derive(Clone, Debug, Default)]
pub(super) struct ById(BTreeMap<UniqueId, Dots>);

impl ById {
    pub(super) fn insert(&mut self, id: UniqueId, dot: Name) {
        self.0.entry(id).or_default().insert(dot);
    }

    pub(super) fn remove(&mut self, id: UniqueId, dot: Name) {
        if let Entry::Occupied(mut dots) = self.0.entry(id) {
            dots.get_mut().remove(dot);
            if *dots.get() == Dots::None {
                dots.remove();
            }
        }
    }

    pub(super) fn has(&self, id: UniqueId, dot: Name) -> bool {
        self.within(id, dot..=dot).next().is_some()
    }

    /// All of an entity or access key.
    pub(super) fn of(&self, id: UniqueId) -> impl Iterator<Item = Name> {
        self.within(id, (NodeId(0), 0)..=LAST)
    }

    /// The root users that any have to do with.
    pub(super) fn roots(&self) -> impl Iterator<Item = UniqueId> {
        let roots = self.0.range(UniqueId::root(AccountId::LEAST)..).map(|(id, _)| *id);
        roots.take_while(|id| id.kind() == Some(UniqueIdKind::Root))
    }

    /// The nodes that made any of them.
    pub(super) fn nodes(&self, id: UniqueId) -> impl Iterator<Item = NodeId> {
        let dots = self.0.get(&id);
        each_node(move |from| dots?.range((from, 0)..=LAST).next().map(|(node, _)| node))
    }

    /// Those of them that one node made, of some seqs.
    pub(super) fn of_node(
        &self,
        id: UniqueId,
        node: NodeId,
        seqs: RangeInclusive<u64>,
    ) -> impl DoubleEndedIterator<Item = Name> {
        self.within(id, (node, *seqs.start())..=(node, *seqs.end()))
    }

    fn within(
        &self,
        id: UniqueId,
        range: RangeInclusive<Name>,
    ) -> impl DoubleEndedIterator<Item = Name> {
        const NONE: &Dots = &Dots::None;
        self.0.get(&id).unwrap_or(NONE).range(range)
    }
}
