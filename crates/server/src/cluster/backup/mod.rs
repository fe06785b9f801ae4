//! Takes a backup at a running writer.
//!
//! **Invariants.** A backup holds the control state and the replicated state that this node had at
//! one instant. It is read from a snapshot file, so a slow consumer does not hold up the node.
//!
//! **Must not know:** how a backup is restored.

mod catch_up;
pub(crate) mod file;
pub(crate) mod newest;
pub(crate) mod saved;
pub(crate) mod schedule;

use std::sync::Arc;

use store::{
    SnapshotReader, StoreHandle,
    backup::{BackupError, Encoder, Header},
};
use thiserror::Error;
use tokio::task::{JoinError, spawn_blocking};

use crate::{
    cluster::Cluster,
    crypto::kek::Keks,
    engine::{
        data_dir::DataDirError,
        handle::{NoAnswer, Stopping},
        snapshots::{self, SnapshotError},
    },
    runtime::{clock, random},
};

/// The most bytes that [`Backup::next_chunk`] returns. A chunk must fit in a gRPC message.
const CHUNK_BYTES_MAX: usize = 1 << 20;

/// Why a node made no backup.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error("the backup could miss writes that were waited for: {0}")]
    Stale(String),
    #[error("{}", NoAnswer::NotServing)]
    NotServing,
    #[error(transparent)]
    Stopping(#[from] Stopping),
    #[error("cannot take a snapshot: {0}")]
    Snapshot(#[from] SnapshotError),
    #[error("cannot read the snapshot: {}", .0.with_causes())]
    Store(#[from] store::Error),
    #[error(transparent)]
    Format(#[from] BackupError),
    #[error(transparent)]
    File(#[from] DataDirError),
    #[error("the backup task failed: {0}")]
    Task(#[from] JoinError),
}

/// Whether a backup must include every write that reached a quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    Required,
    BestEffort,
    /// The node does not catch up, because the archive's log continues the backup.
    Local,
}

/// The parts of a writer that a backup needs.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: StoreHandle,
    pub(crate) kek: Arc<Keks>,
}

/// A backup that is encoded as it is read.
pub(crate) struct Backup {
    pub(crate) header: Header,
    /// Why the backup may lack acknowledged writes, or may not open.
    pub(crate) warnings: Vec<String>,
    pub(crate) estimated_bytes: u64,
    encoded: Vec<u8>,
    remainder: Option<Remainder>,
}

/// The part of the snapshot that is not encoded yet.
struct Remainder {
    encoder: Encoder,
    snapshot: SnapshotReader,
    offset: u64,
}

impl Source {
    /// Catches up with the cluster and captures this node's state.
    pub(crate) async fn begin(&self, freshness: Freshness) -> Result<Backup, Error> {
        let Self { cluster, store, kek } = self;
        let (node, cluster_id) = (cluster.local.node, cluster.local.cluster_id.clone());
        let header = Header { created_ms: clock::wall().ms(), node, cluster_id };
        self.check_serving()?;
        let mut warnings = catch_up::run(cluster, freshness).await?;
        self.check_serving()?;
        let (control, snapshot) = snapshots::current(&cluster.core, store).await?;
        // The node may have found meanwhile that its state differs from the majority's.
        self.check_serving()?;
        if let Err(missing) = kek.check_source(&control).await {
            warnings.push(format!("{missing}; a restore needs the key in use"));
        }
        let kek = kek.in_use(&control).map_err(|_| Error::NotServing)?;
        let salt = store::backup::salt_naming(&kek.id(), random::bytes());
        let (key, mut encoded) = (kek.backup_key(), Vec::new());
        let mut encoder =
            Encoder::new(&header, key.expose(), &salt, &control.encode(), &mut encoded)?;
        let state_bytes = snapshot.as_ref().map_or(0, |snapshot| snapshot.info().bytes);
        let remainder = match snapshot {
            Some(snapshot) => Some(Remainder { encoder, snapshot, offset: 0 }),
            None => {
                encoder.state(&wire::snapshot::encode(&crdt::State::default(), &[]), &mut encoded);
                encoder.finish(&mut encoded);
                None
            }
        };
        let estimated_bytes = encoded.len() as u64 + state_bytes;
        Ok(Backup { header, warnings, estimated_bytes, encoded, remainder })
    }

    fn check_serving(&self) -> Result<(), Error> {
        // The last writer has no lease under a deadline for all, and its data is needed most.
        if self.cluster.core.peek(node::Node::serves)? { Ok(()) } else { Err(Error::NotServing) }
    }
}

impl Backup {
    /// Returns the next bytes of the file, or `None` at its end.
    pub(crate) async fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, Error> {
        if self.encoded.is_empty() {
            let Some(remainder) = self.remainder.take() else { return Ok(None) };
            (self.encoded, self.remainder) = spawn_blocking(|| remainder.encode_some()).await??;
        }
        let rest = self.encoded.split_off(self.encoded.len().min(CHUNK_BYTES_MAX));
        Ok(Some(std::mem::replace(&mut self.encoded, rest)))
    }
}

impl Remainder {
    fn encode_some(mut self) -> Result<(Vec<u8>, Option<Self>), store::Error> {
        let mut encoded = Vec::new();
        while encoded.len() < CHUNK_BYTES_MAX / 2 {
            let piece = self.snapshot.read(self.offset)?;
            if piece.is_empty() {
                self.encoder.finish(&mut encoded);
                return Ok((encoded, None));
            }
            self.offset += piece.len() as u64;
            self.encoder.state(&piece, &mut encoded);
        }
        Ok((encoded, Some(self)))
    }
}
