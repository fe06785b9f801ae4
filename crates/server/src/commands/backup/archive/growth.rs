//! Warns a restore that the old cluster may still run.

use crate::{
    cluster::archive::{chain::Chain, others::SILENT_AFTER_MS},
    commands::backup::progress::say,
    runtime::clock,
};

/// The writers' logs that a restore has read.
pub(in crate::commands::backup) struct Logs(pub(super) Vec<Chain>);

impl Logs {
    /// Returns the latest time up to which the restore has a writer's log.
    pub(in crate::commands::backup) fn restored_ms(&self) -> Option<u64> {
        self.0.iter().filter_map(Chain::restored_end).map(|(ms, _)| ms).max()
    }

    /// Lists each log again. Returns true if one has grown during the restore.
    pub(in crate::commands::backup) async fn warn_if_growing(&self) -> bool {
        let mut grown = Vec::new();
        for chain in &self.0 {
            match chain.has_grown().await {
                Ok(true) => grown.push(chain.folder.node.to_string()),
                Ok(false) => {}
                Err(error) => say(&format!("warning: cannot list the archive again: {error}")),
            }
        }
        if !grown.is_empty() {
            say(&format!(
                "warning: the archive still grows, so the old cluster runs: node {} uploaded \
                 during this restore. The new cluster lacks those writes. Stop the old nodes, and \
                 restore again",
                grown.join(", ")
            ));
        }
        !grown.is_empty()
    }

    /// An idle writer may upload nothing during a restore, so a recent upload is a sign too.
    pub(in crate::commands::backup) fn warn_if_recent(&self) {
        let has_stopped = |chain: &Chain| chain.head.as_ref().is_some_and(|it| it.message.is_stop);
        let running = self.0.iter().filter(|chain| !has_stopped(chain));
        let Some(chain) = running.max_by_key(|chain| chain.last_ms) else { return };
        let age_ms = clock::wall().ms().saturating_sub(chain.last_ms);
        if age_ms < SILENT_AFTER_MS {
            say(&format!(
                "warning: the archive may still grow: node {} uploaded {} s ago, and recorded no \
                 stop. Make sure that the old cluster does not run",
                chain.folder.node,
                age_ms / 1000
            ));
        }
    }
}
