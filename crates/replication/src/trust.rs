//! Least trust in read replicas: a node accepts data from writers only.
//!
//! **Invariants.** A replica may request data and report its own progress. It cannot return data,
//! so a replica with transactions that every writer has lost can never converge.
//!
//! **Must not know:** how the transport identifies a peer, how a replica leaves the cluster.

use crate::{Frame, NodeId, Replication, Role};

impl<T> Frame<T> {
    /// Whether the frame offers or carries replicated data.
    pub(crate) fn is_data(&self) -> bool {
        match self {
            Self::Batch(_) | Self::Offer(_) | Self::Piece(_) | Self::Part(_) | Self::Kept(_) => {
                true
            }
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

    /// A writer accepts nothing from a node that it knows as removed. So once every writer has
    /// reported under this roster, the reports bound the transactions that any writer can get.
    pub(crate) fn check_stranded(&mut self) {
        if self.is_stranded || !self.is_replica(self.me) {
            return;
        }
        let writers = || self.origins.iter().filter(|writer| self.roster.has(**writer));
        let lacks = |writer: &NodeId, removed: &NodeId| {
            // A report from before the roster changed here omits the origins that were unknown.
            self.streams.get(writer).is_some_and(|stream| stream.is_newcomer.is_some())
                && self.progress.get(writer).is_some_and(|progress| {
                    progress.epoch == self.roster.epoch
                        && progress.received.get(removed) < self.log.applied().get(removed)
                })
        };
        let mut removed = self.origins.iter().filter(|writer| !self.roster.has(**writer));
        self.is_stranded = removed.any(|removed| writers().all(|writer| lacks(writer, removed)));
    }
}
