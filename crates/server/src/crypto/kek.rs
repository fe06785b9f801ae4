//! A writer's key-encryption keys (KEKs), read from a file or from a command's output.
//!
//! **Invariants.** The control state decides which key is in use; the order in the source only
//! names the target of a rotation. Reading the source again never takes a key from a running node.

pub(crate) mod command;

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use model::Secret;
use node::ControlState;
use thiserror::Error;
use wire::v1;

use super::pki::{self, Authority, KeyEncryptionKey};
use crate::config::Config;

/// The most keys in one source.
pub(crate) const KEYS_MAX: usize = 64;

/// Checks of the source reuse a command's output for this long, because it may call a key service.
const OUTPUT_REUSE: Duration = Duration::from_secs(5);

/// The place from which a writer reads its keys.
#[derive(Clone, Debug)]
pub enum Source {
    /// A text file.
    File(PathBuf),
    /// A program and its arguments, separated by spaces.
    Command(String),
}

/// A source that yields no keys.
#[derive(Clone, Debug, Error)]
#[error("cannot read the key-encryption key from {place}: {cause}")]
pub struct SourceError {
    place: String,
    cause: String,
}

/// Why a restart would not find the key in use.
#[derive(Debug, Error)]
pub(crate) enum Missing {
    #[error(transparent)]
    Unreadable(#[from] SourceError),
    #[error("{place} lacks the key-encryption key in use, {id}")]
    Replaced { place: Source, id: String },
}

/// The result of reading a source.
type Found = Result<Vec<KeyEncryptionKey>, SourceError>;

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "`{}`", path.display()),
            // The arguments may hold a token.
            Self::Command(_) => f.write_str("the output of `kek_command`"),
        }
    }
}

impl Source {
    /// Returns at least one key, oldest first. Blocks.
    pub(crate) fn read(&self) -> Result<Vec<KeyEncryptionKey>, SourceError> {
        let text = match self {
            Self::File(path) => cli_common::text_file::read(path).map(Secret::new),
            Self::Command(line) => command::output(line, command::FINISH_WITHIN),
        };
        let keys = text.map_err(|error| error.to_string()).and_then(|text| parse(text.expose()));
        keys.map_err(|cause| self.error(cause))
    }

    fn error(&self, cause: String) -> SourceError {
        SourceError { place: self.to_string(), cause }
    }
}

/// Parses one key, which may span lines, or one key per line.
pub(crate) fn parse(text: &str) -> Result<Vec<KeyEncryptionKey>, String> {
    if let Ok(key) = KeyEncryptionKey::parse(text) {
        return Ok(vec![key]);
    }
    let lines = (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty());
    let keys = lines.take(KEYS_MAX + 1).map(|(number, line)| {
        KeyEncryptionKey::parse(line).map_err(|error| format!("line {number}: {error}"))
    });
    let keys = keys.collect::<Result<Vec<_>, _>>()?;
    match keys.len() {
        0 => Err(format!("it is empty; {}", pki::Error::KeyEncryptionKey)),
        1..=KEYS_MAX => Ok(keys),
        _ => Err(format!("it has more than {KEYS_MAX} keys")),
    }
}

/// Returns the key that encrypts the key ring of `control`.
pub(crate) fn in_use<'a>(
    keys: &'a [KeyEncryptionKey],
    control: &ControlState,
) -> Option<&'a KeyEncryptionKey> {
    let sealed = control.key_ring().data_keys.first()?;
    keys.iter().rfind(|key| key.open_data_key(control.cluster_id(), sealed).is_ok())
}

/// The keys that a writer has read.
pub struct Keks {
    source: Source,
    held: Mutex<Held>,
    /// The last read for [`Self::check_source`].
    checked: tokio::sync::Mutex<Option<(Instant, Found)>>,
}

struct Held {
    /// Never empty. Oldest first.
    keys: Vec<KeyEncryptionKey>,
    /// The key of the newest control state.
    adopted: Option<KeyEncryptionKey>,
}

impl Keks {
    /// Reads the configured source. Returns `None` at a read replica. Blocks.
    pub(crate) fn load(config: &Config) -> Result<Option<Arc<Self>>, SourceError> {
        let file = config.kek_file.clone().map(Source::File);
        let source = file.or_else(|| config.kek_command.clone().map(Source::Command));
        source.map(|source| Ok(Self::new(source.read()?, source))).transpose()
    }

    pub(crate) fn new(keys: Vec<KeyEncryptionKey>, source: Source) -> Arc<Self> {
        let held = Mutex::new(Held { keys, adopted: None });
        Arc::new(Self { source, held, checked: tokio::sync::Mutex::default() })
    }

    pub(crate) fn source(&self) -> &Source {
        &self.source
    }

    /// Reads the source again, and returns the keys that a restart would find.
    pub(crate) async fn reload(&self) -> Result<Vec<KeyEncryptionKey>, SourceError> {
        let keys = self.read().await?;
        *self.checked.lock().await = None;
        let mut held = self.held();
        held.keys.retain(|old| keys.iter().all(|new| new.id() != old.id()));
        held.keys.extend_from_slice(&keys);
        Ok(keys)
    }

    /// Checks that a restart would find the key of `control`. The held keys do not change.
    pub(crate) async fn check_source(&self, control: &ControlState) -> Result<(), Missing> {
        // A joining writer has no key ring yet.
        let Ok(current) = self.in_use(control) else { return Ok(()) };
        let mut checked = self.checked.lock().await;
        let found = match (&self.source, &*checked) {
            // A pipe can be read only once.
            (Source::File(path), _) if path.exists() && !path.is_file() => return Ok(()),
            (Source::Command(_), Some((at, found))) if at.elapsed() < OUTPUT_REUSE => found.clone(),
            (Source::File(_) | Source::Command(_), _) => {
                let found = self.read().await;
                *checked = Some((Instant::now(), found.clone()));
                found
            }
        };
        let replaced = || Missing::Replaced { place: self.source.clone(), id: current.id() };
        in_use(&found?, control).map(drop).ok_or_else(replaced)
    }

    /// Returns the key for a new cluster.
    pub(crate) fn newest(&self) -> KeyEncryptionKey {
        self.held().keys.last().expect("a source yields at least one key").clone()
    }

    /// Returns the keys for a joining writer's proof, newest first. A member uses only the key in
    /// use. A node that has no cluster yet uses all of its keys.
    pub(crate) fn for_joining(&self) -> Vec<KeyEncryptionKey> {
        let held = self.held();
        match &held.adopted {
            Some(key) => vec![key.clone()],
            None => held.keys.iter().rev().cloned().collect(),
        }
    }

    pub(crate) fn all(&self) -> Vec<KeyEncryptionKey> {
        self.held().keys.clone()
    }

    pub(crate) fn by_id(&self, id: &str) -> Option<KeyEncryptionKey> {
        self.held().keys.iter().find(|key| key.id() == id).cloned()
    }

    /// Returns the key that encrypts the key ring of `control`.
    pub(crate) fn in_use(&self, control: &ControlState) -> Result<KeyEncryptionKey, pki::Error> {
        in_use(&self.held().keys, control).cloned().ok_or(pki::Error::Sealed { what: "data key" })
    }

    /// Decrypts the key ring of the newest control state, and notes its KEK.
    pub(crate) fn adopt(&self, control: &ControlState) -> Result<Vec<(u32, [u8; 32])>, pki::Error> {
        let kek = self.in_use(control)?;
        self.held().adopted = Some(kek.clone());
        let open = |key: &v1::DataKey| {
            Ok((key.id, *kek.open_data_key(control.cluster_id(), key)?.expose()))
        };
        control.key_ring().data_keys.iter().map(open).collect()
    }

    /// Encrypts a new CA's private key for `control`.
    ///
    /// # Errors
    /// When this node lacks the cluster's KEK.
    pub fn seal_authority(
        &self,
        control: &ControlState,
        authority: &Authority,
    ) -> Result<v1::Sealed, pki::Error> {
        let sealed = self.in_use(control)?.seal_authority(control.cluster_id(), authority);
        Ok(v1::Sealed { data_key: control.kek_generation(), ..sealed })
    }

    /// Opens a CA from its certificate (DER) and its encrypted private key.
    ///
    /// # Errors
    /// When no KEK decrypts the key, or the certificate does not parse.
    pub fn open_authority(
        &self,
        cluster_id: &str,
        certificate: &[u8],
        sealed: &v1::Sealed,
    ) -> Result<Authority, pki::Error> {
        let open = |kek: &KeyEncryptionKey| kek.open_authority(cluster_id, certificate, sealed);
        open(&self.newest())
            .or_else(|error| self.held().keys.iter().find_map(|kek| open(kek).ok()).ok_or(error))
    }

    async fn read(&self) -> Found {
        let source = self.source.clone();
        let read = tokio::task::spawn_blocking(move || source.read()).await;
        read.map_err(|error| self.source.error(error.to_string()))?
    }

    fn held(&self) -> MutexGuard<'_, Held> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_holds_one_wrapped_key_or_one_key_per_line() {
        let count = |text: &str| parse(text).map(|keys| keys.len());
        let (half, line) = ("ab".repeat(16) + "\n", "ab".repeat(32) + "\n\n");
        assert_eq!(count(&half.repeat(2)), Ok(1));
        assert_eq!(count(&line.repeat(KEYS_MAX)), Ok(KEYS_MAX));
        assert_eq!(count(&line.repeat(KEYS_MAX + 1)).unwrap_err(), "it has more than 64 keys");
        assert!(count(&(line + &half)).unwrap_err().starts_with("line 3: "));
        assert!(count("\n").unwrap_err().starts_with("it is empty"));
    }
}
