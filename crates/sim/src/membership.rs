//! The control plane as the hosts reach it: it delivers their commands, and tells them its state.
//!
//! **Invariants.** Only a host that reaches more than half of the voting writers leads. Only the
//! hosts that reach the leader hear of a change, and the replicas that follow such a writer.
//!
//! **Must not know:** the rules. `node::Duties` chooses the commands, and `node::control` applies
//! them.

use crdt::NodeId;
use identity::ClaimScope;
use node::{ControlState, Input, Node, NodeState, Role, control::Views};

use crate::{
    direction::RaftLink,
    disk::Disk,
    network::index,
    plan::HOSTS_MAX,
    release::Release,
    world::{Event, World},
};

impl World {
    pub(crate) fn join(&mut self, role: Role, release: Release) {
        let Some(leader) = self.leader().filter(|_| self.hosts.len() < HOSTS_MAX) else { return };
        let Some(id) = self.authority.join(role, release) else { return };
        self.counts.joined += 1;
        self.add_host(id, role, release);
        if let Some(host) = self.hosts.last_mut() {
            host.is_newcomer = true;
        }
        self.tell_control(leader, self.authority.count() - 1);
    }

    pub(crate) fn remove(&mut self, at: usize) {
        let Some(leader) = self.leader().filter(|leader| *leader != at) else { return };
        self.counts.removed += 1;
        self.authority.remove(self.hosts[at].id);
        self.tell_control(leader, self.authority.count() - 1);
    }

    /// A machine is gone for good, unless the control plane would keep its node: what is down for
    /// ever and a member keeps the others from coming to rest.
    pub(crate) fn destroy(&mut self, at: usize) {
        self.remove(at);
        let entry = self.authority.newest().node(self.hosts[at].id);
        if entry.is_some_and(|entry| entry.state == NodeState::Removed) {
            self.crash(at, 0, 1);
            self.hosts[at].retired = true;
            self.hosts[at].disk = Disk::new();
        }
    }

    /// The writer that the control plane's majority would follow: it reaches more than half of the
    /// writers that vote.
    fn leader(&self) -> Option<usize> {
        let writers = self.authority.newest().writers().map(|entry| index(entry.node));
        let voters: Vec<usize> = writers.filter(|at| *at < self.hosts.len()).collect();
        voters.iter().copied().find(|leader| {
            let reached = voters.iter().filter(|voter| self.can_agree(*leader, **voter)).count();
            let host = &self.hosts[*leader];
            host.node.is_some() && host.raft_link != RaftLink::Lagging && reached > voters.len() / 2
        })
    }

    /// What a node has from the control plane: its newest state, and where it stands.
    pub(crate) fn sync(&mut self, at: usize) {
        let host = &self.hosts[at];
        let Some(node) = host.node.as_ref().filter(|_| !host.retired) else { return };
        self.counts.outdated += u64::from(node.is_outdated());
        let follows = |leader: &usize| self.can_agree(*leader, at);
        let leader = self.leader().filter(follows).filter(|_| host.raft_link != RaftLink::Lagging);
        if let Some(leader) = leader {
            let newest = self.authority.count() - 1;
            let own = self.authority.newest().node(self.hosts[at].id);
            let removed = own.is_some_and(|own| own.state == NodeState::Removed);
            // Raft stops sending to a member that it removes; whether the last entry came is luck.
            let host = &self.hosts[at];
            let is_in_raft = host.role == Role::Writer || host.raft_link != RaftLink::Network;
            if host.version < newest && is_in_raft && (!removed || self.rng.percent(10)) {
                self.tell_control(at, newest);
            }
            self.announce(at);
            self.propose_lease(at);
            self.leave_if_stranded(at);
            self.propose_names(at, ClaimScope::Of(self.hosts[at].id));
            if leader == at {
                self.set_profile();
                self.confirm_stops();
            }
            self.note_stops(at, leader);
            self.activate(at, leader);
            self.advance_barrier(at, leader);
            if leader == at && self.rng.percent(30) {
                self.propose_names(at, ClaimScope::Anybodys);
            }
        }
        self.follow_writers(at);
        let host = &mut self.hosts[at];
        host.is_newcomer &= host.node.as_ref().is_none_or(Node::is_newcomer);
        self.ask_standing(at);
        self.care_for_log(at);
    }

    /// As the server does: the cluster is told what this node runs, if the roster says something
    /// else. It may never hear what came of it.
    fn announce(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        let level = host.features().level;
        let own = host.node.as_ref().and_then(|node| node.control().node(host.id));
        if own.is_none_or(|own| own.feature_level == level && host.told_level == level) {
            return;
        }
        host.told_level = host.told_level.max(level);
        let is_known = self.authority.update(host.id, host.release);
        if self.rng.percent(50) {
            if is_known {
                self.hosts[at].told_level = level;
                self.handle(at, Input::LevelTold);
            }
            self.tell_control(at, self.authority.count() - 1);
        }
    }

    /// Removes a stranded replica, as the server does.
    fn leave_if_stranded(&mut self, at: usize) {
        let host = &self.hosts[at];
        let is_member = self.authority.newest().present().any(|entry| entry.node == host.id);
        if is_member && host.node.as_ref().is_some_and(Node::is_stranded) {
            self.counts.stranded += 1;
            self.authority.remove(host.id);
        }
    }

    /// Proposes a node's next lease terms. The proposal may arrive after a restart.
    fn propose_lease(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        let Some(lease) = host.node.as_ref().and_then(|node| host.duties.lease(node)) else {
            return;
        };
        if host.proposed_leases.last() != Some(&lease) {
            host.proposed_leases.push(lease);
        }
        if host.raft_link != RaftLink::Mute {
            let run = host.run;
            let after_ms = if self.rng.percent(20) { self.rng.below(3_000) } else { 1 };
            self.later(after_ms, Event::Lease { at, run, lease });
        }
    }

    /// Who does not know what the cluster uses is upgraded: it never serves again otherwise.
    pub(crate) fn upgrade_outdated(&mut self) {
        let level = self.authority.newest().feature_level();
        for at in 0..self.hosts.len() {
            if self.hosts[at].features().level < level {
                self.install(at, Release::Newer, 1);
            }
        }
    }

    /// A host starts anew with a release.
    pub(crate) fn install(&mut self, at: usize, release: Release, down_ms: u64) {
        self.counts.installed += u64::from(self.hosts[at].release != release);
        self.hosts[at].release = release;
        self.crash(at, down_ms, down_ms);
    }

    /// As the server does, once what it has read is durable. What a node proposes may be late, and
    /// come twice.
    fn propose_names(&mut self, at: usize, whose: ClaimScope) {
        let Some(node) = &self.hosts[at].node else { return };
        if node.applied_lsn() > node.durable_lsn() {
            return;
        }
        let Some(claim) = node.name_proposal(whose) else { return };
        let copies = if self.rng.percent(10) { 2 } else { 1 };
        for _ in 0..copies {
            let late = if self.rng.percent(20) { 5_000 } else { 100 };
            let after_ms = self.rng.below(late);
            self.later(after_ms, Event::Claim(claim.clone()));
        }
    }

    /// As the server does: whom there is no stream with is asked.
    fn ask_standing(&mut self, at: usize) {
        let (id, host) = (self.hosts[at].id, &self.hosts[at]);
        let says_removed = |member: usize| {
            let known =
                host.node.as_ref().and_then(|node| node.control().node(self.hosts[member].id));
            let writer = known.is_some_and(|entry| entry.role == Role::Writer);
            let theirs = self.hosts[member].node.as_ref().and_then(|node| node.control().node(id));
            let removed = theirs.is_some_and(|entry| entry.state == NodeState::Removed);
            writer && removed && !host.streams.contains_key(&member) && self.can_talk(at, member)
        };
        if let Some(by) = (0..self.hosts.len()).find(|member| says_removed(*member)) {
            let by = self.hosts[by].id;
            self.handle(at, Input::Removed { by });
        }
    }

    /// Records the stops that a node's own report or an operator confirms.
    fn confirm_stops(&mut self) {
        for host in self.hosts.iter().filter(|host| host.retired) {
            if self.authority.newest().awaits_stop_of(host.id) {
                self.authority.note_stopped(host.id);
            }
        }
    }

    fn note_stops(&mut self, at: usize, leader: usize) {
        let (leader, host) = (Some(self.hosts[leader].id), &mut self.hosts[at]);
        let Some(node) = &host.node else { return };
        for stop in host.duties.stops(self.now_ms, node, leader) {
            self.authority.note_stopped(NodeId(stop.node));
        }
    }

    fn activate(&mut self, at: usize, leader: usize) {
        let (leader, host) = (Some(self.hosts[leader].id), &mut self.hosts[at]);
        let clock = host.clock(self.now_ms);
        let Some(node) = &host.node else { return };
        let activations = host.duties.activations(clock, node, leader);
        for activation in &activations {
            self.authority.activate(NodeId(activation.node));
        }
        if !activations.is_empty() {
            self.tell_control(at, self.authority.count() - 1);
        }
    }

    pub(crate) fn advance_barrier(&mut self, at: usize, leader: usize) {
        let (leader, host) = (Some(self.hosts[leader].id), &mut self.hosts[at]);
        let Some(node) = &host.node else { return };
        let Some(advance) = host.duties.barrier(node, leader) else { return };
        self.counts.barriers += u64::from(self.authority.advance(advance));
        self.tell_control(at, self.authority.count() - 1);
    }

    /// Gives a replica its view of the newest state among the writers to which it has a stream.
    pub(crate) fn follow_writers(&mut self, at: usize) {
        let host = &self.hosts[at];
        let writers = host.streams.keys().filter(|writer| self.can_agree(at, **writer));
        let version = writers.map(|writer| self.hosts[*writer].version).max();
        if let Some(version) = version.filter(|version| *version >= host.version)
            && host.role == Role::Replica
            && host.raft_link != RaftLink::Lagging
        {
            self.tell_control(at, version);
        }
    }

    pub(crate) fn tell_control(&mut self, at: usize, version: usize) {
        let (now_ms, host) = (self.now_ms, &mut self.hosts[at]);
        let clock = host.clock(now_ms);
        let Some(node) = &host.node else { return };
        let (mut state, is_restart) =
            (self.authority.version(version), node.control().epoch() == 0);
        if host.role == Role::Replica {
            let (views, with_fleet) = (Views::new(&state, None), node.wants_fleet(clock));
            let Some(view) = views.of(host.id, with_fleet) else { return };
            let is_saved = |it: &&ControlState| {
                is_restart || it.is_same_view(&view) && (!with_fleet || it.epoch() == view.epoch())
            };
            match host.view.as_ref().filter(is_saved) {
                Some(saved) if is_restart => state = saved.clone(),
                Some(_) => return host.version = version,
                None => {
                    let update = views.update(host.view.as_ref(), &view);
                    let updated = host.view.take().unwrap_or_default().updated(&update);
                    assert_eq!(updated.as_ref(), Ok(&view), "an update gives the next view");
                    (host.view, state) = (Some(view.clone()), view);
                }
            }
        }
        host.version = version;
        let data_keys = if host.role == Role::Writer { vec![(1, [3; 32])] } else { Vec::new() };
        self.handle(at, Input::SharedControl { state: Box::new(state), data_keys });
    }
}
