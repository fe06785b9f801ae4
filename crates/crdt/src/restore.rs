//! A state put together from its slots, as [`State::summary`] and [`State::range`] gave them.
//!
//! **Invariants.** What is restored is a state that can be: slots in order, each with siblings, in
//! order, that the version vector covers; and it has the digest that the summary names.
//!
//! **Must not know:** where the slots come from.

use thiserror::Error;

use crate::{Siblings, State, Summary, by_key::Ascending, slots::Sides, state::can_stand};

/// Slots that are no state, or not the one that was named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// A key does not sort behind the one before it.
    #[error("the slots of a state are out of order")]
    Order,
    /// Siblings are missing, out of order, or not covered by the version vector.
    #[error("a slot has invalid siblings")]
    Siblings,
    /// The whole has another digest.
    #[error("a state does not match its recorded digest")]
    Digest,
}

/// A state that is being restored.
#[derive(Debug)]
pub struct Restore<M> {
    summary: Summary,
    slots: Ascending<Sides<M>>,
}

impl<M> Restore<M> {
    /// Begins.
    pub fn new(summary: Summary) -> Self {
        Self { summary, slots: Ascending::default() }
    }

    /// The next slot, in the order of the keys. Its siblings are taken out of the list.
    ///
    /// # Errors
    /// When it cannot be.
    pub fn slot(&mut self, key: &[u8], siblings: &mut Siblings<M>) -> Result<(), RestoreError> {
        if siblings.is_empty() || !can_stand(siblings, &self.summary.vector) {
            return Err(RestoreError::Siblings);
        }
        let is_next = self.slots.push(key, Sides::taken_from(siblings));
        if is_next { Ok(()) } else { Err(RestoreError::Order) }
    }

    /// The whole.
    ///
    /// # Errors
    /// When it is not the state that was named.
    pub fn finish(self) -> Result<State<M>, RestoreError>
    where
        M: Send + Sync,
    {
        let Self { summary, slots } = self;
        State::of_slots(summary, slots).ok_or(RestoreError::Digest)
    }
}
