//! *Unshared* writes: those of a writer that only read replicas have. Its removal would lose them.
//!
//! **Invariants.** A writer applies a replica's copy only when an operator has approved it.

use crdt::{NodeId, VersionVector};
use model::Timestamp;
use wire::transaction::Transaction;

use crate::{Node, NodeState, Role, RosterEntry, TokenError, frame};

impl Node {
    /// Returns the replicas that report unshared writes of `writer`, each with their number. The
    /// last report of a removed replica counts too.
    pub fn unshared(&self, writer: NodeId) -> impl Iterator<Item = (&RosterEntry, u64)> {
        let shared = self.last_shared(writer);
        let replicas = self.control.roster().values().filter(|entry| entry.role == Role::Replica);
        let ahead = replicas.filter_map(move |entry| {
            let held = self.replication.progress_of(entry.node).durable.get(&writer);
            Some((entry, held.checked_sub(shared?)?))
        });
        ahead.filter(|(_, count)| *count > 0)
    }

    /// Returns the last sequence number of `writer` that another writer has, if there is another.
    pub fn last_shared(&self, writer: NodeId) -> Option<u64> {
        let others =
            self.control.present().filter(|it| it.role == Role::Writer && it.node != writer);
        others.map(|entry| self.replication.progress_of(entry.node).durable.get(&writer)).max()
    }

    /// Returns the time for which this node has run, if a serving replica has not reported yet.
    pub fn unreported_ms(&self, now: Timestamp) -> Option<u64> {
        let is_unreported = |entry: &RosterEntry| {
            (entry.role, entry.state) == (Role::Replica, NodeState::Active)
                && self.replication.progress_of(entry.node).epoch == 0
        };
        self.control.present().any(is_unreported).then(|| self.since_start_ms(now))
    }

    /// Returns true if this node has a stream to `peer`.
    pub fn is_connected(&self, peer: NodeId) -> bool {
        self.replication.peer_status(peer).connected
    }

    /// Returns the log positions of the transactions of `origin` after sequence number `after`.
    /// There are none if the log has dropped the first of them.
    pub fn lsns_after(&self, origin: NodeId, after: u64) -> impl Iterator<Item = u64> {
        self.replication.lsns_after(origin, after)
    }

    /// Checks that this node can still get the writes that a token covers.
    ///
    /// # Errors
    /// When some of them were lost with a removed writer.
    pub fn check_reachable(&self, token: &VersionVector) -> Result<(), TokenError> {
        self.replication.lost_origin(token).map_or(Ok(()), |node| Err(TokenError::Lost(node.0)))
    }

    pub(crate) fn resubmit(
        &mut self,
        now: Timestamp,
        transactions: Vec<Vec<u8>>,
    ) -> Vec<replication::Effect<Transaction>> {
        if self.may_take_over().is_err() {
            return Vec::new();
        }
        let items = transactions.into_iter().map_while(|bytes| frame::item(bytes).ok());
        self.replication.resubmit(now.ms(), items)
    }
}
