//! The objects of an archive, in a directory or a bucket.
//!
//! **Invariants.** An object appears whole or not at all, and is durable when its upload returns.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::{task::spawn_blocking, time::timeout};

use super::Error;
use crate::{
    cluster::{
        backup::file::{check_room, parent, sync_parent},
        bucket::{Bucket, DeliveryError, Patience},
    },
    config::ArchiveSettings,
    engine::data_dir::{self, io_error},
};

/// A small upload is repeated after this time, because its connection may be dead.
const PUT_WITHIN: Duration = Duration::from_secs(10);
/// Each such number of bytes adds a second.
const BYTES_PER_S_MIN: u64 = 100_000;

#[derive(Clone)]
pub(crate) enum Storage {
    Directory(PathBuf),
    Bucket(Arc<Bucket>),
}

impl Storage {
    /// Makes no request. Returns `None` if the archive is off.
    pub(crate) fn new(settings: &ArchiveSettings) -> Result<Option<Self>, Error> {
        if let Some(directory) = settings.directory() {
            return Ok(Some(Self::Directory(directory.to_owned())));
        }
        settings.fault().map_or(Ok(()), |fault| Err(Error::Storage(fault.to_owned())))?;
        let bucket = Bucket::of_table("archive", &settings.bucket())?;
        Ok(bucket.map(|bucket| Self::Bucket(Arc::new(bucket))))
    }

    /// Returns the same storage for a reader of thousands of objects, which one failure must not
    /// end.
    pub(crate) fn patient(&self, patience: Patience) -> Self {
        let Self::Bucket(bucket) = self else { return self.clone() };
        Self::Bucket(Arc::new(bucket.with_patience(patience)))
    }

    /// Creates a folder. An upload does not, so that it notices a directory that has vanished.
    pub(super) async fn create(&self, folder: &str) -> Result<(), Error> {
        let Self::Directory(root) = self else { return Ok(()) };
        on_disk("create", root.join(folder), |path| {
            let missing: Vec<_> = path.ancestors().take_while(|it| !it.exists()).collect();
            fs::create_dir_all(path)?;
            missing.into_iter().try_for_each(sync_parent)
        })
        .await
    }

    pub(super) async fn put(&self, key: String, bytes: Vec<u8>) -> Result<(), Error> {
        let length = bytes.len() as u64;
        match self {
            Self::Directory(root) => {
                let path = root.join(key);
                let write = move || {
                    let name = path.file_name().unwrap_or_default().to_string_lossy();
                    check_room(parent(&path), length)
                        .map_err(io_error("write in", parent(&path)))?;
                    data_dir::write(parent(&path), &name, &bytes)
                };
                Ok(spawn_blocking(write).await??)
            }
            Self::Bucket(bucket) => {
                let limit = PUT_WITHIN + Duration::from_secs(length / BYTES_PER_S_MIN);
                Ok(timeout(limit, bucket.put(&key, bytes.into())).await.map_err(late)??)
            }
        }
    }

    pub(super) async fn has(&self, key: &str) -> Result<bool, Error> {
        match self {
            Self::Directory(root) => on_disk("read", root.join(key), Path::try_exists).await,
            Self::Bucket(bucket) => {
                Ok(timeout(PUT_WITHIN, bucket.has(key)).await.map_err(late)??)
            }
        }
    }

    /// Returns `None` if the object does not exist.
    pub(super) async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, Error> {
        match self {
            Self::Directory(root) => {
                on_disk("read", root.join(key), |it| found(fs::read(it))).await
            }
            Self::Bucket(bucket) => Ok(bucket.get(key).await?.map(Vec::from)),
        }
    }

    /// Returns the sorted names after `after` in a folder, which is empty or ends in `/`.
    pub(crate) async fn list(&self, folder: &str, after: &str) -> Result<Vec<String>, Error> {
        let read = |path: &Path| {
            let entries = found(fs::read_dir(path))?.into_iter().flatten();
            entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
        };
        let mut names: Vec<String> = match self {
            Self::Directory(root) => on_disk("read", root.join(folder), read).await?,
            Self::Bucket(bucket) => bucket.list(folder, after).await?,
        };
        names.retain(|name| name.as_str() > after);
        names.sort();
        Ok(names)
    }

    pub(super) async fn delete(&self, key: String) -> Result<(), Error> {
        match self {
            Self::Directory(root) => {
                on_disk("delete", root.join(key), |it| found(fs::remove_file(it)).map(drop)).await
            }
            Self::Bucket(bucket) => Ok(bucket.delete(&key).await?),
        }
    }
}

impl From<DeliveryError> for Error {
    fn from(error: DeliveryError) -> Self {
        match error {
            DeliveryError::Disk(cause) => Self::Storage(cause.to_string()),
            error if error.code() == "AccessDenied" => Self::Denied(error.to_string()),
            DeliveryError::Credentials(_)
            | DeliveryError::CredentialsDelayed(_)
            | DeliveryError::Certificates(_)
            | DeliveryError::Unreachable(_)
            | DeliveryError::Refused(..) => Self::Storage(error.to_string()),
        }
    }
}

fn late(_: tokio::time::error::Elapsed) -> DeliveryError {
    DeliveryError::Unreachable("no reply in time".to_owned())
}

async fn on_disk<T: Send + 'static>(
    doing: &'static str,
    path: PathBuf,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    Ok(spawn_blocking(move || work(&path).map_err(io_error(doing, &path))).await??)
}

fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
