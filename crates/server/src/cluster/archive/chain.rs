//! Reads one writer's *chain*: its base backups and segments.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use crdt::{NodeId, VersionVector, dominates};
use futures_util::{Stream, StreamExt as _, stream};
use model::Timestamp;
use node::ControlState;
use store::backup::Reader;
use wire::transaction::{self, Transaction};

use super::{
    Error,
    folder::{Base, Folder, Name, timeline},
    segment::{Segment, Unreadable},
    storage::Storage,
};
use crate::{
    cluster::backup::saved::{self, LoadError, Saved},
    crypto::pki::KeyEncryptionKey,
};

/// The time in which a writer without an archive passes a removed writer's last writes on.
const RELAYED_WITHIN_MS: u64 = 60_000;
/// The segments that are downloaded and decoded ahead of the replay.
const PREFETCHED_MAX: usize = 16;

/// A segment with its transactions, or the warning that names its fault.
pub(crate) type Fetched = Result<(Segment, Vec<Transaction>), String>;

pub(crate) struct Chain {
    pub(crate) folder: Folder,
    keks: Arc<[KeyEncryptionKey]>,
    pub(crate) bases: Vec<Base>,
    /// Ends with the head, once that was read.
    segments: Vec<Name>,
    /// The last readable segment that is not partial.
    pub(crate) head: Option<Segment>,
    /// The fault of a segment after the head, whose writes are unknown.
    pub(crate) lost_end: Option<String>,
    /// The segments that are missing, and the damaged ones after the head.
    pub(crate) faults: Vec<String>,
    /// The time of the last object, readable or not.
    pub(crate) last_ms: u64,
    /// The time up to which the restore has this writer's log, or 0.
    restored_ms: AtomicU64,
}

impl Chain {
    /// Lists the folders of a timeline that hold an object.
    pub(crate) async fn all(
        storage: &Storage,
        timeline: &str,
        keks: Arc<[KeyEncryptionKey]>,
    ) -> Result<Vec<Self>, Error> {
        let mut chains = Vec::new();
        for folder in Folder::all(storage, timeline).await? {
            chains.push(Self::list(folder, 0, keks.clone()).await?);
        }
        chains.retain(|chain| chain.times_ms().next().is_some());
        Ok(chains)
    }

    /// Lists a folder, with the segments from a number on.
    pub(super) async fn list(
        folder: Folder,
        from: u64,
        keks: Arc<[KeyEncryptionKey]>,
    ) -> Result<Self, Error> {
        let (mut bases, mut segments) = (folder.bases().await?, folder.segments(from).await?);
        // The writer may have pruned meanwhile. It deletes a base backup before its segments.
        let later = folder.bases().await?;
        if bases.first().map(|it| it.name) != later.first().map(|it| it.name) {
            (bases, segments) = (later, folder.segments(from).await?);
        }
        let (last_ms, restored_ms) = (segments.last().map_or(0, |it| it.created_ms), 0.into());
        let (head, lost_end, faults) = Default::default();
        Ok(Self { folder, keks, bases, segments, head, lost_end, faults, last_ms, restored_ms })
    }

    pub(crate) fn times_ms(&self) -> impl Iterator<Item = u64> {
        self.bases.iter().map(|base| &base.name).chain(&self.segments).map(|name| name.created_ms)
    }

    pub(crate) fn newest_base_ms(&self) -> Option<u64> {
        self.bases.last().map(|base| base.name.created_ms)
    }

    pub(crate) fn note_restored(&self, name: Name) {
        self.restored_ms.fetch_max(name.created_ms, Relaxed);
    }

    /// Returns the time up to which the log is restored, and whether the writer stopped then.
    pub(crate) fn restored_end(&self) -> Option<(u64, bool)> {
        let ms = self.restored_ms.load(Relaxed);
        let is_stop = |head: &Segment| head.message.is_stop && head.name.created_ms == ms;
        (ms > 0).then(|| (ms, self.head.as_ref().is_some_and(is_stop)))
    }

    /// Whether the writer has uploaded a segment since the listing.
    pub(crate) async fn has_grown(&self) -> Result<bool, Error> {
        let listed = self.segments.last().map_or(0, |name| name.number);
        Ok(self.folder.segments(listed).await?.iter().any(|name| name.created_ms > self.last_ms))
    }

    /// Finds the head, and names the missing segments.
    pub(crate) async fn read_head(&mut self) -> Result<(), Error> {
        let missing = |first: u64, last: u64| match first == last {
            true => format!("segment {first:012} of node {} is missing", self.folder.node),
            false => format!(
                "segments {first:012} to {last:012} of node {} are missing",
                self.folder.node
            ),
        };
        let mut next = self.bases.first().map_or(1, |base| base.name.number);
        for Name { number, .. } in &self.segments {
            if *number > next {
                self.faults.push(missing(next, number - 1));
            }
            next = next.max(number + 1);
        }
        let before_base = self.bases.last().map_or(0, |base| base.name.number.saturating_sub(1));
        if self.segments.last().map_or(0, |name| name.number) < before_base {
            self.lost_end = Some(missing(before_base, before_base) + ", as are any later ones");
        }
        while let (None, Some(&name)) = (&self.head, self.segments.last()) {
            match self.folder.read(name, self.keks.clone()).await? {
                Ok(segment) if segment.message.is_partial => _ = self.segments.pop(),
                Ok(segment) => self.head = Some(segment),
                Err(fault) => {
                    self.lost_end = Some(describe(&self.folder, name, &fault));
                    let is_damaged = matches!(fault, Unreadable::Damaged(_) | Unreadable::Deleted);
                    self.segments.pop();
                    if !is_damaged {
                        break;
                    }
                    self.faults.push(describe(&self.folder, name, &fault));
                }
            }
        }
        Ok(())
    }

    /// Returns true for the chain of a removed writer if every writer has archived its log since
    /// the removal. Their chains then hold all of its writes that the cluster kept.
    pub(crate) fn is_superseded(&self, all: &[Self], control: &ControlState) -> bool {
        let is_later = |other: &Self| {
            other.head.as_ref().is_some_and(|head| head.control.is_removed(self.folder.node))
        };
        let is_old =
            all.iter().any(|other| other.last_ms.saturating_sub(self.last_ms) > RELAYED_WITHIN_MS);
        let has_reported = |node: NodeId| {
            let mut own = all.iter().filter(|other| other.folder.node == node).peekable();
            if own.peek().is_some() { own.any(is_later) } else { is_old }
        };
        control.is_removed(self.folder.node) && control.writers().all(|it| has_reported(it.node))
    }

    /// Loads a base backup, with the time of its latest write. The inner error names its fault.
    pub(crate) async fn load(
        &self,
        base: Base,
        count_bytes: impl FnMut(usize),
        report: fn(&str),
    ) -> Result<Result<(Saved, Timestamp), String>, Error> {
        let (file, keks) = (self.folder.download(base, count_bytes).await?, self.keks.clone());
        let load = move || saved::load(Reader::open(file.as_slice())?, &keks, report);
        let loaded: Result<_, LoadError> = tokio::task::spawn_blocking(load).await?;
        let fault = match loaded {
            Ok(loaded) if timeline(&loaded.0.control) == self.folder.timeline => {
                return Ok(Ok(loaded));
            }
            Ok(_) => "it is of another timeline".to_owned(),
            Err(error) => error.to_string(),
        };
        Ok(Err(format!("base backup {} of node {}: {fault}", base.name, self.folder.node)))
    }

    /// Whether `applied` has every write up to the first listed segment.
    pub(super) async fn starts_within(&self, applied: &VersionVector) -> Result<bool, Error> {
        let Some(first) = self.segments.first() else { return Ok(false) };
        let first = self.folder.read(*first, self.keks.clone()).await?;
        Ok(first.is_ok_and(|segment| dominates(applied, &segment.end)))
    }

    /// Reads the last segment up to a time, if that is readable and not partial.
    pub(super) async fn last_before(&self, time: Timestamp) -> Result<Option<Segment>, Error> {
        let mut earlier = self.segments.iter().filter(|name| name.created_ms <= time.ms());
        let Some(name) = earlier.next_back() else { return Ok(None) };
        let segment = self.folder.read(*name, self.keks.clone()).await?;
        Ok(segment.ok().filter(|segment| !segment.message.is_partial))
    }

    /// Returns the segments in order, from about the last one that `applied` covers.
    pub(crate) async fn after(
        &self,
        applied: VersionVector,
    ) -> Result<impl Stream<Item = Result<Fetched, Error>>, Error> {
        let (mut low, mut high) = (0, self.segments.len());
        while low < high {
            let middle = low.midpoint(high);
            let is_covered =
                match self.folder.read(self.segments[middle], self.keks.clone()).await? {
                    Ok(segment) => dominates(&applied, &segment.end),
                    // The writer has pruned it since the listing.
                    Err(Unreadable::Deleted) => self.is_before_last_base(self.segments[middle]),
                    // The segments of a retired key come first.
                    Err(fault) => matches!(fault, Unreadable::Key(_)) && self.head.is_some(),
                };
            (low, high) = if is_covered { (middle + 1, high) } else { (low, middle) };
        }
        let names = stream::iter(self.segments[low.saturating_sub(1)..].to_vec());
        let tasks =
            names.map(|name| tokio::spawn(fetch(self.folder.clone(), name, self.keks.clone())));
        Ok(tasks.buffered(PREFETCHED_MAX).map(|fetched| fetched?))
    }

    fn is_before_last_base(&self, name: Name) -> bool {
        self.bases.last().is_some_and(|base| name.number + 1 < base.name.number)
    }
}

/// Returns the newest control state of the chains' heads and of another source.
pub(crate) fn newest_control(chains: &[Chain], other: Option<&ControlState>) -> ControlState {
    let states = chains.iter().filter_map(|chain| Some(&chain.head.as_ref()?.control));
    states.chain(other).max_by_key(|state| age(state)).cloned().unwrap_or_default()
}

/// Orders the control states of one timeline. States that differ in other parts can be equal.
pub(crate) fn age(control: &ControlState) -> (u64, u64, u64, usize) {
    (control.epoch(), control.barrier().number, control.key_revision(), control.accounts().len())
}

async fn fetch(
    folder: Folder,
    name: Name,
    keks: Arc<[KeyEncryptionKey]>,
) -> Result<Fetched, Error> {
    let segment = folder.read(name, keks).await?;
    let decoded = tokio::task::spawn_blocking(move || {
        let segment = segment?;
        let decoded: Result<_, _> =
            segment.message.transactions.iter().map(|it| transaction::decode(it)).collect();
        Ok((segment, decoded.map_err(|error| Unreadable::Damaged(error.to_string()))?))
    });
    Ok(decoded.await?.map_err(|fault| describe(&folder, name, &fault)))
}

fn describe(folder: &Folder, name: Name, fault: &Unreadable) -> String {
    format!("segment `{}` {fault}", folder.segment_key(name))
}
