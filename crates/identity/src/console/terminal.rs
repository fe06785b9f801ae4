//! `writ login`: exchanges a browser's approval for temporary credentials.
//!
//! **Invariants.** A code works once, and only with the PKCE verifier (RFC 7636) of its request.
//! The credentials carry the claims and the revocation checks of the browser's sign-in. So do the
//! role sessions that they start, which therefore cannot outlive it.

use model::{Entropy, Secret, Timestamp, UniqueId};
use wire::v1;

use super::{
    Purpose, fingerprint,
    login::{is_used, mark_used, may_be_pruned},
    refusal,
    session::{self, SignedIn},
};
use crate::{
    Caller, Ctx, Error, KeyRing, Outcome, Principal, Reader, Reply,
    call::writes::Writes,
    state::entity::Entity,
    sts::{ROOT_SECS_MAX, mint_until},
};

/// The time between the approval and the use of its code.
const CODE_VALID_MS: u64 = 300_000;

/// Exchanges a code for credentials. The caller is the one that [`approver`] returns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedeemLoginCode {
    /// The code from [`approve`].
    pub code: Secret<String>,
    /// The text whose SHA-256 is the request's challenge.
    pub verifier: Secret<String>,
}

/// Returns the time at which credentials that are approved at `now` expire.
pub fn expiry(session: &SignedIn, now: Timestamp) -> Timestamp {
    let end = session.original.session.as_ref().map_or(now, |session| session.expires);
    match session.original.principal {
        Principal::Root => end.min(now.plus_ms(u64::from(ROOT_SECS_MAX) * 1000)),
        Principal::User(_) | Principal::Role(_) => end,
    }
}

/// Returns a code for the principal that signed in. A role switch has no effect on it.
///
/// # Errors
/// When the sign-in is not complete, or the node has no data key.
pub fn approve(
    session: &SignedIn,
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
    challenge: &str,
) -> Result<Secret<String>, Error> {
    if session.must_change_password {
        return Err(refusal("Change your password before you sign in a terminal."));
    }
    if session.must_add_mfa() {
        return Err(refusal("Add an MFA device before you sign in a terminal."));
    }
    let code = v1::LoginCode {
        cookie: Some(v1::ConsoleCookie { switched: None, ..session.cookie.clone() }),
        terminal: entropy.text("terminal-id", UniqueId::BASE32, 20),
        challenge: challenge.to_owned(),
        redeem_by_ms: now.plus_ms(CODE_VALID_MS).ms(),
        expires_ms: expiry(session, now).ms(),
    };
    Purpose::LoginCode.seal(keys, entropy, &code)
}

/// Returns the principal that approved a code.
///
/// # Errors
/// When the code is forged, expired or for another verifier, or its sign-in has ended.
pub fn approver(
    identity: &dyn Reader,
    keys: &KeyRing,
    command: &RedeemLoginCode,
    now: Timestamp,
) -> Result<Caller, Error> {
    open(identity, keys, command, now).map(|(caller, ..)| caller).ok_or_else(invalid_code)
}

pub(crate) fn redeem(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    command: &RedeemLoginCode,
) -> Result<Outcome, Error> {
    let opened = open(identity, ctx.keys, command, ctx.now);
    let (caller, claims, code) =
        opened.filter(|(it, ..)| it == ctx.caller).ok_or_else(invalid_code)?;
    let owner = Entity { account: caller.account, id: caller.unique_id() };
    let issued_ms = code.redeem_by_ms.saturating_sub(CODE_VALID_MS);
    if is_used(identity, owner, &code.terminal) || may_be_pruned(identity, &caller, issued_ms) {
        return Err(refusal("The code was already used."));
    }
    let mut writes = Writes::new(owner.account);
    mark_used(&mut writes, identity, owner, &code.terminal, ctx.now);
    let console = caller.console().ok_or_else(invalid_code)?;
    let sign_in = Some(console.to_claim(&code.terminal, code.expires_ms));
    // The issue time stays that of the sign-in, for policies that revoke older sessions.
    let expires = Timestamp::from_ms(code.expires_ms);
    let minting = (Timestamp::from_ms(claims.issued_ms), ctx.entropy, ctx.keys);
    let credentials = mint_until(
        identity,
        minting,
        owner.account,
        expires,
        v1::SessionClaims { sign_in, ..claims },
        0,
    )?;
    Ok(Outcome::written(writes, Reply::GetSessionToken(credentials)))
}

fn open(
    identity: &dyn Reader,
    keys: &KeyRing,
    RedeemLoginCode { code, verifier }: &RedeemLoginCode,
    now: Timestamp,
) -> Option<(Caller, v1::SessionClaims, v1::LoginCode)> {
    let code: v1::LoginCode = Purpose::LoginCode.open(keys, code.expose())?;
    if now.ms() >= code.redeem_by_ms || fingerprint(verifier.expose()) != code.challenge {
        return None;
    }
    let cookie = code.cookie.as_ref()?;
    let claims = cookie.signed_in.clone()?;
    Some((session::caller(identity, cookie, &claims, now)?, claims, code))
}

fn invalid_code() -> Error {
    refusal("The code is incomplete, expired or from another login, or the sign-in has ended.")
}
