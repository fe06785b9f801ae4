//! Describes the state on disk while the state in memory is ahead of it.
//!
//! A check whose inputs are the same in both states need not wait for the disk. Its reply then
//! carries the token of the state on disk.
//!
//! **Invariants.** Every change of a record that is not durable lies after
//! [`Node::durable_position`].

use std::collections::VecDeque;

use crdt::VersionVector;
use identity::ChangePosition;

use crate::Node;

#[derive(Debug, Default)]
pub(crate) struct Durable {
    /// For each input with records that are not durable: its last lsn, and the position before it.
    pending: VecDeque<(u64, ChangePosition)>,
    /// A durable version vector with its token. Signing one for each check would cost more than
    /// the decision.
    signed: Option<(VersionVector, String)>,
}

impl Durable {
    /// Call it when the key of the tokens may have changed.
    pub(crate) fn forget_token(&mut self) {
        self.signed = None;
    }
}

impl Node {
    /// Returns a position of the identity store that lies before every change that is not durable.
    pub fn durable_position(&self) -> ChangePosition {
        let first = self.on_disk.pending.front();
        first.map_or_else(|| self.identity.change_position(), |(_, position)| *position)
    }

    /// Returns the token of the state on disk.
    pub fn durable_token(&self) -> String {
        self.token_of(self.durable())
    }

    pub(crate) fn token_of(&self, vector: &VersionVector) -> String {
        match &self.on_disk.signed {
            Some((signed, token)) if signed == vector => token.clone(),
            Some(_) | None => self.tokens().seal(vector).unwrap_or_default(),
        }
    }

    /// Call it after each input, with the node's lsn and position from before that input.
    pub(crate) fn note_durability(&mut self, (lsn, position): (u64, ChangePosition)) {
        let (applied_lsn, durable_lsn) = (self.applied_lsn(), self.durable_lsn());
        let pending = &mut self.on_disk.pending;
        pending.extend((applied_lsn > lsn).then_some((applied_lsn, position)));
        while pending.pop_front_if(|(last, _)| *last <= durable_lsn).is_some() {}
        if self.on_disk.signed.as_ref().is_none_or(|(signed, _)| signed != self.durable()) {
            self.on_disk.signed = Some((self.durable().clone(), self.durable_token()));
        }
    }
}
