//! The model of the garbage-collection barrier, as in `replication/src/stability.rs` and
//! `node/src/control/barrier.rs`.
//!
//! Node 0 creates a tombstone and proposes the barriers. Any other writer may create one write that
//! races the tombstone. Nodes 0 and 1 are members from the start, and node 2 may join. In the other
//! scenario, node 2 is a replica from the start.

use stateright::{Model, Property};

use crate::{Rule, set::Set};

const NODES: usize = 3;
const LEADER: usize = 0;
const JOINER: usize = 2;
const REPLICA: usize = 2;
/// The first state, a join, a removal and two barriers.
const LOG_MAX: usize = 5;

pub(crate) struct Collection {
    pub(crate) without: Option<Rule>,
    pub(crate) has_replica: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Transaction {
    Tombstone,
    Race,
}

/// How far a transaction has come at a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Stage {
    #[default]
    Absent,
    Memory,
    Disk,
}

/// A node's transactions and its roster's epoch, or a report of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Progress {
    tombstone: Stage,
    race: Stage,
    epoch: u8,
}

/// A barrier under which the tombstone is stable. No other barrier collects anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Barrier {
    /// Whether the cut covers the racing write.
    has_race: bool,
}

/// One state of the control plane.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Control {
    epoch: u8,
    present: Set,
    removed: Set,
    barrier: Option<Barrier>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    log: [Control; LOG_MAX],
    newest: u8,
    applied: [u8; NODES],
    nodes: [Progress; NODES],
    /// The leader's last report from each other node.
    reports: [Progress; NODES],
    /// A barrier on its way to Raft, with the epoch under which the leader computed it.
    proposal: Option<(u8, Barrier)>,
    /// The origin of the racing write.
    racer: Option<u8>,
    /// The nodes that have dropped the tombstone.
    collected: Set,
    /// Whether a member has applied the racing write after it dropped the tombstone.
    is_revived: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Node 0 creates the tombstone, or another node the racing write.
    Write(usize),
    /// A transaction goes from the first node to the second.
    Send(Transaction, usize, usize),
    /// The replica gets the snapshot of a writer that has collected.
    Snapshot(usize),
    Flush(usize),
    /// A node restarts, and loses the transactions that are not on its disk.
    Crash(usize),
    /// A node applies the next entry of Raft's log.
    Apply(usize),
    /// A node's progress reaches the leader.
    Report(usize),
    Collect(usize),
    Join,
    Remove(usize),
    /// The leader computes a barrier.
    Propose,
    /// That barrier reaches Raft.
    Commit,
}

impl State {
    fn control(&self) -> &Control {
        &self.log[usize::from(self.newest)]
    }

    fn view(&self, node: usize) -> &Control {
        &self.log[usize::from(self.applied[node])]
    }

    fn runs(&self, node: usize) -> bool {
        self.view(node).present.has(node)
    }

    fn append(&mut self, control: Control) -> Option<()> {
        self.newest += 1;
        *self.log.get_mut(usize::from(self.newest))? = control;
        Some(())
    }

    fn apply(&mut self, node: usize, index: u8) {
        self.applied[node] = index;
        self.nodes[node].epoch = self.view(node).epoch;
    }

    fn receive_race(&mut self, node: usize) {
        self.nodes[node].race = Stage::Memory;
        self.is_revived |= self.collected.and(self.control().present).has(node);
    }
}

impl Collection {
    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn writers(&self, nodes: Set) -> Set {
        if self.has_replica { nodes.without(REPLICA) } else { nodes }
    }

    /// Changes the state only if the step is possible.
    fn step(&self, state: &mut State, step: Step) -> Option<()> {
        let control = *state.control();
        let epoch = control.epoch + 1;
        match step {
            Step::Write(node) => self.write(state, node)?,
            Step::Send(transaction, from, to) => self.send(state, transaction, from, to)?,
            Step::Snapshot(from) => self.snapshot(state, from)?,
            Step::Flush(node) | Step::Crash(node) => {
                let end = if step == Step::Flush(node) { Stage::Disk } else { Stage::Absent };
                let Progress { tombstone, race, .. } = &mut state.nodes[node];
                [tombstone, race]
                    .into_iter()
                    .filter(|it| **it == Stage::Memory)
                    .for_each(|it| *it = end);
                // The restarted node collects again, by the transactions on its disk.
                if end == Stage::Absent {
                    state.collected = state.collected.without(node);
                }
            }
            Step::Apply(node) => state.apply(node, state.newest.min(state.applied[node] + 1)),
            Step::Report(node) => state.reports[node] = state.nodes[node],
            Step::Collect(node) => {
                let Progress { tombstone, race, .. } = state.nodes[node];
                let lacks_cut = state.view(node).barrier?.has_race && race == Stage::Absent;
                let waits = lacks_cut && self.has(Rule::CollectionNeedsCut);
                (tombstone > Stage::Absent && !waits).then_some(())?;
                state.collected = state.collected.with(node);
            }
            Step::Join => {
                (!control.present.has(JOINER) && !control.removed.has(JOINER)).then_some(())?;
                state.append(Control {
                    epoch,
                    present: control.present.with(JOINER),
                    ..control
                })?;
                state.apply(JOINER, state.newest);
            }
            Step::Remove(node) => {
                (control.present.has(node) && control.removed.is_empty()).then_some(())?;
                let (present, removed) = (control.present.without(node), Set::of([node]));
                state.append(Control { epoch, present, removed, ..control })?;
            }
            Step::Propose => state.proposal = Some(self.stability(state)?),
            Step::Commit => self.advance_barrier(state)?,
        }
        Some(())
    }

    /// `may_write`
    fn write(&self, state: &mut State, node: usize) -> Option<()> {
        (state.nodes[node].tombstone == Stage::Absent).then_some(())?;
        if node == LEADER {
            state.nodes[node].tombstone = Stage::Memory;
            return Some(());
        }
        let is_behind = state.view(node).barrier.is_some() && self.has(Rule::WriterNeedsStable);
        (state.racer.is_none() && !is_behind).then_some(())?;
        state.racer = u8::try_from(node).ok();
        state.receive_race(node);
        Some(())
    }

    /// Only durable transactions leave a node, and only on an open stream.
    fn send(&self, state: &mut State, it: Transaction, from: usize, to: usize) -> Option<()> {
        let accepts = state.view(to).present.has(from)
            || state.view(to).removed.has(from) && !self.has(Rule::RemovedNodeIsRefused);
        (accepts && state.runs(from) && state.view(from).present.has(to)).then_some(())?;
        let (source, target) = (state.nodes[from], state.nodes[to]);
        match it {
            Transaction::Tombstone => ((source.tombstone, target.tombstone)
                == (Stage::Disk, Stage::Absent))
                .then(|| state.nodes[to].tombstone = Stage::Memory),
            Transaction::Race => ((source.race, target.race) == (Stage::Disk, Stage::Absent))
                .then(|| state.receive_race(to)),
        }
    }

    /// `Node::join` and `objection_to`. The snapshot replaces a state that it covers.
    fn snapshot(&self, state: &mut State, from: usize) -> Option<()> {
        let (source, own, view) = (state.nodes[from], state.nodes[REPLICA], *state.view(REPLICA));
        let is_saved = source.tombstone == Stage::Disk && source.race != Stage::Memory;
        (is_saved && state.collected.has(from) && view.present.has(from)).then_some(())?;
        state.view(from).present.has(REPLICA).then_some(())?;
        (own.tombstone == Stage::Absent || own.race == Stage::Absent).then_some(())?;
        // A writer without the racing write has collected by the last barrier.
        let is_known = view.barrier.is_some_and(|it| !it.has_race || source.race > Stage::Absent);
        (is_known || !self.has(Rule::SnapshotNeedsBarrier)).then_some(())?;
        let is_merged = own.race > Stage::Absent && source.race == Stage::Absent;
        if is_merged {
            let is_lost = state.racer.is_some_and(|node| view.removed.has(usize::from(node)))
                && view.barrier.is_none_or(|barrier| !barrier.has_race);
            (!is_lost || !self.has(Rule::MergeNeedsCut)).then_some(())?;
        }
        state.nodes[REPLICA] =
            Progress { tombstone: Stage::Disk, race: own.race.max(source.race), ..own };
        state.collected = state.collected.with(REPLICA);
        state.is_revived |= is_merged && state.control().present.has(REPLICA);
        Some(())
    }

    /// `stability`
    fn stability(&self, state: &State) -> Option<(u8, Barrier)> {
        let Control { epoch, present, .. } = *state.view(LEADER);
        let present =
            if self.has(Rule::StableOmitsReplicas) { self.writers(present) } else { present };
        let report = |node| if node == LEADER { state.nodes[node] } else { state.reports[node] };
        let all = |holds: &dyn Fn(Progress) -> bool| present.iter().map(report).all(holds);
        let stable = if self.has(Rule::StableNeedsDisk) { Stage::Disk } else { Stage::Memory };
        let cut = if self.has(Rule::CutCoversMemory) { Stage::Memory } else { Stage::Disk };
        let is_stable = all(&|it| it.tombstone >= stable)
            || !self.has(Rule::StableNeedsEveryMember) && !all(&|it| it.tombstone < stable);
        let is_current = all(&|it| it.epoch >= epoch) || !self.has(Rule::ReportNeedsRoster);
        (is_stable && is_current).then(|| (epoch, Barrier { has_race: !all(&|it| it.race < cut) }))
    }

    /// `advance_barrier` and `is_next_barrier`
    fn advance_barrier(&self, state: &mut State) -> Option<()> {
        let ((epoch, barrier), control) = (state.proposal?, *state.control());
        (epoch == control.epoch || !self.has(Rule::BarrierNeedsRoster)).then_some(())?;
        let is_gone = state.racer.is_some_and(|node| control.removed.has(usize::from(node)));
        let is_lost = |newest: Barrier| {
            newest.has_race && !barrier.has_race && is_gone && self.has(Rule::LostCutIsReplaced)
        };
        control.barrier.is_none_or(is_lost).then_some(())?;
        state.proposal = None;
        state.append(Control { barrier: Some(barrier), ..control })
    }

    /// Whether every writer drops the tombstone, once the writers alone are connected.
    fn completes(&self, state: &State) -> bool {
        let (mut state, members) = (*state, self.writers(state.control().present));
        let each = |state: &mut State, step: &dyn Fn(usize) -> Step| {
            for node in members.iter() {
                state.apply(node, state.newest);
                self.step(state, step(node));
            }
        };
        self.step(&mut state, Step::Write(LEADER));
        each(&mut state, &Step::Flush);
        for from in members.iter() {
            each(&mut state, &|to| Step::Send(Transaction::Tombstone, from, to));
            each(&mut state, &|to| Step::Send(Transaction::Race, from, to));
        }
        each(&mut state, &Step::Flush);
        each(&mut state, &Step::Report);
        self.step(&mut state, Step::Propose);
        self.step(&mut state, Step::Commit);
        each(&mut state, &Step::Collect);
        members.minus(state.collected).is_empty()
    }
}

impl Model for Collection {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let mut state = State::default();
        state.log[0].present = Set::of(0..if self.has_replica { NODES } else { JOINER });
        vec![state]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        for node in (0..NODES).filter(|node| state.runs(*node)) {
            let writers = self.writers(Set::of(0..NODES));
            let own = [Step::Flush, Step::Crash, Step::Apply, Step::Collect];
            steps.extend(writers.has(node).then_some(Step::Write(node)));
            steps.extend(own.map(|step| step(node)));
            for from in writers.iter() {
                steps.extend((!writers.has(node)).then_some(Step::Snapshot(from)));
                let both = [Transaction::Tombstone, Transaction::Race];
                steps.extend(both.map(|transaction| Step::Send(transaction, from, node)));
            }
            if node != LEADER {
                steps.extend([Step::Report(node), Step::Remove(node)]);
            }
        }
        steps.extend([Step::Join, Step::Propose, Step::Commit]);
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = *before;
        self.step(&mut state, step)?;
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no racing write follows the collection", |_, state: &State| {
                !state.is_revived
            }),
            Property::always("every writer collects in the end", Self::completes),
            Property::sometimes("a node collects after a race", |_, state: &State| {
                state.racer.is_some() && !state.collected.is_empty()
            }),
        ]
    }
}
