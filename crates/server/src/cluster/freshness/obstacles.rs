//! Reports the writers behind which this node stays although it hears them.

use std::{sync::Arc, time::Duration};

use node::{Node, Obstacle};
use wire::v1::NodeFault;

use crate::cluster::Cluster;

const POLL_EVERY: Duration = Duration::from_secs(1);

/// Logs a warning for each new obstacle.
pub(crate) async fn log(cluster: Arc<Cluster>) {
    let (core, mut logged) = (&cluster.core, Vec::new());
    loop {
        core.rest_unless(POLL_EVERY, |node| !node.obstacles(core.now()).is_empty()).await;
        let Ok(current) = core.peek(|node| node.obstacles(core.now())) else { return };
        for (writer, obstacle) in current.iter().filter(|it| !logged.contains(*it)) {
            let (why, remedy) = explain(*obstacle);
            tracing::warn!(writer = writer.0, why, remedy, "this node stays behind a writer");
        }
        logged = current;
    }
}

pub(crate) fn faults(cluster: &Cluster) -> Vec<NodeFault> {
    let now = cluster.core.now();
    let list = |node: &Node| {
        let fault = |(writer, obstacle)| {
            let ((why, remedy), age_s) = (explain(obstacle), node.age_of(writer, now) / 1000);
            NodeFault {
                check: "links".to_owned(),
                text: format!("its state is {age_s} s behind node {writer}: {why}"),
                remedy: remedy.to_owned(),
                is_warning: false,
            }
        };
        node.obstacles(now).into_iter().map(fault).collect()
    };
    cluster.core.peek(list).unwrap_or_default()
}

/// Returns the symptom and the remedy.
fn explain(obstacle: Obstacle) -> (&'static str, &'static str) {
    if obstacle == Obstacle::NoData {
        (
            "heartbeats arrive but writes do not, so the link probably drops large packets",
            "check the MTU between the nodes, and that firewalls pass ICMP",
        )
    } else if obstacle == Obstacle::OldMembership {
        (
            "Raft has not delivered the newest membership",
            "check that the leader can connect to this node's advertised gRPC address",
        )
    } else {
        ("writes arrive, but slowly", "wait until it has caught up, or add bandwidth or processors")
    }
}
