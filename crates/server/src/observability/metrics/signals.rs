//! Metrics for the faults that `writ doctor` finds, and for background work that can fail.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
};

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};

use super::{Count, Peer, Seconds, StalledPart, add};

/// A file system, by its name in a `DiskReport`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Disk {
    disk: String,
}

/// `docs/reference/metrics.md` describes each field.
#[derive(Default)]
pub(crate) struct Signals {
    pub(crate) clock: Seconds,
    disk_free: Family<Disk, Count>,
    disk_total: Family<Disk, Count>,
    pub(crate) stalled: Family<StalledPart, Count>,
    pub(crate) draining: Count,
    pub(crate) kek_missing: Count,
    pub(crate) may_still_serve: Count,
    pub(crate) removed_writers: Count,
    pub(crate) emergency: Count,
    pub(crate) last_state: Count,
    pub(crate) writers_heard: Count,
    pub(crate) replicas: Count,
    pub(crate) replicas_connected: Count,
    pub(crate) lagging: Family<Peer, Count>,
    pub(crate) transfers: Count,
    pub(crate) transfers_waiting: Count,
    /// The peers that have series. A scrape may never see a replica's removal.
    pub(crate) peers: Arc<Mutex<BTreeSet<u32>>>,
    pub(crate) replica_only: Count,
    pub(crate) withholding: Count,
    pub(crate) compliance_changes: Counter,
    pub(crate) compliance_failing: Count,
    pub(crate) config_reload_failing: Count,
    pub(crate) other_clusters: Count,
    pub(crate) archive_lag: Count,
    pub(crate) archive_failures: Counter,
    pub(crate) archive_last_success: Count,
}

impl Signals {
    pub(crate) fn set_disk(&self, name: &str, free_bytes: u64, total_bytes: u64) {
        let disk = Disk { disk: name.to_owned() };
        self.disk_free.get_or_create(&disk).set(free_bytes);
        self.disk_total.get_or_create(&disk).set(total_bytes);
    }

    pub(super) fn register(&self, r: &mut Registry) {
        add(r, "clock_timestamp_seconds", "The wall clock", &self.clock);
        add(r, "disk_free_bytes", "The space that the node can still use", &self.disk_free);
        add(r, "disk_total_bytes", "The size of the file system", &self.disk_total);
        add(r, "stalled", "1: this part of the node makes no progress", &self.stalled);
        add(r, "draining", "1: the operator has drained the node", &self.draining);
        add(r, "kek_missing", "1: a restart would not find the KEK", &self.kek_missing);
        let help = "Removed replicas that may still serve";
        add(r, "removed_replicas_unconfirmed", help, &self.may_still_serve);
        let help = "Removed writers that may still serve";
        add(r, "removed_writers_unconfirmed", help, &self.removed_writers);
        let help = "The time for which the node serves without a deadline";
        add(r, "emergency_remaining_seconds", help, &self.emergency);
        add(r, "serving_last_state", "1: a static replica has no writer", &self.last_state);
        add(r, "replicas", "Read replicas in the membership", &self.replicas);
        add(r, "replicas_connected", "Read replicas with a stream", &self.replicas_connected);
        add(r, "replication_lagging", "1: joining, silent, behind or different", &self.lagging);
        add(r, "snapshot_transfers", "Replicas that fetch a snapshot", &self.transfers);
        let help = "Replicas that wait to fetch a snapshot";
        add(r, "snapshot_transfers_waiting", help, &self.transfers_waiting);
        add(r, "writers_heard", "Writers with recent news", &self.writers_heard);
        let help = "Transactions of silent writers that only replicas have";
        add(r, "transactions_only_at_replicas", help, &self.replica_only);
        add(r, "conflicts_withholding", "Open conflicts that withhold access", &self.withholding);
        add(r, "compliance_changes", "Changes by the scheduled preset", &self.compliance_changes);
        add(r, "compliance_failing", "1: the scheduled preset failed", &self.compliance_failing);
        let help = "1: the configuration file is unusable, so the old route rules apply";
        add(r, "config_reload_failing", help, &self.config_reload_failing);
        add(
            r,
            "archive_lag_seconds",
            "The time for which the archive is behind",
            &self.archive_lag,
        );
        let help = "The archive's folders and the addresses that show another cluster";
        add(r, "other_clusters", help, &self.other_clusters);
        add(r, "archive_failures", "Failed attempts to update the archive", &self.archive_failures);
        let help = "The time of the last archived segment";
        add(r, "archive_last_success_timestamp_seconds", help, &self.archive_last_success);
    }
}
