//! Reads the payload of a token, and refuses a token that is no credential of its holder.

use identity::sts::web_identity::{TokenClaims, TokenRefusal};
use model::OidcProviderName;

use super::{Verifier, jwt::Jwt};

/// OpenID Connect Back-Channel Logout 1.0, section 2.4. Such a token need not have a `typ`.
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

impl Verifier {
    pub(super) fn claims(&self, token: &Jwt<'_>) -> Result<TokenClaims, TokenRefusal> {
        let claims = TokenClaims::parse(&token.payload)?;
        let payload = || serde_json::from_slice::<serde_json::Value>(&token.payload);
        let issuer = claims.get("iss").unwrap_or_default();
        let cause = if issuer.iter().any(|url| url.starts_with("http://"))
            != self.is_http(claims.issuer())
        {
            "an issuer must be in `web_identity.http_issuers` exactly if its URL has `http://`"
        } else if claims.get("events").is_some()
            && payload().is_ok_and(|it| it["events"].get(LOGOUT_EVENT).is_some())
        {
            "it is a logout token"
        } else {
            return Ok(claims);
        };
        Err(TokenRefusal::Malformed { cause })
    }

    pub(super) fn is_http(&self, issuer: &OidcProviderName) -> bool {
        self.http_issuers.iter().any(|name| name == issuer.as_str())
    }
}

/// Refuses a token that counts only with a proof of possession. RFC 9449 and RFC 8705.
pub(super) fn check_unbound(claims: &TokenClaims) -> Result<(), TokenRefusal> {
    let cause = "its `cnf` binds it to a key, and the node verifies no proof of that key";
    claims.get("cnf").map_or(Ok(()), |_| Err(TokenRefusal::Malformed { cause }))
}
