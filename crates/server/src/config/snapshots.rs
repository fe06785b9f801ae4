//! Snapshots: the `[snapshots]` table of the configuration.

use super::settings;

settings! {
    /// The schedule of snapshots, and the size of the log that the node keeps.
    #[derive(Copy)]
    pub struct Snapshots {
        /// Take a snapshot after the log has grown by this many records.
        #[arg(long = "snapshot-every-records", env = "WRIT_SNAPSHOT_EVERY_RECORDS")]
        pub every_records: u64 = 100_000,
        /// Take a snapshot after the log has grown by this many bytes.
        #[arg(long = "snapshot-every-bytes", env = "WRIT_SNAPSHOT_EVERY_BYTES")]
        pub every_bytes: u64 = 64 << 20,
        /// Keep up to this many bytes of log for lagging members. A member that is further behind
        /// receives a snapshot.
        #[arg(long = "snapshot-log-bytes-max", env = "WRIT_SNAPSHOT_LOG_BYTES_MAX")]
        pub log_bytes_max: u64 = 512 << 20,
        /// The interval, in seconds, at which the node verifies its snapshot files.
        #[arg(long = "snapshot-check-every-s", env = "WRIT_SNAPSHOT_CHECK_EVERY_S")]
        pub check_every_s: u64 = 3_600,
    }
}
