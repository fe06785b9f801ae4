//! Scheduled backups: the `[backup]` table of the configuration.

use std::path::PathBuf;

use super::{Role, settings};

settings! {
    /// The schedule and retention of a writer's backups.
    pub struct BackupSettings {
        /// The directory in which this writer saves scheduled backups. If unset, it makes none.
        pub dir: Option<PathBuf> = None,
        /// The interval between scheduled backups, and between the archive's base backups, in
        /// seconds.
        pub every_s: u64 = 3_600,
        /// Keep this many of this node's scheduled backups and base backups, and delete its older
        /// ones.
        pub keep: usize = 24,
    }
}

impl BackupSettings {
    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self, role: Role) -> Option<&'static str> {
        if self.every_s == 0 || self.keep == 0 {
            Some("`backup.every_s` and `backup.keep` are at least 1")
        } else if self.dir.is_some() && role == Role::Replica {
            Some("only writers make backups: remove `backup.dir`")
        } else {
            None
        }
    }
}
