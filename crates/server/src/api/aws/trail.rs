//! Reading the audit trail over HTTP, as `aws cloudtrail` does it.
//!
//! **Invariants.** An account reads its own trail at this node, and whoever reads needs the
//! permission that AWS asks for. Reads are recorded too. What is read at a time is bounded, and so
//! is what waits for clients to take it.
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
        trail::{self, Call, Lookup, Object, Trail},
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
use serde::Deserialize;
use serde_json::{json, value::RawValue};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{AwsHttp, Client, REQUEST_ID, as_signed, body_error, signable_headers, text};
use crate::{
    audit::{
        Audit,
        files::{Files, Listed, look, unpack},
        trail::{ALGORITHM, fingerprint},
    },
    authz,
    engine::handle::Core,
    runtime::{clock, random},
};

/// Files that one answer of `LookupEvents` reads, at most, and after how many bytes of records it
/// reads no further one: the next goes on where it ended.
const FILES_PER_LOOKUP_MAX: usize = 16;
const BYTES_PER_LOOKUP_MAX: usize = 16 << 20;
/// The longest file that is unpacked, in bytes. A segment of the journal and its last records fit.
const FILE_BYTES_MAX: u64 = 64 << 20;
/// Answers that read files at a time.
static READING: Semaphore = Semaphore::const_new(2);
/// Bytes of answers that clients have not taken yet; a longer one goes alone.
const ANSWERS_BYTES_MAX: usize = 64 << 20;
static ANSWERS: Semaphore = Semaphore::const_new(ANSWERS_BYTES_MAX);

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
struct Found {
    body: Vec<u8>,
    kind: &'static str,
    headers: Vec<(HeaderName, String)>,
}

impl Found {
    fn json(value: &serde_json::Value) -> Self {
        let body = value.to_string().into_bytes();
        Self { body, kind: "application/x-amz-json-1.1", headers: Vec::new() }
    }

    fn error(is_s3: bool, error: &ApiError, request_id: &str) -> Self {
        let ApiError { code, message, .. } = error;
        if is_s3 {
            return Self::xml(trail::s3_error(code, message, request_id));
        }
        Self::json(&json!({ "__type": code, "message": message }))
    }

    fn xml(text: impl Into<Vec<u8>>) -> Self {
        Self { body: text.into(), kind: "application/xml", headers: Vec::new() }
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
        Self { body, kind: "application/x-gzip", headers }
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
        let found = found.and_then(|found| Ok((held(found.body)?, found.kind, found.headers)));
        let (mut status, (mut body, kind, mut headers)) = match found {
            Ok(found) => (StatusCode::OK, found),
            Err(error) => {
                let Found { body, kind, headers } = Found::error(is_s3, &error, &request_id);
                // Codes come from the table of errors; each is a status.
                let status = StatusCode::from_u16(error.status).unwrap_or_default();
                (status, (body.into(), kind, headers))
            }
        };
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
        headers.push((HeaderName::from_static(REQUEST_ID), request_id));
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
        let caller = self.authenticator.authenticate(&signed).await?;
        self.authenticator.rate_limits.admit_call(&caller)?;
        let context = super::request_context(client, &parts, signed.scope().region);
        let reader = Reader { core: &self.core, audit: self.audit.as_deref() };
        reader.answer(&caller, &context, asked(&parts, &body.bytes), request_id).await
    }
}

/// Authorizes, answers and records reads of the trail, for the AWS listener and the console.
pub(crate) struct Reader<'a> {
    pub(crate) core: &'a Core,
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

    async fn answer(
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
        let may = self.core.read(|node| {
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
            Call::GetBucketLocation { .. } => return Ok(Found::xml(trail::LOCATION)),
            Call::LookupEvents(_)
            | Call::ListObjects { .. }
            | Call::HeadObject { .. }
            | Call::GetObject { .. } => {}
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
        let identity = self.core.peek(|node| UserIdentity::of(node.identity(), caller));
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
        Call::LookupEvents(lookup) => {
            lookup_events(directory, account, lookup).map_err(unreadable)?
        }
        Call::DescribeTrails | Call::ListPublicKeys | Call::GetBucketLocation { .. } => {
            Err(ApiError::unknown_operation("no file tells"))
        }
    }
}

fn object(Listed { key, bytes, written }: Listed) -> Object {
    Object { key, bytes, written }
}

/// A file of records.
#[derive(Deserialize)]
struct Records<'a> {
    #[serde(borrow, rename = "Records")]
    records: Vec<&'a RawValue>,
}

/// The newest events first, file by file. Where it ends is the file's name, and how many of its
/// events are done with. A file that cannot be read has none: whoever damaged it must not hide what
/// is older, and `validate-logs` tells of it.
fn lookup_events(
    directory: &Path,
    account: &str,
    lookup: &Lookup,
) -> io::Result<Result<Found, ApiError>> {
    let next = lookup.next.as_deref().map(|next| {
        next.rsplit_once(' ').and_then(|(key, done)| Some((key, done.parse::<usize>().ok()?)))
    });
    let from = match next {
        None => None,
        Some(Some(from)) => Some(from),
        Some(None) => return Ok(Err(ApiError::invalid_next_token("No answer ended there"))),
    };
    let folder = format!("AWSLogs/{account}/CloudTrail");
    let files = Files::of(directory, &folder, "", "").collect::<io::Result<Vec<_>>>()?;
    let left = files
        .iter()
        .rev()
        .filter(|key| from.is_none_or(|(from, _)| key.as_str() <= from) && lookup.may_be_in(key));
    let (mut events, mut bytes) = (Vec::new(), 0);
    let page = |events, key: &str, done| {
        let next = format!("{key} {done}");
        Ok(Ok(Found::json(&json!({ "Events": events, "NextToken": next }))))
    };
    for (count, key) in left.enumerate() {
        if count == FILES_PER_LOOKUP_MAX || bytes >= BYTES_PER_LOOKUP_MAX {
            return page(events, key, 0);
        }
        let read = fs::read(directory.join(key));
        let text = read.and_then(|file| unpack(&file, FILE_BYTES_MAX)).map(|(text, _)| text);
        let records = text.as_ref().map_err(ToString::to_string).and_then(|text| {
            let file = serde_json::from_str::<Records<'_>>(text);
            file.map(|file| file.records).map_err(|error| error.to_string())
        });
        let records = records.unwrap_or_else(|error| {
            tracing::warn!(error, key, "a file of the audit trail cannot be read");
            Vec::new()
        });
        bytes += text.as_ref().map_or(0, String::len);
        let done = from.filter(|(from, _)| from == key).map_or(0, |(_, done)| done);
        for (at, record) in records.iter().rev().enumerate().skip(done) {
            if events.len() == lookup.max {
                return page(events, key, at);
            }
            events.extend(lookup.find(record.get()));
        }
    }
    Ok(Ok(Found::json(&json!({ "Events": events }))))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::{Compression, write::GzEncoder};
    use model::Timestamp;
    use serde_json::Value;

    use super::*;

    /// Puts a file of so many events into the trail of account 1.
    fn write(directory: &Path, minute: u64, events: u64) {
        let record = |number: u64| {
            json!({
                "eventID": format!("{minute}-{number}"), "eventName": "GetUser",
                "eventSource": "iam.amazonaws.com", "readOnly": true,
                "eventTime": format!("2026-03-01T12:{minute:02}:{number:02}Z"),
                "userIdentity": { "type": "Root" },
            })
        };
        let records: Vec<Value> = (0..events).map(record).collect();
        let mut archive = GzEncoder::new(Vec::new(), Compression::fast());
        write!(archive, "{}", json!({ "Records": records })).unwrap();
        fs::write(directory.join(key(minute)), archive.finish().unwrap()).unwrap();
    }

    fn key(minute: u64) -> String {
        format!("AWSLogs/1/CloudTrail/1_CloudTrail_eu_20260301T12{minute:02}Z_1.json.gz")
    }

    /// The ids of the events that are found, a page after the other.
    fn find(directory: &Path, mut asked: Value) -> Vec<Vec<String>> {
        let mut pages = Vec::new();
        loop {
            let target = "com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101.LookupEvents";
            let call = Call::of_cloudtrail(target, asked.to_string().as_bytes()).unwrap();
            let answer: Value =
                serde_json::from_slice(&read(directory, "1", &call).unwrap().body).unwrap();
            let id = |event: &Value| event["EventId"].as_str().unwrap().to_owned();
            pages.push(answer["Events"].as_array().unwrap().iter().map(id).collect());
            if answer["NextToken"].is_null() {
                return pages;
            }
            asked["NextToken"] = answer["NextToken"].clone();
        }
    }

    #[test]
    fn answers_that_no_client_takes_have_a_limit() {
        let half = || held(vec![0; ANSWERS_BYTES_MAX / 2 + 1]);
        let taken = half().unwrap();
        assert_eq!(half().unwrap_err().status, 503);
        drop(taken);
        drop(held(vec![0; ANSWERS_BYTES_MAX + 1]).unwrap());
        assert!(half().is_ok());
    }

    #[test]
    fn events_are_found_page_by_page_whatever_became_of_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        fs::create_dir_all(directory.join("AWSLogs/1/CloudTrail")).unwrap();
        (1..=4).for_each(|minute| write(directory, minute, 2));
        fs::write(directory.join(key(3)), "damaged").unwrap();
        let pages = find(directory, json!({ "MaxResults": 3 }));
        assert_eq!(pages, [vec!["4-1", "4-0", "2-1"], vec!["2-0", "1-1", "1-0"]]);
        let at = |time| Timestamp::parse_iso8601(time).unwrap().secs();
        let from = |time| find(directory, json!({ "StartTime": at(time) }));
        assert_eq!(from("2026-03-01T12:02:01Z"), [["4-1", "4-0", "2-1"]]);
        // No other file is read for that, and so no page ends early.
        (5..40).for_each(|minute| write(directory, minute, 0));
        assert_eq!(from("2026-03-01T12:39:00Z").len(), 1);
        assert_eq!(find(directory, json!({ "MaxResults": 50 })).concat().len(), 6);
    }
}
