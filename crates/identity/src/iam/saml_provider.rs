//! SAML providers: identity providers that sign assertions. AWS: `CreateSAMLProvider` and its kin.
//!
//! **Invariants.** A provider is its metadata document, which names the provider's entity and has
//! the certificates that it signs with. Of documents that were set at once all are shown as a
//! conflict, and nothing can rely on any. A provider that was deleted and changed at once can only
//! be deleted: its document is gone. Private keys are stored sealed and never shown; where it is
//! contested whether assertions must be encrypted, they must.
//!
//! **Must not know:** assertions.

use std::str::FromStr;

use model::{Arn, Constraint, SamlProviderName, Secret, Timestamp, UniqueId, UniqueIdKind};
use policy::ContextValue;
use wire::v1;

use super::{
    context_provider::{ContextChange, ContextProvider},
    provider::ProviderArn,
    saml_metadata,
    tag::{self, Tag},
};
use crate::{
    Ctx, EntityType, Error, KeyRing, Outcome, Quota, Read, Reader, Reply,
    authz::authorize::{demand, request_tags},
    call::writes::Writes,
    credentials::{private_key, user_credential::fresh_id},
    facts::fact::Fact,
    reader::entities,
    state::{
        entity::{Entity, arn},
        field::{
            SAML_ENCRYPTION, SAML_EXPIRY, SAML_METADATA, SAML_PRIVATE_KEY, secrets::saml_key_aad,
        },
    },
};

const KIND: UniqueIdKind = UniqueIdKind::SamlProvider;

/// The ARN of a SAML provider.
pub type SamlProviderArn = ProviderArn<SamlProviderName>;

/// Whether a provider's assertions must be encrypted. AWS: `assertionEncryptionModeType`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncryptionMode {
    /// They must.
    Required,
    /// They may.
    Allowed,
}

impl FromStr for EncryptionMode {
    type Err = Constraint;

    fn from_str(text: &str) -> Result<Self, Constraint> {
        let mode = [Self::Required, Self::Allowed].into_iter().find(|mode| mode.word() == text);
        mode.ok_or(Constraint::Enum(&["Required", "Allowed"]))
    }
}

impl EncryptionMode {
    /// AWS's word.
    pub fn word(self) -> &'static str {
        match self {
            Self::Required => "Required",
            Self::Allowed => "Allowed",
        }
    }
}

/// A private key as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShownPrivateKey {
    /// Its id.
    pub id: String,
    /// When it was added.
    pub added: Timestamp,
}

/// A private key that decrypts a provider's assertions: PKCS #1, DER.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecryptionKey(pub Secret<Vec<u8>>);

/// The private keys of a provider as they are stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedKeys(Vec<SealedKey>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct SealedKey {
    aad: String,
    sealed: v1::Sealed,
}

impl SealedKeys {
    /// Opens them, in the same order.
    ///
    /// # Errors
    /// [`Error::NoDataKey`], if there are any, at a read replica.
    pub fn open(&self, ring: &KeyRing) -> Result<Vec<DecryptionKey>, Error> {
        let open = |SealedKey { aad, sealed }: &SealedKey| ring.open(aad, sealed);
        let keys = self.0.iter().map(|key| open(key).map(DecryptionKey));
        keys.collect::<Option<_>>().ok_or(Error::NoDataKey)
    }
}

/// A provider as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SamlProvider {
    /// Its unique id. The API shows it as a [`uuid`].
    pub id: UniqueId,
    /// Its ARN.
    pub arn: Arn,
    /// When it was created.
    pub created: Timestamp,
    /// Until when its metadata hold.
    pub expires: Timestamp,
    /// The metadata document; of contested ones that to show.
    pub metadata: String,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// Whether its assertions must be encrypted, if anybody said so.
    pub encryption: Option<EncryptionMode>,
    /// Its private keys, the oldest first.
    pub private_keys: Vec<ShownPrivateKey>,
    /// Its settings for trusted identity propagation.
    pub context: Option<Box<ContextProvider>>,
}

/// AWS: `CreateSAMLProvider`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateSamlProvider {
    /// Its name.
    pub name: SamlProviderName,
    /// The metadata document.
    pub metadata: String,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// Whether its assertions must be encrypted.
    pub encryption: Option<EncryptionMode>,
    /// A private key that decrypts them, in PEM.
    pub private_key: Option<Secret<String>>,
    /// Its settings for trusted identity propagation.
    pub context: ContextChange,
}

/// AWS: `UpdateSAMLProvider`. What is `None` stays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateSamlProvider {
    /// Which.
    pub arn: SamlProviderArn,
    /// The metadata document from now on.
    pub metadata: Option<String>,
    /// Whether its assertions must be encrypted.
    pub encryption: Option<EncryptionMode>,
    /// Another private key that decrypts them, in PEM.
    pub add_key: Option<Secret<String>>,
    /// The id of a private key that goes, before another comes.
    pub remove_key: Option<String>,
    /// Its settings for trusted identity propagation.
    pub context: ContextChange,
}

impl UpdateSamlProvider {
    /// One that changes nothing.
    pub fn new(arn: SamlProviderArn) -> Self {
        Self {
            arn,
            metadata: None,
            encryption: None,
            add_key: None,
            remove_key: None,
            context: ContextChange::Keep,
        }
    }
}

/// AWS: `GetSAMLProvider`, `DeleteSAMLProvider`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneSamlProvider {
    /// Which.
    pub arn: SamlProviderArn,
}

/// AWS: `ListSAMLProviders`, which has no pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListSamlProviders;

/// A provider as it is listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedSamlProvider {
    /// Its ARN.
    pub arn: Arn,
    /// When it was created.
    pub created: Timestamp,
    /// Until when its metadata hold.
    pub expires: Timestamp,
}

/// AWS: `SAMLProviderUUID`, the last segment of the provider's sign-in URL.
///
/// INVARIANT: users enter this value at their identity provider, so its derivation never changes.
pub fn uuid(provider: UniqueId) -> String {
    let random = provider.as_str().chars().skip(KIND.prefix().len());
    "SAMLSP".chars().chain(random.take(16)).collect()
}

/// AWS: `SAMLKeyHashes`. Returns the entity id in valid metadata, and its signing keys' hashes.
pub fn key_hashes(metadata: &str) -> Option<(String, Vec<String>)> {
    Quota::SamlMetadataSize.allow(metadata.len()).ok()?;
    let metadata = saml_metadata::parse(metadata).ok()?;
    Some((metadata.entity_id, metadata.signing.iter().filter_map(|one| one.key_hash()).collect()))
}

/// Condition keys identify a SAML issuer by the hashes of its signing keys.
fn issuers(metadata: &str) -> Vec<String> {
    key_hashes(metadata).unwrap_or_default().1
}

fn show(identity: &dyn Reader, entity: Entity) -> SamlProvider {
    let face = identity.face(entity);
    let metadata = identity.read(&SAML_METADATA, entity);
    let v1::SamlMetadata { text, expires_ms, .. } = metadata.shown().cloned().unwrap_or_default();
    SamlProvider {
        id: face.id,
        arn: face.arn,
        created: face.created,
        expires: Timestamp::from_ms(expires_ms),
        metadata: text,
        tags: tag::of(identity, entity),
        encryption: encryption(identity, entity),
        private_keys: keys_by_age(identity, entity),
        context: ContextProvider::shown(identity, entity),
    }
}

/// Returns the provider's encryption mode, if one is set. Assertions must be encrypted if any
/// concurrent value requires it, or cannot be read.
pub(crate) fn encryption(identity: &dyn Reader, provider: Entity) -> Option<EncryptionMode> {
    let modes = identity.narrow(&SAML_ENCRYPTION, provider);
    modes.first()?;
    let is_allowed =
        modes.into_iter().all(|it| it.is_some_and(|it| it.text == EncryptionMode::Allowed.word()));
    Some(if is_allowed { EncryptionMode::Allowed } else { EncryptionMode::Required })
}

/// A provider's private keys, the oldest first; of those that are as old, by their ids.
fn keys_by_age(identity: &dyn Reader, provider: Entity) -> Vec<ShownPrivateKey> {
    let keys = identity.read_all(&SAML_PRIVATE_KEY, provider).into_iter();
    let shown = |(id, key): (Box<str>, Read<v1::SamlPrivateKey>)| {
        let added = Timestamp::from_ms(key.shown().map_or(0, |key| key.created_ms));
        ShownPrivateKey { id: id.into(), added }
    };
    let mut keys: Vec<_> = keys.map(shown).collect();
    keys.sort_by(|one, other| (one.added, &one.id).cmp(&(other.added, &other.id)));
    keys
}

/// The private keys that must exist, the oldest first: whoever tries only some of them leaves out
/// those that came last.
pub(crate) fn decryption_keys(identity: &dyn Reader, provider: Entity) -> SealedKeys {
    let sealed = |shown: ShownPrivateKey| {
        let sealed = identity.narrow_of(&SAML_PRIVATE_KEY, provider, &shown.id)?.private_key?;
        Some(SealedKey { aad: saml_key_aad(provider.account, provider.id, &shown.id), sealed })
    };
    SealedKeys(keys_by_age(identity, provider).into_iter().filter_map(sealed).collect())
}

fn put_encryption(writes: &mut Writes, id: UniqueId, mode: EncryptionMode) {
    writes.put(&SAML_ENCRYPTION, id, &v1::Text { text: mode.word().to_owned() });
}

fn put_key(
    writes: &mut Writes,
    ctx: &Ctx<'_>,
    provider: UniqueId,
    key: &Secret<String>,
) -> Result<ShownPrivateKey, Error> {
    let key = private_key::decrypting(key).ok_or(Error::UnusableSamlKey)?;
    let id = fresh_id("ASPK", 28, ctx.entropy, "saml-private-key-id");
    let aad = saml_key_aad(ctx.caller.account, provider, &id);
    let sealed = ctx.keys.seal(&aad, key.expose(), ctx.entropy, "saml-private-key-nonce");
    let private_key = Some(sealed.ok_or(Error::NoDataKey)?);
    let message = v1::SamlPrivateKey { created_ms: ctx.now.ms(), private_key };
    writes.put_of(&SAML_PRIVATE_KEY, provider, &id, &message);
    Ok(ShownPrivateKey { id, added: ctx.now })
}

/// `before` is the document that the new one replaces.
fn put_metadata(
    writes: &mut Writes,
    id: UniqueId,
    (text, before): (&str, Option<&str>),
) -> Result<Timestamp, Error> {
    Quota::SamlMetadataSize.allow(text.len())?;
    let new = saml_metadata::parse(text)?;
    let only_adds = before.and_then(|it| saml_metadata::parse(it).ok()).is_some_and(|old| {
        old.entity_id == new.entity_id
            && old.expires <= new.expires
            && old.signing.iter().all(|it| new.signing.contains(it))
    });
    let (text, expires_ms) = (text.to_owned(), new.expires.ms());
    writes.put(&SAML_METADATA, id, &v1::SamlMetadata { text, expires_ms, only_adds });
    Ok(new.expires)
}

pub(crate) fn create(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    request: &CreateSamlProvider,
) -> Result<Outcome, Error> {
    let CreateSamlProvider { name, metadata, tags, encryption, private_key, context } = request;
    let account = ctx.caller.account;
    let arn = arn(account, KIND, "/", name.as_str());
    let (mut extra, issuers) = (request_tags(tags), issuers(metadata));
    extra.extend(context.condition_keys(issuers.clone(), ContextValue::Known(issuers)));
    demand(identity, ctx, "iam:CreateSAMLProvider", arn.as_str(), &extra)?;
    if !tags.is_empty() {
        demand(identity, ctx, "iam:TagSAMLProvider", arn.as_str(), &extra)?;
    }
    tag::check(tags)?;
    identity.name_is_free(account, (KIND, EntityType::SamlProvider), name.as_str(), None)?;
    identity.allow(Quota::SamlProvidersPerAccount, identity.count(account, KIND) + 1)?;
    let id = UniqueId::generate(KIND, ctx.entropy, "saml-provider-id");
    let mut writes = Writes::new(account);
    entities::create(&mut writes, id, ctx.now, name.as_str(), "/");
    let expires = put_metadata(&mut writes, id, (metadata, None))?;
    tag::put(&mut writes, id, tags);
    if let Some(mode) = encryption {
        put_encryption(&mut writes, id, *mode);
    }
    let key = private_key.as_ref().map(|key| put_key(&mut writes, ctx, id, key)).transpose()?;
    let provider = SamlProvider {
        id,
        arn,
        created: ctx.now,
        expires,
        metadata: metadata.clone(),
        tags: tags.clone(),
        encryption: *encryption,
        private_keys: key.into_iter().collect(),
        context: context.write(&mut writes, id)?,
    };
    Ok(Outcome::written(writes, Reply::CreateSAMLProvider(provider)))
}

pub(crate) fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneSamlProvider { arn }: &OneSamlProvider,
) -> Result<SamlProvider, Error> {
    arn.demand(identity, ctx, "iam:GetSAMLProvider", Vec::new())?;
    Ok(show(identity, arn.may_find(identity, ctx.caller.account)?))
}

pub(crate) fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    ListSamlProviders: &ListSamlProviders,
) -> Result<Vec<ListedSamlProvider>, Error> {
    demand(identity, ctx, "iam:ListSAMLProviders", "*", &Vec::new())?;
    let listed = |(_, provider): (String, Entity)| {
        let face = identity.face(provider);
        let expiry = identity.read(&SAML_EXPIRY, provider);
        let expires = Timestamp::from_ms(expiry.shown().map_or(0, |expiry| expiry.expires_ms));
        ListedSamlProvider { arn: face.arn, created: face.created, expires }
    };
    Ok(identity.all(ctx.caller.account, KIND).map(listed).collect())
}

pub(crate) fn update(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    request: &UpdateSamlProvider,
) -> Result<Outcome, Error> {
    let UpdateSamlProvider { arn, metadata, encryption, add_key, remove_key, context } = request;
    let found = arn.may_find(identity, ctx.caller.account);
    let read = || found.map(|provider| identity.read(&SAML_METADATA, provider));
    let stored = match identity.without_copying(read) {
        Ok(Read::Known(stored)) => ContextValue::Known(issuers(&stored.text)),
        Ok(Read::Contested(_)) => ContextValue::Unknown,
        Ok(Read::Absent) | Err(_) => ContextValue::Known(Vec::new()),
    };
    let extra =
        context.condition_keys(metadata.as_deref().map(issuers).unwrap_or_default(), stored);
    arn.demand(identity, ctx, "iam:UpdateSAMLProvider", extra)?;
    let provider = arn.must_find(identity, ctx.caller.account)?;
    let mut writes = Writes::new(ctx.caller.account);
    if let Some(metadata) = metadata {
        let before = identity.without_copying(|| identity.narrow(&SAML_METADATA, provider));
        // A repeated document keeps its stored value.
        let before = before.filter(|it| it.text != *metadata || it.only_adds);
        let before = before.as_ref().map(|it| &*it.text).filter(|_| identity.merges_by_name());
        put_metadata(&mut writes, provider.id, (metadata, before))?;
    }
    if let Some(mode) = encryption {
        put_encryption(&mut writes, provider.id, *mode);
    }
    context.write(&mut writes, provider.id)?;
    let mut keys = identity.read_all(&SAML_PRIVATE_KEY, provider).len();
    if let Some(id) = remove_key {
        let (noun, name) = (EntityType::SamlPrivateKey, id.clone());
        let key = identity.read_of(&SAML_PRIVATE_KEY, provider, id);
        if !key.is_possible() {
            return Err(Error::NoSuchEntity { noun, name });
        }
        writes.remove_of(&SAML_PRIVATE_KEY, provider.id, id);
        keys -= 1;
        let changes_context = *context != ContextChange::Keep;
        if metadata.is_some() || encryption.is_some() || add_key.is_some() || changes_context {
            // Had somebody else removed the key before, nothing of this would be done.
            if key.may_be_absent() {
                return Err(Error::ConcurrentModification { noun, name });
            }
            writes.declare(provider.id, Fact::Whole);
        }
    }
    if let Some(key) = add_key {
        Quota::PrivateKeysPerSamlProvider.allow(keys + 1)?;
        put_key(&mut writes, ctx, provider.id, key)?;
    }
    writes.reassert_head(identity, provider.id);
    let arn = identity.face(provider).arn;
    Ok(Outcome::written(writes, Reply::UpdateSAMLProvider(arn)))
}

pub(crate) fn delete(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    OneSamlProvider { arn }: &OneSamlProvider,
) -> Result<Outcome, Error> {
    arn.demand(identity, ctx, "iam:DeleteSAMLProvider", Vec::new())?;
    let provider = arn.may_find(identity, ctx.caller.account)?;
    let mut writes = Writes::new(ctx.caller.account);
    writes.remove_entity(identity, provider.id);
    Ok(Outcome::written(writes, Reply::Done))
}
