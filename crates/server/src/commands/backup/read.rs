//! Reads a backup file, with or without its key.

use std::{
    fs::File,
    io::{BufReader, Read},
    path::Path,
};

use store::backup::{Header, Reader};

use super::{
    Error, Saved,
    progress::{Progress, Reporting, say},
};
use crate::{
    cluster::backup::saved::{self, needed_key},
    crypto::pki::KeyEncryptionKey,
    engine::data_dir::io_error,
};

/// Checks the file's checksums. Returns the header and a description of the backup's key.
pub(super) fn verify(path: &Path) -> Result<(Header, String), Error> {
    let reader = open(path)?;
    let described = (reader.header().clone(), needed_key(&reader));
    reader.verify()?;
    Ok(described)
}

/// Decrypts the file and loads it as a starting node would.
pub(super) fn load(path: &Path, keks: &[KeyEncryptionKey]) -> Result<(Header, Saved), Error> {
    let reader = open(path)?;
    Ok((reader.header().clone(), saved::load(reader, keks, say)?.0))
}

fn open(path: &Path) -> Result<Reader<impl Read>, Error> {
    let file = File::open(path).map_err(io_error("read", path))?;
    let mut progress = Progress::start("reading the backup");
    progress.total_bytes = file.metadata().map_err(io_error("read", path))?.len();
    Ok(Reader::open(BufReader::new(Reporting(file, progress)))?)
}
