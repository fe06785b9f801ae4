//! The ways in which stores differ from AWS, and could act on an object that Writ has not checked.
//!
//! **Invariants.** An unknown store has the habits of all known ones. `test_s3_objects.py` finds
//! the habits of the real stores.

use serde::{Deserialize, Serialize};

use super::{Call, S3Refusal, StoreRequest, headers::COPY_SOURCE, target::FinalSlash};
use crate::{
    Permission,
    proxy::{
        Refusal,
        Refusal::Ambiguous,
        uri::{self, Query},
    },
};

/// SeaweedFS keeps the versions of `KEY` in the folder `KEY.versions`.
pub(super) const VERSIONS: &str = ".versions";
/// SeaweedFS keeps the parts of a bucket's uploads in this folder.
const UPLOADS: &str = ".uploads";
/// MinIO keeps `KEY/` as `KEY__XLDIR__`.
const FOLDER: &str = "__XLDIR__";
pub(super) const INTERNAL: Refusal = Ambiguous("a name that the store keeps for its own files");
/// SeaweedFS takes a longer body under `KEY/` for a file inside that folder.
const FOLDER_BYTES_MAX: u64 = 1024;
/// SeaweedFS hashes this much of a body, if the signature is for another service than `s3`.
const HASHED_BYTES_MAX: u64 = 10 << 20;
const MARKERS: [&str; 3] = ["marker", "start-after", "key-marker"];
const TOKEN: &str = "continuation-token";

/// The product behind the gateway. It selects the keys and ids that have a second reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum StoreKind {
    /// An unknown store, which may have the habits of all others.
    #[default]
    Other,
    /// `MinIO`.
    Minio,
    /// Garage.
    Garage,
    /// `SeaweedFS`.
    Seaweedfs,
    /// A store that keeps keys verbatim and never ignores a version id, as AWS does.
    Exact,
}

impl StoreKind {
    /// Returns true if a key is the path of a file.
    pub(super) fn keeps_files(self) -> bool {
        matches!(self, Self::Other | Self::Seaweedfs)
    }

    /// Returns true if a request for a version may act on the current object.
    pub(super) fn may_ignore_versions(self) -> bool {
        matches!(self, Self::Other | Self::Garage | Self::Seaweedfs)
    }

    /// Returns the store's reading of `KEY/` in most calls.
    pub(super) fn final_slash(self) -> FinalSlash {
        if self.keeps_files() { FinalSlash::Dropped } else { FinalSlash::Kept }
    }
}

/// Returns the store's reading of `KEY/` in the target of this call.
pub(super) fn final_slash(kind: StoreKind, call: &Call<'_>) -> FinalSlash {
    let is_read = call.row.is_download() && call.query.get("versionId").is_none();
    let is_exact = kind == StoreKind::Seaweedfs && (is_read || creates_folder(call));
    if is_exact { FinalSlash::Kept } else { kind.final_slash() }
}

/// Returns true if the store keeps files of its own under this segment of a key.
pub(super) fn is_internal(kind: StoreKind, segment: &str) -> bool {
    (kind.keeps_files() && (segment == UPLOADS || segment.ends_with(VERSIONS)))
        || (matches!(kind, StoreKind::Other | StoreKind::Minio) && segment.ends_with(FOLDER))
}

/// Keeps a store of files inside the key or the prefix of a call.
pub(super) fn confine(kind: StoreKind, call: &mut Call<'_>) -> Result<(), Refusal> {
    if !kind.keeps_files() {
        return Ok(());
    }
    if call.row.action == "PutObject" && call.target.key.ends_with('/') && !creates_folder(call) {
        return Err(Ambiguous("a final slash, under which the store keeps no content"));
    }
    // SeaweedFS lists the folder of a marker, even outside the prefix. Its tokens are markers too.
    let token = (kind == StoreKind::Seaweedfs).then_some(TOKEN);
    let prefix = call.query.get("prefix").unwrap_or_default().to_owned();
    if prefix.split('/').rev().skip(1).any(|folder| is_internal(kind, folder)) {
        return Err(INTERNAL);
    }
    for name in MARKERS.into_iter().chain(token) {
        match call.query.get(name).filter(|_| !call.target.bucket.is_empty()) {
            None => {}
            Some(marker) if marker.starts_with(&prefix) => uri::check_segments(marker)?,
            // Every key with the prefix comes after this marker.
            Some(marker) if *marker < *prefix => drop(call.query.extract(|own| own == name)),
            Some(_) => return Err(Ambiguous("a marker after the end of its prefix")),
        }
    }
    Ok(())
}

/// Returns the other prefixes under which a store of files may list names for this call.
pub(super) fn other_prefixes(store: Option<StoreKind>, query: &Query) -> Vec<&str> {
    let prefix = query.get("prefix").unwrap_or_default();
    match store {
        // The folder `KEY.versions` has the prefix `KEY.v`, and the store lists it as `KEY`.
        Some(kind) if kind.keeps_files() => {
            let starts = (1..=VERSIONS.len()).filter_map(|length| VERSIONS.get(..length));
            let keys = starts.filter_map(|start| prefix.strip_suffix(start));
            keys.filter(|key| !key.is_empty() && !key.ends_with('/')).collect()
        }
        Some(_) => Vec::new(),
        // The store gets the client's own marker, and may list the marker's folder.
        None => {
            let markers = MARKERS.into_iter().chain([TOKEN]).filter_map(|name| query.get(name));
            let leaves = |it: &&str| !it.starts_with(prefix) || uri::check_segments(it).is_err();
            let outside = markers.filter(leaves).any(|marker| marker.contains('/'));
            Vec::from_iter(outside.then_some(""))
        }
    }
}

/// SeaweedFS deletes a bucket with its objects. Without the store's key, the node cannot ask
/// whether there are any.
pub(super) fn emptied(store: Option<StoreKind>, permissions: &[Permission]) -> Option<String> {
    let deletion = permissions.iter().find(|it| store.is_none() && it.action == "s3:DeleteBucket");
    deletion.map(|Permission { resource, .. }| format!("{resource}/"))
}

/// Makes SeaweedFS compare an upload with its signed hash, which it ignores for the service `s3`.
pub(super) fn verify_body(
    kind: StoreKind,
    call: &Call<'_>,
    request: StoreRequest,
) -> Result<StoreRequest, S3Refusal> {
    let is_unverified = kind == StoreKind::Seaweedfs
        && matches!(call.row.method, "PUT" | "POST")
        && call.request.body_sha256.is_none()
        && request.has_hash()
        && !call.headers.has("content-md5");
    if !is_unverified {
        return Ok(request);
    }
    // For a longer body of unknown length, the store finds that the signature does not match.
    if length(call).is_some_and(|bytes| bytes > HASHED_BYTES_MAX) {
        return Err(S3Refusal::UnverifiedBody);
    }
    Ok(request.hashed_by_store())
}

fn creates_folder(call: &Call<'_>) -> bool {
    (call.row.method, call.row.required.len()) == ("PUT", 0)
        && !call.headers.has(COPY_SOURCE)
        && length(call).is_none_or(|bytes| bytes <= FOLDER_BYTES_MAX)
}

/// Returns the length of the body, if the call states one. An unreadable length is the greatest.
fn length(call: &Call<'_>) -> Option<u64> {
    let stated = call.headers.get("content-length").transpose()?;
    Some(stated.ok().and_then(|it| it.parse().ok()).unwrap_or(u64::MAX))
}
