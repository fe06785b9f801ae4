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
        "the store verifies the signed hash of at most 10 MiB: send Content-MD5, or upload in \
         smaller parts (s3cmd --multipart-chunk-size-mb=10)"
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
            Self::Operation { .. } | Self::SignedChunks => (501, "NotImplemented"),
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
            Self::Operation { .. }
            | Self::Unmapped(_)
            | Self::Reserved(_)
            | Self::OtherOwner(_)
            | Self::Acl(_)
            | Self::BucketTags
            | Self::SignedChunks
            | Self::UnverifiedBody
            | Self::SignatureVersion2 => Refusal::NoRoute,
        }
    }
}
