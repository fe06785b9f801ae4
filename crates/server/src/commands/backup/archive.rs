//! Rolls a restore forward to the end of an archive, and reports the writes that may be missing.
//!
//! **Invariants.** It only reads the archive. It fails if the archive shows writes that it cannot
//! apply, unless the operator accepts that.

mod growth;
mod replay;
pub(in crate::commands) mod timeline;

use std::collections::BTreeSet;

use clap::Args;
use model::Timestamp;
use node::ControlState;
use serde_json::{Value, json};

pub(super) use self::growth::Logs;
use self::{replay::Replayed, timeline::Place};
use super::{Error, Saved, progress::say};
use crate::{
    cluster::archive::{chain::Chain, folder},
    config::BucketFlags,
    crypto::pki::KeyEncryptionKey,
};

/// The archive of a restore.
#[derive(Clone, Debug, Args)]
pub(super) struct Options {
    /// Apply every write in this archive, which is the writers' `archive.url`. Repeat the flag if
    /// they had different ones.
    #[arg(long, value_name = "URL", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    archive: Vec<String>,
    #[command(flatten)]
    bucket: BucketFlags,
    /// The folder to restore, if several clusters have written to the archive.
    #[arg(long, requires = "archive", value_name = "NAME")]
    timeline: Option<String>,
    /// Restore despite missing or damaged segments. The revocations in and after them are lost.
    #[arg(long, requires = "archive")]
    accept_gaps: bool,
}

/// The faults that a restore has found.
#[derive(Default)]
struct Faults {
    /// Faults that lose nothing by themselves.
    warnings: BTreeSet<String>,
    /// Signs of archived writes that the restore lacks.
    gaps: Vec<String>,
}

impl Options {
    pub(super) fn is_given(&self) -> bool {
        !self.archive.is_empty()
    }
}

impl Faults {
    fn warn(&mut self, warning: String) {
        if self.warnings.insert(warning.clone()) {
            say(&format!("warning: {warning}"));
        }
    }
}

/// Adds the archive's writes to `start`, or to one of its base backups. Without an archive, it
/// returns `start`.
pub(super) async fn roll_forward(
    mut start: Option<Saved>,
    options: &Options,
    keks: &[KeyEncryptionKey],
) -> Result<(Saved, (String, Value), Logs), Error> {
    if let Some(saved) = start.take_if(|_| !options.is_given()) {
        return Ok((saved, (String::new(), json!({})), Logs(Vec::new())));
    }
    say("listing the archive");
    let of_start = start.as_ref().map(|saved| folder::timeline(&saved.control));
    let Options { archive: urls, bucket, timeline, .. } = options;
    let place = Place { urls, bucket, timeline: timeline.as_ref() };
    let (name, mut chains) = timeline::choose(place, of_start, keks.into()).await?;
    let mut faults = Faults::default();
    for chain in &mut chains {
        chain.read_head().await?;
    }
    let Replayed { saved, transactions, took } = replay::run(start, &chains, &mut faults).await?;
    let Faults { warnings, gaps } = faults;
    if !gaps.is_empty() && !options.accept_gaps {
        return Err(Error::Unrestorable(format!(
            "the archive has gaps: {}. Put back the objects or keys that the warnings name, or \
             pass --accept-gaps to restore without those writes and revocations",
            gaps.join("; ")
        )));
    }
    let (ends, mut json) = describe_ends(&chains, &saved.control);
    let mut text = format!("applied {transactions} transactions of timeline {name}\n{ends}");
    text.extend(gaps.iter().map(|gap| format!("accepted gap: {gap}\n")));
    for (key, value) in [
        ("timeline", json!(name)),
        ("transactions", json!(transactions)),
        ("replay_ms", json!(took.as_millis())),
        ("warnings", json!(warnings)),
        ("gaps", json!(gaps)),
    ] {
        json[key] = value;
    }
    Ok((saved, (text, json!({ "archive": json })), Logs(chains)))
}

/// States the time up to which the restore has each writer's log.
fn describe_ends(chains: &[Chain], control: &ControlState) -> (String, Value) {
    let (mut text, mut writers, mut ends) = (String::new(), Vec::new(), Vec::new());
    for node in control.writers().map(|entry| entry.node) {
        let own = chains.iter().filter(|chain| chain.folder.node == node);
        let end = own.filter_map(Chain::restored_end).max();
        text += &match end.map(|(ms, stopped)| (Timestamp::from_ms(ms), stopped)) {
            Some((at, true)) => format!("node {node}: complete up to its clean stop at {at}\n"),
            Some((at, false)) => format!("node {node}: complete up to {at}\n"),
            None => format!("node {node}: no log; the writes that only it had are missing\n"),
        };
        let (end_ms, stopped) = end.unzip();
        writers.push(json!({ "node": node.0, "end_ms": end_ms, "stopped": stopped == Some(true) }));
        ends.extend(end_ms);
    }
    let missing_after_ms = ends.into_iter().min();
    let after =
        missing_after_ms.map_or("the backup".to_owned(), |ms| Timestamp::from_ms(ms).to_string());
    text += &format!("writes after {after} may be missing: repeat the revocations since then\n");
    (text, json!({ "writers": writers, "missing_after_ms": missing_after_ms }))
}
