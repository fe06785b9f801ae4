//! A writer's own copy of the unshared writes, because a replica's disk may end with its pod.
//!
//! **Invariants.** The copy is never applied or replicated without an operator's approval. It lasts
//! until this writer has the writes, or their writer is removed.

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use crdt::{Dot, NodeId, VersionVector};
use node::{Node, NodeStatus};
use tokio::task::spawn_blocking;
use wire::{Message as _, v1};

use super::fetch;
use crate::{
    cluster::Cluster,
    engine::{data_dir, handle::Stopping},
};

/// Holds a `SavedWrites`.
const FILE: &str = "unshared.pb";
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// A writer counts as running for this long after its last heartbeat, which covers a new stream.
const RUNNING_MS: u64 = 10_000;
/// A writer's copy ends with the list that takes it over this size.
const BYTES_MAX: usize = 8 << 20;

/// The saved transactions of other writers.
pub(crate) struct SavedWrites(Mutex<Logs>);

type Logs = BTreeMap<u32, v1::SavedLog>;

impl SavedWrites {
    pub(crate) fn load(data_dir: &Path) -> Self {
        let bytes = fs::read(data_dir.join(FILE)).unwrap_or_default();
        let logs = v1::SavedWrites::decode(bytes.as_slice()).unwrap_or_default().logs;
        Self(Mutex::new(logs.into_iter().map(|log| (log.origin, log)).collect()))
    }

    /// Returns the replica that supplied a writer's last saved transaction, and its number.
    pub(super) fn last(&self, writer: NodeId) -> Option<(NodeId, u64)> {
        self.logs().get(&writer.0).map(|log| (NodeId(log.replica), last_seq(log)))
    }

    /// Returns the saved transactions that follow a dot.
    pub(super) fn after(&self, dot: Dot) -> Vec<Vec<u8>> {
        let rest = |log: &v1::SavedLog| {
            let skipped = usize::try_from(dot.counter.checked_sub(log.after)?).ok()?;
            Some(log.transactions.get(skipped..)?.to_vec())
        };
        self.logs().get(&dot.actor.0).and_then(rest).unwrap_or_default()
    }

    fn logs(&self) -> MutexGuard<'_, Logs> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps the copy up to date. Never returns.
pub(crate) async fn keep(cluster: Arc<Cluster>) {
    let (mut before, mut is_dirty) = (VersionVector::new(), false);
    loop {
        let has_unshared = |own: &Node| {
            own.control().writers().any(|writer| own.unshared(writer.node).next().is_some())
        };
        cluster.core.rest_unless(LOOK_EVERY, |own| is_dirty || has_unshared(own)).await;
        is_dirty |= update(&cluster, &mut before).await.unwrap_or(false);
        if is_dirty {
            is_dirty = !persist(&cluster).await;
        }
    }
}

/// Returns true if the copy has changed. `before` is this node's vector at the previous look.
async fn update(cluster: &Cluster, before: &mut VersionVector) -> Result<bool, Stopping> {
    let saved = &cluster.saved_writes;
    let (stalled, mut has_changed) = cluster.core.peek(|own: &Node| {
        let (have, mut logs) = (own.durable(), saved.logs());
        let count = logs.len();
        logs.retain(|&origin, log| {
            !own.control().is_removed(NodeId(origin)) && have.get(&NodeId(origin)) < last_seq(log)
        });
        let others = own.writers_status(cluster.core.now());
        // Writes are briefly unshared on their normal way, but this node's vector then advances.
        let is_stalled = |writer: &NodeId| {
            *writer != own.id()
                && have.get(writer) == before.get(writer)
                && own.unshared(*writer).next().is_some()
                && !trails(&others, have.dot(*writer))
        };
        let writers = own.control().writers().map(|entry| entry.node);
        let stalled: Vec<Dot> = writers.filter(is_stalled).map(|it| have.dot(it)).collect();
        before.clone_from(have);
        (stalled, logs.len() != count)
    })?;
    for have in stalled {
        has_changed |= extend(cluster, have).await;
    }
    Ok(has_changed)
}

/// Returns true if a running third writer has the transaction after `have`. That writer sends it
/// here, and saves the unshared ones itself. On a narrow link, a second copy starves the first.
fn trails(writers: &[NodeStatus], have: Dot) -> bool {
    writers.iter().any(|it| {
        it.entry.node != have.actor
            && it.heard_ms < RUNNING_MS
            && it.durable.get(&have.actor) > have.counter
    })
}

/// Saves the next transactions of the writer whose last transaction here is `have`.
async fn extend(cluster: &Cluster, have: Dot) -> bool {
    let (saved, origin) = (&cluster.saved_writes, have.actor.0);
    let size = |log: &v1::SavedLog| log.transactions.iter().map(Vec::len).sum::<usize>();
    let (last, bytes) =
        saved.logs().get(&origin).map_or((have.counter, 0), |log| (last_seq(log), size(log)));
    if bytes >= BYTES_MAX {
        return false;
    }
    let Ok(Some((replica, records))) = fetch(cluster, Dot::new(have.actor, last)).await else {
        return false;
    };
    let mut logs = saved.logs();
    let empty = v1::SavedLog { origin, after: last, ..v1::SavedLog::default() };
    let log = logs.entry(origin).or_insert(empty);
    log.replica = replica.0;
    log.transactions.extend(records.into_iter().map(|(_, bytes)| bytes));
    true
}

async fn persist(cluster: &Cluster) -> bool {
    let logs = cluster.saved_writes.logs().values().cloned().collect();
    let (data_dir, bytes) = (cluster.data_dir.clone(), v1::SavedWrites { logs }.encode_to_vec());
    let written = spawn_blocking(move || data_dir::write(&data_dir, FILE, &bytes)).await;
    if let Ok(Err(error)) = &written {
        tracing::warn!(%error, "cannot save the writes that only a replica has");
    }
    matches!(written, Ok(Ok(())))
}

fn last_seq(log: &v1::SavedLog) -> u64 {
    log.after.saturating_add(log.transactions.len() as u64)
}
