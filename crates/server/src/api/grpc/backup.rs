//! The `Backup` service: streams a backup to an operator.
//!
//! **Invariants.** The call is audited and authorized before the node does any work. The number of
//! downloads is bounded, and a client that stops reading loses its place.
//!
//! **Must not know:** the backup format.

use std::{sync::Arc, time::Duration};

use rpc::v1::backup_server;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use wire::v1;

use super::{Concern, Guard, authorize, changes::recorded, counted, who};
use crate::cluster::backup::{Backup, Error, Freshness, Source};

/// The most downloads at a time. Each keeps a snapshot file open.
const DOWNLOADS_MAX: usize = 2;
/// The time that a client gets to accept one chunk.
const ACCEPT_WITHIN: Duration = Duration::from_secs(60);

type Reply = Result<v1::CreateBackupReply, Status>;

/// The service.
pub(super) struct Backups {
    guard: Arc<Guard>,
    source: Option<Source>,
    downloads: Arc<Semaphore>,
}

impl Backups {
    /// Returns the service. `source` is `None` at a read replica.
    pub(super) fn new(guard: Arc<Guard>, source: Option<Source>) -> Self {
        Self { guard, source, downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)) }
    }
}

#[tonic::async_trait]
impl backup_server::Backup for Backups {
    type CreateBackupStream = ReceiverStream<Reply>;

    async fn create_backup(
        &self,
        request: Request<v1::CreateBackupRequest>,
    ) -> Result<Response<Self::CreateBackupStream>, Status> {
        let v1::CreateBackupRequest { allow_stale } = *request.get_ref();
        let freshness = if allow_stale { Freshness::BestEffort } else { Freshness::Required };
        let (source, downloads) = (self.source.clone(), Arc::clone(&self.downloads));
        let begin = move |guard: Arc<Guard>, requester, _request_id| async move {
            authorize(&guard, &requester, "writ:CreateBackup", Concern::Cluster).await?;
            let source = source.ok_or_else(|| {
                Status::failed_precondition("a read replica cannot make backups: ask a writer")
            })?;
            let permit = downloads.try_acquire_owned().map_err(|_| {
                Status::unavailable(format!("this node is already sending {DOWNLOADS_MAX} backups"))
            })?;
            let backup = source.begin(freshness).await.map_err(status)?;
            let (sender, receiver) = mpsc::channel(1);
            // The task ends when the stream is dropped.
            tokio::spawn(send(backup, sender, permit));
            Ok(ReceiverStream::new(receiver))
        };
        counted(&self.guard, "CreateBackup", async {
            let requester = who(&self.guard, &request)?;
            let parameters = json!({ "allowStale": allow_stale });
            recorded(&self.guard, requester, "CreateBackup", parameters, begin).await
        })
        .await
    }
}

async fn send(mut backup: Backup, sender: mpsc::Sender<Reply>, permit: OwnedSemaphorePermit) {
    while let Some(chunk) = backup.next_chunk().await.transpose() {
        let reply = chunk.map_err(status).map(|chunk| v1::CreateBackupReply {
            chunk,
            estimated_bytes: backup.estimated_bytes,
            warnings: std::mem::take(&mut backup.warnings),
        });
        if sender.send_timeout(reply, ACCEPT_WITHIN).await.is_err() {
            drop((backup, permit));
            // Without an error, a client that resumes would see the stream end in success.
            let stalled = Status::deadline_exceeded("the client stopped reading the backup");
            let _disconnected = sender.send(Err(stalled)).await;
            return;
        }
    }
}

fn status(error: Error) -> Status {
    match error {
        Error::Stale(_) => Status::unavailable(format!("{error}; `--allow-stale` accepts that")),
        Error::NotServing | Error::Stopping(_) | Error::Snapshot(_) => {
            Status::unavailable(error.to_string())
        }
        Error::Store(_) | Error::Format(_) | Error::File(_) | Error::Task(_) => {
            Status::internal(error.to_string())
        }
    }
}
