//! Reading the audit trail over HTTP, as `aws cloudtrail` does it.
//!
//! **Invariants.** A caller reads only its own account's trail, and needs the permission that AWS
//! asks for. Reads are recorded too. Concurrent reads and unsent replies have limits.
//!
//! **Must not know:** how files are written.

use std::{
    fs, io,
    path::Path,
    time::{Duration, SystemTime},
};

use aws_api::{
    ApiError,
    audit::{
        event::{Asked, Event, Who},
        trail::{self, Call, Object, Trail},
    },
    sigv4::{SignedHead, TRAIL_SERVICES},
};
use bytes::Bytes;
use http::{
    HeaderName, HeaderValue, Method, Request, Response, StatusCode, header, request::Parts,
};
use http_body_util::Full;
use hyper::body::Incoming;
use identity::{Caller, RequestContext, reports::user_identity::UserIdentity};
use serde_json::json;
use tokio::sync::{Semaphore, SemaphorePermit};
use wire::v1;

use super::{
    AwsHttp, Client, REQUEST_ID, as_signed, body_error, forward_lookup, signable_headers, text,
};
use crate::{
    audit::{
        Audit,
        files::{Files, Listed, look, unpack},
        lookup::lookup_events,
        trail::{ALGORITHM, fingerprint},
    },
    authz,
    cluster::Cluster,
    config::Role,
    runtime::{clock, random},
};

/// Answers that read files at a time.
static READING: Semaphore = Semaphore::const_new(2);
/// Bytes of answers that clients have not taken yet; a longer one goes alone.
const ANSWERS_BYTES_MAX: usize = 64 << 20;
static ANSWERS: Semaphore = Semaphore::const_new(ANSWERS_BYTES_MAX);

const JSON: &str = "application/x-amz-json-1.1";
const SIGNATURE: HeaderName = HeaderName::from_static("x-amz-meta-signature");
const SIGNATURE_ALGORITHM: HeaderName = HeaderName::from_static("x-amz-meta-signature-algorithm");

/// An answer's body, and the room that it takes up until the client has it.
struct Held {
    body: Vec<u8>,
    _room: SemaphorePermit<'static>,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

/// Gives an answer room.
fn held(body: Vec<u8>) -> Result<Bytes, ApiError> {
    let bytes = u32::try_from(body.len().min(ANSWERS_BYTES_MAX)).unwrap_or(u32::MAX);
    let room = ANSWERS.try_acquire_many(bytes);
    let too_much =
        |_| ApiError::service_unavailable("too many reads of the audit trail are in progress");
    Ok(Bytes::from_owner(Held { _room: room.map_err(too_much)?, body }))
}

/// An answer: its body, what it is, and what else its head says.
pub(super) struct Found {
    status: StatusCode,
    body: Vec<u8>,
    kind: &'static str,
    headers: Vec<(HeaderName, String)>,
}

impl Found {
    fn json(value: &serde_json::Value) -> Self {
        let body = value.to_string().into_bytes();
        Self { status: StatusCode::OK, body, kind: JSON, headers: Vec::new() }
    }

    pub(super) fn json_error(ApiError { code, message, status, .. }: &ApiError) -> Self {
        // Statuses come from the table of errors, so each is valid.
        let status = StatusCode::from_u16(*status).unwrap_or_default();
        Self { status, ..Self::json(&json!({ "__type": code, "message": message })) }
    }

    fn error(is_s3: bool, error: &ApiError, request_id: &str) -> Self {
        let json = Self::json_error(error);
        if !is_s3 {
            return json;
        }
        let xml = trail::s3_error(error.code, &error.message, request_id);
        Self { status: json.status, ..Self::xml(xml) }
    }

    /// Encodes a JSON answer for the replica that forwarded the request.
    pub(super) fn into_message(self, request_id: String) -> v1::ConsoleResponse {
        let headers = vec![v1::ConsoleHeader { name: REQUEST_ID.into(), value: request_id.into() }];
        v1::ConsoleResponse { status: self.status.as_u16().into(), headers, body: self.body }
    }

    pub(super) fn from_message(message: v1::ConsoleResponse) -> Option<Self> {
        let status = StatusCode::from_u16(message.status.try_into().ok()?).ok()?;
        let mut headers = Vec::new();
        for header in message.headers {
            headers.push((header.name.parse().ok()?, String::from_utf8(header.value).ok()?));
        }
        Some(Self { status, body: message.body, kind: JSON, headers })
    }

    fn xml(text: impl Into<Vec<u8>>) -> Self {
        Self {
            status: StatusCode::OK,
            body: text.into(),
            kind: "application/xml",
            headers: Vec::new(),
        }
    }

    /// A file, with the signature that it brings.
    fn file(object: &Object, body: Vec<u8>) -> Self {
        let written = SystemTime::UNIX_EPOCH + Duration::from_secs(object.written.secs());
        let mut headers = vec![
            (header::ETAG, object.etag()),
            (header::LAST_MODIFIED, httpdate::fmt_http_date(written)),
            (header::ACCEPT_RANGES, "bytes".to_owned()),
        ];
        // Who changed a file may have left no archive: that is for the client to find.
        if let Ok((_, Some(signature))) = unpack(&body, 0) {
            headers.push((SIGNATURE, signature));
            headers.push((SIGNATURE_ALGORITHM, ALGORITHM.to_owned()));
        }
        Self { status: StatusCode::OK, body, kind: "application/x-gzip", headers }
    }
}

/// Whether a request is signed for a service that reads the trail.
pub(super) fn is_for_trail(request: &Request<Incoming>) -> bool {
    let signed = request.headers().get(header::AUTHORIZATION).and_then(|text| text.to_str().ok());
    signed.is_some_and(|signed| {
        TRAIL_SERVICES.iter().any(|service| signed.contains(&format!("/{service}/aws4_request")))
    })
}

impl AwsHttp {
    /// Answers who reads the trail.
    pub(super) async fn read_trail(
        &self,
        client: &Client,
        request: Request<Incoming>,
    ) -> Response<Full<Bytes>> {
        let request_id = random::uuid();
        let is_s3 = request.method() != Method::POST;
        let range = request.headers().get(header::RANGE).cloned();
        let found = self.find(client, request, &request_id).await;
        let found = found.and_then(|mut found| Ok((held(std::mem::take(&mut found.body))?, found)));
        let (mut body, Found { mut status, kind, mut headers, .. }) =
            found.unwrap_or_else(|error| {
                let mut found = Found::error(is_s3, &error, &request_id);
                (std::mem::take(&mut found.body).into(), found)
            });
        let range = range.as_ref().and_then(|range| trail::part(range.to_str().ok()?, body.len()));
        if let Some((from, end)) = range
            && headers.iter().any(|(name, _)| name == header::ACCEPT_RANGES)
        {
            let part = format!("bytes {from}-{}/{}", end - 1, body.len());
            headers.push((header::CONTENT_RANGE, part));
            (status, body) = (StatusCode::PARTIAL_CONTENT, body.slice(from..end));
        }
        let mut response = Response::new(Full::new(body));
        *response.status_mut() = status;
        // A forwarded answer overrides this id with the one that the writer recorded.
        headers.insert(0, (HeaderName::from_static(REQUEST_ID), request_id));
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
        for (name, value) in headers {
            if let Ok(value) = HeaderValue::try_from(value) {
                response.headers_mut().insert(name, value);
            }
        }
        response
    }

    async fn find(
        &self,
        client: &Client,
        request: Request<Incoming>,
        request_id: &str,
    ) -> Result<Found, ApiError> {
        let (parts, body) = request.into_parts();
        let headers = signable_headers(&parts);
        let scopes = if parts.method == Method::POST { &["cloudtrail"] } else { &["s3"] };
        let head = SignedHead::parse(&as_signed(&parts, &headers), scopes)?;
        let body = self
            .bodies
            .read(client.address.ip(), body)
            .await
            .map_err(|error| body_error(error, self.bodies.limits()))?;
        let signed = head.with_body(&body.bytes)?;
        let cluster = &*self.dispatcher.cluster;
        if cluster.local.role == Role::Replica
            && forward_lookup::is_lookup(&parts)
            && let Some(found) = forward_lookup::forward(cluster, client, &parts, &body.bytes).await
        {
            return Ok(found);
        }
        let caller = self.authenticator.authenticate(&signed).await?;
        self.authenticator.rate_limits.admit_call(&caller)?;
        let context = super::request_context(client, &parts, signed.scope().region);
        let reader = Reader { cluster, audit: self.audit.as_deref() };
        reader.answer(&caller, &context, asked(&parts, &body.bytes), request_id).await
    }
}

/// Authorizes, answers and records reads of the trail, for the AWS listener and the console.
pub(crate) struct Reader<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) audit: Option<&'a Audit>,
}

impl Reader<'_> {
    /// Answers the JSON request of `LookupEvents`.
    pub(crate) async fn lookup_events(
        &self,
        caller: &Caller,
        context: &RequestContext,
        request: &serde_json::Value,
    ) -> Result<serde_json::Value, ApiError> {
        let call =
            Call::of_cloudtrail("CloudTrail_20131101.LookupEvents", request.to_string().as_bytes());
        let found = self.answer(caller, context, call, &random::uuid()).await?;
        Ok(serde_json::from_slice(&found.body).unwrap_or_default())
    }

    pub(super) async fn answer(
        &self,
        caller: &Caller,
        context: &RequestContext,
        call: Result<Call, ApiError>,
        request_id: &str,
    ) -> Result<Found, ApiError> {
        let audit =
            self.audit.ok_or_else(|| ApiError::unknown_operation("Calls are not recorded"))?;
        let call = call?;
        let found = self.answer_trail(audit, caller, context, &call).await;
        self.record_read(audit, caller, context, &call, request_id, found.as_ref().err()).await;
        found
    }

    async fn answer_trail(
        &self,
        audit: &Audit,
        caller: &Caller,
        context: &RequestContext,
        call: &Call,
    ) -> Result<Found, ApiError> {
        let (action, resource) = call.permission();
        let may = self.cluster.core.read(|node| {
            authz::authorize(node, caller, context, &action, &resource, clock::wall())
        });
        let (may, _) =
            may.await.map_err(|error| ApiError::service_unavailable(error.to_string()))?;
        may.map_err(|error| aws_api::error_of(&error))?;
        let account = caller.account.to_string();
        let (bucket, name) = (audit.names.bucket(&account), audit.names.trail());
        let region = audit.names.region.as_str();
        let trail = Trail { name: &name, account: &account, region, bucket: &bucket };
        match call {
            Call::DescribeTrails => return Ok(Found::json(&trail::describe(trail))),
            Call::ListPublicKeys => {
                let key = &audit.public_key;
                return Ok(Found::json(&trail::public_keys(key, &fingerprint(key))));
            }
            Call::GetBucketLocation { bucket: asked }
            | Call::ListObjects { bucket: asked, .. }
            | Call::HeadObject { bucket: asked, .. }
            | Call::GetObject { bucket: asked, .. }
                if *asked != bucket =>
            {
                return Err(ApiError::no_such_bucket("The account has no such bucket here"));
            }
            Call::GetBucketLocation { .. } if self.cluster.shares_s3_keys() => {
                return Ok(Found::xml(trail::reserved_location()));
            }
            Call::GetBucketLocation { .. } => return Ok(Found::xml(trail::LOCATION)),
            Call::LookupEvents(lookup) => {
                let page = lookup_events(self.cluster, audit, caller.account, lookup).await?;
                return Ok(Found::json(&page));
            }
            Call::ListObjects { .. } | Call::HeadObject { .. } | Call::GetObject { .. } => {}
        }
        if self.cluster.shares_s3_keys() && context.region != trail::RESERVED_REGION {
            return Err(ApiError::access_denied(format!(
                "Sign this request for the region {}: replicas hold s3 keys for other regions",
                trail::RESERVED_REGION
            )));
        }
        let turn = READING.acquire().await.expect("nobody closes it");
        let (directory, call) = (audit.directory.clone(), call.clone());
        let read = tokio::task::spawn_blocking(move || {
            // Whoever hangs up meanwhile does not make room for the next.
            let _turn = turn;
            read(&directory, &account, &call)
        });
        read.await.map_err(|_| ApiError::service_unavailable("this node is stopping"))?
    }

    /// AWS: reads of the trail are events as well; of S3, data events.
    async fn record_read(
        &self,
        audit: &Audit,
        caller: &Caller,
        request: &RequestContext,
        call: &Call,
        request_id: &str,
        error: Option<&ApiError>,
    ) {
        let identity = self.cluster.core.peek(|node| UserIdentity::of(node.identity(), caller));
        let Ok(identity) = identity else { return };
        let (who, event_id, at) = (Who::Caller(Box::new(identity)), random::uuid(), clock::wall());
        let (account, region) = (caller.account, audit.names.region.as_str());
        let (who, event_id) = (&who, event_id.as_str());
        let asked = Asked { event_id, request_id, account, region, who, request, at };
        let (service, action) = call.action();
        let event = Event::new(&asked, service, action, call.parameters());
        let Ok(mut recording) = audit.begin(event, account, None).await else { return };
        if let Some(error) = error {
            recording.event().refused(at, error);
        }
        audit.end(recording, at).await;
    }
}

fn asked(parts: &Parts, body: &[u8]) -> Result<Call, ApiError> {
    if parts.method == Method::POST {
        return Call::of_cloudtrail(text(parts, "x-amz-target").unwrap_or_default(), body);
    }
    let host = text(parts, header::HOST.as_str()).unwrap_or_default();
    let query = parts.uri.query().unwrap_or_default();
    Call::of_s3(parts.method.as_str(), host, parts.uri.path(), query)
}

/// Answers from files.
fn read(directory: &Path, account: &str, call: &Call) -> Result<Found, ApiError> {
    let unreadable = |error: io::Error| {
        tracing::warn!(%error, "the audit trail cannot be read");
        ApiError::service_unavailable("the trail cannot be read")
    };
    match call {
        Call::HeadObject { bucket: _, key } | Call::GetObject { bucket: _, key } => {
            let missing = || ApiError::no_such_key("The specified key does not exist.");
            if !trail::is_object(account, key) {
                return Err(missing());
            }
            let read = || {
                let file = look(directory, key)?;
                Ok((file, fs::read(directory.join(key))?))
            };
            let (file, body) = read().map_err(|error: io::Error| {
                let is_missing = error.kind() == io::ErrorKind::NotFound;
                if is_missing { missing() } else { unreadable(error) }
            })?;
            Ok(Found::file(&object(file), body))
        }
        Call::ListObjects { bucket, prefix, marker, delimiter, max } => {
            let folder = format!("AWSLogs/{account}");
            let mut files = Files::of(directory, &folder, prefix, marker);
            let (mut found, mut prefixes) = (Vec::new(), Vec::new());
            let is_truncated = loop {
                let Some(key) = files.next().transpose().map_err(unreadable)? else { break false };
                match trail::common_prefix(&key, prefix, delimiter) {
                    // An earlier page listed this prefix.
                    Some(common) if common <= marker.as_str() => files.skip_prefix(common),
                    _ if found.len() + prefixes.len() == *max => break true,
                    Some(common) => {
                        files.skip_prefix(common);
                        prefixes.push(common.to_owned());
                    }
                    None => match look(directory, &key) {
                        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                        file => found.push(object(file.map_err(unreadable)?)),
                    },
                }
            };
            Ok(Found::xml(trail::listing(bucket, &found, &prefixes, is_truncated)))
        }
        Call::LookupEvents(_)
        | Call::DescribeTrails
        | Call::ListPublicKeys
        | Call::GetBucketLocation { .. } => Err(ApiError::unknown_operation("no file tells")),
    }
}

fn object(Listed { key, bytes, written }: Listed) -> Object {
    Object { key, bytes, written }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_that_no_client_takes_have_a_limit() {
        let half = || held(vec![0; ANSWERS_BYTES_MAX / 2 + 1]);
        let taken = half().unwrap();
        assert_eq!(half().unwrap_err().status, 503);
        drop(taken);
        drop(held(vec![0; ANSWERS_BYTES_MAX + 1]).unwrap());
        assert!(half().is_ok());
    }
}
