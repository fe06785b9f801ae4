//! Starts the download of a backup.
//!
//! **Invariants.** The call is recorded and authorized before the node does any work. The number of
//! downloads is bounded.

use serde_json::json;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::operation;
use crate::{
    cluster::backup::{self, Backup, Freshness, Source},
    crypto::kek::Missing,
    service::{Call, Error},
};

/// The most downloads at a time. Each keeps a snapshot file open.
const DOWNLOADS_MAX: usize = 2;
static DOWNLOADS: Semaphore = Semaphore::const_new(DOWNLOADS_MAX);

/// A backup, and its place among the running downloads.
pub(crate) type Download = (Backup, SemaphorePermit<'static>);

/// Starts a download. `source` is `None` at a read replica.
pub(crate) async fn create(
    call: Call,
    source: Option<Source>,
    allow_stale: bool,
) -> Result<Download, Error> {
    let freshness = if allow_stale { Freshness::BestEffort } else { Freshness::Required };
    let operation = operation("writ:CreateBackup", json!({ "allowStale": allow_stale }));
    call.change(operation, move |_| async move {
        let source = source.ok_or_else(|| {
            Error::precondition("a read replica cannot make backups: ask a writer")
        })?;
        let permit = DOWNLOADS.try_acquire().map_err(|_| {
            Error::unavailable(format!("this node is already sending {DOWNLOADS_MAX} backups"))
        })?;
        if !allow_stale
            && let Err(missing @ Missing::Replaced { .. }) =
                source.kek.check_source(&source.cluster.rules().0).await
        {
            return Err(Error::precondition(format!(
                "{missing}, and a restore needs it: put it back, or pass `--allow-stale` if you \
                 have a copy"
            )));
        }
        Ok((source.begin(freshness).await?, permit))
    })
    .await
}

impl From<backup::Error> for Error {
    fn from(error: backup::Error) -> Self {
        use backup::Error as E;
        match error {
            E::Stale(_) => Self::unavailable(format!("{error}; `--allow-stale` accepts that")),
            E::NotServing | E::Stopping(_) | E::Snapshot(_) => Self::unavailable(error),
            E::Store(_) | E::Format(_) | E::File(_) | E::Task(_) => Self::internal(error),
        }
    }
}
