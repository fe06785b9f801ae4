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
    engine::handle::Stopping,
    runtime::{clock, shutdown::Stop},
    service::app::App,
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

/// Writes uses down until told to stop.
pub async fn note(app: Arc<App>, stop: Stop) {
    app.key_uses.keep(stop, |uses| note_all(&app, uses)).await;
}

async fn note_all(app: &App, uses: Vec<(AccountId, NoteKeyUse)>) -> Result<(), Stopping> {
    for (account, used) in uses {
        let (key, now) = (used.key, clock::wall());
        if app.core.peek(|node| is_due(node.identity(), account, key, now))? {
            record(app, account, Command::NoteKeyUse(used)).await?;
        }
    }
    Ok(())
}
