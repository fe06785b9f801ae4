//! Whether the node is quiet: nothing has changed for a while, and every peer is on time.
//!
//! A quiet node sends fewer heartbeats, and the caller may pause its own periodic work.
//!
//! **Invariants.** A quiet node detects no failure later than a busy one. A late writer ends the
//! quiet long before its silence closes the stream. Freshness probes keep their own pace.
//!
//! **Must not know:** the work that the caller pauses.

use crate::{Effect, Frame, NodeId, Replication, SILENCE_MS_MAX, stream::Stream};

/// The time between a quiet node's heartbeats.
pub(crate) const HEARTBEAT_QUIET_MS: u64 = 500;
/// The time without activity after which a node is quiet.
const QUIET_AFTER_MS: u64 = SILENCE_MS_MAX;
/// The silence after which a peer has missed a heartbeat.
const LATE_AFTER_MS: u64 = 2 * HEARTBEAT_QUIET_MS;

#[derive(Debug, Default)]
pub(crate) struct Activity {
    last_ms: u64,
    /// Whether any stream may have the quiet pace.
    has_slowed: bool,
}

impl<P> Replication<P> {
    /// Whether the node has had no activity for a while.
    pub fn is_quiet(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.activity.last_ms) >= QUIET_AFTER_MS
    }

    /// Ends the quiet. The caller reports each change that replication does not see.
    pub fn note_activity(&mut self, now_ms: u64) {
        self.activity.last_ms = now_ms;
        if self.activity.has_slowed {
            self.set_pace(now_ms);
        }
    }

    /// Counts each pending effect but a heartbeat as activity.
    pub(crate) fn note_effects(&mut self) {
        let is_heartbeat = |it: &_| matches!(it, Effect::Send { frame: Frame::Heartbeat(_), .. });
        if !self.out.iter().all(is_heartbeat) {
            self.note_activity(self.now_ms);
        }
    }

    /// Keeps a node busy while it has work that ticks advance, and slows a quiet node's heartbeats.
    pub(crate) fn check_quiet(&mut self) {
        let now_ms = self.now_ms;
        let is_late = |(peer, stream): (&NodeId, &Stream)| {
            now_ms.saturating_sub(stream.heard_ms) > LATE_AFTER_MS.max(2 * stream.pace_ms)
                && !self.is_replica(*peer)
        };
        if self.gaps.any()
            || self.is_outvoted()
            || !self.waits.is_empty()
            || self.streams.iter().any(is_late)
        {
            self.note_activity(now_ms);
        } else if self.is_quiet(now_ms) && !self.activity.has_slowed {
            self.set_pace(now_ms);
        }
    }

    fn set_pace(&mut self, now_ms: u64) {
        self.activity.has_slowed = self.is_quiet(now_ms);
        for peer in &self.origins {
            let Some(stream) = self.streams.get_mut(peer) else { continue };
            stream.is_slowed = self.activity.has_slowed;
            self.index.update(*peer, stream);
        }
    }
}
