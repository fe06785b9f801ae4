//! The errors of `writ backup`.

use std::{io, path::PathBuf};

use thiserror::Error;

use crate::{
    cluster::backup,
    crypto::{kek::SourceError, pki},
    engine::data_dir::DataDirError,
};

/// Why a `writ backup` command failed.
#[derive(Debug, Error)]
#[error(transparent)]
pub struct BackupCommandError(pub(super) Error);

impl BackupCommandError {
    /// Returns the exit status of the process.
    pub fn exit(&self) -> cli_common::Exit {
        if let Error::Cluster(error) = &self.0 { error.exit() } else { cli_common::Exit::Error }
    }
}

#[derive(Debug, Error)]
pub(in crate::commands) enum Error {
    #[error(transparent)]
    Cluster(#[from] cli_common::Error),
    #[error(transparent)]
    Save(#[from] backup::Error),
    #[error(transparent)]
    Format(#[from] store::backup::BackupError),
    #[error(transparent)]
    Load(#[from] backup::saved::LoadError),
    #[error(transparent)]
    Restore(#[from] node::control::RestoreError),
    #[error(transparent)]
    KekFile(#[from] SourceError),
    #[error("wrong key: the cluster uses a different key-encryption key; the file holds {held}")]
    WrongKey { held: String },
    #[error(transparent)]
    Pki(#[from] pki::Error),
    #[error(transparent)]
    File(#[from] DataDirError),
    #[error("{}", .0.with_causes())]
    Store(#[from] store::Error),
    #[error("`{0}` is not empty: choose an empty or new directory")]
    Occupied(PathBuf),
    #[error("cannot use `{path}` as a survivor: {reason}")]
    Survivor { path: PathBuf, reason: String },
    #[error("cannot read the archive: {0}")]
    Archive(#[from] crate::cluster::archive::Error),
    #[error("{0}")]
    Unrestorable(String),
    #[error("cannot handle signals: {0}")]
    Signal(io::Error),
    #[error("interrupted")]
    Interrupted,
}
