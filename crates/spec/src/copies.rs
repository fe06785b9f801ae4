//! The model of a replica whose data directory is copied.
//!
//! Two writers and one replica run. The copy starts at any time, from data without the change.
//! Writer 0 makes the change, and waits for all nodes. As in the model of leases, one step starts a
//! timer and ends all proofs.

use stateright::{Model, Property};

use crate::Rule;

const WAITER: usize = 0;
const ORIGINAL: usize = 0;
const COPY: usize = 1;

pub(crate) struct Copies {
    pub(crate) without: Option<Rule>,
}

/// The entries of Raft's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Entry {
    #[default]
    Joined,
    TakenOver,
    OriginalStopped,
}

impl Entry {
    /// Returns the recorded process. A change of it also advances the epoch.
    fn holder(self) -> usize {
        if self == Self::Joined { ORIGINAL } else { COPY }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Process {
    runs: bool,
    has_change: bool,
    has_proof: bool,
    /// Whether it has caught up with a writer that has recorded it.
    is_settled: bool,
    /// Whether the waiter has its report of the change.
    has_reported: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    is_static: bool,
    newest: Entry,
    applied: [Entry; 2],
    /// For each writer that has the change, the entry under which it first reported it.
    holders: [Option<Entry>; 2],
    processes: [Process; 2],
    is_timer_over: bool,
    is_covered: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    StartCopy,
    TakeOver,
    /// A writer applies Raft's log.
    Apply(usize),
    /// Writer 0 makes the change, or writer 1 receives it.
    Store(usize),
    /// A process gets a reply from a writer, and reports to it.
    Reply(usize, usize),
    /// The leader outlasts the original's lease, and Raft records its stop.
    Outlast,
    /// The original ends, and Raft records its stop.
    Halt,
    Time,
    Succeed,
}

impl Copies {
    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn step(&self, state: &mut State, step: Step) -> Option<()> {
        let is_departing = state.newest == Entry::TakenOver;
        match step {
            Step::StartCopy => state.processes[COPY].runs = true,
            Step::TakeOver if state.processes[COPY].runs => {
                state.newest = state.newest.max(Entry::TakenOver);
            }
            Step::Apply(writer) => state.applied[writer] = state.newest,
            Step::Store(writer) if writer == WAITER || state.holders[WAITER].is_some() => {
                state.holders[writer].get_or_insert(state.applied[writer]);
            }
            Step::Reply(process, writer) => self.reply(state, process, writer)?,
            Step::Outlast if is_departing && !state.is_static => {
                state.applied.iter().all(|entry| entry.holder() == COPY).then_some(())?;
                state.processes[ORIGINAL].has_proof = false;
                state.newest = Entry::OriginalStopped;
            }
            Step::Halt if is_departing => {
                (state.processes[ORIGINAL].runs, state.newest) = (false, Entry::OriginalStopped);
            }
            Step::Time if state.writers_have_change() && !state.is_timer_over => {
                state.processes.iter_mut().for_each(|process| process.has_proof = false);
                state.is_timer_over = true;
            }
            Step::Succeed => state.is_covered |= self.succeeds(state),
            Step::TakeOver | Step::Store(_) | Step::Outlast | Step::Halt | Step::Time => {}
        }
        Some(())
    }

    /// `Node::may_connect`, `Node::admits` and `settle_in`
    fn reply(&self, state: &mut State, at: usize, writer: usize) -> Option<()> {
        let recorded = state.applied[writer].holder();
        let may_dial = state.newest != Entry::Joined || !self.has(Rule::CopyNeedsRecord);
        let is_admitted = if at == COPY { may_dial } else { recorded == ORIGINAL };
        let process = &mut state.processes[at];
        (process.runs && is_admitted).then_some(())?;
        process.has_change |= state.holders[writer].is_some();
        process.has_proof = true;
        process.has_reported |= process.has_change;
        process.is_settled |= recorded == at;
        Some(())
    }

    /// `standing`, `is_there` and `departing`
    fn succeeds(&self, state: &State) -> bool {
        let view = state.applied[WAITER];
        let is_fenced = state.is_timer_over && !state.is_static;
        let awaits_original = view == Entry::TakenOver && self.has(Rule::EarlierProcessDeparts);
        state.writers_have_change()
            && (is_fenced || state.processes[view.holder()].has_reported && !awaits_original)
    }

    /// `Node::serves` and `check_lease`
    fn answers_without_change(&self, state: &State, process: &Process) -> bool {
        process.runs
            && !process.has_change
            && (process.has_proof || state.is_static)
            && (process.is_settled || !self.has(Rule::CopyNeedsRecord))
    }
}

impl State {
    /// A report under a newer roster stops the wait until the waiter has that roster.
    fn writers_have_change(&self) -> bool {
        let is_known = |entry: Entry| entry.holder() <= self.applied[WAITER].holder();
        self.holders.iter().all(|entry| entry.is_some_and(is_known))
    }
}

impl Model for Copies {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let original = Process { runs: true, is_settled: true, ..Process::default() };
        let processes = [original, Process::default()];
        [false, true].map(|is_static| State { is_static, processes, ..State::default() }).into()
    }

    fn actions(&self, _: &State, steps: &mut Vec<Step>) {
        steps.extend([Step::StartCopy, Step::TakeOver, Step::Outlast, Step::Halt]);
        for writer in 0..2 {
            steps.extend([Step::Apply(writer), Step::Store(writer)]);
            steps.extend([ORIGINAL, COPY].map(|process| Step::Reply(process, writer)));
        }
        steps.extend([Step::Time, Step::Succeed]);
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = *before;
        self.step(&mut state, step)?;
        (state != *before).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no process answers without the change", |model: &Self, state| {
                let lacks = |process| model.answers_without_change(state, process);
                !(state.is_covered && state.processes.iter().any(lacks))
            }),
            Property::sometimes(
                "the wait succeeds beside a running original",
                |_, state: &State| {
                    let [original, copy] = state.processes;
                    state.is_covered && copy.is_settled && original.runs && !original.has_change
                },
            ),
        ]
    }
}
