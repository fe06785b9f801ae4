//! Proves that a writer that joins with a token also has the key-encryption key (KEK). Without the
//! proof, a replica that saw a writer's token could join as a writer and forge transactions.

use ring::hmac;
use rpc::client::ServerName;
use wire::v1::JoinRequest;

use crate::crypto::kek::Keks;

/// From this level on, every node that can join sends the proof.
pub(crate) const FEATURE_LEVEL: u32 = 2;

/// Begins the secret of a token from this level on, when writers' certificates show their role. It
/// is no hex digit, so no older token has it.
pub(crate) const TOKEN_MARK: &str = "w";

/// Returns the name that the admitting node must prove. A replica that answered a join could list
/// itself as a writer, and then get any signing key from the new node.
pub(super) fn admitter(token: &str) -> ServerName {
    let secret = token.rsplit('-').next().unwrap_or_default();
    let has_roles = token.is_empty() || secret.starts_with(TOKEN_MARK);
    if has_roles { ServerName::AnyWriter } else { ServerName::AnyNode }
}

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
