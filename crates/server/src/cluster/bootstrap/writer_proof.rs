//! Proves that a writer that joins with a token also has the key-encryption key (KEK). Without the
//! proof, a replica that saw a writer's token could join as a writer and forge transactions.

use aws_lc_rs::hmac;
use wire::v1::JoinRequest;

use crate::crypto::kek::Keks;

/// Begins the secret of a token. A joining node of release 0.5.0 demands a writer's certificate
/// only for such a token.
pub(crate) const TOKEN_MARK: &str = "w";

/// Adds one proof for each KEK, because a new node cannot know which one the cluster uses.
pub(super) fn add(request: &mut JoinRequest, keks: &Keks) {
    let sign = |key| hmac::sign(&key, &request.certificate_request).as_ref().to_vec();
    request.writer_proofs = keys(request, keks).map(sign).collect();
}

/// Whether the request has a proof for its token and its public key.
pub(crate) fn is_valid(request: &JoinRequest, keks: &Keks) -> bool {
    keys(request, keks).any(|key| {
        let mut proofs = request.writer_proofs.iter();
        proofs.any(|proof| hmac::verify(&key, &request.certificate_request, proof).is_ok())
    })
}

fn keys(request: &JoinRequest, keks: &Keks) -> impl Iterator<Item = hmac::Key> {
    keks.for_joining().into_iter().map(|kek| kek.bootstrap_key(request.token.as_bytes()))
}
