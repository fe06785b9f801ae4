//! An administrator's decisions about conflicts, as steps of a history.
//!
//! `Keep N`, `Reject N` and `Side1 N` to `Side3 N` decide on the Nth cause that the node lists, or
//! with `*` on all. The caller is the node's operator, unless the step names one.

use identity::{
    Caller, Command, Outcome, Page, execute,
    resolution::cause::{self, Decision, ResolveConflicts},
    undelete,
};
use model::{Credential, Timestamp};
use wire::v1;

use super::{
    nodes::Node,
    plan::{Plan, Rng, Step},
    world::{World, entropy},
};
use crate::history::{BEGIN_SECS, root};

/// The step in which every node receives all transactions.
pub(super) const HEAL: &str = "Heal -";
/// The same, and they become stable.
pub(super) const SETTLE: &str = "Settle -";
/// The same, and the leader then removes the bin's entries as it would a year later.
pub(super) const EXPIRE: &str = "Expire -";

/// A decision, with the calls that its preview listed.
pub(super) struct Previewed {
    pub(super) decision: Decision,
    /// The operations, by bit, that its node had seen.
    pub(super) seen: u64,
    pub(super) cause: v1::ConflictCause,
}

pub(super) fn is_decision(call: &str) -> bool {
    decision(call).is_some()
}

impl World {
    /// Previews and applies a decision as the server does. Returns the previews.
    pub(super) fn decide(&self, node: &mut Node, call: &str, moment: u64) -> Vec<Previewed> {
        let (decision, which) = decision(call).unwrap();
        let causes = node.identity.conflict_causes(None, &Page::default()).items;
        let chosen = which.parse().ok().and_then(|number: usize| number.checked_rem(causes.len()));
        let mut previews = Vec::new();
        for (_, listed) in (0..).zip(causes).filter(|(at, _)| chosen.is_none_or(|it| it == *at)) {
            let group = (listed.account_id.parse().unwrap(), listed.id.parse().unwrap());
            let operator = Caller { credential: Credential::Node(1), ..root(group.0) };
            let caller = if call.contains('!') { self.caller(call).0 } else { operator };
            let (previewed, logged) = (node.identity.state().vector().clone(), node.log.len());
            let (mut cause, mut open) = (None, usize::MAX);
            loop {
                let plan = cause::Plan::new(&node.identity, group, decision, &previewed);
                cause = cause.or(plan.cause());
                if plan.count() >= std::mem::replace(&mut open, plan.count()) {
                    break;
                }
                for batch in plan.batches() {
                    let command =
                        ResolveConflicts::new(group.1, decision, previewed.clone(), batch);
                    self.write(node, &caller, &Command::ResolveConflicts(command.into()), moment);
                }
            }
            let cause = cause.filter(|_| node.log.len() > logged);
            previews.extend(cause.map(|cause| Previewed { decision, seen: node.seen, cause }));
        }
        previews
    }

    /// Removes the bin's entries that are due in a year.
    pub(super) fn expire(&self, node: &mut Node, moment: u64) {
        let (account, then) = (self.root.account, Timestamp::from_secs(BEGIN_SECS + 365 * 86_400));
        let leader = Caller { credential: Credential::Node(1), ..root(account) };
        while let Some(entries) = undelete::expired(&node.identity, account, then) {
            let logged = node.log.len();
            self.write(node, &leader, &Command::ExpireDeletions(entries), moment);
            assert!(node.log.len() > logged, "the node refused the expiry");
        }
    }

    fn write(&self, node: &mut Node, caller: &Caller, command: &Command, moment: u64) {
        let Node { identity, log, .. } = node;
        let entropy = entropy(moment << 32 | log.len() as u64);
        let Ok(Outcome::Write { writes, .. }) =
            execute(identity, &self.ctx(caller, moment, &entropy), command)
        else {
            return;
        };
        if !writes.is_empty() {
            let (origin, call) = (identity.node().unwrap(), (caller, command.action()));
            log.push(self.transaction_of(identity, origin, call, writes));
            identity.apply(log.last().unwrap()).unwrap();
        }
    }
}

impl Plan {
    /// Adds decisions: in the middle of the partition, at two nodes, and after the heal.
    pub(super) fn with_decisions(mut self, seed: u64) -> Self {
        let mut rng = Rng(seed.rotate_left(32));
        let step = |rng: &mut Rng, node| {
            let word =
                rng.of(&["Keep", "Keep", "Keep", "Reject", "Reject", "Reject", "Side1", "Side2"]);
            let (by, which) = (rng.of(&["", "", "root!", "sub!"]), rng.of(&["*", "*", "0", "1"]));
            Step::Call(node, format!("{by}{word} {which}"))
        };
        for _ in 0..rng.below(4) {
            let (node, count) = (rng.below(3) as usize, self.steps.len());
            let at = count - rng.below(count as u64 * 2 / 3 + 1) as usize;
            let pull = Step::Pull(node, (node + 1 + rng.below(2) as usize) % 3);
            self.steps.splice(at..at, [pull, step(&mut rng, node)]);
        }
        let settle = if seed.is_multiple_of(3) { EXPIRE } else { SETTLE };
        for _ in 0..rng.below(3) {
            self.steps.push(Step::Call(0, rng.of(&[HEAL, settle]).to_owned()));
            for node in 0..=rng.below(2) as usize {
                self.steps.push(step(&mut rng, node));
            }
        }
        self
    }
}

fn decision(call: &str) -> Option<(Decision, &str)> {
    let (word, which) = call.rsplit('!').next()?.split_once(' ')?;
    let decision = match word {
        "Keep" => Decision::Keep,
        "Reject" => Decision::Reject,
        _ => Decision::Side(word.strip_prefix("Side")?.parse().ok()?),
    };
    Some((decision, which))
}
