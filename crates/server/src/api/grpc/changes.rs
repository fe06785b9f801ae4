//! The `ChangeFeed` service.

use std::{sync::Arc, time::Duration};

use rpc::v1::change_feed_server::{ChangeFeed, ChangeFeedServer};
use tokio::time::timeout;
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, events::Events, serve};
use crate::service::changes::{EVENTS, KEEP_ALIVE_EVERY, Watch};

/// A consumer that takes no batch for this long loses its stream.
const TAKE_WITHIN: Duration = Duration::from_secs(30);

pub(super) struct Changes(Arc<Guard>);

pub(super) fn server(guard: Arc<Guard>) -> ChangeFeedServer<Changes> {
    ChangeFeedServer::new(Changes(guard))
}

#[tonic::async_trait]
impl ChangeFeed for Changes {
    type WatchChangesStream = Events<v1::ChangeBatch>;

    async fn watch_changes(
        &self,
        request: Request<v1::WatchChangesRequest>,
    ) -> Reply<Self::WatchChangesStream> {
        serve(&self.0, "WatchChanges", request, |call, message| async move {
            let mut watch = Watch::start(call, message.after.as_deref(), "").await?;
            let first = watch.next(EVENTS, Duration::ZERO).await?;
            Ok(stream(watch, first))
        })
        .await
    }
}

fn stream(mut watch: Watch, mut batch: v1::ChangeBatch) -> Events<v1::ChangeBatch> {
    Events::spawn(|batches| async move {
        let end = loop {
            if batches.send(Ok(batch)).await.is_err() {
                return;
            }
            // Only one batch waits for a slow consumer. The others stay in the journal.
            let taken = batches.reserve_many(batches.max_capacity());
            if timeout(TAKE_WITHIN, taken).await.is_err() {
                break Status::unavailable("the consumer is too slow: resume at its last cursor");
            }
            batch = match watch.next(EVENTS, KEEP_ALIVE_EVERY).await {
                Ok(batch) => batch,
                Err(error) => break error.into(),
            };
        };
        drop(batches.send(Err(end)).await);
    })
}
