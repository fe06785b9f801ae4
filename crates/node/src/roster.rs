//! What replication is told of the members.

use std::collections::BTreeMap;

use crdt::NodeId;
use replication::{
    Incarnation, Incarnations, Lease, Leases, Member, MemberState, Renewals, Roster,
};

use crate::control::{ControlState, NodeState, Role};

/// A member of `before` that is already pruned appears as removed once, which closes its streams.
pub(crate) fn roster(control: &ControlState, before: &ControlState) -> Roster {
    let pruned = before
        .present()
        .filter(|it| control.node(it.node).is_none() && control.is_removed(it.node));
    let members: BTreeMap<NodeId, Member> = control
        .roster()
        .values()
        .chain(pruned)
        .map(|entry| {
            let role = match entry.role {
                Role::Writer => replication::Role::Writer,
                Role::Replica => replication::Role::Replica,
            };
            let state = match entry.state {
                _ if control.is_removed(entry.node) => MemberState::Removed,
                NodeState::Joining => MemberState::Joining,
                NodeState::Active => MemberState::Active,
                NodeState::Removed => MemberState::Removed,
            };
            (entry.node, Member { role, state, region: entry.region.clone() })
        })
        .collect();
    Roster { epoch: control.epoch(), members }
}

pub(crate) fn leases(control: &ControlState) -> Leases {
    let terms = control.present().chain(control.departing()).map(|entry| control.lease(entry.node));
    let replicas = terms.filter(|terms| terms.promised_ms > 0).map(|terms| {
        (NodeId(terms.node), Lease { duration_ms: terms.promised_ms, epoch: terms.epoch })
    });
    let writers = control.roster().values().filter(|entry| entry.role == Role::Writer);
    let writers = writers.filter(|entry| !control.stopped_writers().contains(&entry.node));
    let writer_epochs = writers.map(|entry| (entry.node, entry.epoch)).collect();
    Leases { replicas: replicas.collect(), writer_epochs }
}

pub(crate) fn renewals(control: &ControlState, me: NodeId) -> Renewals {
    let mut renewals = Renewals::default();
    renewals.writers_epoch = control.writers_epoch();
    renewals.enforces_majority = control.lease(me).enforced_majority;
    let is_writer = |node| control.node(node).is_some_and(|entry| entry.role == Role::Writer);
    let writers = control.departing().filter(|it| is_writer(it.earlier_of.unwrap_or(it.node)));
    renewals.departing_writers = writers.map(|entry| (entry.node, entry.epoch)).collect();
    renewals.unleased_departing = control.may_still_serve().map(|entry| entry.node).collect();
    for entry in control.present().chain(control.departing()) {
        let terms = control.lease(entry.node);
        renewals.by_majority.extend(terms.promised_majority.then_some(entry.node));
        renewals.static_replicas.extend(terms.is_static.then_some(entry.node));
    }
    renewals
}

pub(crate) fn incarnations(control: &ControlState, own: Incarnation) -> Incarnations {
    let all = control.roster().values().map(|entry| (entry.node, entry.incarnation));
    let later = all.filter(|(_, incarnation)| *incarnation != Incarnation::default());
    let earlier = control.departing().filter_map(|entry| Some((entry.node, entry.earlier_of?)));
    let recorded = control.records_incarnations().then(|| later.collect());
    Incarnations { own, recorded, earlier: earlier.collect() }
}
