//! The I/O around the freshness rule, which is in `node`: restarts, emergencies and log lines.

pub(crate) mod emergency;
pub(crate) mod obstacles;
pub(crate) mod restart;

use std::{sync::Arc, time::Duration};

use model::Timestamp;
use node::{Node, Stale};

use super::Cluster;

/// A lease ends without any event, so a node with a limit polls.
const POLL_EVERY: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, PartialEq)]
enum Service {
    Fresh,
    /// Fresh, but a lease applies although the settings ask for static stability.
    NotStatic,
    /// Fresh, and without a lease.
    Static,
    LastState,
    Refusing(Stale),
    BelowFloor(node::BelowFloor),
}

/// Logs each time that the node stops or resumes answering checks.
pub(crate) async fn log_changes(cluster: Arc<Cluster>) {
    let (core, mut logged, mut seen) = (&cluster.core, Service::Fresh, None);
    loop {
        core.rest_unless(POLL_EVERY, Node::has_timed_freshness).await;
        let current = core.peek(|node| service(node, core.now())).ok().flatten();
        // A state must last for two polls, so that the moment before a first lease is no warning.
        let is_lasting = std::mem::replace(&mut seen, current) == current;
        let Some(current) = current.filter(|it| is_lasting && *it != logged) else { continue };
        logged = current;
        match current {
            Service::Fresh => tracing::info!("this node answers checks from a fresh state again"),
            Service::NotStatic => tracing::warn!(
                "this replica answers checks, but `checks.static` has no effect: run `writ profile \
                 set --static-for DURATION`"
            ),
            Service::Static => tracing::info!("this replica is static, and its state is fresh"),
            Service::LastState => {
                tracing::warn!("this static replica answers checks from its last state");
            }
            Service::BelowFloor(why) => tracing::warn!(%why, "this node refuses all clients"),
            Service::Refusing(why) => {
                let unconnected_writers = core.peek(unconnected_writers).unwrap_or_default();
                tracing::warn!(%why, ?unconnected_writers, "this node refuses checks");
            }
        }
    }
}

fn unconnected_writers(node: &Node) -> Vec<u32> {
    let writers = node.control().writers().map(|entry| entry.node);
    writers.filter(|id| *id != node.id() && !node.is_connected(*id)).map(|id| id.0).collect()
}

/// Returns `None` in the states that have log lines of their own.
fn service(node: &Node, now: Timestamp) -> Option<Service> {
    if let Err(cause) = node.control().check_floor() {
        return Some(Service::BelowFloor(cause));
    }
    match node.check_freshness(now) {
        _ if !node.serves() || node.emergency_left_ms(now) > 0 => None,
        Err(Stale::CatchingUp) => None,
        Err(why) => Some(Service::Refusing(why)),
        Ok(_) if node.serves_last_state(now) => Some(Service::LastState),
        Ok(_) if node.is_static_refused() => Some(Service::NotStatic),
        Ok(_) if node.is_static() => Some(Service::Static),
        Ok(_) => Some(Service::Fresh),
    }
}
