//! The continuous archive: each writer uploads its log, the control state and base backups.
//! `docs/design/archive.md` explains the format and the rules.
//!
//! **Invariants.** No write waits for the archive. A write counts as archived only if this writer's
//! folder alone can restore it. A writer uploads nothing before it has ruled out a rollback.

mod bases;
pub(crate) mod chain;
pub(crate) mod folder;
mod log;
pub(crate) mod others;
pub(crate) mod past;
mod rollback;
pub(crate) mod segment;
pub(crate) mod storage;
pub(crate) mod wait;

use std::{
    convert::Infallible,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use crdt::{NodeId, VersionVector, dominates};
use node::{ControlState, Node};
use store::StoreHandle;
use thiserror::Error;
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};

use self::{chain::Chain, folder::Folder, past::History, rollback::Held, storage::Storage};
use super::{Cluster, backup, bucket::Patience};
use crate::{
    config::{BackupSettings, Config},
    crypto::{kek::Keks, pki},
    engine::{data_dir::DataDirError, handle::Stopping},
};

/// An archive that is behind for this long raises an alarm.
const ALARM_AFTER: Duration = Duration::from_secs(10);
/// The longest time for which an unreachable archive delays a start.
const COMPARE_WITHIN: Duration = Duration::from_secs(10);
/// The time that a stopping node spends on its last segments.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);
/// A caller waits for a reading of the past, and can ask another writer.
const HISTORY_PATIENCE: Patience = Patience { limit: Duration::from_secs(15), report: |_| () };

/// Why the archive cannot be read or updated.
#[derive(Debug, Error)]
pub(crate) enum Error {
    #[error("{0}")]
    Storage(String),
    /// The bucket knows the key, and does not permit the request.
    #[error("{0}")]
    Denied(String),
    #[error(
        "the archive is ahead of this data directory, after a rollback: {0}. If the other \
         writers are intact, replace this node, and repeat the writes that \
         `writ backup rehearse` then omits. If not, run `writ backup restore --archive`"
    )]
    Ahead(String),
    #[error("the archive cannot show that time: {0}")]
    Unknown(String),
    #[error(transparent)]
    File(#[from] DataDirError),
    #[error(transparent)]
    Backup(#[from] backup::Error),
    #[error(transparent)]
    Key(#[from] pki::Error),
    #[error(transparent)]
    Stopping(#[from] Stopping),
    #[error("the archive's task failed: {0}")]
    Task(#[from] tokio::task::JoinError),
}

/// One writer's side of the archive.
pub(crate) struct Archive {
    storage: Storage,
    store: StoreHandle,
    keks: Arc<Keks>,
    schedule: BackupSettings,
    data_dir: std::path::PathBuf,
    /// The data that this writer started with.
    start: Held,
    state: watch::Sender<State>,
    /// Ends the pause before the next segment.
    flush: Notify,
    /// Ends the pause before the next look at the base backups.
    check_bases: Notify,
    /// The key of the object that tells the other writers of this writer's rollback.
    rollback_key: OnceLock<String>,
    /// Held by a reader of the past, which builds a second copy of the state.
    pub(crate) past_turn: Arc<tokio::sync::Mutex<()>>,
}

/// Logs each new cause of a repeated task's failure once.
struct FailureLog {
    message: &'static str,
    cause: Option<String>,
}

/// The end of a writer's log in the archive. The default is that of an empty folder.
#[derive(Clone, Default)]
struct Position {
    /// The number of the last segment.
    number: u64,
    /// Its key; empty unless the log can continue it.
    key: String,
    end: VersionVector,
    control_index: u64,
    /// `None` if the folder has no segment that the log can continue.
    control: Option<ControlState>,
    last_break: u64,
    is_partial: bool,
}

#[derive(Default)]
struct State {
    /// `None` until the node has read its folder.
    position: Option<Position>,
    /// The number of the newest base backup, or 0.
    base: u64,
    log: Health,
    bases: Health,
}

#[derive(Default)]
struct Health {
    behind_since: Option<Instant>,
    error: Option<String>,
}

impl Archive {
    /// Opens a writer's archive, if it has one, before its node and Raft start.
    ///
    /// # Errors
    /// When the settings are unusable, or the archive shows that the node was rolled back.
    pub(crate) async fn open(
        config: &Config,
        node: &Node,
        store: StoreHandle,
        keks: Option<Arc<Keks>>,
    ) -> Result<Option<Arc<Self>>, Error> {
        let Some(keks) = keks else { return Ok(None) };
        let Some(storage) = Storage::new(&config.archive)? else { return Ok(None) };
        let archive = Self {
            data_dir: config.data_dir.clone(),
            start: Held::at_start(node, store.clone(), &config.data_dir).await?,
            storage,
            store,
            keks,
            schedule: config.backup.clone(),
            state: watch::Sender::default(),
            flush: Notify::new(),
            check_bases: Notify::new(),
            rollback_key: OnceLock::new(),
            past_turn: Arc::default(),
        };
        let late = |_| Err(Error::Storage("no reply in time".to_owned()));
        match timeout(COMPARE_WITHIN, archive.compare_at_start()).await.unwrap_or_else(late) {
            Ok(()) => {}
            Err(error @ Error::Ahead(_)) => {
                archive.announce_rollback().await;
                return Err(error);
            }
            Err(error) => tracing::warn!(
                %error,
                "cannot read the archive: the node serves, and looks for a rollback later"
            ),
        }
        Ok(Some(Arc::new(archive)))
    }

    /// Keeps the archive current. Returns only if the archive shows a rollback.
    pub(crate) async fn run(&self, cluster: &Arc<Cluster>) -> Error {
        let mut fences = cluster.core.fences();
        if cluster.core.until(Node::serves).await.is_ok() {
            let folder = self.folder(&cluster.rules().0, NodeId(cluster.local.node));
            tokio::select! {
                biased;
                _ = fences.wait_for(Option::is_some) => {}
                error = self.keep_log(cluster, &folder) => return error,
                error = self.watch_other_writers(cluster) => return error,
                never = self.keep_bases(cluster, &folder) => match never {},
                never = self.watch_health(cluster) => match never {},
                never = others::watch(cluster, &folder) => match never {},
            }
        }
        std::future::pending().await
    }

    /// Uploads the rest of the log. Call it after the node's task and [`Self::run`] have ended.
    pub(crate) async fn close(&self, cluster: &Cluster) {
        if cluster.core.peek_last(Node::serves) != Ok(true) {
            return;
        }
        let folder = self.folder(&cluster.rules().0, NodeId(cluster.local.node));
        let uploaded = timeout(CLOSE_WITHIN, self.upload_log(cluster, &folder, true)).await;
        let uploaded = uploaded.map(|result| result.map_err(|error| error.to_string()));
        if let Err(error) = uploaded.unwrap_or_else(|_| Err("no reply in time".to_owned())) {
            tracing::warn!(error, "the node stops, and the archive may lack its last writes");
        }
    }

    /// Returns the reason why the archive is not current.
    pub(crate) fn fault(&self) -> Option<String> {
        let state = self.state.borrow();
        let slow = || format!("the uploads are {} s behind", state.lag().as_secs());
        let error = state.log.error.clone().or_else(|| state.bases.error.clone());
        error.or_else(|| (state.lag() >= ALARM_AFTER).then(slow))
    }

    /// Reads the heads of all chains, once this writer's own has its writes or cannot get them.
    pub(crate) async fn history(&self, cluster: &Cluster) -> Result<History, Error> {
        let (control, vector) =
            cluster.core.peek(|own| (own.control().clone(), own.durable().clone()))?;
        let is_current = |state: &State| {
            let has_all = state.position.as_ref().is_some_and(|it| dominates(&it.end, &vector));
            has_all || state.log.error.is_some()
        };
        self.flush.notify_one();
        // The replay finds out whether its time needs the writes that are missing.
        let _late =
            timeout(CLOSE_WITHIN, self.state.subscribe().wait_for(is_current)).await.is_err();
        let storage = self.storage.patient(HISTORY_PATIENCE);
        let (timeline, keks) = (folder::timeline(&control), self.keks.all().into());
        History::read(Chain::all(&storage, &timeline, keks).await?, Some((control, vector))).await
    }

    /// Lists a folder. It omits the segments before the newest base backup if `have` covers them.
    pub(crate) async fn chain_after(
        &self,
        folder: Folder,
        have: &VersionVector,
    ) -> Result<Chain, Error> {
        let keks: Arc<[_]> = self.keks.all().into();
        let from = folder.bases().await?.last().map_or(0, |it| it.name.number.saturating_sub(1));
        let recent = Chain::list(folder.clone(), from, keks.clone()).await?;
        if recent.starts_within(have).await? {
            Ok(recent)
        } else {
            Chain::list(folder, 0, keks).await
        }
    }

    pub(crate) fn folder(&self, control: &ControlState, node: NodeId) -> Folder {
        Folder { storage: self.storage.clone(), timeline: folder::timeline(control), node }
    }

    /// Raises one alarm for each outage, also while an upload hangs.
    async fn watch_health(&self, cluster: &Cluster) -> Infallible {
        let mut was_late = false;
        loop {
            sleep(Duration::from_secs(1)).await;
            let lag = self.state.borrow().lag();
            cluster.core.metrics().signals.archive_lag.set(lag.as_secs());
            let is_late = lag >= ALARM_AFTER;
            if is_late && !was_late {
                let what = format!("the archive is behind: {}", self.fault().unwrap_or_default());
                tracing::error!(what, "alarm");
            } else if was_late && !is_late {
                tracing::info!("the archive is current again");
            }
            was_late = is_late;
        }
    }
}

impl State {
    fn lag(&self) -> Duration {
        let since = self.log.behind_since.into_iter().chain(self.bases.behind_since).min();
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl FailureLog {
    fn new(message: &'static str) -> Self {
        Self { message, cause: None }
    }

    fn note<T>(&mut self, result: Result<T, Error>) -> Option<T> {
        let cause = result.as_ref().err().map(ToString::to_string);
        if let Some(error) = cause.as_ref().filter(|_| cause != self.cause) {
            tracing::warn!(error, "{}", self.message);
        }
        self.cause = cause;
        result.ok()
    }
}

impl Health {
    /// Records the result of an attempt, and logs the first failure of an outage.
    fn note<T>(&mut self, result: &Result<T, Error>, cluster: &Cluster) {
        let Err(error) = result else { return *self = Self::default() };
        cluster.core.metrics().signals.archive_failures.inc();
        self.behind_since.get_or_insert_with(Instant::now);
        if self.error.replace(error.to_string()).is_none() {
            tracing::warn!(%error, "cannot update the archive; retrying");
        }
    }
}
