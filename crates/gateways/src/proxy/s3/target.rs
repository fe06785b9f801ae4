//! Finds the bucket and the key of an S3 call.
//!
//! **Invariants.** The host can name the bucket, so an unlisted host is refused. A key that the
//! store may read in several ways yields an ARN for each reading.

use std::str::FromStr;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::habits::{INTERNAL, StoreKind, VERSIONS, is_internal};
use crate::proxy::{Refusal, Refusal::Ambiguous, uri, within};

const KEY_BYTES_MAX: usize = 1024;
/// S3's limit. Garage takes a name of 64 hex digits for the id of another bucket.
const BUCKET_BYTES_MAX: usize = 63;
const ARN_PREFIX: &str = "arn:aws:s3:::";

/// A host name of the store: `NAME` for path-style requests, `*.NAME` for virtual-hosted buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct S3Host(String);

/// A host name is malformed.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("an S3 host is `NAME` or `*.NAME` in lower case, without a scheme or a port")]
pub struct InvalidHost;

impl FromStr for S3Host {
    type Err = InvalidHost;

    fn from_str(text: &str) -> Result<Self, InvalidHost> {
        let name = text.strip_prefix("*.").unwrap_or(text);
        is_dns_name(name).then(|| Self(text.to_owned())).ok_or(InvalidHost)
    }
}

impl TryFrom<String> for S3Host {
    type Error = InvalidHost;

    fn try_from(text: String) -> Result<Self, InvalidHost> {
        text.parse()
    }
}

/// Returns the bucket in a virtual host's name, or `None` for a path-style host.
pub(super) fn hosted_bucket<'a>(
    hosts: &[S3Host],
    host: &'a str,
) -> Result<Option<&'a str>, Refusal> {
    let with_port = host.split_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
    let name = with_port.map_or(host, |(name, _)| name);
    let mut readings = hosts.iter().filter_map(|S3Host(known)| match known.strip_prefix('*') {
        Some(suffix) => name.strip_suffix(suffix).map(Some),
        None => (known == name).then_some(None),
    });
    let problem = match readings.next().filter(|_| is_dns_name(name)) {
        Some(bucket) if readings.all(|other| other == bucket) => return Ok(bucket),
        Some(_) => "matches two entries of `gateways.s3_hosts`",
        None => "is not in `gateways.s3_hosts`",
    };
    Err(Refusal::Header("host".to_owned(), problem))
}

pub(super) fn is_dns_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.split('.').all(|label| !label.is_empty() && label.chars().all(is_plain))
}

/// Returns the bucket in an ARN that [`Target::arns`] has made.
pub(super) fn bucket_in(arn: &str) -> Option<&str> {
    arn.strip_prefix(ARN_PREFIX)?.split('/').next().filter(|bucket| *bucket != "*")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Level {
    Service,
    Bucket,
    Object,
}

/// The target of a call, decoded. The service has no bucket, and a bucket has no key.
pub(super) struct Target {
    pub(super) bucket: String,
    pub(super) key: String,
    /// The other keys that the store may take this one for, apart from a final slash.
    aliases: Vec<String>,
}

impl Target {
    /// Parses the escaped `BUCKET/KEY` of a request's path.
    pub(super) fn of_path(path: &str, store: Option<StoreKind>) -> Result<Self, Refusal> {
        match store {
            Some(_) => Self::of_header(path, store),
            None => Self::of_decoded(&uri::decode_once(without_plus(path)?)?, store),
        }
    }

    /// Parses an escaped `BUCKET/KEY` that no router or servlet container will read.
    pub(super) fn of_header(path: &str, store: Option<StoreKind>) -> Result<Self, Refusal> {
        let decoded = match store {
            // AWS reads a plus as a space, and the store gets the key in one exact spelling.
            Some(_) => uri::decode(&path.replace('+', " "))?,
            None => uri::decode(without_plus(path)?)?,
        };
        Self::of_decoded(&decoded, store)
    }

    pub(super) fn of_decoded(path: &str, store: Option<StoreKind>) -> Result<Self, Refusal> {
        let kind = store.unwrap_or_default();
        check_key(path, kind)?;
        let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
        if !path.is_empty() && !is_dns_name(bucket) {
            return Err(Ambiguous("an invalid bucket name"));
        }
        within("bucket", bucket, BUCKET_BYTES_MAX)?;
        check_key(key, kind)?;
        within("key", key, KEY_BYTES_MAX)?;
        if store.is_some() && key.split('/').any(|segment| is_internal(kind, segment)) {
            return Err(INTERNAL);
        }
        let aliases = if kind == StoreKind::Other { aliases(key)? } else { Vec::new() };
        Ok(Self { bucket: bucket.to_owned(), key: key.to_owned(), aliases })
    }

    pub(super) fn level(&self) -> Level {
        match (self.bucket.is_empty(), self.key.is_empty()) {
            (true, _) => Level::Service,
            (false, true) => Level::Bucket,
            (false, false) => Level::Object,
        }
    }

    /// Returns the ARN of each reading.
    pub(super) fn arns(&self, slash: FinalSlash) -> Vec<String> {
        let Self { bucket, key, aliases } = self;
        match self.level() {
            Level::Service => vec![format!("{ARN_PREFIX}*")],
            Level::Bucket => vec![format!("{ARN_PREFIX}{bucket}")],
            Level::Object => {
                let keys = [key].into_iter().chain(aliases).flat_map(|key| {
                    let slashless = key.strip_suffix('/').filter(|_| slash == FinalSlash::Dropped);
                    [Some(key.as_str()), slashless]
                });
                keys.flatten().map(|key| format!("{ARN_PREFIX}{bucket}/{key}")).collect()
            }
        }
    }

    /// Returns the path in the only spelling that Signature Version 4 allows.
    pub(super) fn path(&self) -> String {
        let slash = if self.key.is_empty() { "" } else { "/" };
        format!("/{}{slash}{}", self.bucket, uri::encode(&self.key).replace("%2F", "/"))
    }
}

/// The way in which the store may read the last slash of `KEY/`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FinalSlash {
    Kept,
    Dropped,
}

/// Refuses a key or a prefix that the store would resolve to another one.
pub(super) fn check_key(key: &str, kind: StoreKind) -> Result<(), Refusal> {
    match kind {
        StoreKind::Other | StoreKind::Seaweedfs => uri::check_segments(key),
        StoreKind::Minio => uri::check_segments(&key.replace('\\', "-")).and(uri::check_dots(key)),
        // Garage drops the first slash of a key. A proxy may resolve dot segments.
        StoreKind::Garage | StoreKind::Exact if key.starts_with('/') => {
            Err(Ambiguous("a key that starts with a slash"))
        }
        StoreKind::Garage | StoreKind::Exact => uri::check_dots(key),
    }
}

/// Some stores read a plus in a key as a space.
fn without_plus(path: &str) -> Result<&str, Refusal> {
    if path.contains('+') { Err(Ambiguous("an unescaped plus")) } else { Ok(path) }
}

/// A store may decode a key twice, or serve the file in which it keeps another key.
fn aliases(key: &str) -> Result<Vec<String>, Refusal> {
    let mut aliases = Vec::new();
    if uri::has_second_reading(key) {
        let again = percent_decode_str(key).decode_utf8_lossy();
        if uri::has_second_reading(&again) || uri::check_segments(&again).is_err() {
            return Err(Ambiguous("a double escape"));
        }
        aliases.push(again.into_owned());
    }
    aliases.extend(key.split_once(&format!("{VERSIONS}/")).map(|(own, _)| own.to_owned()));
    Ok(aliases)
}
