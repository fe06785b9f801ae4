//! What was overwritten lately, and what stands again if who overwrote it is doubted.
//!
//! A transaction can turn out to be *doubted*: something concurrent says that it should perhaps not
//! have been. Then what it wrote and what it overwrote both stand, until a later write that is not
//! doubted overwrites them.
//!
//! **Invariants.** A [view](PastWith::view) depends only on which transactions were applied and
//! which are doubted. It does not depend on their order, nor on whether garbage collection dropped
//! a removal before the next write. A settled write is forgotten only if no view needs it.
//!
//! **Must not know:** why a transaction is doubted, what a value means.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    Cause, Dot, Doubter, Gone, NodeId, Overwriter, Overwritten, Sibling, Siblings, Value,
    VersionVector, Write,
    by_key::{Blank, ByKey},
    covers,
};

/// A dot that sorts.
pub type Name = (NodeId, u64);

pub(crate) fn name(dot: &Dot) -> Name {
    (dot.actor, dot.counter)
}

/// What a write found where it wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// Nothing, or that something was removed, which is forgotten in time.
    Nothing,
    /// What it wrote, and nothing else.
    Same,
    /// The same, of which it knew that somebody doubts who wrote it: it counts again by this.
    Doubted,
    /// Something else, or something else as well.
    Other,
}

/// A [`PastWith`] in which each cause of doubt is one transaction.
pub type Past<M> = PastWith<M, Doubter<M>>;
/// One slot of a [`Past`].
pub type PastSlot<M> = PastSlotWith<M, Doubter<M>>;

/// The overwritten siblings of each slot, as far as they are needed. `C` is a cause of doubt.
#[derive(Clone, Debug)]
pub struct PastWith<M, C> {
    slots: ByKey<PastSlotWith<M, C>>,
}

/// What is remembered of one slot.
#[derive(Clone, Debug)]
pub struct PastSlotWith<M, C> {
    /// What was overwritten.
    pub gone: Overwritten<M>,
    /// The doubted transactions that wrote here, each with its causes ([`Cause::add_to`]).
    pub doubted: BTreeMap<Name, Vec<C>>,
}

impl<M, C> Default for PastWith<M, C> {
    fn default() -> Self {
        Self { slots: ByKey::default() }
    }
}

impl<M, C> Default for PastSlotWith<M, C> {
    fn default() -> Self {
        Self { gone: Overwritten::default(), doubted: BTreeMap::new() }
    }
}

impl<M, C> Blank for PastSlotWith<M, C> {
    fn is_blank(&self) -> bool {
        self.gone.is_empty() && self.doubted.is_empty()
    }
}

impl<M, C: Cause<M>> PastWith<M, C> {
    /// Records a transaction's writes, each before it is applied to its slot's siblings. `each`
    /// receives what the write found, and whether the slot has a view to compute again.
    ///
    /// `is_same` decides whether two values of a key are equal. A write that `restates` accepts is
    /// not doubted together with an equal value that it overwrites. It finds that value
    /// [`Found::Doubted`].
    pub fn record<'a>(
        &mut self,
        (dot, deps): (Dot, &VersionVector),
        writes: impl IntoIterator<Item = (&'a Write, &'a [Sibling<M>])>,
        is_same: impl Fn(&[u8], Option<&Value>, Option<&Value>) -> bool,
        restates: impl Fn(&Write) -> bool,
        mut each: impl FnMut(&'a Write, &'a [Sibling<M>], Found, bool),
    ) where
        M: 'a,
    {
        let by_key = |(write, siblings): (&'a Write, _)| (&*write.key, (write, siblings));
        let writes = writes.into_iter().map(by_key);
        self.slots.update_each(writes, |_, slot, (write, siblings)| {
            let is_written =
                |value: Option<&Value>| is_same(&write.key, value, write.value.as_ref());
            let (found, viewed) = slot.record(siblings, (dot, deps), is_written, restates(write));
            each(write, siblings, found, viewed);
        });
    }

    /// What a slot was to be read as by who had applied just `deps`, as far as it is not settled
    /// that nobody comes any more who did: what somebody overwrote who was known to be doubted
    /// stood.
    pub fn seen<'a>(
        &'a self,
        key: &[u8],
        siblings: &'a [Sibling<M>],
        deps: &'a VersionVector,
    ) -> impl Iterator<Item = &'a Sibling<M>> + use<'a, M, C> {
        let gone = self.slots.get(key).map(|slot| slot.seen(deps)).unwrap_or_default();
        gone.into_iter().chain(siblings.iter().filter(|sibling| covers(deps, &sibling.dot)))
    }

    /// A transaction that wrote a slot is doubted; so is whoever wrote the same again, relying on
    /// it. Whether that is news.
    pub fn doubt(&mut self, key: &[u8], dot: &Dot, doubter: &C) -> bool {
        self.slots.update(key, |slot| slot.doubt(name(dot), doubter))
    }

    /// What was overwritten in a slot.
    pub fn gone(&self, key: &[u8]) -> impl Iterator<Item = &Sibling<M>> + use<'_, M, C> {
        let gone = self.slots.get(key).into_iter().flat_map(|slot| slot.gone.iter());
        gone.map(|gone| &gone.sibling)
    }

    /// What a transaction wrote in a slot, if it was overwritten.
    pub fn written(&self, key: &[u8], dot: &Dot) -> Option<&Sibling<M>> {
        Some(&self.slots.get(key)?.gone.get(&name(dot))?.sibling)
    }

    /// What was overwritten in a slot and is news for who had applied just `deps`.
    pub fn unheard(
        &self,
        key: &[u8],
        deps: &VersionVector,
    ) -> impl Iterator<Item = &Sibling<M>> + use<'_, M, C> {
        let gone = self.slots.get(key).map(|slot| slot.gone.unheard(deps)).unwrap_or_default();
        gone.into_iter().map(|gone| &gone.sibling)
    }

    /// Returns the overwritten siblings of a slot, each with the transactions that overwrote it.
    pub fn overwritten(&self, key: &[u8]) -> Option<&Overwritten<M>> {
        self.slots.get(key).map(|slot| &slot.gone)
    }

    /// Returns the causes of doubt about a transaction's write to a slot, by ascending dot.
    pub fn doubters(&self, key: &[u8], dot: &Dot) -> &[C] {
        let doubted = self.slots.get(key).map(|slot| &slot.doubted);
        doubted.and_then(|doubted| doubted.get(&name(dot))).map_or(&[], Vec::as_slice)
    }

    /// Returns true if any write to a slot is doubted.
    #[doc(hidden)]
    pub fn has_doubts(&self, key: &[u8]) -> bool {
        self.slots.get(key).is_some_and(|slot| !slot.doubted.is_empty())
    }

    /// What stands in a slot, if any of those who wrote it is doubted: siblings that nobody who is
    /// beyond doubt overwrote. If only the doubted wrote a value, it may be as if nobody had: that
    /// is a removal by the first doubter, whether there was one before or it is forgotten.
    pub fn view(&self, key: &[u8], siblings: &[Sibling<M>]) -> Option<Siblings<M>> {
        let slot = self.slots.get(key).filter(|slot| !slot.doubted.is_empty())?;
        let doubters = |sibling: &Sibling<M>| slot.doubted.get(&name(&sibling.dot));
        let standing =
            slot.standing(slot.gone.marked_and(|| []), |by| !slot.doubted.contains_key(by));
        let standing = standing.into_values().map(|gone| &gone.sibling);
        let is_forgotten = |s: &&Sibling<M>| s.value.is_none() && doubters(s).is_none();
        let (removals, others): (Vec<_>, Vec<_>) = standing.partition(is_forgotten);
        let mut view: Siblings<M> = others.into_iter().chain(siblings).cloned().collect();
        let causes = view.iter().flat_map(doubters).flatten();
        let first = causes.flat_map(C::parts).min_by_key(|by| name(&by.dot));
        match first.filter(|_| view.iter().all(|sibling| doubters(sibling).is_some())) {
            Some(Doubter { dot, meta }) => {
                let (dot, meta) = (*dot, Arc::clone(meta));
                view.push(Sibling { dot, meta, value: None });
            }
            None => view.extend(removals.into_iter().cloned()),
        }
        view.sort_by_key(|sibling| name(&sibling.dot));
        Some(view)
    }

    /// Forgets what no view of these slots needs any more once all of `stable` is settled: nobody
    /// who wrote that can come to be doubted. In others than those that have a view, or that what
    /// became stable wrote, there is nothing to forget. Gives the slots that have no view any more.
    pub fn settle<'a, 'k>(
        &mut self,
        stable: &VersionVector,
        keys: impl IntoIterator<Item = &'k [u8]>,
        siblings: impl Fn(&[u8]) -> &'a [Sibling<M>],
    ) -> Vec<Box<[u8]>>
    where
        M: 'a,
    {
        let mut resolved = Vec::new();
        // Of an entity that everybody changes a great many may be left: one look is enough.
        let mut left = BTreeSet::new();
        let keys = keys.into_iter().map(|key| (key, ()));
        self.slots.update_each(keys, |key, slot, ()| {
            if left.contains(key) {
                return;
            }
            let viewed = !slot.doubted.is_empty();
            slot.settle(stable, || siblings(key));
            if viewed && slot.doubted.is_empty() {
                resolved.push(key.into());
            }
            if !slot.is_blank() {
                left.insert(Box::<[u8]>::from(key));
            }
        });
        resolved
    }

    /// What is remembered, by key.
    pub fn slots(&self) -> impl Iterator<Item = (Box<[u8]>, &PastSlotWith<M, C>)> {
        self.slots.after(None)
    }

    /// Remembers what another state remembers of a slot, as well.
    pub fn join_slot(&mut self, key: &[u8], other: PastSlotWith<M, C>) {
        self.slots.update(key, |slot| slot.join(other));
    }

    /// Forgets all of a slot.
    pub fn forget(&mut self, key: &[u8]) {
        self.slots.update(key, |slot| *slot = PastSlotWith::default());
    }

    /// How many overwritten siblings are remembered.
    pub fn len(&self) -> usize {
        self.slots().map(|(_, slot)| slot.gone.len()).sum()
    }

    /// Whether none is.
    pub fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }
}

/// Returns true if a node that had applied just `deps` knew that a transaction is doubted.
fn is_known<M, C: Cause<M>>(
    doubted: &BTreeMap<Name, Vec<C>>,
    dot: &Name,
    deps: &VersionVector,
) -> bool {
    doubted.get(dot).into_iter().flatten().any(|cause| cause.is_within(deps))
}

impl<M, C: Cause<M>> PastSlotWith<M, C> {
    /// Takes down a write, as [`PastWith::record`].
    fn record(
        &mut self,
        siblings: &[Sibling<M>],
        (dot, deps): (Dot, &VersionVector),
        is_written: impl Fn(Option<&Value>) -> bool,
        restates: bool,
    ) -> (Found, bool) {
        let (mut found_value, mut found_other) = (false, false);
        let mut find = |sibling: &Sibling<M>| {
            let same = is_written(sibling.value.as_ref());
            found_value |= sibling.value.is_some();
            found_other |= !same;
            same
        };
        let sees_all = siblings.iter().all(|sibling| covers(deps, &sibling.dot));
        // Who has seen all siblings has seen all that they overwrote, and who overwrote it. But if
        // that one is known to be doubted, it stands all the same.
        let is_known = |sibling: &Sibling<M>| is_known(&self.doubted, &name(&sibling.dot), deps);
        let stood: Vec<Name> = if sees_all && !siblings.iter().any(is_known) {
            Vec::new()
        } else {
            self.seen(deps).into_iter().map(|sibling| name(&sibling.dot)).collect()
        };
        let (mut inherited, mut settles) = (Vec::new(), false);
        let Self { gone, doubted } = self;
        let mut relies = |sibling: &Sibling<M>, same: bool| {
            let by = name(&sibling.dot);
            let is_known = self::is_known(doubted, &by, deps);
            settles |= is_known;
            let relies = same && !is_known && !restates;
            if relies {
                inherited.extend(doubted.get(&by).into_iter().flatten().cloned());
            }
            relies
        };
        for stood in stood {
            if let Some(Gone { sibling, by }) = gone.get_mut(&stood) {
                let relies = relies(sibling, find(sibling));
                by.push(Overwriter { dot, relies });
            }
        }
        for sibling in siblings.iter().filter(|sibling| covers(deps, &sibling.dot)) {
            let relies = relies(sibling, find(sibling));
            gone.push(Gone { sibling: sibling.clone(), by: vec![Overwriter { dot, relies }] });
        }
        let viewed = !doubted.is_empty();
        if doubted.contains_key(&name(&dot)) {
            gone.unmark();
        } else if viewed && inherited.is_empty() {
            // Only a sibling with a doubted overwriter can stand again.
            gone.mark(|gone| gone.is_overwritten(|by| doubted.contains_key(by)));
        }
        for doubter in inherited {
            self.doubt(name(&dot), &doubter);
        }
        let found = match (found_value, found_other) {
            (false, _) if !settles => Found::Nothing,
            (true, false) if settles || restates => Found::Doubted,
            (true, false) => Found::Same,
            (_, _) => Found::Other,
        };
        (found, viewed)
    }

    /// What was overwritten and stood for who had applied just `deps`.
    fn seen(&self, deps: &VersionVector) -> Vec<&Sibling<M>> {
        let heard = |dot: &Dot| covers(deps, dot);
        if self.doubted.is_empty() {
            let heard_of = self.gone.last_heard(deps).into_iter();
            let last = heard_of.filter_map(|dot| self.gone.get(&dot));
            let standing = last.filter(|gone| !gone.by.iter().any(|by| heard(&by.dot)));
            return standing.map(|gone| &gone.sibling).collect();
        }
        let counts = |by: &Name| heard(&Dot::new(by.0, by.1)) && !is_known(&self.doubted, by, deps);
        // Each other sibling has an overwriter that counts.
        let candidates = self.gone.marked_and(|| {
            let unheard = self.gone.unheard(deps).into_iter().map(|gone| name(&gone.sibling.dot));
            unheard.chain(self.gone.last_heard(deps))
        });
        let standing = self.standing(candidates, counts).into_values().map(|gone| &gone.sibling);
        standing.filter(|sibling| heard(&sibling.dot)).collect()
    }

    /// Remembers what another state remembers of it, as well.
    fn join(&mut self, other: Self) {
        let PastSlotWith { gone, doubted } = other;
        self.gone.unmark();
        for Gone { sibling, by } in gone.iter() {
            match self.gone.get_mut(&name(&sibling.dot)) {
                Some(known) => {
                    let is_new = |by: &&Overwriter| known.by.iter().all(|k| k.dot != by.dot);
                    let new: Vec<Overwriter> = by.iter().filter(is_new).copied().collect();
                    known.by.extend(new);
                }
                None => self.gone.push(Gone { sibling: sibling.clone(), by: by.clone() }),
            }
        }
        // Once all overwriters are known, who relies on a doubted one is found.
        for (dot, doubters) in doubted {
            for doubter in doubters {
                self.doubt(dot, &doubter);
            }
        }
        let known: Vec<_> = self.doubted.iter().map(|(dot, by)| (*dot, by.clone())).collect();
        for (dot, doubters) in known {
            for relying in self.relying(&dot) {
                doubters.iter().for_each(|doubter| _ = self.doubt(relying, doubter));
            }
        }
    }

    /// Whoever relies on a doubted one is doubted with it.
    fn doubt(&mut self, dot: Name, doubter: &C) -> bool {
        let mut is_news = false;
        let mut names = vec![dot];
        while let Some(dot) = names.pop() {
            if doubter.add_to(self.doubted.entry(dot).or_default()) {
                is_news = true;
                self.gone.unmark();
                names.extend(self.relying(&dot));
            }
        }
        is_news
    }

    /// Who relies on one.
    fn relying(&self, dot: &Name) -> Vec<Name> {
        let by = self.gone.get(dot).into_iter().flat_map(|gone| &gone.by);
        by.filter(|by| by.relies).map(|by| name(&by.dot)).collect()
    }

    /// Returns the siblings that no transaction that counts overwrote, directly or through others.
    /// Each sibling outside `candidates` must have a direct overwriter that counts.
    fn standing<'a>(
        &'a self,
        candidates: impl IntoIterator<Item = &'a Gone<M>>,
        counts: impl Fn(&Name) -> bool,
    ) -> BTreeMap<Name, &'a Gone<M>> {
        let left = candidates.into_iter().filter(|gone| !gone.is_overwritten(&counts));
        let mut left: BTreeMap<Name, &Gone<M>> =
            left.map(|gone| (name(&gone.sibling.dot), gone)).collect();
        // Who overwrites comes after whom it overwrites, but not always by dot.
        loop {
            let mut gone = BTreeSet::new();
            for (dot, row) in left.iter().rev() {
                let is_gone = |by: &Name| {
                    gone.contains(by) || !left.contains_key(by) && self.gone.get(by).is_some()
                };
                if row.is_overwritten(is_gone) {
                    gone.insert(*dot);
                }
            }
            if gone.is_empty() {
                return left;
            }
            left.retain(|dot, _| !gone.contains(dot));
        }
    }

    fn settle<'a>(&mut self, stable: &VersionVector, siblings: impl FnOnce() -> &'a [Sibling<M>])
    where
        M: 'a,
    {
        let is_stable = |(node, seq): &Name| stable.get(node) >= *seq;
        if self.doubted.is_empty() {
            let by = |by: &Overwriter| is_stable(&name(&by.dot));
            self.gone.retain(|gone| !gone.by.iter().any(by));
            return;
        }
        let counts = |by: &Name| !self.doubted.contains_key(by) && is_stable(by);
        let mut left: BTreeSet<Name> =
            self.standing(self.gone.iter(), counts).into_keys().collect();
        self.gone.retain(|gone| left.contains(&name(&gone.sibling.dot)));
        left.extend(siblings().iter().map(|sibling| name(&sibling.dot)));
        self.doubted.retain(|dot, _| left.contains(dot));
    }
}
