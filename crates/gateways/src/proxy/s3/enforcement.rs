//! The inputs that a store accepts, but may not act on.
//!
//! **Invariants.** An unknown store may ignore each input that a known one ignores.
//! `test_s3_conditions.py` compares these rules with the contents of the real stores.

use super::{
    Call, S3Refusal, StoreKind,
    StoreKind::{Exact, Garage, Minio, Other, Seaweedfs},
    inputs::{
        CONTENT_SHA256, CUSTOMER_ALGORITHM, IF_MATCH, IF_NONE_MATCH, KMS_KEY, SOURCE_ALGORITHM,
        SSE, STORAGE_CLASS, TAGGING,
    },
    values::is_hash,
};

/// SeaweedFS hashes this much of a body, if the signature is for another service than `s3`.
const HASHED_BYTES_MAX: u64 = 10 << 20;

/// The way in which a body is compared with the hash that its client signed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyCheck {
    /// There is no hash or no body, or the node or the store compares them.
    Usual,
    /// The store must compute the hash to verify the node's signature.
    Signature,
    /// The store compares only `Content-MD5`, which the client signed too.
    Md5,
    Unknown,
}

/// Returns true if the store could run the call as if it lacked this parameter or header.
pub(super) fn may_ignore(kind: StoreKind, call: &Call<'_>, name: &str) -> bool {
    let (row, parameter) = (call.row, call.parameters.get(name));
    let is_write = !matches!(row.method, "GET" | "HEAD");
    // SeaweedFS keeps the body of `KEY/` in a folder's entry, apart from its rules for objects.
    let is_folder = is_write && call.target.key.ends_with('/');
    let fills_folder = is_folder && call.length() != Some(0);
    match (name, kind) {
        (_, Exact) => false,
        (CONTENT_SHA256, _) => {
            matches!(body_check(kind, call), BodyCheck::Md5 | BodyCheck::Unknown)
        }
        // MinIO tests neither header in a copy or a deletion, nor for a missing key.
        (IF_MATCH, Minio) => is_write,
        (IF_NONE_MATCH, Minio) => row.copies,
        (IF_MATCH | IF_NONE_MATCH, Seaweedfs) => is_folder,
        (IF_MATCH | IF_NONE_MATCH, Garage | Other) => is_write,
        (SSE | KMS_KEY, Seaweedfs) => fills_folder || call.headers.get(SSE) == Some("aws:kms:dsse"),
        (CUSTOMER_ALGORITHM, Seaweedfs) => fills_folder,
        (STORAGE_CLASS | TAGGING, Seaweedfs) => is_folder,
        (SSE | KMS_KEY | STORAGE_CLASS | TAGGING, Garage | Other) => true,
        (CUSTOMER_ALGORITHM, Other) => is_write,
        // Some stores read a limit of 0 as none.
        ("max-keys", Garage | Seaweedfs | Other) => parameter == Some("0"),
        ("delimiter", Minio) => row.subresource() == "uploads",
        ("delimiter", Seaweedfs | Other) => {
            row.subresource() == "uploads" || parameter != Some("/")
        }
        _ => false,
    }
}

/// Whether the store may keep a part in the clear, although its upload asked for encryption.
pub(super) fn may_not_encrypt_part(kind: StoreKind, call: &Call<'_>) -> bool {
    matches!(kind, Seaweedfs | Other) && call.row.copies && call.row.continues_upload()
}

/// Refuses a call whose client would believe in a protection that the store does not give.
pub(super) fn check(kind: StoreKind, call: &Call<'_>) -> Result<(), S3Refusal> {
    if kind == Garage && call.headers.has(SSE) {
        return Err(S3Refusal::NoEncryption);
    }
    // SeaweedFS keeps a copied part in the clear, and garbles any other copy of a plain object.
    let keeps_key = call.headers.has(SOURCE_ALGORITHM) && !call.row.continues_upload();
    if kind == Seaweedfs && call.row.copies && call.headers.has(CUSTOMER_ALGORITHM) && !keeps_key {
        let reason = "the store cannot encrypt a copy with your key: upload the object again";
        return Err(S3Refusal::Operation {
            call: "PUT with `x-amz-copy-source`".to_owned(),
            reason,
        });
    }
    if kind == Seaweedfs && body_check(kind, call) == BodyCheck::Unknown {
        return Err(S3Refusal::UnverifiedBody);
    }
    Ok(())
}

pub(super) fn body_check(kind: StoreKind, call: &Call<'_>) -> BodyCheck {
    let (row, hash) = (call.row, call.payload_hash());
    let has_body = matches!(row.method, "PUT" | "POST") && !row.copies;
    if !has_body || !is_hash(hash) || call.request.body_sha256.as_deref() == Some(hash) {
        return BodyCheck::Usual;
    }
    // SeaweedFS reads `Content-MD5` only for the content of an object or a part.
    let is_content = (row.action, row.method) == ("PutObject", "PUT");
    let has_md5 = is_content && !call.target.key.ends_with('/') && call.pins("content-md5");
    match (kind, call.length()) {
        (Exact | Garage | Minio, _) => BodyCheck::Usual,
        (Seaweedfs, Some(..=HASHED_BYTES_MAX)) => BodyCheck::Signature,
        (Seaweedfs, _) if has_md5 => BodyCheck::Md5,
        // For a longer body of unknown length, the store finds that the signature does not match.
        (Seaweedfs, None) => BodyCheck::Signature,
        (Seaweedfs | Other, _) => BodyCheck::Unknown,
    }
}
