//! Makes a journal entry for each log record that changes an entity, and holds it until it is
//! durable.

use std::collections::VecDeque;

use crdt::Dot;
use identity::feed::{Touched, reset};
use wire::{transaction::Transaction, v1};

use super::{Entry, Mark};
use crate::Node;

#[derive(Debug)]
pub(crate) struct Recorder {
    /// The journal already has the entries up to this record.
    after_lsn: u64,
    pending: VecDeque<Entry>,
}

impl Node {
    /// Records the changes after a log record. Call it before the node restores and replays, and
    /// then call [`Self::take_changes`] regularly.
    pub fn record_changes_after(&mut self, after_lsn: u64) {
        self.recorder = Some(Recorder { after_lsn, pending: VecDeque::new() });
    }

    /// Removes and returns the entries up to [`Self::durable_mark`].
    pub fn take_changes(&mut self) -> Vec<Entry> {
        let durable_lsn = self.durable_lsn();
        let Some(Recorder { pending, .. }) = &mut self.recorder else { return Vec::new() };
        let count = pending.partition_point(|entry| entry.lsn() <= durable_lsn);
        pending.drain(..count).collect()
    }

    /// Returns true if an entry has not been taken yet.
    pub fn has_pending_changes(&self) -> bool {
        self.recorder.as_ref().is_some_and(|recorder| !recorder.pending.is_empty())
    }

    /// Returns the current state, which may not be on disk yet.
    pub fn applied_mark(&self) -> Mark {
        Mark { node: self.me, lsn: self.applied_lsn(), vector: self.vector().clone() }
    }

    /// Returns the state that is on disk.
    pub fn durable_mark(&self) -> Mark {
        Mark { node: self.me, lsn: self.durable_lsn(), vector: self.durable().clone() }
    }

    /// Returns `None` if the journal needs no entry. Call it before applying the transaction.
    pub(crate) fn touched(&self, lsn: u64, transaction: &Transaction) -> Option<Touched> {
        self.recorder.as_ref().filter(|recorder| lsn > recorder.after_lsn)?;
        Some(Touched::before(&self.identity, transaction))
    }

    /// Records a transaction that was just applied.
    pub(crate) fn record(&mut self, lsn: u64, transaction: &Transaction, touched: Option<Touched>) {
        let Some(touched) = touched else { return };
        let Dot { actor, counter } = transaction.dot;
        let dot = Some(v1::Dot { node: actor.0, seq: counter });
        let changes = touched.after(&self.identity, transaction);
        self.push_entry(lsn, v1::ChangeEntry { dot, changes, ..v1::ChangeEntry::default() });
    }

    /// Records that a snapshot brought transactions that this node cannot describe.
    pub(crate) fn record_merge(&mut self, lsn: u64) {
        let dots = self.identity.state().vector().iter();
        let reason: String = dots.map(|dot| format!("{}.{} ", dot.actor, dot.counter)).collect();
        let changes = vec![reset(&reason, self.hlc.ms())];
        self.push_entry(lsn, v1::ChangeEntry { changes, ..v1::ChangeEntry::default() });
    }

    /// Records that a repair replaced a part of the state.
    pub(crate) fn record_repair(&mut self, lsn: u64) {
        let changes = vec![reset(&format!("repair {} {lsn}", self.me), self.hlc.ms())];
        let entry = v1::ChangeEntry { is_repair: true, changes, ..v1::ChangeEntry::default() };
        self.push_entry(lsn, entry);
    }

    fn push_entry(&mut self, lsn: u64, entry: v1::ChangeEntry) {
        let Some(Recorder { after_lsn, pending }) = &mut self.recorder else { return };
        if lsn > *after_lsn && !entry.changes.is_empty() {
            // Within one input, replication's vector can be ahead of the state's.
            let mark = Mark { node: self.me, lsn, vector: self.identity.state().vector().clone() };
            let mark = Some(mark.to_message());
            pending.push_back(Entry::new(&v1::ChangeEntry { mark, ..entry }));
        }
    }
}
