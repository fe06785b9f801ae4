//! Keeps a provider's claims in a session, so that an exchange sheds no `Deny`.
//!
//! **Invariants.** A claim for which a session token has no room is unknown, never absent.

use std::collections::BTreeSet;

use model::{AccountId, UniqueIdKind, fold};
use policy::{Context, Document, DocumentKind, facts};
use wire::{Message as _, v1};

use super::{
    federation::{Keys, insert_federation, insert_keys},
    saml_assertion::SESSION_KEYS,
    web_identity::{SESSION_NAME, SUBJECT_KEYS, built_in, possible_keys},
};
use crate::{
    Caller, Principal, Reader, Session,
    authz::{effective::layers_until, principal::Federation},
    state::entity::Entity,
};

/// The room for the values of claims that no policy of the role mentions yet.
const SPARE_BYTES: usize = 512;
const SAML: &str = "saml:";

/// Returns the claims to keep in a session of `role`. `keys` are the subject's keys.
pub(super) fn keep(
    identity: &dyn Reader,
    (role, session_policy): (Entity, Option<&str>),
    keys: &Keys,
    mut claims: Keys,
) -> Option<v1::ProviderClaims> {
    let (prefix, mentioned) = (prefix(keys)?, mentioned(identity, role, session_policy));
    let is_spare = |key: &str| !mentioned.contains(&fold(key)) && !key.ends_with(SESSION_NAME);
    let bytes = |values: &[String]| values.iter().map(|value| value.len() + 2).sum::<usize>();
    claims.sort_by_cached_key(|(key, values)| (is_spare(key), bytes(values)));
    let mut spent = 0;
    let message = |(key, values): (String, Vec<String>)| {
        spent += if is_spare(&key) { bytes(&values) } else { 0 };
        let values = if spent <= SPARE_BYTES { values } else { Vec::new() };
        Some(v1::SessionKey { key: key.strip_prefix(prefix)?.to_owned(), values })
    };
    Some(v1::ProviderClaims { claims: claims.into_iter().map(message).collect::<Option<_>>()? })
}

/// Makes the least needed claims unknown, until the session has at most `bytes_max`.
pub(crate) fn fit(session: &mut v1::SessionClaims, bytes_max: usize) {
    let mut excess = session.encoded_len().saturating_sub(bytes_max);
    let claims = session.provider_claims.iter_mut().flat_map(|kept| &mut kept.claims);
    for claim in claims.rev() {
        if excess == 0 {
            return;
        }
        excess = excess.saturating_sub(claim.values.drain(..).map(|it| it.len() + 2).sum());
    }
    session.provider_claims.take_if(|_| excess > 0);
}

impl Federation {
    pub(crate) fn of(provider: &str, session: &v1::SessionClaims) -> Self {
        let read = |prefix: &str, keys: &[v1::SessionKey]| -> Keys {
            keys.iter().map(|one| (format!("{prefix}{}", one.key), one.values.clone())).collect()
        };
        let keys = read("", &session.federated_keys);
        let kept = prefix(&keys).zip(session.provider_claims.as_ref());
        let claims = kept.map(|(prefix, kept)| read(prefix, &kept.claims));
        Self { provider: provider.to_owned(), keys, claims }
    }
}

/// Adds the keys of a session's provider. A session that a federated one assumed has only the
/// subject's keys, so the other claims are unknown there.
pub(crate) fn insert(context: &mut Context, identity: &dyn Reader, session: &Session) {
    let Some(Federation { provider, keys, claims }) = session.federation.as_deref() else {
        for provider in session.oidc_providers() {
            insert_unknown(context, &format!("{}:", identity.face(provider).name));
        }
        if session.assumers.iter().any(|(_, id)| id.kind() == Some(UniqueIdKind::SamlProvider)) {
            insert_unknown(context, SAML);
        }
        insert_keys(context, &session.inherited_keys());
        return;
    };
    if let Some(prefix) = prefix(keys).filter(|prefix| is_own_namespace(prefix)) {
        insert_unknown(context, prefix);
        claims.iter().for_each(|_| context.assume_absent(&format!("{prefix}*")));
    }
    insert_keys(context, claims.as_deref().unwrap_or_default());
    insert_federation(context, provider, keys);
}

impl Session {
    /// Returns the subject's keys, with their prefix, for a session that this one assumes.
    pub(crate) fn subject_claims(&self) -> Option<v1::ProviderClaims> {
        let keys =
            self.federation.as_ref().map_or_else(|| self.inherited_keys(), |it| it.keys.clone());
        prefix(&keys).filter(|prefix| is_own_namespace(prefix))?;
        let claims = keys.into_iter().map(|(key, values)| v1::SessionKey { key, values });
        Some(v1::ProviderClaims { claims: claims.collect() })
    }

    fn inherited_keys(&self) -> Keys {
        let has = |kind| self.assumers.iter().any(|(_, id)| id.kind() == Some(kind));
        let is_chained = has(UniqueIdKind::Role) && !has(UniqueIdKind::User);
        let read = || v1::SessionClaims::decode(&**self.claims.expose()).ok()?.provider_claims;
        let claims = is_chained.then(read).flatten().unwrap_or_default().claims;
        claims.into_iter().map(|claim| (claim.key, claim.values)).collect()
    }

    /// Returns the OpenID Connect providers in its chain of sessions.
    pub(crate) fn oidc_providers(&self) -> impl Iterator<Item = Entity> {
        let chain = self.assumers.iter().map(|&(account, id)| Entity { account, id });
        chain.filter(|entity| entity.id.kind() == Some(UniqueIdKind::OidcProvider))
    }
}

/// Returns the prefixes of the claims of an account's providers, in lower case.
pub(crate) fn prefixes(identity: &dyn Reader, account: AccountId) -> impl Iterator<Item = String> {
    let providers = identity.all(account, UniqueIdKind::OidcProvider);
    let prefixes = providers.map(|(_, provider)| fold(&identity.face(provider).name) + ":");
    prefixes.filter(|prefix| facts::is_claim(prefix))
}

/// Returns a pattern for the claims of each provider, built-in ones included.
pub(crate) fn patterns(identity: &dyn Reader, account: AccountId) -> Vec<String> {
    let all = prefixes(identity, account).chain(built_in::KEY_PREFIXES.map(str::to_owned));
    // A host without a dot shares its prefix with an application's keys.
    let of_subjects = possible_keys(identity, account).filter(|key| !facts::is_claim(key));
    all.map(|prefix| prefix + "*").chain(of_subjects).collect()
}

fn insert_unknown(context: &mut Context, prefix: &str) {
    if prefix == SAML {
        context.insert_unknown_under(prefix);
        SESSION_KEYS.iter().for_each(|key| context.assume_absent(key));
    } else if facts::is_claim(prefix) {
        context.insert_unknown_under(prefix);
        SUBJECT_KEYS.iter().for_each(|key| context.assume_absent(&format!("{prefix}{key}")));
    }
}

/// A host such as `aws` shares its prefix with keys that are not claims.
fn is_own_namespace(prefix: &str) -> bool {
    facts::is_claim(prefix) || prefix == SAML
}

fn prefix(keys: &Keys) -> Option<&str> {
    keys.iter().find_map(|(key, _)| key.strip_suffix("sub").filter(|rest| rest.ends_with(':')))
}

fn mentioned(
    identity: &dyn Reader,
    role: Entity,
    session_policy: Option<&str>,
) -> BTreeSet<String> {
    let (principal, credential) = (Principal::Role(role.id), model::Credential::Node(0));
    let caller = Caller { account: role.account, principal, credential, session: None };
    let (layers, _) = layers_until(identity, &caller).unwrap_or_default();
    let own = session_policy.and_then(|text| Document::parse(text, DocumentKind::Session).ok());
    let stored = layers.sources().flat_map(|source| &source.alternatives).map(|it| &**it);
    stored.chain(&own).flat_map(|document| document.context_keys().into_keys()).collect()
}
