//! Reports the progress of rotations, as this writer sees it.

use crdt::NodeId;
use node::{ControlState, control::key_ids};
use wire::v1::{self, KeyKind, key_status::Phase};

use super::{Error, lead};
use crate::{crypto::kek::Keks, engine::handle::Core};

/// Returns the status of every key. Scans the state while an old data key remains.
pub(crate) async fn read(core: &Core, keks: &Keks) -> Result<v1::GetKeyStatusReply, Error> {
    let control = core.peek(|node| node.control().clone())?;
    let rotation = control.rotation();
    let mut data = ring_status(&control, KeyKind::Data, &rotation.data, Phase::Reencrypting);
    let mut remaining = (!rotation.data.old.is_empty()).then_some(None);
    while let Some(after) = remaining {
        let part = lead::scan(core, rotation.data.current, after).await?;
        data.secrets_left += part.left;
        data.secrets_in_conflict += part.in_conflict;
        remaining = part.resume_after.map(Some);
    }
    let session = v1::KeyStatus {
        old_key_expires_ms: rotation.session.old.last().and_then(lead::expiry_ms),
        revokes_sessions: rotation.is_revoking_sessions(),
        ..ring_status(&control, KeyKind::Session, &rotation.session, Phase::Expiring)
    };
    let kek = &rotation.kek;
    let exposed = [
        predates_kek(&rotation.data, kek).then_some("data"),
        predates_kek(&rotation.session, kek).then_some("session"),
        control.ca_key().filter(|key| !control.is_under_current_kek(key)).map(|_| "ca"),
    ];
    let removable = kek.replaced.last().filter(|_| kek.next.is_none() && !kek.switching);
    let behind = |(node, stops_within_ms): (NodeId, _)| v1::ReplicaBehind {
        node: node.0,
        stops_within_ms,
        is_removed_writer: control.node(node).is_some_and(|it| it.role == node::Role::Writer),
    };
    Ok(v1::GetKeyStatusReply {
        replicas_behind: core.peek(|node| node.replicas_behind().map(behind).collect())?,
        keys: vec![kek_status(&control, kek, keks.in_use(&control)?.id()), data, session],
        removable_kek: removable.cloned().unwrap_or_default(),
        exposed_to_old_kek: exposed.into_iter().flatten().map(str::to_owned).collect(),
    })
}

/// Returns true if a replaced KEK has encrypted one of these keys.
pub(super) fn predates_kek(versions: &v1::KeyVersions, kek: &v1::KekVersions) -> bool {
    key_ids(versions).any(|id| id < kek.first_key)
}

/// Returns the phase of a rotation that waits for the writers' confirmations.
pub(super) fn awaited_phase(versions: &v1::KeyVersions) -> Option<Phase> {
    if versions.next.is_some() {
        return Some(Phase::Distributing);
    }
    versions.old.iter().any(|old| old.unused_since_ms.is_none()).then_some(Phase::Switching)
}

fn ring_status(
    control: &ControlState,
    kind: KeyKind,
    versions: &v1::KeyVersions,
    last_phase: Phase,
) -> v1::KeyStatus {
    let (phase, waiting_for) = match awaited_phase(versions) {
        Some(phase) => (phase, control.unconfirmed_writers()),
        None if versions.old.is_empty() => (Phase::Idle, Vec::new()),
        None => (last_phase, Vec::new()),
    };
    v1::KeyStatus {
        kind: kind.into(),
        current: versions.current.to_string(),
        rotated_ms: Some(versions.rotated_ms).filter(|ms| *ms > 0),
        phase: phase.into(),
        waiting_for,
        ..Default::default()
    }
}

fn kek_status(control: &ControlState, kek: &v1::KekVersions, current: String) -> v1::KeyStatus {
    let (phase, waiting_for) = match kek.next {
        Some(_) => (Phase::Distributing, control.writers_without_next_kek()),
        None if kek.switching => (Phase::Switching, control.unconfirmed_writers()),
        None => (Phase::Idle, Vec::new()),
    };
    v1::KeyStatus {
        kind: KeyKind::Kek.into(),
        current,
        rotated_ms: Some(kek.rotated_ms).filter(|ms| *ms > 0),
        phase: phase.into(),
        waiting_for,
        ..Default::default()
    }
}
