//! `writ secret`: creates a key-encryption key or a bootstrap secret.
//!
//! **Invariants.** The file appears whole or not at all, and an existing file is never replaced.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
};

use model::Secret;
use tempfile::NamedTempFile;

use crate::runtime::random;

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
