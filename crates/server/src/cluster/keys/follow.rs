//! Each node's part in a rotation: writers confirm the steps, and all nodes drop old key rings.
//!
//! **Invariants.** A writer confirms only a state that it would also have after a restart.

use std::{sync::Arc, time::Duration};

use node::{Node, NodeState};
use tokio::time::sleep;
use wire::{
    transaction::encode_vector,
    v1::{self, change_keys::Step},
};

use super::{Error, Warnings, propose};
use crate::{cluster::Cluster, crypto::kek::Keks, runtime::clock};

const CHECK_EVERY: Duration = Duration::from_millis(250);
/// The pause after a failure. It limits the calls that `kek_command` makes to a key service.
const RETRY_AFTER: Duration = Duration::from_secs(3);

/// Confirms each revision of the key ring. Never returns.
pub(crate) async fn confirm(cluster: Arc<Cluster>, keks: Arc<Keks>) {
    let mut warnings = Warnings::default();
    loop {
        warnings.note(report(&cluster, &keks).await);
        let pause = if warnings.last.is_some() { RETRY_AFTER } else { CHECK_EVERY };
        cluster.core.rest_unless(pause, owes_report).await;
    }
}

/// Deletes the Raft log entries and the snapshot that a replaced KEK can open. Never returns.
pub(crate) async fn compact(cluster: Arc<Cluster>) {
    let (state, mut compacted) = (cluster.control.watch(), 0);
    loop {
        let kek = state.borrow().0.rotation().kek;
        if !kek.switching && kek.replaced.len() > compacted {
            match cluster.control.compact().await {
                Ok(()) => compacted = kek.replaced.len(),
                Err(error) => tracing::warn!(error, "cannot compact the Raft log"),
            }
        }
        sleep(RETRY_AFTER).await;
    }
}

async fn report(cluster: &Cluster, keks: &Keks) -> Result<(), Error> {
    if !cluster.core.peek(owes_report)? {
        return Ok(());
    }
    let read = |node: &Node| (node.id(), node.control().clone(), encode_vector(node.vector()));
    let ((node, control, written), _) = cluster.core.read(read).await?;
    let next = control.rotation().kek.next;
    let checked = match &next {
        Some(next) => check_source(keks, next).await,
        None => Ok(()),
    };
    let has_next_kek = next.is_some() && checked.is_ok();
    // A missing KEK must not hold up the rotation of other keys.
    if has_next_kek || control.key_report(node).is_none() {
        let (revision, now_ms) = (control.key_revision(), clock::wall().ms());
        let report =
            v1::KeyReport { node: node.0, revision, written: Some(written), has_next_kek, now_ms };
        propose(cluster, revision, Step::Report(report)).await?;
    }
    checked
}

fn owes_report(node: &Node) -> bool {
    let control = node.control();
    let lacks_kek =
        |report: &v1::KeyReport| !report.has_next_kek && control.rotation().kek.next.is_some();
    control.key_revision() > 0
        && control.node(node.id()).is_some_and(|own| own.state != NodeState::Removed)
        && control.key_report(node.id()).is_none_or(lacks_kek)
}

/// Checks that this node could restart after the switch to the KEK `next`.
async fn check_source(keks: &Keks, next: &str) -> Result<(), Error> {
    let has_next = keks.reload().await?.iter().any(|key| key.id() == next);
    if has_next { Ok(()) } else { Err(Error::NextKekMissing(keks.source().clone())) }
}
