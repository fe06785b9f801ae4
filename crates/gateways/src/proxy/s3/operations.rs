//! Every operation of S3, with its rule or the reason for its refusal.
//!
//! **Invariants.** A query parameter can turn one call into another, so a call matches only if its
//! row lists every parameter. A store can ignore a parameter that it does not know, so an operation
//! has a row only if clients need it.

use super::{S3Refusal, target::Level};
use crate::proxy::{
    Refusal,
    uri::{self, Query},
};

pub(super) type Names = &'static [&'static str];

/// The rule for the requests with one method and one set of parameters.
#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    /// The operations' names in AWS's model, separated by spaces.
    #[cfg_attr(not(test), expect(dead_code, reason = "the manual's table has them"))]
    pub(super) names: &'static str,
    pub(super) method: &'static str,
    pub(super) required: Names,
    pub(super) optional: Names,
    /// The action on the current object, or on the bucket.
    pub(super) action: &'static str,
    /// The action for a request with `versionId`, if the operation takes one.
    pub(super) version_action: Option<&'static str>,
    /// True if the proxy's own configuration may let the call reach a store that lacks it. See
    /// [`Row::fallback`].
    pub(super) may_fall_back: bool,
}

const fn row(
    names: &'static str,
    method: &'static str,
    required: Names,
    action: &'static str,
) -> Row {
    Row {
        names,
        method,
        required,
        optional: &[],
        action,
        version_action: None,
        may_fall_back: false,
    }
}

/// A row for the subresource of a bucket or an object that only some stores have.
const fn rare(
    names: &'static str,
    method: &'static str,
    required: Names,
    action: &'static str,
) -> Row {
    Row { may_fall_back: true, ..row(names, method, required, action) }
}

impl Row {
    const fn with(self, optional: Names) -> Self {
        Self { optional, ..self }
    }

    const fn versioned(self, action: &'static str) -> Self {
        Self { version_action: Some(action), ..self }
    }

    /// Returns true for `GetObject` and `HeadObject`.
    pub(super) fn is_download(&self) -> bool {
        self.optional == READ
    }

    /// Returns the row of the call that a store runs if it ignores this row's parameters.
    pub(super) fn fallback(&self, level: Level) -> Option<&'static Self> {
        let is_bare = |row: &&Self| row.method == self.method && row.required.is_empty();
        rows(level).iter().find(is_bare).filter(|_| self.may_fall_back)
    }

    fn lists(&self, name: &str) -> bool {
        [self.required, self.optional, NEUTRAL].iter().any(|all| all.contains(&name))
            || (name == "versionId" && self.version_action.is_some())
    }
}

const SERVICE: &[Row] = &[row("ListBuckets", "GET", &[], "ListAllMyBuckets").with(LIST_BUCKETS)];

const BUCKET: &[Row] = &[
    row("HeadBucket", "HEAD", &[], "ListBucket"),
    row("ListObjects ListObjectsV2", "GET", &[], "ListBucket").with(LIST),
    row("ListObjectVersions", "GET", &["versions"], "ListBucketVersions").with(LIST),
    row("ListMultipartUploads", "GET", &["uploads"], "ListBucketMultipartUploads").with(LIST),
    row("CreateBucket", "PUT", &[], "CreateBucket"),
    row("DeleteBucket", "DELETE", &[], "DeleteBucket"),
    row("DeleteObjects", "POST", &["delete"], "DeleteObject"),
    row("GetBucketLocation", "GET", &["location"], "GetBucketLocation"),
    row("GetBucketPolicy", "GET", &["policy"], "GetBucketPolicy"),
    row("GetBucketAcl", "GET", &["acl"], "GetBucketAcl"),
    rare("PutBucketAcl", "PUT", &["acl"], "PutBucketAcl"),
    row("GetBucketVersioning", "GET", &["versioning"], "GetBucketVersioning"),
    row("PutBucketVersioning", "PUT", &["versioning"], "PutBucketVersioning"),
    row("GetBucketTagging", "GET", &["tagging"], "GetBucketTagging"),
    rare("PutBucketTagging", "PUT", &["tagging"], "PutBucketTagging"),
    rare("DeleteBucketTagging", "DELETE", &["tagging"], "PutBucketTagging"),
    rare("GetBucketCors", "GET", &["cors"], "GetBucketCORS"),
    rare("PutBucketCors", "PUT", &["cors"], "PutBucketCORS"),
    rare("DeleteBucketCors", "DELETE", &["cors"], "PutBucketCORS"),
    rare(GET_LIFECYCLE, "GET", &["lifecycle"], "GetLifecycleConfiguration"),
    rare(PUT_LIFECYCLE, "PUT", &["lifecycle"], "PutLifecycleConfiguration"),
    rare("DeleteBucketLifecycle", "DELETE", &["lifecycle"], "PutLifecycleConfiguration"),
    rare("GetBucketEncryption", "GET", &["encryption"], "GetEncryptionConfiguration"),
    rare("PutBucketEncryption", "PUT", &["encryption"], "PutEncryptionConfiguration"),
    rare("DeleteBucketEncryption", "DELETE", &["encryption"], "PutEncryptionConfiguration"),
    rare("GetObjectLockConfiguration", "GET", &["object-lock"], "GetBucketObjectLockConfiguration"),
    rare("PutObjectLockConfiguration", "PUT", &["object-lock"], "PutBucketObjectLockConfiguration"),
];
const GET_LIFECYCLE: &str = "GetBucketLifecycle GetBucketLifecycleConfiguration";
const PUT_LIFECYCLE: &str = "PutBucketLifecycle PutBucketLifecycleConfiguration";

pub(super) const GET_OBJECT: Row =
    row("GetObject", "GET", &[], "GetObject").with(READ).versioned("GetObjectVersion");

const OBJECT: &[Row] = &[
    GET_OBJECT,
    Row { names: "HeadObject", method: "HEAD", ..GET_OBJECT },
    row("GetObjectAttributes", "GET", &["attributes"], "GetObject").versioned("GetObjectVersion"),
    rare("SelectObjectContent", "POST", &["select", "select-type"], "GetObject"),
    row("PutObject CopyObject", "PUT", &[], "PutObject"),
    row("DeleteObject", "DELETE", &[], "DeleteObject").versioned("DeleteObjectVersion"),
    row("CreateMultipartUpload", "POST", &["uploads"], "PutObject"),
    row("UploadPart UploadPartCopy", "PUT", &["uploadId", "partNumber"], "PutObject"),
    row("CompleteMultipartUpload", "POST", &["uploadId"], "PutObject"),
    row("AbortMultipartUpload", "DELETE", &["uploadId"], "AbortMultipartUpload"),
    row("ListParts", "GET", &["uploadId"], "ListMultipartUploadParts").with(LIST_PARTS),
    row("GetObjectAcl", "GET", &["acl"], "GetObjectAcl").versioned("GetObjectVersionAcl"),
    row("PutObjectAcl", "PUT", &["acl"], "PutObjectAcl").versioned("PutObjectVersionAcl"),
    row("GetObjectTagging", "GET", &["tagging"], "GetObjectTagging")
        .versioned("GetObjectVersionTagging"),
    row("PutObjectTagging", "PUT", &["tagging"], "PutObjectTagging")
        .versioned("PutObjectVersionTagging"),
    row("DeleteObjectTagging", "DELETE", &["tagging"], "DeleteObjectTagging")
        .versioned("DeleteObjectVersionTagging"),
    rare("GetObjectRetention", "GET", &["retention"], "GetObjectRetention")
        .versioned("GetObjectRetention"),
    rare("PutObjectRetention", "PUT", &["retention"], "PutObjectRetention")
        .versioned("PutObjectRetention"),
    rare("GetObjectLegalHold", "GET", &["legal-hold"], "GetObjectLegalHold")
        .versioned("GetObjectLegalHold"),
    rare("PutObjectLegalHold", "PUT", &["legal-hold"], "PutObjectLegalHold")
        .versioned("PutObjectLegalHold"),
];

/// A reason, and the operations that it refuses, under the parameter that selects them.
pub(super) type Refused = (&'static str, &'static [(&'static str, &'static str)]);

pub(super) const REFUSED: &[Refused] = &[
    (
        "Writ's policies alone decide on access, and the store must grant none",
        &[
            ("policy", "PutBucketPolicy DeleteBucketPolicy"),
            ("policyStatus", "GetBucketPolicyStatus"),
            ("publicAccessBlock", "GetPublicAccessBlock PutPublicAccessBlock"),
            ("publicAccessBlock", "DeletePublicAccessBlock"),
            ("ownershipControls", "GetBucketOwnershipControls PutBucketOwnershipControls"),
            ("ownershipControls", "DeleteBucketOwnershipControls"),
            ("abac", "GetBucketAbac PutBucketAbac"),
            ("website", "GetBucketWebsite PutBucketWebsite DeleteBucketWebsite"),
            ("session", "CreateSession"),
            ("torrent", "GetObjectTorrent"),
        ],
    ),
    (
        "the store would send objects or their names to a place that Writ has not checked",
        &[
            ("replication", "GetBucketReplication PutBucketReplication DeleteBucketReplication"),
            ("notification", "GetBucketNotification GetBucketNotificationConfiguration"),
            ("notification", "PutBucketNotification PutBucketNotificationConfiguration"),
            ("logging", "GetBucketLogging PutBucketLogging"),
            ("analytics", "GetBucketAnalyticsConfiguration ListBucketAnalyticsConfigurations"),
            ("analytics", "PutBucketAnalyticsConfiguration DeleteBucketAnalyticsConfiguration"),
            ("inventory", "GetBucketInventoryConfiguration ListBucketInventoryConfigurations"),
            ("inventory", "PutBucketInventoryConfiguration DeleteBucketInventoryConfiguration"),
            ("metadataConfiguration", "CreateBucketMetadataConfiguration"),
            ("metadataConfiguration", "GetBucketMetadataConfiguration"),
            ("metadataConfiguration", "DeleteBucketMetadataConfiguration"),
            ("metadataTable", "CreateBucketMetadataTableConfiguration"),
            ("metadataTable", "GetBucketMetadataTableConfiguration"),
            ("metadataTable", "DeleteBucketMetadataTableConfiguration"),
            ("metadataAnnotationTable", "UpdateBucketMetadataAnnotationTableConfiguration"),
            ("metadataInventoryTable", "UpdateBucketMetadataInventoryTableConfiguration"),
            ("metadataJournalTable", "UpdateBucketMetadataJournalTableConfiguration"),
            ("restore", "RestoreObject"),
            ("renameObject", "RenameObject"),
        ],
    ),
    (
        AWS_ONLY,
        &[
            ("accelerate", "GetBucketAccelerateConfiguration PutBucketAccelerateConfiguration"),
            ("requestPayment", "GetBucketRequestPayment PutBucketRequestPayment"),
            ("metrics", "GetBucketMetricsConfiguration ListBucketMetricsConfigurations"),
            ("metrics", "PutBucketMetricsConfiguration DeleteBucketMetricsConfiguration"),
            ("intelligent-tiering", "GetBucketIntelligentTieringConfiguration"),
            ("intelligent-tiering", "ListBucketIntelligentTieringConfigurations"),
            ("intelligent-tiering", "PutBucketIntelligentTieringConfiguration"),
            ("intelligent-tiering", "DeleteBucketIntelligentTieringConfiguration"),
            ("default-storage-class", "GetBucketDefaultStorageClass PutBucketDefaultStorageClass"),
            ("annotation", "GetObjectAnnotation ListObjectAnnotations"),
            ("annotation", "PutObjectAnnotation DeleteObjectAnnotation"),
            ("encryption", "UpdateObjectEncryption"),
            ("part", "GetPart"),
            ("max-directory-buckets", "ListDirectoryBuckets"),
            (OBJECT_LAMBDA, OBJECT_LAMBDA),
        ],
    ),
];
const AWS_ONLY: &str = "it is a feature of AWS, and another store could take it for another call";
/// This operation has a path in place of a parameter.
const OBJECT_LAMBDA: &str = "WriteGetObjectResponse";

const LIST_BUCKETS: Names = &["bucket-region", "continuation-token", "max-buckets", "prefix"];
const LIST_PARTS: Names = &["max-parts", "part-number-marker"];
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
pub(super) const NEUTRAL: Names = &[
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

/// Returns true if a parameter means something to S3.
pub(super) fn is_known(name: &str) -> bool {
    name.to_ascii_lowercase().starts_with("x-amz-")
        || all_rows().any(|row| row.lists(name))
        || refusal(name).is_some()
}

/// Refuses the one operation whose path names no bucket.
pub(super) fn check_path(path: &str) -> Result<(), S3Refusal> {
    if path != OBJECT_LAMBDA {
        return Ok(());
    }
    Err(S3Refusal::Operation { call: format!("/{path}"), reason: AWS_ONLY })
}

pub(super) fn find(level: Level, method: &str, query: &Query) -> Result<&'static Row, S3Refusal> {
    for id in ["uploadId", "versionId", "partNumber"].into_iter().filter_map(|it| query.get(it)) {
        check_id(id)?;
    }
    let matches = |row: &&Row| {
        row.method == method
            && row.required.iter().all(|name| query.get(name).is_some())
            && query.names().all(|name| row.lists(name))
    };
    rows(level).iter().find(matches).ok_or_else(|| {
        let listed = query.names().find_map(|name| Some((name, refusal(name)?)));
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

/// Refuses the id of a version or an upload that could lead a store to another object.
pub(super) fn check_id(id: &str) -> Result<(), Refusal> {
    // A store may ignore an empty id: aborting an upload would then delete the object.
    if id.is_empty() {
        return Err(Refusal::Ambiguous("an empty id"));
    }
    // SeaweedFS makes a file's path of an id.
    uri::check_dots(id)
}

fn refusal(parameter: &str) -> Option<&'static str> {
    let lists = |(_, calls): &&Refused| calls.iter().any(|(name, _)| *name == parameter);
    REFUSED.iter().find(lists).map(|(reason, _)| *reason)
}
