//! An account's requirement of MFA, and the session in which a user adds a first device.
//!
//! **Invariants.** MFA is required if any side of the slot says so. An enrolment is a step of the
//! sign-in, so no policy can prevent it. Its session can do nothing else, and ends once the user
//! has a device.

use model::{AccountId, Arn, Key, KeyRef, UniqueId, UniqueIdKind};
use wire::v1;

use crate::{
    Caller, Ctx, Error, Outcome, Reader, Reply,
    authz::authorize::{Extra, demand},
    call::writes::Writes,
    credentials::mfa_device,
    facts::marker::Marker,
    state::{
        entity::Entity,
        field::{ACCOUNT_PROPERTY, NAME},
    },
};

/// The qualifier of the slot. IAM's calls on account properties neither show nor set it.
pub(crate) const PROPERTY: &str = "SignIn/RequireMfa";
const ENABLE: &str = "iam:EnableMFADevice";
/// The actions of an enrolment.
pub(crate) const ACTIONS: [&str; 3] =
    ["iam:CreateVirtualMFADevice", "iam:DeleteVirtualMFADevice", ENABLE];

/// Returns true if the caller's account requires MFA.
///
/// # Errors
/// When the caller lacks `iam:GetAccountPasswordPolicy`.
pub fn get(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<bool, Error> {
    demand(identity, ctx, "iam:GetAccountPasswordPolicy", "*", &Extra::new())?;
    Ok(!is_optional(identity, ctx.caller.account))
}

pub(crate) fn set(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    is_required: &bool,
) -> Result<Outcome, Error> {
    demand(identity, ctx, "iam:UpdateAccountPasswordPolicy", "*", &Extra::new())?;
    let (mut writes, root) = (Writes::new(ctx.caller.account), UniqueId::root(ctx.caller.account));
    if *is_required {
        writes.put_of(&ACCOUNT_PROPERTY, root, PROPERTY, &v1::Text { text: "true".to_owned() });
    } else {
        writes.remove_of(&ACCOUNT_PROPERTY, root, PROPERTY);
    }
    Ok(Outcome::written(writes, Reply::Done))
}

/// Returns true unless the account may require MFA. The running command then depends on that.
pub(crate) fn is_optional(identity: &dyn Reader, account: AccountId) -> bool {
    let root = Entity { account, id: UniqueId::root(account) };
    let is_optional = identity.narrow_of(&ACCOUNT_PROPERTY, root, PROPERTY) == Ok(None);
    identity.depend_on(Marker::OptionalMfa(account).id().filter(|_| is_optional));
    is_optional
}

/// Returns the serial number of a device that the caller has created and never enabled.
pub fn abandoned_device(identity: &dyn Reader, caller: &Caller, name: &str) -> Option<Arn> {
    let device = identity.find(caller.account, UniqueIdKind::MfaDevice, name)?;
    let [creation] = identity.slot(&NAME.key(device.account, device.id)) else { return None };
    let is_own = creation.meta.call.author.principal == caller.author().principal;
    let is_unused = mfa_device::owners(identity, device).is_empty()
        && mfa_device::counter(identity, device).enabled_ms == 0;
    (is_own && is_unused).then(|| identity.face(device).arn)
}

pub(crate) fn is_slot(key: &[u8]) -> bool {
    Key::tag_of(key) == Some(ACCOUNT_PROPERTY.tag())
        && KeyRef::from_bytes(key).is_ok_and(|key| key.qualifier == PROPERTY)
}

/// Returns true for an enrolment's call on its own user, or on a device that is named after it.
pub(crate) fn is_own(
    identity: &dyn Reader,
    caller: &Caller,
    (action, resource): (&str, &str),
) -> bool {
    let Some(user) = caller.entity() else { return !resource.contains(":user/") };
    if action == ENABLE {
        return identity.arns(user).iter().any(|arn| arn.as_str() == resource);
    }
    let own = Arn::iam(user.account, format_args!("mfa/{}", identity.face(user).name));
    resource.strip_prefix(own.as_str()).is_some_and(|it| it.is_empty() || it.starts_with('-'))
}
