//! The age of a node's state: the time since it last had every write that a writer had.
//!
//! Every node sends probes to the writers, as for a proof of [freshness](crate::freshness). A reply
//! also carries the writer's own ages, so a writer without a direct link has an age too.
//!
//! **Invariants.** An age dates from the sending of a probe, and counts only once the reply's
//! transactions and membership are here. So no heartbeat resets it by arriving.
//!
//! **Must not know:** the limits on a node's age.

use std::collections::{BTreeMap, VecDeque};

use crdt::{VersionVector, dominates};

use crate::{NodeId, Progress, Replication};

/// The least time between two probes that travel with ordinary heartbeats.
const PROBE_MS_MIN: u64 = 150;
/// The most replies per writer that wait for their transactions.
const PENDING_MAX: usize = 64;
/// The age from which a node looks for an [`Obstacle`], and the time for which it remembers signs.
const OBSTACLE_AFTER_MS: u64 = 10_000;

/// The likely reason that a node stays behind a writer from which it receives frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// Transactions arrive, but too slowly.
    SlowLink,
    /// Heartbeats arrive, and transactions do not.
    NoData,
    /// The writer has a newer membership, which Raft has not delivered.
    OldMembership,
}

#[derive(Debug, Default)]
pub(crate) struct Ages {
    pending: BTreeMap<NodeId, VecDeque<Reply>>,
    /// For each writer, a time at which it had no write that this node lacks.
    level_ms: BTreeMap<NodeId, u64>,
}

#[derive(Debug)]
struct Reply {
    durable: VersionVector,
    epoch: u64,
    /// The entries of [`Ages::level_ms`] that hold once this node has the two fields above.
    level_ms: Vec<(NodeId, u64)>,
}

impl<P> Replication<P> {
    /// Returns the last time at which `writer` had no write that this node lacks. It is `None` if
    /// this process has never been level with that writer.
    pub fn level_ms(&self, writer: NodeId) -> Option<u64> {
        self.ages.level_ms.get(&writer).copied()
    }

    /// Returns the reason that this node stays behind `writer`, unless the link is simply down.
    pub fn obstacle(&self, writer: NodeId, now_ms: u64) -> Option<Obstacle> {
        let (link, told) = (self.links.get(&writer)?, self.progress.get(&writer)?);
        let is_recent = |at_ms: u64| now_ms.saturating_sub(at_ms) < OBSTACLE_AFTER_MS;
        let delivers = |writer: &NodeId| {
            self.links.get(writer).and_then(|link| link.data_ms).is_some_and(is_recent)
        };
        // This writer's own transactions are all here, and another one is sending the rest.
        let is_elsewhere = || {
            told.durable.get(&writer) <= self.log.applied().get(&writer)
                && self.origins.iter().any(delivers)
        };
        // After an outage, the age is high before the link has had its chance.
        let behind_since_ms = self.level_ms(writer).max(link.talks_since_ms)?;
        if is_recent(behind_since_ms) || !link.frame_ms.is_some_and(is_recent) {
            None
        } else if told.epoch > self.roster.epoch {
            Some(Obstacle::OldMembership)
        } else if delivers(&writer) || is_elsewhere() {
            Some(Obstacle::SlowLink)
        } else {
            let is_disk_idle = self.log.durable_lsn() == self.log.applied_lsn();
            let lacks = !dominates(self.log.applied(), &told.durable);
            (lacks && is_disk_idle).then_some(Obstacle::NoData)
        }
    }

    /// Records a frame that came directly from `peer`.
    pub(crate) fn note_frame(&mut self, peer: NodeId, is_data: bool) {
        let (link, now_ms) = (self.links.entry(peer).or_default(), self.now_ms);
        let before_ms = link.frame_ms.replace(now_ms);
        if before_ms.is_none_or(|at_ms| now_ms.saturating_sub(at_ms) >= OBSTACLE_AFTER_MS) {
            link.talks_since_ms = Some(now_ms);
        }
        link.heard_ms = Some(now_ms);
        link.data_ms = is_data.then_some(now_ms).or(link.data_ms);
    }

    /// Returns the clock reading for the next heartbeat to `peer`, or 0 for none.
    pub(crate) fn probe_for(&mut self, peer: NodeId) -> u64 {
        let (is_writer, is_timed) = (self.roster.is_origin(peer), self.is_probing());
        let Some(stream) = self.streams.get_mut(&peer).filter(|_| is_writer) else { return 0 };
        if !is_timed && self.now_ms.saturating_sub(stream.asked_ms) >= PROBE_MS_MIN {
            stream.asked_ms = self.now_ms;
        }
        stream.asked_ms = stream.asked_ms.max(self.freshness.probe_ms);
        stream.asked_ms
    }

    /// Returns this node's age for each writer among `nodes`.
    pub(crate) fn ages_of(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, u64> {
        // The extra millisecond keeps rounding from shortening an age that nodes pass in a circle.
        let since = |at_ms| self.now_ms.saturating_sub(at_ms).saturating_add(1);
        let writers = nodes.filter(|node| *node != self.me && self.roster.is_origin(*node));
        writers.map(|node| (node, self.level_ms(node).map_or(u64::MAX, since))).collect()
    }

    /// Records the reply of `writer` to the probe of `at_ms`, with that writer's own ages.
    pub(crate) fn note_reply(
        &mut self,
        (writer, at_ms): (NodeId, u64),
        progress: &[(NodeId, Progress)],
        age_ms: &BTreeMap<NodeId, u64>,
    ) {
        let Some((_, own)) = progress.iter().find(|(node, _)| *node == writer) else { return };
        let others = progress.iter().filter(|(node, _)| *node != writer && *node != self.me);
        let writers = others.map(|(node, _)| *node).filter(|node| self.roster.is_origin(*node));
        let relayed = writers.filter_map(|it| Some((it, at_ms.checked_sub(*age_ms.get(&it)?)?)));
        let level_ms = relayed.chain([(writer, at_ms)]).collect();
        let pending = self.ages.pending.entry(writer).or_default();
        pending.truncate(PENDING_MAX - 1);
        pending.push_back(Reply { durable: own.durable.clone(), epoch: own.epoch, level_ms });
        self.confirm_ages();
    }

    /// Accepts the replies whose transactions have become durable.
    pub(crate) fn confirm_ages(&mut self) {
        let is_met = |reply: &mut Reply| {
            reply.epoch <= self.roster.epoch && dominates(self.log.durable(), &reply.durable)
        };
        for pending in self.ages.pending.values_mut() {
            while let Some(reply) = pending.pop_front_if(is_met) {
                for (writer, at_ms) in reply.level_ms {
                    let known_ms = self.ages.level_ms.entry(writer).or_default();
                    *known_ms = at_ms.max(*known_ms);
                }
            }
        }
    }
}
