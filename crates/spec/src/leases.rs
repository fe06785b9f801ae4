//! The model of leases and waits.
//!
//! The first writer makes one change, and node 0 waits for it. One other node, the *subject*, has a
//! full model of its proofs and terms. The other nodes are writers, whose leases last until Raft
//! records their stop.
//!
//! The model has no clock. A timer outlasts exactly the probes that were sent before its start, so
//! one step starts a timer and ends the subject's proofs. Later proofs last until the next such
//! step.

mod control;
mod subject;
mod wait;

use stateright::{Model, Property};

use self::{
    control::{LOG_MAX, Proposal, Roster},
    subject::Proof,
    wait::Timers,
};
use crate::{
    Rule, Scenario,
    set::{NODES_MAX, Set},
};

const WAITER: usize = 0;

/// The terms of a lease, from the loosest to the strictest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Terms {
    #[default]
    NoLease,
    One,
    Majority,
}

/// The bounds of a scenario.
#[derive(Clone, Copy)]
pub(crate) struct Leases {
    /// The writers, including those that are joining.
    writers: Set,
    joining: Set,
    subject: usize,
    /// The subject's first terms.
    terms: Terms,
    /// The terms that it wants at first.
    wanted: Terms,
    /// The terms of the other writers.
    writer_terms: Terms,
    /// The number of activations and removals.
    changes: u8,
    /// How often the subject restarts or wants other terms.
    wishes: u8,
    /// The terms that it can want.
    choices: &'static [Terms],
    has_removals: bool,
    /// Whether Raft records the stops of removed nodes.
    has_stops: bool,
    without: Option<Rule>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// Raft's log, up to the index `newest`.
    log: [Roster; LOG_MAX],
    newest: u8,
    /// The writers that have recorded a proof under the current writers.
    synced: Set,
    delayed: Option<Proposal>,
    /// The index in the log that each node has applied.
    applied: [u8; NODES_MAX],
    /// The epoch to which each replica has skipped, if that is after its view's.
    skipped: [u8; NODES_MAX],
    /// The nodes that have the change on disk.
    holders: Set,
    /// The least epoch with which each holder can report the change.
    reports: [u8; NODES_MAX],
    newcomers: Set,
    /// The nodes whose process has ended.
    halted: Set,
    wanted: Terms,
    /// The subject's newest reply from each writer.
    replies: [Option<Proof>; NODES_MAX],
    by_majority: Option<Proof>,
    timers: Timers,
    /// Whether a wait that covers the subject has succeeded.
    is_covered: bool,
    changes_left: u8,
    wishes_left: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A node applies Raft's log up to an index.
    Apply(usize, u8),
    /// A replica takes the epoch in a writer's heartbeat, without that writer's roster.
    Skip(usize, usize),
    /// The first writer makes the change, or another node receives it.
    Store(usize),
    /// A newcomer catches up with a writer.
    Settle(usize, usize),
    /// A writer's reply to a probe reaches the subject.
    Reply(usize),
    /// A writer records its proof under the current writers.
    Sync(usize),
    Activate(usize),
    Remove(usize),
    /// A removed node's process ends, and Raft records its stop.
    Halt(usize),
    /// The leader outlasts a removed node's lease, and Raft records its stop.
    Outlast(usize),
    /// The profile asks the subject for other terms.
    Want(Terms),
    /// The subject restarts with these settings.
    Restart(Terms),
    /// Raft receives the subject's next step towards the wanted terms.
    Propose,
    /// A copy of that proposal stays in the network.
    Delay,
    /// The copy reaches Raft.
    Arrive,
    /// The wait starts a timer, which ends.
    Time,
    /// The wait succeeds.
    Succeed,
}

impl Leases {
    /// Returns `None` for a scenario of another model.
    pub(crate) fn of(scenario: Scenario, without: Option<Rule>) -> Option<Self> {
        use Terms::{Majority, NoLease, One};
        let base = Self {
            writers: Set::of(0..3),
            joining: Set::of([2]),
            subject: 3,
            terms: One,
            wanted: One,
            writer_terms: NoLease,
            changes: 2,
            wishes: 0,
            choices: &[],
            has_removals: true,
            has_stops: true,
            without,
        };
        let deadline = Self { terms: Majority, wanted: Majority, writer_terms: Majority, ..base };
        let four = Self { writers: Set::of(0..4), joining: Set::of([3]), ..deadline };
        let fixed = Self { joining: Set::default(), has_stops: false, ..base };
        Some(match scenario {
            Scenario::OneWitness => base,
            Scenario::LeasedWitness => Self { writer_terms: Majority, has_stops: true, ..fixed },
            Scenario::MajorityReplica => deadline,
            Scenario::MajorityWriter => Self { subject: 2, has_stops: false, ..four },
            Scenario::FiveWriters => Self {
                writers: Set::of(0..5),
                joining: Set::of(3..5),
                subject: 2,
                has_removals: false,
                ..deadline
            },
            Scenario::NewWriter => Self { has_stops: false, ..four },
            Scenario::Terms => Self {
                writers: Set::of(0..2),
                subject: 2,
                changes: 0,
                wishes: 3,
                choices: &[NoLease, One, Majority],
                ..fixed
            },
            Scenario::TermsAndWriters => Self { wanted: Majority, ..fixed },
            Scenario::WaitingReplica => Self {
                writers: Set::of([1, 2]),
                joining: Set::of([2, 3]),
                has_stops: false,
                ..base
            },
            Scenario::Barrier | Scenario::AbsentReplica | Scenario::CopiedReplica => return None,
        })
    }

    fn has(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn nodes(&self) -> Set {
        self.writers.with(self.subject).with(WAITER)
    }

    /// Changes the state, unless the step is impossible. The caller then discards the state.
    fn step(&self, state: &mut State, step: Step) -> Option<()> {
        match step {
            Step::Apply(node, index) => self.apply(state, node, index),
            Step::Skip(node, writer) => self.skip(state, node, writer),
            Step::Store(node) => self.store(state, node),
            Step::Settle(node, writer) => self.settle(state, node, writer),
            Step::Reply(writer) => self.reply(state, writer),
            Step::Sync(writer) => self.sync(state, writer),
            Step::Activate(node) => self.activate(state, node),
            Step::Remove(node) => self.remove(state, node),
            Step::Halt(node) => self.halt(state, node),
            Step::Outlast(node) => self.outlast(state, node),
            Step::Want(terms) => state.want(terms),
            Step::Restart(terms) => {
                (state.replies, state.by_majority) = Default::default();
                state.skipped[self.subject] = 0;
                self.combine(state);
                state.want(terms)
            }
            Step::Propose => self.set_lease(state, self.proposal(state)?),
            Step::Delay => {
                state.delayed = Some(self.proposal(state)?);
                Some(())
            }
            Step::Arrive => {
                let proposal = state.delayed.take()?;
                self.set_lease(state, proposal)
            }
            Step::Time => self.time(state),
            Step::Succeed => self.succeed(state),
        }
    }

    fn apply(&self, state: &mut State, node: usize, index: u8) -> Option<()> {
        let before = *state.view(node);
        state.applied[node] = index;
        if state.skipped[node] <= state.view(node).epoch {
            state.skipped[node] = 0;
        }
        if node == WAITER {
            self.restart_timers(state, &before);
        } else if node == self.subject {
            self.roster_changed(state, &before);
        }
        Some(())
    }

    /// `Replication::skip_to`. In this model, only a change of the writers concerns every node.
    fn skip(&self, state: &mut State, node: usize, writer: usize) -> Option<()> {
        let (own, theirs) = (state.epoch(node), state.view(writer));
        let is_same = theirs.writers_epoch <= own || !self.has(Rule::SkipNeedsSharedEpoch);
        (state.are_linked(node, writer) && theirs.epoch > own && is_same).then_some(())?;
        state.skipped[node] = theirs.epoch;
        Some(())
    }

    fn store(&self, state: &mut State, node: usize) -> Option<()> {
        let is_origin = self.writers.iter().next() == Some(node);
        let sources = state.holders.and(self.writers).filter(|it| state.are_linked(node, it));
        (is_origin && state.runs(node) || !sources.is_empty()).then(|| state.store(node))
    }

    /// `Newcomer::may_serve`
    fn settle(&self, state: &mut State, node: usize, writer: usize) -> Option<()> {
        let view = state.view(node);
        let vouches = view.active.and(self.writers).minus(state.newcomers).has(writer)
            && state.are_linked(node, writer)
            && state.view(writer).epoch >= view.changed[node];
        (view.active.has(node) && vouches).then_some(())?;
        state.newcomers = state.newcomers.without(node);
        if state.holders.has(writer) && self.has(Rule::NewcomerCatchesUp) {
            state.store(node);
        }
        Some(())
    }

    /// Clears the values that no later step reads, so that the search merges more states.
    fn forget(&self, state: &mut State) {
        let epoch = if state.is_covered { u8::MAX } else { state.view(WAITER).epoch };
        state.reports = state.reports.map(|report| if report <= epoch { 0 } else { report });
        if state.is_covered {
            state.timers = Timers::default();
        }
        if state.changes_left == 0 {
            state.synced = Set::default();
        }
        let roster = *state.roster();
        state.delayed.take_if(|proposal| self.is_late(&roster, *proposal));
        let oldest = self.nodes().iter().map(|node| state.applied[node]).min();
        state.log[..usize::from(oldest.unwrap_or_default())].fill(Roster::default());
    }

    /// Whether the subject answers again with each smallest group of witnesses, once all leases
    /// have expired and only that group is connected.
    fn recovers(&self, state: &State) -> bool {
        let roster = state.roster();
        let writers = roster.active.and(self.writers);
        let size = if self.has_majority_leases(roster) { writers.len() / 2 + 1 } else { 1 };
        let groups = writers.subsets().filter(|group| {
            group.len() == size
                && !group.minus(state.newcomers).is_empty()
                && (group.has(self.subject) || !writers.has(self.subject))
        });
        !roster.active.has(self.subject)
            || groups.into_iter().all(|it| self.recovers_in(*state, it))
    }

    fn recovers_in(&self, mut state: State, group: Set) -> bool {
        let (members, newest) = (group.with(self.subject), state.newest);
        for node in members.iter() {
            self.apply(&mut state, node, newest);
        }
        self.expire(&mut state);
        for node in members.and(state.newcomers).iter() {
            group.iter().find_map(|writer| self.settle(&mut state, node, writer));
        }
        // The first reply to a writer comes from a writer whose own lease has expired.
        let is_stuck = self.writer_terms == Terms::Majority
            && group.len() > 1
            && !self.replies_without_lease(WAITER);
        for writer in group.iter().filter(|_| !is_stuck) {
            self.reply(&mut state, writer);
        }
        self.answers(&state)
    }
}

impl State {
    /// Returns Raft's newest state.
    fn roster(&self) -> &Roster {
        &self.log[usize::from(self.newest)]
    }

    /// Returns the control state that a node has applied.
    fn view(&self, node: usize) -> &Roster {
        &self.log[usize::from(self.applied[node])]
    }

    /// Returns the epoch that a node reports.
    fn epoch(&self, node: usize) -> u8 {
        self.view(node).epoch.max(self.skipped[node])
    }

    /// A node that has read its removal fences itself.
    fn runs(&self, node: usize) -> bool {
        !self.halted.has(node) && !self.view(node).removed.has(node)
    }

    /// `Replication::is_open`, at both ends
    fn are_linked(&self, one: usize, other: usize) -> bool {
        let accepts = |node, peer| self.runs(node) && !self.view(node).removed.has(peer);
        one != other && accepts(one, other) && accepts(other, one)
    }

    fn store(&mut self, node: usize) {
        if !self.holders.has(node) {
            self.holders = self.holders.with(node);
            self.reports[node] = self.epoch(node);
        }
    }

    fn want(&mut self, terms: Terms) -> Option<()> {
        self.wishes_left = self.wishes_left.checked_sub(1)?;
        self.wanted = terms;
        Some(())
    }
}

impl Model for Leases {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let mut state = State {
            synced: self.writers.minus(self.joining),
            newcomers: self.joining,
            wanted: self.wanted,
            changes_left: self.changes,
            wishes_left: self.wishes,
            ..State::default()
        };
        let terms = if self.joining.has(self.subject) { Terms::NoLease } else { self.terms };
        let active = self.nodes().minus(self.joining);
        state.log[0] = Roster { active, promised: terms, enforced: terms, ..Roster::default() };
        vec![state]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        let roster = state.roster();
        for node in self.nodes().filter(|node| state.runs(node)).iter() {
            // Only at the subject does one jump in the log differ from several.
            let count = if node == self.subject { LOG_MAX } else { 1 };
            let later = (state.applied[node] + 1..=state.newest).take(count);
            steps.extend(later.map(|index| Step::Apply(node, index)));
            if !self.writers.has(node) {
                steps.extend(self.writers.iter().map(|writer| Step::Skip(node, writer)));
            }
            if state.newcomers.has(node) {
                steps.extend(self.writers.iter().map(|writer| Step::Settle(node, writer)));
            }
        }
        steps.extend(
            self.nodes().minus(state.holders).without(self.subject).iter().map(Step::Store),
        );
        steps.extend(self.writers.iter().map(Step::Reply));
        if state.changes_left > 0 {
            steps.extend(self.writers.minus(state.synced).iter().map(Step::Sync));
            steps.extend(self.joining.iter().map(Step::Activate));
            steps.extend(roster.active.iter().filter(|_| self.has_removals).map(Step::Remove));
        }
        for node in roster.departing().iter().filter(|_| self.has_stops) {
            steps.extend([Step::Halt(node), Step::Outlast(node)]);
        }
        for terms in self.choices.iter().filter(|_| state.wishes_left > 0) {
            steps.extend([Step::Want(*terms), Step::Restart(*terms)]);
        }
        steps.extend([Step::Propose, Step::Delay, Step::Arrive]);
        if !state.is_covered {
            steps.extend([Step::Time, Step::Succeed]);
        }
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = *before;
        self.step(&mut state, step)?;
        self.forget(&mut state);
        (state != *before).then_some(state)
    }

    /// With the change on its disk, the subject can never answer without it.
    fn within_boundary(&self, state: &State) -> bool {
        !state.holders.has(self.subject)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(
                "no node answers without the change",
                |model: &Self, state: &State| !(state.is_covered && model.answers(state)),
            ),
            Property::always("a node with its witnesses answers again", Self::recovers),
            Property::sometimes("the wait succeeds without the subject", |_, state: &State| {
                state.is_covered
            }),
        ]
    }
}
