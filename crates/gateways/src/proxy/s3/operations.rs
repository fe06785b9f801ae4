//! Every operation of S3 that has a rule, with its action, its parameters and its headers.
//!
//! **Invariants.** A parameter or a header can turn one call into another, so a call may have only
//! those of its row. A store can ignore a parameter that it does not know, so an operation has a
//! row only if clients need it.

use super::{
    S3Refusal,
    inputs::{
        ATTRIBUTES, BUCKET_ACL, BYPASS, COMMON, COMPLETION, CUSTOMER_KEY, DIRECTIVES, DOWNLOAD,
        ENCRYPTION, IF_ABORT, IF_DELETE, IF_READ, IF_WRITE, Input, Inputs, LIFECYCLE, LIST,
        LIST_ATTRIBUTES, LIST_BUCKETS, LIST_PARTS, LIST_TYPE, LIST_UPLOADS, LIST_V2, LIST_VERSIONS,
        LOCK_TOKEN, METADATA, NEUTRAL, NEW_BUCKET, NEW_OBJECT, NO_FORM, OBJECT_ACL, OWN_ACL,
        PART_NUMBER, SELECT_TYPE, SOURCE, SOURCE_RANGE, UPLOAD_ID, VERSION_ID, flag,
    },
    refused,
    target::Level,
};
use crate::proxy::uri::Query;

/// The rule for one operation.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    /// The operation's names in AWS's model, separated by spaces.
    pub(super) names: &'static str,
    pub(super) method: &'static str,
    /// The parameters that select the operation.
    pub(super) required: Inputs,
    optional: Inputs,
    /// The groups of its headers, besides [`COMMON`].
    headers: &'static [Inputs],
    /// The action on the current object, or on the bucket.
    pub(super) action: &'static str,
    /// The action for a request with `versionId`, if the operation takes one.
    pub(super) version_action: Option<&'static str>,
    /// True if the header with a source selects the operation.
    pub(super) copies: bool,
    /// True if some stores lack the operation. See [`Row::fallback`].
    may_fall_back: bool,
}

const fn row(
    names: &'static str,
    method: &'static str,
    required: Inputs,
    action: &'static str,
) -> Row {
    Row {
        names,
        method,
        required,
        optional: &[],
        headers: &[],
        action,
        version_action: None,
        copies: false,
        may_fall_back: false,
    }
}

/// A row for the subresource of a bucket or an object that only some stores have.
const fn rare(
    names: &'static str,
    method: &'static str,
    required: Inputs,
    action: &'static str,
) -> Row {
    Row { may_fall_back: true, ..row(names, method, required, action) }
}

const fn copy(names: &'static str, required: Inputs) -> Row {
    Row { copies: true, ..row(names, "PUT", required, "PutObject") }
}

impl Row {
    const fn with(self, optional: Inputs) -> Self {
        Self { optional, ..self }
    }

    const fn headers(self, headers: &'static [Inputs]) -> Self {
        Self { headers, ..self }
    }

    const fn versioned(self, action: &'static str) -> Self {
        Self { version_action: Some(action), ..self }
    }

    /// Returns the operation's current name.
    pub(super) fn name(&self) -> &'static str {
        self.names.rsplit(' ').next().unwrap_or_default()
    }

    /// Returns the first parameter that selects the operation, or nothing for a bare one.
    pub(super) fn subresource(&self) -> &'static str {
        self.required.first().map_or("", |input| input.name)
    }

    /// Returns true for `GetObject` and `HeadObject`.
    pub(super) fn is_download(&self) -> bool {
        self.action == "GetObject" && self.required.is_empty()
    }

    /// Returns true for the parts of a multipart upload, and for its completion.
    pub(super) fn continues_upload(&self) -> bool {
        self.action == "PutObject" && self.subresource() == UPLOAD_ID.name
    }

    /// Returns true if the operation makes an object appear.
    pub(super) fn creates_object(&self) -> bool {
        self.action == "PutObject" && (self.required.is_empty() || self.required == [UPLOAD_ID])
    }

    /// Returns the row of the call that a store runs if it ignores this row's parameters.
    pub(super) fn fallback(&self, level: Level) -> Option<&'static Self> {
        let is_bare =
            |row: &&Self| row.method == self.method && row.required.is_empty() && !row.copies;
        rows(level).iter().find(is_bare).filter(|_| self.may_fall_back)
    }

    /// Returns the operation's own parameters, which the store gets.
    pub(super) fn parameters(&self) -> impl Iterator<Item = &'static Input> + use<> {
        self.required.iter().chain(self.optional).chain(self.version_action.and(Some(&VERSION_ID)))
    }

    /// Returns the operation's own headers.
    pub(super) fn own_headers(&self) -> impl Iterator<Item = &'static Input> + use<> {
        self.headers.iter().copied().flatten()
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&'static Input> {
        self.parameters().chain(NEUTRAL).find(|input| input.name == name)
    }

    pub(super) fn header(&self, name: &str) -> Option<&'static Input> {
        self.own_headers().chain(COMMON).find(|input| input.covers(name))
    }
}

const SERVICE: &[Row] = &[row("ListBuckets", "GET", &[], "ListAllMyBuckets").with(LIST_BUCKETS)];

const BUCKET: &[Row] = &[
    row("HeadBucket", "HEAD", &[], "ListBucket"),
    row("ListObjects", "GET", &[], "ListBucket").with(LIST).headers(&[LIST_ATTRIBUTES]),
    row("ListObjectsV2", "GET", &[LIST_TYPE], "ListBucket")
        .with(LIST_V2)
        .headers(&[LIST_ATTRIBUTES]),
    row("ListObjectVersions", "GET", &[flag("versions")], "ListBucketVersions")
        .with(LIST_VERSIONS)
        .headers(&[LIST_ATTRIBUTES]),
    row("ListMultipartUploads", "GET", &[flag("uploads")], "ListBucketMultipartUploads")
        .with(LIST_UPLOADS),
    row("CreateBucket", "PUT", &[], "CreateBucket").headers(&[NEW_BUCKET, BUCKET_ACL]),
    row("DeleteBucket", "DELETE", &[], "DeleteBucket"),
    row("DeleteObjects", "POST", &[flag("delete")], "DeleteObject").headers(&[BYPASS, NO_FORM]),
    row("GetBucketLocation", "GET", &[flag("location")], "GetBucketLocation"),
    row("GetBucketPolicy", "GET", &[flag("policy")], "GetBucketPolicy"),
    rare("GetBucketAcl", "GET", &[flag("acl")], "GetBucketAcl"),
    rare("PutBucketAcl", "PUT", &[flag("acl")], "PutBucketAcl").headers(&[OWN_ACL]),
    row("GetBucketVersioning", "GET", &[flag("versioning")], "GetBucketVersioning"),
    row("PutBucketVersioning", "PUT", &[flag("versioning")], "PutBucketVersioning"),
    rare("GetBucketTagging", "GET", &[flag("tagging")], "GetBucketTagging"),
    rare("PutBucketTagging", "PUT", &[flag("tagging")], "PutBucketTagging"),
    rare("DeleteBucketTagging", "DELETE", &[flag("tagging")], "PutBucketTagging"),
    rare("GetBucketCors", "GET", &[flag("cors")], "GetBucketCORS"),
    rare("PutBucketCors", "PUT", &[flag("cors")], "PutBucketCORS"),
    rare("DeleteBucketCors", "DELETE", &[flag("cors")], "PutBucketCORS"),
    rare(GET_LIFECYCLE, "GET", &[flag("lifecycle")], "GetLifecycleConfiguration"),
    rare(PUT_LIFECYCLE, "PUT", &[flag("lifecycle")], "PutLifecycleConfiguration")
        .headers(&[LIFECYCLE]),
    rare("DeleteBucketLifecycle", "DELETE", &[flag("lifecycle")], "PutLifecycleConfiguration"),
    rare("GetBucketEncryption", "GET", &[flag("encryption")], "GetEncryptionConfiguration"),
    rare("PutBucketEncryption", "PUT", &[flag("encryption")], "PutEncryptionConfiguration"),
    rare("DeleteBucketEncryption", "DELETE", &[flag("encryption")], "PutEncryptionConfiguration"),
    rare(GET_LOCK, "GET", &[flag("object-lock")], "GetBucketObjectLockConfiguration"),
    rare(PUT_LOCK, "PUT", &[flag("object-lock")], "PutBucketObjectLockConfiguration")
        .headers(&[LOCK_TOKEN]),
];
const GET_LIFECYCLE: &str = "GetBucketLifecycle GetBucketLifecycleConfiguration";
const PUT_LIFECYCLE: &str = "PutBucketLifecycle PutBucketLifecycleConfiguration";
const GET_LOCK: &str = "GetObjectLockConfiguration";
const PUT_LOCK: &str = "PutObjectLockConfiguration";

pub(super) const GET_OBJECT: Row = row("GetObject", "GET", &[], "GetObject")
    .with(DOWNLOAD)
    .headers(&[IF_READ, CUSTOMER_KEY])
    .versioned("GetObjectVersion");
pub(super) const DELETE_OBJECT: Row = row("DeleteObject", "DELETE", &[], "DeleteObject")
    .headers(&[IF_DELETE, BYPASS])
    .versioned("DeleteObjectVersion");
const UPLOAD: &[Inputs] = &[NEW_OBJECT, METADATA, OBJECT_ACL, ENCRYPTION, CUSTOMER_KEY, IF_WRITE];
const COPY: &[Inputs] =
    &[SOURCE, DIRECTIVES, NEW_OBJECT, METADATA, OBJECT_ACL, ENCRYPTION, CUSTOMER_KEY, IF_WRITE];

/// A copy stands before the upload with the same parameters.
const OBJECT: &[Row] = &[
    GET_OBJECT,
    Row { names: "HeadObject", method: "HEAD", ..GET_OBJECT },
    row("GetObjectAttributes", "GET", &[flag("attributes")], "GetObject")
        .headers(&[ATTRIBUTES, IF_READ, CUSTOMER_KEY])
        .versioned("GetObjectVersion"),
    row("SelectObjectContent", "POST", &[flag("select"), SELECT_TYPE], "GetObject")
        .headers(&[CUSTOMER_KEY, NO_FORM]),
    copy("CopyObject", &[]).headers(COPY),
    row("PutObject", "PUT", &[], "PutObject").headers(UPLOAD),
    DELETE_OBJECT,
    // MinIO's SDKs send an upload's preconditions with its first call too, and its metadata and
    // encryption with its last.
    row("CreateMultipartUpload", "POST", &[flag("uploads")], "PutObject").headers(UPLOAD),
    row("CompleteMultipartUpload", "POST", &[UPLOAD_ID], "PutObject").headers(&[
        COMPLETION,
        IF_WRITE,
        METADATA,
        ENCRYPTION,
        CUSTOMER_KEY,
    ]),
    copy("UploadPartCopy", &[UPLOAD_ID, PART_NUMBER]).headers(&[
        SOURCE,
        SOURCE_RANGE,
        CUSTOMER_KEY,
    ]),
    row("UploadPart", "PUT", &[UPLOAD_ID, PART_NUMBER], "PutObject").headers(&[CUSTOMER_KEY]),
    row("AbortMultipartUpload", "DELETE", &[UPLOAD_ID], "AbortMultipartUpload")
        .headers(&[IF_ABORT]),
    row("ListParts", "GET", &[UPLOAD_ID], "ListMultipartUploadParts")
        .with(LIST_PARTS)
        .headers(&[CUSTOMER_KEY]),
    rare("GetObjectAcl", "GET", &[flag("acl")], "GetObjectAcl").versioned("GetObjectVersionAcl"),
    rare("PutObjectAcl", "PUT", &[flag("acl")], "PutObjectAcl")
        .headers(&[OWN_ACL])
        .versioned("PutObjectVersionAcl"),
    rare("GetObjectTagging", "GET", &[flag("tagging")], "GetObjectTagging")
        .versioned("GetObjectVersionTagging"),
    rare("PutObjectTagging", "PUT", &[flag("tagging")], "PutObjectTagging")
        .versioned("PutObjectVersionTagging"),
    rare("DeleteObjectTagging", "DELETE", &[flag("tagging")], "DeleteObjectTagging")
        .versioned("DeleteObjectVersionTagging"),
    rare("GetObjectRetention", "GET", &[flag("retention")], "GetObjectRetention")
        .versioned("GetObjectRetention"),
    rare("PutObjectRetention", "PUT", &[flag("retention")], "PutObjectRetention")
        .headers(&[BYPASS])
        .versioned("PutObjectRetention"),
    rare("GetObjectLegalHold", "GET", &[flag("legal-hold")], "GetObjectLegalHold")
        .versioned("GetObjectLegalHold"),
    rare("PutObjectLegalHold", "PUT", &[flag("legal-hold")], "PutObjectLegalHold")
        .versioned("PutObjectLegalHold"),
];

pub(super) fn rows(level: Level) -> &'static [Row] {
    match level {
        Level::Service => SERVICE,
        Level::Bucket => BUCKET,
        Level::Object => OBJECT,
    }
}

pub(super) fn all_rows() -> impl Iterator<Item = &'static Row> {
    [SERVICE, BUCKET, OBJECT].into_iter().flatten()
}

/// Returns every declaration of a parameter or a header, many of them several times.
pub(super) fn all_inputs() -> impl Iterator<Item = &'static Input> {
    all_rows().flat_map(|row| row.parameters().chain(row.own_headers())).chain(COMMON)
}

/// Returns true if a parameter means something to S3.
pub(super) fn is_known(name: &str) -> bool {
    name.to_ascii_lowercase().starts_with("x-amz-")
        || name == "x-id"
        || all_rows().flat_map(Row::parameters).any(|input| input.name == name)
        || refused::reason(name).is_some()
}

/// Returns the operation that has exactly these parameters. `has_source` is true for a request
/// that names the source of a copy.
pub(super) fn find(
    level: Level,
    method: &str,
    query: &Query,
    has_source: bool,
) -> Result<&'static Row, S3Refusal> {
    let matches = |row: &&Row| {
        row.method == method
            && (has_source || !row.copies)
            && row.required.iter().all(|input| query.get(input.name).is_some())
            && query.names().all(|name| row.parameter(name).is_some())
    };
    rows(level).iter().find(matches).ok_or_else(|| {
        let listed = query.names().find_map(|name| Some((name, refused::reason(name)?)));
        let unknown = query.names().find(|name| !is_known(name));
        let (name, reason) = match (listed, unknown) {
            (Some(listed), _) => listed,
            (None, Some(name)) => (name, "S3 has no such parameter"),
            (None, None) if (level, method) == (Level::Bucket, "POST") => {
                ("", "a form names its key in the body, so upload with a presigned PUT")
            }
            (None, None) => ("", "S3 has no operation with these parameters"),
        };
        let mark = if name.is_empty() { "" } else { " ?" };
        S3Refusal::Operation { call: format!("{method:.32}{mark}{name:.64}"), reason }
    })
}
