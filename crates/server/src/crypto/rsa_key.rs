//! RSA keys that this server signs with: PKCS #1 v1.5 with SHA-256, which JSON web tokens call
//! RS256 and CloudTrail's digests `SHA256withRSA`.
//!
//! **Invariants.** The private half shows in no `Debug` and no error. Here `rsa` makes keys and
//! does nothing else with them: AWS-LC signs, in constant time.
//!
//! **Must not know:** what is signed, where a key is kept.

use std::{convert::Infallible, fmt};

use aws_lc_rs::{
    rand::SystemRandom,
    rsa::{KeyPair, PublicKeyComponents},
    signature::{KeyPair as _, RSA_PKCS1_SHA256},
};
use model::Secret;
use rsa::{
    PrivateKey,
    pkcs8::EncodePrivateKey as _,
    rand_core::{TryCryptoRng, TryRng},
};
use thiserror::Error;

use crate::runtime::random;

/// The length of the keys that are made. AWS's are as long.
const BITS: usize = 2048;

/// Bytes that are no private key of RSA, or of one that is too short or too long.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("the RSA key cannot be used: {why}")]
pub struct RsaKeyError {
    why: String,
}

/// A private key.
pub struct RsaKey {
    pkcs8: Secret<Vec<u8>>,
    pair: KeyPair,
}

impl RsaKey {
    /// Makes a new one. That takes a good part of a second of computing: not for an async task.
    pub fn create() -> Self {
        let made = PrivateKey::new(&mut OurRandom, BITS);
        let key = made.expect("the length is one that is supported");
        let pkcs8 = key.to_pkcs8_der().expect("a key that was made is encoded");
        Self::from_pkcs8(Secret::new(pkcs8.as_bytes().to_vec()))
            .expect("a key that was made is one")
    }

    /// From PKCS #8 (DER), as [`Self::pkcs8`] gave it.
    ///
    /// # Errors
    /// When it is no such key of 2048 to 4096 bits.
    pub fn from_pkcs8(pkcs8: Secret<Vec<u8>>) -> Result<Self, RsaKeyError> {
        let pair = KeyPair::from_pkcs8(pkcs8.expose());
        let pair = pair.map_err(|error| RsaKeyError { why: error.to_string() })?;
        Ok(Self { pkcs8, pair })
    }

    /// As PKCS #8 (DER), to seal it or to keep it where only its owner reads.
    pub fn pkcs8(&self) -> &Secret<Vec<u8>> {
        &self.pkcs8
    }

    /// The public half as PKCS #1 (DER).
    pub fn public_key(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    /// The public half as numbers, big-endian: the modulus and the exponent.
    pub fn public_numbers(&self) -> (Vec<u8>, Vec<u8>) {
        let PublicKeyComponents { n, e } = self.pair.public_key().into();
        (n, e)
    }

    /// Signs a message.
    pub fn sign(&self, message: &[u8]) -> Vec<u8> {
        let mut signature = vec![0; self.pair.public_modulus_len()];
        let signed =
            self.pair.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message, &mut signature);
        signed.expect("the signature has the modulus's length");
        signature
    }
}

impl fmt::Debug for RsaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RsaKey").finish_non_exhaustive()
    }
}

/// This process's randomness, as `rsa` asks for it.
pub(crate) struct OurRandom;

impl TryRng for OurRandom {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::from_le_bytes(random::bytes()))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(u64::from_le_bytes(random::bytes()))
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        random::fill(bytes);
        Ok(())
    }
}

impl TryCryptoRng for OurRandom {}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{RSA_PKCS1_2048_8192_SHA256, UnparsedPublicKey};

    use super::*;

    #[test]
    fn what_a_kept_key_signs_its_public_half_verifies() {
        let key = RsaKey::create();
        let kept = RsaKey::from_pkcs8(key.pkcs8().clone()).unwrap();
        let signature = kept.sign(b"message");
        let public = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.public_key());
        assert!(public.verify(b"message", &signature).is_ok());
        assert!(public.verify(b"another", &signature).is_err());
        let (modulus, exponent) = key.public_numbers();
        assert_eq!((modulus.len() * 8, exponent.as_slice()), (BITS, &[1, 0, 1][..]));
        assert!(RsaKey::create().public_key() != key.public_key());
    }

    #[test]
    fn bytes_that_are_no_key_are_refused_without_being_shown() {
        let key = RsaKey::create();
        assert_eq!(format!("{key:?}"), "RsaKey { .. }");
        let short = key.pkcs8().expose()[..100].to_vec();
        for bytes in [Vec::new(), short] {
            let error = RsaKey::from_pkcs8(Secret::new(bytes)).unwrap_err().to_string();
            assert!(error.starts_with("the RSA key cannot be used: "), "{error}");
        }
    }
}
