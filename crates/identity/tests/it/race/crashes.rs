//! Nodes that crash, miss barriers and start from snapshots while a history's transactions arrive.

use std::sync::Arc;

use crdt::{Barrier, Dot, VersionVector, advance, meet};
use identity::Identity;
use wire::{
    snapshot::{self, Restored},
    transaction::Transaction,
};

use super::{
    nodes::Race,
    plan::{Plan, Rng, Step},
    world::BASE_BARRIER,
};

/// Barriers of a history.
const BARRIERS: u64 = 4;

/// Has one node delete an access key, and another note a use of it.
pub(crate) fn with_key_use(mut plan: Plan, rng: &mut Rng) -> Plan {
    let (user, key) = [("ann", "key1"), ("adm", "key2"), ("sub", "key3")][rng.below(3) as usize];
    let calls = [format!("DeleteAccessKey {user} {key}"), format!("node!NoteKeyUse {key} iam")];
    for (node, call) in calls.into_iter().enumerate() {
        let at = rng.below(plan.steps.len().min(4) as u64) as usize;
        plan.steps.insert(at, Step::Call(node, call));
    }
    plan
}

/// A node that applies a history's transactions as one of those did that made it.
struct Node<'a> {
    log: &'a [Arc<Transaction>],
    identity: Identity,
    /// How many transactions it has applied.
    applied: usize,
    /// Its last snapshot, with how many it has the effect of.
    copied: (Vec<u8>, usize),
    /// The place of the newest barrier that it has heard of.
    heard: usize,
}

impl Node<'_> {
    fn copy(&mut self) {
        let bytes = snapshot::encode(self.identity.state(), &self.identity.keep().to_bytes());
        self.copied = (bytes, self.applied);
    }

    /// It has its last snapshot and some of the log behind it.
    fn crash(&mut self, rng: &mut Rng) {
        let (bytes, copied) = &self.copied;
        let Restored { state, doubts, newest: _ } = snapshot::decode(bytes).unwrap();
        self.identity = Identity::restore(state, doubts).unwrap().in_place_of(&self.identity);
        self.applied = copied + rng.below((self.applied - copied) as u64 + 1) as usize;
        for transaction in &self.log[*copied..self.applied] {
            self.identity.apply(transaction).unwrap();
        }
        self.heard = 0;
    }
}

/// The barriers that can have been agreed on while a history was made, the last one after it.
fn barriers(race: &Race, rng: &mut Rng) -> Vec<Barrier> {
    let mut told = [0; 3];
    let mut barriers = vec![Barrier::default()];
    for number in 1..=BARRIERS {
        let vectors = [0, 1, 2].map(|node| {
            let log = &race.logs[node];
            let new = match number {
                BARRIERS => log.len() - told[node],
                _ => rng.below((log.len() - told[node]) as u64 + 1) as usize,
            };
            told[node] += new;
            with(race.before.state().vector(), log[..told[node]].iter().map(|t| t.dot))
        });
        let cut = vectors.iter().flat_map(|vector| vector.iter());
        let cut = cut.map(|dot| Dot::new(*dot.actor, dot.counter));
        let cut = with(&VersionVector::new(), cut);
        barriers.push(Barrier { number: BASE_BARRIER + number, stable: meet(&vectors), cut });
    }
    barriers
}

fn with(vector: &VersionVector, dots: impl Iterator<Item = Dot>) -> VersionVector {
    let mut vector = vector.clone();
    dots.for_each(|dot| advance(&mut vector, dot));
    vector
}

/// What each node holds in the end.
pub(crate) fn run(race: &Race, rng: &mut Rng) -> [Identity; 3] {
    let barriers = barriers(race, rng);
    [0, 1, 2].map(|node| {
        let mut node = Node {
            log: &race.logs[node],
            identity: race.before.clone(),
            applied: 0,
            copied: Default::default(),
            heard: 0,
        };
        node.copy();
        while node.applied < node.log.len() || node.heard < barriers.len() - 1 {
            match rng.below(16) {
                0 | 1 => node.copy(),
                2 => node.crash(rng),
                3..6 => {
                    let newer = node.heard + 1 + rng.below(2) as usize;
                    node.heard = newer.min(barriers.len() - 1);
                }
                _ => {
                    if let Some(transaction) = node.log.get(node.applied) {
                        node.identity.apply(transaction).unwrap();
                        node.applied += 1;
                    }
                }
            }
            let _may_come_later = node.identity.collect(&barriers[node.heard]);
        }
        node.identity
    })
}
