//! The merge laws: for every small history, and at random for large ones.
//!
//! *Every* history: whatever each transaction had seen of those before it (with a cause goes what
//! that had seen), by whichever nodes, but for what only the nodes' numbers tell apart. There are
//! - all of three transactions, of which each writes or removes one of two keys, or both;
//! - all of four that write or remove one key.
//!
//! Of each, every order of delivery is looked at, and every two states that it can lead to.
#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test")]

use std::{collections::BTreeMap, sync::Arc};

use crdt::{
    ApplyError, Dot, FROZEN_SLOTS_MAX, NodeId, Restore, RestoreError, Sibling, Siblings, State,
    Summary, Transaction, VersionVector, Write, covers,
};
use crdts::{CmRDT as _, MVReg, mvreg::Op};

use crate::random::Random;

const KEYS: [&[u8]; 2] = [b"a", b"b"];

/// Transactions in an order in which they can have been made. Sets of them are bits.
#[derive(Clone, Default)]
struct History {
    made: Vec<Transaction<()>>,
    /// What each had seen.
    seen: Vec<u32>,
}

impl History {
    fn node(&self, at: usize) -> u32 {
        self.made[at].dot.actor.0
    }

    /// A set's members.
    fn of(&self, set: u32) -> impl Iterator<Item = &Transaction<()>> {
        let members = self.made.iter().enumerate();
        members.filter(move |(at, _)| set >> at & 1 == 1).map(|(_, transaction)| transaction)
    }

    /// Whether a set holds what its members had seen.
    fn is_closed(&self, set: u32) -> bool {
        self.seen.iter().enumerate().all(|(at, seen)| set >> at & 1 == 0 || seen & !set == 0)
    }

    /// With one more, which writes nothing yet.
    fn with(&self, node: u32, seen: u32) -> Self {
        let mut longer = self.clone();
        let deps: VersionVector = self.of(seen).map(|transaction| transaction.dot).collect();
        let dot = deps.inc(NodeId(node));
        longer.made.push(Transaction { dot, deps, meta: Arc::new(()), writes: Vec::new() });
        longer.seen.push(seen);
        longer
    }

    /// All with one more. Of two that come one after the other, and neither has seen the other, the
    /// lower node's comes first: the other order is the same history.
    fn longer(&self) -> Vec<Self> {
        let length = self.made.len();
        let last = length.checked_sub(1);
        let nodes = (0..length).map(|at| self.node(at)).max().unwrap_or_default() + 1;
        let mut longer = Vec::new();
        for node in 1..=nodes {
            let own =
                (0..length).filter(|at| self.node(*at) == node).fold(0, |set, at| set | 1 << at);
            let seen = (0..1 << length).filter(|seen| own & !seen == 0 && self.is_closed(*seen));
            let in_order =
                |seen: &u32| last.is_none_or(|at| seen >> at & 1 == 1 || self.node(at) < node);
            longer.extend(seen.filter(in_order).map(|seen| self.with(node, seen)));
        }
        longer
    }

    /// With one of the `3^(keys * length)` choices of what each writes to each key, if anything.
    fn writing(&self, keys: &[&[u8]], mut choice: u32) -> Self {
        let mut history = self.clone();
        for (value, transaction) in (0..).zip(&mut history.made) {
            for key in keys {
                let values = [None, Some(None), Some(Some([value].into()))];
                let value = values[choice as usize % 3].clone();
                transaction.writes.extend(value.map(|value| Write { key: (*key).into(), value }));
                choice /= 3;
            }
        }
        history
    }
}

/// All histories of so many transactions that write these keys.
fn histories(length: u32, keys: &[&[u8]]) -> impl Iterator<Item = History> {
    let mut all = vec![History::default()];
    for _ in 0..length {
        all = all.iter().flat_map(History::longer).collect();
    }
    let choices = 3_u32.pow(length * keys.len() as u32);
    let written = all
        .into_iter()
        .flat_map(move |history| (0..choices).map(move |choice| history.writing(keys, choice)));
    written.filter(|history| history.made.iter().all(|transaction| !transaction.writes.is_empty()))
}

fn small_histories() -> impl Iterator<Item = History> {
    histories(3, &KEYS).chain(histories(4, &KEYS[..1]))
}

fn after<'a>(transactions: impl IntoIterator<Item = &'a Transaction<()>>) -> State<()> {
    let mut state = State::default();
    transactions.into_iter().for_each(|transaction| state.apply(transaction).unwrap());
    state
}

#[track_caller]
fn assert_same(one: &State<()>, other: &State<()>) {
    assert_eq!(one.canonical_bytes(), other.canonical_bytes());
    assert_eq!(one.digest(), other.digest());
}

/// The state of each set of transactions that can have been applied. Each is reached from every
/// state before it by whatever can come last, and so in every order.
fn states(history: &History) -> BTreeMap<u32, State<()>> {
    let mut states = BTreeMap::from([(0, State::default())]);
    for set in (0..1 << history.made.len()).filter(|set| history.is_closed(*set)) {
        let mut state = states[&set].clone();
        for (at, transaction) in history.made.iter().enumerate() {
            if set >> at & 1 == 1 {
                let known = ApplyError::Duplicate(transaction.dot);
                assert_eq!(state.apply(transaction), Err(known));
            } else if history.seen[at] & !set != 0 {
                let early = ApplyError::Early(transaction.dot);
                assert_eq!(state.apply(transaction), Err(early));
            } else {
                let mut next = state.clone();
                next.apply(transaction).unwrap();
                assert_same(states.entry(set | 1 << at).or_insert_with(|| next.clone()), &next);
            }
        }
        // What was refused changed nothing.
        assert_same(&state, &states[&set]);
    }
    states
}

#[test]
fn every_order_of_delivery_gives_the_same_bytes_and_digest() {
    let count = small_histories().inspect(|history| _ = states(history)).count();
    assert_eq!(count, 16 * 8_usize.pow(3) + 142 * 2_usize.pow(4));
}

/// With this a join is commutative, associative and idempotent, as the union of sets is.
#[test]
fn joining_two_states_equals_applying_both_logs() {
    let check = |history: &History, is_chosen: fn(u32, u32) -> bool| {
        let states = states(history);
        let pairs = states.iter().flat_map(|left| states.iter().map(move |right| (left, right)));
        for ((left, state), (right, other)) in pairs.filter(|(l, r)| is_chosen(*l.0, *r.0)) {
            let mut joined = state.clone();
            joined.join(other.clone());
            assert_same(&joined, &states[&(left | right)]);
        }
    };
    // Most states have all that another has, or lack it: fewer histories are enough for those.
    histories(3, &KEYS[..1]).for_each(|history| check(&history, |_, _| true));
    let differ = |left: u32, right: u32| left & !right != 0 && right & !left != 0;
    small_histories().for_each(|history| check(&history, differ));
}

/// The oracle: the siblings that multi-value registers of `crdts` hold after the same writes.
fn registers<'a>(
    transactions: impl IntoIterator<Item = &'a Transaction<()>>,
) -> BTreeMap<Box<[u8]>, Siblings<()>> {
    let mut registers = BTreeMap::<_, MVReg<Sibling<()>, NodeId>>::new();
    for Transaction { dot, deps, meta, writes } in transactions {
        let mut clock = deps.clone();
        crdt::advance(&mut clock, *dot);
        for Write { key, value } in writes {
            let val = Sibling { dot: *dot, meta: Arc::clone(meta), value: value.clone() };
            registers.entry(key.clone()).or_default().apply(Op::Put { clock: clock.clone(), val });
        }
    }
    let siblings = |register: MVReg<_, _>| {
        let mut siblings: Siblings<()> = register.read().val;
        siblings.sort_by_key(|sibling| (sibling.dot.actor, sibling.dot.counter));
        siblings
    };
    registers.into_iter().map(|(key, register)| (key, siblings(register))).collect()
}

#[test]
fn siblings_are_those_of_a_multi_value_register() {
    for history in small_histories() {
        let state = after(&history.made);
        assert!(slots(&state).into_iter().eq(registers(&history.made)));
    }
}

/// Replicas write, exchange transactions in any order, and join each other's states.
#[test]
fn large_states_are_those_of_multi_value_registers_whether_applied_or_joined() {
    for seed in 1..=10 {
        let mut random = Random::new(seed);
        let mut log: Vec<Transaction<()>> = Vec::new();
        let mut replicas: [State<()>; 5] = Default::default();
        for _ in 0..1_000 {
            let at = random.below(5) as usize;
            match random.below(10) {
                0 => {
                    let other = replicas[random.below(5) as usize].clone();
                    replicas[at].join(other);
                }
                1..4 => log.push(write(&mut random, NodeId(at as u32), &mut replicas[at])),
                _ => {
                    // What is early, or known, is refused.
                    let from = random.below(log.len() as u64 + 1) as usize;
                    let some = log[from..].iter().filter(|_| random.below(4) > 0);
                    some.for_each(|transaction| _ = replicas[at].apply(transaction));
                }
            }
        }
        for state in &replicas {
            let applied = log.iter().filter(|transaction| covers(state.vector(), &transaction.dot));
            assert!(slots(state).into_iter().eq(registers(applied)));
        }
        let [first, others @ ..] = &mut replicas;
        log.iter().for_each(|transaction| _ = first.apply(transaction));
        for other in others {
            other.join(first.clone());
            assert_same(other, first);
        }
        assert!(slots(first).into_iter().eq(registers(&log)));
    }
}

/// A node's next transaction: up to three writes to some of 50 keys, perhaps to one twice.
fn write(random: &mut Random, node: NodeId, state: &mut State<()>) -> Transaction<()> {
    let writes = (0..random.below(4)).map(|_| Write {
        key: [random.below(50) as u8].into(),
        value: (random.below(4) > 0).then(|| [random.below(256) as u8].into()),
    });
    let deps = state.vector().clone();
    let dot = deps.inc(node);
    let transaction = Transaction { dot, deps, meta: Arc::new(()), writes: writes.collect() };
    state.apply(&transaction).unwrap();
    transaction
}

#[test]
fn a_transaction_is_early_until_what_other_nodes_did_before_it_is_there() {
    let transaction = |node: u32, deps: &[u32]| Transaction {
        dot: crdt::Dot::new(crdt::NodeId(node), 1),
        deps: deps.iter().map(|node| crdt::Dot::new(crdt::NodeId(*node), 1)).collect(),
        meta: std::sync::Arc::new(()),
        writes: Vec::new(),
    };
    let (cause, effect) = (transaction(1, &[]), transaction(2, &[1]));
    let mut state = State::default();
    assert_eq!(state.apply(&effect), Err(crdt::ApplyError::Early(effect.dot)));
    assert_eq!(state.apply(&cause), Ok(()));
    assert_eq!(state.apply(&effect), Ok(()));
}

type Slots = Vec<(Box<[u8]>, Siblings<()>)>;

fn restore(summary: Summary, slots: &Slots) -> Result<State<()>, RestoreError> {
    let mut restore = Restore::new(summary);
    slots.iter().try_for_each(|(key, siblings)| restore.slot(key, &mut siblings.clone()))?;
    restore.finish()
}

fn slots(state: &State<()>) -> Slots {
    state.range(&[]).map(|(key, siblings)| (key, siblings.to_vec())).collect()
}

#[test]
fn a_state_is_restored_from_its_slots_and_nothing_else_is() {
    let some = histories(2, &KEYS).chain(histories(3, &KEYS[..1]));
    for state in some.map(|history| after(&history.made)) {
        let (summary, slots) = (state.summary(), slots(&state));
        let restored = restore(summary.clone(), &slots).unwrap();
        assert_eq!(restored.canonical_bytes(), state.canonical_bytes());
        assert_eq!(restored.digest(), state.digest());
        let cut = slots[1..].to_vec();
        assert_eq!(restore(summary.clone(), &cut).unwrap_err(), RestoreError::Digest);
        let doubled = [slots.clone(), slots.clone()].concat();
        assert_eq!(restore(summary.clone(), &doubled).unwrap_err(), RestoreError::Order);
        let other = Summary { collected: 7, ..summary.clone() };
        assert_eq!(restore(other, &slots).unwrap().collected(), 7);
        let unseen = Summary { vector: VersionVector::new(), ..summary.clone() };
        assert_eq!(restore(unseen, &slots).unwrap_err(), RestoreError::Siblings);
        let mut wrong = slots.clone();
        wrong[0].1 = [wrong[0].1.clone(), wrong[0].1.clone()].concat();
        assert_eq!(restore(summary.clone(), &wrong).unwrap_err(), RestoreError::Siblings);
        wrong[0].1.clear();
        assert_eq!(restore(summary, &wrong).unwrap_err(), RestoreError::Siblings);
    }
}

#[test]
fn what_is_frozen_stays_however_the_state_changes() {
    let writes_one = |transaction: &Transaction<()>| transaction.writes.len() == 1;
    let some = histories(3, &KEYS).filter(|history| history.made.iter().all(writes_one));
    for History { made, .. } in some {
        for at in 0..made.len() {
            for copied in 0..3 {
                let (before, after) = made.split_at(at);
                let mut state = self::after(before);
                let expected = (state.summary(), slots(&state));
                state.freeze();
                let (mut found, mut last) = (Slots::new(), None);
                let mut changes = after.iter().skip(copied);
                after.iter().take(copied).for_each(|t| state.apply(t).unwrap());
                loop {
                    let piece = state.frozen_slots(last.as_deref(), 1).unwrap();
                    let Some((key, _)) = piece.last() else { break };
                    last = Some(key.clone());
                    state.copied(key);
                    found.extend(piece);
                    changes.next().into_iter().for_each(|t| state.apply(t).unwrap());
                }
                assert_eq!((state.frozen().unwrap().clone(), found), expected);
                changes.for_each(|t| state.apply(t).unwrap());
                state.thaw();
                assert!(state.frozen().is_none() && state.frozen_slots(None, 9).is_none());
            }
        }
    }
}

#[test]
fn a_freeze_ends_once_too_much_changed_meanwhile() {
    let write = |number: usize| Write { key: number.to_be_bytes().into(), value: None };
    let mut state = State::default();
    state.freeze();
    let mut deps = VersionVector::new();
    for (seq, range) in [(1, 0..FROZEN_SLOTS_MAX), (2, 0..FROZEN_SLOTS_MAX + 1)] {
        assert!(state.frozen().is_some());
        let dot = Dot::new(NodeId(1), seq);
        let writes = range.map(write).collect();
        let meta = Arc::new(());
        state.apply(&Transaction { dot, deps: deps.clone(), meta, writes }).unwrap();
        crdt::advance(&mut deps, dot);
    }
    assert!(state.frozen().is_none());
    let sibling = Sibling { dot: Dot::new(NodeId(1), 2), meta: Arc::new(()), value: None };
    assert_eq!(state.get(&0_usize.to_be_bytes()), [sibling]);
}
