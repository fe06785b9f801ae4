//! Keeps the changes of one read replica away from the others, and slows a large fleet's streams.
//!
//! A replica's roster may omit the other replicas. The replica then *skips* the epochs in which
//! only replicas have changed: it takes the epoch from a writer's heartbeat.
//!
//! **Invariants.** A node that reports an epoch knows the writers and the profile of that epoch. A
//! wait that needs other replicas goes on only under a roster that lists them.
//!
//! **Must not know:** how a replica gets its roster.

use crate::{NodeId, Replication, Scope, Stage, WaitRequest};

/// A writer gets about this many idle heartbeats from its replicas in a second, at most.
const IDLE_BEATS_PER_SECOND: u64 = 650;
/// Three heartbeats at this pace fit into the silence that closes a stream.
const PACE_MS_MAX: u64 = 1_500;
/// From this pace on, a writer sends transactions to its replicas only with each sweep.
const GATHERS_FROM_PACE_MS: u64 = 200;
/// The time after a wait or a survey for which a replica still wants the other replicas listed.
const LINGER_MS: u64 = 10_000;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fleet {
    /// 0 until the control plane has told it. Until then, every change concerns every node.
    shared_epoch: u64,
    omits_replicas: bool,
    /// The epoch of the last roster, without any skip.
    roster_epoch: u64,
    /// The values of the next roster for the first two fields.
    next: (u64, bool),
    /// The time since which the roster lists the other replicas.
    pub(crate) listed_ms: u64,
    wanted_until_ms: u64,
    /// The least time between idle heartbeats of a replica and a writer. The writers choose it.
    pub(crate) pace_ms: u64,
}

/// The parts of a writer's heartbeat that only replicas read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct FleetNews {
    /// The epoch of the writer's roster.
    pub epoch: u64,
    /// Only replicas have changed since this epoch. The value 0 says nothing.
    pub shared_epoch: u64,
    /// The least time between idle heartbeats.
    pub pace_ms: u64,
}

impl<P> Replication<P> {
    /// Describes the roster that the next call of [`Self::set_roster`] brings. `shared_epoch` is
    /// the epoch of its last change that concerns every node.
    pub fn set_fleet(&mut self, shared_epoch: u64, omits_replicas: bool) {
        self.fleet.next = (shared_epoch, omits_replicas);
    }

    /// Returns the news for this writer's heartbeats.
    pub fn fleet_news(&self) -> FleetNews {
        let shared_epoch = self.fleet.shared_epoch;
        FleetNews { epoch: self.roster.epoch, shared_epoch, pace_ms: self.fleet.pace_ms }
    }

    /// Takes a writer's news. The caller passes the heartbeat itself next.
    pub fn hear_fleet_news(&mut self, now_ms: u64, peer: NodeId, session: u64, news: FleetNews) {
        self.now_ms = now_ms;
        let is_heard = self.fleet.shared_epoch > 0
            && self.is_replica(self.me)
            && self.roster.is_origin(peer)
            && self.is_open(peer);
        let stream = self.streams.get_mut(&peer).filter(|it| is_heard && it.session == session);
        let Some(stream) = stream else { return };
        self.fleet.pace_ms = news.pace_ms.min(PACE_MS_MAX);
        stream.pace_ms = self.fleet.pace_ms;
        self.index.update(peer, stream);
        if (1..=self.roster.epoch).contains(&news.shared_epoch) {
            self.skip_to(peer, news.epoch);
        }
    }

    fn skip_to(&mut self, writer: NodeId, epoch: u64) {
        // The heartbeat then has no news, so a quiet replica stays quiet.
        self.progress.entry(writer).and_modify(|known| known.epoch = epoch);
        if epoch > self.roster.epoch {
            self.roster.epoch = epoch;
            self.confirm_freshness();
            self.confirm_ages();
            self.check_waits();
        }
    }

    /// Whether the roster lists every replica of its epoch.
    pub fn knows_fleet(&self) -> bool {
        !self.fleet.omits_replicas && self.fleet.roster_epoch == self.roster.epoch
    }

    /// Whether a wait or a survey has recently needed the other replicas.
    pub fn wants_fleet(&self, now_ms: u64) -> bool {
        now_ms < self.fleet.wanted_until_ms
    }

    pub(crate) fn want_fleet(&mut self) {
        self.fleet.wanted_until_ms = self.now_ms.saturating_add(LINGER_MS);
    }

    /// Returns the oldest epoch with the writers and the profile of this node's roster.
    pub(crate) fn shared_epoch(&self) -> u64 {
        if self.fleet.shared_epoch == 0 { self.roster.epoch } else { self.fleet.shared_epoch }
    }

    /// Takes the values for a roster of `epoch`. Returns true if it concerns every node.
    pub(crate) fn renew_fleet(&mut self, epoch: u64) -> bool {
        let (Fleet { shared_epoch, omits_replicas, .. }, now_ms) = (self.fleet, self.now_ms);
        (self.fleet.shared_epoch, self.fleet.omits_replicas) = self.fleet.next;
        self.fleet.roster_epoch = epoch;
        if omits_replicas {
            self.fleet.listed_ms = now_ms;
        }
        shared_epoch == 0 || shared_epoch != self.fleet.shared_epoch
    }

    /// Chooses a writer's pace by the number of its streams to replicas.
    pub(crate) fn set_fleet_pace(&mut self) {
        if self.roster.is_origin(self.me) {
            let replicas = self.streams.len().saturating_sub(self.origins.len()) as u64;
            self.fleet.pace_ms = PACE_MS_MAX.min(1_000 * replicas / IDLE_BEATS_PER_SECOND);
        }
    }

    /// Whether the replicas' transactions wait for the next sweep, so that each gets fewer frames.
    pub(crate) fn gathers_for_replicas(&self) -> bool {
        self.fleet.pace_ms >= GATHERS_FROM_PACE_MS
            && self.waits.is_empty()
            && self.index.waiting.is_empty()
    }

    /// Whether a wait can depend on a replica other than this node.
    pub(crate) fn needs_fleet(&self, request: &WaitRequest) -> bool {
        request.stage == Stage::Stable || self.has_other_replicas(&request.scope)
    }

    pub(crate) fn has_other_replicas(&self, scope: &Scope) -> bool {
        match scope {
            Scope::Quorum => false,
            Scope::Nodes(nodes) => {
                nodes.iter().any(|node| *node != self.me && !self.roster.is_origin(*node))
            }
            Scope::All | Scope::Serving | Scope::Regions | Scope::Region(_) => true,
        }
    }
}
