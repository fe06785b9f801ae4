//! The wait at node 0, as in `replication/src/{lease,wait}.rs`. Its scope is the subject, or all
//! serving nodes.

use super::{Leases, State, Terms, WAITER, control::Roster};
use crate::{Rule, set::Set};

/// The timers that have ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Timers {
    all: bool,
    majority: bool,
}

impl Leases {
    /// `advance_fencing`, where `holders` have the news
    pub(super) fn timers_for(&self, roster: &Roster, holders: Set) -> Timers {
        let writers = roster.active.and(self.writers);
        let (copies, writers) = (holders.and(writers).len(), writers.len());
        let slack = |rule| usize::from(!self.has(rule));
        Timers {
            all: copies + slack(Rule::TimerNeedsAllWriters) >= writers,
            majority: 2 * (copies + slack(Rule::TimerNeedsMajority)) > writers,
        }
    }

    pub(super) fn time(&self, state: &mut State) -> Option<()> {
        let Timers { all, majority } = self.timers_for(state.view(WAITER), self.reached(state));
        let timers =
            Timers { all: all || state.timers.all, majority: majority || state.timers.majority };
        (state.holders.has(WAITER) && timers != state.timers).then_some(())?;
        state.timers = timers;
        self.expire(state);
        Some(())
    }

    /// `set_renewals`
    pub(super) fn restart_timers(&self, state: &mut State, before: &Roster) {
        let writers =
            |roster: &Roster| (roster.writers_epoch, roster.departing().and(self.writers));
        if writers(before) != writers(state.view(WAITER)) && self.has(Rule::TimersRestart) {
            state.timers = Timers::default();
        }
    }

    /// `standing` and `departing`
    pub(super) fn succeed(&self, state: &mut State) -> Option<()> {
        let view = state.view(WAITER);
        (view.epoch == state.epoch(WAITER) || !self.has(Rule::WaitNeedsFleet)).then_some(())?;
        let scope = self.nodes().filter(|it| view.active.has(it) || view.departing().has(it));
        let mut missing = scope.minus(self.reached(state)).iter();
        let is_fenced = |node| self.is_fenced(state, view, node, state.timers);
        let covers_all = missing.all(is_fenced);
        let covers_subject = view.active.has(self.subject) && is_fenced(self.subject);
        state.is_covered =
            state.runs(WAITER) && state.holders.has(WAITER) && (covers_all || covers_subject);
        Some(())
    }

    /// Returns the holders whose report does not stop the wait with a newer roster.
    fn reached(&self, state: &State) -> Set {
        let epoch = state.epoch(WAITER);
        let is_known = |node: usize| state.reports[node] <= epoch;
        state.holders.filter(|node| is_known(node) || !self.has(Rule::WaitNeedsNewestRoster))
    }

    /// `fenced_in_ms` and `lease_left_ms`
    pub(super) fn is_fenced(
        &self,
        state: &State,
        view: &Roster,
        node: usize,
        timers: Timers,
    ) -> bool {
        match self.promise_of(view, node) {
            Terms::NoLease => false,
            Terms::One => timers.all && !self.is_follower(state, view, node),
            Terms::Majority => timers.majority,
        }
    }

    /// `removed_writer_of`. The node's report of its epoch arrives at once.
    fn is_follower(&self, state: &State, view: &Roster, node: usize) -> bool {
        let mut removed = view.departing().and(self.writers).iter();
        self.has(Rule::FollowerIsNotFenced)
            && self.promise_of(view, node) == Terms::One
            && removed.any(|writer| state.epoch(node) < view.changed[writer])
    }
}
