//! The request that the store gets in place of the client's, once the node has signed it.
//!
//! **Invariants.** It is built from the typed values that the rules checked. It has no credential
//! of the client, and every declared header in it is signed.

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use super::{
    Call, S3Refusal, StoreKind,
    enforcement::{BodyCheck, body_check},
    headers::REMOVED,
    inputs::{CONTENT_SHA256, COPY_SOURCE, NEUTRAL},
    target::Target,
    values::{Place, UNSIGNED, UNSIGNED_CHUNKS, Value},
};
use crate::proxy::{
    Refusal, Reply, S3,
    reply::{ADDED_HEADERS, STORE_URI},
    uri,
};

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

    /// Returns a request of the node's own for an object, one of its versions or a bucket.
    pub(super) fn about(method: &str, target: &Target, version: Option<&str>) -> Self {
        let query = version.map(|id| format!("versionId={}", uri::encode(id)));
        Self::own(method, target.path(), query.unwrap_or_default())
    }

    pub(super) fn of_call(call: &Call<'_>, kind: StoreKind) -> Result<Self, S3Refusal> {
        let is_passed = |value: &&Value| {
            let name = value.input.name;
            !REMOVED.contains(&name) && ![CONTENT_SHA256, COPY_SOURCE, "x-amz-date"].contains(&name)
        };
        let passed = || call.headers.0.iter().filter(is_passed);
        let in_query = passed().filter(|value| value.place == Place::HeaderInQuery);
        let added = Vec::from_iter(in_query.map(|it| format!("{}: {}", it.name, it.text())));
        if added.len() > ADDED_HEADERS.len() {
            let problem = "occurs over 10 times in the URL; send the rest as headers";
            return Err(Refusal::Header("x-amz-*".to_owned(), problem).into());
        }
        let mut headers = Vec::from_iter(passed().map(|it| (it.name.clone(), it.text().into())));
        let source = call.source.as_ref().map(|it| Self::about("GET", &it.target, it.version()));
        headers.extend(source.map(|source| (COPY_SOURCE.to_owned(), source.uri())));
        let payload_hash = payload_hash(call)?;
        // Without the header, SeaweedFS needs the body's own hash to verify the signature. S3
        // demands the header, so the scope names another service with S3's paths.
        let service = if body_check(kind, call) == BodyCheck::Signature {
            "s3-outposts"
        } else {
            headers.push((CONTENT_SHA256.to_owned(), payload_hash.clone()));
            S3
        };
        let parameters = call.parameters.0.iter().filter(|value| !NEUTRAL.contains(value.input));
        let pairs = parameters.map(|it| format!("{}={}", it.input.name, uri::encode(it.text())));
        let (method, path) = (call.row.method.to_owned(), call.target.path());
        let (query, body) = (Vec::from_iter(pairs).join("&"), Vec::new());
        Ok(Self { method, path, query, headers, payload_hash, service, body, added })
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

/// Returns the hash that the client signed, so that the store refuses another body.
fn payload_hash(call: &Call<'_>) -> Result<String, S3Refusal> {
    match (call.payload_hash(), call.request.body_sha256.as_deref()) {
        (mode, _) if mode.starts_with("STREAMING-") && mode != UNSIGNED_CHUNKS => {
            Err(S3Refusal::SignedChunks)
        }
        (UNSIGNED, Some(hash)) | (hash, _) => Ok(hash.to_owned()),
    }
}
