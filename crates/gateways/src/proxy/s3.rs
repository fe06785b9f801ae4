//! The built-in rules for S3's common bucket and object calls.
//!
//! **Invariants.** A query parameter can turn one S3 call into another, so a call matches only if
//! its rule lists every parameter. The host can name the bucket, so an unlisted host is refused.
//! Calls that name their keys in the body have no rule.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{
    ProxiedRequest, Refusal,
    uri::{self, Query},
    within,
};
use crate::{Context, Permission, entry};

const KEY_BYTES_MAX: usize = 1024;

/// The method, the required parameters, the optional parameters and the action of a call.
type Call = (&'static str, Names, Names, &'static str);
type Names = &'static [&'static str];

const SERVICE_CALLS: &[Call] = &[("GET", &[], LIST_BUCKETS, "ListAllMyBuckets")];

const BUCKET_CALLS: &[Call] = &[
    ("HEAD", &[], &[], "ListBucket"),
    ("GET", &[], LIST, "ListBucket"),
    ("GET", &["versions"], LIST, "ListBucketVersions"),
    ("GET", &["uploads"], LIST, "ListBucketMultipartUploads"),
    ("GET", &["location"], &[], "GetBucketLocation"),
    ("GET", &["acl"], &[], "GetBucketAcl"),
    ("GET", &["tagging"], &[], "GetBucketTagging"),
    ("GET", &["versioning"], &[], "GetBucketVersioning"),
    ("PUT", &["versioning"], &[], "PutBucketVersioning"),
    ("PUT", &[], &[], "CreateBucket"),
    ("DELETE", &[], &[], "DeleteBucket"),
];

const OBJECT_CALLS: &[Call] = &[
    ("GET", &[], READ, "GetObject"),
    ("HEAD", &[], READ, "GetObject"),
    ("GET", &["versionId"], READ, "GetObjectVersion"),
    ("HEAD", &["versionId"], READ, "GetObjectVersion"),
    ("PUT", &[], &[], "PutObject"),
    ("DELETE", &[], &[], "DeleteObject"),
    ("DELETE", &["versionId"], &[], "DeleteObjectVersion"),
    ("POST", &["uploads"], &[], "PutObject"),
    ("PUT", &["uploadId", "partNumber"], &[], "PutObject"),
    ("POST", &["uploadId"], &[], "PutObject"),
    ("DELETE", &["uploadId"], &[], "AbortMultipartUpload"),
    ("GET", &["uploadId"], &["max-parts", "part-number-marker"], "ListMultipartUploadParts"),
    ("GET", &["acl"], &[], "GetObjectAcl"),
    ("PUT", &["acl"], &[], "PutObjectAcl"),
    ("GET", &["tagging"], &[], "GetObjectTagging"),
    ("PUT", &["tagging"], &[], "PutObjectTagging"),
    ("DELETE", &["tagging"], &[], "DeleteObjectTagging"),
];

const LIST_BUCKETS: Names = &["bucket-region", "continuation-token", "max-buckets", "prefix"];
const LIST: Names = &[
    "continuation-token",
    "delimiter",
    "encoding-type",
    "fetch-owner",
    "key-marker",
    "list-type",
    "marker",
    "max-keys",
    "max-uploads",
    "prefix",
    "start-after",
    "upload-id-marker",
    "version-id-marker",
];
const READ: Names = &[
    "partNumber",
    "response-cache-control",
    "response-content-disposition",
    "response-content-encoding",
    "response-content-language",
    "response-content-type",
    "response-expires",
];
/// Parameters that SDKs add to any call.
const NEUTRAL: Names = &[
    "X-Amz-Algorithm",
    "X-Amz-Content-Sha256",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Security-Token",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
    "X-Amz-Checksum-Mode",
    "x-amz-checksum-crc32",
    "x-amz-checksum-mode",
    "x-amz-sdk-checksum-algorithm",
    "x-id",
];

/// The start of a header's name, and the further action that the header needs on a bucket.
const BUCKET_HEADERS: &[(&str, &str)] = &[
    ("x-amz-acl", "PutBucketAcl"),
    ("x-amz-grant-", "PutBucketAcl"),
    ("x-amz-bucket-object-lock-enabled", "PutBucketObjectLockConfiguration"),
    ("x-amz-bucket-object-lock-enabled", "PutBucketVersioning"),
    ("x-amz-object-ownership", "PutBucketOwnershipControls"),
];
/// The same for an object.
const OBJECT_HEADERS: &[(&str, &str)] = &[
    ("x-amz-acl", "PutObjectAcl"),
    ("x-amz-grant-", "PutObjectAcl"),
    ("x-amz-tagging", "PutObjectTagging"),
    ("x-amz-object-lock-legal-hold", "PutObjectLegalHold"),
    ("x-amz-object-lock-mode", "PutObjectRetention"),
    ("x-amz-object-lock-retain-until-date", "PutObjectRetention"),
    ("x-amz-bypass-governance-retention", "BypassGovernanceRetention"),
];
/// The starts of header names with which some stores act on other keys than the request's.
const REFUSED_HEADERS: Names =
    &["x-amz-meta-snowball-", "x-amz-rename-", "x-minio-", "x_amz", "x-amz_", "x-amz-copy_"];
/// Headers that become the condition key `s3:NAME`.
const CONDITION_HEADERS: Names = &[
    "x-amz-acl",
    "x-amz-content-sha256",
    "x-amz-copy-source",
    "x-amz-grant-full-control",
    "x-amz-grant-read",
    "x-amz-grant-read-acp",
    "x-amz-grant-write",
    "x-amz-grant-write-acp",
    "x-amz-metadata-directive",
    "x-amz-object-ownership",
    "x-amz-server-side-encryption",
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-customer-algorithm",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
    "if-match",
    "if-none-match",
];
/// The prefixes of S3's condition keys that the rules cannot determine. A `Deny` on one applies.
pub const UNKNOWN_KEYS: &[&str] = &[
    "s3:BucketTag/",
    "s3:ExistingObjectTag/",
    "s3:LocationConstraint",
    "s3:object-lock-",
    "s3:ObjectCreationOperation",
    "s3:RequestObjectTag",
    "s3:ResourceAccount",
    "s3:signatureAge",
    "s3:TlsVersion",
];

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

pub(super) fn actions() -> impl Iterator<Item = String> {
    let calls = [SERVICE_CALLS, BUCKET_CALLS, OBJECT_CALLS].into_iter().flatten();
    calls.map(|(.., action)| format!("s3:{action}"))
}

pub(super) fn route(
    hosts: &[S3Host],
    request: &ProxiedRequest,
    path: &str,
    query: &str,
) -> Result<Vec<Permission>, Refusal> {
    let has_header = |start: &str| request.headers.iter().any(|(name, _)| name.starts_with(start));
    if let Some(start) = REFUSED_HEADERS.iter().find(|start| has_header(start)) {
        return Err(Refusal::Header(format!("{start}*"), "is not allowed"));
    }
    let target = match hosted_bucket(hosts, request.header("host")?.unwrap_or_default())? {
        Some(bucket) => Target::parse(&format!("{bucket}/{path}"))?,
        None => Target::parse(path)?,
    };
    let (calls, headers, resource) = match target {
        Target::Service => (SERVICE_CALLS, &[] as &[_], "arn:aws:s3:::*".to_owned()),
        Target::Bucket(arn) => (BUCKET_CALLS, BUCKET_HEADERS, arn),
        Target::Object(arn) => (OBJECT_CALLS, OBJECT_HEADERS, arn),
    };
    let query = Query::parse(query)?;
    let mut actions = vec![find_action(calls, &request.method, &query)?];
    actions.extend(headers.iter().filter(|(start, _)| has_header(start)).map(|(_, more)| *more));
    actions.dedup();

    let mut context = query_keys(&query)?;
    for name in CONDITION_HEADERS {
        request.copy_headers(&[(name, &format!("s3:{name}"))], &mut context)?;
    }
    let mut source = request.header("x-amz-copy-source")?.map(copy_source).transpose()?;
    let kind = query.get("X-Amz-Signature").map_or("REST-HEADER", |_| "REST-QUERY-STRING");
    for context in source.iter_mut().map(|source| &mut source.context).chain([&mut context]) {
        context
            .extend([entry("s3:authType", kind), entry("s3:signatureversion", "AWS4-HMAC-SHA256")]);
    }
    let permission = |action| Permission {
        action: format!("s3:{action}"),
        resource: resource.clone(),
        context: context.clone(),
    };
    Ok(actions.into_iter().map(permission).chain(source).flat_map(with_slashless_key).collect())
}

/// Stores on a file system read `key/` as `key`, so the request needs the permission on both.
fn with_slashless_key(permission: Permission) -> impl Iterator<Item = Permission> {
    let slashless = permission.resource.strip_suffix('/').map(str::to_owned);
    let second = slashless.map(|resource| Permission { resource, ..permission.clone() });
    [permission].into_iter().chain(second)
}

/// Returns the bucket in a virtual host's name, or `None` for a path-style host.
fn hosted_bucket<'a>(hosts: &[S3Host], host: &'a str) -> Result<Option<&'a str>, Refusal> {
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

/// The target of a call, with its ARN.
enum Target {
    Service,
    Bucket(String),
    Object(String),
}

impl Target {
    /// Parses an escaped `BUCKET/KEY`.
    fn parse(path: &str) -> Result<Self, Refusal> {
        // Some stores read a plus in a key as a space.
        if path.contains('+') {
            return Err(Refusal::Ambiguous("an unescaped plus"));
        }
        let path = uri::decode_path(path)?;
        match path.split_once('/').unwrap_or((&path, "")) {
            ("", _) => Ok(Self::Service),
            (bucket, _) if !is_dns_name(bucket) => {
                Err(Refusal::Ambiguous("an invalid bucket name"))
            }
            (bucket, "") => Ok(Self::Bucket(format!("arn:aws:s3:::{bucket}"))),
            (_, key) => {
                within("key", key, KEY_BYTES_MAX)?;
                Ok(Self::Object(format!("arn:aws:s3:::{path}")))
            }
        }
    }
}

fn find_action(calls: &[Call], method: &str, query: &Query) -> Result<&'static str, Refusal> {
    if method == "POST" && query.get("delete").is_some() {
        return Err(Refusal::MultiObjectDelete);
    }
    // A store may ignore an empty id: aborting an upload would then delete the object.
    if ["uploadId", "versionId", "partNumber"].iter().any(|name| query.get(name) == Some("")) {
        return Err(Refusal::Ambiguous("an empty id"));
    }
    let matches = |(known, required, optional, _): &&Call| {
        let is_listed =
            |name| [*required, *optional, NEUTRAL].iter().any(|all| all.contains(&name));
        *known == method
            && required.iter().all(|name| query.get(name).is_some())
            && query.names().all(is_listed)
    };
    calls.iter().find(matches).map(|(.., action)| *action).ok_or(Refusal::NoRoute)
}

fn query_keys(query: &Query) -> Result<Context, Refusal> {
    uri::check_segments(query.get("prefix").unwrap_or_default())?;
    let key = |name| Some(entry(format!("s3:{name}"), query.get(name)?));
    Ok(["prefix", "delimiter", "max-keys", "versionId"].into_iter().filter_map(key).collect())
}

/// Returns the permission to read the source of a copy.
fn copy_source(header: &str) -> Result<Permission, Refusal> {
    let source = format!("/{}", header.strip_prefix('/').unwrap_or(header));
    let (path, query) = uri::split(&source)?;
    let query = Query::parse(query)?;
    // Envoy joins repeated headers with a comma.
    let is_plain = !header.contains(',') && query.names().all(|name| name == "versionId");
    let (Target::Object(resource), true) = (Target::parse(path)?, is_plain) else {
        let problem = "must be an escaped `BUCKET/KEY`, with an optional `versionId`";
        return Err(Refusal::Header("x-amz-copy-source".to_owned(), problem));
    };
    let action = format!("s3:{}", find_action(OBJECT_CALLS, "GET", &query)?);
    Ok(Permission { action, resource, context: query_keys(&query)? })
}
