//! The periods in which a node's `/readyz` kept one answer.

use super::Host;

/// The answer for a 200.
pub(crate) const READY: &str = "ready";
/// The answer for a probe that got no reply in time.
pub(crate) const SILENT: &str = "silent";
/// The condition that a stalled node fails.
const PROGRESS: &str = "progress";

/// Every probe from `start` to `end` got this answer.
pub(crate) struct Period {
    pub(crate) host: Host,
    /// [`READY`], [`SILENT`], or the names of the failed conditions, separated by commas.
    pub(crate) answer: String,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

impl Period {
    pub(crate) fn is_ready(&self) -> bool {
        self.answer == READY
    }

    pub(crate) fn is_stalled(&self) -> bool {
        self.answer.split(',').any(|condition| condition == PROGRESS)
    }

    /// The part of a span of time that lies in this period.
    pub(crate) fn overlap_ns(&self, start: u64, end: u64) -> u64 {
        self.end.min(end).saturating_sub(self.start.max(start))
    }
}
