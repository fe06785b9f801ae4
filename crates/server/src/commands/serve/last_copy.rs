//! Deletes a removed replica's old store once the cluster has sent the same writes again.

use std::{sync::Arc, time::Duration};

use crdt::{covers, dominates};
use node::Node;
use store::Store;
use tokio::task::spawn_blocking;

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
    },
};

const LOOK_EVERY: Duration = Duration::from_secs(600);
/// The most slots that a comparison reads while it holds the node's lock.
const SLOTS_PER_READ: usize = 4096;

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
        let contents = contents(&replay(&local, &store, None)?);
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
    loop {
        let own = Arc::clone(&cluster);
        let delete = move || {
            let compare = |old: &Contents| compare(&own.core, old).unwrap_or(Comparison::Ahead);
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
        tokio::time::sleep(LOOK_EVERY).await;
    }
    std::future::pending().await
}

fn contents(node: &Node) -> Contents {
    let state = node.identity().state();
    let siblings = state.range(&[]).flat_map(|(_, siblings)| siblings);
    let newest = siblings.map(|sibling| sibling.meta.hlc).max().unwrap_or_default();
    Contents { vector: state.vector().clone(), newest }
}

/// Compares an old store with this replica, which receives only writes that a writer has stored.
///
/// Vectors are not enough: writers reuse dots after a second restore of one backup, or a rollback
/// of their volumes. A value with one of the store's dots is then newer than the whole store.
fn compare(core: &Core, old: &Contents) -> Result<Comparison, Stopping> {
    let is_covered = core.peek(|node| dominates(node.identity().state().vector(), &old.vector))?;
    let (mut after, mut is_forked) = (None::<Box<[u8]>>, false);
    loop {
        after = core.peek(|node| {
            let (slots, mut last) = (node.identity().state().slots_after(after.as_deref()), None);
            for (key, siblings) in slots.take(SLOTS_PER_READ) {
                let mut newer = siblings.iter().filter(|sibling| sibling.meta.hlc > old.newest);
                is_forked |= newer.any(|sibling| covers(&old.vector, &sibling.dot));
                last = Some(key);
            }
            last
        })?;
        if is_forked {
            return Ok(Comparison::Forked);
        }
        if after.is_none() {
            return Ok(if is_covered { Comparison::Covered } else { Comparison::Ahead });
        }
    }
}
