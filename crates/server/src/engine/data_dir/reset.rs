//! Empties a data directory whose first start was interrupted, so that the node joins anew.
//!
//! **Invariants.** Only a store without transactions is deleted. The marker alone does not prove
//! that: an operator can copy a store into the directory of a node that waited for its seeds.

use std::{fs, io, path::Path};

use store::Store;

use super::{
    DataDirError, FENCE_FILE, LocalNode, NEWCOMER_FILE, NODE_FILE, io_error,
    removed::CONTENTS_FILE, store_dir, write,
};

/// Tells an interrupted first start from a directory that lost its `node.toml`.
pub(crate) const INCOMPLETE_FILE: &str = "incomplete";
/// The name of a directory while it is being deleted.
const DISCARDED_DIR: &str = "discarded.partial";

pub(crate) fn mark_incomplete(data_dir: &Path) -> Result<(), DataDirError> {
    write(data_dir, INCOMPLETE_FILE, b"this node has not finished its first start\n")
}

pub(crate) fn mark_complete(data_dir: &Path) -> Result<(), DataDirError> {
    remove(&data_dir.join(INCOMPLETE_FILE))
}

/// Empties the directory after an interrupted first start. Returns true if it holds no node.
pub(crate) fn discard_unusable(data_dir: &Path) -> Result<bool, DataDirError> {
    let has = |name| data_dir.join(name).try_exists().map_err(io_error("read", data_dir));
    let is_unused = || {
        Store::is_unused(&store_dir(data_dir))
            .inspect_err(|error| tracing::warn!(%error, "cannot read the store, so it stays"))
            .unwrap_or(false)
    };
    remove(&data_dir.join(DISCARDED_DIR))?;
    if has(INCOMPLETE_FILE)? && !has(NODE_FILE)? && is_unused() {
        discard(&store_dir(data_dir))?;
        for name in [FENCE_FILE, NEWCOMER_FILE, CONTENTS_FILE] {
            remove(&data_dir.join(name))?;
        }
    }
    Ok(LocalNode::load(data_dir)?.is_none())
}

/// Deletes a subdirectory of the data directory. A crash leaves no part of it under its name.
pub(super) fn discard(path: &Path) -> Result<(), DataDirError> {
    let discarded = path.with_file_name(DISCARDED_DIR);
    remove(&discarded)?;
    match fs::rename(path, &discarded) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(io_error("rename", path)).and_then(|()| remove(&discarded)),
    }
}

pub(super) fn remove(path: &Path) -> Result<(), DataDirError> {
    match if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) } {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(io_error("remove", path)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn store_without_node_file_is_discarded_only_after_an_interrupted_first_start() {
        let directory = tempfile::tempdir().unwrap();
        let (path, store) = (directory.path(), store_dir(directory.path()));
        fs::create_dir(&store).unwrap();
        assert!(discard_unusable(path).is_err() && store.exists());
        mark_incomplete(path).unwrap();
        assert!(discard_unusable(path).unwrap() && !store.exists());
    }
}
