//! Freshness probes: a node proves how recently it had every write that the writers had.
//!
//! The node puts its clock reading in a heartbeat. A writer echoes the reading beside its own
//! version vector. Once that vector is durable here, the node is as fresh as the reading.
//!
//! **Invariants.** A proof dates from the sending of the probe, so a delayed reply proves only an
//! old state. No clock is compared with another node's. Proofs do not survive a restart.
//!
//! **Must not know:** which requests a stale node refuses.

use std::collections::{BTreeMap, VecDeque};

use crdt::{VersionVector, dominates};

use crate::{NodeId, Progress, Replication};

/// The longest time between probes, outside a large fleet. It is below the idle interval, so probes
/// and their replies replace the idle heartbeats.
const PROBE_MS_MAX: u64 = 180;
/// The most replies per writer that wait for their transactions to arrive.
const PENDING_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct Freshness {
    /// The time of the newest probe; 0 for none.
    pub(crate) probe_ms: u64,
    /// The longest time between probes that the bound permits.
    pub(crate) every_ms: Option<u64>,
    pending: BTreeMap<NodeId, VecDeque<(Proof, VersionVector)>>,
    proven: BTreeMap<NodeId, Proof>,
    by_one: Option<Proof>,
    by_half: Option<Proof>,
    by_majority: Option<Proof>,
    echoes: Echoes,
}

/// The active writers that must confirm a proof. A writer counts itself as always fresh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Witnesses {
    /// Any one.
    One,
    /// At least half, and therefore a member of every majority.
    Half,
    /// More than half, each of which knew the current set of writers.
    Majority,
}

/// The peers whose probes a writer answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Echoes {
    /// Every peer.
    #[default]
    All,
    /// The other writers.
    Writers,
    /// No peer.
    None,
}

/// A node has every write that certain writers had at some moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The moment is no earlier than this, on the node's own clock.
    pub at_ms: u64,
    /// The writers' rosters had at least this epoch.
    pub epoch: u64,
}

impl<P> Replication<P> {
    /// Probes often enough to prove this bound; `None` stops the probes.
    pub fn set_freshness_bound(&mut self, bound_ms: Option<u64>) {
        self.freshness.every_ms = bound_ms.map(|bound_ms| (bound_ms / 4).max(1));
        // Without probes, nothing would end the endless proof of a writer that was alone.
        self.freshness.by_majority.take_if(|_| bound_ms.is_none());
    }

    /// Whether this node sends probes.
    pub fn is_probing(&self) -> bool {
        self.freshness.every_ms.is_some()
    }

    /// Returns the newest proof that covers at least half of the active writers, and therefore a
    /// member of every majority. A writer counts itself as always fresh.
    pub fn freshness(&self) -> Option<Proof> {
        self.freshness.by_half
    }

    /// Returns the newest proof that these witnesses have confirmed.
    pub fn proof_by(&self, witnesses: Witnesses) -> Option<Proof> {
        match witnesses {
            Witnesses::One => self.freshness.by_one,
            Witnesses::Half => self.freshness.by_half,
            Witnesses::Majority => self.freshness.by_majority,
        }
    }

    /// Chooses the peers whose next probes this node answers.
    pub fn set_echoes(&mut self, echoes: Echoes) {
        self.freshness.echoes = echoes;
    }

    pub(crate) fn echoes_to(&self, peer: NodeId) -> bool {
        match self.freshness.echoes {
            Echoes::All => true,
            Echoes::Writers => self.roster.is_origin(peer),
            Echoes::None => false,
        }
    }

    pub(crate) fn probe_due_ms(&self) -> Option<u64> {
        let every_ms = self.freshness.every_ms?;
        let pace_ms = if self.is_replica(self.me) { self.fleet.pace_ms } else { 0 };
        Some(self.freshness.probe_ms.saturating_add(every_ms.min(PROBE_MS_MAX.max(pace_ms))))
    }

    pub(crate) fn probe(&mut self) {
        self.freshness.probe_ms = self.now_ms;
        for writer in self.origins.clone() {
            self.send_heartbeat(writer);
        }
    }

    /// Records that `peer` had `progress` after it received the probe of `at_ms`.
    pub(crate) fn echoed(&mut self, peer: NodeId, at_ms: u64, progress: &Progress) {
        if at_ms > self.freshness.probe_ms || !self.roster.is_origin(peer) {
            return;
        }
        let pending = self.freshness.pending.entry(peer).or_default();
        pending.truncate(PENDING_MAX - 1);
        pending.push_back((Proof { at_ms, epoch: progress.epoch }, progress.durable.clone()));
        self.confirm_freshness();
    }

    /// Accepts the replies whose transactions have become durable.
    pub(crate) fn confirm_freshness(&mut self) {
        if self.freshness.every_ms.is_none() {
            return;
        }
        for (writer, pending) in &mut self.freshness.pending {
            // A newer roster may have writers that this node would leave out of the quorum.
            let is_met = |(proof, vector): &mut (Proof, VersionVector)| {
                proof.epoch <= self.roster.epoch && dominates(self.log.durable(), vector)
            };
            while let Some((proof, _)) = pending.pop_front_if(is_met) {
                self.freshness.proven.insert(*writer, proof);
            }
        }
        self.combine_proofs();
    }

    fn combine_proofs(&mut self) {
        let own = Proof { at_ms: u64::MAX, epoch: self.roster.epoch };
        let proof = |writer| {
            if writer == self.me { Some(own) } else { self.freshness.proven.get(&writer).copied() }
        };
        let mut proofs: Vec<Proof> = self.active_writers().filter_map(proof).collect();
        proofs.sort_by_key(|proof| std::cmp::Reverse(proof.at_ms));
        let writers = self.active_writers().count();
        self.freshness.by_one = newest(&proofs, 1);
        self.freshness.by_half = newest(&proofs, writers.div_ceil(2));
        proofs.retain(|proof| proof.epoch >= self.renewals.writers_epoch);
        // A lease outlives a change of the writers, or each change would briefly refuse checks.
        let earlier = self.freshness.by_majority.filter(|_| self.renewals.enforces_majority);
        let earlier = earlier.map(|proof| Proof { at_ms: proof.at_ms.min(self.now_ms), ..proof });
        self.freshness.by_majority = newest(&proofs, writers / 2 + 1).or(earlier);
    }
}

/// Combines the first `count` of the proofs, which are sorted from the newest to the oldest.
fn newest(proofs: &[Proof], count: usize) -> Option<Proof> {
    let proofs = proofs.get(..count)?;
    let epoch = proofs.iter().map(|proof| proof.epoch).min()?;
    Some(Proof { at_ms: proofs.last()?.at_ms, epoch })
}
