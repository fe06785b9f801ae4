//! The map, how transactions change it, and how two states join.

use std::sync::Arc;

use crdts::{CmRDT, CvRDT};
use thiserror::Error;

use crate::{
    Barrier, Digest, Dot, Fate, NodeId, Transaction, Value, VersionVector,
    by_key::Ascending,
    covers,
    digest::{bucket, slot_hash},
    dominates,
    frozen::{Frozen, Slot},
    removed::{self, Removed},
    slots::{Sides, Slots},
};

/// One side of a slot: what one transaction wrote and no later one has overwritten.
#[derive(Debug, PartialEq, Eq)]
pub struct Sibling<M> {
    /// The transaction.
    pub dot: Dot,
    /// What the application says of it.
    pub meta: Arc<M>,
    /// The value; `None` is a removal.
    pub value: Option<Value>,
}

impl<M> Clone for Sibling<M> {
    fn clone(&self) -> Self {
        Self { dot: self.dot, meta: Arc::clone(&self.meta), value: self.value.clone() }
    }
}

/// Nearly every slot is hashed from fewer bytes.
const SLOT_BYTES: usize = 256;

/// All sides of a slot, by ascending dot; more than one if they are concurrent. Never empty.
pub type Siblings<M> = Vec<Sibling<M>>;

/// Why a transaction cannot be applied here and now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum ApplyError {
    /// It was applied before.
    #[error("transaction {0:?} was applied before")]
    Duplicate(Dot),
    /// Something that it depends on is missing.
    #[error("transaction {0:?} arrived before its dependencies")]
    Early(Dot),
}

/// A transaction that a state admits, as long as that does not change.
#[derive(Debug)]
pub struct Admitted<'a, M>(&'a Transaction<M>);

/// The replicated state.
#[derive(Clone, Debug)]
pub struct State<M> {
    vector: VersionVector,
    slots: Slots<M>,
    digest: Digest,
    removed: Removed,
    /// The number of the last barrier that was collected by, 0 for none.
    collected: u64,
    /// The state as it was at some moment, while somebody copies that.
    frozen: Option<Frozen<M>>,
}

/// What follows from the slots of a state, and is kept up with them.
#[derive(Debug, Default)]
struct Follows {
    digest: Digest,
    removed: Removed,
    /// Of the slot that is being hashed; kept for its memory.
    bytes: Vec<u8>,
}

impl Follows {
    /// Counts a slot that is added.
    fn add<M>(&mut self, key: &[u8], siblings: &[Sibling<M>]) {
        self.digest.add(bucket(key), slot_hash(&mut self.bytes, key, siblings));
        if is_removed(siblings) {
            self.removed.insert(key);
        }
    }
}

/// What names a state, besides its slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// What has been applied.
    pub vector: VersionVector,
    /// The number of the last barrier that it was collected by, 0 for none.
    pub collected: u64,
    /// `Digest::total` of the slots.
    pub digest: [u8; 16],
}

impl<M> Default for State<M> {
    fn default() -> Self {
        Self {
            vector: VersionVector::new(),
            slots: Slots::default(),
            digest: Digest::default(),
            removed: Removed::default(),
            collected: 0,
            frozen: None,
        }
    }
}

/// Whether a slot is about to change, or has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// As it was.
    Before,
    /// As it is.
    After,
}

/// Whether siblings can stand in a slot, where so much was applied.
pub(crate) fn can_stand<M>(siblings: &[Sibling<M>], at: &VersionVector) -> bool {
    let dots = siblings.iter().map(|sibling| (sibling.dot.actor, sibling.dot.counter));
    dots.is_sorted_by(|a, b| a < b)
        && siblings.iter().all(|one| one.dot.counter > 0 && covers(at, &one.dot))
}

/// Whether a slot says nothing but that something was removed.
fn is_removed<M>(siblings: &[Sibling<M>]) -> bool {
    siblings.iter().all(|sibling| sibling.value.is_none())
}

fn are_covered<M>(siblings: &[Sibling<M>], by: &VersionVector) -> bool {
    siblings.iter().all(|sibling| covers(by, &sibling.dot))
}

/// Adds a transaction's sibling to a slot; those that `deps` covers go.
pub(crate) fn put<M>(sides: &mut Sides<M>, deps: &VersionVector, new: Sibling<M>) {
    let dot = new.dot;
    let goes = |old: &Sibling<M>| covers(deps, &old.dot) || old.dot == dot;
    if sides.as_slice().iter().all(goes) {
        *sides = Sides::One(new);
        return;
    }
    sides.edit(|siblings| {
        siblings.retain(|old| !goes(old));
        insert(siblings, new);
    });
}

/// Adds a sibling where its dot belongs. Nearly every slot has one for ever, so no room is made for
/// more until they come.
fn insert<M>(siblings: &mut Siblings<M>, new: Sibling<M>) {
    let order = |sibling: &Sibling<M>| (sibling.dot.actor, sibling.dot.counter);
    let at = siblings.partition_point(|sibling| order(sibling) < order(&new));
    siblings.reserve_exact(1);
    siblings.insert(at, new);
}

impl<M> State<M> {
    /// What has been applied.
    pub fn vector(&self) -> &VersionVector {
        &self.vector
    }

    /// The digest of the whole map.
    pub fn digest(&self) -> &Digest {
        &self.digest
    }

    /// What names this state. Together with all slots ([`Self::range`]) it is the whole of it: what
    /// else a state holds follows from them.
    pub fn summary(&self) -> Summary {
        let Self { vector, slots: _, digest, removed: _, collected, frozen: _ } = self;
        Summary { vector: vector.clone(), collected: *collected, digest: digest.total() }
    }

    /// Whether a transaction can be applied: it is its origin's next and nothing it depends on is
    /// missing.
    ///
    /// # Errors
    /// When it is not.
    pub fn admits<'a>(
        &self,
        transaction: &'a Transaction<M>,
    ) -> Result<Admitted<'a, M>, ApplyError> {
        let Transaction { dot, deps, .. } = transaction;
        let applied = self.vector.get(&dot.actor);
        if dot.counter <= applied {
            return Err(ApplyError::Duplicate(*dot));
        }
        if dot.counter - 1 != applied || !dominates(&self.vector, deps) {
            return Err(ApplyError::Early(*dot));
        }
        Ok(Admitted(transaction))
    }

    /// Applies a transaction: for each write, the siblings that `deps` covers are overwritten, the
    /// others stay, the new one is added.
    ///
    /// # Errors
    /// As [`Self::admits`]; nothing changes then.
    pub fn apply(&mut self, transaction: &Transaction<M>) -> Result<(), ApplyError> {
        let admitted = self.admits(transaction)?;
        self.apply_observed(admitted, &transaction.meta, |_, _, _| {});
        Ok(())
    }

    /// As [`Self::apply`]; `observe` sees each slot that changes before and after, unless it does
    /// not exist then. `meta` is kept in the place of the transaction's, which it equals. Gives a
    /// number: no entity that was written to has more slots of one kind.
    pub fn apply_observed(
        &mut self,
        Admitted(transaction): Admitted<'_, M>,
        meta: &Arc<M>,
        mut observe: impl FnMut(Moment, &[u8], &[Sibling<M>]),
    ) -> usize {
        let Transaction { dot, deps, meta: _, writes } = transaction;
        let writes = writes.iter().map(|write| {
            let new = Sibling { dot: *dot, meta: Arc::clone(meta), value: write.value.clone() };
            (&*write.key, new)
        });
        let most = self.change_each(writes, &mut observe, |sides, new| put(sides, deps, new));
        crate::advance(&mut self.vector, *dot);
        most
    }

    /// Joins another state into this one: a sibling stays if both sides have it, or one has it and
    /// the other's vector does not cover its dot.
    pub fn join(&mut self, other: Self) {
        self.join_observed(other, |_, _, _| {});
    }

    /// As [`Self::join`]; `observe` sees each slot that changes before and after, unless it does
    /// not exist then.
    pub fn join_observed(
        &mut self,
        other: Self,
        mut observe: impl FnMut(Moment, &[u8], &[Sibling<M>]),
    ) {
        let same = |ours: &[Sibling<M>], theirs: &[Sibling<M>]| {
            ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(a, b)| a.dot == b.dot)
        };
        let theirs = other.range(&[]);
        let differ = theirs.filter(|(key, theirs)| !same(self.get(key), theirs));
        let mut keys: Vec<_> = differ.map(|(key, _)| key).collect();
        let gone = |ours: &[Sibling<M>]| ours.iter().any(|one| covers(&other.vector, &one.dot));
        let lost = self.range(&[]).filter(|(_, ours)| gone(ours));
        keys.extend(lost.map(|(key, _)| key).filter(|key| other.get(key).is_empty()));
        let ours = self.vector.clone();
        for key in keys {
            let theirs = other.get(&key);
            self.change(&key, &mut observe, |sides| {
                sides.edit(|siblings| {
                    let known = siblings.iter().map(|sibling| sibling.dot).collect::<Vec<_>>();
                    siblings.retain(|sibling| {
                        let both = theirs.iter().any(|other| other.dot == sibling.dot);
                        both || !covers(&other.vector, &sibling.dot)
                    });
                    let new = theirs.iter().filter(|sibling| {
                        !known.contains(&sibling.dot) && !covers(&ours, &sibling.dot)
                    });
                    siblings.extend(new.cloned());
                    siblings.sort_by_key(|sibling| (sibling.dot.actor, sibling.dot.counter));
                });
            });
        }
        self.vector.merge(other.vector);
        // What either has forgotten is gone from both: its dot is covered, its sibling missing.
        self.collected = self.collected.max(other.collected);
    }

    /// The number of the last barrier that this state was collected by, 0 for none. States that
    /// have applied the same are equal only if this is.
    pub fn collected(&self) -> u64 {
        self.collected
    }

    /// Whether [`Self::collect`] would do anything by this barrier.
    pub fn is_due(&self, barrier: &Barrier) -> bool {
        let Barrier { number, stable: _, cut } = barrier;
        *number > self.collected && dominates(&self.vector, cut)
    }

    /// Forgets the removals that a barrier says nothing concurrent can come to any more, and what
    /// the application lets go with them. `fate` is asked about each slot that holds nothing but
    /// such removals; `observe` sees what is forgotten. `false`, and nothing changes, if the state
    /// was collected by this barrier before or lacks some of what the barrier's cut covers.
    ///
    /// INVARIANT: it makes no difference whether a transaction that the cut does not cover is
    /// applied before or after this: such a one depends on all that is forgotten.
    pub fn collect(
        &mut self,
        barrier: &Barrier,
        fate: impl Fn(&[u8]) -> Fate,
        mut observe: impl FnMut(Moment, &[u8], &[Sibling<M>]),
    ) -> bool {
        if !self.is_due(barrier) {
            return false;
        }
        let Barrier { number, stable, cut: _ } = barrier;
        self.collected = *number;
        for start in self.removed.starts() {
            let slots = self.range(&start).take_while(|(key, _)| *removed::start(key) == *start);
            let due = slots.filter(|(_, sides)| is_removed(sides) && are_covered(sides, stable));
            let due: Vec<_> = due.map(|(key, _)| key).collect();
            let (mut forgotten, mut prefixes) = (Vec::new(), Vec::new());
            for key in &due {
                match fate(key) {
                    Fate::Keep => {}
                    Fate::Forget => forgotten.push((&**key, ())),
                    Fate::ForgetAll { prefix } => prefixes.push(prefix),
                }
            }
            // Neighbours share a list, whose later entries move once for all removals.
            self.change_each(forgotten, &mut observe, |sides, ()| sides.clear());
            prefixes.iter().for_each(|prefix| self.forget_all(prefix, barrier, &mut observe));
        }
        true
    }

    /// Forgets the stable slots under a prefix, as [`Fate::ForgetAll`] does. It forgets none while
    /// the cut covers an unstable one, because no later barrier would look for that.
    pub fn forget_all(
        &mut self,
        prefix: &[u8],
        Barrier { number: _, stable, cut }: &Barrier,
        observe: &mut impl FnMut(Moment, &[u8], &[Sibling<M>]),
    ) {
        let is_awaited = |s: &Sibling<M>| covers(cut, &s.dot) && !covers(stable, &s.dot);
        if self.range(prefix).any(|(_, siblings)| siblings.iter().any(is_awaited)) {
            return;
        }
        let all = self.range(prefix).filter(|(_, siblings)| are_covered(siblings, stable));
        for key in all.map(|(key, _)| key).collect::<Vec<_>>() {
            self.change(&key, observe, Sides::clear);
        }
    }

    fn change(
        &mut self,
        key: &[u8],
        observe: &mut impl FnMut(Moment, &[u8], &[Sibling<M>]),
        change: impl FnOnce(&mut Sides<M>),
    ) {
        let _most = self.change_each([(key, change)], observe, |sides, change| change(sides));
    }

    /// INVARIANT: the only place that touches a slot that is there, so that the digest, the list of
    /// removed slots and what is frozen always follow. `observe` sees the slot before and after,
    /// unless it does not exist then. Gives what [`ByKey::update_each`](crate::by_key::ByKey) does.
    fn change_each<'k, T>(
        &mut self,
        changes: impl IntoIterator<Item = (&'k [u8], T)>,
        observe: &mut impl FnMut(Moment, &[u8], &[Sibling<M>]),
        mut change: impl FnMut(&mut Sides<M>, T),
    ) -> usize {
        let Self { slots, digest, removed, frozen, .. } = self;
        let mut bytes = Vec::with_capacity(SLOT_BYTES);
        slots.update_each(changes, |key, sides, new| {
            let bucket = bucket(key);
            Frozen::save(frozen, key, sides.as_slice());
            let mut was_removed = false;
            if let siblings @ [_, ..] = sides.as_slice() {
                was_removed = is_removed(siblings);
                digest.subtract(bucket, slot_hash(&mut bytes, key, siblings));
                observe(Moment::Before, key, siblings);
            }
            change(sides, new);
            let mut is_removed_now = false;
            if let siblings @ [_, ..] = sides.as_slice() {
                is_removed_now = is_removed(siblings);
                digest.add(bucket, slot_hash(&mut bytes, key, siblings));
                observe(Moment::After, key, siblings);
            }
            match (was_removed, is_removed_now) {
                (false, true) => removed.insert(key),
                (true, false) => removed.remove(key),
                (false, false) | (true, true) => {}
            }
        })
    }

    /// Keeps the state as it is for [`Self::frozen_slots`], however it changes meanwhile, until
    /// [`Self::thaw`]. An earlier freeze ends.
    pub fn freeze(&mut self) {
        self.frozen = Some(Frozen::new(self.summary()));
    }

    /// What was frozen; `None` if nothing is: more changed meanwhile than is remembered.
    pub fn frozen(&self) -> Option<&Summary> {
        self.frozen.as_ref().map(Frozen::summary)
    }

    /// Of what is frozen, in the order of their keys, at most `slots_max` slots behind `after`;
    /// fewer only at the end. `None` if nothing is frozen.
    pub fn frozen_slots(&self, after: Option<&[u8]>, slots_max: usize) -> Option<Vec<Slot<M>>> {
        let frozen = self.frozen.as_ref()?;
        Some(frozen.slots(self.slots_after(after), after, slots_max))
    }

    /// Slots up to this key were copied: they need not be kept as they were any more.
    pub fn copied(&mut self, upto: &[u8]) {
        if let Some(frozen) = &mut self.frozen {
            frozen.copied(upto);
        }
    }

    /// Nothing is frozen any more.
    pub fn thaw(&mut self) {
        self.frozen = None;
    }

    /// Returns a state without slots that counts these transactions as applied.
    pub fn empty_at(vector: VersionVector) -> Self {
        Self { vector, ..Self::default() }
    }

    /// Gives a slot other siblings, or none, without the merge rule. This is for repairs and for
    /// private copies.
    pub fn replace(
        &mut self,
        key: &[u8],
        siblings: Siblings<M>,
        observe: &mut impl FnMut(Moment, &[u8], &[Sibling<M>]),
    ) {
        self.change(key, observe, |sides| sides.edit(|all| *all = siblings));
    }

    /// All slots whose key sorts behind `after`, in order.
    pub fn slots_after(
        &self,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (Box<[u8]>, &[Sibling<M>])> {
        self.slots.after(after).map(|(key, sides)| (key, sides.as_slice()))
    }

    /// A state of these slots, if they have the digest that the summary names.
    pub(crate) fn of_slots(summary: Summary, slots: Ascending<Sides<M>>) -> Option<Self>
    where
        M: Send + Sync,
    {
        let Summary { vector, collected, digest: total } = summary;
        let mut state = Self { vector, slots: slots.finish(), collected, ..Self::default() };
        for Follows { digest, mut removed, .. } in state.fold(Follows::add) {
            state.digest.join(&digest);
            state.removed.append(&mut removed);
        }
        (state.digest.total() == total).then_some(state)
    }

    /// The siblings of a key; empty if it was never written.
    pub fn get(&self, key: &[u8]) -> &[Sibling<M>] {
        self.slots.get(key).map_or(&[], Sides::as_slice)
    }

    /// The siblings of several keys, one after the other: neighbours are found at once.
    pub fn get_each<'a, 'k>(
        &'a self,
        keys: impl IntoIterator<Item = &'k [u8]>,
    ) -> impl Iterator<Item = &'a [Sibling<M>]> {
        self.slots.get_each(keys).map(|sides| sides.map_or(&[][..], Sides::as_slice))
    }

    /// Shows all slots, in order: the same as [`Self::range`] of all, for whoever wants no key of
    /// its own.
    pub fn for_each<'a>(&'a self, mut each: impl FnMut(&[u8], &'a [Sibling<M>])) {
        self.slots.for_each(|key, sides| each(key, sides.as_slice()));
    }

    /// Folds all slots, those of a large state in a share for each processor. The shares follow
    /// each other, there is at least one, and keys that agree in 30 bytes are in the same.
    pub fn fold<S: Default + Send>(
        &self,
        each: impl Fn(&mut S, &[u8], &[Sibling<M>]) + Sync,
    ) -> Vec<S>
    where
        M: Send + Sync,
    {
        self.slots.fold(self.slots.shares(), |sum, key, sides| each(sum, key, sides.as_slice()))
    }

    /// All slots whose key begins with `prefix`, in order.
    pub fn range(&self, prefix: &[u8]) -> impl Iterator<Item = (Box<[u8]>, &[Sibling<M>])> {
        self.slots.range(prefix).map(|(key, sides)| (key, sides.as_slice()))
    }

    /// Like [`Self::range`], without the slots that have only tombstones.
    #[doc(hidden)]
    pub fn present(
        &self,
        prefix: &[u8],
    ) -> impl Iterator<Item = (Box<[u8]>, &[Sibling<M>])> + use<'_, M> {
        self.slots.listed(prefix).into_iter().map(|(key, sides)| (key, sides.as_slice()))
    }

    /// How many slots have a key that begins with `prefix`: a search, and nothing for each of them.
    pub fn count(&self, prefix: &[u8]) -> usize {
        self.slots.count(prefix)
    }

    /// The state as bytes that are equal if and only if vectors, keys, dots and values are.
    pub fn canonical_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut put = |part: &[u8]| {
            bytes.extend((part.len() as u64).to_be_bytes());
            bytes.extend(part);
        };
        for (NodeId(node), seq) in &self.vector.dots {
            put(&node.to_be_bytes());
            put(&seq.to_be_bytes());
        }
        for (key, siblings) in self.range(&[]) {
            put(&key);
            for Sibling { dot, meta: _, value } in siblings {
                put(&dot.actor.0.to_be_bytes());
                put(&dot.counter.to_be_bytes());
                put(if value.is_some() { b"+" } else { b"-" });
                put(value.as_deref().unwrap_or_default());
            }
        }
        bytes
    }
}

impl<M> CmRDT for State<M> {
    type Op = Transaction<M>;
    type Validation = ApplyError;

    fn validate_op(&self, op: &Self::Op) -> Result<(), ApplyError> {
        self.admits(op).map(drop)
    }

    /// Applies what [`State::admits`]; ignores the rest, as re-delivery must be harmless.
    fn apply(&mut self, op: Self::Op) {
        let _refused = Self::apply(self, &op);
    }
}

impl<M> CvRDT for State<M> {
    type Validation = std::convert::Infallible;

    fn validate_merge(&self, _other: &Self) -> Result<(), Self::Validation> {
        Ok(())
    }

    fn merge(&mut self, other: Self) {
        self.join(other);
    }
}
