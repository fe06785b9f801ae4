//! Finds the user that a token names.
//!
//! **Invariants.** A token is a stranger's only if no user may have its name or id. A token that is
//! older than its user does not count if it may be that of an earlier holder.

use model::{AccountId, KeyRef, Timestamp, fold};
use wire::v1;

use crate::{
    Error, Identity, Principal,
    authority::revocation,
    directory::{UserKey, find_user, may_name_user},
    state::{entity::Entity, field::SESSIONS_ENDED, read::read},
    sts::web_identity::{EMAIL, TokenClaims},
};

pub(super) enum Found {
    User(Principal),
    /// The user is in conflict, is spelled differently, or is newer than the token.
    Refused,
    Stranger,
}

pub(super) fn find(
    identity: &Identity,
    account: AccountId,
    key: &UserKey,
    claims: &TokenClaims,
) -> Found {
    let Some(user) = find_user(identity, account, key).and_then(|user| user.entity()) else {
        return if may_name_user(identity, account, key) {
            Found::Refused
        } else {
            Found::Stranger
        };
    };
    let ((issued, _), created) = (claims.period(), identity.face(user).created);
    // `iat` has whole seconds. An external id does not pass to another person.
    let is_older = matches!(key, UserKey::Name(_)) && issued.secs() < created.secs();
    if is_older || issued <= created && has_leaver(identity, account, (issued, created)) {
        return Found::Refused;
    }
    Found::User(Principal::User(user.id))
}

/// Returns the one value of a claim. An address counts only if the provider has verified it.
pub(super) fn single(claims: &TokenClaims, claim: &str) -> Result<String, Error> {
    let problem = match claims.get(claim) {
        Some([_]) if fold(claim) == EMAIL && !matches!(claims.email, Some((_, true))) => {
            "needs `email_verified`"
        }
        Some([value]) => return Ok(value.clone()),
        Some(_) => "must have one value",
        None => "is missing",
    };
    Err(Error::AccessDenied { message: format!("The token's claim `{claim}` {problem}.").into() })
}

/// Returns true if a user that was disabled in this period has been deleted.
fn has_leaver(identity: &Identity, account: AccountId, (from, to): (Timestamp, Timestamp)) -> bool {
    let period = from.ms()..=to.ms();
    identity.slots(&revocation::key(&SESSIONS_ENDED, account, "")).any(|(key, sides)| {
        let user = || KeyRef::from_bytes(&key).ok()?.qualifier.parse().ok();
        read::<v1::Number, _>(sides).may().any(|at| period.contains(&at.number))
            && user().is_some_and(|id| !identity.may_exist(Entity { account, id }))
    })
}
