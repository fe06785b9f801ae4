//! Key rotation. An operator starts one here, and background tasks complete it.
//!
//! **Invariants.** All progress is in the control state or the replicated state, so any node can
//! restart at any step. `node::control` enforces the order of the steps.

pub(crate) mod follow;
pub(crate) mod lead;
pub(crate) mod status;

use model::Secret;
use node::{ControlState, control::OLD_SESSION_KEYS_MAX};
use thiserror::Error;
use wire::v1::{self, ControlRefusal, KeyKind, change_keys::Step, control_command::Command};

use super::{
    Cluster,
    control::{self, CommandError, PROPOSE_WITHIN},
    raft::ProposeError,
};
use crate::{
    crypto::{
        kek::{Keks, Source, SourceError},
        pki::{self, KeyEncryptionKey},
    },
    engine::handle::Stopping,
    runtime::{clock, random},
};

/// Why a rotation cannot start or take its next step.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error("{0} lacks the new key-encryption key: add it as the last line")]
    NextKekMissing(Source),
    #[error(
        "the last key in {0} is already in use: add a new key as the last line on every writer"
    )]
    NoNewKek(Source),
    #[error("the last key in {0} was replaced earlier and cannot be used again")]
    ReplacedKek(Source),
    #[error(
        "{OLD_SESSION_KEYS_MAX} old session keys have not expired: wait, or run \
         `writ keys rotate session --revoke-sessions`"
    )]
    RingFull,
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Pki(#[from] pki::Error),
    #[error(transparent)]
    Command(#[from] CommandError),
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

impl Error {
    /// Returns true if another step came first.
    fn is_outdated(&self) -> bool {
        matches!(self, Self::Command(CommandError::Refused(ControlRefusal::KeysChanged)))
    }
}

/// Starts a rotation unless one is in progress. Returns once this node's status shows it.
pub(crate) async fn start(
    cluster: &Cluster,
    keks: &Keks,
    request: v1::RotateKeyRequest,
) -> Result<v1::RotateKeyReply, Error> {
    loop {
        let control = cluster.core.peek(|node| node.control().clone())?;
        let step = if request.kind() == KeyKind::Kek {
            announce_kek(&control, keks).await?
        } else {
            add_key(&control, keks, request)?
        };
        let Some(step) = step else { return Ok(v1::RotateKeyReply { resumed: true }) };
        let keeps_old_key = request.kind() != KeyKind::Data && !request.revoke_sessions;
        if keeps_old_key && control.rotation().session.old.len() >= OLD_SESSION_KEYS_MAX {
            return Err(Error::RingFull);
        }
        let revision = control.key_revision();
        let is_started = match propose(cluster, revision, step).await {
            Err(error) if !error.is_outdated() => return Err(error),
            result => result.is_ok(),
        };
        let applied = cluster.core.until(|node| node.control().key_revision() > revision);
        let applied = tokio::time::timeout(PROPOSE_WITHIN, applied).await;
        applied.map_err(|_| CommandError::from(ProposeError::Unknown))??;
        if is_started {
            tracing::info!(kind = request.kind().as_str_name(), "a key rotation starts");
            return Ok(v1::RotateKeyReply { resumed: false });
        }
    }
}

/// The key in use may be in memory alone: a rotation is then the only way to a restartable writer.
async fn announce_kek(control: &ControlState, keks: &Keks) -> Result<Option<Step>, Error> {
    let (keys, source, rotation) =
        (keks.reload().await?, keks.source().clone(), control.rotation());
    let current = keks.in_use(control)?;
    let last = keys.last().unwrap_or(&current);
    let (id, kek) = (last.id(), &rotation.kek);
    if kek.replaced.contains(&id) {
        Err(Error::ReplacedKek(source))
    } else if id != current.id() {
        Ok((kek.next.as_ref() != Some(&id)).then_some(Step::AnnounceKek(id)))
    } else if kek.next.is_some() || status::predates_kek(&rotation.data, kek) {
        Ok(None)
    } else {
        Err(Error::NoNewKek(source))
    }
}

fn add_key(
    control: &ControlState,
    keks: &Keks,
    request: v1::RotateKeyRequest,
) -> Result<Option<Step>, Error> {
    let (rotation, v1::RotateKeyRequest { kind, revoke_sessions }) = (control.rotation(), request);
    let is_running = if request.kind() == KeyKind::Data {
        rotation.data.next.is_some() || !rotation.data.old.is_empty()
    } else {
        status::awaited_phase(&rotation.session).is_some() && !revoke_sessions
    };
    if is_running {
        return Ok(None);
    }
    let key = Some(new_key(&keks.in_use(control)?, control, rotation.last_id + 1));
    Ok(Some(Step::Add(v1::AddKey { kind, key, revoke_sessions, now_ms: clock::wall().ms() })))
}

/// Revokes all sessions in a saved control state. Returns false if its feature level cannot.
pub(crate) fn end_sessions(control: &mut ControlState, kek: &KeyEncryptionKey) -> bool {
    let (id, now_ms) = (control.rotation().last_id + 1, clock::wall().ms());
    let (kind, key) = (KeyKind::Session.into(), Some(new_key(kek, control, id)));
    let step = Some(Step::Add(v1::AddKey { kind, key, revoke_sessions: true, now_ms }));
    let change = Command::ChangeKeys(v1::ChangeKeys { revision: control.key_revision(), step });
    control.apply(&v1::ControlCommand { command: Some(change), request_id: Vec::new() });
    control.rotation().revoking_session_key() == id
}

fn new_key(kek: &KeyEncryptionKey, control: &ControlState, id: u32) -> v1::DataKey {
    kek.seal_data_key(control.cluster_id(), id, &Secret::new(random::bytes()))
}

async fn propose(cluster: &Cluster, revision: u64, step: Step) -> Result<(), Error> {
    let command = Command::ChangeKeys(v1::ChangeKeys { revision, step: Some(step) });
    control::propose(&cluster.control, command).await?;
    Ok(())
}

/// Logs the errors of a step that is retried, without repeating the same one.
#[derive(Default)]
struct Warnings {
    last: Option<String>,
}

impl Warnings {
    fn note(&mut self, result: Result<(), Error>) {
        let error = result.err().filter(|error| !error.is_outdated());
        let error = error.map(|error| error.to_string());
        if error.is_some() && error != self.last {
            tracing::warn!(error, "the key rotation is waiting");
        }
        self.last = error;
    }
}
