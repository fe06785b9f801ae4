//! Finds the user that a token names.
//!
//! **Invariants.** A token is a stranger's only if no user may have its name or id. A token that is
//! older than its user does not count if it may be that of an earlier holder.

use std::ops::RangeInclusive;

use model::{AccountId, KeyRef, Timestamp, fold};
use wire::v1;

use crate::{
    Error, Principal, Reader,
    authority::revocation,
    directory::{UserKey, find_user, has_key_at_end, may_name_user, released},
    state::{
        entity::Entity,
        field::{NAME, SESSIONS_ENDED},
        read::read,
    },
    sts::web_identity::{EMAIL, TokenClaims},
};

pub(crate) enum Found {
    User(Principal),
    /// The user is in conflict, is spelled differently, or is newer than the token.
    Refused,
    Stranger,
}

/// `issued` is the token's `iat`.
pub(crate) fn find(
    identity: &dyn Reader,
    account: AccountId,
    key: &UserKey,
    issued: Timestamp,
) -> Found {
    let holder = find_user(identity, account, key).and_then(|user| user.entity());
    if released::may_be_of_former_holder(identity, (account, key), holder, issued) {
        return Found::Refused;
    }
    // The rules below also cover the changes that left no mark, as in earlier releases.
    let disabled = |until_ms| disabled_users(identity, account, issued.ms()..=until_ms);
    let Some(user) = holder else {
        // Entra ID puts a prefix before the name of a leaver.
        let is_renamed = |user| identity.may_exist(user) && has_key_at_end(identity, user, key);
        let is_known = may_name_user(identity, account, key) || disabled(u64::MAX).any(is_renamed);
        return if is_known { Found::Refused } else { Found::Stranger };
    };
    let created = identity.face(user).created;
    // `iat` has whole seconds. An external id does not pass to another person.
    let (is_older, held_from_ms) = match key {
        UserKey::Name(_) => (issued.secs() < created.secs(), named_ms(identity, user)),
        UserKey::ExternalId(_) => (false, created.ms()),
    };
    let lacks_marks = matches!(key, UserKey::ExternalId(_));
    let has_left =
        |it| lacks_marks && identity.may_be_deleted(it) || has_key_at_end(identity, it, key);
    if is_older || issued.ms() <= held_from_ms && disabled(held_from_ms).any(has_left) {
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

/// Returns the time at which the user got its name.
fn named_ms(identity: &dyn Reader, Entity { account, id }: Entity) -> u64 {
    let sides = identity.slot(&NAME.key(account, id)).iter();
    sides.map(|side| side.meta.hlc.ms()).max().unwrap_or_default()
}

/// Returns the users that were disabled in this period, also if they have been deleted.
fn disabled_users(
    identity: &dyn Reader,
    account: AccountId,
    period_ms: RangeInclusive<u64>,
) -> impl Iterator<Item = Entity> {
    let marks = revocation::key(&SESSIONS_ENDED, account, "");
    let users = identity.slots(&marks).filter_map(|(key, sides)| {
        read::<v1::Number, _>(sides).may().find(|at| period_ms.contains(&at.number))?;
        Some(Entity { account, id: KeyRef::from_bytes(&key).ok()?.qualifier.parse().ok()? })
    });
    Vec::from_iter(users).into_iter()
}
