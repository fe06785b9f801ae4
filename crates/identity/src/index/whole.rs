//! The index of a whole state, made while somebody walks through its slots.
//!
//! Neighbours in the index are added one after the other: most of the work of adding one is to
//! fetch what is around it. Of a large state they are added by another thread while the walk goes
//! on, for a node that starts waits for this.
//!
//! **Invariants.** What is made does not depend on which thread is faster: one at a time has it.
//!
//! **Must not know:** what a slot contributes.

use std::{
    mem, panic,
    thread::{self, JoinHandle},
};

use crdt::Sibling;
use model::{KeyRef, UniqueId};
use wire::transaction::Meta;

use super::{Entry, Index, entries};
use crate::{NameKey, over_limit::Counted, small_set::SmallSet};

/// Entries that are added at a time.
const ENTRIES_AT_A_TIME: usize = 1 << 18;

#[derive(Default)]
pub(crate) struct Indexing {
    /// All but the entries.
    sides: Index,
    /// Adds the entries before those that wait.
    adding: Option<JoinHandle<Index>>,
    waiting: Vec<Entry>,
    /// To search a map for each of these would be most of the work.
    names: Vec<(NameKey, UniqueId)>,
    /// What the last slots count toward, and how many they are.
    counted: Option<(Counted, usize)>,
}

impl Indexing {
    /// Adds what a slot contributes.
    pub(crate) fn add(&mut self, key: &[u8], parsed: &KeyRef<'_>, siblings: &[Sibling<Meta>]) {
        self.sides.add_sides(key, parsed, siblings);
        if let Some(counted) = Counted::of(parsed, siblings) {
            let last = self.counted.filter(|(last, _)| *last == counted);
            let (_, count) = *self.counted.insert((counted, last.map_or(1, |(_, n)| n + 1)));
            if count == counted.never_over() + 1 {
                self.sides.uncounted.push(counted);
            }
        }
        entries(parsed, siblings, |entry| {
            if let Entry::Name(name, id) = entry {
                self.names.push((name, id));
            } else {
                self.waiting.push(entry);
            }
        });
        if self.waiting.len() >= ENTRIES_AT_A_TIME {
            self.hand_over();
        }
    }

    fn hand_over(&mut self) {
        let (index, waiting) = (self.added(), mem::take(&mut self.waiting));
        self.adding = Some(thread::spawn(|| with_entries(index, waiting)));
    }

    /// The entries that were handed over, once they are added.
    fn added(&mut self) -> Index {
        let added = self.adding.take().map_or_else(|| Ok(Index::default()), JoinHandle::join);
        added.unwrap_or_else(|panic| panic::resume_unwind(panic))
    }

    /// The whole. Whose existence a conflict may come from is not noted: all slots were looked at.
    pub(crate) fn finish(mut self) -> Index {
        if self.adding.is_some() {
            self.hand_over();
        }
        self.add_names();
        let mut index = with_entries(self.added(), self.waiting);
        let Index { names, crowded, documents, contested, uncounted, touched, .. } = self.sides;
        index.uncounted.extend(uncounted);
        Index { names, crowded, documents, contested, touched, ..index }
    }

    fn add_names(&mut self) {
        let mut names = mem::take(&mut self.names);
        names.sort_unstable();
        let mut sets: Vec<(NameKey, SmallSet<UniqueId>)> = Vec::with_capacity(names.len());
        for (name, id) in names {
            match sets.last_mut() {
                Some((last, ids)) if *last == name => ids.insert(id),
                _ => sets.push((name, SmallSet::One(id))),
            }
        }
        let crowded = sets.iter().filter(|(_, ids)| ids.is_crowded());
        crowded.for_each(|(name, _)| self.sides.add_crowded(name.clone()));
        self.sides.names = sets.into_iter().collect();
    }
}

fn with_entries(mut index: Index, mut entries: Vec<Entry>) -> Index {
    entries.sort_unstable();
    entries.into_iter().for_each(|entry| index.add_entry(entry));
    index
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crdt::{Dot, Hlc, NodeId};
    use model::{Author, Credential, Entropy, Key, UniqueIdKind};
    use wire::{Message, v1};

    use super::*;
    use crate::field::{HEAD, MEMBERSHIP, NAME};

    /// Of users in one group, of whom two and two have the same name.
    fn index(hands_over: fn(u8) -> bool) -> Index {
        let account = "123456789012".parse().unwrap();
        let id = |kind, number| UniqueId::generate(kind, &Entropy::new([number; 32]), "");
        let group = id(UniqueIdKind::Group, 0).to_string();
        let author = Author { principal: UniqueId::root(account), credential: Credential::Node(1) };
        let meta = Arc::new(Meta::new(Hlc::default(), author, "CreateUser"));
        let mut indexing = Indexing::default();
        for number in 0..20 {
            let name = v1::Text { text: format!("user{}", number / 2) }.encode_to_vec();
            let dot = Dot::new(NodeId(1), u64::from(number) + 1);
            let siblings = [Sibling { dot, meta: Arc::clone(&meta), value: Some(name.into()) }];
            for (tag, qualifier) in [(HEAD.tag(), ""), (NAME.tag(), ""), (MEMBERSHIP.tag(), &group)]
            {
                let key = Key::new(account, id(UniqueIdKind::User, number), tag, qualifier);
                let key = key.to_bytes();
                indexing.add(&key, &KeyRef::from_bytes(&key).unwrap(), &siblings);
            }
            if hands_over(number) {
                indexing.hand_over();
            }
        }
        indexing.finish()
    }

    #[test]
    fn it_is_the_same_whichever_thread_adds_the_entries() {
        let alone = index(|_| false);
        assert_eq!((alone.accounts.len(), alone.crowded.len(), alone.sources.len()), (20, 10, 1));
        assert_eq!(index(|number| number % 3 == 2), alone);
        assert_eq!(index(|_| true), alone);
    }
}
