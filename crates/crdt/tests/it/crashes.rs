//! Collection by nodes that crash, against a state that never forgets anything.
//!
//! Three nodes write, give each other what is on their disks, copy their states, and agree on
//! barriers, in any order, and while one of them hears nothing. A crash takes what was not on the
//! disk, and nobody else has that. The node comes back from its last copy, which had collected or
//! had not, and from the log behind it; of barriers it hears anew, and not of each.
//!
//! What is written has the application's rules: there are entities, each with a head, without
//! which none of its fields is read. Who gives an entity something writes its head again; who only
//! notes something about it does not.
#![expect(clippy::unwrap_used, reason = "helpers of tests fail the test")]

use std::sync::Arc;

use crdt::{
    Barrier, Dot, Fate, NodeId, Restore, Sibling, Siblings, State, Summary, Transaction,
    VersionVector, Write, advance, covers, dominates, meet,
};

use crate::random::Random;

const RUNS: u64 = 60;
const STEPS: u32 = 400;
/// Entities that are written to at a time, with the next new one.
const ENTITIES: u8 = 3;

/// A state as it is copied.
#[derive(Clone)]
struct Copied {
    summary: Summary,
    slots: Vec<(Box<[u8]>, Siblings<()>)>,
}

impl Copied {
    fn of(state: &State<()>) -> Self {
        let slots = state.range(&[]).map(|(key, siblings)| (key, siblings.to_vec()));
        Self { summary: state.summary(), slots: slots.collect() }
    }

    fn restore(&self) -> State<()> {
        let mut restore = Restore::new(self.summary.clone());
        let slots = &mut self.slots.clone();
        slots.iter_mut().for_each(|(key, siblings)| restore.slot(key, siblings).unwrap());
        restore.finish().unwrap()
    }
}

/// What a node's log tells.
#[derive(Clone)]
enum Record {
    Applied(Arc<Transaction<()>>),
    Joined(Copied),
}

struct Node {
    state: State<()>,
    /// What it would hold had it never forgotten anything.
    oracle: State<()>,
    log: Vec<Record>,
    /// How many records are on the disk, and what was applied by them.
    on_disk: (usize, VersionVector),
    /// The last copy, with the number of records that it has the effect of.
    copied: (Copied, usize),
    /// What it last told others to have on its disk, and at all.
    told: [VersionVector; 2],
    /// The newest barrier that it has heard of.
    barrier: Barrier,
}

impl Node {
    fn new() -> Self {
        let state = State::default();
        Self {
            copied: (Copied::of(&state), 0),
            state,
            oracle: State::default(),
            log: Vec::new(),
            on_disk: (0, VersionVector::new()),
            told: Default::default(),
            barrier: Barrier::default(),
        }
    }

    fn apply(&mut self, transaction: &Arc<Transaction<()>>) {
        if self.state.apply(transaction).is_ok() {
            self.oracle.apply(transaction).unwrap();
            self.log.push(Record::Applied(Arc::clone(transaction)));
        }
    }

    fn flush(&mut self) {
        self.on_disk = (self.log.len(), self.state.vector().clone());
    }

    fn copy(&mut self) {
        self.flush();
        self.copied = (Copied::of(&self.state), self.log.len());
    }

    /// Loses what is not on the disk, and starts again.
    fn crash(&mut self) {
        self.log.truncate(self.on_disk.0);
        self.state = self.copied.0.restore();
        for record in &self.log[self.copied.1..] {
            match record {
                Record::Applied(transaction) => self.state.apply(transaction).unwrap(),
                Record::Joined(copied) => self.state.join(copied.restore()),
            }
        }
        assert_eq!(*self.state.vector(), self.on_disk.1);
        self.barrier = Barrier::default();
    }

    fn collect(&mut self) -> bool {
        let fate = |key: &[u8]| match key {
            [entity] => Fate::ForgetAll { prefix: [*entity].into() },
            _ => Fate::Forget,
        };
        self.state.collect(&self.barrier, fate, |_, _, _| {})
    }
}

/// What came of a run, so that it is known to have been about something.
#[derive(Debug, Default)]
struct Came {
    collected: u32,
    missed: u32,
    lost: u32,
    restored_collected: u32,
}

struct Cluster {
    nodes: [Node; 3],
    /// All transactions that are not lost, in an order in which they were made.
    made: Vec<Arc<Transaction<()>>>,
    barrier: Barrier,
    /// A node that is cut off.
    apart: Option<usize>,
    entities: u8,
    came: Came,
}

impl Cluster {
    fn step(&mut self, random: &mut Random) {
        let at = random.below(3) as usize;
        let other = (at + 1 + random.below(2) as usize) % 3;
        match random.below(32) {
            0 | 1 => [at, other].into_iter().for_each(|at| self.write(random, at)),
            2..11 => self.receive(random, at, other),
            11..16 => self.nodes[at].flush(),
            16 | 17 => self.nodes[at].copy(),
            18 => self.crash(at),
            19 => self.apart = Some(at),
            20 | 21 => self.apart = None,
            22 | 23 => self.agree(),
            _ if self.apart == Some(at) => {}
            24..28 => self.tell(at),
            _ => self.nodes[at].barrier = self.barrier.clone(),
        }
        self.collect(at);
        self.check(at);
    }

    fn write(&mut self, random: &mut Random, at: usize) {
        let writes = self.call(random, at);
        let deps = self.nodes[at].state.vector().clone();
        let dot = deps.inc(NodeId(at as u32));
        let transaction = Arc::new(Transaction { dot, deps, meta: Arc::new(()), writes });
        self.nodes[at].apply(&transaction);
        self.made.push(transaction);
    }

    /// What a call writes that makes, deletes, changes or notes something.
    fn call(&mut self, random: &mut Random, at: usize) -> Vec<Write> {
        let state = &self.nodes[at].state;
        let value = |random: &mut Random| Some([random.below(256) as u8].into());
        let write = |key: &[u8], value| Write { key: key.into(), value };
        let entity = self.entities.saturating_sub(random.below(ENTITIES.into()) as u8);
        if entity == self.entities {
            self.entities += 1;
            return vec![write(&[entity], value(random)), write(&[entity, 0], value(random))];
        }
        let head: &[u8] = &[entity];
        let must_be = !state.get(head).is_empty()
            && state.get(head).iter().all(|sibling| sibling.value.is_some());
        let field = [entity, random.below(3) as u8];
        match random.below(5) {
            0 if !is_nothing(state.get(head)) => {
                let all = state.range(head);
                let given = all.filter(|(_, siblings)| !is_nothing(siblings));
                given.map(|(key, _)| write(&key, None)).collect()
            }
            1 if must_be => vec![write(&field, value(random))],
            2 if must_be => vec![write(head, value(random)), write(&field, None)],
            _ if must_be => vec![write(head, value(random)), write(&field, value(random))],
            _ => Vec::new(),
        }
    }

    /// A node gets some of what another has on its disk, as transactions or as a copy of a state.
    fn receive(&mut self, random: &mut Random, to: usize, from: usize) {
        if self.apart.is_some_and(|apart| [to, from].contains(&apart)) {
            return;
        }
        if random.below(8) == 0 {
            let copied = self.nodes[from].copied.0.clone();
            self.nodes[to].state.join(copied.restore());
            self.nodes[to].log.push(Record::Joined(copied));
            self.nodes[to].oracle = self.after(self.nodes[to].state.vector());
            return;
        }
        let theirs = self.nodes[from].on_disk.1.clone();
        for transaction in self.made.iter().filter(|one| covers(&theirs, &one.dot)) {
            if random.below(8) > 0 {
                self.nodes[to].apply(transaction);
            }
        }
    }

    /// The state that never forgot anything, after what a vector covers.
    fn after(&self, vector: &VersionVector) -> State<()> {
        let mut state = State::default();
        let applied = self.made.iter().filter(|transaction| covers(vector, &transaction.dot));
        applied.for_each(|transaction| state.apply(transaction).unwrap());
        state
    }

    fn tell(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        node.told = [node.on_disk.1.clone(), node.state.vector().clone()];
    }

    /// The next barrier, by what the nodes last told.
    fn agree(&mut self) {
        let stable = meet(self.nodes.iter().map(|node| &node.told[0]));
        let mut cut = VersionVector::new();
        let had = self.nodes.iter().flat_map(|node| node.told[1].iter());
        had.for_each(|dot| advance(&mut cut, Dot::new(*dot.actor, dot.counter)));
        if stable != self.barrier.stable && dominates(&stable, &self.barrier.stable) {
            self.barrier = Barrier { number: self.barrier.number + 1, stable, cut };
        }
    }

    fn crash(&mut self, at: usize) {
        let made = self.made.len();
        let node = &mut self.nodes[at];
        node.crash();
        let (me, kept) = (NodeId(at as u32), node.state.vector().clone());
        self.came.restored_collected += u32::from(node.state.collected() > 0);
        self.made.retain(|one| one.dot.actor != me || covers(&kept, &one.dot));
        self.nodes[at].oracle = self.after(&kept);
        self.came.lost += (made - self.made.len()) as u32;
    }

    fn collect(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let before = node.state.collected();
        if node.collect() {
            self.came.collected += 1;
            self.came.missed += u32::from(node.state.collected() > before + 1);
        }
    }

    fn check(&self, at: usize) {
        let Node { state, oracle, .. } = &self.nodes[at];
        assert_eq!(read(state), read(oracle));
        for other in [(at + 1) % 3, (at + 2) % 3].map(|other| &self.nodes[other].state) {
            if state.vector() == other.vector() && state.collected() == other.collected() {
                assert_eq!(state.canonical_bytes(), other.canonical_bytes());
                assert_eq!(state.digest(), other.digest());
            }
        }
    }

    /// All get everything, and collect by the last barrier.
    fn settle(&mut self) {
        let made = std::mem::take(&mut self.made);
        for at in 0..3 {
            made.iter().for_each(|transaction| self.nodes[at].apply(transaction));
            self.nodes[at].flush();
            self.tell(at);
        }
        self.agree();
        for at in 0..3 {
            self.nodes[at].barrier = self.barrier.clone();
            self.collect(at);
            assert_eq!(self.nodes[at].state.collected(), self.barrier.number);
        }
        (0..3).for_each(|at| self.check(at));
    }
}

fn is_nothing(siblings: &[Sibling<()>]) -> bool {
    siblings.iter().all(|sibling| sibling.value.is_none())
}

type Read<'a> = Vec<(Box<[u8]>, &'a [Sibling<()>])>;

/// What a reader makes of a state: an entity without a head is nothing, nor is a field that was
/// removed.
fn read(state: &State<()>) -> Read<'_> {
    let mut read = Read::new();
    let mut last = None;
    for (key, siblings) in state.range(&[]).filter(|(_, siblings)| !is_nothing(siblings)) {
        if key.len() == 1 {
            last = Some(key[0]);
        }
        if last == Some(key[0]) {
            read.push((key, siblings));
        }
    }
    read
}

#[test]
fn whoever_crashed_reads_and_forgets_as_if_nobody_had() {
    let mut came = Came::default();
    for seed in 1..=RUNS {
        let mut random = Random::new(seed);
        let mut cluster = Cluster {
            nodes: [Node::new(), Node::new(), Node::new()],
            made: Vec::new(),
            barrier: Barrier::default(),
            apart: None,
            entities: 0,
            came,
        };
        (0..STEPS).for_each(|_| cluster.step(&mut random));
        cluster.settle();
        came = cluster.came;
    }
    let Came { collected, missed, lost, restored_collected } = came;
    assert!(collected.min(missed).min(lost).min(restored_collected) > RUNS as u32, "{came:?}");
}
