//! A log that was cut off: this node's disk was put back to what it held once, or lost what it had
//! said to be written. By the time a peer is met there may be other transactions in the place of
//! those that peers have.
//!
//! **Invariants.** Nothing is sent on a stream before what the peer has of this node's own was
//! found to be what this node made.
//!
//! **Must not know:** what becomes of such a node.

use crate::{NodeId, Replication, Subscribe};

impl<P> Replication<P> {
    /// Whether what a subscriber has of this node's own is in this node's log, as far as that can
    /// be told.
    pub(crate) fn has_made(&self, subscribe: &Subscribe) -> bool {
        let newest = subscribe.have.dot(self.me);
        let hashes = self.log.hash(&newest).zip(subscribe.newest_hash);
        newest.counter <= self.log.applied().get(&self.me)
            && hashes.is_none_or(|(ours, theirs)| ours == theirs)
    }

    /// A peer tells of transactions of this node's that this node has not. A replica's word alone
    /// does not stop a writer for good: one that is broken, or broken into, would stop them all.
    pub(crate) fn cut_off_by(&mut self, peer: NodeId) {
        self.cut_off |= self.roster.is_origin(peer);
        if self.is_replica(peer) {
            self.tell_fork(peer);
        }
        self.refuse_peer(
            peer,
            "it reports transactions from this node that this node does not have: either this \
             node's log was cut off and it must join as a new node, or the peer is faulty",
        );
    }
}
