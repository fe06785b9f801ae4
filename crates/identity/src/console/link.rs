//! The one-time link with which a user chooses a password: an invitation or a reset.
//!
//! **Invariants.** A link takes the password's place in the login profile. So a new password, a new
//! link, a deletion or a conflict ends it, and two concurrent uses leave no working password.

use model::{AccountId, Secret, Timestamp, UniqueId, UserName};
use wire::v1;

use super::{Purpose, calling_node};
use crate::{
    Authority, Ctx, Error, Identity, KeyRing, Outcome, Password, Reply,
    authz::authorize::{Extra, demand_named},
    credentials::{
        login_profile,
        mfa_device::{self, OwnMfaDevice, SerialNumber},
    },
    error::SelfServiceFault,
    merge::{
        fact::Fact, footprint::without_copying, missed::returning, preconditions::NEW_DEVICES,
        reliance,
    },
    state::{
        Writes,
        entity::Entity,
        field::{LOGIN_PROFILE, MFA_OWNER},
    },
};

/// The longest lifetime of a link.
pub const VALID_SECS_MAX: u64 = 7 * 86_400;

/// Replaces a user's password with a link.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct CreateSignInLink {
    /// The user.
    pub user: UserName,
    /// The link's lifetime.
    pub valid_secs: u64,
    /// Also deactivates the user's MFA devices.
    pub reset_mfa: bool,
}

/// Uses a link. The caller is a node, acting in the link's account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UseSignInLink {
    token: Secret<String>,
    password: Password,
}

/// A valid link.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Link {
    /// The secret part of its URL.
    pub token: Secret<String>,
    /// The user's account.
    pub account: AccountId,
    /// The user.
    pub user: UniqueId,
    /// The user's name.
    pub name: String,
    /// Its end.
    pub expires: Timestamp,
    /// The authority that created it.
    pub authority: Authority,
}

impl CreateSignInLink {
    /// Returns the command for a link that lasts as long as a root user's.
    pub fn new(user: UserName) -> Self {
        Self { user, valid_secs: super::root::LINK_VALID_MS / 1000, reset_mfa: false }
    }
}

impl UseSignInLink {
    /// Takes the link's token and the new password.
    pub fn new(token: Secret<String>, password: Password) -> Self {
        Self { token, password }
    }
}

/// Opens a link's token, unless it is forged, expired, used or revoked.
pub fn open(identity: &Identity, keys: &KeyRing, token: &str, now: Timestamp) -> Option<Link> {
    let v1::SignInLinkToken { account, user, id } = Purpose::UserLink.open(keys, token)?;
    let user = Entity { account: AccountId::from_number(account)?, id: user.parse().ok()? };
    let profile = identity.read(&LOGIN_PROFILE, user);
    let link = profile.must()?.link.as_ref().filter(|link| link.id == id)?;
    let authority = authority(identity, user, link, now)?;
    Some(show(identity, user, link, (Secret::new(token.to_owned()), authority)))
}

pub(crate) fn create(
    identity: &Identity,
    ctx: &Ctx<'_>,
    CreateSignInLink { user: name, valid_secs, reset_mfa }: &CreateSignInLink,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let stored = identity.may_find(account, name).map(|it| identity.read(&LOGIN_PROFILE, it)).ok();
    let actions = [
        stored.as_ref().is_some_and(|it| it.may_be_absent()).then_some("iam:CreateLoginProfile"),
        stored.as_ref().is_none_or(|it| it.is_possible()).then_some("iam:UpdateLoginProfile"),
    ];
    let mut actions = Vec::from_iter(actions.into_iter().flatten());
    actions.iter().try_for_each(|it| demand_named(identity, ctx, it, name, Extra::new()))?;
    let user = identity.must_find(account, name)?;
    if !(1..=VALID_SECS_MAX).contains(valid_secs) {
        return Err(SelfServiceFault::LinkDuration.into());
    }
    if identity.is_disabled(user) {
        return Err(SelfServiceFault::UserDisabled.into());
    }
    let authority = without_copying(|| Authority::of_link(identity, ctx, &actions, user));
    let ends = ctx.now.plus_ms(valid_secs * 1000);
    let link = v1::SignInLink {
        id: ctx.entropy.text("sign-in-link-id", UniqueId::BASE32, 16),
        expires_ms: authority.needs.ends().map_or(ends, |grant| grant.min(ends)).ms(),
        authority: authority.encode(),
    };
    let id = link.id.clone();
    let token = v1::SignInLinkToken { account: account.number(), user: user.id.to_string(), id };
    let token = Purpose::UserLink.seal(ctx.keys, ctx.entropy, &token)?;
    let reply = Reply::SignInLink(Box::new(show(identity, user, &link, (token, authority))));
    let (mut writes, changed_ms) = (Writes::new(account), ctx.now.ms());
    let created_ms = stored.and_then(|it| Some(it.shown()?.created_ms)).unwrap_or(changed_ms);
    let profile =
        v1::LoginProfile { created_ms, changed_ms, link: Some(link), ..Default::default() };
    login_profile::put(&mut writes, identity, user, &profile);
    for device in mfa_device::of(identity, user).filter(|_| *reset_mfa) {
        let serial = SerialNumber(identity.face(device).arn.to_string());
        // IAM's own call authorizes the removal.
        mfa_device::deactivate(identity, ctx, &OwnMfaDevice { user: Some(name.clone()), serial })?;
        mfa_device::remove_owner(&mut writes, identity, device);
    }
    // The reset also covers a device that another node enables concurrently, or that may return.
    if *reset_mfa {
        demand_named(identity, ctx, "iam:DeactivateMFADevice", name, Extra::new())?;
        actions.push("iam:DeactivateMFADevice");
        for device in returning::devices(identity, (ctx.caller, "CreateSignInLink"), user) {
            writes.remove_of(&MFA_OWNER, device.id, "");
        }
        writes.declare(user.id, Fact::Overrules(NEW_DEVICES));
    }
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &actions, &mut writes)?;
    Ok(Outcome::Write { writes, reply })
}

pub(crate) fn set_password(
    identity: &Identity,
    ctx: &Ctx<'_>,
    UseSignInLink { token, password }: &UseSignInLink,
) -> Result<Outcome, Error> {
    calling_node(ctx)?;
    let link = open(identity, ctx.keys, token.expose(), ctx.now);
    let link = link.filter(|link| link.account == ctx.caller.account);
    let Link { account, user: id, authority, .. } = link.ok_or(Error::InvalidClientTokenId)?;
    let (user, mut writes) = (Entity { account, id }, Writes::new(account));
    let mut profile = login_profile::set_password(&mut writes, identity, ctx, user, password)?;
    if let Some(before) = identity.read(&LOGIN_PROFILE, user).must() {
        profile.created_ms = before.created_ms;
    }
    login_profile::put(&mut writes, identity, user, &profile);
    authority.vouch_for_link(&mut writes);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Names the author of a link's use. Its transaction names the root user, as which a node acts.
pub(crate) fn holder(action: &str) -> Option<String> {
    (action == "UseSignInLink").then(|| "the recipient or creator of a sign-in link".to_owned())
}

/// Returns the authority of a stored link, if the link is valid.
pub(super) fn authority(
    identity: &Identity,
    user: Entity,
    link: &v1::SignInLink,
    now: Timestamp,
) -> Option<Authority> {
    let authority = Authority::decode(&link.authority).filter(|_| now.ms() < link.expires_ms);
    authority.filter(|it| without_copying(|| it.admits_link(identity, user, now)))
}

fn show(
    identity: &Identity,
    user @ Entity { account, id }: Entity,
    link: &v1::SignInLink,
    (token, authority): (Secret<String>, Authority),
) -> Link {
    let (name, expires) = (identity.face(user).name, Timestamp::from_ms(link.expires_ms));
    Link { token, account, user: id, name, expires, authority }
}
