//! The machine that committed commands are applied to, and its snapshots.
//!
//! The state lives in memory. After a start it is the snapshot, then openraft applies the log's
//! committed tail again.
//!
//! **Invariants.** A snapshot on the disk is never replaced by an older one: the log behind it is
//! gone. Who watches sees states in the log's order.
//!
//! **Must not know:** what a command does.

use std::{io, sync::Arc};

use futures_util::{Stream, TryStreamExt as _};
use openraft::{
    EntryPayload, OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine},
};
use serde::{Deserialize, Serialize};
use store::StoreHandle;
use tokio::sync::{Mutex, watch};

use super::{
    disk::{Disk, set},
    types::{ControlMachine, Entry, LogId, Membership, Reply, Snapshot, SnapshotMeta, TypeConfig},
};

/// The longest snapshot, in bytes. The store takes it as one value.
pub(crate) const SNAPSHOT_BYTES_MAX: usize = 12 << 20;

pub(super) const SNAPSHOT: &str = "snapshot";

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    pub(super) meta: SnapshotMeta,
    pub(super) state: Vec<u8>,
}

/// Snapshots on the disk. The lock's value is what the newest of them covers.
#[derive(Clone)]
struct Snapshots {
    disk: Disk,
    newest: Arc<Mutex<Option<LogId>>>,
}

impl Snapshots {
    /// Keeps a snapshot unless a newer one is there; returns the newest.
    async fn keep(&self, snapshot: Stored) -> io::Result<Stored> {
        if snapshot.state.len() > SNAPSHOT_BYTES_MAX {
            let found = snapshot.state.len();
            let what = format!("a control plane of {found} bytes, over {SNAPSHOT_BYTES_MAX}");
            return Err(io::Error::other(what));
        }
        let mut newest = self.newest.lock().await;
        if snapshot.meta.last_log_id < *newest
            && let Some(newer) = self.disk.value(SNAPSHOT).await?
        {
            return Ok(newer);
        }
        self.disk.commit(vec![set(SNAPSHOT, &snapshot)?]).await?;
        *newest = snapshot.meta.last_log_id;
        Ok(snapshot)
    }
}

pub(crate) struct Machine<M> {
    machine: M,
    last_applied: Option<LogId>,
    membership: Membership,
    snapshots: Snapshots,
    pub(super) published: Published<M>,
}

/// The newest state, for the node's tasks.
#[derive(Clone)]
pub(super) struct Published<M> {
    state: watch::Sender<Arc<M>>,
    /// The same state, with its last entry.
    pub(super) indexed: watch::Sender<(Option<LogId>, Arc<M>)>,
}

impl<M> Published<M> {
    pub(super) fn position(&self) -> Option<LogId> {
        self.indexed.borrow().0
    }

    pub(super) fn send(&self, position: Option<LogId>, state: M) {
        let state = Arc::new(state);
        self.indexed.send_replace((position, Arc::clone(&state)));
        self.state.send_replace(state);
    }
}

impl<M: ControlMachine> Machine<M> {
    /// Starts from the snapshot in the store, or from `empty`.
    pub(crate) async fn open(
        store: StoreHandle,
        empty: M,
    ) -> io::Result<(Self, watch::Receiver<Arc<M>>)> {
        let snapshots = Snapshots { disk: Disk::new(store), newest: Arc::new(Mutex::new(None)) };
        let stored: Option<Stored> = snapshots.disk.value(SNAPSHOT).await?;
        let (state, watch) = watch::channel(Arc::new(empty.clone()));
        let indexed = watch::Sender::new((None, watch.borrow().clone()));
        let published = Published { state, indexed };
        let membership = Membership::default();
        let mut machine =
            Self { machine: empty, last_applied: None, membership, snapshots, published };
        if let Some(Stored { meta, state }) = stored {
            *machine.snapshots.newest.lock().await = meta.last_log_id;
            machine.take(meta, &state)?;
        }
        Ok((machine, watch))
    }

    fn take(&mut self, meta: SnapshotMeta, state: &[u8]) -> io::Result<()> {
        self.machine.restore(state).map_err(io::Error::other)?;
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership;
        self.publish();
        Ok(())
    }

    /// Applies an entry, without publishing the new state.
    pub(super) fn step(&mut self, Entry { log_id, payload }: Entry) -> Reply {
        self.last_applied = Some(log_id);
        match payload {
            EntryPayload::Normal(command) => return Reply(self.machine.apply(&command.0)),
            EntryPayload::Membership(membership) => {
                self.membership = Membership::new(Some(log_id), membership);
            }
            EntryPayload::Blank => {}
        }
        Reply(Vec::new())
    }

    pub(super) fn publish(&self) {
        self.published.send(self.last_applied, self.machine.clone());
    }
}

fn opened(Stored { meta, state }: Stored) -> Snapshot {
    Snapshot { meta, snapshot: state }
}

impl<M: ControlMachine> RaftStateMachine<TypeConfig> for Machine<M> {
    type SnapshotData = Vec<u8>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut replies = Vec::new();
        while let Some((entry, responder)) = entries.try_next().await? {
            let reply = self.step(entry);
            replies.extend(responder.map(|responder| (responder, reply)));
        }
        // A proposer that has its reply must find the effect in the state.
        self.publish();
        for (responder, reply) in replies {
            responder.send(reply);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let meta = SnapshotMeta {
            last_log_id: self.last_applied,
            last_membership: self.membership.clone(),
        };
        Builder { meta, state: self.machine.snapshot(), snapshots: self.snapshots.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, state: Vec<u8>) -> io::Result<()> {
        // A state that does not decode must not reach the disk.
        self.machine.clone().restore(&state).map_err(io::Error::other)?;
        let kept = self.snapshots.keep(Stored { meta: meta.clone(), state }).await?;
        self.take(kept.meta, &kept.state)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.snapshots.disk.value(SNAPSHOT).await?.map(opened))
    }
}

/// A state to be made a snapshot, while the machine goes on.
pub(crate) struct Builder {
    meta: SnapshotMeta,
    state: Vec<u8>,
    snapshots: Snapshots,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = Vec<u8>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let snapshot = Stored { meta: self.meta.clone(), state: self.state.clone() };
        self.snapshots.keep(snapshot).await.map(opened)
    }
}
