//! How a history is run on three nodes, and merged.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{Barrier, Dot, NodeId, meet};
use identity::{
    Caller, Claim, ClaimScope, Decision, Identity, NameKey, Page, Reply, console::link::Link,
};
use model::{Timestamp, UniqueId, fold};
use wire::transaction::Transaction;

use super::{
    decisions::{EXPIRE, HEAL, Previewed, SETTLE, is_decision},
    held::Held,
    plan::{Plan, Step},
    reencryption::{STEP, reencrypt},
    self_service::link_in,
    words::{Names, Naming, Word},
    world::{Attempt, BASE, BASE_BARRIER, BEFORE, World},
};
use crate::{doubt_model, history::BEGIN_SECS, parse::Call};

/// In a plan's setup, precedes an earlier feature level and the nodes that are still at it.
pub(crate) const LAGGING: &str = "Level";

/// An operation that its node accepted.
pub(crate) struct Operation {
    /// Its text, with its node.
    pub(crate) text: String,
    pub(crate) words: Vec<Word>,
    pub(crate) caller: Caller,
    /// The time of the call and all that is random in it.
    pub(crate) moment: u64,
    /// The operations, by bit, that its node had seen.
    pub(crate) seen: u64,
    /// Its transaction. The counter is 0 if it wrote nothing.
    pub(crate) dot: Dot,
    pub(crate) call: Call,
    pub(crate) reply: Reply,
    pub(crate) naming: Naming,
    /// The credential in the reply.
    pub(crate) held: Option<Held>,
    /// The operation that issued the caller's session.
    pub(crate) issuer: Option<usize>,
    /// True for a removal that found nothing.
    pub(crate) is_missed: bool,
}

impl Operation {
    /// Returns the operations, by bit, that precede it in every order.
    pub(crate) fn predecessors(&self) -> u64 {
        self.seen | self.issuer.map_or(0, |at| 1 << at)
    }

    /// Returns true if the two give one name to different entities of a kind.
    pub(crate) fn collides_with(&self, other: &Self) -> bool {
        let both = self.naming.given.as_ref().zip(other.naming.given.as_ref());
        both.is_some_and(|((one, name), (other, its))| {
            one != other && one.kind() == other.kind() && name == its
        })
    }

    /// Whether it gives somebody a name that is theirs.
    pub(crate) fn names(&self, holders: &Holders) -> bool {
        let given = self.naming.given.as_ref();
        given.is_some_and(|(id, name)| holders.contains(&(*id, fold(name).into())))
    }
}

/// Who has a name that others gave as well, with that.
pub(crate) type Holders = BTreeSet<(UniqueId, Box<str>)>;

/// A history that was run.
pub(crate) struct Race {
    /// What was there before.
    pub(crate) before: Identity,
    pub(crate) names: Names,
    /// Access keys and other credentials that were there before, by id.
    pub(crate) keys: Vec<String>,
    /// The sign-in links of the setup and of the operations.
    pub(crate) links: Vec<Link>,
    pub(crate) operations: Vec<Operation>,
    pub(super) previews: Vec<Previewed>,
    /// The transactions, in the orders in which the nodes applied them.
    pub(crate) logs: [Vec<Arc<Transaction>>; 3],
    /// What is agreed at the end.
    pub(crate) barrier: Barrier,
    pub(crate) merged: Identity,
    /// The same, without what was stable before the last exchange.
    pub(crate) collected: Identity,
    /// What all transactions wrote, each taken to have seen those made before it.
    pub(crate) last_writer: BTreeMap<Box<[u8]>, Option<crdt::Value>>,
}

impl Race {
    pub(super) fn has_conflicts(&self) -> bool {
        self.merged.conflict_counts().values().any(|count| *count > 0)
    }

    /// The merge once it is decided who has the names that several gave, and who those are; `None`
    /// if there are none.
    pub(crate) fn decided(&self) -> Option<(Identity, Holders)> {
        let (names, holders) = self.decisions()?;
        let mut identity = self.merged.clone();
        identity.set_names(names.into());
        (!holders.is_empty()).then_some((identity, holders))
    }

    /// Who has each name, and those that have one which several gave: who is listed first, or in
    /// half of the histories who comes first in another order.
    pub(crate) fn decisions(&self) -> Option<(identity::Names, Holders)> {
        let safe = self.merged.state().vector();
        let proposal = self.merged.propose_names(ClaimScope::Anybodys, safe)?;
        let mut live: BTreeMap<NameKey, Vec<Claim>> = BTreeMap::new();
        for (name, claim) in proposal.claims {
            live.entry(name).or_default().push(claim);
        }
        let others_first = self.others_first();
        let (mut names, mut holders) = (identity::Names::default(), Holders::new());
        for (name, mut lost) in live {
            if !self.operations.len().is_multiple_of(2) {
                lost.sort_by_key(|claim| others_first.iter().position(|dot| *dot == claim.dot));
            }
            let holder = lost.remove(0);
            if !lost.is_empty() {
                holders.insert((holder.id, name.fold.clone()));
            }
            names.decisions.insert(name, Decision { holder: Some(holder), lost });
        }
        Some((names, holders))
    }

    /// The operations in the order that respects what each had seen and has the last of them as
    /// early as that allows.
    fn others_first(&self) -> Vec<Dot> {
        let (mut done, mut order) = (0, Vec::new());
        let is_next = |done: u64, at: &usize| {
            done >> at & 1 == 0 && self.operations[*at].predecessors() & !done == 0
        };
        while let Some(at) = (0..self.operations.len()).rev().find(|at| is_next(done, at)) {
            done |= 1 << at;
            order.push(self.operations[at].dot);
        }
        order
    }
}

pub(super) struct Node {
    pub(super) identity: Identity,
    pub(super) log: Vec<Arc<Transaction>>,
    pub(super) seen: u64,
}

impl Node {
    /// Neighbours use different data keys, as two leaders in successive rotations could.
    fn reencrypt(&mut self, world: &World, at: u32) {
        let (origin, account) = (NodeId(BEFORE.0 + 1 + at), world.root.account);
        self.log.extend(reencrypt(world, &mut self.identity, origin, account, 2 + at % 2));
    }
}

impl World {
    /// Runs a plan on three nodes, and merges.
    pub(crate) fn race(&self, plan: &Plan) -> Race {
        let mut moment = BASE.len() as u64;
        let (before, names, mut links) = self.prepare(plan, &mut moment);
        let mut nodes = start(plan, &before);
        let mut last_writer = BTreeMap::new();
        let (mut operations, mut previews, mut number) = (Vec::new(), Vec::new(), BASE_BARRIER + 1);
        for step in &plan.steps {
            if let Step::Call(at, call) = step
                && call == STEP
            {
                nodes[*at].reencrypt(self, *at as u32);
                continue;
            }
            moment += 1;
            match step {
                Step::Pull(to, from) => pull(&mut nodes, *to, *from),
                Step::Call(_, call) if call == HEAL => heal(&mut nodes),
                Step::Call(_, call) if call == SETTLE => settle(&mut nodes, &mut number),
                Step::Call(_, call) if call == EXPIRE => self.age(&mut nodes, &mut number, moment),
                Step::Call(at, call) if is_decision(call) => {
                    previews.extend(self.decide(&mut nodes[*at], call, moment))
                }
                Step::Call(..) if operations.len() == self.operations_max => {}
                Step::Call(at, call) => {
                    let node = &mut nodes[*at];
                    let logged = node.log.len();
                    let done = self.operate((*at, node), (&operations, &links), call, moment);
                    let Some(operation) = done else {
                        continue;
                    };
                    let writes = node.log[logged..].iter().flat_map(|new| new.writes.clone());
                    last_writer.extend(writes.map(|write| (write.key, write.value)));
                    node.seen |= 1 << operations.len();
                    links.extend(link_in(&operation.reply));
                    operations.push(operation);
                }
            }
        }
        let joined = join(&nodes);
        let stable = meet(nodes.iter().map(|node| node.identity.state().vector()));
        heal(&mut nodes);
        let [a, b, c] = nodes;
        let all = [&a.identity, &b.identity, &c.identity, &joined];
        let is_modelled = doubt_model::assert_agrees(&before, &a.log, &all, plan);
        assert!(is_modelled || !previews.is_empty(), "too long: {plan}");
        self.assert_converged(plan, &a.identity, [&b.identity, &c.identity, &joined]);
        let logs = [a.log, b.log, c.log];
        for held in operations.iter().filter_map(|operation| operation.held.as_ref()) {
            held.assert_cache_ends_with_it(self, (&before, &logs[0]), plan);
        }
        let mut collected = b.identity;
        let cut = collected.state().vector().clone();
        let barrier = Barrier { number, stable, cut };
        collected.collect(&barrier).unwrap();
        let (keys, merged) = (self.made_keys.clone(), a.identity);
        Race {
            before,
            names,
            keys,
            links,
            operations,
            previews,
            logs,
            barrier,
            merged,
            collected,
            last_writer,
        }
    }

    /// Makes the step [`EXPIRE`].
    pub(super) fn age(&self, nodes: &mut [Node; 3], number: &mut u64, moment: u64) {
        settle(nodes, number);
        self.expire(&mut nodes[0], moment);
        settle(nodes, number);
    }

    fn assert_converged(&self, plan: &Plan, first: &Identity, others: [&Identity; 3]) {
        let conflicts = |identity: &Identity| {
            let listing = identity.conflicts(self.root.account, &Page::default());
            let shown = listing.items.into_iter().map(|conflict| format!("{conflict:?}"));
            let causes = identity.conflict_causes(None, &Page::default()).items.into_iter();
            Vec::from_iter(shown.chain(causes.map(|it| format!("{} {}", it.id, it.conflict_count))))
        };
        let (digest, listed) = (first.digest(), conflicts(first));
        for other in others {
            assert_eq!(digest, other.digest(), "the same is held and doubted: {plan}");
            assert_eq!(listed, conflicts(other), "read alike: {plan}");
        }
    }

    /// Makes the calls of a plan's setup, and skips those that are refused.
    fn prepare(&self, plan: &Plan, moment: &mut u64) -> (Identity, Names, Vec<Link>) {
        let (mut before, mut names, mut links) =
            (self.base.clone(), self.names.clone(), Vec::new());
        for call in plan.setup.iter().filter(|call| !call.starts_with(LAGGING)) {
            *moment += 1;
            let (caller, said) = self.caller(call);
            let words = self.words(&before, said);
            let reply = self.serial(&mut before, &mut names, (&caller, &words), *moment);
            links.extend(reply.iter().filter_map(link_in));
        }
        (before, names, links)
    }

    /// Makes a call at a node. Returns `None` if the node refuses it.
    pub(super) fn operate(
        &self,
        (at, node): (usize, &mut Node),
        (earlier, links): (&[Operation], &[Link]),
        text: &str,
        moment: u64,
    ) -> Option<Operation> {
        let Node { identity, log, seen } = node;
        let mut signers = earlier.iter().enumerate().filter_map(|(at, operation)| {
            let now = Timestamp::from_secs(BEGIN_SECS + moment);
            let held =
                operation.held.as_ref().filter(|it| it.ends().is_none_or(|end| now < end))?;
            Some((held.caller(self, identity)?, held.is_derived().then_some(at)))
        });
        let ((caller, issuer), said) = match text.split_once('!') {
            Some(("new", said)) => (signers.next_back()?, said),
            Some(("old", said)) => (signers.next()?, said),
            _ => {
                let (caller, said) = self.caller(text);
                ((caller, None), said)
            }
        };
        let said = &self.refer(identity, links, &self.learn_ids(earlier, said)?);
        let texts: Vec<String> = match said.strip_prefix("Undelete ") {
            Some(entities) => self.undelete_words(identity, entities),
            None => said.split(' ').map(str::to_owned).collect(),
        };
        let Attempt { call, writes, reply, held, action } =
            self.execute(identity, (&caller, &texts), moment).ok()?;
        let (words, naming) = (self.words(identity, said), Naming::of(identity, &writes));
        let mut dot = Dot::new(NodeId(at as u32 + 1), 0);
        if !writes.is_empty() {
            let action = match &call {
                _ if !action.is_empty() => &action,
                Call::Command(command) => command.action(),
                _ => &texts[0],
            };
            let transaction = self.transaction_of(identity, dot.actor, (&caller, action), writes);
            identity.apply(&transaction).unwrap();
            dot = transaction.dot;
            log.push(transaction);
        }
        let (text, seen) = (format!("{}:{text}", ["a", "b", "c"][at]), *seen);
        Some(Operation {
            text,
            words,
            caller,
            moment,
            seen,
            dot,
            call,
            reply,
            naming,
            held,
            issuer,
            is_missed: !action.is_empty(),
        })
    }
}

/// What the nodes hold together, as snapshots bring it.
fn join([a, b, c]: &[Node; 3]) -> Identity {
    let mut joined = b.identity.clone();
    for other in [c, a] {
        let identity = &other.identity;
        joined.join(identity.state().clone(), identity.keep().to_bytes()).unwrap();
    }
    joined
}

pub(super) fn heal(nodes: &mut [Node; 3]) {
    for (to, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
        pull(nodes, to, from);
    }
}

/// Heals, and collects the garbage of all transactions.
fn settle(nodes: &mut [Node; 3], number: &mut u64) {
    heal(nodes);
    for Node { identity, .. } in nodes {
        let all = identity.state().vector().clone();
        identity.collect(&Barrier { number: *number, stable: all.clone(), cut: all }).unwrap();
    }
    *number += 1;
}

/// Brings to a node what another holds.
fn pull(nodes: &mut [Node; 3], to: usize, from: usize) {
    let (log, seen) = (nodes[from].log.clone(), nodes[from].seen);
    let node = &mut nodes[to];
    for transaction in log {
        if node.identity.apply(&transaction).is_ok() {
            node.log.push(transaction);
        }
    }
    node.seen |= seen;
}

pub(super) fn start(plan: &Plan, before: &Identity) -> [Node; 3] {
    let lagging = plan.setup.iter().find_map(|call| call.strip_prefix(LAGGING));
    // Only these nodes record their issues. The serial orders judge sessions without records.
    [(1, 'a'), (2, 'b'), (3, 'c')].map(|(id, name)| {
        let mut identity = before.clone();
        if let Some(text) = lagging.filter(|text| text.contains(name)) {
            identity.set_feature_level(text[..1].parse().unwrap());
        }
        identity.set_node(NodeId(id));
        crate::cached_calls::attach(&mut identity);
        Node { identity, log: Vec::new(), seen: 0 }
    })
}
