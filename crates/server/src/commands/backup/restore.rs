//! `writ backup restore`, `rebuild` and `rehearse`. Each returns its result as text and as JSON.

use std::path::{Path, PathBuf};

use model::Timestamp;
use serde_json::{Value, json};

use super::{
    Error, Rehearsal, Saved, Target,
    archive::{self, Logs},
    describe, first_node,
    progress::say,
    read, survivors, to_json,
};
use crate::{
    config::NodeConfig,
    crypto::{kek::Source, pki::KeyEncryptionKey},
    engine::data_dir::io_error,
    runtime::clock,
};

/// A running writer uploads at least once a minute.
const WARNING_AGE_S: u64 = 3_600;

type Report = (String, Value);

pub(super) async fn from_backup(file: Option<&Path>, target: &Target) -> Result<Report, Error> {
    let keks = begin(target)?;
    finish(load(file, target, &keks).await?, &keks, target).await
}

pub(super) async fn from_survivors(paths: &[PathBuf], target: &Target) -> Result<Report, Error> {
    let keks = begin(target)?;
    // The open stores keep the survivors from starting before the new node is complete.
    let survivors = survivors::open(paths)?;
    let merged = survivors::merge(&survivors, &keks).await?;
    finish(archive::roll_forward(Some(merged), &target.archive, &keks).await?, &keks, target).await
}

/// Restores into a temporary directory, and loads that directory as a starting node would.
pub(super) async fn rehearse(rehearsal: Rehearsal) -> Result<Report, Error> {
    let Rehearsal { file, kek_file, max_age, output: _, keep_sessions, archive } = rehearsal;
    let directory = tempfile::tempdir().map_err(io_error("write in", &std::env::temp_dir()))?;
    let (data_dir, region) = (directory.path().join("node"), NodeConfig::default().region);
    let target =
        Target { data_dir, kek_file, region, old_nodes_stopped: false, keep_sessions, archive };
    let keks = begin(&target)?;
    let (saved, mut source, logs) = load(file.as_deref(), &target, &keks).await?;
    check_age(&mut source.1, logs.restored_ms(), max_age)?;
    let digest = saved.identity.digest();
    first_node::create(saved, &keks, &target).await?;
    let node = survivors::open(&[target.data_dir])?;
    let Saved { control, identity } = survivors::merge(&node, &keks).await?;
    if identity.digest() != digest {
        return Err(Error::Unrestorable("the restored node's data differs from its source".into()));
    }
    let (accounts, entities) = (control.accounts().len(), identity.id_count());
    let text = format!(
        "the rehearsal succeeded; accounts: {accounts}, entities and access keys: {entities}\n"
    );
    Ok(both(source, (text, json!({ "accounts": accounts, "entities": entities }))))
}

/// Fails if the rehearsal's data is older than the limit. Without one, an old archive is a warning.
fn check_age(report: &mut Value, archive_ms: Option<u64>, max_s: Option<u64>) -> Result<(), Error> {
    let newest = archive_ms.max(report["backup"]["created_ms"].as_u64()).unwrap_or_default();
    let (newest, now) = (Timestamp::from_ms(newest), clock::wall());
    let age_s = now.since_ms(newest) / 1000;
    let age = match age_s {
        ..120 => format!("{age_s} s"),
        120..7_200 => format!("{} min", age_s / 60),
        7_200..172_800 => format!("{} hours", age_s / 3_600),
        _ => format!("{} days", age_s / 86_400),
    };
    let text =
        format!("the newest data is {age} old, from {newest}: do the writers still save there?");
    if max_s.is_some_and(|max_s| age_s > max_s) {
        return Err(Error::Unrestorable(format!("older than --max-age: {text}")));
    }
    if let Some(Value::Array(warnings)) = report.pointer_mut("/archive/warnings")
        && max_s.is_none()
        && age_s > WARNING_AGE_S
    {
        say(&format!("warning: {text}"));
        warnings.push(text.into());
    }
    Ok(())
}

fn begin(target: &Target) -> Result<Vec<KeyEncryptionKey>, Error> {
    first_node::check_vacant(&target.data_dir)?;
    Ok(Source::File(target.kek_file.clone()).read()?)
}

async fn load(
    file: Option<&Path>,
    target: &Target,
    keks: &[KeyEncryptionKey],
) -> Result<(Saved, Report, Logs), Error> {
    let Some(file) = file else { return archive::roll_forward(None, &target.archive, keks).await };
    let (header, saved) = read::load(file, keks)?;
    if !target.archive.is_given() {
        let created = Timestamp::from_ms(header.created_ms);
        say(&format!(
            "warning: without --archive, every write after {created} is lost, and access that was \
             revoked since then works again"
        ));
    }
    let (saved, rolled, logs) = archive::roll_forward(Some(saved), &target.archive, keks).await?;
    let backup = (describe(&header), json!({ "backup": to_json(&header, file) }));
    Ok((saved, both(backup, rolled), logs))
}

/// Prepares the node. An archive that still grows overrules the word that the old nodes stopped.
async fn finish(
    (saved, source, logs): (Saved, Report, Logs),
    keks: &[KeyEncryptionKey],
    target: &Target,
) -> Result<Report, Error> {
    let mut target = target.clone();
    if logs.warn_if_growing().await {
        if std::mem::take(&mut target.old_nodes_stopped) {
            say("warning: the restore ignores --old-nodes-stopped");
        }
    } else if !target.old_nodes_stopped {
        logs.warn_if_recent();
    }
    Ok(both(source, first_node::create(saved, keks, &target).await?))
}

fn both((text, mut json): Report, (more_text, more_json): Report) -> Report {
    for (key, value) in more_json.as_object().into_iter().flatten() {
        json[key] = value.clone();
    }
    (text + &more_text, json)
}
