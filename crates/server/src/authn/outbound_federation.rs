//! Keys of the tokens by which services outside trust an account's principals, the tokens'
//! signatures, and the pages where those services look the keys up.
//!
//! **Invariants.** Pages show public keys only. Keys are made one at a time, for who may enable the
//! feature.
//!
//! **Must not know:** what a token says, which key signs.

use aws_lc_rs::{
    error::Unspecified,
    rand::SystemRandom,
    signature::{ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use identity::{
    Caller, Command, Ctx, RequestContext,
    sts::outbound_federation::{
        EnableOutboundFederation, Issuer, NewTokenKey, SigningAlgorithm, TokenToSign,
        WebIdentityToken,
    },
};
use model::{AccountId, Secret};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::sync::Semaphore;

use crate::{
    authn::sigv4::Unauthenticated,
    crypto::rsa_key::RsaKey,
    engine::handle::{Core, Stopping},
    runtime::{clock, random},
};

/// What an account shows of itself as an issuer. OpenID Connect Discovery 1.0, section 4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Page {
    /// Where its keys are.
    Configuration,
    /// Its keys.
    Keys,
}

impl Page {
    /// The account and page of a path.
    pub fn of(path: &str) -> Option<(AccountId, Self)> {
        let (account, page) = path.strip_prefix('/')?.split_once("/.well-known/")?;
        let page = match page {
            "openid-configuration" => Self::Configuration,
            "jwks.json" => Self::Keys,
            _ => return None,
        };
        Some((account.parse().ok()?, page))
    }

    /// The page's text, in JSON.
    pub fn text(self, Issuer { url, keys }: &Issuer) -> String {
        let page = match self {
            Self::Configuration => json!({
                "issuer": url,
                "jwks_uri": format!("{url}/.well-known/jwks.json"),
                "response_types_supported": ["id_token"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported":
                    SigningAlgorithm::ALL.map(SigningAlgorithm::word),
            }),
            Self::Keys => {
                let keys = keys.iter().filter_map(|key| serde_json::from_str(key).ok());
                json!({ "keys": keys.collect::<Vec<Value>>() })
            }
        };
        page.to_string()
    }
}

/// What an account shows; `None` if it is no issuer, or not known to be here.
///
/// # Errors
/// When the node is stopping, or no serving member: it may not know that a key was replaced.
pub async fn page(
    core: &Core,
    account: AccountId,
    page: Page,
) -> Result<Option<String>, Unauthenticated> {
    let read =
        core.answer(|node| identity::sts::outbound_federation::issuer(node.identity(), account));
    let (issuer, _token) = read.await?;
    Ok(issuer.map(|issuer| page.text(&issuer)))
}

/// Gives a command that enables the feature what it takes: this cluster's URL and new keys. Those
/// are made only if the command would be carried out.
///
/// # Errors
/// When the node is stopping.
pub async fn prepare(
    core: &Core,
    issuer_url: Option<&str>,
    caller: &Caller,
    request: &RequestContext,
    command: Command,
) -> Result<Command, Stopping> {
    static MAKING: Semaphore = Semaphore::const_new(1);
    let Command::EnableOutboundWebIdentityFederation(_) = command else { return Ok(command) };
    let issuers = issuer_url.map(str::to_owned);
    let enable = |keys| {
        let enable = EnableOutboundFederation { issuers: issuers.clone(), keys };
        Command::EnableOutboundWebIdentityFederation(enable)
    };
    let bare = enable(Vec::new());
    let entropy = random::entropy();
    let would_do = || {
        core.peek(|node| {
            let (now, keys, accounts) = (clock::wall(), node.keys(), node.accounts());
            let ctx = Ctx { now, entropy: &entropy, caller, request, keys, accounts };
            identity::execute(node.identity(), &ctx, &bare).is_ok()
        })
    };
    if !would_do()? {
        return Ok(bare);
    }
    let _turn = MAKING.acquire().await.expect("nobody closes it");
    // Of several who asked at once the others find it enabled.
    if !would_do()? {
        return Ok(bare);
    }
    let keys = tokio::task::spawn_blocking(|| SigningAlgorithm::ALL.map(make_key).to_vec());
    Ok(enable(keys.await.map_err(|_| Stopping)?))
}

/// The token itself, signed.
///
/// # Errors
/// When its key is none: somebody else sealed it.
pub fn signed(token: WebIdentityToken) -> Result<WebIdentityToken, Unspecified> {
    let WebIdentityToken::ToSign(token) = token else { return Ok(token) };
    let TokenToSign { key_id, algorithm, private_key, payload, expires } = *token;
    let header = json!({ "alg": algorithm.word(), "kid": key_id, "typ": "JWT" }).to_string();
    let [header, payload] = [header, payload].map(|part| URL_SAFE_NO_PAD.encode(part));
    let mut text = format!("{header}.{payload}");
    let signature = match algorithm {
        SigningAlgorithm::Es384 => {
            let key = curve_key(private_key.expose())?;
            key.sign(&SystemRandom::new(), text.as_bytes())?.as_ref().to_vec()
        }
        SigningAlgorithm::Rs256 => {
            let key = RsaKey::from_pkcs8(private_key).map_err(|_| Unspecified)?;
            key.sign(text.as_bytes())
        }
    };
    text.push('.');
    text.push_str(&URL_SAFE_NO_PAD.encode(signature));
    Ok(WebIdentityToken::Signed { text: Secret::new(text), expires })
}

fn curve_key(pkcs8: &[u8]) -> Result<EcdsaKeyPair, Unspecified> {
    let algorithm = &ECDSA_P384_SHA384_FIXED_SIGNING;
    EcdsaKeyPair::from_pkcs8(algorithm, pkcs8).map_err(|_| Unspecified)
}

fn make_key(algorithm: SigningAlgorithm) -> NewTokenKey {
    let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    let (members, private_key) = match algorithm {
        SigningAlgorithm::Es384 => {
            let made = EcdsaKeyPair::generate_pkcs8(
                &ECDSA_P384_SHA384_FIXED_SIGNING,
                &SystemRandom::new(),
            );
            let pkcs8 = made.expect("the operating system has randomness").as_ref().to_vec();
            let key = curve_key(&pkcs8).expect("a key that was made is one");
            // SEC 1, 2.3.3: a 4, then both coordinates.
            let point = key.public_key().as_ref().get(1..).unwrap_or_default();
            let (x, y) = point.split_at(point.len() / 2);
            let members = [("crv", "P-384".to_owned()), ("kty", "EC".to_owned())];
            let members = members.into_iter().chain([("x", encode(x)), ("y", encode(y))]);
            (members.collect::<Vec<_>>(), Secret::new(pkcs8))
        }
        SigningAlgorithm::Rs256 => {
            let key = RsaKey::create();
            let (modulus, exponent) = key.public_numbers();
            let members =
                vec![("e", encode(&exponent)), ("kty", "RSA".to_owned()), ("n", encode(&modulus))];
            (members, key.pkcs8().clone())
        }
    };
    // RFC 7638: the members that a key must have, in the order of their names.
    let json = members.iter().map(|(name, value)| format!("{}:{}", json!(name), json!(value)));
    let json = json.collect::<Vec<_>>().join(",");
    let id = encode(&Sha256::digest(format!("{{{json}}}")));
    let more = json!({ "alg": algorithm.word(), "kid": id, "use": "sig" });
    let mut public_key: serde_json::Map<_, _> =
        members.into_iter().map(|(name, value)| (name.to_owned(), json!(value))).collect();
    public_key.extend(more.as_object().cloned().unwrap_or_default());
    let public_key = Value::Object(public_key).to_string();
    NewTokenKey { id, algorithm, public_key, private_key }
}
