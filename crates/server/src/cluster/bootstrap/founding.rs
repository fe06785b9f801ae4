//! Keeps an empty node from founding a cluster in the archive of another.
//!
//! **Invariants.** Any folder stops the seeds, because a cluster that has lost every disk needs a
//! restore. `init` is an order to found, so only a cluster that may still run stops it. The
//! operator names each cluster to ignore, so the setting cannot excuse a later one.

use std::{collections::BTreeSet, time::Duration};

use thiserror::Error;
use tokio::time::timeout;

use crate::{
    cluster::archive::{self, folder::cluster_of, others, storage::Storage},
    config::Config,
    crypto::pki::KeyEncryptionKey,
};

const LIST_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug, Error)]
pub(super) enum Obstacle {
    #[error(
        "the archive belongs to cluster {0}. If that cluster runs, join it: put its writers in \
         `bootstrap.seeds` or `join`. If it is lost, run `writ backup restore --archive`. To found \
         a new cluster, choose another `archive.url` or add that id to `bootstrap.ignore_clusters`"
    )]
    Used(String),
    #[error("cannot tell whether another cluster uses the archive: {0}")]
    Unreadable(String),
}

pub(super) async fn check_archive(config: &Config, kek: &KeyEncryptionKey) -> Result<(), Obstacle> {
    // Unusable settings end the start later, with their own error.
    let Ok(Some(storage)) = Storage::new(&config.archive) else { return Ok(()) };
    let find = async {
        let mut ids = BTreeSet::new();
        for timeline in others::timelines(&storage).await? {
            let id = cluster_of(&timeline).unwrap_or_default().to_owned();
            if !config.bootstrap.ignore_clusters.contains(&id)
                && (!config.init || others::may_run(&storage, &timeline, kek).await?)
            {
                ids.insert(id);
            }
        }
        Ok(Vec::from_iter(ids))
    };
    let ids = match timeout(LIST_WITHIN, find).await {
        Ok(Ok(ids)) => ids,
        // No wait would end this, and the key may be meant for this cluster's own folder only.
        Ok(Err(archive::Error::Denied(error))) => {
            tracing::warn!(error, "the archive's key may not list other clusters' folders");
            return Ok(());
        }
        Ok(Err(error)) => return Err(Obstacle::Unreadable(error.to_string())),
        Err(_) => return Err(Obstacle::Unreadable("no reply in time".to_owned())),
    };
    if ids.is_empty() { Ok(()) } else { Err(Obstacle::Used(ids.join(", "))) }
}
