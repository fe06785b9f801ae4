//! Reads of the audit trail: CloudTrail's calls, and the S3 calls that fetch its files.
//!
//! **Invariants.** A caller reads only its own account's trail, and needs the permission that AWS
//! asks for. Reads are recorded too. Concurrent reads of files have a limit.

use std::{fs, io, path::Path};

use aws_api::{
    ApiError,
    audit::trail::{self, Call as Read, Object, Trail},
};
use serde_json::Value;
use tokio::sync::Semaphore;

use super::{
    Call, Error,
    call::{Operation, Permission},
};
use crate::{
    audit::{
        Audit,
        files::{Files, Listed, look, unpack},
        lookup::lookup_events,
        trail::fingerprint,
    },
    engine::handle::Stopping,
};

/// The most calls that read files at a time.
static READING: Semaphore = Semaphore::const_new(2);

/// The result of a read.
pub(crate) enum Content {
    Json(Value),
    Xml(String),
    File { object: Object, body: Vec<u8>, signature: Option<String> },
}

pub(crate) async fn read(call: Call, read: &Read) -> Result<Content, Error> {
    let audit = call.guard.audit.as_deref();
    let audit = audit.ok_or_else(|| ApiError::unknown_operation("Calls are not recorded"))?;
    let ((service, name), (action, resource)) = (read.action(), read.permission());
    let operation =
        Operation::new(service, name, Permission::Resource(action, resource), read.parameters());
    // An operator must be able to copy the trail off a full disk.
    call.read(Operation { needs_record: false, ..operation }, content(&call, audit, read)).await
}

/// Answers the JSON request of `LookupEvents`.
pub(crate) async fn lookup(call: Call, request: &Value) -> Result<Value, Error> {
    let lookup = trail::Lookup::parse(request.to_string().as_bytes())?;
    match read(call, &Read::LookupEvents(lookup)).await? {
        Content::Json(page) => Ok(page),
        Content::Xml(_) | Content::File { .. } => Err(Error::internal("a lookup returns JSON")),
    }
}

async fn content(call: &Call, audit: &Audit, read: &Read) -> Result<Content, Error> {
    let (cluster, (caller, context)) = (&*call.guard.cluster, call.caller()?);
    let account = caller.account.to_string();
    let (bucket, name) = (audit.names.bucket(&account), audit.names.trail());
    let region = audit.names.region.as_str();
    let trail = Trail { name: &name, account: &account, region, bucket: &bucket };
    match read {
        Read::DescribeTrails => return Ok(Content::Json(trail::describe(trail))),
        Read::ListPublicKeys => {
            let key = &audit.read_public_key().await.map_err(|error| {
                tracing::warn!(%error, "cannot save the audit trail's new signing key");
                Error::unavailable("this node has no signing key yet, and cannot save a new one")
            })?;
            return Ok(Content::Json(trail::public_keys(key, &fingerprint(key))));
        }
        Read::GetBucketLocation { bucket: asked }
        | Read::ListObjects { bucket: asked, .. }
        | Read::HeadObject { bucket: asked, .. }
        | Read::GetObject { bucket: asked, .. }
            if *asked != bucket =>
        {
            return Err(ApiError::no_such_bucket("The account has no such bucket here").into());
        }
        Read::GetBucketLocation { .. } if cluster.shares_s3_keys() => {
            return Ok(Content::Xml(trail::reserved_location()));
        }
        Read::GetBucketLocation { .. } => return Ok(Content::Xml(trail::LOCATION.into())),
        Read::LookupEvents(lookup) => {
            let page = lookup_events(cluster, audit, caller.account, lookup).await?;
            return Ok(Content::Json(page));
        }
        Read::ListObjects { .. } | Read::HeadObject { .. } | Read::GetObject { .. } => {}
    }
    if cluster.shares_s3_keys() && context.region != trail::RESERVED_REGION {
        return Err(Error::denied(format!(
            "Sign this request for the region {}: replicas hold s3 keys for other regions",
            trail::RESERVED_REGION
        )));
    }
    let turn = READING.acquire().await.expect("nobody closes it");
    let (directory, read) = (audit.directory.clone(), read.clone());
    let content = tokio::task::spawn_blocking(move || {
        // The thread keeps the permit even if the client disconnects.
        let _turn = turn;
        from_files(&directory, &account, &read)
    });
    Ok(content.await.map_err(|_| Stopping)??)
}

fn from_files(directory: &Path, account: &str, read: &Read) -> Result<Content, ApiError> {
    let unreadable = |error: io::Error| {
        tracing::warn!(%error, "the audit trail cannot be read");
        ApiError::service_unavailable("the trail cannot be read")
    };
    match read {
        Read::HeadObject { bucket: _, key } | Read::GetObject { bucket: _, key } => {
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
            // A changed file may be no archive. The client's validation reports that.
            let signature = unpack(&body, 0).ok().and_then(|(_, signature)| signature);
            Ok(Content::File { object: object(file), body, signature })
        }
        Read::ListObjects { bucket, prefix, marker, delimiter, max } => {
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
            Ok(Content::Xml(trail::listing(bucket, &found, &prefixes, is_truncated)))
        }
        Read::LookupEvents(_)
        | Read::DescribeTrails
        | Read::ListPublicKeys
        | Read::GetBucketLocation { .. } => Err(ApiError::unknown_operation("no file tells")),
    }
}

fn object(Listed { key, bytes, written }: Listed) -> Object {
    Object { key, bytes, written }
}
