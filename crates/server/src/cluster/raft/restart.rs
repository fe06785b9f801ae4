//! Keeps a voter that started from an old copy of its disk from undoing committed entries.
//!
//! Such a voter has forgotten entries that it acknowledged, and cannot know that. So every voter
//! distrusts its log after a start, until it has caught up under a leader.
//!
//! **Invariants.** A restarted leader needs a new election: in its old term it could give other
//! entries the ids of those that it has lost. A restarted voter helps to elect no log that is
//! shorter than that of a voter that it reaches. An unreachable voter delays no election for longer
//! than one call, and a reachable one for at most [`HOLD_MAX`].

use std::{
    io,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use futures_util::future::join_all;
use openraft::{
    RaftNetwork as _, RaftNetworkFactory as _, Vote, network::RPCOption, raft::VoteRequest,
};
use store::StoreHandle;
use tokio::time::{Instant, sleep};

use super::{
    Local,
    disk::{Disk, set},
    log::VOTE,
    network::Network,
    types::{LogId, RaftId, RaftNode},
};

const ASK_EVERY: Duration = Duration::from_millis(200);
/// The voter with the longest log gets this long to win. It may be unable to reach a majority.
const HOLD_MAX: Duration = Duration::from_secs(30);

/// The shortest log that this voter helps to elect. The default admits any.
#[derive(Clone, Default)]
pub(crate) struct Floor(Arc<Mutex<Level>>);

#[derive(Clone, Copy, Default)]
enum Level {
    #[default]
    Any,
    /// The other voters have not answered yet.
    Unknown,
    AtLeast(Option<LogId>),
}

impl Floor {
    pub(super) fn admits(&self, last: Option<LogId>) -> bool {
        match self.level() {
            Level::Any => true,
            Level::Unknown => false,
            Level::AtLeast(floor) => last >= floor,
        }
    }

    fn level(&self) -> Level {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set(&self, level: Level) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = level;
    }
}

/// Call it before Raft starts. It does nothing unless this node is one of several voters.
pub(super) async fn distrust_log(
    store: StoreHandle,
    me: RaftId,
    voters: &[RaftId],
) -> io::Result<Floor> {
    let (floor, disk) = (Floor::default(), Disk::new(store));
    if voters.len() > 1 && voters.contains(&me) {
        floor.set(Level::Unknown);
        let vote: Option<Vote<RaftId>> = disk.value(VOTE).await?;
        if let Some(vote) = vote.filter(|it| it.committed && it.leader_id.voted_for() == Some(me)) {
            disk.commit(vec![set(VOTE, &Vote { committed: false, ..vote })?]).await?;
        }
    }
    Ok(floor)
}

/// Keeps the floor at the longest log of the reachable voters, until this node has caught up.
pub(super) async fn follow_voters(local: Local, network: Network) {
    let (floor, mut behind_since) = (&local.floor, None);
    while !matches!(floor.level(), Level::Any) {
        let longest = longest_log(&local, &network).await;
        let own = local.raft.metrics().borrow().last_log_index;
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
pub(super) fn hopeless(candidate: RaftId) -> VoteRequest<RaftId> {
    VoteRequest::new(Vote::new(0, candidate), None)
}

async fn longest_log(local: &Local, network: &Network) -> Option<LogId> {
    let membership = local.raft.metrics().borrow().membership_config.clone();
    let others = membership.voter_ids().filter(|voter| *voter != network.me);
    let others: Vec<(RaftId, RaftNode)> = others
        .filter_map(|id| Some((id, membership.membership().get_node(&id)?.clone())))
        .collect();
    let mut asked = Vec::new();
    for (voter, node) in others {
        let mut peer = network.clone().new_client(voter, &node).await;
        let question = hopeless(network.me);
        let limit = RPCOption::new(network.timeout);
        asked.push(async move { peer.vote(question, limit).await.ok()?.last_log_id });
    }
    join_all(asked).await.into_iter().flatten().max()
}
