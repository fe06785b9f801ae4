//! Reads the parts of a node's report that are on its disks.
//!
//! **Invariants.** A hung disk delays no caller for longer than [`ANSWER_WITHIN`], and blocks one
//! thread at most.

use std::{os::unix::fs::MetadataExt as _, path::Path, sync::Arc, time::Duration};

use tokio::{
    sync::Mutex,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use wire::v1::DiskReport;

use crate::cluster::{Cluster, backup};

const ANSWER_WITHIN: Duration = Duration::from_secs(3);
const MEASURE_EVERY: Duration = Duration::from_secs(10);

pub(super) struct Reading {
    pub(super) disks: Vec<DiskReport>,
    /// The time of the newest backup, or 0. `None` if the disk did not answer.
    pub(super) last_backup_ms: Option<u64>,
}

/// Keeps the gauges current, so that a scrape touches no disk.
pub(crate) async fn watch(cluster: Arc<Cluster>) {
    loop {
        read(&cluster).await;
        sleep(MEASURE_EVERY).await;
    }
}

/// Measures the disks, and sets their gauges.
pub(super) async fn read(cluster: &Cluster) -> Reading {
    let data_dir = cluster.data_dir.clone();
    let work = move || (measure(&data_dir), backup::newest::download_ms(&data_dir));
    let Some((disks, download_ms)) = in_turn(&cluster.report_turn, ANSWER_WITHIN, work).await
    else {
        let error = format!("it did not answer within {} s", ANSWER_WITHIN.as_secs());
        let disk = DiskReport { name: "data".to_owned(), error, ..DiskReport::default() };
        return Reading { disks: vec![disk], last_backup_ms: None };
    };
    let metrics = cluster.core.metrics();
    for disk in disks.iter().filter(|disk| disk.error.is_empty()) {
        metrics.signals.set_disk(&disk.name, disk.free_bytes, disk.total_bytes);
    }
    let automatic_ms = metrics.backup_last_success.get().saturating_mul(1000);
    Reading { disks, last_backup_ms: Some(download_ms.max(automatic_ms)) }
}

/// Runs `work` on a blocking thread, which keeps the turn even after the caller has given up.
async fn in_turn<T: Send + 'static>(
    turn: &Arc<Mutex<()>>,
    within: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let run = async {
        let turn = Arc::clone(turn).lock_owned().await;
        spawn_blocking(move || {
            let _held = turn;
            work()
        })
        .await
    };
    timeout(within, run).await.ok()?.ok()
}

fn measure(data_dir: &Path) -> Vec<DiskReport> {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let audit = data_dir.join("audit");
    let mut disks = vec![disk("data", data_dir)];
    if audit.exists() && device(&audit) != device(data_dir) {
        disks.push(disk("audit", &audit));
    }
    disks
}

fn disk(name: &str, path: &Path) -> DiskReport {
    let name = name.to_owned();
    match rustix::fs::statvfs(path) {
        Ok(stat) => DiskReport {
            name,
            free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
            total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
            error: String::new(),
        },
        Err(error) => DiskReport { name, error: error.to_string(), ..DiskReport::default() },
    }
}
