//! What stands when somebody is doubted, against its definition, over every causal order of small
//! histories of one slot, every moment at which the doubt arises, and with and without settling.
#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test")]

use std::{cell::Cell, collections::BTreeSet, sync::Arc};

use crdt::{
    Dot, Doubter, NodeId, Past, Sibling, State, Transaction, VersionVector, Write, advance, covers,
};

const KEY: &[u8] = b"k";
/// Who doubts. Nobody has it but who heard of it.
const DOUBTER: NodeId = NodeId(9);

type Value = Option<crdt::Value>;
/// A dot as a number of the node, and a value.
type Shown = Vec<(u32, Value)>;

/// Four nodes write once each: every assignment of what each had seen of those before it, of who
/// writes what another wrote, and of whether the last two had heard of the doubter.
fn histories() -> Vec<Vec<Transaction<()>>> {
    let mut all = Vec::new();
    for mask in 0..1_u32 << 11 {
        let bit = |at: usize| mask >> at & 1 == 1;
        let mut made: Vec<Transaction<()>> = Vec::new();
        for at in 0..4 {
            let mut deps = VersionVector::new();
            for (earlier, transaction) in made.iter().enumerate() {
                if bit([0, 0, 1, 3][at] + earlier) {
                    advance(&mut deps, transaction.dot);
                    for dot in transaction.deps.iter() {
                        advance(&mut deps, Dot::new(*dot.actor, dot.counter));
                    }
                }
            }
            if at >= 2 && bit(6 + at - 2) {
                advance(&mut deps, Dot::new(DOUBTER, 1));
            }
            let value = match at {
                0 => Some(0),
                1 => (!bit(8)).then_some(0),
                2 => Some(u8::from(bit(9))),
                _ => bit(10).then_some(0),
            };
            made.push(Transaction {
                dot: Dot::new(NodeId(at as u32 + 1), 1),
                deps,
                meta: Arc::new(()),
                writes: vec![Write { key: KEY.into(), value: value.map(|v| [v].into()) }],
            });
        }
        all.push(made);
    }
    all
}

fn doubter() -> Doubter<()> {
    Doubter { dot: Dot::new(DOUBTER, 1), meta: Arc::new(()) }
}

/// The definition: `first` is doubted, and whoever wrote again what a doubted one had written that
/// it saw, unless it had heard. What nobody else overwrote stands. If all are doubted that do, but for
/// removals that were overwritten, nothing may be there: the doubter says so.
fn defined(history: &[Transaction<()>], first: usize) -> Shown {
    let value = |t: &Transaction<()>| t.writes[0].value.clone();
    let saw = |late: &Transaction<()>, early: &Transaction<()>| {
        let between = |other: &&Transaction<()>| {
            covers(&other.deps, &early.dot) && covers(&late.deps, &other.dot)
        };
        covers(&late.deps, &early.dot) && !history.iter().any(|other| between(&other))
    };
    let mut doubted = BTreeSet::from([first]);
    for (at, late) in history.iter().enumerate() {
        let relies = history.iter().enumerate().any(|(early, transaction)| {
            doubted.contains(&early)
                && saw(late, transaction)
                && value(late) == value(transaction)
                && !covers(&late.deps, &doubter().dot)
        });
        if relies {
            doubted.insert(at);
        }
    }
    let all = || history.iter().enumerate();
    let sure = || all().filter(|(at, _)| !doubted.contains(at));
    let stands = |t: &Transaction<()>| !sure().any(|(_, s)| covers(&s.deps, &t.dot));
    let is_forgotten = |(at, t): &(usize, &Transaction<()>)| {
        let overwritten = history.iter().any(|late| covers(&late.deps, &t.dot));
        overwritten && value(t).is_none() && !doubted.contains(at)
    };
    let show = |(_, t): (usize, &Transaction<()>)| (t.dot.actor.0, value(t));
    let standing = || all().filter(|(_, t)| stands(t));
    let mut others = standing().filter(|one| !is_forgotten(one));
    if others.any(|(at, _)| !doubted.contains(&at)) {
        return standing().map(show).collect();
    }
    let others = standing().filter(|one| !is_forgotten(one));
    others.map(show).chain([(DOUBTER.0, None)]).collect()
}

fn show(siblings: &[Sibling<()>]) -> Shown {
    siblings.iter().map(|sibling| (sibling.dot.actor.0, sibling.value.clone())).collect()
}

#[derive(Clone)]
struct Replica {
    state: State<()>,
    past: Past<()>,
    heard: bool,
}

impl Replica {
    fn new() -> Self {
        Self { state: State::default(), past: Past::default(), heard: false }
    }

    fn apply(&mut self, transaction: &Transaction<()>) {
        let at = (transaction.dot, &transaction.deps);
        let slots = transaction.writes.iter().map(|write| (write, self.state.get(KEY)));
        self.past.record(at, slots, |_, one, other| one == other, |_| false, |_, _, _, _| {});
        self.state.apply(transaction).unwrap();
    }

    /// The doubter comes, as a transaction of its own.
    fn hear(&mut self) {
        let doubter = Transaction {
            dot: doubter().dot,
            deps: VersionVector::new(),
            meta: Arc::new(()),
            writes: Vec::new(),
        };
        self.state.apply(&doubter).unwrap();
        self.heard = true;
    }

    fn view(&self) -> Shown {
        let siblings = self.state.get(KEY);
        show(&self.past.view(KEY, siblings).unwrap_or_else(|| siblings.to_vec()))
    }
}

/// Every order in which all can come to a replica. The doubt is told once both are there.
fn every_run(
    history: &[Transaction<()>],
    first: usize,
    replica: &Replica,
    ends: &mut Vec<Replica>,
) {
    let mut ended = replica.heard;
    for transaction in history {
        if replica.state.admits(transaction).is_ok() {
            ended = false;
            let mut next = replica.clone();
            next.apply(transaction);
            if next.heard && transaction.dot == history[first].dot {
                next.past.doubt(KEY, &transaction.dot, &doubter());
            }
            every_run(history, first, &next, ends);
        }
    }
    if !replica.heard {
        let mut next = replica.clone();
        next.hear();
        let dot = history[first].dot;
        if covers(next.state.vector(), &dot) {
            next.past.doubt(KEY, &dot, &doubter());
        }
        every_run(history, first, &next, ends);
    }
    if ended {
        ends.push(replica.clone());
    }
}

#[test]
fn what_stands_is_what_the_definition_says_in_whatever_order_it_came() {
    let mut restored = 0;
    for history in histories() {
        // Whom somebody doubts has not heard of it.
        let first = (0..2).find(|at| !covers(&history[*at].deps, &doubter().dot)).unwrap();
        for first in [first, 1] {
            let expected = defined(&history, first);
            let mut ends = Vec::new();
            every_run(&history, first, &Replica::new(), &mut ends);
            for end in &ends {
                assert_eq!(end.view(), expected, "{history:?}, of whom {first} is doubted");
            }
            restored += usize::from(expected.len() > ends[0].state.get(KEY).len());
        }
    }
    assert!(restored > 300, "{restored} histories in which something stood again");
}

#[test]
fn what_is_settled_is_not_missed() {
    for history in histories() {
        let mut replica = Replica::new();
        history[..2].iter().for_each(|transaction| replica.apply(transaction));
        replica.hear();
        replica.past.doubt(KEY, &history[1].dot, &doubter());
        let all = replica.state.vector().clone();
        // Whatever comes once all that is settled has seen it.
        let mut later = history[2].clone();
        later.deps = all.clone();
        let mut oracle = replica.clone();
        let state = replica.state.clone();
        replica.past.settle(&all, [KEY], |key| state.get(key));
        assert_eq!(replica.view(), oracle.view());
        for replica in [&mut replica, &mut oracle] {
            replica.apply(&later);
        }
        assert_eq!(replica.view(), oracle.view());
        let all = replica.state.vector().clone();
        let state = replica.state.clone();
        replica.past.settle(&all, [KEY], |key| state.get(key));
        assert!(replica.past.is_empty(), "nobody is doubted whom a later write overwrote");
        assert_eq!(replica.view(), oracle.view());
    }
}

#[test]
fn a_slot_that_many_wrote_is_settled_once_a_round() {
    let mut replica = Replica::new();
    let history = &histories()[0];
    history.iter().for_each(|transaction| replica.apply(transaction));
    replica.past.doubt(KEY, &history[1].dot, &doubter());
    let state = replica.state.clone();
    let looks = Cell::new(0);
    for rounds in 1..3 {
        // Each of those who wrote it names it.
        replica.past.settle(&VersionVector::new(), [KEY; 4], |key| {
            looks.set(looks.get() + 1);
            state.get(key)
        });
        assert_eq!(looks.get(), rounds);
    }
}

/// As two do while a member is away, who do not hear of each other either.
#[test]
fn of_a_slot_that_was_written_often_the_last_of_each_is_seen() {
    const WRITES: u64 = 100;
    let heard = |first, second| {
        let mut deps = VersionVector::new();
        for (node, seq) in [(1, first), (2, second)] {
            advance(&mut deps, Dot::new(NodeId(node), seq));
        }
        deps
    };
    let mut replica = Replica::new();
    for seq in 1..=WRITES {
        for (node, deps) in [(1, heard(seq - 1, 0)), (2, heard(0, seq - 1))] {
            let value = Some([seq as u8].into());
            let writes = vec![Write { key: KEY.into(), value }];
            let dot = Dot::new(NodeId(node), seq);
            replica.apply(&Transaction { dot, deps, meta: Arc::new(()), writes });
        }
    }
    for (first, second) in [(0, 0), (1, 0), (7, WRITES), (WRITES - 1, 3)] {
        let deps = heard(first, second);
        let mut seen: Vec<(u32, u64)> = Vec::new();
        for sibling in replica.past.seen(KEY, replica.state.get(KEY), &deps) {
            seen.push((sibling.dot.actor.0, sibling.dot.counter));
        }
        seen.sort_unstable();
        let last = [(1, first), (2, second)].into_iter().filter(|(_, seq)| *seq > 0);
        assert_eq!(seen, last.collect::<Vec<_>>());
        let standing = replica.state.get(KEY).iter();
        let unheard = standing.filter(|sibling| !covers(&deps, &sibling.dot)).count()
            + replica.past.unheard(KEY, &deps).count();
        assert_eq!(unheard as u64, 2 * WRITES - first - second);
    }
    let all = replica.state.vector().clone();
    replica.past.settle(&all, [KEY], |key| replica.state.get(key));
    assert!(replica.past.is_empty());
}

fn write(dot: Dot, deps: VersionVector, value: u8) -> Transaction<()> {
    let writes = vec![Write { key: KEY.into(), value: Some([value].into()) }];
    Transaction { dot, deps, meta: Arc::new(()), writes }
}

#[test]
fn late_writes_to_a_doubted_slot_take_no_more_steps_than_early_ones() {
    let mut replica = Replica::new();
    let mut taken = Vec::new();
    for seq in 1..=200 {
        let (dot, deps) = (Dot::new(NodeId(1), seq), replica.state.vector().clone());
        let before = crate::steps::total();
        replica.apply(&write(dot, deps.clone(), seq as u8));
        replica.view();
        assert!(replica.past.seen(KEY, replica.state.get(KEY), &deps).count() <= 2);
        taken.push(crate::steps::total() - before);
        if seq == 3 {
            replica.hear();
            replica.past.doubt(KEY, &dot, &doubter());
        }
    }
    assert_eq!(taken[199], taken[50]);
}

/// A copy of a slot has no cache, so it scans all overwritten values.
#[test]
fn a_doubted_slot_with_many_writes_answers_as_its_copy_does() {
    for seed in 0..60 {
        let mut random = fastrand::Rng::with_seed(seed);
        let (mut replica, mut dots) = (Replica::new(), Vec::new());
        let mut heard = [(); 3].map(|()| VersionVector::new());
        replica.hear();
        for _ in 0..100 {
            let node = random.usize(..3);
            if random.u8(..4) == 0 {
                let other = heard[random.usize(..3)].clone();
                other
                    .iter()
                    .for_each(|it| advance(&mut heard[node], Dot::new(*it.actor, it.counter)));
            }
            if random.u8(..60) == 0 {
                advance(&mut heard[node], doubter().dot);
            }
            let actor = NodeId(node as u32 + 1);
            let dot = Dot::new(actor, heard[node].get(&actor) + 1);
            replica.apply(&write(dot, heard[node].clone(), random.u8(..3)));
            advance(&mut heard[node], dot);
            dots.push(dot);
            if random.u8(..8) == 0 {
                let recent = dots.len().saturating_sub(random.usize(1..6));
                replica.past.doubt(KEY, &dots[recent], &doubter());
            }
            let mut copy = Replica { past: Past::default(), ..replica.clone() };
            replica.past.slots().for_each(|(key, slot)| copy.past.join_slot(&key, slot.clone()));
            assert_eq!(replica.view(), copy.view(), "seed {seed}");
            for deps in &heard {
                let seen = |of: &Replica| {
                    let seen = of.past.seen(KEY, of.state.get(KEY), deps);
                    BTreeSet::from_iter(seen.map(|it| (it.dot.actor, it.dot.counter)))
                };
                assert_eq!(seen(&replica), seen(&copy), "seed {seed}");
            }
        }
    }
}
