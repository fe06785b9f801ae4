//! An import that replaces an entity's parts and a concurrent addition to them doubt each other.
//!
//! Had the addition come first, the import would have removed it, or lacked the permission to. The
//! import cannot write a slot that it does not know, so no ordinary conflict arises.
//!
//! **Invariants.** The result depends on the two transactions alone. An addition records nothing
//! for this rule, so the rule also covers additions from before feature level 3.

use std::collections::BTreeSet;

use crdt::{Name, NodeId};
use model::{KeyRef, UniqueId};

use super::{Doubts, Unsettled, when::Cause};
use crate::{
    facts::{fact::Fact, keys::fact_in, marker, record::Record},
    state::field::{self, INLINE_POLICY},
};

impl Doubts {
    /// Applies the rule between `dot` and the transactions that are concurrent with it. Those start
    /// at `first_unseen` in each node's log, and satisfy `is_concurrent`.
    pub(super) fn doubt_additions(
        &mut self,
        dot: Name,
        first_unseen: impl Fn(&NodeId) -> u64,
        is_concurrent: impl Fn(&Name) -> bool,
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let Some(transaction) = self.unsettled.get(&dot) else { return };
        let (changing, first_unseen) = (&self.changing, &first_unseen);
        let concurrent = |id: UniqueId| {
            let of_node = move |node| changing.of_node(id, node, first_unseen(&node)..=u64::MAX);
            changing.nodes(id).flat_map(of_node).filter(|other| is_concurrent(other))
        };
        let mut races = Vec::new();
        for (id, _) in &transaction.changes {
            if let Some(marker) = marker::import_of(*id) {
                races.extend(concurrent(marker).map(|import| (dot, import, marker)));
            }
            for part in marker::imported_by(*id) {
                races.extend(concurrent(part).map(|addition| (addition, dot, *id)));
            }
        }
        for (addition, import, marker) in races {
            if !self.is_missed(addition, import, marker) {
                continue;
            }
            for (doubted, by) in [(addition, import), (import, addition)] {
                let Some(other) = self.unsettled.get(&by) else { continue };
                let doubter = Cause::of(by, &other.meta);
                self.doubt(doubted, &doubter, stale);
            }
        }
    }

    /// Returns true if the addition wrote a replaced slot that the import did not write. An import
    /// leaves the grants that it does not list.
    fn is_missed(&self, addition: Name, import: Name, marker: UniqueId) -> bool {
        let keys = |dot: Name| self.unsettled.get(&dot).into_iter().flat_map(|it| it.keys.iter());
        let is_replaced = |key: &&[u8]| {
            KeyRef::from_bytes(key).is_ok_and(|KeyRef { id, tag, .. }| {
                field::rules(tag).imported && marker::import_of(id) == Some(marker)
            })
        };
        keys(addition).filter(is_replaced).any(|slot| keys(import).all(|key| key != slot))
            && !keys(addition).any(|key| matches!(fact_in(key), Some((_, Fact::Timed))))
            && !self.unsettled.get(&addition).is_some_and(|it| it.imports_as(keys(import)))
    }
}

impl Unsettled {
    /// Returns true if its change of an entity cannot refuse the import with these keys, because it
    /// puts the entity on hold or gives it the same parts.
    pub(super) fn suits_import(&self, entity: UniqueId, keys: &[&[u8]]) -> bool {
        let mut facts = keys.iter().filter_map(|key| fact_in(key));
        facts.any(|(about, fact)| about.id == entity && fact == Fact::Replaces)
            && keys.iter().any(|key| Record::is_in(key))
            && (self.is_hold() || self.imports_as(keys.iter().copied()))
    }

    pub(super) fn is_hold(&self) -> bool {
        self.keys.iter().any(|key| field::of(key).tag == INLINE_POLICY.tag())
            && self.keys.iter().any(|key| matches!(fact_in(key), Some((_, Fact::Timed))))
    }

    /// Returns true if it is an import with the same list of parts as the call with these keys.
    fn imports_as<'a>(&self, mut keys: impl Iterator<Item = &'a [u8]>) -> bool {
        let list = keys.find(|key| matches!(fact_in(key), Some((_, Fact::Lists(_)))));
        list.is_some_and(|list| self.keys.iter().any(|own| own == list))
            && self.keys.iter().any(|key| matches!(fact_in(key), Some((_, Fact::Replaces))))
    }
}
