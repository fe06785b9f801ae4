//! The root user's e-mail address and password, and the one-time link that sets them.
//!
//! **Invariants.** The address is part of the login profile, so a contested profile has no address.
//! An address that two accounts took concurrently signs in to neither. A link is bound to the
//! password history, so any new password ends all of the account's links.

use model::{AccountId, Entropy, Secret, Timestamp, UniqueId};
use sha2::{Digest as _, Sha256};
use wire::{Message as _, v1};

use super::{Purpose, calling_node, login, refusal};
use crate::{
    Accounts, Authority, Ctx, Error, KeyRing, Outcome, Password, Reader, Reply,
    call::writes::Writes,
    credentials::{login_profile, mfa_device},
    state::{
        entity::Entity,
        field::{LOGIN_PROFILE, USED_PASSWORD},
    },
};

/// The lifetime of a link.
pub const LINK_VALID_MS: u64 = 24 * 3_600_000;
/// RFC 5321, 4.5.3.1.3.
const EMAIL_BYTES_MAX: usize = 254;

/// An e-mail address in lower case. Writ uses it as a name, and sends no mail.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Email(String);

impl Email {
    /// Accepts `LOCAL@DOMAIN` in printable ASCII.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let (local, domain) = text.split_once('@')?;
        let has_parts = !local.is_empty() && !domain.is_empty() && !domain.contains('@');
        let fits = text.len() <= EMAIL_BYTES_MAX && text.bytes().all(|b| b.is_ascii_graphic());
        (has_parts && fits).then(|| Self(text.to_ascii_lowercase()))
    }
}

/// Uses a link. The caller is a node, acting in the link's account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetRootPassword {
    /// The link's token.
    pub token: Secret<String>,
    /// The new address.
    pub email: Email,
    /// The new password.
    pub password: Password,
}

/// Returns the token of a link that rests on no caller. The shell authorizes the request.
///
/// # Errors
/// When the node has no data key.
pub fn create_link(
    identity: &dyn Reader,
    sealing: (Timestamp, &Entropy, &KeyRing),
    account: AccountId,
    reset_mfa: bool,
) -> Result<Secret<String>, Error> {
    create_link_by(identity, sealing, (account, reset_mfa), Vec::new())
}

/// Like [`create_link`], for the encoded authority of the caller that requests the link.
///
/// # Errors
/// When the node has no data key.
pub fn create_link_by(
    identity: &dyn Reader,
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    (account, reset_mfa): (AccountId, bool),
    authority: Vec<u8>,
) -> Result<Secret<String>, Error> {
    let link = v1::RootLink {
        account: account.number(),
        expires_ms: now.plus_ms(LINK_VALID_MS).ms(),
        history: history(identity, account),
        reset_mfa,
        authority,
    };
    Purpose::RootLink.seal(keys, entropy, &link)
}

/// Opens a link's token, unless it is forged, expired, used or revoked.
pub fn open_link(
    identity: &dyn Reader,
    keys: &KeyRing,
    token: &str,
    now: Timestamp,
) -> Option<(AccountId, v1::RootLink)> {
    let link: v1::RootLink = Purpose::RootLink.open(keys, token)?;
    let account = AccountId::from_number(link.account)?;
    let is_valid = now.ms() < link.expires_ms
        && link.history == history(identity, account)
        && Authority::admits_at(identity, &link.authority, now);
    is_valid.then_some((account, link))
}

/// Whether the root user has an uncontested password.
pub fn has_password(identity: &dyn Reader, account: AccountId) -> bool {
    identity.narrow(&LOGIN_PROFILE, root(account)).is_some_and(|own| own.hash.is_some())
}

/// Finds the only account whose root user may have this address.
pub fn find_account(
    identity: &dyn Reader,
    accounts: &Accounts,
    email: &Email,
) -> Option<AccountId> {
    let mut found = holders(identity, accounts, email);
    found.next().filter(|_| found.next().is_none())
}

pub(crate) fn set_password(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    SetRootPassword { token, email, password }: &SetRootPassword,
) -> Result<Outcome, Error> {
    calling_node(ctx)?;
    let link = open_link(identity, ctx.keys, token.expose(), ctx.now);
    let link = link.filter(|(account, _)| *account == ctx.caller.account);
    let (account, link) = link.ok_or(Error::InvalidClientTokenId)?;
    if holders(identity, ctx.accounts, email).any(|other| other != account) {
        return Err(refusal("Another account uses this e-mail address."));
    }
    let (root, mut writes) = (root(account), Writes::new(account));
    let profile = login_profile::set_password(&mut writes, identity, ctx, root, password)?;
    writes.put(&LOGIN_PROFILE, root.id, &v1::LoginProfile { email: email.0.clone(), ..profile });
    login::mark_used(&mut writes, identity, root, token.expose(), ctx.now);
    if let Some(authority) = Authority::decode(&link.authority) {
        authority.vouch_for(identity, &mut writes);
    }
    for device in mfa_device::of(identity, root).filter(|_| link.reset_mfa) {
        mfa_device::remove_owner(&mut writes, identity, device);
    }
    Ok(Outcome::written(writes, Reply::Done))
}

fn holders(
    identity: &dyn Reader,
    accounts: &Accounts,
    email: &Email,
) -> impl Iterator<Item = AccountId> {
    accounts.0.keys().copied().filter(|account| {
        identity.read(&LOGIN_PROFILE, root(*account)).may().any(|side| side.email == email.0)
    })
}

fn history(identity: &dyn Reader, account: AccountId) -> Vec<u8> {
    let mut hash = Sha256::new();
    for (_, used) in identity.read_all(&USED_PASSWORD, root(account)) {
        used.may().for_each(|side| hash.update(side.encode_to_vec()));
    }
    hash.finalize().to_vec()
}

fn root(account: AccountId) -> Entity {
    Entity { account, id: UniqueId::root(account) }
}
