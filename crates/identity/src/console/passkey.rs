//! Passkeys: MFA devices that hold a WebAuthn public key in place of a TOTP seed.
//!
//! **Invariants.** A passkey uses the fields of an MFA device, so the same quota, conflict rules
//! and revocation apply. It is enabled at creation, and deactivating it deletes it.

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use model::{Entropy, Timestamp, UniqueId, UniqueIdKind, UserName};
use wire::{Message as _, v1};

use super::refusal;
use crate::{
    Caller, Ctx, Error, KeyRing, Outcome, Quota, Reader, Reply,
    call::writes::Writes,
    credentials::{mfa_device, user_credential},
    reader::entities,
    state::{
        entity::Entity,
        field::{MFA_COUNTER, MFA_OWNER, MFA_SEED},
    },
};

/// The path in a passkey's serial number.
pub const PATH: &str = "/passkey/";

const CHALLENGE_VALID_MS: u64 = 15 * 60_000;

/// A usable passkey.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passkey {
    /// The MFA device.
    pub device: UniqueId,
    /// The WebAuthn credential.
    pub credential: v1::Passkey,
}

/// An assertion whose signature, challenge and origin the shell verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VerifiedPasskey {
    /// The MFA device.
    pub device: UniqueId,
    /// The authenticator's signature counter.
    pub sign_count: u32,
}

/// Adds a passkey for the caller. Requires `iam:EnableMFADevice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterPasskey {
    /// A label, with the syntax of a user name. The device's name adds a random suffix.
    pub label: UserName,
    /// The WebAuthn credential.
    pub credential: v1::Passkey,
    /// The authenticator's signature counter.
    pub sign_count: u32,
}

/// Returns the caller's uncontested passkeys.
pub fn usable(identity: &dyn Reader, caller: &Caller) -> Vec<Passkey> {
    let owner = Entity { account: caller.account, id: caller.unique_id() };
    mfa_device::of(identity, owner)
        .filter(|device| mfa_device::enabled_for(identity, *device) == Some(owner.id))
        .filter_map(|device| {
            let credential = identity.narrow(&MFA_SEED, device)?.passkey.clone()?;
            Some(Passkey { device: device.id, credential })
        })
        .collect()
}

/// Returns a new challenge for one registration in a console session.
pub fn challenge(
    session_id: &str,
    (now, entropy, keys): (Timestamp, &Entropy, &KeyRing),
) -> Option<String> {
    let ends = now.plus_ms(CHALLENGE_VALID_MS).ms().to_be_bytes();
    let sealed =
        keys.seal_token(&challenge_aad(session_id), &ends, entropy, "passkey-challenge")?;
    Some(URL_SAFE_NO_PAD.encode(sealed.encode_to_vec()))
}

/// Returns true for a [`challenge`] of this session that has not expired.
pub fn is_challenge(text: &str, session_id: &str, (now, keys): (Timestamp, &KeyRing)) -> bool {
    let ends = || {
        let sealed = v1::Sealed::decode(URL_SAFE_NO_PAD.decode(text).ok()?.as_slice()).ok()?;
        let plain = keys.open_token(&challenge_aad(session_id), &sealed)?;
        Some(u64::from_be_bytes(*plain.expose().first_chunk()?))
    };
    ends().is_some_and(|ends| now.ms() < ends)
}

fn challenge_aad(session_id: &str) -> String {
    format!("{session_id}|passkey-challenge")
}

pub(crate) fn is_passkey(identity: &dyn Reader, device: Entity) -> bool {
    identity.read(&MFA_SEED, device).may().any(|side| side.passkey.is_some())
}

pub(crate) fn register(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    RegisterPasskey { label, credential, sign_count }: &RegisterPasskey,
) -> Result<Outcome, Error> {
    const KIND: UniqueIdKind = UniqueIdKind::MfaDevice;
    // AWS registers a security key in two calls, and policies can allow each separately.
    let permit = |step: &str| {
        let step = policy::ContextValue::Known(vec![step.to_owned()]);
        let extra = vec![("iam:RegisterSecurityKey".to_owned(), step)];
        user_credential::owner_with(identity, ctx, "iam:EnableMFADevice", None, extra)
    };
    let owner = permit("Create").and_then(|_| permit("Activate"))?;
    ctx.caller.console().ok_or_else(|| refusal("Only a console session can add a passkey."))?;
    user_credential::check_owner(identity, owner)?;
    if usable(identity, ctx.caller).iter().any(|other| other.credential.id == credential.id) {
        return Err(refusal("This passkey is already registered."));
    }
    Quota::MfaDevicesPerUser.allow(mfa_device::of(identity, owner).count() + 1)?;
    identity.allow(Quota::MfaDevicesPerAccount, identity.count(owner.account, KIND) + 1)?;
    let id = UniqueId::generate(KIND, ctx.entropy, "mfa-device-id");
    let name = format!("{label}-{}", ctx.entropy.text("passkey-name", UniqueId::BASE32, 12));
    let mut writes = Writes::new(owner.account);
    entities::create(&mut writes, id, ctx.now, &name, PATH);
    writes.put(&MFA_SEED, id, &v1::MfaSeed { seed: None, passkey: Some(credential.clone()) });
    writes.put(&MFA_OWNER, id, &v1::Text { text: owner.id.to_string() });
    let (last_step, enabled_ms) = (u64::from(*sign_count), ctx.now.ms());
    writes.put(&MFA_COUNTER, id, &v1::MfaCounter { last_step, drift: 0, enabled_ms });
    writes.reassert_head(identity, owner.id);
    Ok(Outcome::written(writes, Reply::Done))
}

/// Returns the device's next counter if it accepts the assertion. A counter that fails to grow
/// indicates a cloned authenticator, but synced passkeys always report 0 (WebAuthn, 6.1.1).
pub(super) fn advance(
    identity: &dyn Reader,
    device: Entity,
    verified: &VerifiedPasskey,
) -> Option<v1::MfaCounter> {
    identity.narrow(&MFA_SEED, device).filter(|_| device.id == verified.device)?;
    let (before, last_step) = (mfa_device::counter(identity, device), verified.sign_count.into());
    let is_fresh = last_step > before.last_step || before.last_step == 0;
    is_fresh.then_some(v1::MfaCounter { last_step, ..before })
}
