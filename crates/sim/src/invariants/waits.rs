//! A wait never lies, and always ends (P5).
//!
//! **Invariants.** Judged is a yes by two rosters: the asked node's when it was asked, less those
//! of whom it has heard since that they were removed, and its newest. It may have waited for more,
//! never for fewer. A yes for what is stable is judged by what was made anywhere.
//!
//! **Must not know:** how a node learns what others have.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Dot, NodeId, VersionVector, covers, dominates};
use node::{NodeState, NodeWait, Role, RosterEntry, Scope, Stage, WaitOutcome};

use super::Invariant;
use crate::{
    fact::{Fact, View, Wait},
    host::Host,
};

#[derive(Default)]
pub(super) struct Waits {
    /// What each transaction depends on.
    made: BTreeMap<(NodeId, u64), VersionVector>,
}

impl Invariant for Waits {
    fn name(&self) -> &'static str {
        "a wait does not lie"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        if let Fact::Healed { waits } = fact
            && *waits > 0
        {
            return Err(format!("{waits} waits have not ended"));
        }
        if let Fact::Applied { at, transaction } = fact
            && view.hosts[*at].id == transaction.dot.actor
        {
            let Dot { actor, counter } = transaction.dot;
            self.made.insert((actor, counter), transaction.deps.clone());
        }
        let Fact::WaitEnded { wait, clock_ms, outcome } = fact else { return Ok(()) };
        match outcome {
            WaitOutcome::PropagatedWithFenced { .. } if wait.stage != Stage::Visible => {
                Err(format!("{wait:?} counted a fenced replica as a copy"))
            }
            WaitOutcome::Propagated | WaitOutcome::PropagatedWithFenced { .. } => {
                self.propagated(view, wait, outcome.fenced())
            }
            WaitOutcome::TimedOut { .. } if *clock_ms < wait.deadline_ms => {
                Err(format!("{wait:?} was given up too soon"))
            }
            WaitOutcome::TimedOut { missing } => {
                if missing.is_empty() || missing.iter().any(|node| node.reached) {
                    return Err(format!("{wait:?} ended without saying who is missing"));
                }
                Ok(())
            }
            WaitOutcome::Unsatisfiable { .. } if may_never_be(view, wait) => Ok(()),
            WaitOutcome::Unsatisfiable { reason } => Err(format!("{wait:?} could be: {reason}")),
        }
    }
}

/// Whether a wait's scope had nobody, or not all whom it names, or a member was removed since.
fn may_never_be(view: View<'_>, wait: &Wait) -> bool {
    let members = || wait.control.present();
    let lacks = match &wait.scope {
        Scope::All | Scope::Quorum | Scope::Regions => members().next().is_none(),
        Scope::Serving => !members().any(|entry| entry.state == NodeState::Active),
        Scope::Region(region) => !members().any(|entry| entry.region == *region),
        Scope::Nodes(nodes) => nodes.iter().any(|id| members().all(|entry| entry.node != *id)),
    };
    let is_removed = |entry: &RosterEntry| entry.state == NodeState::Removed;
    let is_news = |entry: &RosterEntry| !wait.control.node(entry.node).is_some_and(is_removed);
    lacks || view.control.roster().values().any(|entry| is_removed(entry) && is_news(entry))
}

impl Waits {
    fn propagated(&self, view: View<'_>, wait: &Wait, fenced: &[NodeWait]) -> Result<(), String> {
        let Some(node) = &view.hosts[wait.at].node else { return Ok(()) };
        let newest = node.control();
        let still =
            |id: NodeId| newest.node(id).is_some_and(|entry| entry.state != NodeState::Removed);
        let changed = newest.epoch() != wait.control.epoch();
        for control in [&wait.control, newest] {
            let members: Vec<_> = control.present().filter(|entry| still(entry.node)).collect();
            if let Some(missing) = self.missing(view, wait, &members, changed && control != newest)
                && !missing.iter().all(|id| fenced.iter().any(|node| node.node == *id))
            {
                return Err(format!("{wait:?} said yes for {missing:?}"));
            }
        }
        Ok(())
    }

    /// Who of these members should have been there, if enough were not. If some were removed
    /// meanwhile it is not known how many were needed of a quorum, or who it was in a region.
    fn missing(
        &self,
        view: View<'_>,
        wait: &Wait,
        members: &[&RosterEntry],
        in_part: bool,
    ) -> Option<Vec<NodeId>> {
        let of = |wanted: &dyn Fn(&RosterEntry) -> bool| -> Vec<NodeId> {
            members.iter().filter(|entry| wanted(entry)).map(|entry| entry.node).collect()
        };
        let absent = |nodes: Vec<NodeId>| -> Vec<NodeId> {
            nodes.into_iter().filter(|node| !self.is_there(view, *node, wait)).collect()
        };
        let serving = |entry: &RosterEntry| entry.state == NodeState::Active;
        let all = |nodes| Some(absent(nodes)).filter(|missing| !missing.is_empty());
        match &wait.scope {
            Scope::All => all(of(&|_| true)),
            Scope::Serving => all(of(&serving)),
            Scope::Region(region) => all(of(&|entry| entry.region == *region)),
            Scope::Nodes(nodes) => all(of(&|entry| nodes.contains(&entry.node))),
            Scope::Quorum => {
                let writers = of(&|entry| entry.role == Role::Writer);
                let allowed =
                    if in_part { writers.len() } else { writers.len() - (writers.len() / 2 + 1) };
                Some(absent(writers)).filter(|missing| missing.len() > allowed)
            }
            Scope::Regions if in_part => None,
            Scope::Regions => {
                let regions: BTreeSet<_> = members.iter().map(|entry| &entry.region).collect();
                regions.into_iter().find_map(|region| {
                    let here = of(&|entry| entry.region == *region && serving(entry));
                    let here =
                        if here.is_empty() { of(&|entry| entry.region == *region) } else { here };
                    let there = here.iter().any(|node| self.is_there(view, *node, wait));
                    (!there).then_some(here)
                })
            }
        }
    }

    fn is_there(&self, view: View<'_>, node: NodeId, wait: &Wait) -> bool {
        let Some(host) = view.hosts.iter().find(|host| host.id == node) else { return false };
        match wait.stage {
            // A crash may have lost since what was in memory only.
            Stage::Received => dominates(&host.received, &wait.token),
            Stage::Durable => dominates(&host.on_disk, &wait.token),
            Stage::Stable => {
                let agreed = dominates(&view.control.barrier().stable, &wait.token);
                agreed && dominates(&host.on_disk, &wait.token) && !self.may_race(view, host, wait)
            }
            Stage::Visible => {
                let answers = host.node.as_ref().map_or(&host.on_disk, |node| node.vector());
                dominates(&host.on_disk, &wait.token) && dominates(answers, &wait.token)
            }
        }
    }

    /// Whether something may still come to a host that is concurrent with what was waited for.
    fn may_race(&self, view: View<'_>, host: &Host, wait: &Wait) -> bool {
        self.made.iter().any(|((origin, counter), deps)| {
            let dot = Dot::new(*origin, *counter);
            let comes = || {
                view.present().any(|(_, other)| other.id == *origin)
                    && view.hosts.iter().any(|other| covers(&other.on_disk, &dot))
            };
            !covers(&host.on_disk, &dot) && !dominates(deps, &wait.token) && comes()
        })
    }
}
