//! A node that the cluster has removed finds out, and never serves again.
//!
//! Members refuse a removed node's streams and the control plane does not talk to it any more, so
//! that a node which was cut off when it was removed would go on as if nothing had happened. It
//! asks: a member that it has no stream with tells it where it stands.
//!
//! **Invariants.** A fence is on disk before this part goes on; a directory with a fence never
//! starts again. Only members of the roster are asked, and each proves itself by its certificate.
//!
//! **Must not know:** what the node does about a fence.

use std::{path::PathBuf, sync::Arc, time::Duration};

use node::{Fence, Input, Node};
use rpc::v1::peer_client::PeerClient;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tonic::{Status, transport::Channel};
use wire::v1::{NodeFault, StandingRequest};

use super::MembershipError;
use crate::{
    cluster::{
        Cluster,
        membership::{departure, peer_reported},
        writer_client::{Writer, WriterClient},
    },
    engine::{data_dir, handle::Core},
    runtime::shutdown::Stop,
};

/// How often members without a stream are asked.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How often, while there are streams with most writers. They would end them if they knew of a
/// removal, so it is the others that are unwell, and each question to those takes a new connection.
/// They are asked all the same: those who keep their streams may have been removed together.
const ASK_BESIDE_MOST_EVERY: Duration = Duration::from_secs(10);

/// Asks members without a stream whether this node still belongs to them, until told to stop.
///
/// # Errors
/// None: who cannot be asked is asked again.
pub async fn ask(cluster: Arc<Cluster>, mut stop: Stop) -> Result<(), MembershipError> {
    let mut ticks = interval(ASK_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // Kept while there is no stream: a handshake a second would show in the others' latency.
    let connections = WriterClient::default();
    let mut asked_at = Instant::now();
    loop {
        tokio::select! {
            () = stop.stopped() => return Ok(()),
            _ = ticks.tick() => {}
        }
        let asked = async {
            let look = |node: &Node| (strangers(node, &cluster), node.control().writers().count());
            let (strangers, writers) = cluster.core.peek(look).ok()?;
            connections.keep(|member| strangers.contains(member));
            if is_due(strangers.len(), writers, asked_at.elapsed()) {
                asked_at = Instant::now();
                for member in &strangers {
                    if let Some(verdict) = verdict(&cluster, &connections, member).await {
                        cluster.core.input(verdict).await.ok()?;
                    }
                }
            }
            peer_reported::ask(&cluster).await.ok()?;
            Some(())
        };
        tokio::select! {
            () = stop.stopped() => return Ok(()),
            _goes_on_or_stops = asked => {}
        }
    }
}

/// Whether the strangers among so many writers are asked, so long after the last time.
fn is_due(strangers: usize, writers: usize, since: Duration) -> bool {
    2 * strangers >= writers || since >= ASK_BESIDE_MOST_EVERY
}

/// The writers that there is no stream with; nobody if this node is fenced.
fn strangers(node: &Node, cluster: &Cluster) -> Vec<Writer> {
    if node.fenced().is_some() {
        return Vec::new();
    }
    let present = node.control().writers().map(|entry| entry.node).collect::<Vec<_>>();
    let strangers = node.writers_status(cluster.core.now()).into_iter().filter(|status| {
        let other = status.entry.node != node.id() && !status.connected;
        other && present.contains(&status.entry.node)
    });
    strangers.map(|status| (status.entry.node, status.entry.grpc_address)).collect()
}

/// Returns the input that fences this node, if a writer says that it was removed or superseded.
pub(in crate::cluster) async fn verdict(
    cluster: &Cluster,
    connections: &WriterClient,
    member: &Writer,
) -> Option<Input> {
    let within = cluster.control.call_timeout();
    let request = StandingRequest { incarnation: cluster.lineage.own().0, ..Default::default() };
    let question = |mut member: PeerClient<Channel>| async move {
        let answer = timeout(within, member.standing(request)).await;
        answer.map_err(|_| Status::deadline_exceeded("no answer in time"))?
    };
    let (reply, by) = (connections.ask_one(cluster, member, question).await.ok()?, member.0);
    // A copy that has never served ends through its claim.
    let is_superseded = reply.has_rival && cluster.core.peek(Node::may_connect) == Ok(true);
    reply
        .removed
        .then_some(Input::Removed { by })
        .or(is_superseded.then_some(Input::Superseded { by }))
}

/// Writes a fence to the data directory when there is one, and then reports the stop to a writer.
///
/// # Errors
/// When it cannot be written: the node must not go on as if it could forget.
pub async fn remember(
    cluster: Arc<Cluster>,
    data_dir: PathBuf,
    mut stop: Stop,
) -> Result<(), MembershipError> {
    if save_next(&cluster.core, data_dir, stop.clone()).await? {
        let report = async {
            while !departure::report_stop(&cluster).await {
                tokio::time::sleep(ASK_BESIDE_MOST_EVERY).await;
            }
        };
        tokio::select! {
            () = stop.stopped() => {}
            () = report => {}
        }
    }
    stop.stopped().await;
    Ok(())
}

/// Names a fence that the membership does not show.
pub(crate) fn faults(cluster: &Cluster) -> Vec<NodeFault> {
    let fence = cluster.core.fences().borrow().filter(|fence| *fence != Fence::Removed);
    let fault = |fence| NodeFault {
        check: "members".to_owned(),
        text: format!("it has stopped serving: {fence}"),
        remedy: "stop it, and keep its data directory until you have recovered its writes".into(),
        is_warning: false,
    };
    fence.map(fault).into_iter().collect()
}

/// Waits for a fence. Returns `None` if the node stops without one.
pub(crate) async fn next(core: &Core, mut stop: Stop) -> Option<Fence> {
    let mut fences = core.fences();
    tokio::select! {
        biased;
        fence = fences.wait_for(Option::is_some) => fence.ok().and_then(|fence| *fence),
        () = stop.stopped() => None,
    }
}

/// Waits for a fence and saves it. Returns false if the node stops first.
pub(super) async fn save_next(
    core: &Core,
    data_dir: PathBuf,
    stop: Stop,
) -> Result<bool, MembershipError> {
    let Some(fence) = next(core, stop).await else { return Ok(false) };
    tracing::error!(%fence, "this node is fenced: it must join again as a new node");
    save(data_dir, fence.to_string()).await.map(|()| true)
}

/// Marks the data directory so that it never starts as this node again.
pub(super) async fn save(data_dir: PathBuf, reason: String) -> Result<(), MembershipError> {
    // Two tasks can learn of a removal at once, and they would share the temporary file.
    static WRITING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _turn = WRITING.lock().await;
    let write = move || data_dir::write(&data_dir, data_dir::FENCE_FILE, reason.as_bytes());
    Ok(tokio::task::spawn_blocking(write).await??)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_streams_with_most_writers_asks_the_others_seldom() {
        let almost = ASK_BESIDE_MOST_EVERY.saturating_sub(ASK_EVERY);
        for (strangers, writers) in [(1, 3), (1, 4), (2, 5)] {
            assert!(!is_due(strangers, writers, almost), "{strangers} of {writers}");
            assert!(is_due(strangers, writers, ASK_BESIDE_MOST_EVERY), "{strangers} of {writers}");
        }
    }

    #[test]
    fn who_lacks_half_of_the_writers_asks_at_once() {
        for (strangers, writers) in [(1, 1), (1, 2), (2, 3), (2, 4), (3, 5)] {
            assert!(is_due(strangers, writers, Duration::ZERO), "{strangers} of {writers}");
        }
    }
}
