//! The reasons why an S3 request does not pass, with S3's error codes.

use model::AccountId;
use thiserror::Error;

use crate::proxy::{Refusal, Reply, S3};

/// The reason why the rules refuse an S3 request, even if its sender's policies allow it.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum S3Refusal {
    /// A reason that other services share.
    #[error(transparent)]
    Request(#[from] Refusal),
    /// The operation has no rule.
    #[error("Writ refuses `{call}`: {reason}")]
    Operation {
        /// The method and the parameter that select the operation.
        call: String,
        /// The reason.
        reason: &'static str,
    },
    /// A parameter's value does not have its type.
    #[error("parameter `{name}` must be {expected}")]
    ParameterValue {
        /// The parameter.
        name: String,
        /// Its type.
        expected: String,
    },
    /// A header's value does not have its type.
    #[error("header `{name}` must be {expected}")]
    HeaderValue {
        /// The header.
        name: String,
        /// Its type.
        expected: String,
    },
    /// The operation does not declare this header.
    #[error("header `{name}` has no rule for {operation}")]
    OtherHeader {
        /// The header.
        name: String,
        /// The operation.
        operation: &'static str,
    },
    /// The policies deny a call that has a second reading.
    #[error("the store may ignore `{inputs}`, so no condition can rely on that: {denial}")]
    Unenforced {
        /// The parameters and headers that the store may ignore.
        inputs: String,
        /// The denial.
        denial: Box<Refusal>,
    },
    /// The store would keep the object in the clear.
    #[error("the store ignores `x-amz-server-side-encryption`: encrypt with a key of your own")]
    NoEncryption,
    /// No account owns the bucket.
    #[error("bucket `{0}` has no owner in `gateways.s3_buckets`")]
    Unmapped(String),
    /// The name is a path of some store's own API.
    #[error("some stores serve an API of their own at `/{0}`, so no pattern covers that name")]
    Reserved(String),
    /// The client expects another owner.
    #[error("bucket `{0}` does not belong to the account that the request expects")]
    OtherOwner(String),
    /// The request grants access by an ACL.
    #[error("the store has no ACLs: account {0} grants access by its policies and its visitors")]
    Acl(AccountId),
    /// Stores ignore the tags of `CreateBucket`. Terraform's provider falls back at this error.
    #[error("CreateBucket does not support tags: set them with PutBucketTagging")]
    BucketTags,
    /// Each chunk of the body has a signature by the client's key, which the store does not have.
    #[error("the store cannot verify a body in signed chunks: use an https:// endpoint")]
    SignedChunks,
    /// The store would accept another body than the client signed.
    #[error(
        "the store verifies the signed hash of at most 10 MiB: sign and send Content-MD5, or \
         upload in smaller parts (s3cmd --multipart-chunk-size-mb=10)"
    )]
    UnverifiedBody,
    /// The URL has a signature of version 2.
    #[error("presign with AWS4-HMAC-SHA256; for boto3, set `signature_version` to `s3v4`")]
    SignatureVersion2,
}

impl S3Refusal {
    /// Returns S3's status and error code.
    pub fn code(&self) -> (u16, &str) {
        match self {
            Self::Request(refusal) => refusal.code(S3),
            Self::Unenforced { denial, .. } => denial.code(S3),
            Self::ParameterValue { .. } => (403, "InvalidURI"),
            Self::HeaderValue { .. } | Self::OtherHeader { .. } => (403, "InvalidRequest"),
            Self::Operation { .. } | Self::SignedChunks | Self::NoEncryption => {
                (501, "NotImplemented")
            }
            Self::Unmapped(_) | Self::Reserved(_) | Self::OtherOwner(_) => (403, "AccessDenied"),
            Self::Acl(_) => (400, "AccessControlListNotSupported"),
            Self::BucketTags => (400, "UnsupportedArgument"),
            Self::SignatureVersion2 | Self::UnverifiedBody => (400, "InvalidRequest"),
        }
    }

    /// Returns the reply for the client.
    pub fn reply(&self) -> Reply {
        let (status, code) = self.code();
        Reply::error(S3, status, code, &self.to_string()).into_answer()
    }

    /// Returns the nearest of the reasons that all services share.
    pub fn into_shared(self) -> Refusal {
        match self {
            Self::Request(refusal) => refusal,
            Self::Unenforced { denial, .. } => *denial,
            Self::ParameterValue { .. } => Refusal::Ambiguous("a parameter with an invalid value"),
            Self::HeaderValue { name, .. } => Refusal::Header(name, "has an invalid value"),
            Self::OtherHeader { name, .. } => Refusal::Header(name, "has no rule"),
            Self::Operation { .. }
            | Self::Unmapped(_)
            | Self::Reserved(_)
            | Self::OtherOwner(_)
            | Self::Acl(_)
            | Self::BucketTags
            | Self::NoEncryption
            | Self::SignedChunks
            | Self::UnverifiedBody
            | Self::SignatureVersion2 => Refusal::NoRoute,
        }
    }
}
