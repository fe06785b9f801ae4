//! Raft's rules for the roster and the terms, as in `node/src/control`.

use super::{Leases, State, Terms};
use crate::{
    Rule,
    set::{NODES_MAX, Set},
};

/// The most entries in Raft's log.
pub(super) const LOG_MAX: usize = 7;

/// One state of the control plane. A node in neither `active` nor `removed` is joining.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Roster {
    pub(super) epoch: u8,
    pub(super) writers_epoch: u8,
    /// The epoch of each entry's last change.
    pub(super) changed: [u8; NODES_MAX],
    pub(super) active: Set,
    pub(super) removed: Set,
    pub(super) stopped: Set,
    /// The subject's terms.
    pub(super) promised: Terms,
    pub(super) enforced: Terms,
}

/// The subject's next terms, and the epoch under which it chose them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposal {
    pub(super) promised: Terms,
    pub(super) enforced: Terms,
    pub(super) epoch: u8,
}

impl Roster {
    pub(super) fn departing(&self) -> Set {
        self.removed.minus(self.stopped)
    }

    fn with_change_of(mut self, node: usize) -> Self {
        self.epoch += 1;
        self.changed[node] = self.epoch;
        self
    }
}

impl State {
    fn append(&mut self, roster: Roster) -> Option<()> {
        self.newest += 1;
        *self.log.get_mut(usize::from(self.newest))? = roster;
        Some(())
    }
}

impl Leases {
    pub(super) fn promise_of(&self, roster: &Roster, node: usize) -> Terms {
        if node == self.subject { roster.promised } else { self.writer_terms }
    }

    pub(super) fn has_majority_leases(&self, roster: &Roster) -> bool {
        self.writer_terms.max(roster.enforced) == Terms::Majority
    }

    /// `activate_node` and `start_majority_lease`. The proposal may be arbitrarily late.
    pub(super) fn activate(&self, state: &mut State, node: usize) -> Option<()> {
        let mut roster = *state.roster();
        (!roster.active.has(node) && !roster.removed.has(node)).then_some(())?;
        roster.active = roster.active.with(node);
        if node == self.subject && self.has(Rule::NewNodeNeedsMajority) {
            (roster.promised, roster.enforced) = (self.writer_terms, self.writer_terms);
        }
        self.set_state(state, node, roster)
    }

    /// `remove_node`
    pub(super) fn remove(&self, state: &mut State, node: usize) -> Option<()> {
        let mut roster = *state.roster();
        (roster.active, roster.removed) = (roster.active.without(node), roster.removed.with(node));
        (!roster.active.and(self.writers).is_empty()).then_some(())?;
        self.set_state(state, node, roster)
    }

    /// `set_state` and `can_change_writers`
    fn set_state(&self, state: &mut State, node: usize, roster: Roster) -> Option<()> {
        state.changes_left = state.changes_left.checked_sub(1)?;
        let mut roster = roster.with_change_of(node);
        if self.writers.has(node) {
            let writers = state.roster().active.and(self.writers);
            let can_change = !self.has_majority_leases(state.roster())
                || 2 * state.synced.and(writers).len() > writers.len()
                || !self.has(Rule::WritersChangeOneAtATime);
            can_change.then_some(())?;
            (roster.writers_epoch, state.synced) = (roster.epoch, Set::default());
        }
        state.append(roster)
    }

    /// `synced_epoch` in `lease_to_propose`. Another writer than the subject gets its proof in this
    /// step, from witnesses that lack the change if there are enough of them.
    pub(super) fn sync(&self, state: &mut State, node: usize) -> Option<()> {
        let view = *state.view(node);
        let writers = view.active.and(self.writers);
        let is_current = view.writers_epoch == state.roster().writers_epoch;
        (is_current && writers.has(node) && self.has_majority_leases(&view)).then_some(())?;
        if node == self.subject {
            state.by_majority.filter(|proof| proof.epoch >= view.writers_epoch)?;
        } else {
            let witnesses = writers.filter(|writer| {
                self.reply_epoch(state, node, writer).is_some_and(|it| it >= view.writers_epoch)
            });
            let is_majority = |others: Set| 2 * others.with(node).len() > writers.len();
            is_majority(witnesses).then_some(())?;
            if !is_majority(witnesses.minus(state.holders)) {
                state.store(node);
            }
        }
        state.synced = state.synced.with(node);
        Some(())
    }

    /// `set_lease`
    pub(super) fn set_lease(&self, state: &mut State, proposal: Proposal) -> Option<()> {
        let Proposal { mut promised, enforced, epoch: _ } = proposal;
        let roster = *state.roster();
        let is_enforced = promised <= enforced.min(roster.enforced);
        (!self.is_late(&roster, proposal) && is_enforced).then_some(())?;
        if enforced > roster.enforced && !self.has(Rule::EnforceBeforePromise) {
            promised = enforced;
        }
        state.append(Roster { promised, enforced, ..roster.with_change_of(self.subject) })
    }

    pub(super) fn is_late(&self, roster: &Roster, proposal: Proposal) -> bool {
        roster.removed.has(self.subject)
            || proposal.epoch < roster.changed[self.subject] && self.has(Rule::LateStepIsRefused)
    }

    pub(super) fn halt(&self, state: &mut State, node: usize) -> Option<()> {
        state.halted = state.halted.with(node);
        Self::note_stopped(state, node)
    }

    /// `ending_leases` and `last_lease_ms`
    pub(super) fn outlast(&self, state: &mut State, node: usize) -> Option<()> {
        let roster = *state.roster();
        let knows = |writer| {
            state.view(writer).epoch >= roster.changed[node] || !self.has(Rule::StopNeedsWitnesses)
        };
        let timers = self.timers_for(&roster, self.writers.filter(knows));
        self.is_fenced(state, &roster, node, timers).then_some(())?;
        if node == self.subject {
            self.expire(state);
        }
        Self::note_stopped(state, node)
    }

    /// A stop does not advance the epoch.
    fn note_stopped(state: &mut State, node: usize) -> Option<()> {
        let roster = *state.roster();
        state.append(Roster { stopped: roster.stopped.with(node), ..roster })
    }
}
