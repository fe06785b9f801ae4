//! When access keys were last used: noticed where a signature is checked.
//!
//! **Invariants.** What is noted already is not noted again before it is due, so that reads do not
//! become writes.
//!
//! **Must not know:** how uses are kept, whom keys belong to.

use std::sync::Arc;

use identity::{
    Command,
    reports::key_use::{NoteKeyUse, is_due},
};
use model::AccountId;

use crate::{
    cluster::Cluster,
    engine::handle::Stopping,
    runtime::{clock, shutdown::Stop},
    usage::queue::{UsageQueue, record},
};

/// How many uses wait to be written down.
const WAITING_MAX: usize = 256;

/// Uses of keys, each with the key's account.
pub type KeyUses = UsageQueue<(AccountId, NoteKeyUse)>;

/// Takes uses.
pub fn uses() -> KeyUses {
    UsageQueue::new(WAITING_MAX)
}

/// Records queued uses until shutdown.
pub async fn note(cluster: Arc<Cluster>, queue: Arc<KeyUses>, stop: Stop) {
    queue.keep(stop, |uses| note_all(&cluster, uses)).await;
}

async fn note_all(cluster: &Cluster, uses: Vec<(AccountId, NoteKeyUse)>) -> Result<(), Stopping> {
    for (account, used) in uses {
        let (key, now) = (used.key, clock::wall());
        if cluster.core.peek(|node| is_due(node.identity(), account, key, now))? {
            record(cluster, account, Command::NoteKeyUse(used)).await?;
        }
    }
    Ok(())
}
