//! Lets a wait fence a replica at once, if its lease had lapsed before the change.
//!
//! A proof is as old as the probe that it answers. A writer that has a change, and has had no probe
//! from a replica for a lease, thus backs no valid proof without that change.
//!
//! **Invariants.** A silence counts only together with the writes that the writer had then. No
//! silence reaches back beyond the start of this process, or beyond a change of the writers.
//!
//! **Must not know:** the scope of a wait.

use std::collections::BTreeMap;

use crdt::{VersionVector, dominates};

use crate::{MemberState, NodeId, Replication};

/// Further absent replicas are left to the timers.
const REPORTED_MAX: usize = 64;

/// This writer's record of the probes of leased replicas.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    /// The monotonic time of each one's last probe, or of this writer's first look.
    last_ms: BTreeMap<NodeId, u64>,
    /// Those that were silent for a lease at the last look.
    lapsed: Vec<NodeId>,
}

/// The silences in a writer's last heartbeat, with its durable writes.
#[derive(Debug)]
pub(crate) struct Silences(pub(crate) BTreeMap<NodeId, u64>, pub(crate) VersionVector);

impl<P> Replication<P> {
    pub(crate) fn note_probe(&mut self, peer: NodeId) {
        self.probes.last_ms.entry(peer).and_modify(|ms| *ms = self.monotonic_ms);
    }

    /// An earlier incarnation probes under the id of its successor, so only active nodes count.
    pub(crate) fn find_lapsed(&mut self) {
        let (now_ms, before) = (self.monotonic_ms, std::mem::take(&mut self.probes).last_ms);
        if self.is_replica(self.me) {
            return;
        }
        for (node, lease) in &self.leases.replicas {
            if self.is_replica(*node) && self.state_of(*node) == MemberState::Active {
                let last_ms = before.get(node).copied().unwrap_or(now_ms);
                self.probes.last_ms.insert(*node, last_ms);
                let has_lapsed = now_ms.saturating_sub(last_ms) >= lease.duration_ms;
                self.probes.lapsed.extend(has_lapsed.then_some(*node));
            }
        }
        self.probes.lapsed.truncate(REPORTED_MAX);
    }

    /// Returns the time since the last probe of each replica whose lease has lapsed here.
    pub(crate) fn unprobed_ms(&self) -> BTreeMap<NodeId, u64> {
        let silence = |node: &NodeId| Some((*node, self.own_silence_ms(*node)?));
        self.probes.lapsed.iter().filter_map(silence).collect()
    }

    fn own_silence_ms(&self, node: NodeId) -> Option<u64> {
        Some(self.monotonic_ms.saturating_sub(*self.probes.last_ms.get(&node)?))
    }

    /// Returns the least silence of `node` among the active writers, if each has the token.
    pub(crate) fn least_silence_ms(&self, node: NodeId, token: &VersionVector) -> Option<u64> {
        let silence_at = |writer: NodeId| {
            if writer == self.me {
                return self.own_silence_ms(node).filter(|_| dominates(self.log.durable(), token));
            }
            let Silences(silent_ms, durable) = self.streams.get(&writer)?.silences.as_ref()?;
            silent_ms.get(&node).copied().filter(|_| dominates(durable, token))
        };
        self.active_writers().map(silence_at).min()?
    }
}
