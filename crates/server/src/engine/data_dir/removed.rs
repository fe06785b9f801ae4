//! Keeps the store of a removed read replica, which may be the last copy of some writes.
//!
//! **Invariants.** The store stays in place until a cluster has admitted the replica again. It then
//! moves to a subdirectory, which is a complete data directory. A crash at any step loses nothing.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crdt::{Hlc, VersionVector};
use rpc::peer::sha256_hex;
use wire::{
    Message as _,
    transaction::{decode_vector, encode_vector},
    v1,
};

use super::{
    CA_FILE, CHAIN_FILE, DataDirError, FENCE_FILE, KEY_FILE, LocalNode, NEWCOMER_FILE, NODE_FILE,
    ROSTER_FILE, create_dir, io_error,
    reset::{discard, discard_unusable, mark_incomplete, remove},
    store_dir, write,
};
use crate::config::Role;

/// The [`Contents`] of a removed replica's store: the hlc, big endian, and then the vector.
pub(super) const CONTENTS_FILE: &str = "last-contents";
/// In the directory of a forked replica, or in a copy that is [`Comparison::Forked`]: the vector of
/// the writes that the cluster still has.
const FORK_FILE: &str = "fork.pb";
const PREFIX: &str = "removed-node-";
/// The files that describe a store.
const FILES: [&str; 8] = [
    FENCE_FILE,
    NEWCOMER_FILE,
    CONTENTS_FILE,
    CA_FILE,
    CHAIN_FILE,
    KEY_FILE,
    ROSTER_FILE,
    NODE_FILE,
];

/// The writes that a store holds.
pub(crate) struct Contents {
    pub(crate) vector: VersionVector,
    /// The latest hlc of any value, or the time of the replica's last contact if that is later.
    pub(crate) newest: Hlc,
}

/// The result of comparing an old store with the cluster.
pub(crate) enum Comparison {
    /// The cluster has all of the store's writes.
    Covered,
    /// The cluster lacks some of them, and may still receive them.
    Ahead,
    /// The cluster went back in time. Beyond this vector, the store's dots name other writes there.
    Forked(VersionVector),
}

/// Returns the directory's node if that is a read replica which left or was removed. A forked
/// replica does not count: by joining again it would undo the revocations that the writers lost.
pub(crate) fn replica(data_dir: &Path) -> Result<Option<LocalNode>, DataDirError> {
    let has = |name| exists(&data_dir.join(name));
    if !has(FENCE_FILE)? || !has(NODE_FILE)? || has(FORK_FILE)? {
        return Ok(None);
    }
    Ok(LocalNode::load(data_dir)?.filter(|local| local.role == Role::Replica))
}

/// Records the writes that the directory's store holds.
pub(crate) fn save_contents(data_dir: &Path, contents: &Contents) -> Result<(), DataDirError> {
    let mut bytes = contents.newest.to_bits().to_be_bytes().to_vec();
    bytes.extend(encode_vector(&contents.vector).encode_to_vec());
    write(data_dir, CONTENTS_FILE, &bytes)
}

/// Moves a removed replica's data out of the way of its successor.
pub(crate) fn set_aside(data_dir: &Path) -> Result<(), DataDirError> {
    let Some(LocalNode { node, identity, .. }) = replica(data_dir)? else { return Ok(()) };
    // Another cluster can assign the same node id.
    let unique = format!("{node}-{:.8}", sha256_hex(identity.chain_pem.as_bytes()));
    let copy = data_dir.join(format!("{PREFIX}{unique}"));
    create_dir(&copy)?;
    for name in FILES {
        let path = data_dir.join(name);
        if exists(&path)? {
            write(&copy, name, &fs::read(&path).map_err(io_error("read", &path))?)?;
        }
    }
    let mut audit = data_dir.join(format!("audit-node-{node}"));
    if exists(&audit)? {
        audit.set_file_name(format!("audit-node-{unique}"));
    }
    for (from, to) in [(store_dir(data_dir), store_dir(&copy)), (data_dir.join("audit"), audit)] {
        if exists(&from)? {
            fs::rename(&from, to).map_err(io_error("rename", &from))?;
        }
    }
    sync(&copy)?;
    mark_incomplete(data_dir)?;
    remove(&data_dir.join(NODE_FILE))?;
    sync(data_dir)?;
    discard_unusable(data_dir).map(drop)
}

/// Returns true if the directory has the store of an earlier replica.
pub(crate) fn has_copies(data_dir: &Path) -> bool {
    copies(data_dir).is_ok_and(|copies| !copies.is_empty())
}

/// Records that the cluster went back in time, and still has the writes in `shared`.
pub(crate) fn save_fork(directory: &Path, shared: &VersionVector) -> Result<(), DataDirError> {
    write(directory, FORK_FILE, &encode_vector(shared).encode_to_vec())
}

/// Fails for the directory of a forked replica.
pub(crate) fn refuse_fork(data_dir: &Path) -> Result<(), DataDirError> {
    if !exists(&data_dir.join(FORK_FILE))? {
        return Ok(());
    }
    Err(DataDirError::Fenced { path: data_dir.to_owned(), why: node::Fence::Forked.to_string() })
}

/// Returns the writes that a store shares with its cluster, if that cluster went back in time.
pub(crate) fn fork(copy: &Path) -> Option<VersionVector> {
    let bytes = fs::read(copy.join(FORK_FILE)).ok()?;
    Some(decode_vector(&v1::VersionVector::decode(bytes.as_slice()).unwrap_or_default()))
}

/// Deletes each copy of this cluster that is covered, and returns the other copies.
pub(crate) fn delete_covered(
    data_dir: &Path,
    cluster_id: &str,
    compare: impl Fn(&Contents) -> Comparison,
) -> Result<Vec<PathBuf>, DataDirError> {
    let mut kept = Vec::new();
    for copy in copies(data_dir)? {
        let contents = contents(&copy, cluster_id).filter(|_| fork(&copy).is_none());
        match contents.as_ref().map(&compare) {
            Some(Comparison::Covered) => discard(&copy)?,
            Some(Comparison::Forked(shared)) => {
                // The evidence can disappear, so the copy is never compared again.
                save_fork(&copy, &shared)?;
                kept.push(copy);
            }
            Some(Comparison::Ahead) | None => kept.push(copy),
        }
    }
    Ok(kept)
}

fn copies(data_dir: &Path) -> Result<Vec<PathBuf>, DataDirError> {
    let mut copies = Vec::new();
    for entry in fs::read_dir(data_dir).map_err(io_error("read", data_dir))? {
        let entry = entry.map_err(io_error("read", data_dir))?;
        if entry.file_name().to_string_lossy().starts_with(PREFIX) {
            copies.push(entry.path());
        }
    }
    Ok(copies)
}

/// Returns `None` for a copy that is unreadable or from another cluster.
fn contents(copy: &Path, cluster_id: &str) -> Option<Contents> {
    LocalNode::load(copy).ok()?.filter(|local| local.cluster_id == cluster_id)?;
    let bytes = fs::read(copy.join(CONTENTS_FILE)).ok()?;
    let (newest, vector) = bytes.split_first_chunk()?;
    let vector = decode_vector(&v1::VersionVector::decode(vector).ok()?);
    Some(Contents { vector, newest: Hlc::from_bits(u64::from_be_bytes(*newest)) })
}

fn exists(path: &Path) -> Result<bool, DataDirError> {
    path.try_exists().map_err(io_error("read", path))
}

fn sync(directory: &Path) -> Result<(), DataDirError> {
    fs::File::open(directory).and_then(|it| it.sync_all()).map_err(io_error("sync", directory))
}
