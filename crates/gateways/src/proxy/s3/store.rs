//! The request that the store gets in place of the client's, once the node has signed it.
//!
//! **Invariants.** Its path and query are built from the decoded values that the rules checked. It
//! has no credential of the client, and every `x-amz-` header in it is signed.

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use super::{
    S3Refusal,
    headers::{COPY_SOURCE, Headers, REMOVED},
    operations::NEUTRAL,
    target::Target,
};
use crate::proxy::{
    ProxiedRequest, Refusal, Reply, S3,
    reply::{ADDED_HEADERS, STORE_URI},
    uri::{self, Query},
};

const CONTENT_SHA256: &str = "x-amz-content-sha256";
const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
const UNSIGNED_CHUNKS: &str = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";
const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
/// The other headers that the signature covers.
const SIGNED: [&str; 4] = ["content-md5", "content-type", "if-match", "if-none-match"];

/// A request for the store. It has neither the store's host nor a signature yet.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreRequest {
    /// The HTTP method.
    pub method: String,
    /// The escaped path, which names the bucket.
    pub path: String,
    /// The escaped query.
    pub query: String,
    /// The headers to sign, which can hold a client's encryption key.
    pub headers: Vec<(String, String)>,
    /// The hash that the body must have, or the word for a body without one.
    pub payload_hash: String,
    /// The service in the signature's scope.
    pub service: &'static str,
    /// The body of a request of the node's own.
    pub body: Vec<u8>,
    /// The headers that a presigned URL had in its query, as `NAME: VALUE`.
    added: Vec<String>,
}

impl StoreRequest {
    /// Returns a request of the node's own.
    pub(super) fn own(method: &str, path: String, query: String) -> Self {
        let (headers, payload_hash, body, added) = Default::default();
        let method = method.to_owned();
        Self { method, path, query, headers, payload_hash, service: S3, body, added }
            .with_body(Vec::new())
    }

    /// Replaces the body of a request of the node's own.
    pub(super) fn with_body(self, body: Vec<u8>) -> Self {
        let payload_hash = HEXLOWER.encode(&Sha256::digest(&body));
        let headers = vec![(CONTENT_SHA256.to_owned(), payload_hash.clone())];
        Self { headers, payload_hash, body, ..self }
    }

    /// `source` is the escaped source of a copy.
    pub(super) fn of_client(
        request: &ProxiedRequest,
        headers: &Headers<'_>,
        (target, query): (&Target, &Query),
        source: Option<String>,
    ) -> Result<Self, S3Refusal> {
        let is_passed = |(name, _): &&(String, String)| {
            (name.starts_with("x-amz-") || SIGNED.contains(&name.as_str()))
                && !REMOVED.contains(&name.as_str())
                && ![CONTENT_SHA256, COPY_SOURCE, "x-amz-date"].contains(&name.as_str())
        };
        let mut signed: Vec<_> = headers.all().filter(is_passed).cloned().collect();
        let payload_hash = payload_hash(request, query)?;
        signed.push((CONTENT_SHA256.to_owned(), payload_hash.clone()));
        signed.extend(source.map(|source| (COPY_SOURCE.to_owned(), source)));
        let mut added = Vec::new();
        for (name, value) in headers.from_query.iter().filter(is_passed) {
            if value.contains(char::is_control) {
                return Err(Refusal::Header(name.clone(), "has a control character").into());
            }
            added.push(format!("{name}: {value}"));
        }
        if added.len() > ADDED_HEADERS.len() {
            let problem = "occurs over 10 times in the URL; send the rest as headers";
            return Err(Refusal::Header("x-amz-*".to_owned(), problem).into());
        }
        let (method, path, query) = (request.method.clone(), target.path(), escaped(query));
        let (headers, body) = (signed, Vec::new());
        Ok(Self { method, path, query, headers, payload_hash, service: S3, body, added })
    }

    /// Returns true if the client signed the hash of its body.
    pub(super) fn has_hash(&self) -> bool {
        is_hash(&self.payload_hash)
    }

    /// Omits the header with the hash, so that the store needs the body's own hash to verify the
    /// signature. S3 demands the header, so the scope names another service with S3's paths.
    pub(super) fn hashed_by_store(mut self) -> Self {
        self.headers.retain(|(name, _)| name != CONTENT_SHA256);
        Self { service: "s3-outposts", ..self }
    }

    /// Returns the path and the query.
    pub fn uri(&self) -> String {
        let mark = if self.query.is_empty() { "" } else { "?" };
        format!("{}{mark}{}", self.path, self.query)
    }

    /// Adds the orders with which the proxy turns the client's request into this one. An empty
    /// value removes a header. `signature` has the headers that signing added.
    pub fn order(self, mut reply: Reply, host: &str, signature: &[(String, String)]) -> Reply {
        reply.headers.extend([(STORE_URI, self.uri()), ("host", host.to_owned())]);
        for name in ["authorization", "x-amz-date", CONTENT_SHA256, COPY_SOURCE] {
            let found = signature.iter().chain(&self.headers).find(|(own, _)| own == name);
            reply.headers.push((name, found.map(|(_, value)| value.clone()).unwrap_or_default()));
        }
        reply.headers.extend(ADDED_HEADERS.into_iter().zip(self.added));
        reply
    }
}

/// Returns the query without the parameters that carry the client's signature.
pub(super) fn escaped(query: &Query) -> String {
    let names = query.names().filter(|name| !NEUTRAL.contains(name));
    let pair = |name| format!("{name}={}", uri::encode(query.get(name).unwrap_or_default()));
    names.map(pair).collect::<Vec<_>>().join("&")
}

/// Returns the hash that the client signed, so that the store refuses another body.
fn payload_hash(request: &ProxiedRequest, query: &Query) -> Result<String, S3Refusal> {
    let is_signed = request.header("authorization")?.is_some() && request.bearer_key()?.is_none();
    // The node has verified such a signature for an empty body, unless it has the body.
    let implied = if is_signed { EMPTY_SHA256 } else { UNSIGNED };
    let declared = request.header(CONTENT_SHA256)?.or(query.get("X-Amz-Content-Sha256"));
    match (declared, request.body_sha256.as_deref()) {
        (Some(UNSIGNED_CHUNKS), _) => Ok(UNSIGNED_CHUNKS.to_owned()),
        (Some(mode), _) if mode.starts_with("STREAMING-") => Err(S3Refusal::SignedChunks),
        (None | Some(UNSIGNED), Some(read)) => Ok(read.to_owned()),
        (None, None) => Ok(implied.to_owned()),
        (Some(hash), _) if hash == UNSIGNED || is_hash(hash) => Ok(hash.to_owned()),
        (Some(_), _) => Err(Refusal::Header(CONTENT_SHA256.to_owned(), "is no SHA-256").into()),
    }
}

fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|it| it.is_ascii_hexdigit())
}
