//! The built-in rules for S3's common bucket and object calls.
//!
//! **Invariants.** A query parameter can turn one S3 call into another, so a call matches only if
//! its rule lists every parameter. A header that a presigned URL carries in its query counts as
//! that header. A store without versions ignores a version id. A proxy can block one in the query,
//! so only an id in a header or in the body also needs the action on the current object.

mod delete;
mod target;

pub use self::target::{InvalidHost, S3Host};
use self::target::{Target, hosted_bucket};
use super::{
    ProxiedRequest, Refusal, Routed, normal_name,
    uri::{self, Query},
};
use crate::{Context, Permission, entry};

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
    ("GET", &["attributes"], &[], "GetObject"),
    ("GET", &["attributes", "versionId"], &[], "GetObjectVersion"),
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
const REFUSED_HEADERS: Names = &["x-amz-meta-snowball-", "x-amz-rename-", "x-minio-"];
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
    "s3:TlsVersion",
];
/// The prefixes of the condition keys that only the first call of a multipart upload carries.
pub const UPLOAD_KEYS: &[&str] = &[
    "s3:x-amz-acl",
    "s3:x-amz-grant-",
    "s3:x-amz-server-side-encryption",
    "s3:x-amz-storage-class",
];

pub(super) fn actions() -> impl Iterator<Item = String> {
    let calls = [SERVICE_CALLS, BUCKET_CALLS, OBJECT_CALLS].into_iter().flatten();
    calls.map(|(.., action)| format!("s3:{action}"))
}

pub(super) fn deletes_several(request: &ProxiedRequest) -> bool {
    let query = uri::split(&request.uri).and_then(|(_, query)| Query::parse(query));
    request.method == "POST" && query.is_ok_and(|query| query.get("delete").is_some())
}

pub(super) fn route(
    hosts: &[S3Host],
    request: &ProxiedRequest,
    path: &str,
    query: &str,
) -> Result<Routed, Refusal> {
    let mut query = Query::parse(query)?;
    let request = &with_query_headers(request, &mut query)?;
    request.headers.iter().try_for_each(|(name, _)| check_header(name))?;
    let target = match hosted_bucket(hosts, request.header("host")?.unwrap_or_default())? {
        Some(bucket) => Target::of_path(&format!("{bucket}/{path}"))?,
        None => Target::of_path(path)?,
    };
    let mut permissions = match &target {
        Target::Bucket(bucket) if deletes_several(request) => deletions(bucket, request, &query)?,
        Target::Service | Target::Bucket(_) | Target::Object(_) => {
            let actions = needed_actions(&target, request, &query)?;
            permissions(&actions, &target, &query_keys(&query)?)
        }
    };
    let mut headers = Context::new();
    for name in CONDITION_HEADERS {
        request.copy_headers(&[(name, &format!("s3:{name}"))], &mut headers)?;
    }
    permissions.iter_mut().for_each(|one| one.context.extend(headers.clone()));
    if let Some(source) = request.header("x-amz-copy-source")? {
        permissions.extend(copy_source(source)?);
    }
    let kind = query.get("X-Amz-Signature").map_or("REST-HEADER", |_| "REST-QUERY-STRING");
    let signature = [entry("s3:authType", kind), entry("s3:signatureversion", "AWS4-HMAC-SHA256")];
    permissions.iter_mut().for_each(|one| one.context.extend(signature.clone()));
    let continues_upload =
        query.get("uploadId").is_some() && matches!(request.method.as_str(), "PUT" | "POST");
    Ok(Routed { permissions, continues_upload, ..Routed::default() })
}

/// Moves the headers that a presigned URL carries in its query to the request's headers.
fn with_query_headers(
    request: &ProxiedRequest,
    query: &mut Query,
) -> Result<ProxiedRequest, Refusal> {
    let is_presigned = query.get("X-Amz-Signature").is_some();
    // A name with an escape stays in the query, where no rule lists it. So does a copy source: a
    // store that ignores it would take the body, which a policy for copies does not allow.
    let is_header = |name: &str| {
        is_presigned
            && name.to_ascii_lowercase().starts_with("x-amz-")
            && !name.to_ascii_lowercase().starts_with("x-amz-copy")
            && !NEUTRAL.iter().any(|neutral| neutral.eq_ignore_ascii_case(name))
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
    };
    let mut headers = request.headers.clone();
    for (name, value) in query.extract(is_header) {
        let name = name.to_ascii_lowercase();
        if headers.iter().any(|(other, _)| *other == name) {
            return Err(Refusal::Header(name, "is repeated"));
        }
        headers.push((name, value));
    }
    let (method, uri, body) = (request.method.clone(), request.uri.clone(), request.body.clone());
    Ok(ProxiedRequest { method, uri, headers, body, body_sha256: None, ..*request })
}

fn check_header(name: &str) -> Result<(), Refusal> {
    let normal = normal_name(name);
    if let Some(start) = REFUSED_HEADERS.iter().find(|start| normal.starts_with(*start)) {
        return Err(Refusal::Header(format!("{start}*"), "is not allowed"));
    }
    // A store may read `x-amz-grant_read` as the header that needs a permission.
    if normal != name && normal.starts_with("x-amz") && !name.starts_with("x-amz-meta-") {
        return Err(Refusal::Header(normal, "has another spelling"));
    }
    Ok(())
}

/// Returns the call's own action, and the further actions that its headers need.
fn needed_actions(
    target: &Target,
    request: &ProxiedRequest,
    query: &Query,
) -> Result<Vec<&'static str>, Refusal> {
    let (calls, headers) = match target {
        Target::Service => (SERVICE_CALLS, &[] as &[_]),
        Target::Bucket(_) => (BUCKET_CALLS, BUCKET_HEADERS),
        Target::Object(_) => (OBJECT_CALLS, OBJECT_HEADERS),
    };
    let action = find_action(calls, &request.method, query)?;
    let mut actions = vec![action];
    if query.get("attributes").is_some() {
        let is_versioned = query.get("versionId").is_some();
        actions.push(if is_versioned {
            "GetObjectVersionAttributes"
        } else {
            "GetObjectAttributes"
        });
    }
    // A new bucket is private anyway.
    let is_default = action == "CreateBucket" && request.header("x-amz-acl")? == Some("private");
    actions.extend(header_actions(headers, request, |start| !(is_default && start == "x-amz-acl")));
    actions.dedup();
    Ok(actions)
}

fn header_actions(
    table: &[(&str, &'static str)],
    request: &ProxiedRequest,
    counts: impl Fn(&str) -> bool,
) -> Vec<&'static str> {
    let has = |start: &str| request.headers.iter().any(|(name, _)| name.starts_with(start));
    table.iter().filter(|(start, _)| has(start) && counts(start)).map(|(_, more)| *more).collect()
}

fn permissions(actions: &[&str], target: &Target, context: &Context) -> Vec<Permission> {
    let on_each = |action: &&str| {
        let action = format!("s3:{action}");
        let on = move |resource| Permission {
            action: action.clone(),
            resource,
            context: context.clone(),
        };
        target.arns().into_iter().map(on)
    };
    actions.iter().flat_map(on_each).collect()
}

/// Returns the permissions of `DeleteObjects`: those of one `DeleteObject` for each key.
fn deletions(
    bucket: &str,
    request: &ProxiedRequest,
    query: &Query,
) -> Result<Vec<Permission>, Refusal> {
    find_action(&[("POST", &["delete"], &[], "")], &request.method, query)?;
    let body = request.body.as_deref().filter(|body| !body.is_empty());
    let objects = delete::parse(body.ok_or(Refusal::MultiObjectDelete)?)?;
    let (more, mut all) = (header_actions(OBJECT_HEADERS, request, |_| true), Vec::new());
    for delete::Object { key, version } in objects {
        let mut actions = [&["DeleteObject"], &more[..]].concat();
        actions.extend(version.is_some().then_some("DeleteObjectVersion"));
        let context = Vec::from_iter(version.map(|id| entry("s3:versionId", id)));
        let target = Target::of_decoded(&format!("{bucket}/{key}"))?;
        all.extend(permissions(&actions, &target, &context));
    }
    Ok(all)
}

fn find_action(calls: &[Call], method: &str, query: &Query) -> Result<&'static str, Refusal> {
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
    // The last segment of a prefix is only the start of a name, such as that of a dot file.
    let prefix = query.get("prefix").unwrap_or_default();
    let directory = prefix.strip_suffix('.').filter(|rest| rest.is_empty() || rest.ends_with('/'));
    uri::check_segments(directory.unwrap_or(prefix))?;
    let key = |name| Some(entry(format!("s3:{name}"), query.get(name)?));
    Ok(["prefix", "delimiter", "max-keys", "versionId"].into_iter().filter_map(key).collect())
}

/// Returns the permissions to read the source of a copy.
fn copy_source(header: &str) -> Result<Vec<Permission>, Refusal> {
    let source = format!("/{}", header.strip_prefix('/').unwrap_or(header));
    let (path, query) = uri::split(&source)?;
    let query = Query::parse(query)?;
    let is_plain = query.names().all(|name| name == "versionId");
    let (target @ Target::Object(_), true) = (Target::of_header(path)?, is_plain) else {
        let problem = "must be an escaped `BUCKET/KEY`, with an optional `versionId`";
        return Err(Refusal::Header("x-amz-copy-source".to_owned(), problem));
    };
    let mut actions = vec!["GetObject", find_action(OBJECT_CALLS, "GET", &query)?];
    actions.dedup();
    Ok(permissions(&actions, &target, &query_keys(&query)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_catalog_has_every_action_and_header_key() {
        let catalog = policy::catalog::Catalog::built_in();
        let further = BUCKET_HEADERS.iter().chain(OBJECT_HEADERS).map(|(_, action)| *action);
        let further = further.chain(["GetObjectAttributes", "GetObjectVersionAttributes"]);
        for action in actions().chain(further.map(|action| format!("s3:{action}"))) {
            assert!(catalog.action(&action).is_some(), "{action}");
        }
        let keys: Vec<_> = catalog.service("s3").unwrap().condition_keys().collect();
        for header in CONDITION_HEADERS {
            assert!(keys.iter().any(|key| key.name == format!("s3:{header}")), "{header}");
        }
    }
}
