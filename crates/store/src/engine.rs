//! sled, with what it takes to rely on it.
//!
//! One tree holds everything, and the state record, which vouches for all others, is written after
//! them: a batch is whole after a crash, but not if sled meets an error in the middle of it, and a
//! later batch may be recovered without an earlier one that was not synced. Other hazards of 0.34.7
//! and their cures: `flush` does not sync on Linux (own descriptor, `sync_data`); a crash while
//! opening leaves a `snap.*.generating` that is taken for a snapshot for ever after (removed
//! first); a full disk does the same (free space is checked); opening panics on some damage
//! (`catch_unwind`); space is reclaimed by the periodic flusher only (it stays on); values over a
//! page go to files that are never synced (`frame::PART_BYTES_MAX`). There is none for this: what
//! sled moves is not flushed out of the drive's cache before the place where it was is used again.
//!
//! **Invariants.** Nothing in sled's API is called that is not guarded against panics where bytes
//! from the disk decide. What was written is on the disk.
//!
//! **Must not know:** which records follow which.

use std::{
    fs::{self, File, Permissions, TryLockError},
    io,
    ops::{ControlFlow, Range},
    os::unix::fs::PermissionsExt as _,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use rustix::fs::Advice;

use crate::{
    Error,
    manifest::settle_file,
    records::{Change, Changes, Records},
};

/// Bytes that must be free in the data directory for a store to be opened.
pub const FREE_BYTES_MIN: u64 = 64 << 20;

const TREE: &str = "records";
const DB_FILE: &str = "db";
/// Reads of the log are sequential, so a larger cache would only take memory.
const CACHE_BYTES: u64 = 8 << 20;
const FLUSH_EVERY_MS: u64 = 500;
const UNLOCK_WAIT_MAX: Duration = Duration::from_secs(5);
const UNLOCK_POLL: Duration = Duration::from_millis(5);

/// An open sled.
pub(crate) struct Engine {
    tree: sled::Tree,
    db: sled::Db,
    file: File,
    syncs: Arc<AtomicU64>,
}

/// Runs what calls sled, so that its panics become errors.
pub(crate) fn guarded<T>(
    doing: &'static str,
    run: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let message = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        Err(Error::EnginePanic { doing, message: message.unwrap_or_default() })
    })
}

/// Whether the directory holds sled's file.
pub(crate) fn exists(dir: &Path) -> bool {
    dir.join(DB_FILE).exists()
}

/// Refuses a disk that is nearly full.
pub(crate) fn check_free_space(dir: &Path) -> Result<(), Error> {
    let stat = rustix::fs::statvfs(dir)
        .map_err(|errno| Error::io("reading the free space")(io::Error::from(errno)))?;
    enough(stat.f_bavail.saturating_mul(stat.f_frsize))
}

fn enough(free: u64) -> Result<(), Error> {
    if free < FREE_BYTES_MIN {
        return Err(Error::NoSpace { free, needed: FREE_BYTES_MIN });
    }
    Ok(())
}

/// Removes snapshots that sled had not finished. The one before is only removed after the new one
/// has its name, so nothing is lost.
pub(crate) fn remove_unfinished_snapshots(dir: &Path) -> Result<(), Error> {
    let remove = || {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with("snap.") && name.ends_with(".generating") {
                tracing::warn!(file = %name, "removing a snapshot that was not finished");
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    };
    remove().map_err(Error::io("removing unfinished snapshots"))
}

/// Takes the files of the directory, which sled creates as the umask says, from all but the owner.
pub(crate) fn restrict(dir: &Path) -> Result<(), Error> {
    let restrict = || {
        fs::set_permissions(dir, Permissions::from_mode(0o700))?;
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let set = entry.metadata().and_then(|metadata| {
                let mode = if metadata.is_dir() { 0o700 } else { 0o600 };
                if metadata.permissions().mode() & 0o777 == mode {
                    return Ok(());
                }
                fs::set_permissions(entry.path(), Permissions::from_mode(mode))
            });
            // sled removes and renames its snapshots meanwhile.
            set.or_else(|e| if e.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(e) })?;
        }
        Ok(())
    };
    restrict().map_err(Error::io("restricting the data directory"))
}

/// Settles a closed sled's file: what sled has is taken out of the journal.
///
/// Waits, for a limited time, until a sled that was closed in this process lets go of the file: its
/// threads may hold it a little longer than its `Db` lives. Nobody else has it: LOCK is ours.
fn settle(dir: &Path) -> Result<(), Error> {
    const DOING: &str = "waiting for the storage engine to release its file";
    let file = match File::open(dir.join(DB_FILE)) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(Error::io(DOING)(error)),
    };
    let since = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => break,
            Err(TryLockError::WouldBlock) if since.elapsed() < UNLOCK_WAIT_MAX => {
                thread::sleep(UNLOCK_POLL);
            }
            Err(error) => return Err(Error::io(DOING)(error.into())),
        }
    }
    let settle = || {
        settle_file(&file)?;
        // All of it is verified, which would read it piece by piece.
        Ok::<_, io::Error>(rustix::fs::fadvise(&file, 0, None, Advice::WillNeed)?)
    };
    settle().map_err(Error::io("syncing the storage engine's file"))
}

impl Engine {
    /// Opens the directory's sled, or creates one.
    pub(crate) fn open(dir: &Path) -> Result<Self, Error> {
        const DOING: &str = "opening the storage engine";
        settle(dir)?;
        remove_unfinished_snapshots(dir)?;
        let (db, tree) = guarded(DOING, || {
            let config = sled::Config::new()
                .path(dir)
                .mode(sled::Mode::LowSpace)
                .cache_capacity(CACHE_BYTES)
                .flush_every_ms(Some(FLUSH_EVERY_MS))
                .use_compression(false);
            let db = config.open().map_err(Error::engine(DOING))?;
            let tree = db.open_tree(TREE).map_err(Error::engine(DOING))?;
            Ok((db, tree))
        })?;
        let file = File::open(dir.join(DB_FILE)).map_err(Error::io(DOING))?;
        restrict(dir)?;
        Ok(Self { tree, db, file, syncs: Arc::default() })
    }

    /// How many syncs there were, of sled and of what is before it.
    pub(crate) fn syncs(&self) -> &Arc<AtomicU64> {
        &self.syncs
    }

    /// Makes changes; they are durable on return. If it fails, the state record is as it was, and
    /// what it does not vouch for has to be applied again.
    pub(crate) fn apply(&self, changes: &Changes) -> Result<(), Error> {
        changes.steps().iter().try_for_each(|step| self.write(step))
    }

    /// Makes some changes, all or none unless it fails; they are durable on return.
    pub(crate) fn write(&self, changes: &[Change<'_>]) -> Result<(), Error> {
        const DOING: &str = "writing to the storage engine";
        let mut batch = sled::Batch::default();
        for (key, value) in changes {
            match value {
                Some(value) => batch.insert(key.as_slice(), value.as_slice()),
                None => batch.remove(key.as_slice()),
            }
        }
        guarded(DOING, || self.tree.apply_batch(batch).map_err(Error::engine(DOING)))?;
        self.sync()
    }

    fn sync(&self) -> Result<(), Error> {
        const DOING: &str = "syncing the storage engine";
        guarded(DOING, || self.db.flush().map_err(Error::engine(DOING)).map(|_| ()))?;
        self.file.sync_data().map_err(Error::io(DOING))?;
        self.syncs.fetch_add(1, Ordering::SeqCst);
        Ok(())
    }
}

impl Records for Engine {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        const DOING: &str = "reading from the storage engine";
        let value = guarded(DOING, || self.tree.get(key).map_err(Error::engine(DOING)))?;
        Ok(value.map(|value| value.to_vec()))
    }

    fn key_before(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        const DOING: &str = "reading from the storage engine";
        let pair = guarded(DOING, || self.tree.get_lt(key).map_err(Error::engine(DOING)))?;
        Ok(pair.map(|(key, _)| key.to_vec()))
    }

    fn walk_until(
        &self,
        range: Range<Vec<u8>>,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error> {
        const DOING: &str = "reading from the storage engine";
        guarded(DOING, || {
            for pair in self.tree.range(range) {
                let (key, value) = pair.map_err(Error::engine(DOING))?;
                if each(&key, &value)?.is_break() {
                    break;
                }
            }
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_refused_one_byte_under_the_limit() {
        assert!(enough(FREE_BYTES_MIN).is_ok());
        let error = enough(FREE_BYTES_MIN - 1).unwrap_err();
        assert!(matches!(error, Error::NoSpace { free, .. } if free == FREE_BYTES_MIN - 1));
    }
}
