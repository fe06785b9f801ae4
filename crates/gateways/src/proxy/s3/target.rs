//! Finds the bucket and the key of an S3 call.
//!
//! **Invariants.** The host can name the bucket, so an unlisted host is refused. A key that stores
//! read in several ways yields an ARN for each reading.

use std::str::FromStr;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::proxy::{Refusal, uri, within};

const KEY_BYTES_MAX: usize = 1024;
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

fn is_dns_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    name.split('.').all(|label| !label.is_empty() && label.chars().all(is_plain))
}

/// The target of a call.
pub(super) enum Target {
    Service,
    /// The bucket's name.
    Bucket(String),
    /// The ARN of each reading of the key.
    Object(Vec<String>),
}

impl Target {
    /// Parses the escaped `BUCKET/KEY` of a request's path.
    pub(super) fn of_path(path: &str) -> Result<Self, Refusal> {
        Self::of_decoded(&uri::decode_once(without_plus(path)?)?)
    }

    /// Parses the escaped `BUCKET/KEY` of a header, which no router or servlet container reads.
    pub(super) fn of_header(path: &str) -> Result<Self, Refusal> {
        Self::of_decoded(&uri::decode(without_plus(path)?)?)
    }

    pub(super) fn of_decoded(path: &str) -> Result<Self, Refusal> {
        uri::check_segments(path)?;
        match path.split_once('/').unwrap_or((path, "")) {
            ("", _) => Ok(Self::Service),
            (bucket, _) if !is_dns_name(bucket) => {
                Err(Refusal::Ambiguous("an invalid bucket name"))
            }
            (bucket, "") => Ok(Self::Bucket(bucket.to_owned())),
            (_, key) => within("key", key, KEY_BYTES_MAX).and_then(|()| readings(path)),
        }
    }

    pub(super) fn arns(&self) -> Vec<String> {
        match self {
            Self::Service => vec![format!("{ARN_PREFIX}*")],
            Self::Bucket(name) => vec![format!("{ARN_PREFIX}{name}")],
            Self::Object(arns) => arns.clone(),
        }
    }
}

/// Some stores read a plus in a key as a space.
fn without_plus(path: &str) -> Result<&str, Refusal> {
    if path.contains('+') { Err(Refusal::Ambiguous("an unescaped plus")) } else { Ok(path) }
}

/// A store may decode a key twice, and a store on a file system reads `key/` as `key`.
fn readings(path: &str) -> Result<Target, Refusal> {
    let mut paths = vec![path.to_owned()];
    if uri::has_second_reading(path) {
        let again = percent_decode_str(path).decode_utf8_lossy();
        if uri::has_second_reading(&again) || uri::check_segments(&again).is_err() {
            return Err(Refusal::Ambiguous("a double escape"));
        }
        paths.push(again.into_owned());
    }
    let with_slashless = paths.iter().flat_map(|it| [Some(it.as_str()), it.strip_suffix('/')]);
    Ok(Target::Object(with_slashless.flatten().map(|it| format!("{ARN_PREFIX}{it}")).collect()))
}
