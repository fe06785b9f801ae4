//! Lets a restarted node serve once it has caught up with the writers that it can reach.
//!
//! **Invariants.** The node asks each writer for its position once, so that steady writes cannot
//! keep it from serving. A writer that cannot deliver its writes delays the node only briefly.

use std::{error::Error as _, sync::Arc, time::Duration};

use futures_util::future::{join, try_join_all};
use node::{Input, Node, RosterEntry};
use rpc::{
    client::{Target, Trust, connect, connect_lazy},
    v1::peer_client::PeerClient,
};
use tokio::time::{Instant, sleep, timeout};
use wire::{transaction::decode_vector, v1};

use crate::{
    cluster::{
        Cluster,
        membership::fence,
        writer_client::{Writer, WriterClient},
    },
    engine::handle::Stopping,
};

/// The time in which a reachable writer opens a stream, and a Raft leader sends the membership.
const DELIVER_WITHIN: Duration = Duration::from_secs(5);
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(200);

pub(crate) async fn catch_up(cluster: Arc<Cluster>) -> Result<(), Stopping> {
    let core = &cluster.core;
    core.until(|node| node.control().node(node.id()).is_some()).await?;
    let address = |entry: &RosterEntry| (entry.node, entry.grpc_address.clone());
    let mut writers: Vec<Writer> =
        core.peek(|node| node.control().writers().map(address).collect())?;
    writers.retain(|(node, _)| node.0 != cluster.local.node);
    try_join_all(writers.iter().map(|writer| reach(&cluster, writer))).await?;
    tracing::info!("caught up with the reachable writers");
    core.input(Input::CaughtUp).await
}

async fn reach(cluster: &Cluster, writer: &Writer) -> Result<(), Stopping> {
    let (core, connection) = (&cluster.core, WriterClient::default());
    // A writer gives no position to a removed node, which must not take that for an outage.
    let verdict = fence::verdict(cluster, &connection, writer);
    let latest = match join(position(cluster, writer), verdict).await {
        (_, Some(verdict)) => return core.input(verdict).await,
        (Ok(latest), None) => latest,
        (Err(error), None) => {
            tracing::info!(writer = %writer.0, error, "cannot catch up with a writer");
            return Ok(());
        }
    };
    let target = latest.durable.as_ref().map(decode_vector).unwrap_or_default();
    core.expedite(&target);
    let lag = |node: &Node| crdt::lag(&target, node.durable());
    let has_members = |node: &Node| node.control().epoch() >= latest.epoch;
    loop {
        let before = core.peek(lag)?;
        let level = core.until(|node| lag(node) == 0 && has_members(node));
        if let Ok(result) = timeout(DELIVER_WITHIN, level).await {
            return result;
        }
        // The lag stands still while a snapshot arrives.
        let is_delivering =
            |node: &Node| lag(node) < before || node.is_connected(writer.0) && has_members(node);
        if !core.peek(is_delivering)? {
            tracing::warn!(writer = %writer.0, "a writer answers, but its state does not arrive");
            return Ok(());
        }
    }
}

/// Asks a writer for its position. If the writer refuses only this node's old certificate, the node
/// waits for the renewal, because that writer is reachable.
async fn position(cluster: &Cluster, writer: &Writer) -> Result<v1::LatestReply, String> {
    let (within, began) = (cluster.control.call_timeout(), Instant::now());
    loop {
        let target = cluster.target(writer.0, writer.1.clone());
        let mut peer = PeerClient::new(connect_lazy(&target).map_err(|error| error.to_string())?);
        let reply = timeout(within, peer.latest(v1::LatestRequest {})).await;
        let status = match reply.map_err(|_| "no answer in time")? {
            Ok(reply) => return Ok(reply.into_inner()),
            Err(status) => status,
        };
        let anonymous = Target { trust: Trust::Member(cluster.tls().anonymous()), ..target };
        // Only a failure of the connection has a source.
        if status.source().is_none()
            || began.elapsed() > DELIVER_WITHIN
            || !matches!(timeout(within, connect(&anonymous)).await, Ok(Ok(_)))
        {
            return Err(status.message().to_owned());
        }
        sleep(ASK_AGAIN_AFTER).await;
    }
}
