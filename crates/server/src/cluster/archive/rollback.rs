//! Finds the end of a writer's archive, and compares it with the writer's data.
//!
//! **Invariants.** A writer archives only durable data, so a folder that is ahead of its writer
//! proves a rollback. The data directory is then fenced, and stays so while the archive is down.

use std::{path::Path, time::Duration};

use crdt::{NodeId, VersionVector, advance, dominates, lag};
use node::{ControlState, History, Node};
use store::StoreHandle;
use tokio::time::{sleep, timeout};

use super::{
    Archive, Error, FailureLog, Position,
    folder::Folder,
    segment::{Segment, Unreadable},
};
use crate::{
    cluster::{Cluster, control::Rules, raft::offline},
    engine::data_dir::{self, FENCE_FILE, io_error, removed},
};

/// A writer without a Raft leader reads the other folders at this interval.
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// The time that a rolled-back writer spends on telling the others.
const ANNOUNCE_WITHIN: Duration = Duration::from_secs(20);
const ANNOUNCE_EVERY: Duration = Duration::from_millis(500);

/// The data that a writer had at one instant.
pub(super) struct Held {
    node: NodeId,
    vector: VersionVector,
    history: History,
    /// Empty at a node's first start.
    control: ControlState,
    control_index: u64,
}

/// The newest segment of a folder that is not damaged.
type Newest = Option<Result<Segment, Unreadable>>;

impl Held {
    pub(super) async fn at_start(
        node: &Node,
        store: StoreHandle,
        data_dir: &Path,
    ) -> Result<Self, Error> {
        let raft = offline::read(store, Rules::default()).await;
        let (end, Rules(control)) = raft.map_err(io_error("read Raft's state in", data_dir))?;
        Ok(Self::new(node, control, end.index()))
    }

    fn new(node: &Node, control: ControlState, control_index: u64) -> Self {
        let (vector, history) = (node.vector().clone(), node.history().clone());
        Self { node: node.id(), vector, history, control, control_index }
    }

    /// Describes the data of this writer's own segment that it has lost.
    fn lacks(&self, Segment { end, message, .. }: &Segment) -> Option<String> {
        if self.history.excludes(end, message.stamp, &self.vector) {
            Some("it has other transactions in the place of archived ones".to_owned())
        } else if let lost @ 1.. = lag(end, &self.vector) {
            Some(format!("it lacks {lost} archived transactions"))
        } else {
            let is_behind = message.control_index > self.control_index;
            is_behind.then(|| "it lacks archived changes of the control plane".to_owned())
        }
    }
}

impl Archive {
    pub(super) async fn compare_at_start(&self) -> Result<(), Error> {
        // A new node has no timeline yet, and a node without its KEK does not start.
        if self.keks.in_use(&self.start.control).is_err() {
            return Ok(());
        }
        self.resume(&self.folder(&self.start.control, self.start.node), &self.start, 0).await?;
        let heads = self.other_heads(&self.start).await?;
        self.compare_with_others(&self.start, &heads)
    }

    /// Returns only if the other writers' folders show a rollback. Those writers may start later.
    pub(super) async fn watch_other_writers(&self, cluster: &Cluster) -> Error {
        let mut log = FailureLog::new("cannot look for a rollback in the other writers' folders");
        loop {
            sleep(LOOK_EVERY).await;
            if cluster.control.is_stalled()
                && let Ok(before) = self.held(cluster)
                && let Some(heads) = log.note(self.other_heads(&before).await)
                && let Ok(after) = self.held(cluster)
                && let Err(rollback) = self.compare_with_others(&after, &heads)
            {
                return rollback;
            }
        }
    }

    /// Tells the other writers if this writer has found its rollback. It must not serve meanwhile.
    pub(crate) async fn announce_rollback(&self) {
        let Some(key) = self.rollback_key.get() else { return };
        let mut cause = "no reply in time".to_owned();
        let upload = async {
            while let Err(error) = self.storage.put(key.clone(), Vec::new()).await {
                cause = error.to_string();
                // A write-once bucket refuses to repeat an upload whose reply was lost.
                if matches!(self.storage.has(key).await, Ok(true)) {
                    break;
                }
                sleep(ANNOUNCE_EVERY).await;
            }
        };
        if timeout(ANNOUNCE_WITHIN, upload).await.is_err() {
            tracing::error!(
                cause,
                "cannot tell the other writers of the rollback: a writer that missed the lost \
                 writes may still serve, so stop it"
            );
        }
    }

    /// Returns the end of this writer's log in the archive. If its last segment has vanished, the
    /// URL may lead to another folder now, as after a late mount or a bucket's failover.
    pub(super) async fn position(
        &self,
        cluster: &Cluster,
        folder: &Folder,
    ) -> Result<Position, Error> {
        let known = self.state.borrow().position.clone();
        let Some(known) = known else { return self.resume(folder, &self.start, 0).await };
        if !known.key.is_empty() {
            if self.storage.has(&known.key).await? {
                return Ok(known);
            }
            tracing::warn!(segment = known.key, "the archive has lost its last segment");
        }
        self.resume(folder, &self.held(cluster)?, known.number).await
    }

    /// Deletes a new segment if the URL came to lead to another folder during its upload. That
    /// segment would pass for the folder's end, and hide a rollback.
    pub(super) async fn confirm_folder(
        &self,
        folder: &Folder,
        previous: &Position,
        new: &Position,
    ) -> Result<(), Error> {
        let is_same = match previous.key.as_str() {
            "" => folder.segments(new.number + 1).await?.is_empty(),
            key => self.storage.has(key).await?,
        };
        if is_same {
            return Ok(());
        }
        self.storage.delete(new.key.clone()).await?;
        Err(Error::Storage("the archive's folder was replaced during an upload".to_owned()))
    }

    /// Reads this writer's folder. If the process has `used` numbers, its next segment is a break.
    async fn resume(&self, folder: &Folder, held: &Held, used: u64) -> Result<Position, Error> {
        let (number, newest) = self.newest(folder).await?;
        let mut position = Position { number: number.max(used), ..Position::default() };
        match newest {
            Some(Ok(segment)) => {
                if let Some(evidence) = held.lacks(&segment) {
                    self.rollback_key.get_or_init(|| folder.rollback_key(segment.name));
                    return Err(self.fence(evidence));
                }
                if segment.name.number == number && used == 0 {
                    position =
                        Position::after(number, segment.end, &segment.control, &segment.message);
                }
            }
            Some(Err(Unreadable::Key(id))) => {
                // The KEK's file may have gone back too.
                if self.keks.in_use(&held.control).is_ok()
                    && !held.control.rotation().kek.replaced.contains(&id)
                {
                    return Err(self.fence(format!("it predates the key-encryption key {id}")));
                }
            }
            Some(Err(_)) | None => {}
        }
        folder.create().await?;
        self.state.send_modify(|state| state.position = Some(position.clone()));
        Ok(position)
    }

    /// Returns the end of each other writer's log, and whether that writer has lost it.
    async fn other_heads(&self, held: &Held) -> Result<Vec<(VersionVector, bool)>, Error> {
        let mut heads = Vec::new();
        for other in Folder::all(&self.storage, &super::folder::timeline(&held.control)).await? {
            if other.node != held.node
                && !held.control.is_removed(other.node)
                && let (_, Some(Ok(segment))) = self.newest(&other).await?
            {
                heads.push((
                    segment.end,
                    self.storage.has(&other.rollback_key(segment.name)).await?,
                ));
            }
        }
        Ok(heads)
    }

    /// Finds a rollback that this writer's own folder cannot show, because the writer was down or
    /// its uploads failed. A writer that is only behind keeps serving.
    fn compare_with_others(
        &self,
        held: &Held,
        heads: &[(VersionVector, bool)],
    ) -> Result<(), Error> {
        if heads.iter().any(|(end, _)| end.get(&held.node) > held.vector.get(&held.node)) {
            return Err(self.fence("another writer has archived more of its writes".to_owned()));
        }
        let (lost, intact): (Vec<_>, Vec<_>) = heads.iter().partition(|(_, is_lost)| *is_lost);
        let mut obtainable = held.vector.clone();
        intact.iter().flat_map(|(end, _)| end.clone()).for_each(|it| advance(&mut obtainable, it));
        if 2 * lost.len() >= held.control.writers().count()
            && lost.iter().any(|(end, _)| !dominates(&obtainable, end))
        {
            return Err(
                self.fence("it lacks archived writes that the other writers have lost".to_owned())
            );
        }
        Ok(())
    }

    fn held(&self, cluster: &Cluster) -> Result<Held, Error> {
        let (index, rules) = cluster.control.applied();
        let index = index.max(self.start.control_index);
        Ok(cluster.core.peek_last(|node| Held::new(node, rules.0.clone(), index))?)
    }

    fn fence(&self, evidence: String) -> Error {
        let error = Error::Ahead(evidence);
        let fenced = data_dir::write(&self.data_dir, FENCE_FILE, error.to_string().as_bytes());
        // `writ recover` lists the writes after this point.
        if let Err(error) =
            fenced.and_then(|()| removed::save_fork(&self.data_dir, &self.start.vector))
        {
            tracing::warn!(%error, "cannot fence the data directory");
        }
        error
    }

    /// Also returns the greatest number that a segment has had.
    pub(crate) async fn newest(&self, folder: &Folder) -> Result<(u64, Newest), Error> {
        let from = folder.bases().await?.last().map_or(0, |it| it.name.number.saturating_sub(1));
        let names = folder.segments(from).await?;
        let number = names.last().map_or(from, |name| name.number);
        for name in names.into_iter().rev() {
            match folder.read(name, self.keks.all().into()).await? {
                Err(Unreadable::Damaged(cause)) => {
                    tracing::warn!(
                        segment = folder.segment_key(name),
                        cause,
                        "a segment is damaged"
                    );
                }
                Err(Unreadable::Deleted) => {}
                read => return Ok((number, Some(read))),
            }
        }
        Ok((number, None))
    }
}
