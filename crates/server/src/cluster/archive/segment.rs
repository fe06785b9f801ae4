//! Encrypts and reads a segment. It is a backup file whose control frames hold an `ArchiveSegment`.

use std::sync::Arc;

use crdt::VersionVector;
use node::ControlState;
use store::backup::{BackupError, Encoder, Header, Reader, salt_naming};
use thiserror::Error;
use wire::{Message as _, transaction::decode_vector, v1};

use super::folder::{Folder, Name};
use crate::{crypto::pki::KeyEncryptionKey, runtime::random};

pub(super) const FORMAT: u32 = 1;

/// A decrypted segment.
pub(crate) struct Segment {
    pub(crate) name: Name,
    pub(crate) end: VersionVector,
    pub(crate) control: ControlState,
    pub(crate) message: v1::ArchiveSegment,
}

/// Why a listed segment is unusable.
#[derive(Debug, Error)]
pub(crate) enum Unreadable {
    #[error("needs the key-encryption key {0}")]
    Key(String),
    #[error("is damaged ({0})")]
    Damaged(String),
    #[error("was deleted")]
    Deleted,
    #[error("has format {0}, but this release reads format {FORMAT}")]
    Format(u32),
}

impl Folder {
    pub(super) async fn write(
        &self,
        header: Header,
        segment: v1::ArchiveSegment,
        kek: KeyEncryptionKey,
    ) -> Result<(), super::Error> {
        let key = segment.key.clone();
        let sealed = tokio::task::spawn_blocking(move || {
            let (salt, mut file) = (salt_naming(&kek.id(), random::bytes()), Vec::new());
            let (secret, content) = (kek.backup_key(), segment.encode_to_vec());
            Encoder::new(&header, secret.expose(), &salt, &content, &mut file)?.finish(&mut file);
            Ok::<_, crate::cluster::backup::Error>(file)
        });
        self.storage.put(key, sealed.await??).await
    }

    /// Downloads a segment. The outer error says nothing about the segment itself.
    pub(crate) async fn read(
        &self,
        name: Name,
        keks: Arc<[KeyEncryptionKey]>,
    ) -> Result<Result<Segment, Unreadable>, super::Error> {
        let key = self.segment_key(name);
        let file = self.storage.get(&key).await?;
        let open = move || open(name, &key, &file.ok_or(Unreadable::Deleted)?, &keks);
        Ok(tokio::task::spawn_blocking(open).await?)
    }
}

fn open(
    name: Name,
    key: &str,
    file: &[u8],
    keks: &[KeyEncryptionKey],
) -> Result<Segment, Unreadable> {
    let reader = Reader::open(file)?;
    let id = reader.key_id().ok_or_else(|| damaged("it names no key"))?;
    let kek = keks.iter().find(|kek| kek.id() == id).ok_or(Unreadable::Key(id))?;
    let content = reader.decrypt(kek.backup_key().expose(), |_| Err(damaged("it is a backup")))?;
    let mut message = v1::ArchiveSegment::decode(content.as_slice()).map_err(damaged)?;
    if message.format != FORMAT {
        return Err(Unreadable::Format(message.format));
    }
    if message.key != key {
        return Err(damaged(format!("it holds `{}`", message.key)));
    }
    let control = ControlState::from_message(&message.control.take().unwrap_or_default());
    let end = decode_vector(&message.end.take().unwrap_or_default());
    Ok(Segment { name, end, control: control.map_err(damaged)?, message })
}

impl From<BackupError> for Unreadable {
    fn from(error: BackupError) -> Self {
        if let BackupError::Damaged(cause) = error { damaged(cause) } else { damaged(error) }
    }
}

fn damaged(cause: impl ToString) -> Unreadable {
    Unreadable::Damaged(cause.to_string())
}
