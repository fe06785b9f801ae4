//! What the committer does beside commits, and when.
//!
//! Commits wait while it does, and all nodes of a cluster have the same writes to count their time
//! from: what takes several syncs is left for when none come.
//!
//! **Invariants.** A commit is followed by a [`Chore::SyncMark`] within [`PAUSE`], however many
//! more there are; the last by a [`Chore::Checkpoint`]. An idle store does nothing.
//!
//! **Must not know:** how a chore is done, the clock.

use std::time::{Duration, Instant};

/// From a commit to the sync of its mark, at most, and from there to a checkpoint.
const PAUSE: Duration = Duration::from_secs(1);

/// Work that no commit asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Chore {
    /// MARK goes onto the disk.
    SyncMark,
    /// Everything goes into sled, and the manifest says so.
    Checkpoint,
}

/// The next chore and its time.
#[derive(Debug, Default)]
pub(crate) struct Chores(Option<(Chore, Instant)>);

impl Chores {
    /// There was a commit.
    pub(crate) fn committed(&mut self, now: Instant) {
        if self.0.is_none_or(|(chore, _)| chore != Chore::SyncMark) {
            self.0 = Some((Chore::SyncMark, now + PAUSE));
        }
    }

    /// When the next is due; `None` if there was no commit since the last checkpoint.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.0.map(|(_, at)| at)
    }

    /// The chore that is to be done now.
    pub(crate) fn take(&mut self, now: Instant) -> Option<Chore> {
        let (chore, _) = self.0.take_if(|(_, at)| *at <= now)?;
        self.0 = (chore == Chore::SyncMark).then(|| (Chore::Checkpoint, now + PAUSE));
        Some(chore)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_synced_while_commits_come_and_a_checkpoint_waits_for_rest() {
        let (mut chores, begin) = (Chores::default(), Instant::now());
        let mut done = Vec::new();
        for tenth in 0..100 {
            let now = begin + PAUSE * tenth / 10;
            if tenth <= 25 {
                chores.committed(now);
            }
            done.extend(chores.take(now).map(|chore| (tenth, chore)));
        }
        let marks = [10, 21, 32].map(|tenth| (tenth, Chore::SyncMark));
        assert_eq!(done, [&marks[..], &[(42, Chore::Checkpoint)]].concat());
        assert_eq!(chores.due(), None);
    }
}
