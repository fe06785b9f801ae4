//! Waits until some writer's archive has certain writes and this node's control state.

use std::time::{Duration, Instant};

use crdt::{VersionVector, dominates};
use futures_util::{FutureExt as _, TryFutureExt as _};
use rpc::v1::member_client::MemberClient;
use thiserror::Error;
use tokio::time::{sleep, timeout, timeout_at};
use tonic::{Code, Status};
use wire::{
    transaction::{decode_vector, encode_vector},
    v1,
};

use super::State;
use crate::cluster::{
    Cluster,
    writer_client::{first_success, reason},
};

/// A writer answers after this time, so that the caller learns the cause of a delay.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_millis(100);

#[derive(Debug, Error)]
pub(crate) enum NotArchived {
    #[error("no writer keeps an archive: set `archive.url`")]
    Off,
    #[error("not archived yet: {0}")]
    Late(String),
}

/// Asks this node and the other writers until one has archived the writes.
pub(crate) async fn anywhere(
    cluster: &Cluster,
    writes: &VersionVector,
    deadline: Instant,
) -> Result<(), NotArchived> {
    let (writes, control_index) = (Some(encode_vector(writes)), cluster.control.applied().0);
    let request = v1::FlushArchiveRequest { writes, control_index };
    let mut cause = cluster.archive.as_ref().and_then(|archive| archive.fault());
    while let Ok(answer) = timeout_at(deadline.into(), ask_all(cluster, &request)).await {
        let Err(mut failures) = answer else { return Ok(()) };
        failures.retain(|(_, it)| it.code() != Code::FailedPrecondition);
        if failures.is_empty() {
            return Err(NotArchived::Off);
        }
        let lines = failures.iter().map(|(node, it)| format!("node {node}: {}", reason(it)));
        cause = Some(lines.collect::<Vec<_>>().join("; "));
        sleep(RETRY_AFTER).await;
    }
    Err(NotArchived::Late(cause.unwrap_or_else(|| "no upload finished in time".to_owned())))
}

/// Uploads this writer's log, and waits briefly for the requested position.
pub(crate) async fn here(
    cluster: &Cluster,
    request: &v1::FlushArchiveRequest,
) -> Result<v1::FlushArchiveReply, Status> {
    let off = || Status::failed_precondition("this node keeps no archive");
    let archive = cluster.archive.as_ref().ok_or_else(off)?;
    let writes = request.writes.as_ref().map(decode_vector).unwrap_or_default();
    let is_archived = |State { position, base, .. }: &State| {
        position.as_ref().is_some_and(|at| {
            (1..*base).contains(&at.last_break)
                && !at.is_partial
                && at.control_index >= request.control_index
                && dominates(&at.end, &writes)
        })
    };
    let archived = async {
        cluster.core.until(|node| dominates(node.durable(), &writes)).await.ok()?;
        archive.flush.notify_one();
        archive.state.subscribe().wait_for(is_archived).await.ok().map(|_| v1::FlushArchiveReply {})
    };
    let cause = || archive.fault().unwrap_or_else(|| "an upload is under way".to_owned());
    timeout(ANSWER_WITHIN, archived)
        .await
        .ok()
        .flatten()
        .ok_or_else(|| Status::unavailable(cause()))
}

async fn ask_all(
    cluster: &Cluster,
    request: &v1::FlushArchiveRequest,
) -> Result<v1::FlushArchiveReply, Vec<(u32, Status)>> {
    let me = cluster.local.node;
    let mut attempts = vec![here(cluster, request).map_err(move |status| (me, status)).boxed()];
    for ((node, _), channel) in cluster.writers.active_channels(cluster) {
        let asked = async move {
            let (mut writer, limit) =
                (MemberClient::new(channel), ANSWER_WITHIN + cluster.control.call_timeout());
            let reply = timeout(limit, writer.flush_archive(request.clone())).await;
            Ok(reply.map_err(|_| Status::deadline_exceeded("no reply in time"))??.into_inner())
        };
        attempts.push(asked.map_err(move |status| (node.0, status)).boxed());
    }
    first_success(attempts).await
}
