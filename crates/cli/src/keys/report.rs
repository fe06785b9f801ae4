//! Renders the status of the keys as text and as JSON.

use model::Timestamp;
use serde_json::{Value, json};
use wire::v1::{self, key_status::Phase};

use crate::table;

pub(super) fn to_text(status: &v1::GetKeyStatusReply) -> String {
    let mut rows = vec![["KEY", "CURRENT", "ROTATED", "STATE"].map(str::to_owned)];
    for key in &status.keys {
        let rotated = key.rotated_ms.map_or("never".to_owned(), time);
        rows.push([name(key), key.current.clone(), rotated, progress(key)]);
    }
    let revoked = status
        .keys
        .iter()
        .filter_map(|key| revocation(status, key))
        .map(|(_, text)| format!("\n{text}\n"));
    let replicas = accepting_replicas(status)
        .map(|node| format!("Read replica {node} may accept them until it reconnects.\n"));
    table::render(&rows) + &revoked.chain(replicas).collect::<String>() + &old_kek_advice(status)
}

pub(super) fn to_json(status: &v1::GetKeyStatusReply) -> Value {
    let revoked = status.keys.iter().find_map(|key| revocation(status, key));
    let mut report = json!({
        "removable_kek": Some(&status.removable_kek).filter(|id| !id.is_empty()),
        "exposed_to_old_kek": status.exposed_to_old_kek,
        "sessions_revoked": revoked.map(|(word, _)| word),
        "replicas_may_accept": Vec::from_iter(accepting_replicas(status)),
    });
    for key in &status.keys {
        report[name(key)] = json!({
            "current": key.current,
            "rotated": key.rotated_ms.map(time),
            "phase": phase(key),
            "waiting_for": key.waiting_for,
            "secrets_left": key.secrets_left,
            "secrets_in_conflict": key.secrets_in_conflict,
            "old_key_expires": key.old_key_expires_ms.map(time),
        });
    }
    report
}

pub(super) fn name(key: &v1::KeyStatus) -> String {
    key.kind().as_str_name().trim_start_matches("KEY_KIND_").to_lowercase()
}

pub(super) fn progress(key: &v1::KeyStatus) -> String {
    let (nodes, left, in_conflict) = (awaited(key), key.secrets_left, key.secrets_in_conflict);
    let detail = match key.phase() {
        Phase::Idle => return phase(key),
        Phase::Distributing | Phase::Switching if nodes.is_empty() => return phase(key),
        Phase::Distributing if key.revokes_sessions => {
            format!("no session is revoked yet; waiting for {nodes} to load the new key")
        }
        Phase::Switching if key.revokes_sessions => {
            format!("sessions are revoked; waiting for {nodes} to confirm")
        }
        Phase::Distributing => format!("waiting for {nodes} to load the new key"),
        Phase::Switching => format!("keep the old key; waiting for {nodes}"),
        Phase::Reencrypting if in_conflict > 0 => {
            format!("{left} left, {in_conflict} in conflict; see `writ conflicts list`")
        }
        Phase::Reencrypting => format!("{left} left until every writer has the new ciphertexts"),
        Phase::Expiring => {
            format!("Writ destroys the old key at {}", time(key.old_key_expires_ms()))
        }
    };
    format!("{} ({detail})", phase(key))
}

fn awaited(key: &v1::KeyStatus) -> String {
    key.waiting_for.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ")
}

/// Returns the read replicas that may still accept revoked sessions.
fn accepting_replicas(status: &v1::GetKeyStatusReply) -> impl Iterator<Item = u32> {
    let is_revoking = status.keys.iter().any(|key| key.revokes_sessions);
    status
        .replicas_behind
        .iter()
        .filter(|it| !it.is_removed_writer)
        .map(|replica| replica.node)
        .filter(move |_| is_revoking)
}

/// Says where a revocation of all sessions is in force, as a word for JSON and as a sentence.
fn revocation(
    status: &v1::GetKeyStatusReply,
    key: &v1::KeyStatus,
) -> Option<(&'static str, String)> {
    let removed = status.replicas_behind.iter().filter(|it| it.is_removed_writer);
    let removed: Vec<_> = removed.map(|it| format!("the removed writer {}", it.node)).collect();
    let mut nodes = [vec![awaited(key)], removed.clone()].concat();
    nodes.retain(|text| !text.is_empty());
    let nodes = nodes.join(", ");
    key.revokes_sessions.then(|| match key.phase() {
        Phase::Distributing => (
            "nowhere",
            format!(
                "No session is revoked yet. An earlier release began this revocation, so it needs \
                 every writer: reconnect or remove {nodes}."
            ),
        ),
        Phase::Idle | Phase::Reencrypting | Phase::Expiring if removed.is_empty() => {
            ("all_writers", "Every writer refuses earlier sessions.".to_owned())
        }
        Phase::Switching | Phase::Idle | Phase::Reencrypting | Phase::Expiring => (
            "confirmed_writers",
            format!("Earlier sessions are revoked, but {nodes} may still accept them."),
        ),
    })
}

fn old_kek_advice(status: &v1::GetKeyStatusReply) -> String {
    let v1::GetKeyStatusReply { keys: _, removable_kek, exposed_to_old_kek, replicas_behind: _ } =
        status;
    if removable_kek.is_empty() {
        return String::new();
    }
    let exposure = exposed_to_old_kek.iter().map(|kind| match kind.as_str() {
        "session" => {
            "If it leaked, also run `writ keys rotate session --revoke-sessions`.\n".into()
        }
        kind => format!("If it leaked, also run `writ keys rotate {kind}`.\n"),
    });
    format!(
        "\nNo node needs the old KEK {removable_kek}: you can remove it from the writers.\n\
         Earlier backups still need it. Destroy it when you have deleted them.\n{}",
        exposure.collect::<String>()
    )
}

fn phase(key: &v1::KeyStatus) -> String {
    key.phase().as_str_name().trim_start_matches("PHASE_").to_lowercase()
}

fn time(ms: u64) -> String {
    Timestamp::from_ms(ms).to_string()
}
