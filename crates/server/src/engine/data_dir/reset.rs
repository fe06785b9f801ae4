//! Empties a data directory that can never start again, so that a node with seeds joins anew.
//!
//! **Invariants.** Only two kinds of directory are emptied: that of a removed read replica, and one
//! whose first start was interrupted. Neither has acknowledged a write. The audit trail is kept.

use std::{fs, io, path::Path};

use super::{
    DataDirError, FENCE_FILE, LocalNode, NEWCOMER_FILE, NODE_FILE, io_error, store_dir, write,
};
use crate::config::Role;

/// Tells an interrupted first start from a directory that lost its `node.toml`.
pub(crate) const INCOMPLETE_FILE: &str = "incomplete";

pub(crate) fn mark_incomplete(data_dir: &Path) -> Result<(), DataDirError> {
    write(data_dir, INCOMPLETE_FILE, b"this node has not finished its first start\n")
}

pub(crate) fn mark_complete(data_dir: &Path) -> Result<(), DataDirError> {
    remove(&data_dir.join(INCOMPLETE_FILE))
}

/// Empties the directory if it is of one of the two kinds. Returns true if it holds no node.
pub(crate) fn discard_unusable(data_dir: &Path) -> Result<bool, DataDirError> {
    let has = |name| data_dir.join(name).try_exists().map_err(io_error("read", data_dir));
    if has(NODE_FILE)?
        && has(FENCE_FILE)?
        && let Some(LocalNode { role: Role::Replica, node, .. }) = LocalNode::load(data_dir)?
    {
        tracing::warn!(node, "this read replica was removed: it joins again as a new node");
        mark_incomplete(data_dir)?;
        if has("audit")? {
            let (audit, kept) = (data_dir.join("audit"), format!("audit-node-{node}"));
            fs::rename(&audit, data_dir.join(kept)).map_err(io_error("rename", &audit))?;
        }
        remove(&data_dir.join(NODE_FILE))?;
        fs::File::open(data_dir)
            .and_then(|directory| directory.sync_all())
            .map_err(io_error("sync", data_dir))?;
    }
    if has(INCOMPLETE_FILE)? && !has(NODE_FILE)? {
        for path in [store_dir(data_dir), data_dir.join(FENCE_FILE), data_dir.join(NEWCOMER_FILE)] {
            remove(&path)?;
        }
    }
    Ok(LocalNode::load(data_dir)?.is_none())
}

fn remove(path: &Path) -> Result<(), DataDirError> {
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
