//! The parameters and headers of S3, in the groups that operations share.
//!
//! **Invariants.** A declaration has all rules of its input: the type, the condition key and the
//! further actions.

use super::values::Type::{
    self, Bool, Capitals, EntityTag, EntityTagOrAny, Flag, Line, Marker, NoForm, Number, OneOf,
    PayloadHash, Text, Trimmed, UploadId, VersionId,
};

pub(super) type Names = &'static [&'static str];
pub(super) type Inputs = &'static [Input];

/// The declaration of a parameter or a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Input {
    /// A name that ends in `-` covers every header that starts with it.
    pub(super) name: &'static str,
    pub(super) kind: Type,
    /// True if the value is the condition key `s3:NAME`.
    pub(super) is_key: bool,
    /// The further actions that a call with this input needs.
    pub(super) actions: Names,
}

impl Input {
    pub(super) fn covers(&self, name: &str) -> bool {
        if self.name.ends_with('-') { name.starts_with(self.name) } else { name == self.name }
    }

    const fn needing(self, actions: Names) -> Self {
        Self { actions, ..self }
    }
}

pub(super) const fn flag(name: &'static str) -> Input {
    input(name, Flag)
}

const fn input(name: &'static str, kind: Type) -> Input {
    Input { name, kind, is_key: false, actions: &[] }
}

const fn key(name: &'static str, kind: Type) -> Input {
    Input { is_key: true, ..input(name, kind) }
}

const COUNT: Type = Number(0, i32::MAX as u64);
const SIZE: Type = Number(0, i64::MAX as u64);

// Parameters

pub(super) const VERSION_ID: Input = key("versionId", VersionId);
pub(super) const UPLOAD_ID: Input = input("uploadId", UploadId);
pub(super) const PART_NUMBER: Input = input("partNumber", Number(1, 10_000));
pub(super) const LIST_TYPE: Input = input("list-type", OneOf(&["2"]));
pub(super) const SELECT_TYPE: Input = input("select-type", OneOf(&["2"]));
const PREFIX: Input = key("prefix", Text);
const DELIMITER: Input = key("delimiter", Text);
const MAX_KEYS: Input = key("max-keys", COUNT);
const ENCODING: Input = input("encoding-type", OneOf(&["url", ""]));
const TOKEN: Input = input("continuation-token", Text);
const KEY_MARKER: Input = input("key-marker", Text);

pub(super) const LIST_BUCKETS: Inputs =
    &[PREFIX, TOKEN, input("bucket-region", Line), input("max-buckets", Number(1, 10_000))];
pub(super) const LIST: Inputs = &[PREFIX, DELIMITER, ENCODING, MAX_KEYS, input("marker", Text)];
pub(super) const LIST_V2: Inputs = &[
    PREFIX,
    DELIMITER,
    ENCODING,
    MAX_KEYS,
    TOKEN,
    input("fetch-owner", Bool),
    input("start-after", Text),
];
pub(super) const LIST_VERSIONS: Inputs =
    &[PREFIX, DELIMITER, ENCODING, MAX_KEYS, KEY_MARKER, input("version-id-marker", Marker)];
pub(super) const LIST_UPLOADS: Inputs = &[
    PREFIX,
    DELIMITER,
    ENCODING,
    KEY_MARKER,
    input("max-uploads", COUNT),
    input("upload-id-marker", Marker),
];
pub(super) const LIST_PARTS: Inputs =
    &[input("max-parts", COUNT), input("part-number-marker", COUNT)];
pub(super) const DOWNLOAD: Inputs = &[
    PART_NUMBER,
    input("response-cache-control", Line),
    input("response-content-disposition", Line),
    input("response-content-encoding", Line),
    input("response-content-language", Line),
    input("response-content-type", Line),
    input("response-expires", Line),
];
/// The parameters that SDKs add to any call. A request that the node rebuilds has none of them.
pub(super) const NEUTRAL: Inputs = &[
    input("X-Amz-Algorithm", Line),
    input("X-Amz-Content-Sha256", PayloadHash),
    input("X-Amz-Credential", Line),
    input("X-Amz-Date", Line),
    input("X-Amz-Expires", Line),
    input("X-Amz-Security-Token", Line),
    input("X-Amz-Signature", Line),
    input("X-Amz-SignedHeaders", Line),
    input("X-Amz-Checksum-Mode", Line),
    input(CRC32, Line),
    input("x-amz-checksum-mode", Line),
    input("x-amz-sdk-checksum-algorithm", Line),
    input("x-id", Line),
];

// Headers

pub(super) const ACL: &str = "x-amz-acl";
pub(super) const CONTENT_SHA256: &str = "x-amz-content-sha256";
pub(super) const COPY_SOURCE: &str = "x-amz-copy-source";
pub(super) const CRC32: &str = "x-amz-checksum-crc32";
pub(super) const SOURCE_ALGORITHM: &str =
    "x-amz-copy-source-server-side-encryption-customer-algorithm";
pub(super) const CUSTOMER_ALGORITHM: &str = "x-amz-server-side-encryption-customer-algorithm";
pub(super) const IF_MATCH: &str = "if-match";
pub(super) const IF_NONE_MATCH: &str = "if-none-match";
pub(super) const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";
pub(super) const OWNER: &str = "x-amz-expected-bucket-owner";
pub(super) const SOURCE_OWNER: &str = "x-amz-source-expected-bucket-owner";
pub(super) const SSE: &str = "x-amz-server-side-encryption";
pub(super) const STORAGE_CLASS: &str = "x-amz-storage-class";
pub(super) const TAGGING: &str = "x-amz-tagging";
pub(super) const TAGGING_DIRECTIVE: &str = "x-amz-tagging-directive";

/// The headers that SDKs add to any call.
pub(super) const COMMON: Inputs = &[
    input("content-md5", Trimmed),
    input("content-type", Line),
    input("x-amz-api-version", Line),
    input("x-amz-checksum-", Line),
    key(CONTENT_SHA256, PayloadHash),
    input("x-amz-date", Line),
    input("x-amz-decoded-content-length", SIZE),
    input(OWNER, Trimmed),
    input("x-amz-request-payer", Line),
    input("x-amz-sdk-checksum-algorithm", Line),
    input("x-amz-security-token", Line),
    input("x-amz-te", Line),
    input("x-amz-trailer", Line),
    input("x-amz-user-agent", Line),
];

const fn acl(actions: Names) -> [Input; 6] {
    const CANNED: Names = &[
        "private",
        "public-read",
        "public-read-write",
        "authenticated-read",
        "aws-exec-read",
        "bucket-owner-read",
        "bucket-owner-full-control",
        "log-delivery-write",
    ];
    [
        key(ACL, OneOf(CANNED)).needing(actions),
        key("x-amz-grant-full-control", Trimmed).needing(actions),
        key("x-amz-grant-read", Trimmed).needing(actions),
        key("x-amz-grant-read-acp", Trimmed).needing(actions),
        key("x-amz-grant-write", Trimmed).needing(actions),
        key("x-amz-grant-write-acp", Trimmed).needing(actions),
    ]
}

pub(super) const OWN_ACL: Inputs = &acl(&[]);
pub(super) const BUCKET_ACL: Inputs = &acl(&["PutBucketAcl"]);
pub(super) const OBJECT_ACL: Inputs = &acl(&["PutObjectAcl"]);
pub(super) const NEW_BUCKET: Inputs = &[
    input("x-amz-bucket-object-lock-enabled", Bool)
        .needing(&["PutBucketObjectLockConfiguration", "PutBucketVersioning"]),
    key(
        "x-amz-object-ownership",
        OneOf(&["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"]),
    )
    .needing(&["PutBucketOwnershipControls"]),
];
pub(super) const NEW_OBJECT: Inputs = &[
    input("x-amz-object-lock-legal-hold", OneOf(&["ON", "OFF"])).needing(&["PutObjectLegalHold"]),
    input("x-amz-object-lock-mode", OneOf(&["GOVERNANCE", "COMPLIANCE"]))
        .needing(&["PutObjectRetention"]),
    input("x-amz-object-lock-retain-until-date", Trimmed).needing(&["PutObjectRetention"]),
    key(STORAGE_CLASS, Capitals),
    input(TAGGING, Trimmed).needing(&["PutObjectTagging"]),
    key("x-amz-website-redirect-location", Trimmed),
];
pub(super) const METADATA: Inputs = &[input("x-amz-meta-", Line)];
pub(super) const ENCRYPTION: Inputs = &[
    key(SSE, OneOf(&["AES256", "aws:kms", "aws:kms:dsse"])),
    key(KMS_KEY, Trimmed),
    input("x-amz-server-side-encryption-bucket-key-enabled", Bool),
    input("x-amz-server-side-encryption-context", Trimmed),
];
pub(super) const CUSTOMER_KEY: Inputs = &[
    key(CUSTOMER_ALGORITHM, OneOf(&["AES256"])),
    input("x-amz-server-side-encryption-customer-key", Trimmed),
    input("x-amz-server-side-encryption-customer-key-md5", Trimmed),
];
pub(super) const IF_READ: Inputs = &[key(IF_MATCH, Trimmed), key(IF_NONE_MATCH, Trimmed)];
/// With another `If-None-Match` than `*`, a store replaces an existing object.
pub(super) const IF_WRITE: Inputs = &[key(IF_MATCH, EntityTag), key(IF_NONE_MATCH, OneOf(&["*"]))];
pub(super) const IF_DELETE: Inputs = &[
    key(IF_MATCH, EntityTagOrAny),
    input("x-amz-if-match-last-modified-time", Trimmed),
    input("x-amz-if-match-size", SIZE),
];
pub(super) const IF_ABORT: Inputs = &[input("x-amz-if-match-initiated-time", Trimmed)];
pub(super) const SOURCE: Inputs = &[
    key(COPY_SOURCE, Trimmed),
    input("x-amz-copy-source-if-match", Trimmed),
    input("x-amz-copy-source-if-modified-since", Trimmed),
    input("x-amz-copy-source-if-none-match", Trimmed),
    input("x-amz-copy-source-if-unmodified-since", Trimmed),
    input(SOURCE_ALGORITHM, OneOf(&["AES256"])),
    input("x-amz-copy-source-server-side-encryption-customer-key", Trimmed),
    input("x-amz-copy-source-server-side-encryption-customer-key-md5", Trimmed),
    input(SOURCE_OWNER, Trimmed),
];
pub(super) const SOURCE_RANGE: Inputs = &[input("x-amz-copy-source-range", Trimmed)];
pub(super) const DIRECTIVES: Inputs = &[
    key("x-amz-metadata-directive", OneOf(&["COPY", "REPLACE"])),
    input("x-amz-object-annotation-directive", OneOf(&["COPY", "EXCLUDE"])),
    input(TAGGING_DIRECTIVE, OneOf(&["COPY", "REPLACE"])),
];
pub(super) const BYPASS: Inputs =
    &[input("x-amz-bypass-governance-retention", Bool).needing(&["BypassGovernanceRetention"])];
pub(super) const ATTRIBUTES: Inputs = &[
    input("x-amz-max-parts", COUNT),
    input("x-amz-object-attributes", Line),
    input("x-amz-part-number-marker", COUNT),
];
pub(super) const LIST_ATTRIBUTES: Inputs = &[input("x-amz-optional-object-attributes", Line)];
pub(super) const COMPLETION: Inputs = &[input("x-amz-mp-object-size", SIZE)];
pub(super) const LIFECYCLE: Inputs =
    &[input("x-amz-transition-default-minimum-object-size", Trimmed)];
pub(super) const LOCK_TOKEN: Inputs = &[input("x-amz-bucket-object-lock-token", Trimmed)];
/// MinIO and SeaweedFS try their route for forms before or in place of these operations.
pub(super) const NO_FORM: Inputs = &[input("content-type", NoForm)];
