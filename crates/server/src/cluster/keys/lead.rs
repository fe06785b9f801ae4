//! The Raft leader's part in a rotation: it replaces the KEK, re-encrypts secrets and retires keys.
//!
//! **Invariants.** Two nodes that both act as leader do no harm. A data key is retired only after a
//! whole scan found no use of it, in a state with every writer's transactions up to its report.

use std::{sync::Arc, time::Duration};

use identity::{
    Command,
    credentials::reencrypt::{self, ReencryptSecrets, Scan},
};
use model::Key;
use node::{ControlState, Node, control::SESSION_KEY_KEPT_MS};
use tokio::time::Instant;
use wire::v1::{self, KeyKind, change_keys::Step};

use super::{Error, Warnings, new_key, propose};
use crate::{
    cluster::Cluster,
    crypto::kek::Keks,
    engine::handle::{Core, Stopping},
    runtime::clock,
};

const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The slots that one read lock covers.
const SCAN_SLOTS_MAX: usize = 1024;

/// Advances rotations while this node leads. Never returns.
pub(crate) async fn run(cluster: Arc<Cluster>, keks: Arc<Keks>) {
    let mut warnings = Warnings::default();
    loop {
        let started = Instant::now();
        if cluster.control.leader() == Some(cluster.local.node) {
            warnings.note(advance(&cluster, &keks).await);
        }
        // A blocked rotation must not scan a large state all the time.
        let pause = (started.elapsed() * 4).clamp(PAUSE_MIN, PAUSE_MAX);
        cluster.core.rest_unless(pause, is_rotating).await;
    }
}

fn is_rotating(node: &Node) -> bool {
    let rotation = node.control().rotation();
    rotation.kek.next.is_some() || !rotation.session.old.is_empty() || !rotation.data.old.is_empty()
}

async fn advance(cluster: &Cluster, keks: &Keks) -> Result<(), Error> {
    let (rotation, revision, has_all_writes, replacement) = cluster.core.peek(|node| {
        let control = node.control();
        let has_all_writes = control.covers_old_key_writes(node.vector());
        (control.rotation(), control.key_revision(), has_all_writes, replace_kek(control, keks))
    })?;
    if let Some(replacement) = replacement? {
        propose(cluster, revision, Step::ReplaceKek(replacement)).await?;
        tracing::info!("the key-encryption key is replaced");
        return Ok(());
    }
    let now_ms = clock::wall().ms();
    let has_expired = |old: &&v1::OldKey| expiry_ms(old).is_some_and(|at| at <= now_ms);
    if let Some(old) = rotation.session.old.iter().take_while(has_expired).last() {
        retire(cluster, revision, KeyKind::Session, old.id).await?;
    }
    if let Some(old) = rotation.data.old.last()
        && reencrypt_all(cluster, rotation.data.current).await? == 0
        && has_all_writes
        && cluster.serves()?
    {
        retire(cluster, revision, KeyKind::Data, old.id).await?;
    }
    Ok(())
}

/// Returns the time after which no session needs this key.
pub(super) fn expiry_ms(old: &v1::OldKey) -> Option<u64> {
    Some(old.unused_since_ms?.saturating_add(SESSION_KEY_KEPT_MS))
}

async fn retire(cluster: &Cluster, revision: u64, kind: KeyKind, up_to: u32) -> Result<(), Error> {
    propose(cluster, revision, Step::Retire(v1::RetireKeys { kind: kind.into(), up_to })).await?;
    tracing::info!(kind = kind.as_str_name(), up_to, "old keys are retired");
    Ok(())
}

/// Encrypts the ring and the CA's key with the next KEK, once every writer has it.
fn replace_kek(control: &ControlState, keks: &Keks) -> Result<Option<v1::ReplaceKek>, Error> {
    let (rotation, cluster_id) = (control.rotation(), control.cluster_id());
    let next = rotation.kek.next.filter(|_| control.writers_without_next_kek().is_empty());
    let (Some(next), Some(old_ca_key)) = (next, control.ca_key()) else { return Ok(None) };
    let old = keks.in_use(control)?;
    let new = keks.by_id(&next).ok_or_else(|| Error::NextKekMissing(keks.source().clone()))?;
    let mut keys = Vec::new();
    for key in &control.key_ring().data_keys {
        keys.push(new.seal_data_key(cluster_id, key.id, &old.open_data_key(cluster_id, key)?));
    }
    keys.extend([1, 2].map(|offset| new_key(&new, control, rotation.last_id + offset)));
    let authority = old.open_authority(cluster_id, control.ca_certificate(), old_ca_key)?;
    let ca_key = new.seal_authority(cluster_id, &authority);
    Ok(Some(v1::ReplaceKek {
        old_id: old.id(),
        keys,
        old_ca_key: Some(old_ca_key.clone()),
        ca_key: Some(v1::Sealed { data_key: old_ca_key.data_key, ..ca_key }),
        now_ms: clock::wall().ms(),
    }))
}

/// Re-encrypts the secrets that are ready. Returns the number that depended on an old key.
async fn reencrypt_all(cluster: &Cluster, current: u32) -> Result<u64, Stopping> {
    let (mut left, mut after) = (0, None);
    loop {
        let part = scan(&cluster.core, current, after).await?;
        for slots in part.ready.chunk_by(|a, b| Key::account_of(a) == Key::account_of(b)) {
            reencrypt(cluster, slots).await?;
        }
        (left, after) = (left + part.left, part.resume_after);
        if after.is_none() {
            return Ok(left);
        }
    }
}

/// Scans the next part of the state for secrets that do not use the data key `current`.
pub(super) async fn scan(
    core: &Core,
    current: u32,
    after: Option<Box<[u8]>>,
) -> Result<Scan, Stopping> {
    tokio::task::yield_now().await;
    core.peek(|node: &Node| {
        reencrypt::scan(node.identity(), current, after.as_deref(), SCAN_SLOTS_MAX)
    })
}

async fn reencrypt(cluster: &Cluster, slots: &[Box<[u8]>]) -> Result<(), Stopping> {
    let Some(account) = slots.first().and_then(|key| Key::account_of(key)) else { return Ok(()) };
    let command = Command::ReencryptSecrets(ReencryptSecrets { slots: slots.to_vec() });
    if let Err(refusal) = cluster.core.execute(cluster.own_call(account, command)).await? {
        tracing::debug!(%refusal, "cannot re-encrypt secrets yet");
    }
    Ok(())
}
