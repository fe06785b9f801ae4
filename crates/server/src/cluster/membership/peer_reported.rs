//! Who belongs to the cluster by another member's word, while this node's own roster is older.
//!
//! Who leads Raft may have joined while this node was away. Its messages would be refused, as those
//! of a stranger, and the newer roster comes in no other way.
//!
//! **Invariants.** Only a member of this node's own roster is believed, and only until that roster
//! is no older than any that was heard of. Whom the own roster knows is what that says.
//!
//! **Must not know:** what Raft's messages say.

use std::sync::{Mutex, PoisonError};

use node::{Node, RosterEntry};
use rpc::{peer::Fingerprint, v1::peer_client::PeerClient};
use tonic::{Request, transport::Channel};
use wire::v1::MembersRequest;

use crate::{cluster::Cluster, engine::handle::Stopping};

/// Those who are vouched for.
#[derive(Default)]
pub struct PeerReported(Mutex<Vec<RosterEntry>>);

impl PeerReported {
    /// The node that a certificate is of.
    pub fn find(&self, fingerprint: &Fingerprint) -> Option<RosterEntry> {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.iter().find(|entry| entry.certificate == fingerprint.as_str()).cloned()
    }

    fn set(&self, entries: Vec<RosterEntry>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = entries;
    }
}

/// Asks the writers who belongs to the cluster, if somebody has told of a newer roster than this
/// node's. Whoever was away itself knows no more.
///
/// # Errors
/// When the node is stopping.
pub async fn ask(cluster: &Cluster) -> Result<(), Stopping> {
    let is_behind = |node: &Node| node.fenced().is_none() && node.has_heard_of_newer_roster();
    if !cluster.core.peek(is_behind)? {
        cluster.peer_reported.set(Vec::new());
        return Ok(());
    }
    let within = cluster.control.call_timeout();
    let question = |mut writer: PeerClient<Channel>| async move {
        let mut request = Request::new(MembersRequest {});
        request.set_timeout(within);
        writer.members(request).await
    };
    let (_epoch, replies, _without) = cluster.writers.ask_each(cluster, question).await?;
    let members = replies.iter().flat_map(|reply| &reply.members);
    let mut vouched: Vec<RosterEntry> = members.filter_map(RosterEntry::from_message).collect();
    cluster.core.peek(|node| vouched.retain(|entry| node.control().node(entry.node).is_none()))?;
    cluster.peer_reported.set(vouched);
    Ok(())
}
