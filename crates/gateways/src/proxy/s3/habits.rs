//! The ways in which stores differ from AWS, and could act on an object that Writ has not checked.
//!
//! **Invariants.** An unknown store has the habits of all known ones. `test_s3_objects.py` finds
//! the habits of the real stores.

use serde::{Deserialize, Serialize};

use super::{
    Call, StoreRequest,
    answers::{done, no_bucket},
    delete,
    headers::COPY_SOURCE,
    target::FinalSlash,
};
use crate::proxy::{Refusal, Refusal::Ambiguous, Reply, S3, uri};

/// SeaweedFS keeps the versions of `KEY` in the folder `KEY.versions`.
pub(super) const VERSIONS: &str = ".versions";
/// SeaweedFS keeps the parts of a bucket's uploads in this folder.
const UPLOADS: &str = ".uploads";
/// MinIO keeps `KEY/` as `KEY__XLDIR__`.
const FOLDER: &str = "__XLDIR__";
pub(super) const INTERNAL: Refusal = Ambiguous("a name that the store keeps for its own files");
/// SeaweedFS takes a longer body under `KEY/` for a file inside that folder.
const FOLDER_BYTES_MAX: u64 = 1024;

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
    let token = (kind == StoreKind::Seaweedfs).then_some("continuation-token");
    let prefix = call.query.get("prefix").unwrap_or_default().to_owned();
    if prefix.split('/').rev().skip(1).any(|folder| is_internal(kind, folder)) {
        return Err(INTERNAL);
    }
    for name in ["marker", "start-after", "key-marker"].into_iter().chain(token) {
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

/// A request of the node's own, whose result can stop a client's call.
#[derive(Clone, PartialEq, Eq)]
pub struct Guard {
    probe: StoreRequest,
    stops_at: Symptom,
    answer: Reply,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Symptom {
    NotFound,
    NotFoundWithoutCode,
    ListsKey,
    /// The probe is the client's call in another spelling, so its success is the answer.
    Done,
}

impl Guard {
    /// Returns the request to send.
    pub fn probe(&self) -> &StoreRequest {
        &self.probe
    }

    /// Returns the answer for the client, if the store's reply to the probe stops the call.
    pub fn answer(self, status: u16, body: &[u8]) -> Option<Reply> {
        let stops = match self.stops_at {
            Symptom::NotFound => status == 404,
            Symptom::NotFoundWithoutCode => status == 404 && body.is_empty(),
            Symptom::ListsKey => status == 200 && String::from_utf8_lossy(body).contains("<Key>"),
            Symptom::Done => {
                let body = String::from_utf8_lossy(body).into_owned();
                return (status == 200).then_some(Reply { body, ..self.answer });
            }
        };
        stops.then_some(self.answer)
    }
}

pub(super) fn guard(
    kind: StoreKind,
    Call { request, row, target, .. }: &Call<'_>,
) -> Option<Guard> {
    let guard = |method, query: &str, stops_at, answer| {
        let probe = StoreRequest::own(method, format!("/{}", target.bucket), query.to_owned());
        Some(Guard { probe, stops_at, answer })
    };
    let error = |status, code, message| Reply::error(S3, status, code, message).into_answer();
    let unset = |query, code| {
        let answer = error(404, code, "The configuration does not exist");
        guard("GET", query, Symptom::NotFoundWithoutCode, answer)
    };
    match row.action {
        "GetBucketCORS" if kind == StoreKind::Garage => unset("cors=", "NoSuchCORSConfiguration"),
        "GetLifecycleConfiguration" if kind == StoreKind::Garage => {
            unset("lifecycle=", "NoSuchLifecycleConfiguration")
        }
        // Garage refuses white space between elements, which AWS's SDK for C++ sends.
        "DeleteObject" if kind == StoreKind::Garage && row.required == ["delete"] => {
            let body = delete::without_line_breaks(request.body.as_deref()?)?;
            let guard = guard("POST", "delete=", Symptom::Done, done())?;
            Some(Guard { probe: guard.probe.with_body(body), ..guard })
        }
        // SeaweedFS creates the bucket of an upload, and deletes the objects of a bucket.
        "PutObject" if kind.keeps_files() => guard("HEAD", "", Symptom::NotFound, no_bucket()),
        "DeleteBucket" if kind.keeps_files() => {
            let answer = error(409, "BucketNotEmpty", "The bucket is not empty");
            guard("GET", "max-keys=1&versions=", Symptom::ListsKey, answer)
        }
        _ => None,
    }
}

fn creates_folder(Call { row, headers, .. }: &Call<'_>) -> bool {
    let is_short = |length: &str| length.parse().is_ok_and(|bytes: u64| bytes <= FOLDER_BYTES_MAX);
    (row.method, row.required.len()) == ("PUT", 0)
        && !headers.has(COPY_SOURCE)
        && headers.get("content-length").is_ok_and(|length| length.is_none_or(is_short))
}
