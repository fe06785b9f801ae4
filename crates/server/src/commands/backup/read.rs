//! Reads a backup file, with or without its key.

use std::{
    fs::File,
    io::{BufReader, Read},
    path::Path,
};

use identity::Identity;
use node::ControlState;
use store::backup::{BackupError, Header, Reader};
use wire::snapshot::{Decoder, Restored};

use super::{
    Error, Saved,
    progress::{Progress, Reporting, say},
};
use crate::{crypto::pki::KeyEncryptionKey, engine::data_dir::io_error};

/// Checks the file's checksums.
pub(super) fn verify(path: &Path) -> Result<Header, Error> {
    let reader = open(path)?;
    let header = reader.header().clone();
    reader.verify()?;
    Ok(header)
}

/// Decrypts the file and loads it as a starting node would.
pub(super) fn load(path: &Path, keks: &[KeyEncryptionKey]) -> Result<(Header, Saved), Error> {
    let reader = open(path)?;
    let mut keys = keks.iter().map(KeyEncryptionKey::backup_key);
    let key = keys.find(|key| reader.uses_key(key.expose())).ok_or(BackupError::WrongKey)?;
    let (header, mut decoder) = (reader.header().clone(), Decoder::default());
    let push = |bytes: &[u8]| decoder.push(bytes).map_err(Error::State);
    let control = ControlState::decode(&reader.decrypt(key.expose(), push)?)?;
    say("checking the data");
    let Restored { state, doubts, newest: _ } = decoder.finish()?;
    Ok((header, Saved { control, identity: Identity::restore(state, doubts)? }))
}

fn open(path: &Path) -> Result<Reader<impl Read>, Error> {
    let file = File::open(path).map_err(io_error("read", path))?;
    let mut progress = Progress::start("reading the backup");
    progress.total_bytes = file.metadata().map_err(io_error("read", path))?.len();
    Ok(Reader::open(BufReader::new(Reporting(file, progress)))?)
}
