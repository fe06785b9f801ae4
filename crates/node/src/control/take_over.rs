//! Records the incarnation that serves as a node, after a reboot or a move of its data.
//!
//! The earlier incarnation may still run, cut off. It gets a removed entry of its own, with the
//! node's lease, and then [departs](super::departure) like any removed node.
//!
//! **Invariants.** Of all copies of one incarnation's data, only one succeeds it.

use std::sync::Arc;

use crdt::NodeId;
use replication::Incarnation;
use wire::v1::{self, ControlRefusal, Predecessor};

use super::{Applied, ControlState, NodeState, Role, RosterEntry, done};
use crate::INCARNATION_LEVEL;

impl ControlState {
    /// Whether the cluster's feature level has incarnations.
    pub fn records_incarnations(&self) -> bool {
        self.feature_level() >= INCARNATION_LEVEL
    }

    /// Returns the incarnation that may serve as a node.
    pub fn incarnation_of(&self, node: NodeId) -> Incarnation {
        self.node(node).map(|entry| entry.incarnation).unwrap_or_default()
    }

    /// Returns the entry whose stop a process confirms when it stops serving as `node`. A
    /// superseded writer confirms none, because a replica may have writes that its successor lacks.
    pub fn entry_ended_by(&self, node: NodeId, incarnation: Incarnation) -> Option<NodeId> {
        if incarnation.is_superseded_by(self.incarnation_of(node)) {
            let is_it =
                |it: &&RosterEntry| (it.earlier_of, it.incarnation) == (Some(node), incarnation);
            let is_replica = self.node(node).is_none_or(|entry| entry.role == Role::Replica);
            return self.departing().find(is_it).filter(|_| is_replica).map(|entry| entry.node);
        }
        self.awaits_stop_of(node).then_some(node)
    }

    pub(super) fn take_over(&mut self, command: &v1::TakeOver) -> Applied {
        if !self.records_incarnations() {
            return Err(ControlRefusal::FeatureLevel);
        }
        let (node, incarnation) = (NodeId(command.node), Incarnation(command.incarnation));
        let earlier = self.node(node).filter(|entry| entry.state != NodeState::Removed);
        let earlier = earlier.cloned().ok_or(ControlRefusal::NodeUnknown)?;
        if earlier.incarnation == incarnation {
            return done();
        }
        if incarnation.is_superseded_by(earlier.incarnation)
            || !command.earlier.contains(&earlier.incarnation.0)
        {
            return Err(ControlRefusal::Superseded);
        }
        let next_node = self.next_node.checked_add(1).ok_or(ControlRefusal::Malformed)?;
        self.change(node, |entry| entry.incarnation = incarnation)?;
        let may_serve = match command.predecessor() {
            Predecessor::Unspecified => true,
            // A wait that outlasts one lease needs no guess.
            Predecessor::ProbablyEnded => self.lease(node).promised_ms > 0,
            Predecessor::Ended => false,
        };
        if may_serve && earlier.state == NodeState::Active {
            self.depart_as(self.next_node(), earlier);
            self.next_node = next_node;
        }
        done()
    }

    /// The entry has the role of a replica, because no transaction names it, so it can be pruned.
    fn depart_as(&mut self, id: NodeId, earlier: RosterEntry) {
        let terms = self.leases.get(&earlier.node).map(|it| (id, v1::Lease { node: id.0, ..*it }));
        Arc::make_mut(&mut self.leases).extend(terms);
        let entry = RosterEntry {
            node: id,
            epoch: self.epoch,
            role: Role::Replica,
            state: NodeState::Removed,
            certificate: format!("that of node {}", earlier.node),
            earlier_of: Some(earlier.node),
            ..earlier
        };
        Arc::make_mut(&mut self.roster).insert(id, entry);
        self.departing.insert(id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::departure::tests::cluster;

    const FIRST: Incarnation = Incarnation(0);

    fn take(
        state: &mut ControlState,
        from: Incarnation,
        random: u64,
        sign: Predecessor,
    ) -> Applied {
        let (incarnation, earlier) = (from.successor(random << 32).0, vec![from.0]);
        state.take_over(&v1::TakeOver { node: 1, incarnation, earlier, predecessor: sign.into() })
    }

    #[test]
    fn one_copy_succeeds_and_the_original_departs_until_it_reports_its_stop() {
        let mut state = cluster(INCARNATION_LEVEL);
        for _repeated in 0..2 {
            take(&mut state, FIRST, 1, Predecessor::Unspecified).unwrap();
        }
        let second = take(&mut state, FIRST, 2, Predecessor::Ended);
        assert_eq!(second, Err(ControlRefusal::Superseded));
        let cousin = take(&mut state, FIRST.successor(2 << 32), 3, Predecessor::Ended);
        assert_eq!(cousin, Err(ControlRefusal::Superseded));
        let serving: Vec<_> = state.may_still_serve().map(|it| (it.node, it.earlier_of)).collect();
        assert_eq!(serving, [(NodeId(2), Some(NodeId(1)))]);
        assert_eq!(ControlState::decode(&state.encode()).as_ref(), Ok(&state));
        assert_eq!(state.entry_ended_by(NodeId(1), FIRST), None, "it is a writer");
        state.change(NodeId(1), |entry| entry.role = Role::Replica).unwrap();
        assert_eq!(state.entry_ended_by(NodeId(1), FIRST.successor(2 << 32)), None);
        assert_eq!(state.entry_ended_by(NodeId(1), FIRST), Some(NodeId(2)));
    }

    #[test]
    fn a_reboot_leaves_no_entry_without_a_lease_and_needs_the_level() {
        let mut state = cluster(INCARNATION_LEVEL);
        take(&mut state, FIRST, 1, Predecessor::ProbablyEnded).unwrap();
        assert_eq!((state.departing().count(), state.next_node()), (0, NodeId(2)));
        let early = take(&mut cluster(INCARNATION_LEVEL - 1), FIRST, 1, Predecessor::Ended);
        assert_eq!(early, Err(ControlRefusal::FeatureLevel));
    }
}
