//! The key that signs a trail's digests. The node creates it at its first use, because that takes
//! most of the CPU time of a first start.
//!
//! **Invariants.** A key is on disk before it signs or is published.

use std::{
    path::{Path, PathBuf},
    sync::{Mutex, OnceLock, PoisonError},
};

use model::Secret;

use super::trail::read;
use crate::{
    crypto::rsa_key::RsaKey,
    engine::data_dir::{self, DataDirError},
};

const FILE: &str = "signing.key";

#[derive(Debug)]
pub(crate) struct SigningKey {
    directory: PathBuf,
    key: OnceLock<RsaKey>,
    /// Held during the creation. It keeps a key that the disk refused for the next attempt.
    unsaved: Mutex<Option<RsaKey>>,
}

impl SigningKey {
    /// Reads the key of the trail in `directory`, if the trail has one.
    pub(super) fn load(directory: &Path) -> Result<Self, DataDirError> {
        let saved = read(directory, FILE)?.map(|bytes| RsaKey::from_pkcs8(Secret::new(bytes)));
        let saved = saved
            .transpose()
            .map_err(|error| data_dir::damaged(&directory.join(FILE), error.to_string()))?;
        let key = saved.map_or_else(OnceLock::new, OnceLock::from);
        Ok(Self { directory: directory.to_owned(), key, unsaved: Mutex::default() })
    }

    /// Returns the key if it exists.
    pub(super) fn get(&self) -> Option<&RsaKey> {
        self.key.get()
    }

    /// Returns the key, after creating and saving it if necessary. Blocks.
    pub(crate) fn get_or_create(&self) -> Result<&RsaKey, DataDirError> {
        let mut unsaved = self.unsaved.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(key) = self.get() {
            return Ok(key);
        }
        let key = unsaved.take().unwrap_or_else(RsaKey::create);
        match data_dir::write(&self.directory, FILE, key.pkcs8().expose()) {
            Ok(()) => Ok(self.key.get_or_init(|| key)),
            Err(error) => {
                *unsaved = Some(key);
                Err(error)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_returned_only_once_it_is_on_disk_and_then_never_changes() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("audit");
        let key = SigningKey::load(&directory).unwrap();
        assert!(key.get_or_create().is_err(), "the directory is missing");
        assert!(key.get().is_none());
        std::fs::create_dir(&directory).unwrap();
        let created = key.get_or_create().unwrap().public_key();
        assert_eq!(key.get_or_create().unwrap().public_key(), created);
        assert_eq!(SigningKey::load(&directory).unwrap().get().unwrap().public_key(), created);
    }
}
