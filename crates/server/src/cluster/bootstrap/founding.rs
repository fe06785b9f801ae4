//! Keeps an empty node from founding a cluster in the archive of another.
//!
//! **Invariants.** The age of a folder does not matter: a cluster that has lost every disk needs a
//! restore. The operator names each cluster to ignore, so the setting cannot excuse a later one.

use std::time::Duration;

use thiserror::Error;
use tokio::time::timeout;

use crate::{
    cluster::archive::{self, others, storage::Storage},
    config::Config,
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

pub(super) async fn check_archive(config: &Config) -> Result<(), Obstacle> {
    // Unusable settings end the start later, with their own error.
    let Ok(Some(storage)) = Storage::new(&config.archive) else { return Ok(()) };
    let mut ids = match timeout(LIST_WITHIN, others::cluster_ids(&storage)).await {
        Ok(Ok(ids)) => ids,
        // No wait would end this, and the key may be meant for this cluster's own folder only.
        Ok(Err(archive::Error::Denied(error))) => {
            tracing::warn!(error, "the archive's key may not list other clusters' folders");
            return Ok(());
        }
        Ok(Err(error)) => return Err(Obstacle::Unreadable(error.to_string())),
        Err(_) => return Err(Obstacle::Unreadable("no reply in time".to_owned())),
    };
    ids.retain(|id| !config.bootstrap.ignore_clusters.contains(id));
    if ids.is_empty() { Ok(()) } else { Err(Obstacle::Used(ids.join(", "))) }
}
