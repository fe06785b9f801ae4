//! Asks a cluster which transactions its members have, for `writ recover`.

use wire::v1::{GetStatusReply, NodeState, VersionVector};

use crate::{
    Common, Environment, Error,
    session::{Prefer, Session, get_status},
};

/// What a cluster has, as one node knows it.
#[derive(Clone, Debug)]
pub struct Known {
    /// The cluster's id.
    pub cluster_id: String,
    /// The nodes that were removed.
    pub removed: Vec<u32>,
    /// What each member has on its disk.
    pub durable: Vec<VersionVector>,
    /// The id of the session key that last revoked all sessions.
    pub revoking_session_key: u32,
}

/// Asks a writer what the members have.
///
/// # Errors
/// When none answers, or it refuses.
pub async fn known(common: &Common, environment: &Environment) -> Result<Known, Error> {
    let session = Session::new(environment)?;
    let connection = session.connect_any(common, Prefer::Writers).await?;
    get_status(connection).await.map(known_of).map_err(Error::Refused)
}

fn known_of(reply: GetStatusReply) -> Known {
    let GetStatusReply { cluster_id, nodes, next_node, revoking_session_key, .. } = reply;
    let entries = nodes.iter().filter_map(|status| status.entry.as_ref());
    let listed: std::collections::BTreeSet<u32> = entries.map(|entry| entry.node).collect();
    let pruned = (1..next_node).filter(|node| !listed.contains(node));
    let (mut removed, mut durable) = (Vec::from_iter(pruned), Vec::new());
    for status in nodes {
        let entry = status.entry.unwrap_or_default();
        if entry.state() == NodeState::Removed {
            removed.push(entry.node);
        } else {
            durable.extend(status.durable);
        }
    }
    Known { cluster_id, removed, durable, revoking_session_key }
}
