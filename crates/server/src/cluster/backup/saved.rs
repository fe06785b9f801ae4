//! Decrypts a backup, and loads it as a starting node would.

use std::io::Read;

use identity::Identity;
use model::Timestamp;
use node::ControlState;
use store::backup::{BackupError, Reader};
use thiserror::Error;
use wire::snapshot::{Decoder, Restored};

use crate::crypto::pki::KeyEncryptionKey;

/// Both planes of a cluster, read from a backup, an archive or survivors.
pub(crate) struct Saved {
    pub(crate) control: ControlState,
    pub(crate) identity: Identity,
}

/// Why a backup does not load.
#[derive(Debug, Error)]
pub(crate) enum LoadError {
    #[error(transparent)]
    Format(#[from] BackupError),
    #[error("the backup holds {0}")]
    State(#[from] wire::snapshot::DecodeError),
    #[error("the backup cannot be loaded: {0}")]
    Unstable(#[from] identity::UnstableSnapshotError),
    #[error("the backup cannot be loaded: {0}")]
    Control(#[from] node::control::ControlDecodeError),
    #[error("wrong key: the backup needs {needed}; the file holds {held}")]
    WrongKey { needed: String, held: String },
}

/// Also returns the time of the backup's latest write. `report` gets the name of the last step.
pub(crate) fn load(
    reader: Reader<impl Read>,
    keks: &[KeyEncryptionKey],
    report: fn(&str),
) -> Result<(Saved, Timestamp), LoadError> {
    let mut keys = keks.iter().map(KeyEncryptionKey::backup_key);
    let wrong = || LoadError::WrongKey { needed: needed_key(&reader), held: ids(keks) };
    let key = keys.find(|key| reader.uses_key(key.expose())).ok_or_else(wrong)?;
    let mut decoder = Decoder::default();
    let push = |bytes: &[u8]| decoder.push(bytes).map_err(LoadError::State);
    let control = ControlState::decode(&reader.decrypt(key.expose(), push)?)?;
    report("checking the data");
    let Restored { state, doubts, newest } = decoder.finish()?;
    let identity = Identity::restore(state, doubts)?;
    Ok((Saved { control, identity }, Timestamp::from_ms(newest.ms())))
}

/// Describes the key of a backup.
pub(crate) fn needed_key(reader: &Reader<impl Read>) -> String {
    let created = Timestamp::from_ms(reader.header().created_ms);
    let which = reader.key_id().unwrap_or_else(|| format!("that was in use at {created}"));
    format!("the key-encryption key {which}")
}

pub(crate) fn ids(keks: &[KeyEncryptionKey]) -> String {
    keks.iter().map(KeyEncryptionKey::id).collect::<Vec<_>>().join(", ")
}
