//! Records the last use of access keys and API keys. A replica forwards its events to a writer.
//!
//! **Invariants.** A use is recorded only when it is due, so that reads do not become writes.

use std::sync::Arc;

use aws_api::sigv4::is_service;
use identity::{Command, usage::key_use::NoteKeyUse};
use model::AccountId;
use wire::v1::{self, note_key_uses_request::Use};

use crate::{
    cluster::Cluster,
    config::Role,
    engine::handle::Stopping,
    runtime::{clock, shutdown::Stop},
    usage::{
        queue::{BATCH_MAX, UsageQueue, forward, record},
        region::is_region,
    },
};

/// How many uses wait to be written down.
const WAITING_MAX: usize = 32_768;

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
    let mut message = v1::NoteKeyUsesRequest::default();
    for (account, used) in uses {
        let (key, now) = (used.key, clock::wall());
        if !cluster.core.peek(|node| used.is_due(node.identity(), account, now))? {
            continue;
        }
        match cluster.local.role {
            Role::Writer => record(cluster, account, Command::NoteKeyUse(used)).await?,
            Role::Replica => message.uses.push(Use {
                account: account.number(),
                access_key_id: key.to_string(),
                service: used.service,
                region: used.region,
                user_id: used.api_key_user.map(|id| id.to_string()).unwrap_or_default(),
            }),
        }
    }
    if message.uses.is_empty() {
        return Ok(());
    }
    forward(
        cluster,
        &message,
        |mut writer, request| async move { writer.note_key_uses(request).await },
    )
    .await
}

/// Returns the uses that a replica forwarded, or `None` if the message is invalid.
pub fn from_message(message: &v1::NoteKeyUsesRequest) -> Option<Vec<(AccountId, NoteKeyUse)>> {
    let parse = |Use { account, access_key_id, service, region, user_id }| {
        let (account, key) = (AccountId::from_number(account)?, access_key_id.parse().ok()?);
        let is_valid = is_service(&service) && is_region(&region);
        let api_key_user = (!user_id.is_empty()).then(|| user_id.parse()).transpose().ok()?;
        is_valid.then_some((account, NoteKeyUse { key, service, region, api_key_user }))
    };
    (message.uses.len() <= BATCH_MAX).then(|| message.uses.iter().cloned().map(parse).collect())?
}
