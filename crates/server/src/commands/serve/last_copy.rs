//! Keeps a replica's store while it may be the last copy of some writes.
//!
//! A removed replica's old store goes once the cluster has sent the same writes again. A forked
//! replica's store stays for the operator.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crdt::{Dot, Hlc, NodeId, VersionVector, advance, covers, dominates};
use model::Timestamp;
use node::Node;
use rpc::v1::member_client::MemberClient;
use store::Store;
use tokio::{
    task::spawn_blocking,
    time::{sleep, timeout},
};
use wire::v1;

use super::{ServerError, replay};
use crate::{
    cluster::{
        Cluster,
        bootstrap::{BootstrapError, store_identity},
    },
    config::Config,
    engine::{
        data_dir::{
            self,
            removed::{self, Comparison, Contents},
        },
        handle::{Core, Stopping},
        last_contact, starts,
    },
    runtime::shutdown::Stop,
};

const LOOK_EVERY: Duration = Duration::from_secs(600);
/// A writer refuses a replica until it has applied the join, so the replica asks several times.
const ASKS_MAX: usize = 10;
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(500);
/// The most slots that a comparison reads while it holds the node's lock.
const SLOTS_PER_READ: usize = 4096;

/// The starts of each current writer; `None` if it did not answer.
type Starts = BTreeMap<NodeId, Option<Vec<v1::WriterStart>>>;

/// Returns true if the data directory belongs to a removed replica, and records its writes. The
/// node replays the old store before it joins, so that it never holds two states in memory.
pub(super) async fn inspect(config: &Config) -> Result<bool, ServerError> {
    let path = config.data_dir.clone();
    let Some(local) = removed::replica(&path).map_err(BootstrapError::Home)? else {
        return Ok(false);
    };
    tracing::warn!(
        node = local.node,
        "this read replica was removed: it joins again as a new node"
    );
    let record = move || {
        let store = Store::open_expecting(&data_dir::store_dir(&path), &store_identity(&local));
        let store = store.map_err(ServerError::Store)?;
        let contents = contents(&replay(&local, &store, None)?, last_contact::load(&path));
        store.close().map_err(ServerError::Store)?;
        removed::save_contents(&path, &contents).map_err(BootstrapError::Home)?;
        Ok::<_, ServerError>(())
    };
    // A crash can come between the move of the store and the removal of `node.toml`.
    if data_dir::store_dir(&config.data_dir).exists()
        && let Err(error) = spawn_blocking(record).await.map_err(ServerError::Task)?
    {
        tracing::warn!(%error, "cannot read the old store, so the node will not delete it");
    }
    Ok(true)
}

/// Deletes the old stores that the cluster does not need, and warns about the others.
pub(super) async fn release(cluster: Arc<Cluster>) {
    let _stopping = cluster.core.until(|node| !node.is_newcomer()).await;
    while removed::has_copies(&cluster.data_dir) {
        let (own, starts) = (Arc::clone(&cluster), ask_writers(&cluster).await);
        let delete = move || {
            let compare =
                |old: &Contents| compare(&own.core, old, &starts).unwrap_or(Comparison::Ahead);
            removed::delete_covered(&own.data_dir, &own.local.cluster_id, compare)
        };
        match spawn_blocking(delete).await {
            Ok(Ok(kept)) => {
                for path in kept {
                    tracing::warn!(
                        path = %path.display(),
                        "an old store may hold writes that this cluster lacks: read it with \
                         `writ recover` or `writ backup rebuild`, then delete it"
                    );
                }
            }
            Ok(Err(error)) => tracing::warn!(%error, "cannot delete an old store"),
            Err(_panicked) => break,
        }
        sleep(LOOK_EVERY).await;
    }
    std::future::pending().await
}

/// Ends a forked replica. It first records the point at which the histories part, because
/// `writ recover` lists the writes after that point.
pub(super) async fn record_fork(cluster: &Cluster, mut stop: Stop) -> Result<(), ServerError> {
    let save = async |shared: VersionVector| {
        let path = cluster.data_dir.clone();
        let saved = spawn_blocking(move || removed::save_fork(&path, &shared)).await;
        Ok::<_, ServerError>(saved.map_err(ServerError::Task)?.map_err(BootstrapError::Home)?)
    };
    // The writers may be slow to answer, and a restart must not forget the fork.
    save(VersionVector::new()).await?;
    let starts = tokio::select! {
        () = stop.stopped() => return Ok(()),
        starts = ask_writers(cluster) => starts,
    };
    if let Ok(Some(shared)) = cluster.core.peek(|node| shared_with(node, &starts)) {
        save(shared).await?;
    }
    Ok(removed::refuse_fork(&cluster.data_dir).map_err(BootstrapError::Home)?)
}

/// Returns the writes that the writers still have, if their starts show a rollback. It compares
/// each start with the newest value from the same writer, so it can only return too few writes.
fn shared_with(node: &Node, writers: &Starts) -> Option<VersionVector> {
    let (state, mut newest) = (node.identity().state(), BTreeMap::<NodeId, Hlc>::new());
    for sibling in state.range(&[]).flat_map(|(_, siblings)| siblings) {
        let hlc = newest.entry(sibling.dot.actor).or_default();
        *hlc = sibling.meta.hlc.max(*hlc);
    }
    let seen_at = |writer| Timestamp::from_ms(newest.get(&writer).map_or(0, |hlc| hlc.ms()));
    before_rollbacks(state.vector(), seen_at, writers).filter(|shared| shared != state.vector())
}

/// Lowers `seen` to the points to which the writers went back. Returns `None` if one is silent.
fn before_rollbacks(
    seen: &VersionVector,
    seen_at: impl Fn(NodeId) -> Timestamp,
    writers: &Starts,
) -> Option<VersionVector> {
    let mut shared = VersionVector::new();
    for (&writer, &seq) in &seen.dots {
        let rollback = match writers.get(&writer) {
            Some(starts) => starts::rollback(starts.as_ref()?, seq, seen_at(writer)),
            None => None,
        };
        advance(&mut shared, Dot::new(writer, rollback.unwrap_or(seq)));
    }
    Some(shared)
}

fn contents(node: &Node, last_contact: Option<Timestamp>) -> Contents {
    let state = node.identity().state();
    let siblings = state.range(&[]).flat_map(|(_, siblings)| siblings);
    let newest = siblings.map(|sibling| sibling.meta.hlc).max().unwrap_or_default();
    // The last transactions may have left no value behind.
    let contact = last_contact.map(|at| Hlc::default().tick(at.ms())).unwrap_or_default();
    Contents { vector: state.vector().clone(), newest: newest.max(contact) }
}

async fn ask_writers(cluster: &Cluster) -> Starts {
    let writers = |node: &Node| node.control().writers().map(|it| (it.node, None)).collect();
    let mut all: Starts = cluster.core.peek(writers).unwrap_or_default();
    for _ in 0..ASKS_MAX {
        for ((writer, _), channel) in cluster.writers.active_channels(cluster) {
            let Some(starts @ None) = all.get_mut(&writer) else { continue };
            let mut client = MemberClient::new(channel);
            let asked = client.list_starts(v1::ListStartsRequest {});
            *starts = match timeout(cluster.control.call_timeout(), asked).await {
                Ok(Ok(reply)) => Some(reply.into_inner().starts),
                Ok(Err(_)) | Err(_) => None,
            };
        }
        if all.values().all(Option::is_some) {
            break;
        }
        sleep(ASK_AGAIN_AFTER).await;
    }
    all
}

/// Compares an old store with this replica, which receives only writes that a writer has stored.
///
/// Vectors are not enough: writers reuse dots after a second restore of one backup, or a rollback
/// of their volumes. Their starts show that.
fn compare(core: &Core, old: &Contents, writers: &Starts) -> Result<Comparison, Stopping> {
    let seen_at = |_| Timestamp::from_ms(old.newest.ms());
    let Some(shared) = before_rollbacks(&old.vector, seen_at, writers) else {
        return Ok(Comparison::Ahead);
    };
    if shared != old.vector {
        return Ok(Comparison::Forked(shared));
    }
    let is_covered = core.peek(|node| dominates(node.identity().state().vector(), &old.vector))?;
    if has_reused_dot(core, old)? {
        return Ok(Comparison::Forked(VersionVector::new()));
    }
    Ok(if is_covered { Comparison::Covered } else { Comparison::Ahead })
}

/// Looks for a value that has one of the store's dots, and is newer than the whole store. This
/// finds a rollback of a writer that has left the cluster, or that records no starts.
fn has_reused_dot(core: &Core, old: &Contents) -> Result<bool, Stopping> {
    let (mut after, mut is_found) = (None::<Box<[u8]>>, false);
    loop {
        after = core.peek(|node| {
            let (slots, mut last) = (node.identity().state().slots_after(after.as_deref()), None);
            for (key, siblings) in slots.take(SLOTS_PER_READ) {
                let mut newer = siblings.iter().filter(|sibling| sibling.meta.hlc > old.newest);
                is_found |= newer.any(|sibling| covers(&old.vector, &sibling.dot));
                last = Some(key);
            }
            last
        })?;
        if is_found || after.is_none() {
            return Ok(is_found);
        }
    }
}
