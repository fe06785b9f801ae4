//! Gaps: what peers have and this node lacks though time has passed.
//!
//! A connected origin that does not deliver is *suspect* for a while: it is not excluded from the
//! subscriptions at the others, so that its transactions come by relay. One that this node holds up
//! is not: it sends no more than a window of what is not on this node's disk. Nor is one whose next
//! transaction is here and waits for its causes: else one late origin would make all suspect, and
//! every link would carry everything. Nor is one that is sending a backlog: on a slow link, copies
//! from the other writers would take most of the bandwidth.
//!
//! **Invariants.** Asking again backs off, so that a slow link is not made slower.
//!
//! **Must not know:** why an origin does not deliver.

use std::collections::BTreeMap;

use crdt::VersionVector;

use crate::{NodeId, Replication, join};

/// How long an origin may stand still before it is suspect.
const GAP_MS: u64 = 100;
/// How long an origin stays suspect.
const SUSPECT_MS: u64 = 2_000;
/// A node that is this far behind an origin has a backlog, and waits this long for its next batch.
const BACKLOG_MS: u64 = 3_000;
/// After how long without an advance everything is asked for again, at first and at most.
const AGAIN_MS: u64 = 1_000;
const AGAIN_MS_MAX: u64 = 30_000;

#[derive(Debug, Default)]
pub(crate) struct Gaps {
    checked_ms: u64,
    gaps: BTreeMap<NodeId, Gap>,
    suspect_until_ms: BTreeMap<NodeId, u64>,
}

#[derive(Debug)]
struct Gap {
    applied: u64,
    since_ms: u64,
    again_ms: u64,
    wait_ms: u64,
}

impl Gaps {
    /// Whether an origin's transactions are missing, or still come by relay.
    pub(crate) fn any(&self) -> bool {
        !self.gaps.is_empty() || !self.suspect_until_ms.is_empty()
    }

    pub(crate) fn is_suspect(&self, node: NodeId) -> bool {
        self.suspect_until_ms.contains_key(&node)
    }
}

impl<P> Replication<P> {
    /// Returns the transactions that the connected writers have.
    fn within_reach(&self) -> VersionVector {
        let mut reach = self.early.reach();
        for (peer, stream) in &self.streams {
            if stream.epoch.is_some()
                && self.roster.is_origin(*peer)
                && let Some(progress) = self.progress.get(peer)
            {
                join(&mut reach, &progress.durable);
            }
        }
        reach
    }

    /// Returns true if a large frame or a long transaction of a writer is arriving. Or if this node
    /// is far behind it, and keeps all that still comes from it.
    fn sends_backlog(&self, writer: NodeId) -> bool {
        let Some(link) = self.links.get(&writer) else { return false };
        let is_recent = |at_ms: u64| self.now_ms.saturating_sub(at_ms) < BACKLOG_MS;
        let bytes_ms = self.streams.get(&writer).and_then(|stream| stream.bytes_ms);
        if bytes_ms.max(self.parts.last_ms(writer)).is_some_and(is_recent) {
            return true;
        }
        self.is_open(writer)
            && self.level_ms(writer).or(link.talks_since_ms).is_some_and(|at_ms| !is_recent(at_ms))
            && link.data_ms.is_some_and(is_recent)
            && self.streams.get(&writer).is_some_and(|stream| !stream.dropped)
    }

    pub(crate) fn check_gaps(&mut self) {
        let now_ms = self.now_ms;
        if now_ms.saturating_sub(self.gaps.checked_ms) < GAP_MS {
            return;
        }
        self.gaps.checked_ms = now_ms;
        let reach = self.within_reach();
        let (applied, durable) = (self.log.applied(), self.log.durable());
        let lacks = |node: &NodeId| {
            let have = applied.get(node);
            have < reach.get(node) && have == durable.get(node) && !self.sends_backlog(*node)
        };
        let lacking: Vec<NodeId> = reach.dots.keys().copied().filter(lacks).collect();
        self.gaps
            .gaps
            .retain(|node, gap| applied.get(node) == gap.applied && lacking.contains(node));
        let mut again = false;
        for origin in lacking {
            let gap = self.gaps.gaps.entry(origin).or_insert(Gap {
                applied: applied.get(&origin),
                since_ms: now_ms,
                again_ms: now_ms.saturating_add(AGAIN_MS),
                wait_ms: AGAIN_MS,
            });
            // Its causes have their own gaps, and a new subscription would only bring copies.
            let has_delivered = self.early.get(&applied.inc(origin)).is_some();
            if has_delivered {
                continue;
            }
            if now_ms.saturating_sub(gap.since_ms) >= GAP_MS {
                let until = now_ms.saturating_add(SUSPECT_MS);
                self.gaps.suspect_until_ms.insert(origin, until);
            }
            if now_ms >= gap.again_ms {
                again = true;
                gap.wait_ms = (gap.wait_ms * 2).min(AGAIN_MS_MAX);
                gap.again_ms = now_ms.saturating_add(gap.wait_ms);
            }
        }
        self.gaps.suspect_until_ms.retain(|_, until| *until > now_ms);
        self.resubscribe_where_changed();
        if again {
            // A missing transaction has its turn in a backlog, and asking would only bring copies.
            let asked = self.streams.keys().copied().filter(|peer| !self.sends_backlog(*peer));
            for peer in asked.collect::<Vec<_>>() {
                self.resubscribe(peer);
            }
        }
    }
}
