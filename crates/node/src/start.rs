//! How a node starts: from a snapshot, if there is one, and the log behind it.
//!
//! **Invariants.** A node that started holds what it held: every record is in its state once, those
//! that say that a peer's snapshot was joined included. A log that cannot be this node's stops it.
//!
//! **Must not know:** files.

use std::sync::Arc;

use crdt::{Hlc, Part};
use identity::{Features, Identity, quotas::Quotas};
use replication::Snapshot;
use thiserror::Error;
use wire::{
    repair::{decode_kept, decode_mend},
    snapshot::Restored,
    transaction::{self, DecodeError, Meta},
    v1,
};

use crate::Node;

/// A log record that cannot be this node's.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ReplayError {
    /// It is no transaction.
    #[error("record {0} of the log: {1}")]
    Decode(u64, DecodeError),
    /// It stands in the wrong place, or the log ends in the wrong place.
    #[error(transparent)]
    Order(#[from] replication::ReplayError),
    /// What a snapshot holds is malformed.
    #[error(transparent)]
    Kept(#[from] identity::UnstableSnapshotError),
}

/// What a snapshot holds, with all that follows from it: most of the work of starting from it, for
/// which no node is needed.
#[derive(Debug)]
pub struct Loaded {
    identity: Identity,
    newest: Hlc,
}

impl TryFrom<Restored> for Loaded {
    type Error = ReplayError;

    fn try_from(restored: Restored) -> Result<Self, ReplayError> {
        let Restored { state, doubts, newest } = restored;
        Ok(Self { identity: Identity::restore(state, doubts)?, newest })
    }
}

impl From<Identity> for Loaded {
    /// For a throwaway node. Its clock does not know the state's transactions.
    fn from(identity: Identity) -> Self {
        Self { identity, newest: Hlc::default() }
    }
}

impl Node {
    /// Takes up a snapshot, which has the effect of every record up to `lsn`; before any record is
    /// replayed, of which `first_lsn` is the first that is kept.
    ///
    /// # Errors
    /// When the log does not go on from the snapshot; the node must not start.
    pub fn restore(&mut self, loaded: Loaded, lsn: u64, first_lsn: u64) -> Result<(), ReplayError> {
        let Loaded { identity, newest } = loaded;
        self.replication.restore(identity.state().vector().clone(), lsn, first_lsn)?;
        // What is in a snapshot was believed before.
        self.hlc = self.hlc.observe(newest, newest.ms());
        self.identity = identity.in_place_of(&self.identity);
        self.record_merge(lsn);
        Ok(())
    }

    /// A record of the log that says that a snapshot was joined, at its place among those that are
    /// replayed. `load` gives what the snapshot holds; it is asked only if that is needed.
    ///
    /// # Errors
    /// Those of `load`; the node must not start.
    pub fn replay_join<E: From<ReplayError>>(
        &mut self,
        hash: [u8; 32],
        load: impl FnOnce() -> Result<Restored, E>,
    ) -> Result<(), E> {
        if self.replication.next_is_restored() {
            self.replication.replay_join(&crdt::VersionVector::new());
        } else {
            let Restored { state, doubts, newest: _ } = load()?;
            self.replication.replay_join(state.vector());
            if self.is_replaced_by(state.vector()) {
                let other = Identity::restore(state, doubts).map_err(ReplayError::Kept)?;
                self.identity = other.in_place_of(&self.identity);
            } else {
                self.identity.join(state, doubts).map_err(ReplayError::Kept)?;
            }
            self.record_merge(self.applied_lsn());
        }
        self.joins.push((self.applied_lsn(), hash));
        Ok(())
    }

    /// Asks peers for less of a snapshot at a time.
    pub fn set_fetch_bytes(&mut self, bytes: u64) {
        self.replication.set_fetch_bytes(bytes);
    }

    /// Sets what it knows of fields, as if it were of another version.
    pub fn set_features(&mut self, features: Features) {
        self.features = features;
    }

    /// Sets the greatest feature level that the cluster may believe this node to have, until
    /// [`crate::Input::LevelTold`]: what it told may have come to more than it heard of.
    pub fn set_told_level(&mut self, level: u32) {
        self.told_level = level;
    }

    /// Sets the quotas that calls here are held to.
    pub fn set_quotas(&mut self, quotas: Quotas) {
        self.identity.set_quotas(quotas);
    }

    /// See [`Identity::set_profile_cache`].
    pub fn set_profile_cache(&mut self, cache: std::sync::Arc<dyn identity::ProfileCache>) {
        self.identity.set_profile_cache(cache);
    }

    /// At start-up: so much of a peer's snapshot is on the disk.
    pub fn set_partial(&mut self, snapshot: Snapshot, written: u64) {
        self.replication.set_partial(snapshot, written);
    }

    /// Whether a peer's snapshot was joined by a record of the log that is kept.
    pub fn has_joined(&self, hash: [u8; 32]) -> bool {
        self.joins.iter().any(|(_, joined)| *joined == hash)
    }

    /// Whether a peer's snapshot was joined behind an lsn, or slots of a peer's were taken on: no
    /// snapshot of this node's own has that yet.
    pub fn joined_behind(&self, lsn: u64) -> bool {
        let joined = self.joins.iter().any(|(joined, _)| *joined > lsn);
        joined || self.replication.mended_lsn() > lsn
    }

    /// A record of the log at start-up: each, in order, before [`Self::started`].
    ///
    /// # Errors
    /// When it cannot be a record of this log; the node must not start.
    pub fn replay(&mut self, bytes: Arc<[u8]>) -> Result<(), ReplayError> {
        if let Some(part) = decode_mend(&bytes) {
            self.replay_mend(part, bytes);
            return Ok(());
        }
        if let Some(piece) = decode_kept(&bytes) {
            return self.replay_kept(piece, bytes);
        }
        let position = self.replication.applied_lsn().saturating_add(1);
        let malformed = |error| ReplayError::Decode(position, error);
        let hlc = if self.replication.next_is_restored() {
            let (dot, hlc) = transaction::start(&bytes).map_err(malformed)?;
            self.replication.replay_restored(dot, bytes);
            hlc
        } else {
            let transaction = transaction::decode(&bytes).map_err(malformed)?;
            let dot = transaction.dot;
            self.replication.replay(dot, &transaction.deps, bytes)?;
            let touched = self.touched(position, &transaction);
            let applied = self.identity.apply(&transaction);
            applied.map_err(|_| replication::ReplayError::Order(dot))?;
            self.record(position, &transaction, touched);
            transaction.meta.hlc
        };
        // What is in the log was believed before.
        self.hlc = self.hlc.observe(hlc, hlc.ms());
        Ok(())
    }

    /// A record that says that slots of a peer's were taken on.
    fn replay_mend(&mut self, part: Part<Meta>, bytes: Arc<[u8]>) {
        let is_restored = self.replication.next_is_restored();
        self.replication.replay_note(bytes);
        if !is_restored {
            let _not_news_any_more = self.identity.mend(&part.at, part.slots);
            self.replication.distrust_kept();
            self.record_repair(self.applied_lsn());
        }
    }

    /// A record that says that a piece of what a peer kept was taken on. A crash may have left the
    /// first pieces alone: the node asks again then.
    fn replay_kept(&mut self, piece: v1::Kept, bytes: Arc<[u8]>) -> Result<(), ReplayError> {
        let is_restored = self.replication.next_is_restored();
        self.replication.replay_note(bytes);
        if is_restored {
            return Ok(());
        }
        let v1::Kept { of: _, length, offset, piece } = piece;
        if offset == 0 {
            self.replayed_kept.clear();
        }
        self.replayed_kept.extend(piece);
        if self.replayed_kept.len() as u64 == length {
            let kept = std::mem::take(&mut self.replayed_kept);
            let _not_news_any_more = self.identity.take_kept(&kept)?;
            self.replication.trust_kept();
            self.record_repair(self.applied_lsn());
        }
        Ok(())
    }

    /// All records were replayed; the last one's lsn, 0 if there is none.
    ///
    /// # Errors
    /// When there were more.
    pub fn started(&mut self, last_lsn: u64) -> Result<(), ReplayError> {
        self.replication.started(last_lsn)?;
        self.replayed_kept = Vec::new();
        self.read_history();
        self.probe_digest();
        Ok(())
    }
}
