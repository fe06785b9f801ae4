//! Waits: has everybody of a scope reached a token?
//!
//! **Rules for a roster that changes.** A wait is *settled* by the first roster that is no older
//! than any that this node has heard of: from then on it is about that roster's nodes. It
//! says yes only at such a roster, too, and only if the scope holds for both, the one that it was
//! settled by and the newest. Therefore
//! - who is *removed* during a wait stays in it: it counts if it is known to have been there; if
//!   the scope cannot be had without it the wait ends, as one that cannot be;
//! - a removed node belongs to every wait until its lease has expired or its stop is recorded;
//! - who *joins* during a wait, or begins to serve, belongs to it from then on;
//! - a quorum is one of the writers that were asked for, and one of those that there are.
//!
//! **Invariants.** A node counts as there only by its own word, relayed or not. None is skipped
//! silently. Every wait ends at its deadline.
//!
//! **Must not know:** what a token looks like, what the transactions are.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{VersionVector, dominates, lag};

use crate::{
    Effect, MemberState, NodeId, Progress, Replication, Scope, lease::Fencing, scope::Group,
};

/// Waits at a time, at most.
pub const WAITS_MAX: usize = 10_000;
/// The least time between two reports in which only numbers differ.
const REPORT_MS: u64 = 200;
/// How many waits are looked at for that at a time.
const REPORTS_MAX: usize = 16;
/// A wait for more nodes than this reports every [`REPORT_MS`], instead of at each arrival. A
/// report lists all nodes, so one per arrival would cost the square of their number.
const REPORT_EACH_MAX: usize = 16;

/// What a node must have done with the transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It has them in memory.
    Received,
    /// They are on its disk.
    Durable,
    /// Every answer of it takes them into account.
    Visible,
    /// All members agree that every one of them has them on its disk, and had them before it made
    /// whatever comes; and all that was made before is visible here. Nothing concurrent with them
    /// comes any more.
    Stable,
}

/// A wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitRequest {
    /// What must be reached.
    pub token: VersionVector,
    /// By whom.
    pub scope: Scope,
    /// How far.
    pub stage: Stage,
    /// When to give up, in milliseconds.
    pub deadline_ms: u64,
}

/// How a wait ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All of the scope are there.
    Propagated,
    /// Each node of the scope has the change, or refuses requests until it has it.
    PropagatedWithFenced {
        /// The nodes that are not known to have the change. Their leases have expired.
        fenced: Vec<NodeWait>,
    },
    /// The deadline passed.
    TimedOut {
        /// Who is not there, and why.
        missing: Vec<NodeWait>,
    },
    /// It cannot be.
    Unsatisfiable {
        /// Why.
        reason: String,
    },
}

impl Outcome {
    /// Whether the wait succeeded, with or without fenced nodes.
    pub fn is_success(&self) -> bool {
        matches!(self, Self::Propagated | Self::PropagatedWithFenced { .. })
    }

    /// Returns the nodes that a successful wait reports as fenced.
    pub fn fenced(&self) -> &[NodeWait] {
        if let Self::PropagatedWithFenced { fenced } = self { fenced } else { &[] }
    }
}

/// One node of a wait's scope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeWait {
    /// The node.
    pub node: NodeId,
    /// Whether it is there.
    pub reached: bool,
    /// How many transactions it is not known to have at the stage.
    pub lag: u64,
    /// Why it is not there; empty if it is.
    pub why: String,
}

impl Progress {
    fn at(&self, stage: Stage) -> &VersionVector {
        match stage {
            Stage::Received => &self.received,
            Stage::Durable => &self.durable,
            Stage::Visible | Stage::Stable => &self.visible,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Waits(BTreeMap<u64, Wait>);

#[derive(Debug)]
struct Wait {
    request: WaitRequest,
    /// Whom it is about, once this node's roster was seen to be the newest.
    settled: Option<Settled>,
    shown: Vec<NodeWait>,
    shown_ms: u64,
    looked_ms: u64,
    fencing: Fencing,
    /// The deadline, or the earlier time at which the lease of a missing node expires.
    due_ms: u64,
}

impl Wait {
    /// Whether the last report lists `node` as missing. Only its last entry may be out of order.
    fn is_missing(&self, node: NodeId) -> bool {
        let Some((last, sorted)) = self.shown.split_last() else { return false };
        let found = sorted.binary_search_by_key(&node, |shown| shown.node);
        let shown = found.ok().and_then(|at| sorted.get(at)).unwrap_or(last);
        shown.node == node && !shown.reached
    }
}

impl Waits {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Discards the timers, and has the next tick start them again.
    pub(crate) fn restart_fencing(&mut self) {
        for wait in self.0.values_mut() {
            (wait.fencing, wait.due_ms) = (Fencing::default(), 0);
        }
    }

    pub(crate) fn first_due_ms(&self) -> Option<u64> {
        self.0.values().map(|wait| wait.due_ms).min()
    }
}

#[derive(Debug)]
enum Settled {
    /// Nobody, or not everybody who was named, was a member.
    Never(String),
    Groups {
        /// Of the roster that settled it.
        first: Vec<Group>,
        /// Of the newest roster, which is of this epoch.
        newest: Vec<Group>,
        epoch: u64,
    },
}

enum Standing {
    There {
        fenced: Vec<NodeWait>,
    },
    NotYet {
        /// All of the scope.
        nodes: Vec<NodeWait>,
        /// Those who could still make it so.
        missing: Vec<NodeWait>,
    },
    Never(String),
}

impl<P> Replication<P> {
    /// Begins a wait; [`Effect::WaitOutcome`] ends it. A ticket in use is replaced.
    pub fn wait(&mut self, now_ms: u64, ticket: u64, request: WaitRequest) -> Vec<Effect<P>> {
        self.now_ms = now_ms;
        if self.waits.0.len() >= WAITS_MAX && !self.waits.0.contains_key(&ticket) {
            let reason = format!("{WAITS_MAX} waits are under way at this node");
            let outcome = Outcome::Unsatisfiable { reason };
            self.out.push(Effect::WaitOutcome { ticket, outcome });
            return self.take();
        }
        let fencing = self.first_fencing(&request);
        let wait = Wait {
            due_ms: request.deadline_ms,
            request,
            settled: None,
            fencing,
            shown: Vec::new(),
            shown_ms: now_ms,
            looked_ms: now_ms,
        };
        self.waits.0.insert(ticket, wait);
        self.check_wait(ticket);
        if !self.waits.is_empty() {
            self.pump_all();
            self.hurry_peers();
        }
        self.take()
    }

    /// Nobody wants to know any more.
    pub fn cancel_wait(&mut self, ticket: u64) {
        self.waits.0.remove(&ticket);
    }

    pub(crate) fn check_waits(&mut self) {
        for ticket in self.waits.0.keys().copied().collect::<Vec<_>>() {
            self.check_wait(ticket);
        }
    }

    /// Time has passed.
    pub(crate) fn check_due_waits(&mut self) {
        let now_ms = self.now_ms;
        let is_over = |wait: &Wait| now_ms >= wait.due_ms;
        let is_old = |wait: &Wait| now_ms.saturating_sub(wait.looked_ms) >= REPORT_MS;
        let waits = || self.waits.0.iter();
        let over = waits().filter(|(_, wait)| is_over(wait));
        let old = waits().filter(|(_, wait)| !is_over(wait) && is_old(wait)).take(REPORTS_MAX);
        for ticket in over.chain(old).map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
            self.check_wait(ticket);
        }
    }

    /// These have more than before. Only waits in which one of them was missing and is there are
    /// looked at: while a member is away there are as many waits as clients that ask for it, and
    /// every write changes what somebody has.
    pub(crate) fn check_waits_for(&mut self, nodes: &[NodeId]) {
        self.note_settled(nodes);
        if self.waits.is_empty() {
            return;
        }
        // Only a writer's progress starts a timer.
        let has_writer = nodes.iter().any(|node| self.roster.is_origin(*node));
        let can_fence = has_writer && self.can_fence();
        let starts_timer = |wait: &Wait| {
            can_fence && self.fencing_for(wait.fencing, &wait.request) != wait.fencing
        };
        let own = self.own_progress();
        let progress_of =
            |node: NodeId| if node == self.me { Some(&own) } else { self.progress.get(&node) };
        let came = |wait: &Wait| {
            let missing = || wait.shown.iter().filter(|shown| !shown.reached).map(|one| one.node);
            let is_there =
                |node| progress_of(node).is_some_and(|has| self.is_there(node, has, &wait.request));
            let is_large = wait.shown.len() > REPORT_EACH_MAX && wait.request.needs_every_node();
            nodes.iter().any(|node| wait.is_missing(*node) && is_there(*node))
                && (!is_large || missing().rev().all(is_there))
        };
        let came = self.waits.0.iter().filter(|(_, wait)| came(wait) || starts_timer(wait));
        for ticket in came.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
            self.check_wait(ticket);
        }
    }

    /// These have more than before, or there is a new barrier.
    pub(crate) fn note_settled(&mut self, nodes: &[NodeId]) {
        for node in nodes {
            let durable = self.log.durable();
            let known = self.progress.get(node).map(|progress| &progress.visible);
            let has = if *node == self.me { Some(durable) } else { known };
            if let Some(has) = has {
                self.settled.see(*node, has, &self.barrier);
            }
        }
    }

    fn is_there(&self, node: NodeId, has: &Progress, request: &WaitRequest) -> bool {
        let is_settled = || self.settled.at(node).is_some_and(|at| dominates(at, &request.token));
        dominates(has.at(request.stage), &request.token)
            && !self.is_replica_ahead(node, has)
            && (!request.needs_every_node() || self.incarnations.vouches(node, has))
            && (request.stage != Stage::Stable || is_settled())
    }

    /// Whether a replica reports a newer roster, which may add nodes to a scope. The report delays
    /// only the waits that need this replica.
    fn is_replica_ahead(&self, node: NodeId, has: &Progress) -> bool {
        has.epoch > self.roster.epoch && self.is_replica(node)
    }

    fn check_wait(&mut self, ticket: u64) {
        if self.waits.0.get(&ticket).is_some_and(|wait| self.needs_fleet(&wait.request)) {
            self.want_fleet();
        }
        self.settle(ticket);
        let timed = self.waits.0.get(&ticket).filter(|_| self.can_fence());
        let fencing = timed.map(|wait| self.fencing_for(wait.fencing, &wait.request));
        if let Some((wait, fencing)) = self.waits.0.get_mut(&ticket).zip(fencing) {
            wait.fencing = fencing;
        }
        let Some(wait) = self.waits.0.get(&ticket) else { return };
        let late = self.now_ms >= wait.request.deadline_ms;
        let outcome = match self.standing(wait) {
            Standing::There { fenced } if fenced.is_empty() => Outcome::Propagated,
            Standing::There { fenced } => Outcome::PropagatedWithFenced { fenced },
            Standing::Never(reason) => Outcome::Unsatisfiable { reason },
            Standing::NotYet { missing, .. } if late => Outcome::TimedOut { missing },
            Standing::NotYet { nodes, missing } => {
                let left =
                    missing.iter().filter_map(|node| self.fenced_in_ms(node.node, wait.fencing));
                let expiries = left.filter(|ms| *ms > 0).map(|ms| self.now_ms.saturating_add(ms));
                let due_ms = expiries.fold(wait.request.deadline_ms, u64::min);
                return self.report(ticket, nodes, due_ms);
            }
        };
        self.waits.0.remove(&ticket);
        self.out.push(Effect::WaitOutcome { ticket, outcome });
    }

    fn report(&mut self, ticket: u64, nodes: Vec<NodeWait>, due_ms: u64) {
        let now_ms = self.now_ms;
        let Some(wait) = self.waits.0.get_mut(&ticket) else { return };
        wait.looked_ms = now_ms;
        wait.due_ms = due_ms;
        let who = |nodes: &[NodeWait]| -> Vec<(NodeId, bool)> {
            nodes.iter().map(|node| (node.node, node.reached)).collect()
        };
        let due = now_ms.saturating_sub(wait.shown_ms) >= REPORT_MS && wait.shown != nodes;
        if due || who(&wait.shown) != who(&nodes) {
            wait.shown.clone_from(&nodes);
            wait.shown_ms = now_ms;
            self.out.push(Effect::WaitProgress { ticket, nodes });
        }
    }

    /// Settles whom a wait is about, unless somebody has told of a newer roster than this node's: a
    /// member that this node does not know yet must not be left out.
    fn settle(&mut self, ticket: u64) {
        if !self.waits.0.get(&ticket).is_some_and(|wait| self.knows_members(&wait.request)) {
            return;
        }
        let (roster, waits) = (&self.roster, &mut self.waits.0);
        let Some(Wait { request, settled, .. }) = waits.get_mut(&ticket) else { return };
        match settled {
            None => {
                *settled = Some(match request.scope.nobody(roster) {
                    Some(reason) => Settled::Never(reason),
                    None => {
                        let first = request.scope.groups(roster);
                        Settled::Groups { newest: first.clone(), first, epoch: roster.epoch }
                    }
                });
            }
            Some(Settled::Groups { newest, epoch, .. }) if *epoch != roster.epoch => {
                *newest = request.scope.groups(roster);
                *epoch = roster.epoch;
            }
            Some(Settled::Groups { .. } | Settled::Never(_)) => {}
        }
    }

    /// Whether the roster is the newest known one, and lists all nodes that a wait may need.
    fn knows_members(&self, request: &WaitRequest) -> bool {
        self.newer_roster().is_none() && (self.knows_fleet() || !self.needs_fleet(request))
    }

    /// Why a scope names a region or a node that is not there, if this node can tell: it has a
    /// roster, and has heard of no newer one.
    pub fn nobody_in(&self, scope: &Scope) -> Option<String> {
        let names = matches!(scope, Scope::Region(_) | Scope::Nodes(_));
        let knows = self.roster.has(self.me) && self.newer_roster().is_none() && self.knows_fleet();
        scope.nobody(&self.roster).filter(|_| names && knows)
    }

    /// Returns a peer that reported a newer roster, and that epoch. Replicas and removed nodes do
    /// not count, because one false report would block every wait.
    pub fn newer_roster(&self) -> Option<(NodeId, u64)> {
        let greeted = self.streams.iter().filter_map(|(peer, stream)| Some((*peer, stream.epoch?)));
        let writers = self.origins.iter().filter(|node| self.roster.has(**node));
        let relayed = writers.filter_map(|node| Some((*node, self.progress.get(node)?.epoch)));
        let newer = greeted.chain(relayed).filter(|(_, epoch)| *epoch > self.roster.epoch);
        newer.filter(|(node, _)| !self.is_replica(*node)).max_by_key(|(_, epoch)| *epoch)
    }

    fn standing(&self, wait: &Wait) -> Standing {
        let request = &wait.request;
        let (first, newest) = match &wait.settled {
            Some(Settled::Never(reason)) => return Standing::Never(reason.clone()),
            Some(Settled::Groups { first, newest, .. }) if self.knows_members(request) => {
                (first, newest)
            }
            Some(Settled::Groups { .. }) | None => return self.unsettled(request),
        };
        let departing = self.departing(request);
        let departing = Group { needed: departing.len(), nodes: departing };
        // No barrier waits for the replicas, and a stable change is on the disk of every member.
        let members = self.roster.present().take_while(|_| request.stage == Stage::Stable);
        let fleet: Vec<_> = members.map(|it| it.0).filter(|it| self.is_replica(*it)).collect();
        let fleet = Group { needed: fleet.len(), nodes: fleet };
        let groups = || first.iter().chain(newest).chain([&departing, &fleet]);
        let everybody: BTreeSet<NodeId> =
            groups().flat_map(|group| group.nodes.iter().copied()).collect();
        let nodes: Vec<_> = everybody.iter().map(|node| self.node_wait(*node, request)).collect();
        let is_fenced = |NodeWait { node, reached, .. }: &NodeWait| {
            let has_stopped = || request.accepts_fenced() && self.has_stopped(*node);
            let has_expired = || self.fenced_in_ms(*node, wait.fencing) == Some(0);
            !reached && (has_expired() || has_stopped() || self.has_lapsed(*node, request))
        };
        let reached: BTreeSet<NodeId> = nodes
            .iter()
            .filter(|node| node.reached || is_fenced(node))
            .map(|node| node.node)
            .collect();
        let mut awaited = BTreeSet::<NodeId>::new();
        for Group { nodes, needed } in groups() {
            let there = nodes.iter().filter(|node| reached.contains(node)).count();
            if there >= *needed {
                continue;
            }
            let absent = || nodes.iter().filter(|node| !reached.contains(node));
            let is_gone =
                |node: &&NodeId| !self.roster.has(**node) && !departing.nodes.contains(node);
            let gone: Vec<_> = absent().filter(is_gone).collect();
            if nodes.len() - gone.len() < *needed {
                let names: Vec<String> = gone.iter().map(|node| format!("node {node}")).collect();
                let before = match request.stage {
                    Stage::Received | Stage::Durable | Stage::Visible => "it had the change",
                    Stage::Stable => "the change was stable there",
                };
                return Standing::Never(format!("removed before {before}: {}", names.join(", ")));
            }
            awaited.extend(absent());
        }
        if awaited.is_empty() {
            return Standing::There { fenced: nodes.into_iter().filter(is_fenced).collect() };
        }
        let missing = nodes.iter().filter(|node| awaited.contains(&node.node)).cloned().collect();
        Standing::NotYet { nodes, missing }
    }

    /// What is told while this node's roster is not the newest: itself, as the one to wait for.
    fn unsettled(&self, request: &WaitRequest) -> Standing {
        let groups = request.scope.groups(&self.roster);
        let known: BTreeSet<NodeId> = groups.into_iter().flat_map(|group| group.nodes).collect();
        let known = known.into_iter().filter(|node| *node != self.me);
        let mut nodes: Vec<_> = known.map(|node| self.node_wait(node, request)).collect();
        let unlisted = || "no writer has sent it the list of the other replicas".to_owned();
        let why = self.newer_roster().map_or_else(unlisted, |(peer, epoch)| {
            format!(
                "its roster, of epoch {}, is older than node {peer}'s, of epoch {epoch}",
                self.roster.epoch
            )
        });
        nodes.push(NodeWait { node: self.me, reached: false, lag: 0, why });
        let missing = nodes.iter().filter(|node| !node.reached).cloned().collect();
        Standing::NotYet { nodes, missing }
    }

    fn node_wait(&self, node: NodeId, request: &WaitRequest) -> NodeWait {
        let mut progress = self.progress_of(node);
        if !self.roster.has(node) && progress.epoch > self.roster.epoch {
            // Whoever was removed has heard of no roster since.
            progress = Progress::default();
        }
        if self.is_there(node, &progress, request) {
            return NodeWait { node, reached: true, lag: 0, why: String::new() };
        }
        let is_agreed =
            request.stage == Stage::Stable && dominates(&self.barrier.stable, &request.token);
        let next = is_agreed.then(|| self.settled.next_cut(node)).flatten();
        let lag = lag(next.unwrap_or(&request.token), progress.at(request.stage));
        let mut why = match lag {
            _ if self.is_replica_ahead(node, &progress) => {
                "it reports a newer membership".to_owned()
            }
            0 if !self.incarnations.vouches(node, &progress) => {
                "its recorded incarnation has not reported".to_owned()
            }
            _ if let Some(later) = self.incarnations.earlier.get(&node) => {
                format!("it is an earlier process of node {later}{}", self.why_unfenced(node))
            }
            0 => "not yet agreed to be stable".to_owned(),
            _ => self.why_behind(node, lag),
        };
        if request.scope == Scope::Regions
            && let Some(member) = self.roster.members.get(&node)
        {
            why = format!("of region `{}`, {why}", member.region);
        }
        NodeWait { node, reached: false, lag, why }
    }

    fn why_behind(&self, node: NodeId, lag: u64) -> String {
        let joining = self
            .roster
            .members
            .get(&node)
            .is_some_and(|member| member.state == MemberState::Joining);
        let removed = self.roster.members.contains_key(&node) && !self.roster.has(node);
        // Replicas have no streams to each other.
        let link = if node == self.me || self.is_open(node) || !self.tracks(node) {
            String::new()
        } else {
            match self.links.get(&node).and_then(|link| link.down_since_ms) {
                Some(since) => {
                    format!(
                        "not connected for {} s, ",
                        self.now_ms.saturating_sub(since).div_ceil(1000)
                    )
                }
                None => "not connected since this node started, ".to_owned(),
            }
        };
        let joining = if joining { "joining, " } else { "" };
        let removed = if removed { "removed, " } else { "" };
        let noun = if lag == 1 { "transaction" } else { "transactions" };
        format!("{joining}{removed}{link}{lag} {noun} behind{}", self.why_unfenced(node))
    }
}
