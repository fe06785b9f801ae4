//! Least trust in read replicas: a node accepts data from writers only.
//!
//! **Invariants.** A replica may request data and report its own progress. It cannot return data,
//! so a replica with transactions that every writer has lost can never converge.
//!
//! **Must not know:** how the transport identifies a peer, how a replica leaves the cluster.

use crdt::VersionVector;

use crate::{Frame, NodeId, Replication, Role};

impl<T> Frame<T> {
    /// Whether the frame offers, carries or judges replicated data.
    pub(crate) fn is_data(&self) -> bool {
        match self {
            Self::Batch(_)
            | Self::Slice(_)
            | Self::Offer(_)
            | Self::Piece(_)
            | Self::Part(_)
            | Self::Kept(_)
            | Self::Forked { .. } => true,
            Self::Hello(_)
            | Self::Subscribe(_)
            | Self::Heartbeat(_)
            | Self::Fetch(_)
            | Self::Compare(_)
            | Self::AskKept(_) => false,
        }
    }
}

impl<P> Replication<P> {
    /// Whether this replica holds a removed writer's transactions that no remaining writer has.
    /// Such a replica must stop serving and join as a new node.
    pub fn is_stranded(&self) -> bool {
        self.is_stranded
    }

    pub(crate) fn is_replica(&self, node: NodeId) -> bool {
        self.roster.members.get(&node).is_some_and(|member| member.role == Role::Replica)
    }

    pub(crate) fn check_stranded(&mut self) {
        if !self.is_stranded && self.is_replica(self.me) {
            self.is_stranded = self.lost_origin(self.log.applied()).is_some();
        }
    }

    /// Returns a removed writer of which `vector` covers transactions that no writer can get.
    ///
    /// A writer accepts nothing from a node that it knows as removed. So once every writer has
    /// reported under this roster, the reports bound the transactions that any writer can get.
    pub fn lost_origin(&self, vector: &VersionVector) -> Option<NodeId> {
        let writers = || self.origins.iter().filter(|writer| self.roster.has(**writer));
        let lacks = |writer: &NodeId, removed: &NodeId| {
            if *writer == self.me {
                return self.log.applied().get(removed) < vector.get(removed);
            }
            // A report from before the roster changed here omits the origins that were unknown.
            self.streams.get(writer).is_some_and(|stream| stream.is_newcomer.is_some())
                && self.progress.get(writer).is_some_and(|progress| {
                    (self.shared_epoch()..=self.roster.epoch).contains(&progress.epoch)
                        && progress.received.get(removed) < vector.get(removed)
                })
        };
        let mut removed = self.origins.iter().filter(|writer| !self.roster.has(**writer));
        removed.find(|removed| writers().all(|writer| lacks(writer, removed))).copied()
    }

    /// Returns the log positions of the transactions of `origin` after sequence number `after`.
    pub fn lsns_after(&self, origin: NodeId, after: u64) -> impl Iterator<Item = u64> {
        self.log.lsns_after(origin, after)
    }
}
