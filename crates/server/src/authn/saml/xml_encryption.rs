//! Encrypted SAML assertions: XML Encryption 1.1 in the one profile that SAML has (SAML 2.0 core,
//! 2.2.4), for one recipient, whose key came with RSA-OAEP.
//!
//! AES-GCM proves that nobody changed what it encrypted. AES-CBC proves nothing: whoever changes a
//! ciphertext and learns whether it made sense reads it in the end ("How to break XML encryption",
//! Jager and Somorovsky, 2011), also one that was made with AES-GCM ("One bad apple", 2013). It is
//! therefore taken only where a signature covers the ciphertext. For the same reason there is no
//! PKCS #1 v1.5, whatever covers it: its padding tells of the key.
//!
//! **Invariants.** A named cause depends only on the visible XML and on whether the provider has a
//! key. Once decryption starts, all failures look alike: if RSA-OAEP fails, a random content key
//! takes over. The plaintext is untrusted, because encryption needs only the public key.
//!
//! **Must not know:** signatures, whose keys these are.

use aws_lc_rs::aead::{AES_128_GCM, AES_256_GCM, Aad, Algorithm, LessSafeKey, Nonce, UnboundKey};
use cbc::cipher::{BlockModeDecrypt, KeyIvInit, block_padding::NoPadding};
use identity::iam::saml_provider::DecryptionKey;
use rsa::{
    PrivateKey, oaep::DecryptingKey, pkcs1::DecodeRsaPrivateKey as _, sha2::Sha256,
    traits::RandomizedDecryptor as _,
};
use sha1::Sha1;
use uppsala::{Document, NodeId};
use zeroize::Zeroizing;

use super::xml_signature::{Cause, attribute, children, decoded, is, plain_algorithm};
use crate::{crypto::rsa_key::OurRandom, runtime::random};

const ENCRYPTION: &str = "http://www.w3.org/2001/04/xmlenc#";
const ENCRYPTION_11: &str = "http://www.w3.org/2009/xmlenc11#";
const SIGNATURE: &str = "http://www.w3.org/2000/09/xmldsig#";
const ELEMENT: &str = "http://www.w3.org/2001/04/xmlenc#Element";

/// Keys that are tried, at most: nodes that are cut off may each have added some.
const KEYS_MAX: usize = 4;
/// The bytes of AES-GCM's nonce, and of a block of AES: XML Encryption 1.1, 5.2.
const NONCE_BYTES: usize = 12;
const BLOCK_BYTES: usize = 16;

/// An assertion that is encrypted.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Encrypted {
    cipher: Cipher,
    text: Vec<u8>,
    transport: Transport,
    key: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cipher {
    Aes128Gcm,
    Aes256Gcm,
    Aes128Cbc,
    Aes256Cbc,
}

/// RSA-OAEP, by its digest and its mask's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Transport {
    digest: Digest,
    mask: Digest,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Digest {
    Sha1,
    Sha256,
}

impl Encrypted {
    /// Reads an `EncryptedAssertion`.
    pub(super) fn read(document: &Document<'_>, assertion: NodeId) -> Result<Self, Cause> {
        let all = document.descendants(assertion).into_iter();
        let is_key = |node: &NodeId| is(document, *node, ENCRYPTION, "EncryptedKey");
        // The key stands in what it encrypts, or beside it. One for another recipient is refused:
        // nobody then has keys tried without end.
        let keys: Vec<_> = all.filter(is_key).collect();
        let [key] = keys.try_into().map_err(|_| "the assertion needs exactly one EncryptedKey")?;
        let data = one(document, assertion, "EncryptedData")
            .filter(|data| attribute(document, *data, "Type").unwrap_or(ELEMENT) == ELEMENT)
            .ok_or("the assertion needs exactly one EncryptedData of type Element")?;
        let cipher = one(document, data, "EncryptionMethod")
            .and_then(|method| Cipher::of(plain_algorithm(document, method)?))
            .ok_or("content encryption must be AES-GCM or AES-CBC with 128 or 256 bits")?;
        let transport = one(document, key, "EncryptionMethod")
            .and_then(|method| Transport::of(document, method))
            .ok_or("key transport must be RSA-OAEP with SHA-1 or SHA-256")?;
        let bytes = |node| value(document, node).ok_or("a CipherValue is missing or not base64");
        Ok(Self { cipher, text: bytes(data)?, transport, key: bytes(key)? })
    }

    /// Checks the preconditions of [`Self::decrypt`] without using a key.
    pub(super) fn check(&self, keys: &[DecryptionKey], is_signed: bool) -> Result<(), Cause> {
        if !is_signed && !self.cipher.is_authentic() {
            return Err("AES-CBC needs a signed response; sign the response or use AES-GCM");
        }
        if keys.is_empty() {
            return Err("the provider has no private key");
        }
        Ok(())
    }

    /// The text, if one of the keys decrypts it. `is_signed` says whether somebody is known to have
    /// signed the ciphertext.
    pub(super) fn decrypt(&self, keys: &[DecryptionKey], is_signed: bool) -> Option<String> {
        self.check(keys, is_signed).ok()?;
        let try_key = |key| {
            let key = self.transport.open(key, &self.key);
            let key = key.filter(|key| key.len() == self.cipher.key_bytes());
            let key = key.unwrap_or_else(|| {
                let mut none = Zeroizing::new(vec![0; self.cipher.key_bytes()]);
                random::fill(&mut none);
                none
            });
            String::from_utf8(self.cipher.decrypt(&key, &self.text)?).ok()
        };
        keys.iter().take(KEYS_MAX).find_map(try_key)
    }
}

impl Cipher {
    fn of(name: &str) -> Option<Self> {
        Some(match name {
            "http://www.w3.org/2009/xmlenc11#aes128-gcm" => Self::Aes128Gcm,
            "http://www.w3.org/2009/xmlenc11#aes256-gcm" => Self::Aes256Gcm,
            "http://www.w3.org/2001/04/xmlenc#aes128-cbc" => Self::Aes128Cbc,
            "http://www.w3.org/2001/04/xmlenc#aes256-cbc" => Self::Aes256Cbc,
            _ => return None,
        })
    }

    fn is_authentic(self) -> bool {
        matches!(self, Self::Aes128Gcm | Self::Aes256Gcm)
    }

    fn key_bytes(self) -> usize {
        match self {
            Self::Aes128Gcm | Self::Aes128Cbc => 16,
            Self::Aes256Gcm | Self::Aes256Cbc => 32,
        }
    }

    fn decrypt(self, key: &[u8], text: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Aes128Gcm => gcm(&AES_128_GCM, key, text),
            Self::Aes256Gcm => gcm(&AES_256_GCM, key, text),
            Self::Aes128Cbc => cbc::<cbc::Decryptor<aes::Aes128>>(key, text),
            Self::Aes256Cbc => cbc::<cbc::Decryptor<aes::Aes256>>(key, text),
        }
    }
}

fn gcm(algorithm: &'static Algorithm, key: &[u8], text: &[u8]) -> Option<Vec<u8>> {
    let key = LessSafeKey::new(UnboundKey::new(algorithm, key).ok()?);
    let (nonce, text) = text.split_at_checked(NONCE_BYTES)?;
    let nonce = Nonce::try_assume_unique_for_key(nonce).ok()?;
    let mut text = text.to_vec();
    let length = key.open_in_place(nonce, Aad::empty(), &mut text).ok()?.len();
    text.truncate(length);
    Some(text)
}

/// The last byte says how long the padding is; what is in it is anything (XML Encryption, 5.2).
fn cbc<D: BlockModeDecrypt + KeyIvInit>(key: &[u8], text: &[u8]) -> Option<Vec<u8>> {
    let (first, text) = text.split_at_checked(BLOCK_BYTES)?;
    let decryptor = D::new_from_slices(key, first).ok()?;
    let mut plain = decryptor.decrypt_padded_vec::<NoPadding>(text).ok()?;
    let padding = usize::from(*plain.last()?);
    let length = plain.len().checked_sub(padding)?;
    (1..=BLOCK_BYTES).contains(&padding).then(|| plain.truncate(length))?;
    Some(plain)
}

impl Transport {
    fn of(document: &Document<'_>, method: NodeId) -> Option<Self> {
        let (mut digest, mut mask) = (Digest::Sha1, Digest::Sha1);
        let has_mask = match attribute(document, method, "Algorithm")? {
            "http://www.w3.org/2001/04/xmlenc#rsa-oaep-mgf1p" => false,
            "http://www.w3.org/2009/xmlenc11#rsa-oaep" => true,
            _ => return None,
        };
        for part in children(document, method) {
            let algorithm = plain_algorithm(document, part)?;
            if is(document, part, SIGNATURE, "DigestMethod") {
                digest = match algorithm {
                    "http://www.w3.org/2000/09/xmldsig#sha1" => Digest::Sha1,
                    "http://www.w3.org/2001/04/xmlenc#sha256" => Digest::Sha256,
                    _ => return None,
                };
            } else if has_mask && is(document, part, ENCRYPTION_11, "MGF") {
                mask = match algorithm {
                    "http://www.w3.org/2009/xmlenc11#mgf1sha1" => Digest::Sha1,
                    "http://www.w3.org/2009/xmlenc11#mgf1sha256" => Digest::Sha256,
                    _ => return None,
                };
            } else {
                return None;
            }
        }
        Some(Self { digest, mask })
    }

    fn open(self, DecryptionKey(key): &DecryptionKey, text: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let key = PrivateKey::from_pkcs1_der(key.expose()).ok()?;
        let opened = match (self.digest, self.mask) {
            (Digest::Sha1, Digest::Sha1) => {
                DecryptingKey::<Sha1, Sha1>::new(key).decrypt_with_rng(&mut OurRandom, text)
            }
            (Digest::Sha1, Digest::Sha256) => {
                DecryptingKey::<Sha1, Sha256>::new(key).decrypt_with_rng(&mut OurRandom, text)
            }
            (Digest::Sha256, Digest::Sha1) => {
                DecryptingKey::<Sha256, Sha1>::new(key).decrypt_with_rng(&mut OurRandom, text)
            }
            (Digest::Sha256, Digest::Sha256) => {
                DecryptingKey::<Sha256, Sha256>::new(key).decrypt_with_rng(&mut OurRandom, text)
            }
        };
        opened.ok().map(Zeroizing::new)
    }
}

/// The one element in another that XML Encryption calls so.
fn one(document: &Document<'_>, element: NodeId, name: &str) -> Option<NodeId> {
    let all = children(document, element).into_iter();
    let [one] = all
        .filter(|node| is(document, *node, ENCRYPTION, name))
        .collect::<Vec<_>>()
        .try_into()
        .ok()?;
    Some(one)
}

/// The bytes that an element has in itself, not somewhere else.
fn value(document: &Document<'_>, element: NodeId) -> Option<Vec<u8>> {
    let data = one(document, element, "CipherData")?;
    decoded(document, one(document, data, "CipherValue")?)
}
