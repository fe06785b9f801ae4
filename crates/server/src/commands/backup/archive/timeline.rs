//! Chooses the timeline to restore.
//!
//! **Invariants.** It never guesses between clusters that ran at the same time, such as production
//! and a drill, or between a cluster and an empty one that was founded after its loss.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use model::Timestamp;

use super::{Error, say};
use crate::{
    cluster::{
        archive::{chain::Chain, folder::cluster_of, others, storage::Storage},
        bucket::Patience,
    },
    config::BucketFlags,
    crypto::pki::KeyEncryptionKey,
};

/// S3 answers `SlowDown` until it has scaled.
const PATIENCE: Patience = Patience { limit: Duration::from_secs(120), report: say };

type Timelines = BTreeMap<String, Vec<Chain>>;

/// The archives that a command reads, and the operator's choice of a timeline.
pub(in crate::commands) struct Place<'a> {
    pub(in crate::commands) urls: &'a [String],
    pub(in crate::commands) bucket: &'a BucketFlags,
    pub(in crate::commands) timeline: Option<&'a String>,
}

/// Returns a timeline's name and its writers' chains. `required` is the timeline of a backup.
pub(in crate::commands) async fn choose(
    place: Place<'_>,
    required: Option<String>,
    keks: Arc<[KeyEncryptionKey]>,
) -> Result<(String, Vec<Chain>), Error> {
    if let (Some(required), Some(asked)) = (&required, place.timeline)
        && required != asked
    {
        return Err(Error::Unrestorable(format!(
            "the data is of timeline {required}, not {asked}"
        )));
    }
    let mut timelines = Timelines::new();
    for url in place.urls {
        let Some(storage) = Storage::new(&place.bucket.settings(url))? else { continue };
        let chains = list(&storage.patient(PATIENCE), &keks).await?;
        if chains.is_empty() {
            return Err(Error::Unrestorable(format!(
                "`{url}` holds no archive: pass the writers' `archive.url`"
            )));
        }
        for chain in chains {
            timelines.entry(chain.folder.timeline.clone()).or_default().push(chain);
        }
    }
    // A backup from before an earlier restore must not silently undo the revocations since then.
    if let Some(name) = &required
        && place.timeline.is_none()
    {
        timelines.retain(|other, _| cluster_of(other) == cluster_of(name));
    }
    let chosen = place.timeline.cloned().or_else(|| successor(&timelines));
    let chosen = chosen.filter(|name| required.as_ref().is_none_or(|required| required == name));
    if let Some(found) = chosen.and_then(|name| timelines.remove_entry(&name)) {
        return Ok(found);
    }
    let mut text = required.map(|it| format!("the data is of timeline {it}; ")).unwrap_or_default();
    text += match timelines.is_empty() {
        true => "the archive holds only other clusters",
        false => "choose one of the archive's timelines with --timeline:",
    };
    for (name, chains) in &timelines {
        let [first, last] = period(chains).map(Timestamp::from_ms);
        let nodes: Vec<_> = chains.iter().map(|chain| chain.folder.node.0).collect();
        text += &format!("\n  {}  from {first} to {last}, nodes {nodes:?}", name.escape_debug());
    }
    Err(Error::Unrestorable(text + "\na restored cluster has higher node ids than its original"))
}

async fn list(storage: &Storage, keks: &Arc<[KeyEncryptionKey]>) -> Result<Vec<Chain>, Error> {
    let mut chains = Vec::new();
    for name in others::timelines(storage).await? {
        chains.extend(Chain::all(storage, &name, keks.clone()).await?);
    }
    Ok(chains)
}

/// Returns the timeline that began after all others had ended, if all are of one cluster.
fn successor(timelines: &Timelines) -> Option<String> {
    let (name, chains) = timelines.iter().max_by_key(|(_, chains)| period(chains))?;
    let [first, _] = period(chains);
    let mut others = timelines.iter().filter(|(other, _)| *other != name);
    others
        .all(|(other, chains)| cluster_of(other) == cluster_of(name) && period(chains)[1] < first)
        .then(|| name.clone())
}

fn period(chains: &[Chain]) -> [u64; 2] {
    let times = || chains.iter().flat_map(Chain::times_ms);
    [times().min(), times().max()].map(Option::unwrap_or_default)
}
