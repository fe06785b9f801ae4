//! Keeps a voter that started from an old copy of its disk from undoing committed entries.
//!
//! Such a voter has forgotten entries that it acknowledged, and cannot know that. So every voter
//! distrusts its log after a start, until it has caught up under a leader.
//!
//! **Invariants.** A restarted voter helps to elect no log that is shorter than that of a voter
//! that it reaches. An unreachable voter delays no election for longer than one call, and a
//! reachable one for at most [`HOLD_MAX`]. openraft makes a restarted leader win a new election: in
//! its old term it could give other entries the ids of those that it has lost.

use std::time::Duration;

use futures_util::future::join_all;
use openraft::{
    RaftNetworkFactory as _, RaftNetworkV2 as _, async_runtime::WatchReceiver as _,
    network::RPCOption, raft::VoteRequest,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    ControlMachine, Local,
    network::Network,
    types::{LogId, RaftId, RaftNode, TypeConfig, Vote},
};

const ASK_EVERY: Duration = Duration::from_millis(200);
/// The voter with the longest log gets this long to win. It may be unable to reach a majority.
const HOLD_MAX: Duration = Duration::from_secs(30);

/// The shortest log that this voter helps to elect.
#[derive(Clone)]
pub(crate) struct Floor(watch::Sender<Level>);

#[derive(Clone, Copy)]
enum Level {
    Any,
    /// The other voters have not answered yet.
    Unknown,
    AtLeast(Option<LogId>),
}

impl Floor {
    /// Admits any log unless this node is one of several voters.
    pub(super) fn at_start(me: RaftId, voters: &[RaftId]) -> Self {
        let has_peers = voters.len() > 1 && voters.contains(&me);
        Self(watch::Sender::new(if has_peers { Level::Unknown } else { Level::Any }))
    }

    /// Waits until this voter can win an election.
    pub(super) async fn until_known(&self) {
        drop(self.0.subscribe().wait_for(|level| !matches!(level, Level::Unknown)).await);
    }

    pub(super) fn admits(&self, last: Option<LogId>) -> bool {
        match self.level() {
            Level::Any => true,
            Level::Unknown => false,
            Level::AtLeast(floor) => last >= floor,
        }
    }

    fn level(&self) -> Level {
        *self.0.borrow()
    }

    fn set(&self, level: Level) {
        self.0.send_replace(level);
    }
}

/// Keeps the floor at the longest log of the reachable voters, until this node has caught up.
pub(super) async fn follow_voters<M: ControlMachine>(local: Local<M>, network: Network) {
    let (floor, mut behind_since) = (&local.floor, None);
    while !matches!(floor.level(), Level::Any) {
        let longest = longest_log(&local, &network).await;
        let own = local.raft.metrics().borrow_watched().last_log_index;
        let is_behind = own < longest.map(|log_id| log_id.index);
        let has_leader =
            local.leads() || !local.progress.is_stalled(Instant::now().into(), network.timeout);
        behind_since = is_behind.then(|| behind_since.unwrap_or_else(Instant::now));
        if has_leader && !is_behind || behind_since.is_some_and(|at| at.elapsed() >= HOLD_MAX) {
            floor.set(Level::Any);
        } else {
            floor.set(Level::AtLeast(longest));
            sleep(ASK_EVERY).await;
        }
    }
    std::future::pending().await
}

/// Returns a request in term 0. Every voter refuses it, and tells the end of its log.
pub(super) fn hopeless(candidate: RaftId) -> VoteRequest<TypeConfig> {
    VoteRequest::new(Vote::new(0, candidate), None)
}

async fn longest_log<M: ControlMachine>(local: &Local<M>, network: &Network) -> Option<LogId> {
    let membership = local.raft.metrics().borrow_watched().membership_config.clone();
    let others = membership.voter_ids().filter(|voter| *voter != network.me);
    let others: Vec<(RaftId, RaftNode)> =
        others.filter_map(|id| Some((id, membership.get_node(&id)?.clone()))).collect();
    let mut asked = Vec::new();
    for (voter, node) in others {
        let mut peer = network.clone().new_client(voter, &node).await;
        let question = hopeless(network.me);
        let limit = RPCOption::new(network.timeout);
        asked.push(async move { peer.vote(question, limit).await.ok()?.last_log_id });
    }
    join_all(asked).await.into_iter().flatten().max()
}
