//! The file in which a watch keeps its position.
//!
//! **Invariants.** After a crash or a power loss, the file holds one whole cursor. Only one watch
//! uses it at a time, because a second one would move it past events that the first still owes.

use std::{
    fs::{File, TryLockError},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use cli_common::whole_file;

use crate::{context::store::failed, exit::Error, text_file};

pub(super) struct CursorFile {
    path: PathBuf,
    /// Holds the lock on `PATH.lock`. The file itself is replaced at each write.
    _lock: File,
}

impl CursorFile {
    pub(super) fn lock(given: &Path) -> Result<Self, Error> {
        // A write must replace the target of a symbolic link, and not the link.
        let path = given.canonicalize().or_else(|_| std::path::absolute(given));
        let path = path.map_err(failed("use", given))?;
        if path.exists() && !path.is_file() {
            return Err(Error::Usage(format!("`{}` is not a regular file", given.display())));
        }
        let lock_path = path.with_added_extension("lock");
        let lock = File::options().create(true).append(true).open(&lock_path);
        let lock = lock.map_err(failed("create", &lock_path))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, _lock: lock }),
            Err(TryLockError::WouldBlock) => {
                Err(Error::Usage(format!("another `writ watch` is using `{}`", given.display())))
            }
            Err(TryLockError::Error(error)) => Err(failed("lock", &lock_path)(error)),
        }
    }

    /// Returns `None` if the file is missing. An empty file is an error: it may have lost a cursor.
    pub(super) fn read(&self) -> Result<Option<String>, Error> {
        let text = match text_file::read(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.map_err(failed("read", &self.path))?,
        };
        let cursor = text.trim();
        if cursor.is_empty() || !cursor.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Error::Usage(format!(
                "`{}` holds no cursor; without that file, the watch starts at the current state",
                self.path.display()
            )));
        }
        Ok(Some(cursor.to_owned()))
    }

    pub(super) fn write(&self, cursor: &str) -> Result<(), Error> {
        self.replace(cursor).map_err(|error| {
            Error::Output(io::Error::other(format!("`{}`: {error}", self.path.display())))
        })
    }

    fn replace(&self, cursor: &str) -> io::Result<()> {
        // The lock protects this fixed name, so kills leave at most one such file behind.
        let staged = self.path.with_added_extension("new");
        whole_file::replace(&self.path, &staged, 0o666, format!("{cursor}\n").as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn one_watch_at_a_time_reads_the_last_cursor() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("cursor");
        let file = CursorFile::lock(&path).unwrap();
        assert_eq!(file.read().unwrap(), None);
        fs::write(directory.path().join("cursor.new"), "left by a kill").unwrap();
        file.write("one").unwrap();
        file.write("two").unwrap();
        assert_eq!(file.read().unwrap().as_deref(), Some("two"));

        let link = directory.path().join("link");
        std::os::unix::fs::symlink(&path, &link).unwrap();
        let refused = CursorFile::lock(&link).map(drop).unwrap_err();
        assert!(refused.to_string().contains("another `writ watch`"), "{refused}");
    }

    #[test]
    fn a_file_without_a_cursor_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        assert!(CursorFile::lock(directory.path()).is_err());
        let path = directory.path().join("cursor");
        let file = CursorFile::lock(&path).unwrap();
        for text in ["", "\n", "two\nlines"] {
            fs::write(&path, text).unwrap();
            assert!(file.read().unwrap_err().to_string().contains("holds no cursor"), "{text}");
        }
    }
}
