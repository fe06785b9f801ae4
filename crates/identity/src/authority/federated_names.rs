//! The names under which a person signed on: the provider's subject and the first session's name.
//! Each later session of a role chain inherits their hashes, because its caller can rename it.

use sha2::{Digest, Sha256};

use super::revocation::{ANY_SUBJECT, own_subject, subject_of};
use crate::Caller;

/// Returns the hashes behind a caller, or `None` if its chain began before nodes recorded them.
pub(crate) fn of(caller: &Caller) -> Option<Vec<u64>> {
    let mut hashes = caller.authority().map(|it| it.federated_names.clone()).unwrap_or_default();
    if let Some((session, subject)) = caller.session.as_ref().zip(own_subject(caller)) {
        hashes.extend([hash(subject), hash(&session.name)]);
    }
    hashes.sort_unstable();
    hashes.dedup();
    let has_subject = || subject_of(caller).split_whitespace().any(|it| it != ANY_SUBJECT);
    (!hashes.is_empty() || !has_subject()).then_some(hashes)
}

/// Returns the hashes for a credential that the caller obtains.
pub(super) fn to_inherit(caller: &Caller) -> Vec<u64> {
    of(caller).unwrap_or_default()
}

/// Ignores case. The hash can be short, because a collision only refuses an approver.
pub(crate) fn hash(name: &str) -> u64 {
    let digest = Sha256::digest(name.to_lowercase());
    digest.iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}
