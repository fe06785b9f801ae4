//! The ways in which stores differ from AWS, and could act on an object that Writ has not checked.
//!
//! **Invariants.** An unknown store has the habits of all known ones. `test_s3_objects.py` finds
//! the habits of the real stores.

use serde::{Deserialize, Serialize};

use super::{
    Call,
    operations::Row,
    target::{self, FinalSlash},
    values::Values,
};
use crate::{
    Permission,
    proxy::{Refusal, Refusal::Ambiguous, uri},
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
    let is_read = call.row.is_download() && !call.parameters.has("versionId");
    let is_exact = kind == StoreKind::Seaweedfs && (is_read || creates_folder(call));
    if is_exact { FinalSlash::Kept } else { kind.final_slash() }
}

/// Returns true if the store keeps files of its own under this segment of a key.
pub(super) fn is_internal(kind: StoreKind, segment: &str) -> bool {
    (kind.keeps_files() && (segment == UPLOADS || segment.ends_with(VERSIONS)))
        || (matches!(kind, StoreKind::Other | StoreKind::Minio) && segment.ends_with(FOLDER))
}

/// Returns the operation that an unknown store runs if it lacks this call's own. With the store's
/// key, the node itself answers the calls about ACLs.
pub(super) fn fallback(store: Option<StoreKind>, call: &Call<'_>) -> Option<&'static Row> {
    let is_unknown =
        store.is_none_or(|it| it == StoreKind::Other && call.row.subresource() != "acl");
    call.row.fallback(call.target.level()).filter(|_| is_unknown)
}

/// Refuses a prefix that the store would resolve to another one.
pub(super) fn check_prefix(kind: StoreKind, call: &Call<'_>) -> Result<(), Refusal> {
    // The last segment of a prefix is only the start of a name, such as that of a dot file.
    let prefix = call.parameters.get("prefix").unwrap_or_default();
    let folder = prefix.strip_suffix('.').filter(|rest| rest.is_empty() || rest.ends_with('/'));
    target::check_key(folder.unwrap_or(prefix), kind)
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
    let prefix = call.parameters.get("prefix").unwrap_or_default().to_owned();
    if prefix.split('/').rev().skip(1).any(|folder| is_internal(kind, folder)) {
        return Err(INTERNAL);
    }
    for name in MARKERS.into_iter().chain(token) {
        match call.parameters.get(name).filter(|_| !call.target.bucket.is_empty()) {
            None => {}
            Some(marker) if marker.starts_with(&prefix) => uri::check_segments(marker)?,
            // Every key with the prefix comes after this marker.
            Some(marker) if *marker < *prefix => call.parameters.0.retain(|it| it.name != name),
            Some(_) => return Err(Ambiguous("a marker after the end of its prefix")),
        }
    }
    Ok(())
}

/// Returns the other prefixes under which a store of files may list names for this call.
pub(super) fn other_prefixes(store: Option<StoreKind>, parameters: &Values) -> Vec<&str> {
    let prefix = parameters.get("prefix").unwrap_or_default();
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
            let markers =
                MARKERS.into_iter().chain([TOKEN]).filter_map(|name| parameters.get(name));
            let leaves = |it: &&str| !it.starts_with(prefix) || uri::check_segments(it).is_err();
            let outside = markers.filter(leaves).any(|marker| marker.contains('/'));
            Vec::from_iter(outside.then_some(""))
        }
    }
}

/// SeaweedFS deletes a bucket with its objects. The node asks whether there are any only with the
/// store's key, and only before `DeleteBucket` itself.
pub(super) fn emptied(
    store: Option<StoreKind>,
    row: &Row,
    permissions: &[Permission],
) -> Option<String> {
    let is_guarded = store.is_some() && row.action == "DeleteBucket";
    let deletion = permissions.iter().find(|it| !is_guarded && it.action == "s3:DeleteBucket");
    deletion.map(|Permission { resource, .. }| format!("{resource}/"))
}

fn creates_folder(call: &Call<'_>) -> bool {
    call.row.name() == "PutObject" && call.length().is_none_or(|bytes| bytes <= FOLDER_BYTES_MAX)
}
