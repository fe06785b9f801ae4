//! The state directory.
//!
//! | File | Contents |
//! |---|---|
//! | `enrolment` | The enrolment token of the current instance, which names it. |
//! | `ID.key` | The Ed25519 seed of the instance with that id. |
//! | `ID.session` | Its last session, or `null`. The file exists once the instance has enrolled. |
//! | `container-token` | The default authorization token of the container endpoint. |
//!
//! **Invariants.** A key is durable before [`State::open`] returns it. Files are replaced
//! atomically, and only their owner can read them. A new token replaces the current instance only
//! after the cluster accepts it.

use std::{
    fs::{self, DirBuilder, File, TryLockError},
    io::{self, Read as _},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use cli_common::whole_file;
use model::{
    Secret,
    instance::{EnrolmentToken, PublicKey},
};

use crate::{Error, random, session::Session};

const TOKEN: &str = "enrolment";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The identity of the instance.
pub(crate) struct State {
    pub(crate) token: EnrolmentToken,
    pub(crate) key: Ed25519KeyPair,
    directory: PathBuf,
    _lock: File,
}

impl State {
    /// Locks the directory, and loads or creates the key for the given or the saved token.
    pub(crate) fn open(directory: &Path, given: Option<EnrolmentToken>) -> Result<Self, Error> {
        if given.is_none() && !has_token(directory) {
            return Err(Error::NoToken);
        }
        let lock = create_and_lock(directory).map_err(at(directory))?;
        let token = given.map_or_else(|| saved_token(directory), Ok)?;
        let path = directory.join(format!("{}.key", token.instance));
        create_secret(&path)?;
        let seed = URL_SAFE_NO_PAD.decode(read(&path)?).unwrap_or_default();
        let key = Ed25519KeyPair::from_seed_unchecked(&seed);
        let key = key.map_err(|_| invalid(&path, "the key is damaged"))?;
        if !has_token(directory) {
            write(&directory.join(TOKEN), token.to_text().expose())?;
        }
        // An earlier run may have crashed between a rename and its sync.
        lock.sync_all().map_err(at(directory))?;
        Ok(Self { token, key, directory: directory.to_owned(), _lock: lock })
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        self.key.public_key().as_ref().try_into().expect("an Ed25519 public key has 32 bytes")
    }

    pub(crate) fn container_token(&self, file: Option<&Path>) -> Result<Secret<String>, Error> {
        let default = self.directory.join("container-token");
        if file.is_none() {
            create_secret(&default)?;
        }
        let path = file.unwrap_or(&default);
        let token = read(path)?.trim().to_owned();
        if token.is_empty() || !token.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err(invalid(path, "expected one line of printable ASCII"));
        }
        Ok(Secret::new(token))
    }

    pub(crate) fn has_enrolled(&self) -> bool {
        self.session_path().exists()
    }

    /// Returns the cached session. A damaged cache counts as empty.
    pub(crate) fn session(&self) -> Option<Session> {
        serde_json::from_str(&read(&self.session_path()).ok()?).ok()
    }

    /// Caches a session, and makes its instance the current one.
    pub(crate) fn save(&self, session: &Session) -> Result<(), Error> {
        let previous = saved_token(&self.directory).ok();
        if previous.as_ref() != Some(&self.token) {
            write(&self.directory.join(TOKEN), self.token.to_text().expose())?;
        }
        write(&self.session_path(), &serde_json::json!(session).to_string())?;
        if let Some(old) = previous.filter(|old| old.instance != self.token.instance) {
            let file = |extension| self.directory.join(format!("{}.{extension}", old.instance));
            for path in ["key", "session"].map(file).iter().filter(|path| path.exists()) {
                fs::remove_file(path).map_err(at(path))?;
            }
        }
        Ok(())
    }

    pub(crate) fn discard_session(&self) -> Result<(), Error> {
        write(&self.session_path(), "null")
    }

    fn session_path(&self) -> PathBuf {
        self.directory.join(format!("{}.session", self.token.instance))
    }
}

pub(crate) fn has_token(directory: &Path) -> bool {
    !is_missing(&directory.join(TOKEN))
}

/// Returns false for an inaccessible file, so that reading it reports the cause.
pub(crate) fn is_missing(path: &Path) -> bool {
    matches!(path.try_exists(), Ok(false))
}

pub(crate) fn read(path: &Path) -> Result<String, Error> {
    let (file, mut text) = (File::open(path).map_err(at(path))?, String::new());
    let length = file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text).map_err(at(path))?;
    if length as u64 > FILE_BYTES_MAX {
        return Err(invalid(
            path,
            &format!("the file is over the limit of {FILE_BYTES_MAX} bytes"),
        ));
    }
    Ok(text)
}

pub(crate) fn invalid(path: &Path, problem: &str) -> Error {
    at(path)(io::Error::other(problem))
}

fn saved_token(directory: &Path) -> Result<EnrolmentToken, Error> {
    let path = directory.join(TOKEN);
    EnrolmentToken::parse(&read(&path)?).ok_or_else(|| invalid(&path, "the token is damaged"))
}

fn create_and_lock(directory: &Path) -> io::Result<File> {
    let directory = std::path::absolute(directory)?;
    let missing = directory.ancestors().take_while(|path| is_missing(path)).count();
    DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
    for parent in directory.ancestors().skip(1).take(missing) {
        File::open(parent)?.sync_all()?;
    }
    let lock = File::open(directory)?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => Err(io::Error::other("another agent is using it")),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Writes 256 random bits, unless the file exists.
fn create_secret(path: &Path) -> Result<(), Error> {
    if is_missing(path) { write(path, &URL_SAFE_NO_PAD.encode(random::<32>())) } else { Ok(()) }
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    whole_file::replace(path, &path.with_extension("new"), 0o600, text.as_bytes()).map_err(at(path))
}

fn at(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |cause| Error::File { path: path.to_owned(), cause }
}
