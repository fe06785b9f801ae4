//! Fetches the keys of an issuer in `web_identity.http_issuers`.
//!
//! **Invariants.** Both requests go to the host and port that the setting names, without a proxy.

use model::OidcProviderName;
use rustls::RootCertStore;

use super::{
    Discovery, KeysError,
    fetch::{FETCH_WITHIN, FetchError, body},
};

pub(super) async fn key_set(issuer: &OidcProviderName) -> Result<Vec<u8>, KeysError> {
    let name = issuer.as_str().trim_end_matches('/');
    let document = get(&format!("http://{name}/.well-known/openid-configuration")).await;
    let Discovery { jwks_uri, .. } =
        serde_json::from_slice(&document.map_err(KeysError::FetchDiscovery)?)
            .map_err(|_| KeysError::Discovery)?;
    if !jwks_uri.starts_with(&format!("http://{}/", name.split('/').next().unwrap_or(name))) {
        return Err(KeysError::OtherOrigin);
    }
    get(&jwks_uri).await.map_err(KeysError::FetchKeys)
}

async fn get(url: &str) -> Result<Vec<u8>, FetchError> {
    let client = https::client(RootCertStore::empty()).https_only(false).no_proxy();
    body(client.timeout(FETCH_WITHIN).build()?.get(url).send().await?).await
}
