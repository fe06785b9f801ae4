//! Verifies that an instance's request is signed, fresh and not a replay.

use aws_api::{ApiError, InstanceProof};
use aws_lc_rs::signature::{ED25519, UnparsedPublicKey};
use model::Timestamp;
use quick_cache::sync::Cache;

/// The greatest difference between the instance's clock and the node's.
const SKEW_SECS_MAX: u64 = 300;
/// The number of signatures that a node remembers.
const USED_PROOFS_MAX: usize = 1 << 16;

/// Checks the proof's age and its signature under the key that it presents.
pub(crate) fn verify(proof: &InstanceProof, now: Timestamp) -> Result<(), ApiError> {
    let InstanceProof { request, signature, registered: _ } = proof;
    if now.secs().abs_diff(request.signed_at.secs()) > SKEW_SECS_MAX {
        return Err(invalid(format!(
            "the proof's time is more than {SKEW_SECS_MAX} seconds from the node's time, {now}"
        )));
    }
    UnparsedPublicKey::new(&ED25519, request.public_key)
        .verify(request.signed_text().expose().as_bytes(), signature.expose())
        .map_err(|_| invalid("the proof's signature does not match the request".to_owned()))
}

/// The proofs that this node accepted recently.
pub(crate) struct UsedProofs(Cache<[u8; 64], ()>);

impl Default for UsedProofs {
    fn default() -> Self {
        Self(Cache::new(USED_PROOFS_MAX))
    }
}

impl UsedProofs {
    /// Records an authenticated proof, or refuses it as a replay.
    pub(crate) fn insert(&self, proof: &InstanceProof) -> Result<(), ApiError> {
        let mut is_new = false;
        self.0.get_or_insert_with(proof.signature.expose(), || {
            is_new = true;
            Ok::<_, ApiError>(())
        })?;
        if is_new { Ok(()) } else { Err(invalid("the proof was already used".to_owned())) }
    }
}

fn invalid(message: String) -> ApiError {
    ApiError { code: "InvalidInstanceProof", ..ApiError::access_denied(message) }
}
