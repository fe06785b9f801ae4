//! The index of a whole state, made of shares of its slots that are walked through side by side.
//!
//! Entries of which every user has one are sorted and made into their trees at once: to search a
//! tree for each would be most of the time for which a node that starts waits.
//!
//! **Invariants.** What is made does not depend on where one share ends and the next begins, as
//! long as that is between two entities.
//!
//! **Must not know:** what a slot contributes.

use std::{collections::BTreeMap, iter, panic, thread};

use crdt::Sibling;
use model::{AccountId, KeyRef, UniqueId, UniqueIdKind};
use wire::transaction::Meta;

use super::{Entry, Index, counted::Counted, entries};
use crate::NameKey;

/// What some slots contribute that follow each other.
#[derive(Default)]
pub(crate) struct Indexing {
    /// All but the entries.
    sides: Index,
    names: Vec<(NameKey, UniqueId)>,
    heads: Vec<((AccountId, UniqueIdKind), UniqueId)>,
    sources: Vec<((AccountId, UniqueId), UniqueId)>,
    accounts: Vec<(UniqueId, AccountId)>,
    others: Vec<Entry>,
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
        entries(parsed, siblings, |entry| match entry {
            Entry::Name(name, id) => self.names.push((name, id)),
            Entry::Head(account, kind, id) => self.heads.push(((account, kind), id)),
            Entry::Source { account, target, source } => {
                self.sources.push(((account, target), source));
            }
            Entry::Account(id, account) => self.accounts.push((id, account)),
            Entry::Bounded { .. }
            | Entry::Deleted(..)
            | Entry::Device { .. }
            | Entry::Approved { .. }
            | Entry::End(_)
            | Entry::ExternalId(..) => {
                self.others.push(entry);
            }
        });
    }

    /// The whole. Whose existence a conflict may come from is not noted: all slots were looked at.
    pub(crate) fn finish(shares: Vec<Self>) -> Index {
        let is_large = shares.len() > 1;
        let all = shares.into_iter().reduce(Self::followed_by).unwrap_or_default();
        let Self { sides, names, heads, sources, mut accounts, others, counted: _ } = all;
        let by_name = || (grouped(names), grouped(heads));
        let by_id = || {
            accounts.sort_unstable();
            (grouped(sources), accounts.into_iter().collect())
        };
        let ((names, heads), (sources, accounts)) = if is_large {
            thread::scope(|scope| {
                let (other, by_name) = (scope.spawn(by_id), by_name());
                (by_name, other.join().unwrap_or_else(|panic| panic::resume_unwind(panic)))
            })
        } else {
            (by_name(), by_id())
        };
        let mut index = Index { names, heads, sources, accounts, ..sides };
        others.into_iter().for_each(|entry| index.add_entry(entry));
        index.note_many();
        index
    }

    fn followed_by(mut self, next: Self) -> Self {
        let Self { mut sides, names, heads, sources, accounts, others, counted: _ } = next;
        self.sides.documents.append(&mut sides.documents);
        self.sides.contested.append(&mut sides.contested);
        self.sides.uncounted.extend(sides.uncounted);
        self.sides.touched.extend(sides.touched);
        self.names.extend(names);
        self.heads.extend(heads);
        self.sources.extend(sources);
        self.accounts.extend(accounts);
        self.others.extend(others);
        self
    }
}

impl Index {
    /// Notes the names that several may have, and who may have too many access keys.
    fn note_many(&mut self) {
        let crowded = self.names.iter().filter(|(_, ids)| ids.is_crowded());
        let crowded: Vec<NameKey> = crowded.map(|(name, _)| name.clone()).collect();
        crowded.into_iter().for_each(|name| self.add_crowded(name, None));
        let is_key = |id: &UniqueId| id.kind() == Some(UniqueIdKind::AccessKey);
        for ((account, target), sources) in &self.sources {
            let keys = Counted::access_keys(*account, *target);
            if sources.len() > keys.never_over() && sources.iter().any(is_key) {
                self.uncounted.push(keys);
            }
        }
    }
}

/// The ids of each key.
fn grouped<K: Ord, S: FromIterator<UniqueId>>(mut pairs: Vec<(K, UniqueId)>) -> BTreeMap<K, S> {
    pairs.sort_unstable();
    let mut pairs = pairs.into_iter().peekable();
    let group = || {
        let (key, first) = pairs.next()?;
        let more = iter::from_fn(|| pairs.next_if(|(next, _)| *next == key).map(|(_, id)| id));
        let ids = iter::once(first).chain(more).collect();
        Some((key, ids))
    };
    iter::from_fn(group).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crdt::{Dot, Hlc, NodeId};
    use model::{Author, Credential, Entropy, Key};
    use wire::{Message, v1};

    use super::*;
    use crate::state::field::{BOUNDARY, HEAD, INLINE_POLICY, MEMBERSHIP, NAME, TAG};

    /// Of users in one group, of whom two and two have the same name. Each has a boundary, inline
    /// policies, and a tag that is contested.
    fn index(begins_share: fn(u8) -> bool) -> Index {
        let account = "123456789012".parse().unwrap();
        let id = |kind, number| UniqueId::generate(kind, &Entropy::new([number; 32]), "");
        let group = id(UniqueIdKind::Group, 0).to_string();
        let author = Author { principal: UniqueId::root(account), credential: Credential::Node(1) };
        let meta = Arc::new(Meta::new(Hlc::default(), author, "CreateUser"));
        let side = |text: &str| {
            let value = Some(v1::Text { text: text.to_owned() }.encode_to_vec().into());
            Sibling { dot: Dot::new(NodeId(1), 1), meta: Arc::clone(&meta), value }
        };
        let mut shares = vec![Indexing::default()];
        for number in 0..20 {
            shares.extend(begins_share(number).then(Indexing::default));
            for (tag, qualifier, siblings) in [
                (HEAD.tag(), "", vec![side("")]),
                (NAME.tag(), "", vec![side(&format!("user{}", number / 2))]),
                (MEMBERSHIP.tag(), &group, vec![side("")]),
                (BOUNDARY.tag(), "", vec![side(&group)]),
                (INLINE_POLICY.tag(), "a", vec![side("")]),
                (INLINE_POLICY.tag(), "b", vec![side("")]),
                (TAG.tag(), "team", vec![side("red"), side("blue")]),
            ] {
                let key = Key::new(account, id(UniqueIdKind::User, number), tag, qualifier);
                let key = key.to_bytes();
                let share = shares.last_mut().unwrap();
                share.add(&key, &KeyRef::from_bytes(&key).unwrap(), &siblings);
            }
        }
        Indexing::finish(shares)
    }

    #[test]
    fn it_is_the_same_however_the_slots_are_shared() {
        let one = index(|_| false);
        assert_eq!((one.accounts.len(), one.crowded.len(), one.sources.len()), (20, 10, 1));
        assert_eq!((one.documents.len(), one.contested.len(), one.bounded.len()), (40, 20, 1));
        assert_eq!(one.uncounted.len(), 20);
        assert_eq!(index(|number| number % 3 == 2), one);
        assert_eq!(index(|_| true), one);
    }
}
