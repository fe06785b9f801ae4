//! The use of a join token. A member outlasts its token, so the cluster judges the join once more.
//!
//! **Invariants.** A join is revoked only if it is doubted and its token has ended. Once its record
//! is stable, the verdict cannot turn into that by a race.

use crdt::covers;
use wire::{Message as _, v1};

use super::{Authority, issue::write_record};
use crate::{Ctx, Error, Reader, call::writes::Writes};

/// The verdict on a node's join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// A concurrent revocation may still arrive.
    Open,
    /// No revocation raced the join.
    Confirmed,
    /// The join or the issue of its token raced a revocation of the token's creator.
    Revoked,
}

impl Admission {
    /// Judges the reply of [`crate::Issue::Join`].
    pub fn of(identity: &dyn Reader, stored: &[u8]) -> Self {
        let v1::Admission { token, join } = v1::Admission::decode(stored).unwrap_or_default();
        let Some(Authority { seen, record: Some(record), .. }) = Authority::decode(&join) else {
            return Self::Confirmed;
        };
        // A doubt about the token's issue reaches the join only if the join had seen it.
        let issue = Authority::decode(&token).and_then(|token| token.record);
        let unseen = issue.filter(|issue| !covers(&seen, &issue.dot));
        let is_doubted = unseen.iter().chain([&record]).any(|it| !it.is_undoubted(identity));
        if is_doubted && !Authority::admits(identity, &token) {
            Self::Revoked
        } else if identity.doubts().is_stable(&record.dot) {
            Self::Confirmed
        } else {
            Self::Open
        }
    }
}

/// Records a join with a valid token, and returns the encoded admission.
pub(crate) fn join(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    token: &[u8],
    writes: &mut Writes,
) -> Result<Vec<u8>, Error> {
    let is_valid = Authority::admits_at(identity, token, ctx.now);
    let authority = Authority::decode(token).filter(|_| is_valid);
    authority.ok_or(Error::InvalidClientTokenId)?.vouch_for(identity, writes);
    let join = Authority::recorded(identity, (ctx.caller.account, ctx.now), v1::Grant::default);
    if let Some(record) = &join.record {
        write_record(identity, ctx, record, writes);
    }
    Ok(v1::Admission { token: token.to_vec(), join: join.encode() }.encode_to_vec())
}
