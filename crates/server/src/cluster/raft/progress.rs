//! Lets a follower detect a stalled control plane: its leader is silent, or commits nothing.

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

/// The last time at which the leader was heard and the log was not stuck, and the applied index.
#[derive(Default)]
pub(super) struct Progress(Mutex<Option<(Instant, Option<u64>)>>);

impl Progress {
    /// Records a message from the leader, with this node's last and applied log indexes.
    pub(super) fn heard(&self, now: Instant, last: Option<u64>, applied: Option<u64>) {
        let mut seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if last <= applied || seen.is_none_or(|(_, before)| applied > before) {
            *seen = Some((now, applied));
        }
    }

    pub(super) fn is_stalled(&self, now: Instant, limit: Duration) -> bool {
        let seen = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        seen.is_none_or(|(at, _)| now.duration_since(at) > limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_is_stalled_when_the_leader_is_silent_or_commits_nothing() {
        let (progress, start) = (Progress::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let stalled = |seconds| progress.is_stalled(at(seconds), Duration::from_secs(5));
        progress.heard(at(0), Some(3), Some(3));
        assert!(!stalled(5) && stalled(6));
        progress.heard(at(6), Some(4), Some(3));
        assert!(stalled(6));
        progress.heard(at(7), Some(5), Some(4));
        assert!(!stalled(7));
    }
}
