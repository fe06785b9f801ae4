//! A sorted map by keys of bytes whose neighbours share memory.
//!
//! **Invariants.** It is the map from whole keys to values, in the order of the keys' bytes; that
//! keys are kept in groups by their first bytes cannot be observed. No value is blank.
//!
//! **Must not know:** what keys and values mean.

mod entries;

use std::{
    collections::{BTreeMap, btree_map},
    iter,
    ops::Bound,
    panic, thread,
};

use self::entries::{Entries, Entry};
use crate::{Value, steps};

/// Keys that agree in so many bytes are kept together. A key's length and meaning are the
/// application's: this number is about speed and size, and about how close the count is that
/// [`ByKey::update_each`] gives. With fewer bytes it may be greater than it has to be; with more it
/// may miss entries that the application counts together, or part those that it folds together.
const GROUP_BYTES: usize = 30;
/// Groups that are worth a thread: some milliseconds of work.
const SHARE_GROUPS_MIN: usize = 1 << 14;

/// What can be so that nothing is kept of it: the default value is.
pub(crate) trait Blank: Default {
    fn is_blank(&self) -> bool;

    /// Returns true if [`ByKey::listed`] returns the value.
    fn is_listed(&self) -> bool {
        false
    }
}

/// A key's first bytes; zeros fill up a shorter key. Then its length. It sorts as the bytes do,
/// sixteen at a time: most of the work of finding a key is to compare these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Group(u128, u128);

impl Group {
    /// The group of a key, and the rest of the key.
    #[inline]
    fn split(key: &[u8]) -> (Self, &[u8]) {
        if let Some((first, rest)) = key.split_first_chunk::<GROUP_BYTES>()
            && let (Some(start), Some(end)) = (first.first_chunk(), first.last_chunk())
        {
            // What the end has in common with the start is shifted out.
            let end = u128::from_be_bytes(*end) << (8 * (32 - GROUP_BYTES));
            return (Self(u128::from_be_bytes(*start), end | GROUP_BYTES as u128), rest);
        }
        let mut bytes = [0; 32];
        bytes.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
        // INVARIANT: the last byte is free: a group has fewer than 32.
        bytes[31] = u8::try_from(key.len()).expect("it is shorter than a group");
        let (start, end) = bytes.split_at(16);
        let word = |half: &[u8]| half.iter().fold(0, |word, byte| word << 8 | u128::from(*byte));
        (Self(word(start), word(end)), &[])
    }

    /// The key's first bytes, and how many they are.
    fn bytes(&self) -> ([u8; 32], usize) {
        let mut bytes = [0; 32];
        for (to, from) in bytes.as_chunks_mut().0.iter_mut().zip([self.0, self.1]) {
            *to = from.to_be_bytes();
        }
        (bytes, usize::from(bytes[31]))
    }

    /// Whether the keys begin as one does that is so short that it is all in its group.
    fn begins(&self, keys: &Self) -> bool {
        let ((first, length), (bytes, its)) = (self.bytes(), keys.bytes());
        self == keys || (its >= length && bytes.get(..length) == first.get(..length))
    }

    /// The whole key of a slot.
    fn key(&self, rest: &Value) -> Box<[u8]> {
        let (first, length) = self.bytes();
        [first.get(..length).unwrap_or_default(), rest].concat().into()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ByKey<V> {
    /// Each group's entries by the rest of their keys.
    groups: BTreeMap<Group, Entries<V>>,
}

impl<V> Default for ByKey<V> {
    fn default() -> Self {
        Self { groups: BTreeMap::new() }
    }
}

/// Shows the entries of groups, in order.
fn show<'a, V: 'a>(
    groups: impl Iterator<Item = (&'a Group, &'a Entries<V>)>,
    mut each: impl FnMut(&[u8], &'a V),
) {
    let mut key = Vec::new();
    for (group, entries) in groups {
        let (first, length) = group.bytes();
        key.clear();
        key.extend_from_slice(first.get(..length).unwrap_or_default());
        for Entry { rest, value } in entries.iter() {
            key.truncate(length);
            key.extend_from_slice(rest);
            steps::add(1);
            each(&key, value);
        }
    }
}

impl<V: Blank> ByKey<V> {
    /// The value of a key.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&V> {
        let (group, rest) = Group::split(key);
        self.groups.get(&group)?.get(rest)
    }

    /// The values of keys. Those of one group that follow each other take one search of the tree.
    pub(crate) fn get_each<'a, 'k>(
        &'a self,
        keys: impl IntoIterator<Item = &'k [u8]>,
    ) -> impl Iterator<Item = Option<&'a V>> {
        let mut last: Option<(Group, Option<&Entries<V>>)> = None;
        keys.into_iter().map(move |key| {
            let (group, rest) = Group::split(key);
            let entries = match last {
                Some((last, entries)) if last == group => entries,
                _ => self.groups.get(&group),
            };
            last = Some((group, entries));
            entries?.get(rest)
        })
    }

    /// Changes the value of a key, which comes to be or ceases to be with it.
    pub(crate) fn update<R>(&mut self, key: &[u8], update: impl FnOnce(&mut V) -> R) -> R {
        let (group, rest) = Group::split(key);
        let entries = self.groups.entry(group).or_default();
        let mut first_blank = usize::MAX;
        let result = entries.update(rest, (0, &mut first_blank), update);
        entries.tidy(first_blank);
        if entries.len() == 0 {
            self.groups.remove(&group);
        }
        result
    }

    /// Changes the values of several keys. Those of one group that follow each other take one
    /// search of the tree. Gives how many entries that group of them has which has most.
    pub(crate) fn update_each<'k, T>(
        &mut self,
        changes: impl IntoIterator<Item = (&'k [u8], T)>,
        mut update: impl FnMut(&[u8], &mut V, T),
    ) -> usize {
        let split = |(key, change)| (Group::split(key), key, change);
        let mut changes = changes.into_iter().map(split);
        let (mut next, mut most) = (changes.next(), 0);
        while let Some(((group, _), ..)) = next {
            let mut update_all = |entries: &mut Entries<V>| {
                let mut first_blank = usize::MAX;
                while let Some(((_, rest), key, change)) =
                    next.take_if(|((of, _), ..)| *of == group)
                {
                    // What else is new is mostly of this group.
                    let more = changes.size_hint().0;
                    let room = (more, &mut first_blank);
                    entries.update(rest, room, |value| update(key, value, change));
                    next = changes.next();
                }
                entries.tidy(first_blank);
                most = most.max(entries.len());
            };
            match self.groups.entry(group) {
                btree_map::Entry::Occupied(mut known) => {
                    update_all(known.get_mut());
                    if known.get().len() == 0 {
                        known.remove();
                    }
                }
                btree_map::Entry::Vacant(free) => {
                    let mut entries = Entries::default();
                    update_all(&mut entries);
                    if entries.len() > 0 {
                        free.insert(entries);
                    }
                }
            }
        }
        most
    }

    /// Shows all, in order: less work than [`Self::range`], which gives each key away.
    pub(crate) fn for_each<'a>(&'a self, each: impl FnMut(&[u8], &'a V)) {
        show(self.groups.iter(), each);
    }

    /// Into how many shares the work with all entries is worth splitting.
    pub(crate) fn shares(&self) -> usize {
        match self.groups.len() / SHARE_GROUPS_MIN {
            0 | 1 => 1,
            most => most.min(thread::available_parallelism().map_or(1, usize::from)),
        }
    }

    /// Folds all in at most so many shares, which follow each other and split no group. Each but
    /// the first has a thread of its own.
    pub(crate) fn fold<S: Default + Send>(
        &self,
        shares: usize,
        each: impl Fn(&mut S, &[u8], &V) + Sync,
    ) -> Vec<S>
    where
        V: Sync,
    {
        let length = self.groups.len().div_ceil(shares).max(1);
        let fold = &|before: usize| {
            let mut sum = S::default();
            let groups = self.groups.iter().skip(before).take(length);
            show(groups, |key, value| each(&mut sum, key, value));
            sum
        };
        thread::scope(|scope| {
            let others = (length..self.groups.len()).step_by(length);
            let others: Vec<_> = others.map(|before| scope.spawn(move || fold(before))).collect();
            let others = others.into_iter().map(thread::ScopedJoinHandle::join);
            let others = others.map(|sum| sum.unwrap_or_else(|panic| panic::resume_unwind(panic)));
            iter::once(fold(0)).chain(others).collect()
        })
    }

    /// All whose key sorts behind `after`, in order.
    pub(crate) fn after(&self, after: Option<&[u8]>) -> impl Iterator<Item = (Box<[u8]>, &V)> {
        let (first, rest) = after.map(Group::split).map_or((None, &[][..]), |(g, r)| (Some(g), r));
        let rest: Box<[u8]> = rest.into();
        let from = first.map_or(Bound::Unbounded, Bound::Included);
        self.groups
            .range((from, Bound::Unbounded))
            .flat_map(move |(group, entries)| {
                let is_first = first == Some(*group);
                let (behind, all) =
                    (is_first.then(|| entries.after(&rest)), (!is_first).then(|| entries.iter()));
                let entries = behind.into_iter().flatten().chain(all.into_iter().flatten());
                entries.map(move |entry| (group, entry))
            })
            .inspect(steps::visit)
            .map(|(group, entry)| (group.key(&entry.rest), &entry.value))
    }

    /// All whose key begins with `prefix`, in order.
    pub(crate) fn range(&self, prefix: &[u8]) -> impl Iterator<Item = (Box<[u8]>, &V)> {
        let (first, rest) = Group::split(prefix);
        let rest = Value::from(rest);
        self.groups
            .range(first..)
            .take_while(move |(group, _)| first.begins(group))
            .flat_map(move |(group, entries)| {
                entries.beginning(rest.clone()).flatten().map(move |entry| (group, entry))
            })
            .inspect(steps::visit)
            .map(|(group, entry)| (group.key(&entry.rest), &entry.value))
    }

    /// The listed values of [`Self::range`]. Within a large group, it visits no others.
    pub(crate) fn listed(&self, prefix: &[u8]) -> Vec<(Box<[u8]>, &V)> {
        if prefix.len() < GROUP_BYTES {
            return self.range(prefix).filter(|(_, value)| value.is_listed()).collect();
        }
        let (group, start) = Group::split(prefix);
        let all = self.groups.get(&group).into_iter().flat_map(|entries| entries.listed(start));
        all.inspect(steps::visit).map(|entry| (group.key(&entry.rest), &entry.value)).collect()
    }

    /// How many keys begin with `prefix`.
    pub(crate) fn count(&self, prefix: &[u8]) -> usize {
        if prefix.len() < GROUP_BYTES {
            return self.range(prefix).count();
        }
        // They are in one group.
        let (group, rest) = Group::split(prefix);
        self.groups.get(&group).map_or(0, |it| it.beginning(rest.into()).map(<[_]>::len).sum())
    }

    /// Whether there is nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }
}

/// Entries that come in the order of their keys. A tree that is made of all at once is dense, and
/// nothing is searched for meanwhile.
#[derive(Debug)]
pub(crate) struct Ascending<V> {
    groups: Vec<(Group, Entries<V>)>,
    last: Option<Group>,
    of_last: Vec<Entry<V>>,
}

impl<V> Default for Ascending<V> {
    fn default() -> Self {
        Self { groups: Vec::new(), last: None, of_last: Vec::new() }
    }
}

impl<V: Blank> Ascending<V> {
    /// Adds a value that is not blank; `false`, and nothing changes, if its key does not sort
    /// behind the last one.
    pub(crate) fn push(&mut self, key: &[u8], value: V) -> bool {
        let (group, rest) = Group::split(key);
        let is_behind = match self.last {
            Some(last) if last == group => {
                self.of_last.last().is_none_or(|entry| *entry.rest < *rest)
            }
            Some(last) => last < group,
            None => true,
        };
        if !is_behind {
            return false;
        }
        if self.last != Some(group) {
            self.end_group();
            self.last = Some(group);
        }
        self.of_last.push(Entry { rest: rest.into(), value });
        true
    }

    fn end_group(&mut self) {
        if let Some(group) = self.last.take() {
            self.groups.push((group, Vec::from_iter(self.of_last.drain(..)).into()));
        }
    }

    /// All of them.
    pub(crate) fn finish(mut self) -> ByKey<V> {
        self.end_group();
        ByKey { groups: self.groups.into_iter().collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Blank for Vec<u32> {
        fn is_blank(&self) -> bool {
            self.is_empty()
        }

        fn is_listed(&self) -> bool {
            self.first().is_some_and(|first| first % 3 == 0)
        }
    }

    /// Keys around the lengths at which something changes, some of them ending in zeros.
    fn keys() -> Vec<Vec<u8>> {
        let lengths = [0, 1, 2, 28, 29, 30, 31, 50, 51, 52, 60];
        let fill = |length: usize, last: u8| {
            let mut key = vec![7; length];
            if let Some(end) = key.last_mut() {
                *end = last;
            }
            key
        };
        lengths.iter().flat_map(|length| [0, 1, 7, 255].map(|last| fill(*length, last))).collect()
    }

    #[test]
    fn it_is_a_sorted_map_of_whole_keys() {
        let keys = keys();
        let mut by_key = ByKey::default();
        let mut map: BTreeMap<Vec<u8>, Vec<u32>> = BTreeMap::new();
        for (number, key) in (1..).zip(keys.iter().rev().chain(&keys).step_by(3).chain(&keys)) {
            by_key.update(key, |value: &mut Vec<u32>| value.push(number));
            map.entry(key.clone()).or_default().push(number);
        }
        // Several of a group at once, and of several groups.
        let gone = || keys.iter().step_by(5).map(|key| &key[..]);
        by_key.update_each(gone().map(|key| (key, 0)), |_, value, left| value.truncate(left));
        gone().for_each(|key| drop(map.remove(key)));
        let more = || keys.iter().step_by(7).map(|key| &key[..]);
        by_key.update_each(more().zip(100..), |_, value, number| value.push(number));
        more().zip(100..).for_each(|(key, new)| map.entry(key.into()).or_default().push(new));
        assert!(
            by_key.get_each(keys.iter().map(|key| &key[..])).eq(keys.iter().map(|k| map.get(k)))
        );
        for prefix in &keys {
            assert_eq!(by_key.get(prefix), map.get(prefix));
            let of_map = map.iter().filter(|(key, _)| key.starts_with(prefix));
            let of_map = of_map.map(|(key, value)| (key[..].into(), value));
            assert_eq!(by_key.count(prefix), of_map.clone().count(), "{prefix:?}");
            assert!(by_key.range(prefix).eq(of_map), "{prefix:?}");
            let behind = map.iter().filter(|(key, _)| *key > prefix);
            let behind = behind.map(|(key, value)| (key[..].into(), value));
            assert!(by_key.after(Some(prefix)).eq(behind), "{prefix:?}");
        }
        assert!(by_key.after(None).eq(by_key.range(&[])));
        let (mut shown, mut ascending) = (Vec::new(), Ascending::default());
        by_key.for_each(|key, value| {
            shown.push((Box::<[u8]>::from(key), value));
            assert!(ascending.push(key, value.clone()));
            assert!(!ascending.push(key, value.clone()), "it is there");
        });
        assert!(by_key.range(&[]).eq(shown));
        assert!(!ascending.push(&[], vec![1]), "it sorts before the last");
        for shares in [1, 3, 1_000] {
            let each = |keys: &mut Vec<Box<[u8]>>, key: &[u8], _: &Vec<u32>| keys.push(key.into());
            let folded = by_key.fold(shares, each);
            assert_eq!(folded.len(), shares.min(by_key.groups.len()));
            assert!(by_key.range(&[]).map(|(key, _)| key).eq(folded.concat()));
        }
        assert!(ascending.finish().range(&[]).eq(by_key.range(&[])));
        by_key.update_each(keys.iter().map(|key| (&key[..], ())), |_, value, ()| value.clear());
        assert!(by_key.is_empty(), "nothing is left of a key");
    }

    #[test]
    fn a_large_group_is_a_sorted_map_while_it_grows_and_shrinks() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut by_key, mut map) = (ByKey::<Vec<u32>>::default(), BTreeMap::new());
        let key = |rest: &[u8]| [&[7; GROUP_BYTES][..], rest].concat();
        for round in 0..400 {
            let (is_growing, mut changes) = (round % 200 < 60, BTreeMap::new());
            for _ in 0..rng.usize(1..60) {
                let value = Vec::from_iter((is_growing && rng.u8(..4) > 0).then_some(round));
                changes.insert(key(&[rng.u8(..4), rng.u8(..)]), value);
            }
            if round == 330 {
                changes = map.keys().map(|key: &Vec<u8>| (key.clone(), Vec::new())).collect();
            }
            let all = changes.iter().map(|(key, value)| (&**key, value.clone()));
            let most = by_key.update_each(all, |_, own, value| *own = value);
            map.extend(changes);
            map.retain(|_, value| !value.is_empty());
            assert_eq!(most, map.len());
            let (one, start) = (key(&[rng.u8(..5), rng.u8(..)]), key(&[rng.u8(..5)]));
            assert_eq!(by_key.get(&one), map.get(&one));
            let keys = |all: &mut dyn Iterator<Item = (Box<[u8]>, _)>| {
                Vec::from_iter(all.map(|(key, _)| key.into_vec()))
            };
            let of_map = |keep: &dyn Fn(&[u8]) -> bool| {
                Vec::from_iter(map.keys().filter(|key| keep(key)).cloned())
            };
            assert_eq!(keys(&mut by_key.after(None)), of_map(&|_| true));
            assert_eq!(keys(&mut by_key.after(Some(&one))), of_map(&|key| *key > *one));
            let begun = of_map(&|key| key.starts_with(&start));
            assert_eq!(by_key.count(&start), begun.len());
            assert_eq!(keys(&mut by_key.range(&start)), begun);
            let listed = by_key.range(&start).filter(|(_, value)| value.is_listed());
            assert_eq!(by_key.listed(&start), Vec::from_iter(listed));
        }
    }
}
