//! What a store keeps of Raft, and what a crash leaves of it.

use std::path::Path;

use expect_test::expect;
use openraft::{
    EntryPayload, RaftSnapshotBuilder, StorageError,
    storage::{RaftLogReader, RaftLogStorage, RaftLogStorageExt, RaftStateMachine},
    testing::log::{StoreBuilder, Suite},
};
use store::Store;
use tempfile::TempDir;
use wire::Message as _;

use super::{
    super::{
        log::LogStore,
        machine::Machine,
        types::{self, Command, Entry, LogId, SnapshotMeta, TypeConfig, Vote},
    },
    cluster::{Toy, create_account, store_identity},
};

struct Builder;

impl StoreBuilder<TypeConfig, LogStore, Machine<Toy>, (Store, TempDir)> for Builder {
    async fn build(
        &self,
    ) -> Result<((Store, TempDir), LogStore, Machine<Toy>), StorageError<TypeConfig>> {
        let dir = TempDir::new().unwrap();
        let store = Store::create(&dir.path().join("data"), store_identity(1)).unwrap();
        let (machine, _) = Machine::open(store.handle(), Toy::default()).await.unwrap();
        let log = LogStore::new(store.handle());
        Ok(((store, dir), log, machine))
    }
}

#[tokio::test]
async fn openrafts_own_storage_suite_passes() {
    Suite::test_all(Builder).await.unwrap();
}

/// A store as a crash at this moment would leave it: a copy of its files, opened by itself.
struct Crashed {
    log: LogStore,
    machine: Machine<Toy>,
    _store: Store,
    _dir: TempDir,
}

async fn crash(dir: &Path) -> Crashed {
    fn copy(from: &Path, to: &Path) {
        std::fs::create_dir_all(to).unwrap();
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let to = to.join(entry.file_name());
            if entry.file_type().unwrap().is_dir() {
                copy(&entry.path(), &to);
            } else {
                std::fs::copy(entry.path(), to).unwrap();
            }
        }
    }
    let image = TempDir::new().unwrap();
    let path = image.path().join("data");
    copy(dir, &path);
    let store = Store::open_expecting(&path, &store_identity(1)).unwrap();
    let (machine, _) = Machine::open(store.handle(), Toy::default()).await.unwrap();
    Crashed { log: LogStore::new(store.handle()), machine, _store: store, _dir: image }
}

/// What a crash here leaves: vote, purged and last entry, the entries, what the snapshot covers.
async fn left(dir: &Path) -> String {
    let Crashed { mut log, mut machine, _store, _dir } = crash(dir).await;
    let vote = log.read_vote().await.unwrap();
    let state = log.get_log_state().await.unwrap();
    let entries = log.try_get_log_entries(..).await.unwrap();
    let indexes: Vec<_> = entries.iter().map(|entry| entry.log_id.to_string()).collect();
    let (applied, _) = machine.applied_state().await.unwrap();
    let shown = |id: Option<LogId>| id.map_or_else(|| "-".to_owned(), |id| id.to_string());
    format!(
        "vote {} purged {} last {} entries [{}] applied {}\n",
        vote.map_or_else(|| "-".to_owned(), |vote| vote.to_string()),
        shown(state.last_purged_log_id),
        shown(state.last_log_id),
        indexes.join(" "),
        shown(applied),
    )
}

#[tokio::test]
async fn a_crash_after_any_step_keeps_vote_log_and_snapshot() {
    let dir = TempDir::new().unwrap();
    let dir = dir.path().join("data");
    let store = Store::create(&dir, store_identity(1)).unwrap();
    let (mut machine, _) = Machine::open(store.handle(), Toy::default()).await.unwrap();
    let mut log = LogStore::new(store.handle());
    let log_id = |term, index| types::log_id(term, 1, index);
    let entry = |term, index| {
        let command = Command(create_account(index).encode_to_vec());
        Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(command) }
    };
    let mut shown = left(&dir).await;
    log.save_vote(&Vote::new(3, 1)).await.unwrap();
    shown += &left(&dir).await;
    log.blocking_append((0..6).map(|index| entry(3, index))).await.unwrap();
    shown += &left(&dir).await;
    log.truncate_after(Some(log_id(3, 3))).await.unwrap();
    shown += &left(&dir).await;
    log.save_vote(&Vote::new_committed(5, 2)).await.unwrap();
    log.blocking_append((4..6).map(|index| entry(5, index))).await.unwrap();
    shown += &left(&dir).await;
    for index in 0..3 {
        machine.step(entry(3, index));
    }
    let snapshot = machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    shown += &left(&dir).await;
    log.purge(log_id(3, 2)).await.unwrap();
    shown += &left(&dir).await;
    // A snapshot from a leader, past all of the log; then the log behind it goes.
    let meta = SnapshotMeta { last_log_id: Some(log_id(7, 20)), ..snapshot.meta };
    machine.install_snapshot(&meta, snapshot.snapshot).await.unwrap();
    shown += &left(&dir).await;
    log.purge(log_id(7, 20)).await.unwrap();
    shown += &left(&dir).await;
    log.blocking_append([entry(7, 21)]).await.unwrap();
    shown += &left(&dir).await;
    expect![[r#"
        vote - purged - last - entries [] applied -
        vote <T3-N1:-> purged - last - entries [] applied -
        vote <T3-N1:-> purged - last T3-N1.5 entries [T3-N1.0 T3-N1.1 T3-N1.2 T3-N1.3 T3-N1.4 T3-N1.5] applied -
        vote <T3-N1:-> purged - last T3-N1.3 entries [T3-N1.0 T3-N1.1 T3-N1.2 T3-N1.3] applied -
        vote <T5-N2:Q> purged - last T5-N1.5 entries [T3-N1.0 T3-N1.1 T3-N1.2 T3-N1.3 T5-N1.4 T5-N1.5] applied -
        vote <T5-N2:Q> purged - last T5-N1.5 entries [T3-N1.0 T3-N1.1 T3-N1.2 T3-N1.3 T5-N1.4 T5-N1.5] applied T3-N1.2
        vote <T5-N2:Q> purged T3-N1.2 last T5-N1.5 entries [T3-N1.3 T5-N1.4 T5-N1.5] applied T3-N1.2
        vote <T5-N2:Q> purged T3-N1.2 last T5-N1.5 entries [T3-N1.3 T5-N1.4 T5-N1.5] applied T7-N1.20
        vote <T5-N2:Q> purged T7-N1.20 last T7-N1.20 entries [] applied T7-N1.20
        vote <T5-N2:Q> purged T7-N1.20 last T7-N1.21 entries [T7-N1.21] applied T7-N1.20
    "#]].assert_eq(&shown);
    store.close().unwrap();
}
