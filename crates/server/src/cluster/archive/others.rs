//! Finds the folders of other clusters in an archive.
//!
//! **Invariants.** A writer reads only names. Without such a folder, a look takes one request. A
//! failed look changes no finding, and delays no upload.

use std::{collections::BTreeMap, convert::Infallible, time::Duration};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use crdt::NodeId;
use model::Timestamp;
use tokio::time::sleep;

use super::{
    Error, FailureLog,
    folder::{Folder, Name, cluster_of},
    storage::Storage,
};
use crate::{
    cluster::{
        Cluster,
        sightings::{Sighting, Source},
    },
    crypto::pki::KeyEncryptionKey,
    runtime::clock,
};

/// A running writer uploads at least once a minute, so it is never silent for this long.
pub(crate) const SILENT_AFTER_MS: u64 = 150_000;
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// The pauses between looks.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_secs(1))
    .with_max_delay(PAUSE_MAX)
    .without_max_times();

/// The newest object of each writer in a timeline.
type Ends = BTreeMap<NodeId, Name>;

/// Returns the names of the archive's timelines.
pub(crate) async fn timelines(storage: &Storage) -> Result<Vec<String>, Error> {
    let mut names = storage.list("", "").await?;
    names.retain(|name| cluster_of(name).is_some());
    Ok(names)
}

/// Whether a writer has uploaded lately, and has recorded no stop that `kek` can read.
pub(crate) async fn may_run(
    storage: &Storage,
    timeline: &str,
    kek: &KeyEncryptionKey,
) -> Result<bool, Error> {
    let ends = read_ends(storage, timeline, &Ends::new()).await?;
    let is_recent =
        |end: &Name| clock::wall().ms().saturating_sub(end.created_ms) < SILENT_AFTER_MS;
    for (node, end) in ends.into_iter().filter(|(_, end)| is_recent(end)) {
        let folder = Folder { storage: storage.clone(), timeline: timeline.to_owned(), node };
        if !folder.read(end, [kek.clone()].into()).await?.is_ok_and(|it| it.message.is_stop) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Reports each timeline that keeps a restore from choosing this writer's own.
pub(super) async fn watch(cluster: &Cluster, own: &Folder) -> Infallible {
    let (mut timelines, mut pauses) = (BTreeMap::new(), PAUSES.build());
    let mut log = FailureLog::new("cannot look for other clusters in the archive");
    loop {
        sleep(pauses.next().unwrap_or(PAUSE_MAX)).await;
        if let Some(found) = log.note(look(own, &mut timelines).await) {
            cluster.sightings.set(Source::Archive, found, cluster.core.metrics());
        }
    }
}

async fn look(
    own: &Folder,
    timelines: &mut BTreeMap<String, Ends>,
) -> Result<Vec<Sighting>, Error> {
    let mut names = self::timelines(&own.storage).await?;
    names.retain(|name| *name != own.timeline);
    timelines.retain(|name, _| names.contains(name));
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let now_ms = clock::wall().ms();
    let began_ms = own.bases().await?.first().map_or(now_ms, |base| base.name.created_ms);
    let mut found = Vec::new();
    for name in names {
        let ends = timelines.entry(name.clone()).or_default();
        *ends = read_ends(&own.storage, &name, ends).await?;
        found.extend(judge(own, began_ms, (&name, ends), now_ms));
    }
    Ok(found)
}

/// Lists only the segments from the `known` ends on, or from each writer's last base backup.
async fn read_ends(storage: &Storage, timeline: &str, known: &Ends) -> Result<Ends, Error> {
    let mut ends = Ends::new();
    for folder in Folder::all(storage, timeline).await? {
        let from = match known.get(&folder.node) {
            Some(end) => end.number,
            None => folder.bases().await?.last().map_or(0, |it| it.name.number.saturating_sub(1)),
        };
        ends.extend(folder.segments(from).await?.last().map(|end| (folder.node, *end)));
    }
    Ok(ends)
}

/// Returns `None` for an empty folder, and for an original that ended before its restore began.
fn judge(
    own: &Folder,
    began_ms: u64,
    (name, ends): (&str, &Ends),
    now_ms: u64,
) -> Option<Sighting> {
    let last_ms = ends.values().map(|end| end.created_ms).max()?;
    let (is_related, is_concurrent) =
        (cluster_of(name) == cluster_of(&own.timeline), last_ms >= began_ms);
    let other = match (is_related, ends.keys().all(|node| *node > own.node)) {
        (true, _) if !is_concurrent => return None,
        (true, true) => "a restored copy of this cluster",
        (true, false) => "the original of this restored cluster, or another copy of it,",
        (false, _) => "another cluster",
    };
    let is_running = is_concurrent && now_ms.saturating_sub(last_ms) < SILENT_AFTER_MS;
    let remedy = if is_running && is_related {
        "stop the cluster that clients must not use, because neither gets the other's \
         revocations; then move its folder out of the archive"
    } else if is_running {
        "give that cluster its own `archive.url`, and move its folder out of this archive"
    } else {
        "move that folder out of the archive; until then, a restore needs --timeline"
    };
    let (name, last) = (name.escape_debug().to_string(), Timestamp::from_ms(last_ms));
    Some(Sighting {
        text: format!("{other} has written to the archive's folder `{name}`, last at {last}"),
        place: name,
        remedy,
        is_other_cluster: is_concurrent,
        is_warning: !is_running,
    })
}
