//! Snapshots: one is taken when the log has grown enough, and the node starts from the newest.
//!
//! **Invariants.** What is written is the state at one lsn, and it gets its name only after that
//! lsn is durable. What is copied has the digest that the state was known by: damage to the memory
//! never gets to the disk. Readers and writers of the node are held up for a piece of it at most.
//! What fails is tried again; the log holds everything meanwhile.
//!
//! **Must not know:** what the state means, where files lie.

use std::{
    panic,
    path::Path,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use crdt::Digest;
use node::{ControlState, Frozen, Input, Loaded, Node};
use store::{
    Error, Incoming, SNAPSHOTS_KEPT, SnapshotHash, SnapshotInfo, SnapshotReader, SnapshotWriter,
    Store, StoreHandle, StoreIdentity,
};
use wire::snapshot::{Decoder, Encoder, decode_join};

pub use super::error::SnapshotError;
use crate::{
    config,
    engine::handle::{Core, Stopping},
    runtime::shutdown::Stop,
};

/// How often the log's growth is looked at.
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// After a failure, how long until the next attempt.
const AGAIN_AFTER: Duration = Duration::from_secs(30);
/// Slots that are copied under one lock: checks wait as long.
const SLOTS_PER_LOOK: usize = 512;
/// Pieces after which the node is told how far the copy is.
const PIECES_PER_NOTE: usize = 64;
/// The log of a node that catches up grows so many times as much between two snapshots. Nothing
/// that it lacks is stable before it has, so that each snapshot would hold all that came meanwhile
/// once more, and be outdated at once.
const CATCHING_UP_TIMES: u64 = 16;
/// Fewer unstable transactions add little to a snapshot.
const UNSTABLE_MANY: u64 = 10_000;

/// A store's newest snapshot, by its name, or why it is of no use.
pub type Preloaded = Option<(SnapshotHash, Result<Loaded, SnapshotError>)>;

/// Opens a store, and loads its newest snapshot meanwhile: each is seconds of work for a processor.
///
/// # Errors
/// When the store does not open; nobody waits for the snapshot then.
pub fn open(directory: &Path, expected: &StoreIdentity) -> Result<(Store, Preloaded), Error> {
    let place = directory.to_owned();
    let ahead = thread::spawn(move || {
        // What is wrong with a directory the store tells.
        let reader = Store::newest_snapshot_of(&place).ok().flatten()?;
        Some((reader.info().hash, load(reader)))
    });
    let store = Store::open_expecting(directory, expected)?;
    Ok((store, ahead.join().unwrap_or_else(|panic| panic::resume_unwind(panic))))
}

fn load(mut reader: SnapshotReader) -> Result<Loaded, SnapshotError> {
    let (started, mut decoder) = (Instant::now(), Decoder::default());
    reader.read_all(|bytes| Ok::<_, SnapshotError>(decoder.push(bytes)?))?;
    let loaded = decoder.finish()?.try_into()?;
    let SnapshotInfo { lsn, bytes, hash: _ } = reader.info();
    tracing::info!(lsn, bytes, took = ?started.elapsed(), "a snapshot was loaded");
    Ok(loaded)
}

/// Brings a node to the newest snapshot that can be read, if there is one; before its log is
/// replayed.
///
/// # Errors
/// When there are snapshots and none of them can be started from.
pub fn restore(node: &mut Node, store: &Store, mut ahead: Preloaded) -> Result<(), SnapshotError> {
    for info in store.snapshots() {
        let loaded = match ahead.take_if(|(hash, _)| *hash == info.hash) {
            Some((_, loaded)) => loaded,
            None => match store.snapshot(&info.hash) {
                Some(reader) => load(reader),
                None => continue,
            },
        };
        match loaded {
            Ok(loaded) => return Ok(node.restore(loaded, info.lsn, store.first_lsn())?),
            Err(SnapshotError::Store(error @ Error::Damaged { .. })) => {
                tracing::error!(%error, lsn = info.lsn, "trying the previous snapshot");
                store.put_snapshot_aside(info.lsn)?;
            }
            Err(error) => return Err(error),
        }
    }
    if store.first_lsn() > 1 {
        let first = store.first_lsn();
        return Err(Error::Trimmed { first }.into());
    }
    Ok(())
}

/// Replays the log behind that; peers' snapshots that were joined are joined again.
///
/// # Errors
/// When a record cannot stand where it does, or a snapshot that was joined is gone.
pub fn replay(node: &mut Node, store: &Store) -> Result<(), SnapshotError> {
    let mut outcome = Ok(());
    store.replay(|_, bytes| {
        if outcome.is_ok() {
            outcome = replay_one(node, store, bytes);
        }
    })?;
    outcome?;
    node.started(store.last_lsn())?;
    let begun = store.incoming()?.into_iter().filter(|incoming| !node.has_joined(incoming.hash));
    // Of several the one with the most.
    if let Some(Incoming { hash, bytes, written }) = begun.max_by_key(|one| one.written) {
        node.set_partial(node::Snapshot { hash, bytes }, written);
    }
    Ok(())
}

fn replay_one(node: &mut Node, store: &Store, bytes: Arc<[u8]>) -> Result<(), SnapshotError> {
    match decode_join(&bytes) {
        None => Ok(node.replay(bytes)?),
        Some(hash) => node.replay_join(hash, || {
            let mut decoder = Decoder::default();
            store.read_incoming(&hash, |piece| Ok::<_, SnapshotError>(decoder.push(piece)?))?;
            Ok(decoder.finish()?)
        }),
    }
}

/// Takes snapshots, until told to stop.
///
/// # Errors
/// When a copy shows that the state in memory is damaged: the node must start again from its disk.
pub async fn take(
    core: Core,
    store: StoreHandle,
    config: config::Snapshots,
    mut stop: Stop,
) -> Result<(), SnapshotError> {
    let mut pause = Duration::ZERO;
    loop {
        tokio::select! {
            () = stop.stopped() => return Ok(()),
            () = core.rest(std::mem::replace(&mut pause, LOOK_EVERY)) => {}
        }
        if tell(&core, &store, config).await.is_err() {
            break;
        }
        let last = store.snapshots().first().map_or(0, |info| info.lsn);
        // With nothing to start from, were it to end now.
        let bare = last == 0 && store.first_lsn() > 1;
        let due = core.peek(|node| {
            let records = node.durable_lsn().saturating_sub(last);
            let catches_up = node.is_catching_up(core.now());
            let growth = (records, node.bytes_behind(last));
            let grown = has_grown(config, growth, catches_up)
                && !waits_for_writer(config, growth, node.unstable());
            records > 0 && (bare || grown || node.joined_behind(last)) && !node.is_mending()
        });
        match due {
            Ok(true) => {}
            Ok(false) => continue,
            Err(Stopping) => break,
        }
        let taken = tokio::select! {
            () = stop.stopped() => return Ok(()),
            taken = current(&core, &store) => taken,
        };
        match taken {
            Ok(_) => {}
            Err(SnapshotError::Stopping(_)) => break,
            Err(SnapshotError::Memory) => return Err(SnapshotError::Memory),
            Err(error) => {
                tracing::warn!(%error, "no snapshot was taken");
                tokio::select! {
                    () = stop.stopped() => return Ok(()),
                    () = tokio::time::sleep(AGAIN_AFTER) => {}
                }
            }
        }
    }
    stop.stopped().await;
    Ok(())
}

/// Whether so many records and bytes since the last snapshot are enough for another.
fn has_grown(config: config::Snapshots, (records, bytes): (u64, u64), catches_up: bool) -> bool {
    let times = if catches_up { CATCHING_UP_TIMES } else { 1 };
    records / times >= config.every_records || bytes / times >= config.every_bytes
}

/// Returns true if most new records are unstable, as while a writer is offline. A snapshot would
/// copy every transaction of the outage again, and the log must keep them for that writer anyway.
fn waits_for_writer(
    config: config::Snapshots,
    (records, bytes): (u64, u64),
    unstable: u64,
) -> bool {
    // The log reaches back to the oldest snapshot.
    let has_room = bytes < config.log_bytes_max / SNAPSHOTS_KEPT as u64;
    has_room && unstable >= UNSTABLE_MANY.max(records / 2)
}

/// Tells the node what is kept on the disk.
async fn tell(core: &Core, store: &StoreHandle, config: config::Snapshots) -> Result<(), Stopping> {
    let kept = store.snapshots();
    let Some(SnapshotInfo { lsn, bytes, hash }) = kept.first().copied() else { return Ok(()) };
    let in_all = kept.get(SNAPSHOTS_KEPT - 1).map_or(0, |oldest| oldest.lsn);
    let newest = (node::Snapshot { hash, bytes }, lsn);
    let first_lsn = store.first_lsn();
    let log_bytes_max = config.log_bytes_max;
    core.input(Input::Snapshots { newest, in_all, first_lsn, log_bytes_max }).await
}

/// Returns the control state and a snapshot from one instant after this call. It takes a snapshot
/// unless the newest is up to date. An empty log has no snapshot.
pub(crate) async fn current(
    core: &Core,
    store: &StoreHandle,
) -> Result<(Arc<ControlState>, Option<SnapshotReader>), SnapshotError> {
    let lock = Arc::clone(&core.snapshot_lock).lock_owned().await;
    let (control, lsn) = core.peek(|node| (node.control().clone(), node.applied_lsn()))?;
    let newest = store.snapshots().into_iter().find(|info| info.lsn == lsn);
    let newest = newest.and_then(|info| store.snapshot(&info.hash));
    if newest.is_some() || lsn == 0 {
        return Ok((Arc::new(control), newest));
    }
    let (core, store) = (core.clone(), store.clone());
    // The copy cannot be cancelled, so its task keeps the lock even if the caller goes away.
    let task = tokio::spawn(async move {
        let (_lock, started) = (lock, Instant::now());
        let taken = take_one(&core, &store).await;
        let _stopping = core.input(Input::Thaw).await;
        if matches!(taken, Err(SnapshotError::Memory)) {
            core.metrics().alarms.inc();
        }
        let (control, SnapshotInfo { lsn, bytes, hash }) = taken?;
        tracing::info!(lsn, bytes, took = ?started.elapsed(), "a snapshot was taken");
        Ok((control, Some(store.snapshot(&hash).ok_or(SnapshotError::SetAside)?)))
    });
    task.await?
}

/// Freezes the state; `None` if too much has changed already. The caller holds the snapshot lock.
pub(crate) async fn freeze(core: &Core) -> Result<Option<Frozen>, Stopping> {
    let mut changes = core.changes();
    let before = core.peek(Node::freezes)?;
    core.input(Input::Freeze).await?;
    loop {
        // INVARIANT: an earlier freeze, of which the end waits for the node, is not taken for this
        // one: its digest is that of another state.
        let looked = core.peek(|node| (node.freezes() > before).then(|| node.frozen().cloned()))?;
        if let Some(frozen) = looked {
            return Ok(frozen);
        }
        changes.changed().await?;
    }
}

async fn take_one(
    core: &Core,
    store: &StoreHandle,
) -> Result<(Arc<ControlState>, SnapshotInfo), SnapshotError> {
    let frozen = freeze(core).await?.ok_or(SnapshotError::Overrun)?;
    core.durable(frozen.lsn).await?;
    let (core, store) = (core.clone(), store.clone());
    let runtime = tokio::runtime::Handle::current();
    let copied = tokio::task::spawn_blocking(move || {
        let note = |upto| runtime.block_on(core.input(Input::Copied { upto }));
        let writer = store.begin_snapshot(frozen.lsn)?;
        let writer = copy(&core, writer, &frozen, note)?;
        // A replay cannot describe the changes that the snapshot holds.
        core.feed().sync();
        Ok((frozen.control, store.commit_snapshot(writer)?))
    });
    copied.await?
}

/// Copies the frozen state, piece by piece.
fn copy(
    core: &Core,
    mut writer: SnapshotWriter,
    frozen: &Frozen,
    note: impl Fn(Box<[u8]>) -> Result<(), Stopping>,
) -> Result<SnapshotWriter, SnapshotError> {
    let (mut bytes, mut after) = (Vec::new(), None::<Box<[u8]>>);
    let Frozen { lsn: _, summary, doubts, control: _ } = frozen;
    let (mut encoder, mut digest) = (Encoder::new(summary, &mut bytes), Digest::default());
    for piece in 1.. {
        let slots = core.peek(|node| node.frozen_slots(after.as_deref(), SLOTS_PER_LOOK))?;
        let slots = slots.ok_or(SnapshotError::Overrun)?;
        let Some((last, _)) = slots.last() else { break };
        for (key, siblings) in &slots {
            encoder.slot(key, siblings, &mut bytes);
            digest.count(key, siblings);
        }
        writer.write(&bytes)?;
        bytes.clear();
        if piece % PIECES_PER_NOTE == 0 {
            note(last.clone())?;
        }
        after = Some(last.clone());
    }
    if digest.total() != summary.digest {
        return Err(SnapshotError::Memory);
    }
    for piece in doubts.pieces() {
        encoder.doubts(&piece, &mut bytes);
        writer.write(&bytes)?;
        bytes.clear();
    }
    encoder.finish(&mut bytes);
    writer.write(&bytes)?;
    Ok(writer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_delays_a_snapshot_while_the_log_has_room() {
        let waits = |records, mib: u64, unstable| {
            waits_for_writer(config::Snapshots::default(), (records, mib << 20), unstable)
        };
        assert!(waits(100_000, 64, 100_000) && waits(400_000, 255, 900_000));
        assert!(!waits(400_000, 256, 400_000), "the log would pass its limit");
        assert!(!waits(100_000, 64, 30_000), "a busy cluster");
        assert!(!waits(20, 0, 20), "a short outage");
    }

    #[test]
    fn who_catches_up_takes_fewer_snapshots_and_not_none() {
        let config =
            config::Snapshots { every_records: 10, every_bytes: 100, ..Default::default() };
        for (catches_up, times) in [(false, 1), (true, CATCHING_UP_TIMES)] {
            let (records, bytes) = (10 * times, 100 * times);
            assert!(!has_grown(config, (records - 1, bytes - 1), catches_up));
            assert!(has_grown(config, (records, 0), catches_up));
            assert!(has_grown(config, (1, bytes), catches_up));
        }
    }
}
