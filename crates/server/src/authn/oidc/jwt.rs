//! Signed JSON web tokens and the keys that verify them. RFC 7515 (compact form), 7517, 7518, 8037.
//!
//! **Invariants.** A key verifies with algorithms of its own kind alone, and with the one that it
//! names if it names one; `none` and the algorithms of shared secrets are no algorithms here. What
//! a token's header asks for beyond its algorithm and key (`crit`) is refused.
//!
//! **Must not know:** claims, who is trusted, where keys come from.

use aws_lc_rs::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use p521::ecdsa::signature::Verifier as _;
use serde::Deserialize;

/// The limit on usable keys of one issuer. AWS accepts 100 RSA and 100 EC keys.
const KEYS_MAX: usize = 256;

/// The types of JWTs that are no credential of their subject. RFC 8725, section 3.11.
const OTHER_PURPOSES: [&str; 6] = [
    "dpop+jwt",
    "logout+jwt",
    "oauth-authz-req+jwt",
    "oauth-id-jag+jwt",
    "secevent+jwt",
    "token-introspection+jwt",
];

/// The rule that a token or a key breaks. It is constant, so it cannot leak the token.
type Cause = &'static str;

/// How a token is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Algorithm {
    RS256,
    RS384,
    RS512,
    PS256,
    PS384,
    PS512,
    ES256,
    ES384,
    ES512,
    #[serde(rename = "EdDSA")]
    EdDsa,
}

/// Keys that are tried for one token, at most: it should name its key.
const KEYS_TRIED_MAX: usize = 4;
/// The longest modulus of an RSA key, in bytes, and the longest exponent: what is longer costs more
/// than anybody may ask for without a signature.
const RSA_BYTES_MAX: (usize, usize) = (512, 4);

/// The shortest RSA modulus that AWS-LC verifies with.
const RSA_BYTES_MIN: usize = 256;

/// A token taken apart. Nothing of it is verified.
pub(super) struct Jwt<'a> {
    algorithm: Algorithm,
    key_id: Option<String>,
    /// The header's `typ` in lower case, without `application/`.
    pub(super) media_type: String,
    /// What it says.
    pub(super) payload: Vec<u8>,
    signed: &'a str,
    signature: Vec<u8>,
}

#[derive(Deserialize)]
struct Header {
    alg: serde_json::Value,
    kid: Option<String>,
    crit: Option<serde_json::Value>,
    #[serde(default)]
    typ: serde_json::Value,
}

impl<'a> Jwt<'a> {
    /// Parses a token. Clients send token files verbatim, so this ignores all but printable ASCII
    /// around it.
    pub(super) fn parse(token: &'a str) -> Result<Self, Cause> {
        let token = token.trim_matches(|c: char| !c.is_ascii_graphic());
        if token.contains('\0') {
            return Err("the token has NUL characters; convert its file from UTF-16 to UTF-8");
        }
        if token.contains(char::is_whitespace) {
            return Err("the token contains a space or a line break");
        }
        let parts = "the token does not have three parts separated by dots";
        let (signed, signature) = token.rsplit_once('.').ok_or(parts)?;
        let split = signed.split_once('.').filter(|(_, payload)| !payload.contains('.'));
        let (header, payload) = split.ok_or(parts)?;
        let decode = |text: &str| {
            URL_SAFE_NO_PAD.decode(text).map_err(|_| "the token is not unpadded base64url")
        };
        let Header { alg, kid, crit, typ } = serde_json::from_slice(&decode(header)?).map_err(
            |_| "the header is not a JSON object with `alg` and an optional `kid` string",
        )?;
        if crit.is_some() {
            return Err("the header parameter `crit` is not supported");
        }
        let media_type = typ.as_str().unwrap_or_default().to_ascii_lowercase();
        let media_type = media_type.trim_start_matches("application/").to_owned();
        if OTHER_PURPOSES.contains(&media_type.as_str()) {
            return Err("its `typ` says that it is neither an access token nor an ID token");
        }
        let algorithm = serde_json::from_value(alg)
            .map_err(|_| "`alg` must be RS256/384/512, PS256/384/512, ES256/384/512 or EdDSA")?;
        Ok(Self {
            algorithm,
            key_id: kid,
            media_type,
            payload: decode(payload)?,
            signed,
            signature: decode(signature)?,
        })
    }

    /// Checks that a key of the set verifies the token.
    pub(super) fn check_signature(&self, set: &KeySet) -> Result<(), Cause> {
        let fits = |key: &&Key| self.is_for(key) && key.material.supports(self.algorithm);
        let candidates = set.usable.iter().filter(fits);
        if candidates.clone().take(KEYS_TRIED_MAX).any(|key| self.verify(key).is_some()) {
            return Ok(());
        }
        Err(match candidates.count() {
            0 => self.why_no_key(set),
            1..=KEYS_TRIED_MAX => "the signature does not match the issuer's key",
            _ => "more than 4 keys fit the token, so it needs a unique `kid`",
        })
    }

    fn why_no_key(&self, KeySet { usable, skipped }: &KeySet) -> Cause {
        let is_named = |id: &Option<String>| self.key_id.is_none() || self.key_id == *id;
        if usable.iter().any(|key| is_named(&key.id)) {
            return "the token's `alg` does not match the issuer's key";
        }
        let skipped = skipped.iter().find(|(id, _)| is_named(id));
        skipped.map_or("the issuer has no key with the token's `kid`", |(_, cause)| cause)
    }

    fn is_for(&self, key: &Key) -> bool {
        let named = self.key_id.is_none() || self.key_id == key.id;
        named && key.algorithm.is_none_or(|algorithm| algorithm == self.algorithm)
    }

    /// Verifies with a key that supports the token's algorithm.
    fn verify(&self, key: &Key) -> Option<()> {
        let (message, signature) = (self.signed.as_bytes(), self.signature.as_slice());
        match &key.material {
            Material::Rsa { n, e } => {
                let parameters = match self.algorithm {
                    Algorithm::RS256 => &signature::RSA_PKCS1_2048_8192_SHA256,
                    Algorithm::RS384 => &signature::RSA_PKCS1_2048_8192_SHA384,
                    Algorithm::RS512 => &signature::RSA_PKCS1_2048_8192_SHA512,
                    Algorithm::PS256 => &signature::RSA_PSS_2048_8192_SHA256,
                    Algorithm::PS384 => &signature::RSA_PSS_2048_8192_SHA384,
                    Algorithm::PS512 => &signature::RSA_PSS_2048_8192_SHA512,
                    Algorithm::ES256 | Algorithm::ES384 | Algorithm::ES512 | Algorithm::EdDsa => {
                        return None;
                    }
                };
                RsaPublicKeyComponents { n, e }.verify(parameters, message, signature).ok()
            }
            Material::P256(point) => {
                let key = UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, point);
                key.verify(message, signature).ok()
            }
            Material::P384(point) => {
                let key = UnparsedPublicKey::new(&signature::ECDSA_P384_SHA384_FIXED, point);
                key.verify(message, signature).ok()
            }
            Material::Ed25519(point) => {
                let key = UnparsedPublicKey::new(&signature::ED25519, point);
                key.verify(message, signature).ok()
            }
            Material::P521(point) => {
                let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
                key.verify(message, &p521::ecdsa::Signature::from_slice(signature).ok()?).ok()
            }
        }
    }
}

/// A public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Key {
    id: Option<String>,
    algorithm: Option<Algorithm>,
    material: Material,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Material {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256(Vec<u8>),
    P384(Vec<u8>),
    P521(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl Material {
    fn supports(&self, algorithm: Algorithm) -> bool {
        use Algorithm::{ES256, ES384, ES512, EdDsa, PS256, PS384, PS512, RS256, RS384, RS512};
        match self {
            Self::Rsa { .. } => matches!(algorithm, RS256 | RS384 | RS512 | PS256 | PS384 | PS512),
            Self::P256(_) => algorithm == ES256,
            Self::P384(_) => algorithm == ES384,
            Self::P521(_) => algorithm == ES512,
            Self::Ed25519(_) => algorithm == EdDsa,
        }
    }
}

/// The keys of one issuer.
#[derive(Debug, Default)]
pub(super) struct KeySet {
    usable: Vec<Key>,
    /// The `kid` of each unusable key, with the reason.
    skipped: Vec<(Option<String>, Cause)>,
}

/// Why a whole key set is unusable.
#[derive(Debug, thiserror::Error)]
pub(super) enum KeySetError {
    #[error("the key set is not a JSON object with a `keys` array (line {0})")]
    Json(usize),
    #[error("the key set has more than {KEYS_MAX} signing keys")]
    TooMany,
}

#[derive(Deserialize)]
struct Set {
    keys: Vec<serde_json::Value>,
}

/// A key as a set has it.
#[derive(Deserialize)]
struct Jwk {
    kty: String,
    kid: Option<String>,
    alg: Option<Algorithm>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
}

/// Parses a key set and skips its unusable keys (RFC 7517, section 5).
pub(super) fn parse_keys(json: &[u8]) -> Result<KeySet, KeySetError> {
    let Set { keys } =
        serde_json::from_slice(json).map_err(|error| KeySetError::Json(error.line()))?;
    let mut set = KeySet::default();
    for key in keys {
        let id = key.get("kid").and_then(|id| id.as_str()).map(str::to_owned);
        match parse_key(key) {
            Ok(_) if set.usable.len() == KEYS_MAX => return Err(KeySetError::TooMany),
            Ok(key) => set.usable.push(key),
            Err(cause) if set.skipped.len() < KEYS_MAX => set.skipped.push((id, cause)),
            Err(_) => {}
        }
    }
    Ok(set)
}

fn parse_key(json: serde_json::Value) -> Result<Key, Cause> {
    let Jwk { kty, kid, alg, purpose, crv, n, e, x, y } = serde_json::from_value(json)
        .map_err(|_| "the issuer's key is malformed or has an unsupported `alg`")?;
    if purpose.is_some_and(|purpose| purpose != "sig") {
        return Err("the `use` of the issuer's key is not `sig`");
    }
    let material = match (kty.as_str(), crv.as_deref()) {
        ("RSA", _) => {
            let (n, e) = (number(n)?, number(e)?);
            let (modulus_max, exponent_max) = RSA_BYTES_MAX;
            if !(RSA_BYTES_MIN..=modulus_max).contains(&n.len()) || e.len() > exponent_max {
                return Err("an RSA key needs 2048 to 4096 bits and an exponent of up to 32 bits");
            }
            Material::Rsa { n, e }
        }
        ("EC", Some("P-256")) => Material::P256(point(32, [x, y])?),
        ("EC", Some("P-384")) => Material::P384(point(48, [x, y])?),
        ("EC", Some("P-521")) => Material::P521(point(66, [x, y])?),
        ("OKP", Some("Ed25519")) => Material::Ed25519(bytes(x)?),
        _ => return Err("the issuer's key has an unsupported `kty` or `crv`"),
    };
    Ok(Key { id: kid, algorithm: alg, material })
}

/// Encodes an uncompressed SEC 1 point. Some issuers omit the leading zeros of a coordinate.
fn point(length: usize, coordinates: [Option<String>; 2]) -> Result<Vec<u8>, Cause> {
    let mut point = vec![4];
    for coordinate in coordinates {
        let coordinate = number(coordinate)?;
        if !(1..=length).contains(&coordinate.len()) {
            return Err("a coordinate of the issuer's key does not fit its curve");
        }
        point.extend(std::iter::repeat_n(0, length - coordinate.len()).chain(coordinate));
    }
    Ok(point)
}

/// Decodes a big-endian number and drops its leading zeros.
fn number(text: Option<String>) -> Result<Vec<u8>, Cause> {
    Ok(bytes(text)?.into_iter().skip_while(|byte| *byte == 0).collect())
}

/// Decodes a key parameter. Some issuers use padding or the standard base64 alphabet.
fn bytes(text: Option<String>) -> Result<Vec<u8>, Cause> {
    let text = text.ok_or("the issuer's key lacks `n`, `e`, `x` or `y`")?;
    let text = text.trim_end_matches('=').replace('+', "-").replace('/', "_");
    URL_SAFE_NO_PAD.decode(text).map_err(|_| "the issuer's key is not base64url")
}

#[cfg(test)]
pub(super) mod testing {
    //! Keys that sign.

    use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair as _};

    use super::*;

    pub(super) fn encode(bytes: impl AsRef<[u8]>) -> String {
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// An Ed25519 key called `one`, and what signs tokens with it.
    pub(in super::super) fn ed25519(
        seed: u8,
    ) -> (serde_json::Value, impl Fn(&str, &str) -> String) {
        let pair = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
        let x = encode(pair.public_key().as_ref());
        let jwk = serde_json::json!({"kty": "OKP", "crv": "Ed25519", "kid": "one", "x": x});
        let sign = move |header: &str, payload: &str| {
            let signed = format!("{}.{}", encode(header), encode(payload));
            format!("{signed}.{}", encode(pair.sign(signed.as_bytes())))
        };
        (jwk, sign)
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::{
        rand::SystemRandom,
        signature::{EcdsaKeyPair, KeyPair as _},
    };

    use super::{
        testing::{ed25519, encode},
        *,
    };

    fn set(keys: &[&serde_json::Value]) -> Vec<Key> {
        parse_keys(serde_json::json!({ "keys": keys }).to_string().as_bytes()).unwrap().usable
    }

    fn good(token: &str, keys: &[Key]) -> bool {
        let set = KeySet { usable: keys.to_vec(), skipped: Vec::new() };
        Jwt::parse(token).and_then(|token| token.check_signature(&set)).is_ok()
    }

    #[test]
    fn a_key_verifies_what_was_signed_with_it_and_nothing_else() {
        let (jwk, sign) = ed25519(7);
        let keys = set(&[&jwk]);
        let token = sign(r#"{"alg":"EdDSA","kid":"one","typ":"JWT"}"#, "{}");
        assert!(good(&token, &keys));
        assert!(good(&sign(r#"{"alg":"EdDSA"}"#, "{}"), &keys));
        for header in [
            r#"{"alg":"EdDSA","kid":"two"}"#,
            r#"{"alg":"none"}"#,
            r#"{"alg":"None"}"#,
            r#"{"alg":"HS256"}"#,
            r#"{"alg":"RS256"}"#,
            r#"{"alg":"ES256","kid":"one"}"#,
            r#"{"alg":"EdDSA","crit":["exp"]}"#,
            r#"{"alg":["EdDSA"]}"#,
            r#"{"kid":"one"}"#,
            "",
        ] {
            assert!(!good(&sign(header, "{}"), &keys), "{header}");
        }
        let mut other = jwk.clone();
        other["alg"] = "ES256".into();
        assert!(!good(&token, &set(&[&other])));
        other["alg"] = "EdDSA".into();
        assert!(good(&token, &set(&[&other])));
        other["use"] = "enc".into();
        assert!(set(&[&other]).is_empty());
        assert!(!good(&token, &[]));
    }

    #[test]
    fn no_part_of_a_token_can_be_changed() {
        let (jwk, sign) = ed25519(7);
        let keys = set(&[&jwk]);
        let token = sign(r#"{"alg":"EdDSA","kid":"one"}"#, r#"{"sub":"bob"}"#);
        for at in 0..token.len() {
            let mut changed = token.clone().into_bytes();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            let changed = String::from_utf8(changed).unwrap();
            // Of a last digit some bits are padding, which is to be zero.
            assert!(!good(&changed, &keys), "{at}");
            assert!(!good(&token[..at], &keys), "{at}");
        }
        for more in [format!("{token}="), format!("{token}."), format!("a {token}"), token + "AA"] {
            assert!(!good(&more, &keys), "{more}");
        }
    }

    #[test]
    fn a_key_of_a_curve_verifies_with_its_own_hash_alone() {
        let random = SystemRandom::new();
        for (algorithm, fixed, curve, length) in [
            ("ES256", &signature::ECDSA_P256_SHA256_FIXED_SIGNING, "P-256", 32),
            ("ES384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING, "P-384", 48),
        ] {
            let document = EcdsaKeyPair::generate_pkcs8(fixed, &random).unwrap();
            let pair = EcdsaKeyPair::from_pkcs8(fixed, document.as_ref()).unwrap();
            let point = &pair.public_key().as_ref()[1..];
            let (x, y) = (encode(&point[..length]), encode(&point[length..]));
            let jwk = serde_json::json!({"kty": "EC", "crv": curve, "x": x, "y": y});
            let keys = set(&[&jwk]);
            for other in ["ES256", "ES384", "EdDSA", "RS256"] {
                let header = format!(r#"{{"alg":"{other}"}}"#);
                let signed = format!("{}.{}", encode(header), encode("{}"));
                let signature = pair.sign(&random, signed.as_bytes()).unwrap();
                let token = format!("{signed}.{}", encode(signature));
                assert_eq!(good(&token, &keys), other == algorithm, "{curve} {other}");
            }
            let short = serde_json::json!({"kty": "EC", "crv": curve, "x": x, "y": "AA"});
            assert!(set(&[&short]).is_empty());
        }
    }

    #[test]
    fn a_key_that_costs_too_much_to_verify_with_is_passed_over() {
        let rsa = |modulus: usize, exponent: usize| {
            let (n, e) = (encode(vec![0xff; modulus]), encode(vec![1; exponent]));
            serde_json::json!({"kty": "RSA", "n": n, "e": e})
        };
        assert_eq!(set(&[&rsa(512, 4)]).len(), 1);
        assert_eq!(set(&[&rsa(513, 4), &rsa(512, 5)]).len(), 0);
    }

    #[test]
    fn a_set_of_keys_is_bounded_and_what_is_unknown_in_it_is_passed_over() {
        let (jwk, _) = ed25519(7);
        let secret = serde_json::json!({"kty": "oct", "k": "AA", "kid": "one"});
        let text = serde_json::json!("text");
        assert_eq!(set(&[&secret, &text, &jwk]).len(), 1);
        for none in ["", "[]", "{}", r#"{"keys":1}"#] {
            assert!(parse_keys(none.as_bytes()).is_err(), "{none}");
        }
        let many = serde_json::json!({ "keys": vec![jwk.clone(); KEYS_MAX] });
        assert_eq!(parse_keys(many.to_string().as_bytes()).unwrap().usable.len(), KEYS_MAX);
        let more = serde_json::json!({ "keys": vec![jwk; KEYS_MAX + 1] });
        assert!(matches!(parse_keys(more.to_string().as_bytes()), Err(KeySetError::TooMany)));
    }
}
