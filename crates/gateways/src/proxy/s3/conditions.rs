//! The condition keys of a call.
//!
//! **Invariants.** A key has the decoded value that the store gets. If the store may ignore that
//! value, the call has a second reading without it, and the policies must allow both.

use super::{
    Call, StoreKind,
    call::{Credential, Object},
    enforcement,
    inputs::{
        CONTENT_SHA256, COPY_SOURCE, KMS_KEY, Names, SSE, TAGGING, TAGGING_DIRECTIVE, VERSION_ID,
    },
    operations::{Row, all_inputs},
    tags,
    values::{Place, UNSIGNED, Value, is_other_spelling_of_uuid},
};
use crate::{Context, entry};

/// The prefixes of S3's condition keys that the rules may be unable to determine. A `Deny` on one
/// applies.
pub const UNKNOWN_KEYS: &[&str] = &[
    "s3:RequestObjectTag",
    "s3:BucketTag/",
    "s3:ExistingObjectTag/",
    "s3:LocationConstraint",
    "s3:object-lock-",
    "s3:TlsVersion",
];
/// The same for a request whose tags the rules have read.
const UNKNOWN_WITH_TAGS: &[&str] = UNKNOWN_KEYS.split_at(1).1;
/// The prefixes of the condition keys that only the first call of a multipart upload carries, in
/// lower case.
pub const UPLOAD_KEYS: &[&str] = &[
    "s3:requestobjecttag",
    "s3:x-amz-acl",
    "s3:x-amz-grant-",
    "s3:x-amz-server-side-encryption",
    "s3:x-amz-storage-class",
];
/// The keys that follow from the operation, the tags and the credential. The node adds the age.
const DERIVED: Names = &[
    "authtype",
    "objectcreationoperation",
    "requestobjecttag/",
    "requestobjecttagkeys",
    "signatureage",
    "signatureversion",
];
/// The keys of access points, access grants, batch jobs, and refused operations and headers.
const IMPOSSIBLE: Names = &[
    "accessgrantscope",
    "accessgrantsinstancearn",
    "accessgrantslocationscope",
    "accesspointnetworkorigin",
    "accesspointtag/",
    "dataaccesspointaccount",
    "dataaccesspointarn",
    "existingjoboperation",
    "existingjobpriority",
    "inventoryaccessibleoptionalfields",
    "jobsuspendedcause",
    "requestjoboperation",
    "requestjobpriority",
    "x-amz-bucket-namespace",
];
/// Each input with a second reading doubles the checks. The keys of any further ones are unknown.
const READINGS_MAX: usize = 16;

/// Returns true if an S3 request lacks this condition key whenever the rules omit it and do not
/// call it unknown. The key is in lower case.
pub(in crate::proxy) fn shows_absence(key: &str) -> bool {
    let Some(name) = key.strip_prefix("s3:") else { return false };
    let covers = |own: &&str| name == *own || (own.ends_with('/') && name.starts_with(own));
    DERIVED.iter().chain(IMPOSSIBLE).any(covers)
        || all_inputs().any(|input| input.is_key && input.name.eq_ignore_ascii_case(name))
}

/// The condition keys of a call's own action, apart from the version.
pub(super) struct Conditions {
    /// The first reading has the values as the client sent them.
    pub(super) readings: Vec<Context>,
    /// The inputs that the store may ignore.
    pub(super) unenforced: Vec<&'static str>,
    pub(super) unknown_keys: Vec<String>,
    pub(super) unknown_prefixes: Names,
}

impl Conditions {
    pub(super) fn of(call: &Call<'_>, kind: StoreKind) -> Self {
        let tags = request_tags(call);
        let mut this = Self {
            readings: vec![[of_credential(call), of_operation(call.row)].concat()],
            unenforced: Vec::new(),
            unknown_keys: Vec::new(),
            unknown_prefixes: if tags.is_some() { UNKNOWN_WITH_TAGS } else { UNKNOWN_KEYS },
        };
        let mut add = |name, sent: Context, ignored: Context| {
            let is_given =
                call.headers.has(name) || call.parameters.has(name) || !ignored.is_empty();
            if is_given && sent != ignored && enforcement::may_ignore(kind, call, name) {
                this.unenforced.push(name);
                this.add(&[sent, ignored]);
            } else {
                this.add(&[sent]);
            }
        };
        let hash = |value| vec![entry(format!("s3:{CONTENT_SHA256}"), value)];
        add(CONTENT_SHA256, hash(call.payload_hash()), hash(UNSIGNED));
        for value in call.parameters.0.iter().chain(&call.headers.0).filter(|it| is_plain_key(it)) {
            let sent = entry(format!("s3:{}", value.name), value.text());
            add(value.input.name, vec![sent], Context::new());
        }
        add(TAGGING, tags.unwrap_or_default(), Context::new());
        if let Some(source) = &call.source {
            this.add(&source_keys(source));
        }
        if enforcement::may_not_encrypt_part(kind, call) {
            this.unknown_keys.extend([SSE, KMS_KEY].map(|name| format!("s3:{name}")));
        }
        if may_tag_bucket(call) {
            this.unknown_keys.extend(["aws:RequestTag", "aws:TagKeys"].map(str::to_owned));
        }
        this
    }

    /// Returns the keys of a version. One whose id may be a second name of another is unknown.
    pub(super) fn of_version(&mut self, id: &str, kind: StoreKind) -> Context {
        let key = format!("s3:{}", VERSION_ID.name);
        if kind == StoreKind::Other && is_other_spelling_of_uuid(id) {
            self.unknown_keys.push(key.clone());
        }
        vec![entry(key, id)]
    }

    /// Adds keys, of which the store acts on one of these alternatives.
    fn add(&mut self, mut alternatives: &[Context]) {
        if self.readings.len() * alternatives.len() > READINGS_MAX {
            self.unknown_keys.extend(alternatives.iter().flatten().map(|(key, _)| key.clone()));
            alternatives = alternatives.split_at(1).0;
        }
        let with = |keys| self.readings.iter().map(move |it| [&it[..], keys].concat());
        self.readings = alternatives.iter().map(Vec::as_slice).flat_map(with).collect();
    }
}

/// Returns the keys that every permission of a call has.
pub(super) fn of_request(call: &Call<'_>) -> Context {
    let hash = entry(format!("s3:{CONTENT_SHA256}"), call.payload_hash());
    [of_credential(call), vec![hash]].concat()
}

pub(super) fn of_operation(row: &Row) -> Context {
    let creates = || entry("s3:ObjectCreationOperation", row.creates_object().to_string());
    Vec::from_iter((row.action == "PutObject").then(creates))
}

fn of_credential(call: &Call<'_>) -> Context {
    let signed =
        |place| vec![entry("s3:authType", place), entry("s3:signatureversion", "AWS4-HMAC-SHA256")];
    match call.credential {
        Credential::None => Context::new(),
        Credential::Bearer => vec![entry("s3:authType", "REST-HEADER")],
        Credential::Signed(_) => signed("REST-HEADER"),
        Credential::Presigned => signed("REST-QUERY-STRING"),
    }
}

/// Returns true if a key has this value as it is. Stores read an empty header as none.
fn is_plain_key(value: &Value) -> bool {
    value.input.is_key
        && ![CONTENT_SHA256, COPY_SOURCE, VERSION_ID.name].contains(&value.input.name)
        && (value.place == Place::Parameter || !value.text().is_empty())
}

/// The version id of a source must not hide its key from a condition.
fn source_keys(source: &Object) -> Vec<Context> {
    let name = format!("{}/{}", source.target.bucket, source.target.key);
    let versioned = source.version().map(|id| format!("{name}?versionId={id}"));
    let key = |value| vec![entry(format!("s3:{COPY_SOURCE}"), value)];
    versioned.into_iter().chain([name]).map(key).collect()
}

/// Returns the condition keys of the tags that a call gives an object; `None` if they are unknown.
fn request_tags(call: &Call<'_>) -> Option<Context> {
    let keeps_tags = call.row.copies && call.headers.get(TAGGING_DIRECTIVE) != Some("REPLACE");
    match call.headers.get(TAGGING) {
        _ if call.row.action == "PutObjectTagging" => call.body().and_then(tags::of_body),
        // AWS ignores these tags, and another store may not.
        Some(_) if keeps_tags => None,
        Some(header) => tags::of_header(header),
        None => Some(Context::new()),
    }
}

/// Returns true unless the request shows that it gives a bucket no tags.
fn may_tag_bucket(call: &Call<'_>) -> bool {
    // XML has no escapes in the name of an element. Only a declaration or UTF-16 could hide one.
    let may_have_tag = |body: &[u8]| {
        let text = String::from_utf8_lossy(body).to_ascii_lowercase();
        ["tag", "<!", "\0"].iter().any(|mark| text.contains(mark))
    };
    match call.row.action {
        "CreateBucket" => call.body().map_or(call.length() != Some(0), may_have_tag),
        "PutBucketTagging" => call.row.method == "PUT",
        _ => false,
    }
}
