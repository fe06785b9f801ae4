//! The change feed: the `[changes]` table of the configuration.

use super::settings;

settings! {
    /// The limits of the change feed at one node.
    #[derive(Copy)]
    pub struct ChangeSettings {
        /// Keep changes for this many seconds, so that a consumer of the change feed can resume.
        pub keep_s: u64 = 86_400,
        /// The size of the change feed's journal, in bytes. The node keeps it in memory and on
        /// disk.
        pub bytes_max: u64 = 32 << 20,
        /// The most open streams and long polls of the change feed. One account may have half of
        /// them.
        pub consumers_max: usize = 2048,
    }
}

impl ChangeSettings {
    /// Returns the reason why a node cannot run with these settings, if there is one.
    pub(super) fn fault(&self) -> Option<&'static str> {
        if self.keep_s == 0 || self.consumers_max == 0 {
            Some("`changes.keep_s` and `changes.consumers_max` are at least 1")
        } else if self.bytes_max < 4096 {
            Some("`changes.bytes_max` is at least 4096")
        } else {
            None
        }
    }
}
