//! Reads one writer's *chain*: its base backups and segments.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use crdt::{VersionVector, dominates};
use futures_util::{Stream, StreamExt as _, stream};
use store::backup::Reader;
use wire::transaction::{self, Transaction};

use super::{Error, Faults, Saved};
use crate::{
    cluster::archive::{
        self,
        folder::{Base, Folder, Name},
        segment::{Segment, Unreadable},
    },
    commands::backup::{progress::Progress, read},
    crypto::pki::KeyEncryptionKey,
};

/// The segments that are downloaded and decoded ahead of the replay.
const PREFETCHED_MAX: usize = 16;

/// A segment with its transactions, or the warning that names its fault.
pub(super) type Fetched = Result<(Segment, Vec<Transaction>), String>;

pub(super) struct Chain {
    pub(super) folder: Folder,
    keks: Arc<[KeyEncryptionKey]>,
    bases: Vec<Base>,
    /// Ends with the head, once that was read.
    segments: Vec<Name>,
    /// The last readable segment that is not partial.
    pub(super) head: Option<Segment>,
    /// The fault of a segment after the head, whose writes are unknown.
    pub(super) lost_end: Option<String>,
    /// The time of the last object, readable or not.
    pub(super) last_ms: u64,
    /// The time up to which the restore has this writer's log, or 0.
    restored_ms: AtomicU64,
}

impl Chain {
    pub(super) async fn list(folder: Folder, keks: Arc<[KeyEncryptionKey]>) -> Result<Self, Error> {
        let (bases, segments) = (folder.bases().await?, folder.segments(0).await?);
        let (last_ms, restored_ms) = (segments.last().map_or(0, |it| it.created_ms), 0.into());
        Ok(Self { folder, keks, bases, segments, head: None, lost_end: None, last_ms, restored_ms })
    }

    pub(super) fn times_ms(&self) -> impl Iterator<Item = u64> {
        self.bases.iter().map(|base| &base.name).chain(&self.segments).map(|name| name.created_ms)
    }

    pub(super) fn newest_base_ms(&self) -> Option<u64> {
        self.bases.last().map(|base| base.name.created_ms)
    }

    pub(super) fn note_restored(&self, name: Name) {
        self.restored_ms.fetch_max(name.created_ms, Relaxed);
    }

    /// Returns the time up to which the log is restored, and whether the writer stopped then.
    pub(super) fn restored_end(&self) -> Option<(u64, bool)> {
        let ms = self.restored_ms.load(Relaxed);
        let is_stop = |head: &Segment| head.message.is_stop && head.name.created_ms == ms;
        (ms > 0).then(|| (ms, self.head.as_ref().is_some_and(is_stop)))
    }

    /// Whether the writer has uploaded a segment since the listing.
    pub(super) async fn has_grown(&self) -> Result<bool, archive::Error> {
        let listed = self.segments.last().map_or(0, |name| name.number);
        Ok(self.folder.segments(listed).await?.iter().any(|name| name.created_ms > self.last_ms))
    }

    /// Finds the head, and names the missing segments.
    pub(super) async fn read_head(&mut self, faults: &mut Faults) -> Result<(), Error> {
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
                faults.warn(missing(next, number - 1));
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
                    let is_damaged = matches!(fault, Unreadable::Damaged(_));
                    self.segments.pop();
                    if !is_damaged {
                        break;
                    }
                    faults.warn(describe(&self.folder, name, &fault));
                }
            }
        }
        Ok(())
    }

    /// Loads the newest base backup that is readable.
    pub(super) async fn load_base(&self, faults: &mut Faults) -> Result<Option<Saved>, Error> {
        for base in self.bases.iter().rev() {
            let mut progress = Progress::start("reading a base backup");
            let file = self.folder.download(*base, |bytes| progress.add(bytes)).await?;
            let reader = Reader::open(file.as_slice()).map_err(Error::from);
            let fault = match reader.and_then(|reader| read::decrypt(reader, &self.keks)) {
                Ok((_, saved))
                    if archive::folder::timeline(&saved.control) == self.folder.timeline =>
                {
                    self.note_restored(base.name);
                    return Ok(Some(saved));
                }
                Ok(_) => "it is of another timeline".to_owned(),
                Err(error) => error.to_string(),
            };
            faults.warn(format!("base backup {} of node {}: {fault}", base.name, self.folder.node));
        }
        Ok(None)
    }

    /// Returns the segments in order, from about the last one that `applied` covers.
    pub(super) async fn after(
        &self,
        applied: VersionVector,
    ) -> Result<impl Stream<Item = Result<Fetched, archive::Error>>, Error> {
        let (mut low, mut high) = (0, self.segments.len());
        while low < high {
            let middle = low.midpoint(high);
            let is_covered =
                match self.folder.read(self.segments[middle], self.keks.clone()).await? {
                    Ok(segment) => dominates(&applied, &segment.end),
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
}

async fn fetch(
    folder: Folder,
    name: Name,
    keks: Arc<[KeyEncryptionKey]>,
) -> Result<Fetched, archive::Error> {
    let segment = folder.read(name, keks).await?;
    let decoded = tokio::task::spawn_blocking(move || {
        let mut segment = segment?;
        let encoded = std::mem::take(&mut segment.message.transactions);
        let decoded: Result<_, _> = encoded.iter().map(|it| transaction::decode(it)).collect();
        Ok((segment, decoded.map_err(|error| Unreadable::Damaged(error.to_string()))?))
    });
    Ok(decoded.await?.map_err(|fault| describe(&folder, name, &fault)))
}

fn describe(folder: &Folder, name: Name, fault: &Unreadable) -> String {
    format!("segment `{}` {fault}", folder.segment_key(name))
}
