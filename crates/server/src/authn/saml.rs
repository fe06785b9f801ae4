//! Verifies the assertions of SAML providers.
//!
//! **Invariants.** Nothing of a response is looked at before the role's account is known to have
//! the provider, and nothing of it is read but what a key of that provider signed. What is decided
//! about an assertion besides, [`identity::sts::saml_assertion`] decides.
//!
//! **Must not know:** roles, trust policies.

mod xml_encryption;
mod xml_signature;

use std::{
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use identity::{
    iam::saml_provider::DecryptionKey,
    sts::saml_assertion::{
        Assertion, AssertionRefusal, AssumeRoleWithSaml, ProviderKeys, VerifiedAssertion,
        provider_keys,
    },
};
use model::Secret;
use tokio::sync::Semaphore;

use self::xml_signature::{Brought, Cause, Sealed, Signed, verified};
use crate::{
    authn::refusal::NoSession,
    engine::handle::{Core, Stopping},
};

/// Who signs nothing may make one thread busy with signatures at a time, and one with ciphers.
/// These take far longer: nobody whose assertion is in clear waits for them.
static VERIFYING: Semaphore = Semaphore::const_new(1);
static DECRYPTING: Semaphore = Semaphore::const_new(1);

/// Verifies that the provider that a call names signed its assertion.
///
/// # Errors
/// When it is no response, of no provider of the role's account, not to be decrypted, or not signed
/// by it.
pub async fn verify(
    core: &Core,
    call: &AssumeRoleWithSaml,
) -> Result<VerifiedAssertion, NoSession> {
    let keys = core.peek(|node| provider_keys(node.identity(), node.accounts(), call))??;
    let ProviderKeys { signing, decryption } = keys;
    let open = || Ok(core.peek(|node| decryption.open(node.keys()))??);
    verify_with(signing, open, call.response.clone()).await
}

/// Verifies a response by these keys. Those that decrypt are asked for only if they are needed.
async fn verify_with(
    signing: Vec<Vec<u8>>,
    decryption: impl FnOnce() -> Result<Vec<DecryptionKey>, NoSession>,
    response: Secret<String>,
) -> Result<VerifiedAssertion, NoSession> {
    let read = move || Ok((read(&signing, response.expose())?, signing));
    let (sealed, signing) = match in_turn(&VERIFYING, read).await? {
        (Read::Clear(assertion), _) => return Ok(assertion),
        (Read::Sealed(sealed), signing) => (sealed, signing),
    };
    let decryption = decryption()?;
    let open = move || {
        let encrypted = sealed.assertion.as_ref().map_err(|cause| *cause);
        let checked = encrypted.and_then(|one| one.check(&decryption, sealed.is_signed()));
        checked.map_err(|cause| AssertionRefusal::EncryptionSetup { cause })?;
        assertion(open(sealed, &signing, &decryption)?, true)
    };
    in_turn(&DECRYPTING, open).await
}

/// Does what takes long where nobody else is answered. It keeps its turn until it is done, also if
/// whoever asked is gone.
async fn in_turn<T: Send + 'static>(
    turns: &'static Semaphore,
    work: impl FnOnce() -> Result<T, AssertionRefusal> + Send + 'static,
) -> Result<T, NoSession> {
    let turn = turns.acquire().await.expect("nobody closes it");
    let work = move || {
        let _turn = turn;
        work()
    };
    Ok(tokio::task::spawn_blocking(work).await.map_err(|_| Stopping)??)
}

enum Read {
    Clear(VerifiedAssertion),
    Sealed(Sealed),
}

fn read(signing: &[Vec<u8>], response: &str) -> Result<Read, AssertionRefusal> {
    let unverified = |cause| AssertionRefusal::Unverified { cause };
    let encoded = response.trim_matches(|c: char| !c.is_ascii_graphic());
    let encoded = encoded.replace(char::is_whitespace, "");
    let bytes = STANDARD.decode(encoded).map_err(|_| AssertionRefusal::NotBase64)?;
    let response =
        model::text::from_utf8(&bytes).ok_or_else(|| unverified("the response is not UTF-8"))?;
    Ok(match verified(response, signing).map_err(unverified)? {
        Brought::Clear(signed) => Read::Clear(assertion(signed, false)?),
        Brought::Sealed(sealed) => Read::Sealed(sealed),
    })
}

/// What was signed of a response whose assertion is encrypted.
fn open(
    sealed: Sealed,
    signing: &[Vec<u8>],
    decryption: &[DecryptionKey],
) -> Result<Signed, AssertionRefusal> {
    let is_signed = sealed.is_signed();
    let assertion = sealed.assertion.as_ref().ok();
    let plain = assertion.and_then(|assertion| assertion.decrypt(decryption, is_signed));
    let Some(plain) = plain else {
        log_withheld("no private key of the provider fits, or the ciphertext is damaged");
        return Err(AssertionRefusal::Encryption);
    };
    sealed.opened(&plain, signing).map_err(|cause| {
        log_withheld(cause);
        AssertionRefusal::Signature
    })
}

/// Logs a cause that depends on the plaintext, and that the caller therefore must not learn.
/// Callers are unauthenticated, so each cause appears at most once a second.
fn log_withheld(cause: Cause) {
    static RECENT: Mutex<Vec<(Cause, Instant)>> = Mutex::new(Vec::new());
    let mut recent = RECENT.lock().unwrap_or_else(PoisonError::into_inner);
    recent.retain(|(_, logged)| logged.elapsed() < Duration::from_secs(1));
    if recent.iter().all(|(other, _)| *other != cause) {
        recent.push((cause, Instant::now()));
        tracing::warn!(cause, "refused an encrypted SAML assertion");
    }
}

fn assertion(
    Signed { text, key }: Signed,
    encrypted: bool,
) -> Result<VerifiedAssertion, AssertionRefusal> {
    Ok(VerifiedAssertion { assertion: Assertion::parse(&text)?, key, encrypted })
}

#[cfg(test)]
mod tests;
