//! The headers of an S3 request: their further actions, their condition keys and their refusals.
//!
//! **Invariants.** A header that a presigned URL carries in its query counts as that header. The
//! node signs no `x-amz-` header that it does not know.

use super::{
    operations::{NEUTRAL, Names},
    target::Level,
};
use crate::{
    Context, entry,
    proxy::{ProxiedRequest, Refusal, normal_name, uri::Query},
};

pub(super) const COPY_SOURCE: &str = "x-amz-copy-source";
const CRC32: &str = "x-amz-checksum-crc32";
pub(super) const OWNER: &str = "x-amz-expected-bucket-owner";
pub(super) const SOURCE_OWNER: &str = "x-amz-source-expected-bucket-owner";
/// The headers that only concern Writ. The proxy removes them from a request that the node signs.
pub(in crate::proxy) const REMOVED: [&str; 3] = ["x-amz-security-token", OWNER, SOURCE_OWNER];

/// The start of a header's name, and the further action that the header needs on a bucket.
pub(super) const BUCKET_ACTIONS: &[(&str, &str)] = &[
    ("x-amz-acl", "PutBucketAcl"),
    ("x-amz-grant-", "PutBucketAcl"),
    ("x-amz-bucket-object-lock-enabled", "PutBucketObjectLockConfiguration"),
    ("x-amz-bucket-object-lock-enabled", "PutBucketVersioning"),
    ("x-amz-object-ownership", "PutBucketOwnershipControls"),
];
/// The same for an object.
pub(super) const OBJECT_ACTIONS: &[(&str, &str)] = &[
    ("x-amz-acl", "PutObjectAcl"),
    ("x-amz-grant-", "PutObjectAcl"),
    ("x-amz-tagging", "PutObjectTagging"),
    ("x-amz-object-lock-legal-hold", "PutObjectLegalHold"),
    ("x-amz-object-lock-mode", "PutObjectRetention"),
    ("x-amz-object-lock-retain-until-date", "PutObjectRetention"),
    ("x-amz-bypass-governance-retention", "BypassGovernanceRetention"),
];
/// Headers that become the condition key `s3:NAME`.
pub(super) const CONDITIONS: Names = &[
    "x-amz-acl",
    "x-amz-content-sha256",
    COPY_SOURCE,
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
/// The other headers that the node signs. A name that ends in `-` is a prefix.
const HARMLESS: Names = &[
    "x-amz-api-version",
    "x-amz-bucket-object-lock-token",
    "x-amz-checksum-",
    "x-amz-copy-source-if-",
    "x-amz-copy-source-range",
    "x-amz-copy-source-server-side-encryption-",
    "x-amz-date",
    "x-amz-decoded-content-length",
    "x-amz-if-match-",
    "x-amz-max-parts",
    "x-amz-meta-",
    "x-amz-mp-object-size",
    "x-amz-object-annotation-directive",
    "x-amz-object-attributes",
    "x-amz-optional-object-attributes",
    "x-amz-part-number-marker",
    "x-amz-request-payer",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-server-side-encryption-",
    "x-amz-te",
    "x-amz-trailer",
    "x-amz-transition-default-minimum-object-size",
    "x-amz-user-agent",
];
/// The starts of names with which some stores act on other keys than the request's.
const REFUSED: Names = &["x-amz-meta-snowball-", "x-amz-rename-", "x-minio-"];
/// The starts of the names of stores' own headers, which they trust beside the store's key.
const VENDORS: Names = &[
    "s3-account-",
    "s3-identity-",
    "seaweed-",
    "x-cos-",
    "x-emc-",
    "x-goog-",
    "x-obs-",
    "x-oss-",
    "x-rgw-",
    "x-rustfs-",
    "x-seaweedfs-",
];

/// The headers of a request, and those in its query.
pub(super) struct Headers<'a> {
    request: &'a ProxiedRequest,
    pub(super) from_query: Vec<(String, String)>,
}

impl<'a> Headers<'a> {
    /// Takes the headers that a presigned URL carries out of its query.
    pub(super) fn read(request: &'a ProxiedRequest, query: &mut Query) -> Result<Self, Refusal> {
        let is_presigned = query.get("X-Amz-Signature").is_some();
        // A name with an escape stays in the query, where no rule lists it. So does a copy source:
        // a store that ignores it would take the body, which a policy for copies does not allow.
        // SDKs presign the checksum of an empty body for any upload.
        let has_checksum = query.get(CRC32).is_some_and(|value| value != "AAAAAA==");
        let is_neutral = |name: &str| NEUTRAL.iter().any(|it| it.eq_ignore_ascii_case(name));
        let is_header = |name: &str| {
            is_presigned
                && name.to_ascii_lowercase().starts_with("x-amz-")
                && !name.to_ascii_lowercase().starts_with("x-amz-copy")
                && (!is_neutral(name) || (name == CRC32 && has_checksum))
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
        };
        let mut headers = Self { request, from_query: Vec::new() };
        for (name, value) in query.extract(is_header) {
            let name = name.to_ascii_lowercase();
            match headers.get(&name)? {
                None => headers.from_query.push((name, value)),
                Some(same) if same == value => {}
                Some(_) => return Err(Refusal::Header(name, "is repeated")),
            }
        }
        headers.all().try_for_each(|(name, _)| check_name(name))?;
        Ok(headers)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &(String, String)> {
        self.request.headers.iter().chain(&self.from_query)
    }

    pub(super) fn get(&self, name: &str) -> Result<Option<&str>, Refusal> {
        let in_query = self.from_query.iter().find(|(own, _)| own == name);
        Ok(self.request.header(name)?.or(in_query.map(|(_, value)| value.as_str())))
    }

    pub(super) fn has(&self, start: &str) -> bool {
        self.all().any(|(name, _)| name.starts_with(start))
    }

    /// Returns the further actions that the headers need.
    pub(super) fn actions(&self, level: Level) -> impl Iterator<Item = &'static str> {
        let table = match level {
            Level::Service => &[],
            Level::Bucket => BUCKET_ACTIONS,
            Level::Object => OBJECT_ACTIONS,
        };
        table.iter().filter(|(start, _)| self.has(start)).map(|(_, action)| *action)
    }

    pub(super) fn condition_keys(&self) -> Result<Context, Refusal> {
        let mut context = Context::new();
        for name in CONDITIONS {
            context.extend(self.get(name)?.map(|value| entry(format!("s3:{name}"), value)));
        }
        Ok(context)
    }

    /// Returns true if a header would give access to others than the bucket's owner.
    pub(super) fn grant_access(&self) -> Result<bool, Refusal> {
        let is_private = |acl| ["private", "bucket-owner-full-control"].contains(&acl);
        Ok(self.has("x-amz-grant-") || !self.get("x-amz-acl")?.is_none_or(is_private))
    }

    /// Refuses the headers that must not reach the store beside the store's key.
    pub(super) fn check_signable(&self) -> Result<(), Refusal> {
        for (name, _) in self.all() {
            let starts = BUCKET_ACTIONS.iter().chain(OBJECT_ACTIONS).map(|(start, _)| start);
            let is_known = || {
                let prefixes = HARMLESS.iter().filter(|it| it.ends_with('-'));
                starts.chain(prefixes).any(|start| name.starts_with(start))
                    || [CONDITIONS, HARMLESS, &REMOVED].iter().any(|all| all.contains(&&**name))
            };
            let normal = normal_name(name);
            if (name.starts_with("x-amz-") && !is_known())
                || VENDORS.iter().any(|start| normal.starts_with(start))
            {
                return Err(Refusal::Header(format!("{normal:.64}"), "has no rule"));
            }
        }
        Ok(())
    }
}

fn check_name(name: &str) -> Result<(), Refusal> {
    let normal = normal_name(name);
    if let Some(start) = REFUSED.iter().find(|start| normal.starts_with(*start)) {
        return Err(Refusal::Header(format!("{start}*"), "is not allowed"));
    }
    // A store may read `x-amz-grant_read` as the header that needs a permission.
    if normal != name && normal.starts_with("x-amz") && !name.starts_with("x-amz-meta-") {
        return Err(Refusal::Header(normal, "has another spelling"));
    }
    Ok(())
}
