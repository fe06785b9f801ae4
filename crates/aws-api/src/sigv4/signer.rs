//! Signs a request, as a client.

use std::collections::BTreeSet;

use model::Timestamp;
use sha2::{Digest, Sha256};

use super::{
    ALGORITHM, AuthError, HttpRequest, Scope, SigningCredentials, SigningKey,
    canonical::{Headers, canonical_head},
    day, hex, scope_text, string_to_sign,
};

/// Headers that proxies may change or drop, and so never signed by [`sign`]. As botocore has them.
const NEVER_SIGNED: &[&str] = &[
    "connection",
    "expect",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
    "user-agent",
    "x-amzn-trace-id",
];

/// Signs a request, as a client. `request.headers` must hold `host`; all of them are signed except
/// those that proxies change. Returns the headers to add, in place of any of the same names:
/// `x-amz-date`, `x-amz-security-token` for temporary credentials, and `authorization`.
/// Fails only if the query has a broken escape.
pub fn sign(
    request: &HttpRequest<'_>,
    credentials: SigningCredentials<'_>,
    scope: Scope<'_>,
    now: Timestamp,
) -> Result<Vec<(String, Vec<u8>)>, AuthError> {
    sign_head(request, &hex(&Sha256::digest(request.body)), credentials, scope, now)
}

/// As [`sign`], for a body that the signer does not have. `payload_hash` is the body's SHA-256 in
/// hexadecimal, or a word such as `UNSIGNED-PAYLOAD`.
pub fn sign_head(
    request: &HttpRequest<'_>,
    payload_hash: &str,
    credentials: SigningCredentials<'_>,
    scope: Scope<'_>,
    now: Timestamp,
) -> Result<Vec<(String, Vec<u8>)>, AuthError> {
    let mut added = vec![("x-amz-date".to_owned(), now.to_basic().into_bytes())];
    if let Some(token) = credentials.session_token {
        added.push(("x-amz-security-token".to_owned(), token.expose().clone().into_bytes()));
    }
    let replaced = ["authorization", "x-amz-date", "x-amz-security-token"];
    let kept = request.headers.iter().filter(|(name, _)| {
        !replaced.contains(&name.as_str()) && !NEVER_SIGNED.contains(&name.as_str())
    });
    let headers = Headers::new(kept.chain(&added));
    let signed = Vec::from_iter(BTreeSet::from_iter(headers.names()));
    let canonical = canonical_head(request, scope.service, &headers, &signed)?;
    let canonical = Sha256::new_with_prefix(canonical).chain_update(payload_hash);
    let key = SigningKey::derive(credentials.secret_access_key, &day(now), scope);
    let signature = key.signature(&string_to_sign(now, scope, canonical));
    let authorization = format!(
        "{ALGORITHM} Credential={}/{}, SignedHeaders={}, Signature={}",
        credentials.access_key_id,
        scope_text(&now.to_basic(), scope),
        signed.join(";"),
        signature.expose()
    );
    added.push(("authorization".to_owned(), authorization.into_bytes()));
    Ok(added)
}
