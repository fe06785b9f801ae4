//! Uploads base backups, and deletes the objects that no kept base backup needs.
//!
//! **Invariants.** Segments keep flowing during a base backup. A writer deletes only after it has
//! uploaded a new base backup, never its newest segment, and no write that its base backup lacks.

use std::{
    convert::Infallible,
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, Instant},
};

use backon::{BackoffBuilder as _, ExponentialBuilder};
use crdt::{VersionVector, dominates};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use model::Timestamp;
use tokio::time::{sleep, timeout};

use super::{
    Archive, Error, Position,
    chain::Chain,
    folder::{BASES, Folder, Name, SEGMENTS},
};
use crate::{
    cluster::{
        Cluster,
        backup::{Freshness, Source},
    },
    runtime::clock,
};

/// The node lists its folder at this interval, and so notices objects that were deleted.
const LOOK_EVERY: Duration = Duration::from_secs(60);
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRIES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(RETRY_MIN)
    .with_max_delay(LOOK_EVERY)
    .without_max_times();
const PART_BYTES_MIN: usize = 8 << 20;
const DELETIONS_MAX: usize = 8;

impl Archive {
    pub(super) async fn keep_bases(&self, cluster: &Arc<Cluster>, folder: &Folder) -> Infallible {
        let mut retries = RETRIES.build();
        loop {
            let result = self.renew_base(cluster, folder).await;
            self.state.send_modify(|state| state.bases.note(&result, cluster));
            // A failed upload has cost a snapshot. While the log fails too, the node takes none.
            let is_costly = result.is_err() && self.state.borrow().log.error.is_none();
            if !is_costly {
                retries = RETRIES.build();
            }
            let retry = retries.next().unwrap_or(LOOK_EVERY);
            match result {
                Ok(pause) => _ = timeout(pause.min(LOOK_EVERY), self.check_bases.notified()).await,
                Err(_) => sleep(retry).await,
            }
        }
    }

    /// Takes a base backup if one is due. Returns the time until the next look.
    async fn renew_base(&self, cluster: &Arc<Cluster>, folder: &Folder) -> Result<Duration, Error> {
        let position = self.state.borrow().position.clone();
        let Some(Position { number, key, last_break: last_break @ 1.., .. }) = position else {
            return Ok(RETRY_MIN);
        };
        // The log's task must compare with a folder that has changed before a base goes into it.
        if !self.storage.has(&key).await? {
            self.state.send_modify(|state| {
                state.base = 0;
                state.log.behind_since.get_or_insert_with(Instant::now);
            });
            return Ok(RETRY_MIN);
        }
        let newest = folder.bases().await?.last().map(|base| base.name);
        let (every, now_ms) = (Duration::from_secs(self.schedule.every_s), clock::wall().ms());
        let mut usable = newest.filter(|name| name.number > last_break);
        if let Some(base) = usable
            && let Some(segment) = folder.first_missing(base.number..=number).await?
        {
            tracing::warn!(segment, "the archive has lost a segment: taking a base backup");
            usable = None;
        }
        self.note_base(cluster, usable);
        let age = usable.map_or(every, |it| Duration::from_millis(now_ms.abs_diff(it.created_ms)));
        if age < every {
            return Ok(every - age);
        }
        if self.state.borrow().log.error.is_some() {
            return Ok(RETRY_MIN);
        }
        folder.create().await?;
        let name = Name { number: number + 1, created_ms: now_ms };
        let in_base = cluster.core.peek(|own| own.durable().clone())?;
        self.upload_base(cluster, folder, name).await?;
        self.note_base(cluster, Some(name));
        tracing::info!(%name, timeline = folder.timeline, "archived a base backup");
        if let Err(error) = self.prune(cluster, folder, &in_base).await {
            cluster.core.metrics().backup_failures.inc();
            tracing::warn!(%error, "cannot delete old objects of the archive");
        }
        Ok(every)
    }

    fn note_base(&self, cluster: &Cluster, newest: Option<Name>) {
        self.state.send_modify(|state| state.base = newest.map_or(0, |name| name.number));
        let created = Timestamp::from_ms(newest.map_or(0, |name| name.created_ms));
        let gauge = &cluster.core.metrics().backup_last_success;
        gauge.set(gauge.get().max(created.secs()).min(clock::wall().secs()));
    }

    async fn upload_base(
        &self,
        cluster: &Arc<Cluster>,
        folder: &Folder,
        name: Name,
    ) -> Result<(), Error> {
        // The base must not need an older KEK than the segments after it.
        let generation = cluster.control.applied().1.0.kek_generation();
        cluster.core.until(|node| node.control().kek_generation() >= generation).await?;
        let source =
            Source { cluster: cluster.clone(), store: self.store.clone(), kek: self.keks.clone() };
        let mut backup = source.begin(Freshness::Local).await?;
        backup.warnings.iter().for_each(|warning| tracing::warn!(warning, "a backup may not open"));
        let (mut part, mut bytes) = (0, Vec::new());
        while let Some(chunk) = backup.next_chunk().await? {
            if bytes.len() >= PART_BYTES_MIN {
                self.storage
                    .put(folder.part_key(name, part, false), std::mem::take(&mut bytes))
                    .await?;
                part += 1;
            }
            bytes.extend(chunk);
        }
        self.storage.put(folder.part_key(name, part, true), bytes).await
    }

    /// Also empties the folder of a removed writer once it is older than a whole set of kept base
    /// backups, unless the newest of those lacks one of its writes.
    async fn prune(
        &self,
        cluster: &Cluster,
        folder: &Folder,
        in_base: &VersionVector,
    ) -> Result<(), Error> {
        let bases = folder.bases().await?;
        let kept: Vec<_> = bases.iter().rev().take(self.schedule.keep).map(|it| it.name).collect();
        let Some(oldest) = kept.last() else { return Ok(()) };
        folder.delete(BASES, |name| !kept.contains(&name)).await?;
        folder.delete(SEGMENTS, |name| name.number + 1 < oldest.number).await?;
        for other in Folder::all(&self.storage, &folder.timeline).await? {
            if cluster.rules().0.is_removed(other.node)
                && other.node != folder.node
                && kept.len() == self.schedule.keep
                && self.is_obsolete(&other, *oldest, in_base).await?
            {
                other.delete(BASES, |_| true).await?;
                other.delete(SEGMENTS, |_| true).await?;
            }
        }
        Ok(())
    }

    /// Whether a folder ended before `oldest`, and is known to have no write beyond `in_base`.
    async fn is_obsolete(
        &self,
        folder: &Folder,
        oldest: Name,
        in_base: &VersionVector,
    ) -> Result<bool, Error> {
        let (last, Some(Ok(head))) = self.newest(folder).await? else { return Ok(false) };
        if head.name.number < last
            || head.name.created_ms >= oldest.created_ms
            || !dominates(in_base, &head.end)
        {
            return Ok(false);
        }
        // A base backup after the last segment can have writes that no segment has.
        let chain = Chain::list(folder.clone(), last, self.keks.all().into()).await?;
        let Some(base) = chain.bases.last().filter(|it| it.name.number > last) else {
            return Ok(true);
        };
        let loaded = chain.load(*base, |_| (), |_| ()).await?;
        Ok(loaded.is_ok_and(|(saved, _)| dominates(in_base, saved.identity.state().vector())))
    }
}

impl Folder {
    async fn first_missing(&self, mut numbers: RangeInclusive<u64>) -> Result<Option<u64>, Error> {
        let listed = self.segments(*numbers.start()).await?;
        Ok(numbers.find(|number| listed.binary_search_by_key(number, |it| it.number).is_err()))
    }

    async fn delete(&self, kind: &str, is_old: impl Fn(Name) -> bool) -> Result<(), Error> {
        let path = self.path(kind);
        let mut names = self.storage.list(&path, "").await?;
        names.retain(|name| Name::parse(name).is_some_and(|(name, _)| is_old(name)));
        let deletions =
            stream::iter(names).map(|name| self.storage.delete(format!("{path}{name}")));
        deletions.buffered(DELETIONS_MAX).try_collect().await
    }
}
