//! Derives the control state of a restored cluster from that of the original.
//!
//! **Invariants.** The cluster id stays: the organization id and the cluster's ARN derive from it,
//! so a new one would disable each `Deny` that names them. Accounts, data keys and name decisions
//! stay too. No earlier join token is valid. Every earlier member is removed, and is departing
//! without a lease until an operator confirms its stop: the old writers may go on renewing leases.
//!
//! **Must not know:** how the states were saved, how certificates are made.

use std::{collections::BTreeSet, sync::Arc};

use crdt::{NodeId, Summary, dominates};
use identity::FEATURE_LEVEL;
use thiserror::Error;
use wire::{transaction::encode_vector, v1};

use super::{ControlState, NodeState, RosterEntry};

/// Node ids left unused, because the original cluster may have assigned them after it was saved.
const SKIPPED_IDS_MIN: u32 = 500;
/// A restored cluster numbers its nodes from the start of such a block: 1001, 2001 and so on.
const ID_BLOCK: u32 = 1000;
/// The address of the entry that stands for the replicas which the restored data does not list.
const UNLISTED: &str = "every-unlisted-replica";

/// The parts of the control state that a restore replaces.
pub struct Replacement {
    /// The certificate of the new CA, DER.
    pub ca_certificate: Vec<u8>,
    /// The new CA's sealed private key.
    pub ca_key: v1::Sealed,
    /// The new MAC key for consistency tokens. Old tokens may cover writes that are lost.
    pub token_mac_key: [u8; 32],
    /// The only member, a writer. Its id is [`ControlState::restored_node`].
    pub first_node: v1::RosterEntry,
}

/// Why a saved state cannot become a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum RestoreError {
    /// This release could ignore restrictions in the data.
    #[error("the data needs feature level {0}, but this release supports {FEATURE_LEVEL}: upgrade")]
    FeatureLevel(u32),
    /// The data is older than the garbage-collection barrier.
    #[error("the data lacks writes that every member had: its node had not finished joining")]
    Incomplete,
    /// The data is newer than the membership.
    #[error("the data has writes from node {0}, which the control state does not list")]
    UnknownOrigin(NodeId),
    /// No node id is left.
    #[error("the cluster has used all node ids")]
    NodeIds,
    /// The control plane's rules refuse the first node.
    #[error("the restored node's membership entry is invalid")]
    FirstNode,
}

impl ControlState {
    /// Checks that this state and the replicated state `data` can be restored together, and
    /// returns the id of the restored node.
    ///
    /// # Errors
    /// When the two states do not fit each other or this release.
    pub fn restored_node(&self, data: &Summary) -> Result<NodeId, RestoreError> {
        if self.feature_level() > FEATURE_LEVEL {
            return Err(RestoreError::FeatureLevel(self.feature_level()));
        }
        if self.cluster_id.is_empty() || !dominates(&data.vector, &self.barrier.stable) {
            return Err(RestoreError::Incomplete);
        }
        if let Some(node) = data.vector.dots.keys().find(|node| !self.roster.contains_key(node)) {
            return Err(RestoreError::UnknownOrigin(*node));
        }
        let lowest = self.next_node.checked_add(SKIPPED_IDS_MIN);
        let node = lowest.and_then(|id| id.checked_next_multiple_of(ID_BLOCK)?.checked_add(1));
        node.map(NodeId).ok_or(RestoreError::NodeIds)
    }

    /// Returns the state of a cluster with one new writer, which holds `data`.
    ///
    /// # Errors
    /// As [`Self::restored_node`], or when the new writer's entry is invalid.
    pub fn restored(mut self, data: &Summary, new: Replacement) -> Result<Self, RestoreError> {
        let Replacement { ca_certificate, ca_key, token_mac_key, first_node } = new;
        let first_id = self.restored_node(data)?;
        self.stand_in_for_unlisted();
        self.next_node = first_id.0;
        let first_node = self.new_entry(&first_node, NodeState::Active);
        let first_node = first_node.map_err(|_| RestoreError::FirstNode)?;
        // A node that was joining may have begun to serve after the state was saved.
        let old: BTreeSet<_> = self.present().chain(self.departing()).map(|it| it.node).collect();
        let entries = Arc::make_mut(&mut self.roster).values_mut();
        for entry in entries.filter(|entry| old.contains(&entry.node)) {
            // INVARIANT: this epoch precedes every lease of the new cluster, so no wait takes a new
            // replica for the follower of an old writer.
            (entry.state, entry.epoch) = (NodeState::Removed, first_node.epoch);
            entry.certificate.clear();
        }
        self.cancel_next_kek();
        let ca_key = v1::Sealed { data_key: self.kek_generation(), ..ca_key };
        self.admit(first_node);
        (self.shared_epoch, self.viewer) = (self.epoch, None);
        (self.ca_certificate, self.ca_key) = (ca_certificate, Some(ca_key));
        self.key_ring.token_mac_key = token_mac_key.to_vec();
        self.ca_history = None;
        self.join_tokens.clear();
        self.admissions.clear();
        Arc::make_mut(&mut self.leases).clear();
        self.departing = old;
        self.answers = Arc::default();
        // A peer's snapshot can be ahead of Raft, and a state ignores barrier numbers it has seen.
        self.barrier.number = self.barrier.number.max(data.collected);
        // As after any removal, names and collection must stop waiting for writes that are lost.
        let barrier = v1::AdvanceBarrier {
            epoch: self.epoch,
            stable: Some(encode_vector(&self.barrier.stable)),
            cut: Some(encode_vector(&data.vector)),
        };
        self.advance_barrier(&barrier).map_err(|_| RestoreError::Incomplete)?;
        Ok(self)
    }

    /// Adds one entry for all the replicas that a replica's own view omits. That view does not even
    /// show whether there are any.
    fn stand_in_for_unlisted(&mut self) {
        if let Some(viewer) = self.viewer.and_then(|viewer| self.node(viewer)) {
            let node = self.next_node();
            let entry = RosterEntry {
                node,
                state: NodeState::Active,
                grpc_address: UNLISTED.to_owned(),
                aws_address: String::new(),
                ..viewer.clone()
            };
            Arc::make_mut(&mut self.roster).insert(node, entry);
        }
    }

    /// Lowers the stable vector to the data of replicas, which may have got the barrier first.
    /// Every write of a restored cluster depends on all of that data.
    pub fn limit_stable_to(&mut self, data: &crdt::VersionVector) {
        self.barrier.stable = crdt::meet(&[self.barrier.stable.clone(), data.clone()]);
    }

    /// Records an operator's word that no node from before a restore runs.
    pub fn confirm_old_stopped(&mut self) {
        let old = self.departing().filter(|entry| entry.predates_restore());
        for node in old.map(|entry| entry.node).collect::<Vec<_>>() {
            // A refusal leaves the node listed.
            let _refused = self.note_stopped(node);
        }
    }
}

impl RosterEntry {
    /// Whether the node belongs to a cluster of which this one is a restore. The restore deletes
    /// the fingerprints of such nodes, because the new CA has issued none of their certificates.
    pub fn predates_restore(&self) -> bool {
        self.certificate.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crdt::{Barrier, Dot, VersionVector};

    use super::*;

    #[test]
    fn names_and_collection_do_not_wait_for_lost_writes() {
        let restored = restore(original());
        assert_eq!(restored.barrier, Barrier { number: 5, stable: upto(5), cut: upto(7) });
        assert_eq!(restored.names.seen, upto(7));
        assert_eq!(restored.present().map(|entry| entry.node.0).collect::<Vec<_>>(), [1001]);
        assert_eq!(restored.restored_node(&data(upto(7))), Ok(NodeId(2001)));
        assert_eq!(ControlState::decode(&restored.encode()), Ok(restored));
    }

    #[test]
    fn old_members_may_serve_despite_their_leases_until_their_stop_is_confirmed() {
        let mut state = original();
        state.profile = Some(v1::Profile { lease_ms: 900, ..v1::Profile::default() });
        let replica = v1::RosterEntry { role: v1::Role::Replica.into(), ..writer("c") };
        state.admit(state.new_entry(&replica, NodeState::Joining).unwrap());
        let serving = |state: &ControlState| -> Vec<u32> {
            let old = state.may_still_serve().filter(|entry| entry.predates_restore());
            old.map(|entry| entry.node.0).collect()
        };
        let once = restore(state);
        assert_eq!(serving(&once), [1, 2]);
        let mut twice = restore(once);
        assert_eq!(serving(&twice), [1, 2, 1001]);
        twice.confirm_old_stopped();
        assert_eq!(twice.departing().count(), 0);
    }

    #[test]
    fn states_that_do_not_fit_are_refused() {
        let check = |state: ControlState, vector| state.restored_node(&data(vector)).unwrap_err();
        assert_eq!(check(original(), upto(4)), RestoreError::Incomplete);
        let unknown = [Dot::new(NodeId(1), 5), Dot::new(NodeId(2), 1)].into_iter().collect();
        assert_eq!(check(original(), unknown), RestoreError::UnknownOrigin(NodeId(2)));
        let newer = ControlState { feature_level: FEATURE_LEVEL + 1, ..original() };
        assert_eq!(check(newer, upto(5)), RestoreError::FeatureLevel(FEATURE_LEVEL + 1));
        let exhausted = ControlState { next_node: u32::MAX, ..original() };
        assert_eq!(check(exhausted, upto(5)), RestoreError::NodeIds);
    }

    fn restore(state: ControlState) -> ControlState {
        let digit = if state.next_node < 1000 { "b" } else { "d" };
        let new = Replacement {
            ca_certificate: vec![1],
            ca_key: v1::Sealed::default(),
            token_mac_key: [2; 32],
            first_node: v1::RosterEntry { feature_level: FEATURE_LEVEL, ..writer(digit) },
        };
        state.restored(&data(upto(7)), new).unwrap()
    }

    fn original() -> ControlState {
        let barrier = Barrier { number: 3, stable: upto(5), cut: upto(9) };
        let mut state = ControlState { cluster_id: "c".into(), barrier, ..ControlState::default() };
        state.admit(state.new_entry(&writer("a"), NodeState::Active).unwrap());
        Arc::make_mut(&mut state.names).seen = upto(9);
        state
    }

    fn writer(digit: &str) -> v1::RosterEntry {
        v1::RosterEntry {
            role: v1::Role::Writer.into(),
            grpc_address: "host:1".into(),
            certificate: digit.repeat(64),
            ..v1::RosterEntry::default()
        }
    }

    fn data(vector: VersionVector) -> Summary {
        Summary { vector, collected: 4, digest: [0; 16] }
    }

    fn upto(seq: u64) -> VersionVector {
        [Dot::new(NodeId(1), seq)].into_iter().collect()
    }
}
