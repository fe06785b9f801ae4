//! Tells whether a user can sign in with a password, and if not, why.

use model::{AccountId, Timestamp, UniqueId, UserName};
use wire::v1;

use super::{
    Limits, enrolment, link, lockout::Failures, login::last_sign_in, session::password_expiry,
};
use crate::{
    Ctx, Error, Read, Reader,
    credentials::mfa_device,
    iam::user::named_or_own,
    state::{entity::Entity, field::LOGIN_PROFILE},
};

/// Describes a user of the caller's account.
///
/// # Errors
/// When the caller lacks `iam:GetLoginProfile`, or the user does not exist.
pub fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    limits: &Limits,
    user: &UserName,
) -> Result<v1::SignInStatus, Error> {
    let Entity { account, id } = named_or_own(identity, ctx, "iam:GetLoginProfile", Some(user))?;
    Ok(of(identity, (account, id), limits, ctx.now))
}

/// Describes a user for a list or a report. It checks no permission.
pub fn of(
    identity: &dyn Reader,
    (account, id): (AccountId, UniqueId),
    limits: &Limits,
    now: Timestamp,
) -> v1::SignInStatus {
    let user = Entity { account, id };
    let profile = identity.read(&LOGIN_PROFILE, user);
    let open = profile.must().and_then(|profile| profile.link.as_ref());
    let locked = Failures::of(identity, user).and_then(|it| it.locked_until("", limits, now));
    let expires = password_expiry(identity, user).filter(|_| open.is_none());
    let state = match (&profile, open) {
        _ if identity.is_disabled(user) => "disabled",
        (Read::Absent, _) => "none",
        (Read::Contested(_), _) => "conflict",
        (_, Some(open)) if link::authority(identity, user, open, now).is_some() => "invited",
        (_, Some(_)) => "link_ended",
        _ if locked.is_some() => "locked",
        _ if expires.is_some_and(|at| at <= now) => "password_expired",
        (Read::Known(profile), None) if profile.reset_required => "reset_required",
        (Read::Known(_), None) => "enabled",
    };
    v1::SignInStatus {
        state: state.to_owned(),
        locked_until_ms: locked.filter(|_| open.is_none()).map_or(0, Timestamp::ms),
        link_expires_ms: open.map_or(0, |link| link.expires_ms),
        password_expires_ms: expires.map_or(0, Timestamp::ms),
        last_sign_in_ms: last_sign_in(identity, user).map_or(0, Timestamp::ms),
        must_add_mfa: profile.is_possible()
            && mfa_device::of(identity, user).next().is_none()
            && !enrolment::is_optional(identity, account),
    }
}
