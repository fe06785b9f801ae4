//! `writ secret`: creates a key-encryption key or a bootstrap secret.
//!
//! **Invariants.** The file changes atomically, and never loses a secret.

use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::fs::{MetadataExt as _, fchown},
    path::Path,
};

use model::Secret;
use tempfile::NamedTempFile;

use crate::{
    crypto::{kek, pki::KeyEncryptionKey},
    runtime::random,
};

/// Writes 32 random bytes as hex, readable by the owner only. Returns false if `path` exists.
///
/// # Errors
/// When the file cannot be written.
pub fn create(path: &Path) -> io::Result<bool> {
    if path.is_file() {
        return Ok(false);
    }
    let path = std::path::absolute(path)?;
    let directory = path.parent().unwrap_or(&path);
    let text = Secret::new(data_encoding::HEXLOWER.encode(&random::bytes::<32>()));
    let mut file = NamedTempFile::new_in(directory)?;
    writeln!(file, "{}", text.expose())?;
    file.as_file().sync_all()?;
    file.persist_noclobber(&path)?;
    File::open(directory)?.sync_all().map(|()| true)
}

/// Adds a random key to a KEK file, which keeps its owner and mode. Returns the key's id.
///
/// # Errors
/// When the file is not a KEK file, or cannot be replaced.
pub fn append(path: &Path) -> io::Result<String> {
    let path = path.canonicalize()?;
    let old = Secret::new(cli_common::text_file::read(&path)?);
    let mut keys = kek::parse(old.expose()).map_err(io::Error::other)?;
    if keys.len() == kek::KEYS_MAX {
        return Err(io::Error::other(format!("it has the maximum of {} keys", kek::KEYS_MAX)));
    }
    let new = KeyEncryptionKey::new(random::bytes());
    keys.push(new.clone());
    let (directory, metadata) = (path.parent().unwrap_or(&path), path.metadata()?);
    let mut file = NamedTempFile::new_in(directory)?;
    keys.iter().try_for_each(|key| writeln!(file, "{}", key.to_hex().expose()))?;
    fchown(&file, Some(metadata.uid()), Some(metadata.gid()))?;
    file.as_file().set_permissions(metadata.permissions())?;
    file.as_file().sync_all()?;
    file.persist(&path)?;
    File::open(directory)?.sync_all().map(|()| new.id())
}
