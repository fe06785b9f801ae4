//! Snapshots: a node starts from one, and its state is copied into one.
//!
//! **Invariants.** What is copied is the state at one lsn, whatever is applied meanwhile. Whoever
//! keeps the copy waits until that lsn is durable: it then holds nothing else.
//!
//! **Must not know:** files.

use std::sync::Arc;

use crdt::{NodeId, Slot, Summary, VersionVector, dominates};
use identity::{Identity, UnstableSnapshot};
use model::Timestamp;
use replication::Snapshot;
use wire::{
    snapshot::encode_join,
    transaction::{Meta, Transaction},
};

use crate::{ControlState, Effect, Node, Role};

/// Records of the log that are let go of at a time.
const TRIM_RECORDS_MAX: u64 = 4096;

/// What is kept of a state that is being copied, besides its slots.
#[derive(Clone, Debug)]
pub struct Frozen {
    /// The lsn of the state.
    pub lsn: u64,
    /// What names it.
    pub summary: Summary,
    /// What goes with it of the transactions that are not stable.
    pub doubts: Arc<UnstableSnapshot>,
    /// The control state at the same instant, for backups.
    pub control: Arc<ControlState>,
}

impl Node {
    /// Joins what a peer's snapshot holds. The log says so in a record of its own, which names the
    /// snapshot: it is durable once that record is.
    pub(crate) fn join(
        &mut self,
        now: Timestamp,
        hash: [u8; 32],
        other: Identity,
    ) -> (Option<Effect>, Vec<replication::Effect<Transaction>>) {
        if let Some(why) = self.objection_to(&other) {
            return (None, self.replication.snapshot_failed(now.ms(), hash, why));
        }
        self.checkpoints.rewind = crdt::Rewind::default();
        let lsn = self.replication.join(now.ms(), hash, other.state().vector());
        let persist = lsn.map(|lsn| {
            self.thaw();
            if self.is_replaced_by(other.state().vector()) {
                self.identity = other.in_place_of(&self.identity);
                let names = Arc::clone(self.control.names());
                self.conflicts.extend(self.identity.set_names(names));
            } else {
                self.identity.absorb(other);
            }
            self.joins.push((lsn, hash));
            self.read_history();
            self.record_merge(lsn);
            Effect::Persist { lsn, bytes: encode_join(&hash) }
        });
        (persist, self.replication.after_join(now.ms()))
    }

    /// Whether a snapshot takes the place of the state. No barrier waits for a replica, so the
    /// replica may hold records of transactions that the snapshot has settled.
    pub(crate) fn is_replaced_by(&self, snapshot: &VersionVector) -> bool {
        let own = self.identity.state().vector();
        own.is_empty() || self.role == Role::Replica && dominates(snapshot, own)
    }

    /// Returns the reason that a replica could revive an item which the snapshot has collected.
    fn objection_to(&self, snapshot: &Identity) -> Option<&'static str> {
        let (state, barrier) = (snapshot.state(), self.control.barrier());
        let is_lost = |(origin, seq): (&NodeId, &u64)| {
            let known = state.vector().get(origin).max(barrier.cut.get(origin));
            self.control.is_removed(*origin) && *seq > known
        };
        if self.role == Role::Writer || state.collected() == 0 {
            None
        } else if state.collected() > barrier.number {
            // The replica may still accept transactions from a writer that this barrier omits.
            Some("its snapshot is newer than this replica's control state")
        } else if self.vector().dots.iter().any(is_lost) {
            Some("its snapshot lacks transactions of a removed writer that this replica has")
        } else {
            None
        }
    }

    /// What is kept on the disk changed, or may: offers the newest snapshot to who needs one, and
    /// lets go of what nobody needs.
    pub(crate) fn snapshots(
        &mut self,
        now: Timestamp,
        (newest, lsn): (Snapshot, u64),
        in_all: u64,
        first_lsn: u64,
        log_bytes_max: u64,
    ) -> Vec<Effect> {
        let effects = self.replication.set_snapshot(now.ms(), newest, lsn);
        let mut out = self.perform(now, effects);
        let base = self.replication.trim(in_all, log_bytes_max, TRIM_RECORDS_MAX);
        let upto = base.min(in_all).min(first_lsn.saturating_add(TRIM_RECORDS_MAX));
        if upto >= first_lsn {
            out.push(Effect::TrimLog { upto });
        }
        self.joins.retain(|(lsn, _)| *lsn >= first_lsn);
        let joined = self.joins.iter().map(|(_, hash)| *hash);
        let fetched = self.replication.fetched().map(|snapshot| snapshot.hash);
        out.push(Effect::KeepFetched { hashes: joined.chain(fetched).collect() });
        out
    }

    pub(crate) fn freeze(&mut self) -> Vec<Effect> {
        self.identity.freeze();
        let summary = self.identity.state().summary();
        let doubts = Arc::new(self.identity.keep());
        let control = Arc::new(self.control.clone());
        self.frozen = Some(Frozen { lsn: self.applied_lsn(), summary, doubts, control });
        self.freezes += 1;
        Vec::new()
    }

    pub(crate) fn thaw(&mut self) {
        self.identity.thaw();
        self.frozen = None;
    }

    /// How often it was frozen: who asks for it knows by this that it was done, and is not shown an
    /// earlier one.
    pub fn freezes(&self) -> u64 {
        self.freezes
    }

    /// The state that is being copied; `None` if none is: nobody asked, or too much has changed
    /// since.
    pub fn frozen(&self) -> Option<&Frozen> {
        self.identity.state().frozen().and(self.frozen.as_ref())
    }

    /// Of the state that is being copied, at most `slots_max` slots behind `after`; none at the
    /// end.
    pub fn frozen_slots(&self, after: Option<&[u8]>, slots_max: usize) -> Option<Vec<Slot<Meta>>> {
        self.identity.state().frozen_slots(after, slots_max)
    }

    /// Returns the replicated state of a node that was loaded only to be read.
    pub fn into_identity(self) -> Identity {
        self.identity
    }

    /// How many bytes of records stand behind an lsn.
    pub fn bytes_behind(&self, lsn: u64) -> u64 {
        self.replication.bytes_behind(lsn)
    }
}
