//! Keeps named contexts in the user's configuration directory: one `contexts/NAME.toml` each, and
//! the current one's name in `current-context`.
//!
//! **Invariants.** A file is replaced atomically and has mode 0600 from its creation.

use std::{
    fs::{self, DirBuilder},
    io::{self, ErrorKind},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use crate::{Environment, exit::Error, text_file, whole_file};

const NAME_CHARS_MAX: usize = 64;

/// The directory of the named contexts.
pub struct Store {
    directory: PathBuf,
}

impl Store {
    /// Finds the directory through `XDG_CONFIG_HOME` or `HOME`.
    pub fn new(environment: &Environment) -> Result<Self, Error> {
        let home = environment.get("HOME").map(|home| Path::new(home).join(".config"));
        let config = environment.get("XDG_CONFIG_HOME").map(PathBuf::from).or(home);
        let missing = || Error::Usage("named contexts need HOME or XDG_CONFIG_HOME".to_owned());
        Ok(Self { directory: config.ok_or_else(missing)?.join("writ") })
    }

    /// Returns the directory of the saved logins.
    pub(crate) fn logins(&self) -> PathBuf {
        self.directory.join("logins")
    }

    pub(super) fn hand_written(&self) -> PathBuf {
        self.directory.join("context.toml")
    }

    /// Returns the file for a valid name. The file may not exist.
    pub fn path(&self, name: &str) -> Result<PathBuf, Error> {
        let is_valid = name.len() <= NAME_CHARS_MAX
            && name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        if !is_valid {
            return Err(Error::Usage(format!(
                "invalid context name `{name}`: use up to {NAME_CHARS_MAX} letters, digits, `-`, \
                 `_` and `.`, and start with a letter or digit"
            )));
        }
        Ok(self.directory.join(format!("contexts/{name}.toml")))
    }

    pub(super) fn existing(&self, name: &str) -> Result<PathBuf, Error> {
        let path = self.path(name)?;
        if path.try_exists().map_err(failed("read", &path))? {
            return Ok(path);
        }
        Err(Error::Usage(format!("there is no context `{name}`; see `writ context list`")))
    }

    /// Returns the contexts' names, sorted.
    pub fn names(&self) -> Result<Vec<String>, Error> {
        let directory = self.directory.join("contexts");
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed("list", &directory))?,
        };
        let mut names = Vec::new();
        for entry in entries {
            let file = entry.map_err(failed("list", &directory))?.file_name();
            let name = file.to_str().and_then(|file| file.strip_suffix(".toml"));
            names.extend(name.filter(|name| self.path(name).is_ok()).map(str::to_owned));
        }
        names.sort();
        Ok(names)
    }

    /// Returns the current context's name.
    pub fn current(&self) -> Result<Option<String>, Error> {
        let path = self.current_file();
        if !path.exists() {
            return Ok(None);
        }
        Ok(Some(text_file::read(&path).map_err(failed("read", &path))?.trim().to_owned()))
    }

    /// Makes an existing context the current one.
    pub fn set_current(&self, name: &str) -> Result<(), Error> {
        self.existing(name)?;
        let path = self.current_file();
        replace(&path, &format!("{name}\n")).map_err(failed("write", &path))
    }

    /// Creates or replaces a context.
    pub fn save(&self, name: &str, text: &str) -> Result<(), Error> {
        let path = self.path(name)?;
        replace(&path, text).map_err(failed("write", &path))
    }

    /// Deletes a context. If it was the current one, no context is current afterwards.
    pub fn remove(&self, name: &str) -> Result<(), Error> {
        let remove = |path: &Path| fs::remove_file(path).map_err(failed("remove", path));
        let is_current = self.current()?.as_deref() == Some(name);
        remove(&self.existing(name)?)?;
        if is_current { remove(&self.current_file()) } else { Ok(()) }
    }

    fn current_file(&self) -> PathBuf {
        self.directory.join("current-context")
    }
}

/// Replaces a file atomically with one that only its owner can read.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.parent().ok_or(ErrorKind::InvalidInput)?;
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    // Several commands can run at once, so each needs a name of its own.
    let staged = tempfile::NamedTempFile::new_in(directory)?.into_temp_path();
    whole_file::replace(path, &staged, 0o600, text.as_bytes())
}

/// Returns a function that adds the verb and the path to an I/O error.
pub fn failed(verb: &str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Usage(format!("cannot {verb} `{}`: {error}", path.display()))
}
