//! The node's own requests to the store, whose results can stop a client's call.
//!
//! **Invariants.** A guard holds one request, and derives the next one from the store's reply.

use super::{
    Call, StoreKind, StoreRequest,
    answers::{done, no_bucket},
    delete,
};
use crate::proxy::{Reply, S3};

/// A request of the node's own, whose result can stop a client's call.
#[derive(Clone, PartialEq, Eq)]
pub struct Guard {
    probe: StoreRequest,
    stops_at: Symptom,
    answer: Reply,
}

/// The result of a guard's request.
#[non_exhaustive]
pub enum Guarded {
    /// The client's call goes to the store.
    Pass,
    /// The client gets this answer.
    Stop(Reply),
    /// The node sends another request.
    Ask(Box<Guard>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Symptom {
    NotFound,
    NotFoundWithoutCode,
    ListsKey,
    /// The probe is the client's call in another spelling, so its success is the answer.
    Done,
    /// The probe is for `PARENT/`. Without such a folder, `PARENT` may be an object.
    NoFolder,
    /// The probe is for the object `PARENT`. Without one, its own parent may be an object.
    Object,
}

impl Guard {
    /// SeaweedFS creates the bucket of an upload, and turns each parent into a folder, even if
    /// that parent is an object. The search ends at the nearest parent that exists.
    fn for_parent_of(path: &str) -> Self {
        let parent = path.rsplit_once('/').map_or(path, |(parent, _)| parent);
        let head = |path| StoreRequest::own("HEAD", path, String::new());
        if parent.rfind('/') == Some(0) {
            let probe = head(parent.to_owned());
            return Self { probe, stops_at: Symptom::NotFound, answer: no_bucket() };
        }
        let message =
            "A parent of this key is an object, and the store would turn it into a folder";
        let answer = error(409, "ParentIsObject", message);
        Self { probe: head(format!("{parent}/")), stops_at: Symptom::NoFolder, answer }
    }

    /// Returns the request to send.
    pub fn probe(&self) -> &StoreRequest {
        &self.probe
    }

    /// Reads the store's reply to the probe.
    pub fn read(self, status: u16, body: &[u8]) -> Guarded {
        let text = || String::from_utf8_lossy(body);
        let stops = match self.stops_at {
            Symptom::NotFound => status == 404,
            Symptom::NotFoundWithoutCode => status == 404 && body.is_empty(),
            Symptom::ListsKey => status == 200 && text().contains("<Key>"),
            Symptom::Done if status == 200 => {
                return Guarded::Stop(Reply { body: text().into_owned(), ..self.answer });
            }
            Symptom::NoFolder if status != 200 => {
                // Only the version `null` has the key's own name in the store.
                let path = self.probe.path.trim_end_matches('/').to_owned();
                let probe = StoreRequest::own("HEAD", path, "versionId=null".to_owned());
                return Guarded::Ask(Box::new(Self { probe, stops_at: Symptom::Object, ..self }));
            }
            Symptom::Done | Symptom::NoFolder => false,
            // An object under a client's own encryption key gives a 400.
            Symptom::Object if matches!(status, 200 | 400) => true,
            Symptom::Object => {
                return Guarded::Ask(Box::new(Self::for_parent_of(&self.probe.path)));
            }
        };
        if stops { Guarded::Stop(self.answer) } else { Guarded::Pass }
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
        "DeleteObject" if kind == StoreKind::Garage && row.subresource() == "delete" => {
            let body = delete::without_line_breaks(request.body.as_deref()?)?;
            let guard = guard("POST", "delete=", Symptom::Done, done())?;
            Some(Guard { probe: guard.probe.with_body(body), ..guard })
        }
        "PutObject" if kind.keeps_files() => Some(Guard::for_parent_of(&target.path())),
        // SeaweedFS deletes the objects of a bucket.
        "DeleteBucket" if kind.keeps_files() => {
            let answer = error(409, "BucketNotEmpty", "The bucket is not empty");
            guard("GET", "max-keys=1&versions=", Symptom::ListsKey, answer)
        }
        _ => None,
    }
}

fn error(status: u16, code: &str, message: &str) -> Reply {
    Reply::error(S3, status, code, message).into_answer()
}
