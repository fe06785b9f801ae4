//! Verifies passkeys, as in sections 7.1 and 7.2 of WebAuthn Level 2.
//!
//! Writ requests no attestation. The browser supplies the public key as SubjectPublicKeyInfo
//! (section 5.2.1.1), so the node parses no CBOR.
//!
//! **Must not know:** users, sessions, stored signature counters.

use aws_lc_rs::signature::{self, UnparsedPublicKey, VerificationAlgorithm};
use data_encoding::BASE64URL_NOPAD;
use serde::{Deserialize, Deserializer, de::Error as _};
use sha2::{Digest as _, Sha256};
use wire::v1;
use x509_parser::{prelude::FromDer as _, public_key::PublicKey, x509::SubjectPublicKeyInfo};

/// The COSE identifiers of the supported algorithms.
const ES256: i32 = -7;
const EDDSA: i32 = -8;
const RS256: i32 = -257;
const USER_PRESENT: u8 = 1;
const RESPONSE_BYTES_MAX: usize = 16 << 10;
const ID_BYTES_MAX: usize = 1023;

/// The rule that a response breaks.
pub type Cause = &'static str;

/// The values that a response must repeat.
#[derive(Clone, Copy)]
pub struct Expected<'a> {
    /// The origin of the request. Its host is the relying party id.
    pub origin: &'a str,
    /// The challenge.
    pub challenge: &'a str,
}

/// An authenticator's response, as `passkey.js` encodes it.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct PasskeyResponse {
    id: Binary,
    client_data: Binary,
    authenticator_data: Binary,
    signature: Binary,
    public_key: Binary,
    algorithm: i32,
    transports: Vec<String>,
}

const TRANSPORTS: [&str; 6] = ["ble", "hybrid", "internal", "nfc", "smart-card", "usb"];

#[derive(Default)]
struct Binary(Vec<u8>);

impl<'de> Deserialize<'de> for Binary {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        BASE64URL_NOPAD.decode(text.as_bytes()).map(Self).map_err(D::Error::custom)
    }
}

#[derive(Deserialize)]
struct ClientData {
    r#type: String,
    challenge: Binary,
    origin: String,
    #[serde(default, rename = "crossOrigin")]
    cross_origin: bool,
}

impl PasskeyResponse {
    /// Parses a response.
    ///
    /// # Errors
    /// When it is malformed or too long.
    pub fn parse(json: &str) -> Result<Self, Cause> {
        if json.len() > RESPONSE_BYTES_MAX {
            return Err("the response is longer than 16384 bytes");
        }
        serde_json::from_str(json).map_err(|_| "the response is malformed")
    }

    /// Returns the challenge that the response claims to answer.
    pub(crate) fn challenge(&self) -> String {
        let data = serde_json::from_slice::<ClientData>(&self.client_data.0);
        data.ok().and_then(|data| String::from_utf8(data.challenge.0).ok()).unwrap_or_default()
    }

    /// Verifies a registration. Returns the credential and its signature counter.
    ///
    /// # Errors
    /// When the response is for another request, or its key is unsupported.
    pub fn register(&self, expected: Expected<'_>) -> Result<(v1::Passkey, u32), Cause> {
        let (relying_party, sign_count) = self.check("webauthn.create", expected)?;
        if !(1..=ID_BYTES_MAX).contains(&self.id.0.len()) {
            return Err("the credential id must have 1 to 1023 bytes");
        }
        let key = SubjectPublicKeyInfo::from_der(&self.public_key.0);
        let (_, key) = key.map_err(|_| "the public key is malformed")?;
        let public_key = key.subject_public_key.data.to_vec();
        let is_supported = match (self.algorithm, key.parsed()) {
            (ES256, Ok(PublicKey::EC(_))) => public_key.len() == 65,
            (RS256, Ok(PublicKey::RSA(rsa))) => (2048..=8192).contains(&rsa.key_size()),
            (EDDSA, _) => public_key.len() == 32,
            _ => false,
        };
        if !is_supported {
            return Err("the key is not P-256, Ed25519 or RSA with 2048 to 8192 bits");
        }
        let (id, algorithm) = (self.id.0.clone(), self.algorithm);
        let transports =
            TRANSPORTS.into_iter().map(str::to_owned).filter(|it| self.transports.contains(it));
        let transports = transports.collect();
        Ok((v1::Passkey { id, relying_party, algorithm, public_key, transports }, sign_count))
    }

    /// Verifies an assertion by a stored passkey. Returns the signature counter.
    ///
    /// # Errors
    /// When the response is for another request, or the passkey did not sign it.
    pub fn assert(&self, expected: Expected<'_>, passkey: &v1::Passkey) -> Result<u32, Cause> {
        let (relying_party, sign_count) = self.check("webauthn.get", expected)?;
        // The client chooses the Host header, so only the stored host name stops a phishing proxy.
        if self.id.0 != passkey.id || relying_party != passkey.relying_party {
            return Err("the response is from another passkey");
        }
        let algorithm: &dyn VerificationAlgorithm = match passkey.algorithm {
            ES256 => &signature::ECDSA_P256_SHA256_ASN1,
            EDDSA => &signature::ED25519,
            RS256 => &signature::RSA_PKCS1_2048_8192_SHA256,
            _ => return Err("the algorithm is unsupported"),
        };
        let mut signed = self.authenticator_data.0.clone();
        signed.extend(Sha256::digest(&self.client_data.0));
        let key = UnparsedPublicKey::new(algorithm, &passkey.public_key);
        key.verify(&signed, &self.signature.0).map_err(|_| "the signature is wrong")?;
        Ok(sign_count)
    }

    /// Checks the parts that both ceremonies share. Returns the relying party id and the counter.
    fn check(&self, ceremony: &str, expected: Expected<'_>) -> Result<(String, u32), Cause> {
        let client: ClientData = serde_json::from_slice(&self.client_data.0)
            .map_err(|_| "the client data is malformed")?;
        if client.r#type != ceremony || client.challenge.0 != expected.challenge.as_bytes() {
            return Err("the response answers another challenge");
        }
        if client.origin != expected.origin || client.cross_origin {
            return Err("the response is for another origin");
        }
        let url = reqwest::Url::parse(expected.origin).ok();
        let host = url.as_ref().and_then(|url| url.domain()).ok_or("passkeys need a host name")?;
        let Some((host_hash, &[flags, a, b, c, d, ..])) =
            self.authenticator_data.0.split_first_chunk::<32>()
        else {
            return Err("the authenticator data is too short");
        };
        if host_hash[..] != Sha256::digest(host)[..] {
            return Err("the response is for another host");
        }
        if flags & USER_PRESENT == 0 {
            return Err("the authenticator did not test for user presence");
        }
        Ok((host.to_owned(), u32::from_be_bytes([a, b, c, d])))
    }
}
