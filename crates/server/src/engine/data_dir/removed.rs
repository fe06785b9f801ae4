//! Keeps the store of a removed read replica, which may be the last copy of some writes.
//!
//! **Invariants.** The store stays in place until a cluster has admitted the replica again. It then
//! moves to a subdirectory, which is a complete data directory. A crash at any step loses nothing.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crdt::VersionVector;
use rpc::peer::sha256_hex;
use wire::{
    Message as _,
    transaction::{decode_vector, encode_vector},
    v1,
};

use super::{
    CA_FILE, CHAIN_FILE, DataDirError, FENCE_FILE, KEY_FILE, LocalNode, NEWCOMER_FILE, NODE_FILE,
    ROSTER_FILE, create_dir, io_error,
    reset::{discard_unusable, mark_incomplete, remove},
    store_dir, write,
};
use crate::config::Role;

/// The version vector of a removed replica's store.
pub(super) const VECTOR_FILE: &str = "last-vector.pb";
const PREFIX: &str = "removed-node-";
/// The files that describe a store.
const FILES: [&str; 8] =
    [FENCE_FILE, NEWCOMER_FILE, VECTOR_FILE, CA_FILE, CHAIN_FILE, KEY_FILE, ROSTER_FILE, NODE_FILE];

/// Returns the directory's node if that is a read replica which left or was removed.
pub(crate) fn replica(data_dir: &Path) -> Result<Option<LocalNode>, DataDirError> {
    if !exists(&data_dir.join(FENCE_FILE))? || !exists(&data_dir.join(NODE_FILE))? {
        return Ok(None);
    }
    Ok(LocalNode::load(data_dir)?.filter(|local| local.role == Role::Replica))
}

/// Records the writes that the directory's store holds.
pub(crate) fn save_vector(data_dir: &Path, vector: &VersionVector) -> Result<(), DataDirError> {
    write(data_dir, VECTOR_FILE, &encode_vector(vector).encode_to_vec())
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

/// Deletes each copy of this cluster whose writes `held` covers, and returns the other copies.
pub(crate) fn delete_covered(
    data_dir: &Path,
    cluster_id: &str,
    held: &VersionVector,
) -> Result<Vec<PathBuf>, DataDirError> {
    let mut kept = Vec::new();
    for entry in fs::read_dir(data_dir).map_err(io_error("read", data_dir))? {
        let entry = entry.map_err(io_error("read", data_dir))?;
        if !entry.file_name().to_string_lossy().starts_with(PREFIX) {
            continue;
        }
        let copy = entry.path();
        let is_covered = vector(&copy, cluster_id).is_some_and(|own| crdt::dominates(held, &own));
        // The store goes first, so that the next call completes an interrupted deletion.
        if is_covered || !exists(&store_dir(&copy))? {
            remove(&store_dir(&copy))?;
            remove(&copy)?;
        } else {
            kept.push(copy);
        }
    }
    Ok(kept)
}

/// Returns `None` for a copy that is unreadable or from another cluster.
fn vector(copy: &Path, cluster_id: &str) -> Option<VersionVector> {
    LocalNode::load(copy).ok()?.filter(|local| local.cluster_id == cluster_id)?;
    let bytes = fs::read(copy.join(VECTOR_FILE)).ok()?;
    Some(decode_vector(&v1::VersionVector::decode(bytes.as_slice()).ok()?))
}

fn exists(path: &Path) -> Result<bool, DataDirError> {
    path.try_exists().map_err(io_error("read", path))
}

fn sync(directory: &Path) -> Result<(), DataDirError> {
    fs::File::open(directory).and_then(|it| it.sync_all()).map_err(io_error("sync", directory))
}
