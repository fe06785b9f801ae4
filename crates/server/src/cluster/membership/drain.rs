//! A writer that is about to be removed takes no writes until another one has all that it has
//! acknowledged: members take nothing more from a node once they know that it was removed.
//!
//! **Invariants.** Who does not answer is not waited for for long. A writer that was not removed
//! goes on once the control plane has agreed that it stays: its removal can take effect as long as
//! nobody has said otherwise, and what it had acknowledged meanwhile would be lost. That it is to
//! be removed is on its disk before it says so.
//!
//! **Must not know:** how a node is removed.

use std::{convert::Infallible, path::PathBuf, sync::Arc, time::Duration};

use crdt::{NodeId, VersionVector};
use node::{Input, Node};
use rpc::{client::connect, v1::peer_client::PeerClient};
use tokio::{sync::Mutex, time::timeout};
use wire::{
    transaction::decode_vector,
    v1::{self, control_command::Command},
};

use crate::{
    cluster::{Cluster, control},
    engine::{
        data_dir::{self, DataDirError},
        handle::Stopping,
    },
    runtime::shutdown::Stop,
};

/// How long a writer may take to answer, and another one to have what it has.
const DRAIN_WITHIN: Duration = Duration::from_secs(5);
/// After so long a writer that has not heard of its removal asks to stay.
const LEAVE_WITHIN: Duration = Duration::from_secs(10);
/// Rosters that others may be ahead.
const AHEAD_MAX: u64 = 100;
/// How long to wait before it asks again.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Under which roster this node was to be removed last, as its disk has it.
pub struct Leaving {
    data_dir: PathBuf,
    under: Mutex<Option<u64>>,
}

impl Leaving {
    /// What the disk had when the node started.
    pub fn new(data_dir: PathBuf, under: Option<u64>) -> Self {
        Self { data_dir, under: Mutex::new(under) }
    }

    async fn remember(&self, epoch: u64) -> Result<Result<(), DataDirError>, Stopping> {
        let mut under = self.under.lock().await;
        if *under < Some(epoch) {
            let data_dir = self.data_dir.clone();
            let write = move || data_dir::remember_leaving(&data_dir, epoch);
            let written = tokio::task::spawn_blocking(write).await.map_err(|_| Stopping)?;
            if written.is_err() {
                return Ok(written);
            }
            *under = Some(epoch);
        }
        Ok(Ok(()))
    }
}

/// Under which roster another writer has all that a node has acknowledged, and will before it is
/// removed; else why not. Of a newer roster that writer may be gone.
///
/// # Errors
/// When this node is stopping.
pub async fn drain(cluster: &Cluster, node: NodeId) -> Result<Result<u64, String>, Stopping> {
    // Epoch 0 makes the removal unconditional: a replica must not evade it by changing its entry.
    let role = cluster.core.peek(|own| own.control().node(node).map(|entry| entry.role))?;
    if role == Some(node::Role::Replica) {
        return Ok(Ok(0));
    }
    let look = |own: &Node| (own.control().epoch(), address(own, node));
    let (epoch, address) = cluster.core.peek(look)?;
    let Some(address) = address else { return Ok(Ok(epoch)) };
    let drained = async {
        let acknowledged = match ask(cluster, node, address, epoch).await? {
            Ok(acknowledged) => acknowledged,
            Err(why) => return Ok(Err(why)),
        };
        cluster.core.until(|own| own.is_handed_over(node, &acknowledged)).await.map(|()| Ok(epoch))
    };
    let late = || Ok(Err(format!("it was not done within {} s", DRAIN_WITHIN.as_secs())));
    timeout(DRAIN_WITHIN, drained).await.unwrap_or_else(|_| late())
}

/// Where to ask a node; `None` if it makes no transactions, or if nobody else is to have them:
/// the last writer is not removed.
fn address(own: &Node, node: NodeId) -> Option<String> {
    let leaving = own.control().writers().find(|entry| entry.node == node)?;
    let is_alone = own.control().writers().count() == 1;
    (!is_alone).then(|| leaving.grpc_address.clone())
}

async fn ask(
    cluster: &Cluster,
    node: NodeId,
    address: String,
    epoch: u64,
) -> Result<Result<VersionVector, String>, Stopping> {
    let channel = match connect(&cluster.target(node, address)).await {
        Ok(channel) => channel,
        Err(error) => return Ok(Err(error.to_string())),
    };
    let reply = PeerClient::new(channel).leave(v1::LeaveRequest { epoch }).await;
    let durable = reply.map(|reply| reply.into_inner().durable.unwrap_or_default());
    Ok(durable.map(|durable| decode_vector(&durable)).map_err(|status| status.to_string()))
}

/// Has this node take no writes unless the roster under which it is to be removed is old. All that
/// it has acknowledged, and will meanwhile; else why it does not leave.
///
/// # Errors
/// When this node is stopping.
pub async fn leave(
    cluster: &Cluster,
    epoch: u64,
) -> Result<Result<VersionVector, String>, Stopping> {
    // This process may lack writes that the node has acknowledged, and a replica may have them.
    let fence = cluster.core.peek(Node::fenced)?;
    if let Some(fence @ (node::Fence::RolledBack | node::Fence::Superseded)) = fence {
        return Ok(Err(fence.to_string()));
    }
    // What it promises for a roster that never comes, nothing would free it of.
    if cluster.core.peek(|node| node.control().epoch())?.saturating_add(AHEAD_MAX) < epoch {
        return Ok(Err(format!("invalid membership epoch {epoch}")));
    }
    if let Err(error) = cluster.leaving.remember(epoch).await? {
        return Ok(Err(error.to_string()));
    }
    cluster.core.input(Input::Leave { epoch }).await?;
    let heard = |node: &Node| node.is_leaving_under(epoch) || node.control().shared_epoch() > epoch;
    cluster.core.until(heard).await?;
    Ok(Ok(cluster.core.read(|node| node.vector().clone()).await?.0))
}

/// Has this node stay when it was asked to leave and is not removed, until told to stop.
pub async fn stay(cluster: Arc<Cluster>, mut stop: Stop) {
    tokio::select! {
        () = stop.stopped() => {}
        Err(Stopping) = stay_each_time(&cluster) => stop.stopped().await,
    }
}

async fn stay_each_time(cluster: &Cluster) -> Result<Infallible, Stopping> {
    let waits = |node: &Node| node.is_leaving() && node.fenced().is_none();
    loop {
        cluster.core.until(waits).await?;
        let goes_on = || cluster.core.until(|node| !waits(node));
        let mut late = timeout(LEAVE_WITHIN, goes_on()).await;
        while late.is_err() {
            let keep = Command::KeepNode(v1::KeepNode { node: cluster.local.node });
            if let Err(error) = control::propose(&cluster.control, keep).await {
                tracing::warn!(%error, "this node was to be removed, and takes no writes until it \
                                        is agreed that it stays");
            }
            late = timeout(ASK_EVERY, goes_on()).await;
        }
        late.unwrap_or(Ok(()))?;
    }
}
