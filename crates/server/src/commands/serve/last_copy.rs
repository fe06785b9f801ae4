//! Deletes a removed replica's old store once the cluster has sent the same writes again.

use std::{sync::Arc, time::Duration};

use store::Store;
use tokio::task::spawn_blocking;

use super::{ServerError, replay};
use crate::{
    cluster::{
        Cluster,
        bootstrap::{BootstrapError, store_identity},
    },
    config::Config,
    engine::data_dir::{self, removed},
};

const LOOK_EVERY: Duration = Duration::from_secs(600);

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
        let vector = replay(&local, &store, None)?.identity().state().vector().clone();
        store.close().map_err(ServerError::Store)?;
        Ok::<_, ServerError>(removed::save_vector(&path, &vector).map_err(BootstrapError::Home)?)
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
    // A replica receives only writes that are durable at a writer.
    while let Ok(held) = cluster.core.peek(|node| node.identity().state().vector().clone()) {
        let own = Arc::clone(&cluster);
        let delete = move || removed::delete_covered(&own.data_dir, &own.local.cluster_id, &held);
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
