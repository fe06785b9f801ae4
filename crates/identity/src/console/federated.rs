//! The state that a browser's OpenID Connect sign-in needs before it has an ID token.

use model::{AccountId, Entropy, OidcProviderName, Secret, Timestamp, UniqueIdKind};
use wire::v1;

use super::Purpose;
use crate::{
    Error, KeyRing, Reader,
    state::{entity::Entity, field::OIDC_CLIENT_ID},
    sts::web_identity::{KeySource, Voucher, check_hosts},
};

/// Returns the uncontested client ids of an account's provider; none if it has no such provider.
pub fn client_ids(
    identity: &dyn Reader,
    account: AccountId,
    issuer: &OidcProviderName,
) -> Vec<String> {
    let provider = provider(identity, account, issuer).into_iter();
    let ids = provider.flat_map(|provider| identity.narrow_all(&OIDC_CLIENT_ID, provider));
    ids.filter(|(_, client)| client.is_some()).map(|(id, _)| id.into()).collect()
}

/// Whether a CA or the provider's thumbprints identify the host that sent a response.
pub fn trusts_host(
    identity: &dyn Reader,
    account: AccountId,
    issuer: &OidcProviderName,
    host: Voucher,
) -> bool {
    let hosts = KeySource::Hosts([host, Voucher::Authority]);
    provider(identity, account, issuer).is_some_and(|it| check_hosts(identity, it, &hosts).is_ok())
}

/// Seals an authorization request, so that any writer can complete it.
///
/// # Errors
/// When the node has no data key.
pub fn seal_flow(
    keys: &KeyRing,
    entropy: &Entropy,
    flow: &v1::OidcFlow,
) -> Result<Secret<String>, Error> {
    Purpose::OidcFlow.seal(keys, entropy, flow)
}

/// Opens an authorization request, unless it is forged or expired.
pub fn open_flow(keys: &KeyRing, token: &str, now: Timestamp) -> Option<v1::OidcFlow> {
    Purpose::OidcFlow.open(keys, token).filter(|flow: &v1::OidcFlow| now.ms() < flow.expires_ms)
}

fn provider(
    identity: &dyn Reader,
    account: AccountId,
    issuer: &OidcProviderName,
) -> Option<Entity> {
    let found = identity.find_by_spelling(account, UniqueIdKind::OidcProvider, issuer.as_str());
    found.filter(|provider| identity.can_act(*provider))
}
