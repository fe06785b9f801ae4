//! What a node knows of the others.
//!
//! **Must not know:** who asks.

use std::collections::BTreeSet;

use crdt::{NodeId, VersionVector};
use model::{AccountId, Timestamp, UniqueId};
use replication::{DigestState, Obstacle, SILENCE_MS_MAX, Scope};

use crate::{Node, NodeState, Role, control::RosterEntry};

/// Who lacks so many transactions that a member has is catching up.
const CATCHING_UP_FROM: u64 = 1_000;

/// A member as this node sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeStatus {
    /// Its entry.
    pub entry: RosterEntry,
    /// Whether a stream to it is open.
    pub connected: bool,
    /// What it is known to answer from.
    pub visible: VersionVector,
    /// What is known to be on its disk.
    pub durable: VersionVector,
    /// Milliseconds since anything was heard of it, directly or by relay; since this node's start
    /// if nothing was.
    pub heard_ms: u64,
    /// Durable transactions of this node that it is not known to answer from.
    pub lag: u64,
    /// Whether its state was found equal to this node's.
    pub digest: DigestState,
}

impl Node {
    /// Why a scope names a region or a node that is not there, if this node can tell.
    pub fn nobody_in(&self, scope: &Scope) -> Option<String> {
        self.replication.nobody_in(scope)
    }

    /// Whether it lacks a thousand transactions or more that one writer has.
    pub fn is_catching_up(&self, now: Timestamp) -> bool {
        self.writers_status(now).iter().any(|member| {
            self.is_writer(member.entry.node)
                && crdt::lag(&member.durable, self.vector()) >= CATCHING_UP_FROM
        })
    }

    /// Whether only routine heartbeats have arrived for a while, each of them on time.
    pub fn is_quiet(&self, now: Timestamp) -> bool {
        self.replication.is_quiet(now.ms())
    }

    /// Whether the connected writers have answered an [`crate::Input::Survey`] sent after `since`.
    pub fn is_surveyed(&self, since: Timestamp) -> bool {
        self.replication.is_surveyed(since.ms())
    }

    /// Whether this node knows all current replicas. A replica learns them only on request.
    pub fn knows_fleet(&self) -> bool {
        self.replication.knows_fleet()
    }

    /// Whether a wait or a survey at this node has recently needed the other replicas.
    pub fn wants_fleet(&self, now: Timestamp) -> bool {
        self.replication.wants_fleet(now.ms())
    }

    /// Returns the least time between a replica's idle heartbeats, which grows with the fleet.
    pub fn fleet_pace_ms(&self) -> u64 {
        self.replication.fleet_news().pace_ms
    }

    /// Returns the number of replicas that fetch a snapshot from this node, and that wait to do so.
    pub fn snapshot_transfers(&self) -> (usize, usize) {
        self.replication.snapshot_transfers()
    }

    /// Returns all current and removed members, by id. A replica's view of other replicas is
    /// current only after a survey.
    pub fn status(&self, now: Timestamp) -> Vec<NodeStatus> {
        self.control.roster().values().map(|entry| self.status_of(entry, now)).collect()
    }

    /// As [`Self::status`], without the replicas.
    pub fn writers_status(&self, now: Timestamp) -> Vec<NodeStatus> {
        let writers = self.control.roster().values().filter(|entry| entry.role == Role::Writer);
        writers.map(|entry| self.status_of(entry, now)).collect()
    }

    /// Whether a member needs attention: it is joining, silent, several seconds behind, or has
    /// different data.
    pub fn is_lagging(&self, status: &NodeStatus) -> bool {
        match status.entry.state {
            NodeState::Removed => false,
            NodeState::Joining => true,
            NodeState::Active => {
                status.heard_ms > SILENCE_MS_MAX
                    || status.digest == DigestState::Different
                    || self.replication.lags(status.entry.node)
            }
        }
    }

    pub(crate) fn status_of(&self, entry: &RosterEntry, now: Timestamp) -> NodeStatus {
        let peer = self.replication.peer_status(entry.node);
        NodeStatus {
            entry: entry.clone(),
            connected: peer.connected,
            lag: crdt::lag(self.replication.durable(), &peer.progress.visible),
            visible: peer.progress.visible,
            durable: peer.progress.durable,
            heard_ms: self.heard_ms(entry.node, now),
            digest: peer.digest,
        }
    }

    /// Returns the other writers to which this node has a stream.
    pub fn connected_writers(&self) -> BTreeSet<NodeId> {
        let writers = self.control.present().filter(|entry| entry.role == Role::Writer);
        let others = writers.map(|entry| entry.node).filter(|node| *node != self.me);
        others.filter(|node| self.replication.peer_status(*node).connected).collect()
    }

    /// The other writers, joining ones included, in the order in which to turn to them: connected
    /// before not, of this region before another.
    pub fn other_writers(&self) -> Vec<&RosterEntry> {
        let is_other = |entry: &&RosterEntry| entry.role == Role::Writer && entry.node != self.me;
        let mut others: Vec<_> = self.control.present().filter(is_other).collect();
        let region = self.control.node(self.me).map(|entry| entry.region.as_str());
        others.sort_by_key(|entry| {
            let connected = self.replication.peer_status(entry.node).connected;
            let near = Some(entry.region.as_str()) == region;
            (!connected, !near, entry.node)
        });
        others
    }

    /// Whether this node has all that it knows any writer to have, and hears of each of them: what
    /// it does not find then, no writer wrote, but for what was written since they last told.
    pub fn is_level(&self) -> bool {
        let own = self.replication.durable();
        self.control.writers().filter(|entry| entry.node != self.me).all(|entry| {
            let peer = self.replication.peer_status(entry.node);
            let told = own.is_empty() || !peer.progress.durable.is_empty();
            // By a newer roster it may have what is of a writer that this node does not know.
            let known = peer.progress.epoch <= self.replication.roster().epoch;
            peer.connected && told && known && crdt::dominates(own, &peer.progress.durable)
        })
    }

    /// Whether a writer that was not removed is known to have all of this on its disk, so that it
    /// is not lost with the node that says so of itself.
    pub fn is_handed_over(&self, by: NodeId, acknowledged: &VersionVector) -> bool {
        let writers = self.control.present().filter(|entry| entry.role == Role::Writer);
        let mut others = writers.filter(|entry| entry.node != by);
        others.any(|entry| {
            crdt::dominates(&self.replication.progress_of(entry.node).durable, acknowledged)
        })
    }

    /// Whether a member is not known to have heard yet of the name that an entity has.
    pub fn is_new_at(&self, member: NodeId, account: AccountId, id: UniqueId) -> bool {
        self.identity.is_newer_than(&self.replication.progress_of(member).visible, account, id)
    }

    /// Sets the last time at which an earlier process of this node was level with every writer.
    pub fn set_last_contact(&mut self, at: Option<Timestamp>) {
        self.last_contact = at;
    }

    /// Returns the greatest [`Self::age_of`] among the writers. It is 0 at the only writer.
    pub fn staleness_ms(&self, now: Timestamp) -> u64 {
        let writers = || self.replication.active_writers();
        let ages = writers().filter(|writer| *writer != self.me).map(|it| self.age_of(it, now));
        let unknown = self.control.cluster_id().is_empty() || self.role == Role::Replica;
        let knows_no_writer = unknown && writers().next().is_none();
        ages.max().unwrap_or_else(|| if knows_no_writer { self.saved_age_ms(now) } else { 0 })
    }

    /// Returns the time since this node last had every write that another writer had.
    pub fn age_of(&self, writer: NodeId, now: Timestamp) -> u64 {
        let level = self.replication.level_ms(writer).map(Timestamp::from_ms);
        level.map_or_else(|| self.saved_age_ms(now), |level| now.since_ms(level))
    }

    /// Returns the writers behind which this node stays although it hears them, with the reasons.
    pub fn obstacles(&self, now: Timestamp) -> Vec<(NodeId, Obstacle)> {
        let writers = self.replication.active_writers();
        writers.filter_map(|it| Some((it, self.replication.obstacle(it, now.ms())?))).collect()
    }

    fn saved_age_ms(&self, now: Timestamp) -> u64 {
        self.since_start_ms(now).max(self.last_contact.map_or(0, |at| now.since_ms(at)))
    }

    fn heard_ms(&self, node: NodeId, now: Timestamp) -> u64 {
        if node == self.me {
            return 0;
        }
        match self.replication.heard_ms(node) {
            Some(heard) => now.since_ms(Timestamp::from_ms(heard)),
            None => self.since_start_ms(now),
        }
    }

    pub(crate) fn since_start_ms(&self, now: Timestamp) -> u64 {
        self.first_input.map_or(0, |first| now.since_ms(first))
    }
}
