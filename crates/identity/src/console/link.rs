//! The one-time link with which a user chooses a password: an invitation or a reset.
//!
//! **Invariants.** A link takes the password's place in the login profile. So a new password, a new
//! link, a deletion or a conflict ends it, and two concurrent uses leave no working password.

use model::{AccountId, Secret, Timestamp, UniqueId, UserName};
use wire::v1;

use super::{Purpose, calling_node};
use crate::{
    Authority, Ctx, Error, KeyRing, Outcome, Password, Reader, Reply,
    call::writes::Writes,
    credentials::login_profile,
    state::{entity::Entity, field::LOGIN_PROFILE},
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
pub fn open(identity: &dyn Reader, keys: &KeyRing, token: &str, now: Timestamp) -> Option<Link> {
    let v1::SignInLinkToken { account, user, id } = Purpose::UserLink.open(keys, token)?;
    let user = Entity { account: AccountId::from_number(account)?, id: user.parse().ok()? };
    let profile = identity.narrow(&LOGIN_PROFILE, user)?;
    let link = profile.link.as_ref().filter(|link| link.id == id)?;
    let authority = authority(identity, user, link, now)?;
    Some(show(identity, user, link, (Secret::new(token.to_owned()), authority)))
}

pub(crate) fn set_password(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    UseSignInLink { token, password }: &UseSignInLink,
) -> Result<Outcome, Error> {
    calling_node(ctx)?;
    let link = open(identity, ctx.keys, token.expose(), ctx.now);
    let link = link.filter(|link| link.account == ctx.caller.account);
    let Link { account, user: id, authority, .. } = link.ok_or(Error::InvalidClientTokenId)?;
    let (user, mut writes) = (Entity { account, id }, Writes::new(account));
    let mut profile = login_profile::set_password(&mut writes, identity, ctx, user, password)?;
    if let Some(before) = identity.narrow(&LOGIN_PROFILE, user) {
        profile.created_ms = before.created_ms;
    }
    login_profile::put(&mut writes, identity, user, &profile);
    authority.vouch_for_link(identity, &mut writes);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Names the author of a link's use. Its transaction names the root user, as which a node acts.
pub(crate) fn holder(action: &str) -> Option<String> {
    (action == "UseSignInLink").then(|| "the recipient or creator of a sign-in link".to_owned())
}

/// Returns the authority of a stored link, if the link is valid.
pub(crate) fn authority(
    identity: &dyn Reader,
    user: Entity,
    link: &v1::SignInLink,
    now: Timestamp,
) -> Option<Authority> {
    let authority = Authority::decode(&link.authority).filter(|_| now.ms() < link.expires_ms);
    authority.filter(|it| identity.without_copying(|| it.admits_link(identity, user, now)))
}

pub(crate) fn show(
    identity: &dyn Reader,
    user @ Entity { account, id }: Entity,
    link: &v1::SignInLink,
    (token, authority): (Secret<String>, Authority),
) -> Link {
    let (name, expires) = (identity.face(user).name, Timestamp::from_ms(link.expires_ms));
    Link { token, account, user: id, name, expires, authority }
}
