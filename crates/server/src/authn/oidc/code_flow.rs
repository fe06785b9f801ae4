//! The OpenID Connect authorization code flow with PKCE (RFC 7636), for console sign-in.
//!
//! **Invariants.** The node contacts only a provider that the role's account registered, and
//! accepts a response only from a host that a CA or the provider's thumbprints identify. The node
//! sends a client secret only after that check.

use aws_api::ApiError;
use data_encoding::BASE64URL_NOPAD;
use identity::console::federated::trusts_host;
use model::{AccountId, OidcProviderName, Secret, SessionName};
use serde::{Deserialize, de::DeserializeOwned};
use sha2::{Digest as _, Sha256};
use wire::v1::OidcFlow;

use super::{
    Verifier,
    fetch::{Document, FetchError, HttpsUrl, Posted},
    jwt::Jwt,
    tls::HostCheck,
};
use crate::engine::handle::Core;

/// A registered provider.
pub(crate) struct Provider<'a> {
    pub(crate) verifier: &'a Verifier,
    pub(crate) core: &'a Core,
    pub(crate) account: AccountId,
    pub(crate) issuer: OidcProviderName,
}

#[derive(Deserialize)]
struct Endpoints {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

#[derive(Deserialize)]
struct Tokens {
    id_token: String,
}

#[derive(Deserialize)]
struct Claims {
    iss: String,
    aud: serde_json::Value,
    sub: String,
    nonce: String,
    #[serde(rename = "https://aws.amazon.com/role_session_name")]
    name: Option<String>,
}

impl Provider<'_> {
    /// Stores the token endpoint in `flow`, and returns the URL at which the user signs in.
    pub(crate) async fn authorization_url(&self, flow: &mut OidcFlow) -> Result<String, ApiError> {
        let base = flow.issuer.trim_end_matches('/');
        let url = https(&format!("{base}/.well-known/openid-configuration"))?;
        let endpoints: Endpoints =
            self.read("discovery document", self.verifier.fetcher.get(&url)).await?;
        if endpoints.issuer != flow.issuer {
            return Err(ApiError::invalid_input("The discovery document names another issuer."));
        }
        let methods = &endpoints.token_endpoint_auth_methods_supported;
        let supports = |method: &str| methods.iter().any(|listed| listed == method);
        flow.posts_secret = supports("client_secret_post") && !supports("client_secret_basic");
        flow.token_endpoint = endpoints.token_endpoint;
        Ok(https(&endpoints.authorization_endpoint)?.with_query(&[
            ("response_type", "code"),
            ("scope", "openid email"),
            ("client_id", &flow.client_id),
            ("redirect_uri", &flow.redirect_uri),
            ("state", &flow.state),
            ("nonce", &flow.nonce),
            ("code_challenge", &BASE64URL_NOPAD.encode(&Sha256::digest(&flow.code_verifier))),
            ("code_challenge_method", "S256"),
        ]))
    }

    /// Exchanges a code for this flow's ID token. The caller must verify the token's signature.
    pub(crate) async fn redeem(
        &self,
        flow: &OidcFlow,
        code: &str,
        client_secret: Option<Secret<String>>,
    ) -> Result<(Secret<String>, SessionName), ApiError> {
        let form = token_request(flow, code, client_secret.as_ref());
        let url = https(&flow.token_endpoint)?;
        let (core, account, issuer) = (Core::clone(self.core), self.account, self.issuer.clone());
        let check = HostCheck(Box::new(move |host| {
            core.peek(|node| trusts_host(node.identity(), account, &issuer, host)).unwrap_or(false)
        }));
        let Tokens { id_token } =
            self.read("ID token", self.verifier.fetcher.post(&url, form, check)).await?;
        let claims = Jwt::parse(&id_token).ok();
        let claims = claims.and_then(|token| serde_json::from_slice(&token.payload).ok());
        let claims = claims.filter(|Claims { iss, aud, nonce, sub: _, name: _ }| {
            let audiences = aud.as_array().map_or(std::slice::from_ref(aud), Vec::as_slice);
            *iss == flow.issuer
                && *nonce == flow.nonce
                && audiences.iter().any(|audience| *audience == flow.client_id)
        });
        let name = claims.and_then(|claims| session_name(&claims.name.unwrap_or(claims.sub)));
        let name = name.ok_or_else(|| {
            ApiError::access_denied("The ID token lacks this sign-in's issuer, audience or nonce.")
        })?;
        Ok((Secret::new(id_token), name))
    }

    async fn read<T: DeserializeOwned>(
        &self,
        noun: &str,
        fetch: impl Future<Output = Result<Document, FetchError>>,
    ) -> Result<T, ApiError> {
        let failed = |cause: &str| {
            ApiError::service_unavailable(format!("Cannot get the provider's {noun}: {cause}."))
        };
        let share = self.verifier.sign_ins.take_for(self.account);
        let _share = share.ok_or_else(|| failed("too many sign-ins are in progress"))?;
        let Document { bytes, voucher } = fetch.await.map_err(|error| {
            tracing::warn!(issuer = %self.issuer, %error, noun, "a console sign-in failed");
            failed("the node's log has the cause")
        })?;
        let is_trusted = self
            .core
            .peek(|node| trusts_host(node.identity(), self.account, &self.issuer, voucher));
        if !is_trusted.unwrap_or(false) {
            return Err(failed("no trusted CA or thumbprint matches its certificate"));
        }
        serde_json::from_slice(&bytes).map_err(|_| failed("the response lacks a required member"))
    }
}

fn token_request(flow: &OidcFlow, code: &str, secret: Option<&Secret<String>>) -> Posted {
    let in_body = secret.filter(|_| flow.posts_secret);
    let form = form_urlencoded::Serializer::new(String::new())
        .extend_pairs([
            ("grant_type", "authorization_code"),
            ("code", code),
            ("client_id", &flow.client_id),
            ("redirect_uri", &flow.redirect_uri),
            ("code_verifier", &flow.code_verifier),
        ])
        .extend_pairs(in_body.map(|secret| ("client_secret", secret.expose())))
        .finish();
    // RFC 6749, 2.3.1: both parts are form-encoded first.
    let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
    let basic = secret.filter(|_| !flow.posts_secret);
    let basic = basic.map(|it| (encode(&flow.client_id), Secret::new(encode(it.expose()))));
    Posted { form: Secret::new(form), basic }
}

fn https(url: &str) -> Result<HttpsUrl, ApiError> {
    HttpsUrl::parse(url)
        .ok_or_else(|| ApiError::invalid_input("The provider's endpoints must be https URLs."))
}

/// Returns the subject, or its hash if it is not a valid session name.
fn session_name(subject: &str) -> Option<SessionName> {
    subject.parse().or_else(|_| BASE64URL_NOPAD.encode(&Sha256::digest(subject)).parse()).ok()
}
