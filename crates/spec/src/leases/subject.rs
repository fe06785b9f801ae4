//! The subject's proofs and terms, as in `replication/src/freshness.rs` and `node/src/freshness`.

use super::{
    Leases, State, Terms,
    control::{Proposal, Roster},
};
use crate::{Rule, set::Set};

/// One reply, or the combination of several.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proof {
    pub(super) epoch: u8,
    /// Whether the probe is younger than a lease.
    is_fresh: bool,
}

impl Leases {
    /// `Node::serves` and `check_lease`
    pub(super) fn answers(&self, state: &State) -> bool {
        let view = state.view(self.subject);
        let is_replica = !self.writers.has(self.subject);
        let own = if is_replica { state.wanted.min(Terms::One) } else { Terms::NoLease };
        let is_bound = state.wanted > Terms::NoLease || self.has(Rule::RecordedTermsBind);
        let has_lease = match if is_bound { own.max(view.enforced) } else { own } {
            Terms::NoLease => true,
            Terms::One => !self.witnesses(state, |proof| proof.is_fresh).is_empty(),
            Terms::Majority => state.by_majority.is_some_and(|proof| proof.is_fresh),
        };
        has_lease
            && state.runs(self.subject)
            && view.active.minus(state.newcomers).has(self.subject)
    }

    /// `Node::echoes`, for a writer whose lease has expired
    pub(super) fn replies_without_lease(&self, node: usize) -> bool {
        if self.writers.has(node) {
            self.has(Rule::WritersRenewEachOther)
        } else {
            !self.has(Rule::WitnessNeedsLease)
        }
    }

    /// Returns the epoch in a writer's reply to `node`, if it sends one and the reply counts.
    pub(super) fn reply_epoch(&self, state: &State, node: usize, writer: usize) -> Option<u8> {
        let epoch = state.view(writer).epoch;
        let counts = state.are_linked(node, writer)
            && (!state.roster().stopped.has(writer) || self.replies_without_lease(node))
            && (!state.newcomers.has(writer) || !self.has(Rule::NewcomerIsNoWitness))
            && (epoch <= state.epoch(node) || !self.has(Rule::ReplyNeedsRoster));
        counts.then_some(epoch)
    }

    /// `confirm_freshness`. A delayed reply proves less than this immediate one.
    pub(super) fn reply(&self, state: &mut State, writer: usize) -> Option<()> {
        let epoch = self.reply_epoch(state, self.subject, writer)?;
        if state.holders.has(writer) && self.has(Rule::ReplyNeedsData) {
            state.store(self.subject);
        }
        state.replies[writer] = Some(Proof { epoch, is_fresh: true });
        self.combine(state);
        Some(())
    }

    /// `set_renewals` and `set_roster`
    pub(super) fn roster_changed(&self, state: &mut State, before: &Roster) {
        let view = *state.view(self.subject);
        if view.writers_epoch != before.writers_epoch
            && before.enforced != Terms::Majority
            && self.has(Rule::OldProofNeedsOldTerms)
        {
            state.by_majority = None;
        }
        for writer in view.removed.iter() {
            state.replies[writer] = None;
        }
        self.combine(state);
    }

    /// One lease passes without a probe.
    pub(super) fn expire(&self, state: &mut State) {
        for proof in state.replies.iter_mut().chain([&mut state.by_majority]).flatten() {
            proof.is_fresh = false;
        }
        self.combine(state);
    }

    /// `combine_proofs`
    pub(super) fn combine(&self, state: &mut State) {
        let view = state.view(self.subject);
        let least = if self.has(Rule::ReplyNeedsCurrentWriters) { view.writers_epoch } else { 0 };
        let writers = view.active.and(self.writers).len();
        let needed =
            if self.has(Rule::ProofNeedsMajority) { writers / 2 + 1 } else { writers / 2 }.max(1);
        let suffice = |since: u8, must_be_fresh: bool| {
            let counts = |proof: Proof| proof.epoch >= since && proof.is_fresh >= must_be_fresh;
            self.witnesses(state, counts).len() >= needed
        };
        let epochs = least..=state.epoch(self.subject);
        let epoch = epochs.take_while(|epoch| suffice(*epoch, false)).last();
        let earlier = state.by_majority.filter(|_| view.enforced == Terms::Majority);
        state.by_majority =
            epoch.map(|epoch| Proof { epoch, is_fresh: suffice(least, true) }).or(earlier);
    }

    /// Returns the active writers whose reply passes a test. A writer counts itself as fresh.
    fn witnesses(&self, state: &State, counts: impl Fn(Proof) -> bool) -> Set {
        let view = state.view(self.subject);
        let own = Some(Proof { epoch: view.epoch, is_fresh: true });
        view.active.and(self.writers).filter(|writer| {
            if writer == self.subject { own } else { state.replies[writer] }.is_some_and(&counts)
        })
    }

    /// `lease_to_propose` and `next_terms`
    pub(super) fn proposal(&self, state: &State) -> Option<Proposal> {
        let (view, wanted) = (state.view(self.subject), state.wanted);
        let Roster { promised, enforced, epoch, .. } = *view;
        (state.runs(self.subject) && view.active.has(self.subject)).then_some(())?;
        if wanted > enforced {
            let is_ready = wanted < Terms::Majority || state.by_majority.is_some();
            return is_ready.then_some(Proposal { promised, enforced: wanted, epoch });
        }
        if promised != wanted {
            return Some(Proposal { promised: wanted, enforced, epoch });
        }
        let is_new = |proof: Proof| proof.epoch >= view.changed[self.subject];
        let has_proof = match enforced {
            Terms::NoLease | Terms::One => !self.witnesses(state, is_new).is_empty(),
            Terms::Majority => state.by_majority.is_some_and(is_new),
        };
        let is_due = enforced != wanted && (has_proof || !self.has(Rule::ProofBeforeLoosening));
        is_due.then_some(Proposal { promised, enforced: wanted, epoch })
    }
}
