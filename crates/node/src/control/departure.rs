//! The end of a node's entry: removed, then known to have stopped, then pruned.
//!
//! A node that is cut off does not learn of its removal. It is *departing* until it confirms its
//! stop, its lease has expired, or an operator vouches for it.
//!
//! **Invariants.** A departing node keeps its entry and its lease. A writer's entry is never
//! pruned, because its transactions and version vectors name it.

use std::{collections::BTreeSet, sync::Arc};

use crdt::NodeId;
use wire::v1;

use super::{Applied, ControlState, NodeState, Role, RosterEntry, done};

/// The most stopped replicas that stay listed until the leader prunes them.
const STOPPED_MAX: usize = 4;

impl ControlState {
    /// Returns true if the node was removed, also if its entry was pruned since. A replica's own
    /// view cannot tell that of other replicas.
    pub fn is_removed(&self, node: NodeId) -> bool {
        let is_assigned = (1..self.next_node).contains(&node.0) && !self.omits_replicas();
        self.node(node).map_or(is_assigned, |entry| entry.state == NodeState::Removed)
    }

    /// Returns the id of the next node that joins.
    pub fn next_node(&self) -> NodeId {
        NodeId(self.next_node)
    }

    /// Returns the removed nodes that are not known to have stopped.
    pub fn departing(&self) -> impl Iterator<Item = &RosterEntry> {
        self.departing.iter().filter_map(|node| self.node(*node)).chain(self.removed_in_upgrade())
    }

    /// Returns the departing nodes that have no lease.
    pub fn may_still_serve(&self) -> impl Iterator<Item = &RosterEntry> {
        self.departing().filter(|entry| self.lease(entry.node).promised_ms == 0)
    }

    /// Returns the command that prunes the replicas that have stopped by now, and all of today's
    /// cached replies. The leader proposes it once no proposer can still be retrying.
    pub fn pruning(&self) -> Option<v1::Prune> {
        let epoch = self.stopped().map(|entry| entry.epoch).max()?;
        let request_id = self.answers.newest().map(Vec::from).unwrap_or_default();
        Some(v1::Prune { epoch, request_id })
    }

    pub(crate) fn stopped(&self) -> impl Iterator<Item = &RosterEntry> {
        self.roster.values().filter(|entry| {
            (entry.role, entry.state) == (Role::Replica, NodeState::Removed)
                && !self.departing.contains(&entry.node)
                && self.tracks_stopped_replicas()
        })
    }

    /// Whether a removed node's stop can be recorded, and is not recorded yet.
    pub fn awaits_stop_of(&self, node: NodeId) -> bool {
        // A writer that was removed before the upgrade is not departing, but can block fencing.
        let is_writer = self.was_writer(node) && self.tracks_departure_of(node);
        self.departing.contains(&node)
            || is_writer && self.is_removed(node) && !self.stopped_writers.contains(&node)
    }

    pub(crate) fn stopped_writers(&self) -> &BTreeSet<NodeId> {
        &self.stopped_writers
    }

    pub(super) fn was_writer(&self, node: NodeId) -> bool {
        self.node(node).is_some_and(|entry| entry.role == Role::Writer)
    }

    pub(super) fn note_stopped(&mut self, node: NodeId) -> Applied {
        self.remove_node(&v1::RemoveNode { node: node.0, epoch: 0 })?;
        self.departing.remove(&node);
        if self.was_writer(node) {
            self.stopped_writers.insert(node);
        }
        Arc::make_mut(&mut self.leases).remove(&node);
        let mut epochs: Vec<u64> = self.stopped().map(|entry| entry.epoch).collect();
        epochs.sort_unstable();
        if let Some(epoch) = epochs.into_iter().rev().nth(STOPPED_MAX) {
            self.forget_stopped(epoch);
        }
        done()
    }

    pub(super) fn prune(&mut self, v1::Prune { epoch, request_id }: &v1::Prune) -> Applied {
        self.forget_stopped(*epoch);
        Arc::make_mut(&mut self.answers).forget_up_to(request_id);
        done()
    }

    fn forget_stopped(&mut self, epoch: u64) {
        let old = self.stopped().filter(|entry| entry.epoch <= epoch).map(|entry| entry.node);
        for node in old.collect::<Vec<_>>() {
            Arc::make_mut(&mut self.roster).remove(&node);
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use model::Timestamp;

    use wire::v1::{ControlRefusal, control_command::Command};

    use super::*;
    use crate::control::earlier_levels::{DEPARTURE_LEVEL, OUTAGE_LEVEL};
    use crate::{Node, control::tests::command};

    #[test]
    fn a_thousand_replicas_that_came_and_went_leave_only_larger_counters() {
        let mut state = cluster(DEPARTURE_LEVEL);
        let first = state.encode().len();
        for _ in 0..1000 {
            let node = join(&mut state);
            state.note_stopped(node).unwrap();
            assert!(state.roster.len() <= 1 + STOPPED_MAX);
        }
        state.prune(&state.pruning().unwrap()).unwrap();
        assert_eq!(state.encode().len(), first + 2);
        assert_eq!(
            [1, 2, 1001, 1002].map(|id| state.is_removed(NodeId(id))),
            [false, true, true, false]
        );
    }

    #[test]
    fn a_replica_that_may_serve_keeps_its_entry_and_its_lease() {
        let mut state = cluster(DEPARTURE_LEVEL);
        let unleased = join(&mut state);
        state.set_profile(Some(&v1::Profile { lease_ms: 900, ..Default::default() })).unwrap();
        let leased = join(&mut state);
        for node in [unleased, leased] {
            state.apply(&command(&format!("remove {node}")));
        }
        state.prune(&v1::Prune { epoch: u64::MAX, request_id: Vec::new() }).unwrap();
        assert!(state.departing().map(|entry| entry.node).eq([unleased, leased]));
        assert!(state.may_still_serve().map(|entry| entry.node).eq([unleased]));
        assert_eq!(state.lease(leased).promised_ms, 900);
        let note = Command::NoteStopped(v1::NoteStopped { node: 1 });
        assert_eq!(state.apply_once(Some(&note)), Err(ControlRefusal::Malformed));
        assert_eq!(ControlState::decode(&state.encode()), Ok(state));
    }

    #[test]
    fn a_node_skips_the_members_only_while_they_are_unchanged() {
        let mut state = cluster(DEPARTURE_LEVEL);
        let (first, second) = (join(&mut state), join(&mut state));
        let mut node = Node::new(NodeId(1), state.cluster_id().to_owned(), Role::Writer);
        let mut tell = |state: &ControlState| {
            let is_shared = state.shares_members_with(node.control());
            node.control_state(Timestamp::default(), state.clone(), Vec::new());
            let roster = node.replication.roster();
            (is_shared, roster.present().count(), roster.members.len())
        };
        assert_eq!(tell(&state), (false, 3, 3));
        state.apply(&command(&format!("barrier {} 1.1 1.1", state.epoch())));
        state.apply(&command("account 7"));
        assert_eq!(tell(&state), (true, 3, 3));
        state.apply(&command(&format!("remove {first}")));
        assert_eq!(tell(&state), (false, 2, 3));
        state.note_stopped(first).unwrap();
        assert_eq!(tell(&state), (false, 2, 3));
        // The node misses the state in which the second replica is removed but still listed.
        state.note_stopped(second).unwrap();
        state.prune(&state.pruning().unwrap()).unwrap();
        assert_eq!(tell(&state), (false, 1, 2));
        assert_eq!(tell(&state), (true, 1, 1));
    }

    #[test]
    fn level_2_stores_nothing_that_its_nodes_do_not_know() {
        let mut state = cluster(2);
        let node = join(&mut state);
        state.apply(&command(&format!("remove {node}")));
        assert!(state.departing.is_empty() && state.pruning().is_none());
        let commands = [
            Command::NoteStopped(v1::NoteStopped { node: node.0 }),
            Command::Prune(v1::Prune::default()),
            Command::SetProfile(v1::SetProfile::default()),
        ];
        let replies = commands.map(|command| state.apply_once(Some(&command)));
        assert!(replies.iter().all(|reply| *reply == Err(ControlRefusal::Malformed)));
    }

    #[test]
    fn a_removed_writer_may_serve_until_its_stop_is_recorded() {
        for level in [DEPARTURE_LEVEL, OUTAGE_LEVEL] {
            let mut state = cluster(level);
            let writer = join_as(&mut state, "writer");
            state.apply(&command(&format!("remove {writer}")));
            assert_eq!(state.may_still_serve().count(), 1);
            assert_eq!(state.departing.is_empty(), level < OUTAGE_LEVEL);
            state.apply(&command(&format!("update 1 host0:1 {OUTAGE_LEVEL}")));
            assert_eq!(state.may_still_serve().count(), 1);
            state.note_stopped(writer).unwrap();
            assert!(!state.awaits_stop_of(writer) && state.node(writer).is_some());
            assert_eq!(ControlState::decode(&state.encode()), Ok(state));
        }
    }

    #[test]
    fn under_a_deadline_for_all_a_majority_catches_up_between_two_changes_of_the_writers() {
        let mut state = cluster(OUTAGE_LEVEL);
        let profile = v1::Profile { lease_ms: 900, deadline_for_all: true, ..Default::default() };
        let set = Command::SetProfile(v1::SetProfile { profile: Some(profile.clone()) });
        assert!(cluster(DEPARTURE_LEVEL).apply_once(Some(&set)).is_err());
        state.set_profile(Some(&profile)).unwrap();
        let second = join_as(&mut state, "writer");
        assert!(state.lease(second).promised_majority);
        let removal = v1::RemoveNode { node: second.0, epoch: 0 };
        for node in [1, 2] {
            assert_eq!(state.remove_node(&removal), Err(ControlRefusal::RosterChanged));
            let (epoch, synced_epoch) = (state.epoch(), state.writers_epoch());
            let terms = v1::Lease { node, epoch, synced_epoch, ..state.lease(NodeId(node)) };
            state.set_lease(&terms).unwrap();
        }
        state.remove_node(&removal).unwrap();
        assert_eq!((state.departing().count(), state.may_still_serve().count()), (1, 0));
    }

    pub(in crate::control) fn cluster(level: u32) -> ControlState {
        let mut state = ControlState::default();
        state.apply(&command("init c"));
        state.apply(&command(&format!("update 1 host0:1 {level}")));
        state
    }

    fn join(state: &mut ControlState) -> NodeId {
        join_as(state, "replica")
    }

    fn join_as(state: &mut ControlState, role: &str) -> NodeId {
        let (node, token) = (state.next_node(), format!("token a {role} 100"));
        let add = format!("add a {} {role} 1 {OUTAGE_LEVEL}", 1 + node.0 % 9);
        for (step, line) in [&token, &add, &format!("activate {node}")].iter().enumerate() {
            let request_id = format!("{:015}{step}", node.0).into();
            state.apply(&v1::ControlCommand { request_id, ..command(line) });
        }
        node
    }
}
