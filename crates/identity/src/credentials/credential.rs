//! Credentials: the key ring, access keys, session tokens.
//!
//! **Invariants.** A secret is stored only sealed: AES-256-GCM-SIV (RFC 8452) under a data key,
//! bound by its associated data to the account, the key's id and the field. What is contested,
//! inactive or expired, or belongs to a principal that must not act, authenticates nobody.
//!
//! **Must not know:** signatures.

use std::sync::Arc;

use aes_gcm_siv::{
    Aes256GcmSiv, KeyInit, Nonce,
    aead::{Aead, Payload},
};
use base64::Engine as _;
use model::{AccountId, Credential, Entropy, Secret, Timestamp, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind};
use thiserror::Error;
use wire::{Message, v1};

use crate::{
    Authority, Caller, Principal, Reader, Session,
    authz::principal::{FEDERATED_PROVIDER, Federation},
    console, earlier_levels,
    encoding::PADDED,
    iam::tag::Tag,
    state::{
        entity::Entity,
        field::{ACCESS_KEY, ACCESS_KEY_STATUS, secrets::access_key_aad},
        index::deny_all,
    },
    sts::{
        delegation::session::{Delegation, PARENT},
        origin::OriginContext,
        root_session::RootTask,
        second_factor::SecondFactor,
        session_tags::{SessionTags, TRANSITIVE},
    },
};

/// The keys that encrypt stored secrets and tokens. A read replica knows only their ids.
#[derive(Clone, Debug, Default)]
pub struct KeyRing {
    keys: Vec<(u32, Secret<[u8; 32]>)>,
    current: u32,
    current_session: u32,
    /// The ids of the keys that may decrypt tokens, in ascending order.
    sessions: Vec<u32>,
}

impl KeyRing {
    /// The longest nonce's length in bytes.
    const NONCE_BYTES: usize = 12;

    /// A ring of unsealed data keys, by id; new secrets are sealed under `current`.
    pub fn new(keys: Vec<(u32, [u8; 32])>, current: u32) -> Self {
        let keys = keys.into_iter().map(|(id, key)| (id, Secret::new(key))).collect();
        Self { keys, current, current_session: current, sessions: vec![current] }
    }

    /// Sets the key that encrypts tokens, and the keys that may decrypt them, in ascending order.
    #[must_use]
    pub fn with_session_keys(self, current_session: u32, sessions: Vec<u32>) -> Self {
        Self { current_session, sessions, ..self }
    }

    pub(crate) fn current(&self) -> u32 {
        self.current
    }

    /// Returns true if the key of this session token has been retired. Works at a read replica.
    pub fn has_retired(&self, token: &str) -> bool {
        let oldest = self.sessions.first().copied().unwrap_or_default();
        // Ids start at 1, so most clusters need not decode the token.
        oldest > 1 && decode_token(token).is_some_and(|sealed| sealed.data_key < oldest)
    }

    /// Whether it holds no key at all, as at a read replica.
    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    fn cipher(&self, id: u32) -> Option<Aes256GcmSiv> {
        let (_, key) = self.keys.iter().find(|(key, _)| *key == id)?;
        Some(Aes256GcmSiv::new(key.expose().into()))
    }

    /// Encrypts a secret for storage, bound to `aad`. `label` selects the nonce from the entropy.
    /// `None` if the ring lacks its current key.
    pub fn seal(
        &self,
        aad: &str,
        plaintext: &[u8],
        entropy: &Entropy,
        label: &str,
    ) -> Option<v1::Sealed> {
        self.encrypt(self.current, Self::nonce(entropy, label), aad, plaintext)
    }

    /// Like [`Self::seal`], for a token that a client holds. It must expire within 36 hours.
    pub fn seal_token(
        &self,
        aad: &str,
        plaintext: &[u8],
        entropy: &Entropy,
        label: &str,
    ) -> Option<v1::Sealed> {
        self.encrypt(self.current_session, Self::nonce(entropy, label), aad, plaintext)
    }

    /// Decrypts a token. Returns `None` if it is invalid or does not use a session key.
    pub fn open_token(&self, aad: &str, sealed: &v1::Sealed) -> Option<Secret<Vec<u8>>> {
        self.sessions.contains(&sealed.data_key).then(|| self.open(aad, sealed))?
    }

    /// Encrypts a stored secret again, with the current data key and the same nonce.
    pub(crate) fn reencrypt(&self, aad: &str, sealed: &mut v1::Sealed) -> Option<()> {
        let nonce = sealed.nonce.as_slice().try_into().ok()?;
        *sealed = self.encrypt(self.current, nonce, aad, self.open(aad, sealed)?.expose())?;
        Some(())
    }

    fn nonce(entropy: &Entropy, label: &str) -> [u8; Self::NONCE_BYTES] {
        let mut nonce = [0; Self::NONCE_BYTES];
        entropy.fill(label, &mut nonce);
        nonce
    }

    fn encrypt(
        &self,
        id: u32,
        nonce: [u8; Self::NONCE_BYTES],
        aad: &str,
        plaintext: &[u8],
    ) -> Option<v1::Sealed> {
        let payload = Payload { msg: plaintext, aad: aad.as_bytes() };
        let ciphertext = self.cipher(id)?.encrypt(&nonce.into(), payload).ok()?;
        Some(v1::Sealed { data_key: id, nonce: nonce.to_vec(), ciphertext })
    }

    /// Opens what was sealed with this `aad`. `None` if it was not, or the ring lacks the key.
    pub fn open(&self, aad: &str, sealed: &v1::Sealed) -> Option<Secret<Vec<u8>>> {
        let v1::Sealed { data_key, nonce, ciphertext } = sealed;
        let nonce = Nonce::try_from(nonce.as_slice()).ok()?;
        let payload = Payload { msg: ciphertext, aad: aad.as_bytes() };
        let plaintext = self.cipher(*data_key)?.decrypt(&nonce, payload).ok()?;
        Some(Secret::new(plaintext))
    }
}

fn decode_token(token: &str) -> Option<v1::Sealed> {
    v1::Sealed::decode(PADDED.decode(token).ok()?.as_slice()).ok()
}

fn token_aad(key_id: &str) -> String {
    format!("session|{key_id}|claims")
}

/// A fresh secret access key: 40 characters, 240 bits.
pub(crate) fn fresh_secret(entropy: &Entropy, label: &str) -> Secret<String> {
    const ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let secret = Secret::new(entropy.text(label, ALPHABET, 40));
    // A spreadsheet reads a CSV cell that starts with `+` as a formula.
    match secret.expose().strip_prefix('+') {
        Some(rest) => Secret::new(format!("A{rest}")),
        None => secret,
    }
}

/// A long-term access key as it was found.
#[derive(Clone, Debug, PartialEq)]
pub struct FoundKey {
    /// Its account.
    pub account: AccountId,
    /// Its id.
    pub id: UniqueId,
    /// Whose it is.
    pub owner: Principal,
    /// Whether it authenticates: it is uncontested and active, and its owner can act.
    pub usable: bool,
    /// Its secret, sealed.
    pub sealed: v1::Sealed,
}

impl FoundKey {
    /// The caller that the key authenticates, if it is usable.
    pub fn caller(&self) -> Option<Caller> {
        self.usable.then_some(Caller {
            account: self.account,
            principal: self.owner,
            credential: Credential::AccessKey(self.id),
            session: None,
        })
    }
}

/// Finds a long-term access key that may exist. Of a contested one `usable` is false.
pub fn find_key(identity: &dyn Reader, key_id: &str) -> Option<FoundKey> {
    let id: UniqueId = key_id.parse().ok()?;
    if id.kind() != Some(UniqueIdKind::AccessKey) {
        return None;
    }
    let account = identity.index().account_of(id)?;
    let entity = Entity { account, id };
    let certain = identity.narrow(&ACCESS_KEY, entity);
    let is_certain = certain.is_some();
    let shown = certain.or_else(|| identity.read(&ACCESS_KEY, entity).into_values().next())?;
    let owner_id: UniqueId = shown.owner.parse().ok()?;
    let (owner, can_act) = match owner_id.kind()? {
        UniqueIdKind::Root => (Principal::Root, owner_id == UniqueId::root(account)),
        UniqueIdKind::User => {
            (Principal::User(owner_id), identity.can_authenticate(Entity { account, id: owner_id }))
        }
        UniqueIdKind::Group
        | UniqueIdKind::Role
        | UniqueIdKind::Policy
        | UniqueIdKind::InstanceProfile
        | UniqueIdKind::Instance
        | UniqueIdKind::ServerCertificate
        | UniqueIdKind::OidcProvider
        | UniqueIdKind::SamlProvider
        | UniqueIdKind::MfaDevice
        | UniqueIdKind::DelegationRequest
        | UniqueIdKind::AccessKey
        | UniqueIdKind::SessionKey => return None,
    };
    let active = identity.narrow(&ACCESS_KEY_STATUS, entity);
    let usable = is_certain && active && can_act;
    Some(FoundKey { account, id, owner, usable, sealed: shown.secret? })
}

/// The caller and the secret of a usable long-term access key.
pub fn authenticate_key(
    identity: &dyn Reader,
    keys: &KeyRing,
    key_id: &str,
) -> Option<(Caller, Secret<String>)> {
    let found = find_key(identity, key_id)?;
    let caller = found.caller()?;
    let secret = keys.open(&access_key_aad(found.account, found.id), &found.sealed)?;
    let secret = String::from_utf8(secret.expose().clone()).ok()?;
    Some((caller, Secret::new(secret)))
}

/// Why a session token authenticates nobody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SessionError {
    /// It is no token of this cluster, or not that of the access key. AWS: `InvalidClientTokenId`.
    #[error("the session token is not valid")]
    Invalid,
    /// AWS: `ExpiredToken`.
    #[error("the session token has expired")]
    Expired,
    /// The access key that the session was made with is gone, inactive or contested. AWS:
    /// `InvalidClientTokenId`.
    #[error("the access key that the session was made with is gone or not active")]
    KeyGone,
    /// The user or role is deleted or in conflict, or a revocation ended the session. AWS:
    /// `InvalidClientTokenId`.
    #[error("the session's principal is gone or contested")]
    PrincipalGone,
    /// What was delegated was taken back, or is contested. AWS: `InvalidClientTokenId`.
    #[error("the approval that created the session is not valid")]
    ApprovalGone,
}

/// What a token has at least besides its claims: nonce, tag and what says where they are, and what
/// says where padding is.
const SEALED_BYTES: usize = 36;

/// Returns the session token of `claims`, of so many bytes at least: their message, sealed, in
/// base64, which has four bytes for each three. `claims` become those that the token holds.
pub(crate) fn seal_claims(
    keys: &KeyRing,
    entropy: &Entropy,
    claims: &mut v1::SessionClaims,
    token_bytes_min: usize,
) -> Option<String> {
    if earlier_levels::has_level_2_limits(claims) {
        claims.policy_arns.resize(claims.policy_ids.len() + 1, String::new());
    }
    claims.padding.clear();
    let bytes_min = token_bytes_min.div_ceil(4) * 3;
    claims.padding = vec![0; bytes_min.saturating_sub(claims.encoded_len() + SEALED_BYTES)];
    let aad = token_aad(&claims.access_key_id);
    let sealed = keys.seal_token(&aad, &claims.encode_to_vec(), entropy, "session-token-nonce")?;
    Some(PADDED.encode(sealed.encode_to_vec()))
}

/// Opens a session token: what it claims, if it belongs to the access key and has not expired.
///
/// # Errors
/// [`SessionError::Invalid`] and [`SessionError::Expired`].
pub fn open_claims(
    keys: &KeyRing,
    token: &str,
    key_id: &str,
    now: Timestamp,
) -> Result<v1::SessionClaims, SessionError> {
    let open = || {
        let plaintext = keys.open_token(&token_aad(key_id), &decode_token(token)?)?;
        v1::SessionClaims::decode(plaintext.expose().as_slice()).ok()
    };
    let claims = open().filter(|claims| claims.access_key_id == key_id);
    let claims = claims.ok_or(SessionError::Invalid)?;
    if now.ms() >= claims.expires_ms { Err(SessionError::Expired) } else { Ok(claims) }
}

/// The caller that opened claims are about, if its principal can act, the access key that the
/// session was made with can be used, and the session has not expired. A role made again under the
/// same name is another principal.
///
/// # Errors
/// Each [`SessionError`].
pub fn session_caller(
    identity: &dyn Reader,
    claims: &v1::SessionClaims,
    now: Timestamp,
) -> Result<Caller, SessionError> {
    if now.ms() >= claims.expires_ms {
        return Err(SessionError::Expired);
    }
    let caller = read_claims(claims).ok_or(SessionError::Invalid)?;
    if !caller.has_usable_key(identity) && caller.entity().is_none_or(|e| identity.can_act(e)) {
        return Err(SessionError::KeyGone);
    }
    let is_approved = caller.is_approved(identity);
    match caller.check_can_act(identity) {
        Ok(()) => Ok(caller),
        Err(_) if !is_approved && caller.entity().is_none_or(|e| identity.can_act(e)) => {
            Err(SessionError::ApprovalGone)
        }
        Err(_) => Err(SessionError::PrincipalGone),
    }
}

/// What a session came of, and may end with.
struct Origin {
    parent_key: Option<UniqueId>,
    federation: Option<Box<Federation>>,
    delegation: Option<Box<Delegation>>,
    task: Option<Box<RootTask>>,
}

impl Origin {
    fn of(claims: &v1::SessionClaims, principal: Principal) -> Option<Self> {
        let federation = |provider| Some(Box::new(Federation::of(provider, claims)));
        if let Some(task) = &claims.root_task {
            let task = Some(Box::new(RootTask::from_claim(task)?));
            let is_root = principal == Principal::Root;
            return is_root.then_some(Self {
                parent_key: None,
                federation: None,
                delegation: None,
                task,
            });
        }
        let parent = claims.parent_key.as_str();
        if let Some(v1::DelegationClaim { request, approval, key, provider }) = &claims.delegation {
            let delegation =
                Delegation { request: request.parse().ok()?, approval: approval.clone() };
            let parent_key = if key.is_empty() { None } else { Some(key.parse().ok()?) };
            let federation = if provider.is_empty() { None } else { federation(provider) };
            let delegation = Some(Box::new(delegation));
            return (parent == PARENT).then_some(Self {
                parent_key,
                federation,
                delegation,
                task: None,
            });
        }
        let parent = match claims.transitive_tags.is_empty() {
            true => parent,
            false => parent.strip_prefix(TRANSITIVE)?,
        };
        let parent_key = match principal {
            // A federated user's is in a field of its own: who does not know of those takes it for
            // invalid, not for the user.
            Principal::Root | Principal::User(_) if !claims.session_name.is_empty() => {
                Some(claims.federation_key.parse().ok()?)
            }
            Principal::Root | Principal::User(_) if parent == console::session::PARENT => None,
            Principal::Root | Principal::User(_) => Some(parent.parse().ok()?),
            Principal::Role(_) => None,
        };
        let federation = match (principal, parent) {
            (Principal::Role(_), FEDERATED_PROVIDER) => federation(&claims.assumed_by),
            (Principal::Role(_), "") | (Principal::Root | Principal::User(_), _) => None,
            (Principal::Role(_), _) => return None,
        };
        Some(Self { parent_key, federation, delegation: None, task: None })
    }
}

pub(crate) fn read_claims(claims: &v1::SessionClaims) -> Option<Caller> {
    let account = AccountId::from_number(claims.account)?;
    let principal = principal_with_id(account, claims.principal.parse().ok()?)?;
    let issued = Timestamp::from_ms(claims.issued_ms);
    let parse = |text: &String| {
        let parsed = Document::parse(text, DocumentKind::Session);
        parsed.map_or_else(|_| deny_all(DocumentKind::Session), Arc::new)
    };
    let tag =
        |tag: &v1::Tag| Some(Tag { key: tag.key.parse().ok()?, value: tag.value.parse().ok()? });
    let assumer = |v1::Assumer { account, id }: &v1::Assumer| {
        Some((AccountId::from_number(*account)?, id.parse().ok()?))
    };
    let policy_ids: Vec<UniqueId> =
        claims.policy_ids.iter().map(|id| id.parse().ok()).collect::<Option<_>>()?;
    // A token of an older node names its policies by ARN only: whose they are is not known.
    if policy_ids.len() + usize::from(earlier_levels::has_level_2_limits(claims))
        != claims.policy_arns.len()
    {
        return None;
    }
    let Origin { parent_key, federation, delegation, task } = Origin::of(claims, principal)?;
    let second_factor = match &claims.mfa {
        Some(claim) => Some(SecondFactor::from_claim(claim)?),
        None => None,
    };
    let authority = match claims.authority.as_slice() {
        [] => None,
        bytes => Some(Arc::new(Authority::decode(bytes)?)),
    };
    let session = Session {
        name: claims.session_name.clone(),
        policies: match &task {
            Some(task) => vec![task.document()],
            None => claims.policies.iter().map(parse).collect(),
        },
        policy_ids,
        scope_policies: claims.scope_policies.iter().map(parse).collect(),
        origin: OriginContext::from_claim(&claims.origin),
        claims: Secret::new(claims.encode_to_vec()),
        parent_key,
        tags: SessionTags {
            tags: claims.tags.iter().map(tag).collect::<Option<_>>()?,
            transitive: claims
                .transitive_tags
                .iter()
                .map(|key| key.parse().ok())
                .collect::<Option<_>>()?,
        },
        assumers: claims.assumers.iter().map(assumer).collect::<Option<_>>()?,
        issued,
        expires: Timestamp::from_ms(claims.expires_ms),
        source_identity: claims.source_identity.clone(),
        second_factor,
        federation,
        delegation,
        task,
        console: console::session::of_claims(claims)?,
        authority,
    };
    let key = claims.access_key_id.parse().ok()?;
    let credential = session.credential(key);
    Some(Caller { account, principal, credential, session: Some(session) })
}

fn principal_with_id(account: AccountId, id: UniqueId) -> Option<Principal> {
    Some(match id.kind()? {
        UniqueIdKind::Root if id == UniqueId::root(account) => Principal::Root,
        UniqueIdKind::User => Principal::User(id),
        UniqueIdKind::Role => Principal::Role(id),
        UniqueIdKind::Root
        | UniqueIdKind::Group
        | UniqueIdKind::Policy
        | UniqueIdKind::InstanceProfile
        | UniqueIdKind::Instance
        | UniqueIdKind::ServerCertificate
        | UniqueIdKind::OidcProvider
        | UniqueIdKind::SamlProvider
        | UniqueIdKind::MfaDevice
        | UniqueIdKind::DelegationRequest
        | UniqueIdKind::AccessKey
        | UniqueIdKind::SessionKey => return None,
    })
}

/// The caller and the secret of a session token.
///
/// # Errors
/// Each [`SessionError`].
pub fn open_session(
    identity: &dyn Reader,
    keys: &KeyRing,
    token: &str,
    key_id: &str,
    now: Timestamp,
) -> Result<(Caller, Secret<String>), SessionError> {
    let claims = open_claims(keys, token, key_id, now)?;
    let caller = session_caller(identity, &claims, now)?;
    let secret = String::from_utf8(claims.secret_access_key).map_err(|_| SessionError::Invalid)?;
    Ok((caller, Secret::new(secret)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_secret_starts_like_a_spreadsheet_formula() {
        let secrets = (0..1_000).map(|n| fresh_secret(&Entropy::new([0; 32]), &n.to_string()));
        assert!(
            secrets.into_iter().all(|it| !it.expose().starts_with('+') && it.expose().len() == 40)
        );
    }

    #[test]
    fn what_is_sealed_opens_only_with_its_key_and_its_binding() {
        let ring = KeyRing::new(vec![(1, [1; 32]), (2, [2; 32])], 2);
        let sealed = ring.seal("a", b"secret", &Entropy::new([3; 32]), "n").unwrap();
        assert_eq!(sealed.data_key, 2);
        assert_eq!(ring.open("a", &sealed).unwrap().expose(), b"secret");
        assert!(ring.open("b", &sealed).is_none());
        assert!(KeyRing::new(vec![(2, [1; 32])], 2).open("a", &sealed).is_none());
        assert!(KeyRing::default().open("a", &sealed).is_none());
        let mut cut = sealed;
        cut.nonce.pop();
        assert!(ring.open("a", &cut).is_none());
        assert!(KeyRing::default().seal("a", b"", &Entropy::new([3; 32]), "n").is_none());
        assert_eq!(format!("{:?}", KeyRing::new(vec![(1, [7; 32])], 1)).matches('7').count(), 0);
    }
}
