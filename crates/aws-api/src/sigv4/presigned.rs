//! Signatures in the query string. AWS: "Signature Version 4 request signing", query parameters.
//!
//! **Invariants.** Each parameter is there once, in AWS's own spelling; what looks like one and is
//! none is refused, as is anything of older signatures.
//!
//! **Must not know:** headers, keys.

use std::collections::BTreeMap;

use model::{Secret, Timestamp};

use super::{ALGORITHM, AuthError, basic_date};
use crate::protocol::percent::decode;

const SIGNATURE: &str = "X-Amz-Signature";
const NAMES: [&str; 7] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Security-Token",
    SIGNATURE,
    "X-Amz-SignedHeaders",
];
/// Parameters of signatures that are none of version 4's.
const OLDER: [&str; 2] = ["AWSAccessKeyId", "Signature"];
/// The longest that a signature may say that it is good for, in seconds: a week.
const EXPIRES_SECS_MAX: u64 = 604_800;

/// What a query string says of its signature.
pub(super) struct Presigned {
    pub(super) credential: String,
    pub(super) date: Timestamp,
    pub(super) session_token: Option<Secret<String>>,
    pub(super) signed_headers: String,
    pub(super) signature: String,
    /// The query string without the signature itself.
    pub(super) signed_query: String,
}

impl Presigned {
    /// Reads it, if there is any of it.
    pub(super) fn read(query: &str) -> Result<Option<Self>, AuthError> {
        let mut values: BTreeMap<&str, String> = BTreeMap::new();
        let mut signed = Vec::new();
        for pair in query.split('&') {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = text(name)?;
            if name != SIGNATURE {
                signed.push(pair);
            }
            let mut all = NAMES.iter().chain(&OLDER).copied();
            let Some(known) = all.find(|known| known.eq_ignore_ascii_case(&name)) else { continue };
            let is_new = values.insert(known, text(value)?).is_none();
            if known != name || OLDER.contains(&known) || !is_new {
                return Err(AuthError::QueryAuthentication);
            }
        }
        if values.is_empty() {
            return Ok(None);
        }
        let mut take = |name: &str| values.remove(name).filter(|value| !value.is_empty());
        if take("X-Amz-Expires").is_some_and(|secs| !is_duration(&secs)) {
            return Err(AuthError::Expires);
        }
        let algorithm = take("X-Amz-Algorithm");
        let session_token = take("X-Amz-Security-Token").map(Secret::new);
        let (credential, date) = (take("X-Amz-Credential"), take("X-Amz-Date"));
        let (signed_headers, signature) = (take("X-Amz-SignedHeaders"), take(SIGNATURE));
        let (Some(algorithm), Some(credential), Some(date), Some(signed_headers), Some(signature)) =
            (algorithm, credential, date, signed_headers, signature)
        else {
            return Err(AuthError::Incomplete(vec![
                "AWS query-string parameters must include 'X-Amz-Algorithm', 'X-Amz-Credential', \
                 'X-Amz-Signature', 'X-Amz-SignedHeaders' and 'X-Amz-Date'. Re-examine the \
                 query-string parameters.",
            ]));
        };
        if algorithm != ALGORITHM {
            return Err(AuthError::UnsupportedAlgorithm);
        }
        let date = basic_date(&date).ok_or(AuthError::MalformedDate)?;
        let signed_query = signed.join("&");
        Ok(Some(Self { credential, date, session_token, signed_headers, signature, signed_query }))
    }
}

fn text(escaped: &str) -> Result<String, AuthError> {
    String::from_utf8(decode(escaped.as_bytes())?).map_err(|_| AuthError::QueryAuthentication)
}

fn is_duration(secs: &str) -> bool {
    secs.parse().is_ok_and(|secs: u64| (1..=EXPIRES_SECS_MAX).contains(&secs))
}
