//! A replica's side of `Fleet.Follow`.
//!
//! **Invariants.** The replica takes views only from a writer that it has verified.

use std::sync::Arc;

use crdt::NodeId;
use futures_util::{StreamExt as _, stream};
use node::ControlState;
use rpc::v1::fleet_client::FleetClient;
use tokio::{sync::watch, task::JoinSet};
use tokio_stream::wrappers::WatchStream;
use tonic::{Status, transport::Channel};
use wire::v1;

use super::tunnel;
use crate::{
    cluster::{Cluster, control::Rules},
    engine::handle::Stopping,
};

/// Above the limit of Raft's snapshots.
const EVENT_BYTES_MAX: usize = 16 << 20;
/// The most tunnels for one writer.
const TUNNELS_MAX: usize = 64;

/// Follows a writer until the connection fails.
pub(in crate::cluster) async fn follow(
    cluster: &Arc<Cluster>,
    (writer, address): (NodeId, &str),
    channel: Channel,
) -> Status {
    let wish =
        watch::Sender::new(cluster.core.peek(|it| it.wants_fleet(cluster.core.now())) == Ok(true));
    let _report = Report(cluster, writer);
    tokio::select! {
        ended = receive(cluster, (writer, address), channel, &wish) => {
            ended.err().unwrap_or_else(|| Status::unavailable("the writer ended its views"))
        }
        Err(stopping) = renew_wish(cluster, &wish) => Status::unavailable(stopping.to_string()),
    }
}

/// Takes the current view from a writer to which this replica has no stream.
pub(in crate::cluster) async fn take_one_view(cluster: &Cluster, channel: Channel) -> Option<()> {
    let wish = stream::iter([v1::FollowRequest::default()]).chain(stream::pending());
    let mut client = FleetClient::new(channel).max_decoding_message_size(EVENT_BYTES_MAX);
    let update = client.follow(wish).await.ok()?.into_inner().message().await.ok()??.update?;
    let view = ControlState::default().updated(&update).ok()?;
    cluster.control.clone().follow(update.position?, Rules(view), |_| false).await;
    Some(())
}

async fn renew_wish(cluster: &Cluster, wish: &watch::Sender<bool>) -> Result<(), Stopping> {
    loop {
        let (core, wished) = (&cluster.core, *wish.borrow());
        core.until(|node| node.wants_fleet(core.now()) != wished).await?;
        wish.send_replace(!wished);
    }
}

async fn receive(
    cluster: &Arc<Cluster>,
    (writer, address): (NodeId, &str),
    channel: Channel,
    wish: &watch::Sender<bool>,
) -> Result<(), Status> {
    let requests = WatchStream::new(wish.subscribe());
    let requests = requests.map(|with_fleet| v1::FollowRequest { with_fleet });
    let mut client = FleetClient::new(channel).max_decoding_message_size(EVENT_BYTES_MAX);
    let mut events = client.follow(requests).await?.into_inner();
    let (mut view, mut tunnels) = (ControlState::default(), JoinSet::new());
    while let Some(v1::FollowEvent { update, report, tunnel }) = events.message().await? {
        if report.is_some() {
            cluster.control.note_report(writer.0, report);
        }
        while tunnels.try_join_next().is_some() {}
        if let Some(id) = tunnel.filter(|_| tunnels.len() < TUNNELS_MAX) {
            tunnels.spawn(tunnel::open(
                cluster.clone(),
                cluster.target(writer, address.into()),
                id,
            ));
        }
        if let Some(update) = update {
            view = view.updated(&update).map_err(|error| Status::data_loss(error.to_string()))?;
            let (omits, is_wished) =
                (view.omits_replicas(), view.omits_replicas() != *wish.borrow());
            let replaces = move |current: &Rules| is_wished && current.0.omits_replicas() != omits;
            let position = update.position.unwrap_or_default();
            cluster.control.clone().follow(position, Rules(view.clone()), replaces).await;
        }
    }
    Ok(())
}

/// Withdraws a writer's report when its stream ends.
struct Report<'a>(&'a Cluster, NodeId);

impl Drop for Report<'_> {
    fn drop(&mut self) {
        self.0.control.note_report(self.1.0, None);
    }
}
