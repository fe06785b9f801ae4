//! Keeps an emergency, in which the node serves its last state, across restarts.
//!
//! **Invariants.** The data directory has each change before the node does. A saved emergency
//! applies only while the wall clock is within it, and the node clears it at its end.

use std::{fs, sync::Arc, time::Duration};

use model::Timestamp;
use node::Input;
use tokio::time::sleep;

use crate::{
    cluster::Cluster,
    engine::{data_dir, handle::Stopping},
    runtime::clock,
};

/// Holds the node's id, the start and the end, in decimal. It is empty without an emergency.
const FILE: &str = "emergency";
const REMIND_EVERY: Duration = Duration::from_secs(60);

/// Starts or replaces an emergency, and returns its end. A duration of 0 ends it.
pub(crate) async fn set(cluster: &Cluster, duration_ms: u64) -> Result<Timestamp, String> {
    let _turn = cluster.emergency_turn.lock().await;
    let start = clock::wall();
    let end = start.plus_ms(duration_ms);
    let text = format!("{} {} {}", cluster.local.node, start.ms(), end.ms());
    save(cluster, if duration_ms == 0 { String::new() } else { text }).await?;
    apply(cluster, duration_ms).await.map_err(|stopping| stopping.to_string())?;
    Ok(end)
}

/// Resumes a saved emergency, and raises an alarm every minute of any emergency.
pub(crate) async fn watch(cluster: Arc<Cluster>) -> Result<(), Stopping> {
    let core = &cluster.core;
    let left_ms = || core.peek(|node| node.emergency_left_ms(core.now()));
    resume(&cluster).await?;
    loop {
        cluster.emergency_changed.notified().await;
        while let left @ 1.. = left_ms()? {
            core.metrics().alarms.inc();
            let left_s = left.div_ceil(1000);
            tracing::error!(
                left_s,
                "emergency: this node serves without a deadline for revocations"
            );
            tokio::select! {
                () = sleep(REMIND_EVERY.min(Duration::from_millis(left))) => {}
                () = cluster.emergency_changed.notified() => {}
            }
        }
        let _turn = cluster.emergency_turn.lock().await;
        if left_ms()? == 0 {
            core.input(Input::ServeStale { until: core.now() }).await?;
            tracing::info!("the emergency has ended");
            if let Err(error) = save(&cluster, String::new()).await {
                tracing::warn!(error, "cannot record the end of the emergency");
            }
        }
    }
}

async fn resume(cluster: &Cluster) -> Result<(), Stopping> {
    let _turn = cluster.emergency_turn.lock().await;
    match fs::read_to_string(cluster.data_dir.join(FILE)).unwrap_or_default().as_str() {
        "" => Ok(()),
        saved => apply(cluster, saved_left_ms(saved, cluster.local.node, clock::wall())).await,
    }
}

fn saved_left_ms(saved: &str, node: u32, now: Timestamp) -> u64 {
    let numbers: Result<Vec<u64>, _> = saved.split(' ').map(str::parse).collect();
    match numbers.as_deref() {
        Ok(&[id, start, end]) if id == u64::from(node) && start <= now.ms() => {
            end.saturating_sub(now.ms())
        }
        Ok(_) | Err(_) => 0,
    }
}

async fn apply(cluster: &Cluster, duration_ms: u64) -> Result<(), Stopping> {
    let (core, now) = (&cluster.core, cluster.core.now());
    core.input(Input::ServeStale { until: now.plus_ms(duration_ms) }).await?;
    core.until(|node| node.emergency_left_ms(now) == duration_ms).await?;
    cluster.emergency_changed.notify_one();
    Ok(())
}

async fn save(cluster: &Cluster, text: String) -> Result<(), String> {
    let directory = cluster.data_dir.clone();
    let write = move || data_dir::write(&directory, FILE, text.as_bytes());
    let written = tokio::task::spawn_blocking(write).await.map_err(|error| error.to_string())?;
    written.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_emergency_applies_only_to_its_node_and_within_its_time() {
        let left = |saved, now_ms| saved_left_ms(saved, 4, Timestamp::from_ms(now_ms));
        assert_eq!([99, 100, 199, 200].map(|now_ms| left("4 100 200", now_ms)), [0, 100, 1, 0]);
        assert_eq!(["5 100 200", "4 100", "4 x 200"].map(|saved| left(saved, 150)), [0; 3]);
    }
}
