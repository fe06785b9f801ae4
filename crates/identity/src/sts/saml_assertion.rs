//! Sessions of whom a SAML provider vouches for. AWS STS: `AssumeRoleWithSAML`.
//!
//! **Invariants.** Nobody calls: an assertion is all that is known of who asks. Its signature is
//! verified before, with a key of the provider's; all else is decided here, in one state: that the
//! provider is of the role's account, beyond doubt, and still has that key in metadata that hold
//! and are not contested, that the assertion was encrypted if it must be, is the provider's, for
//! this service, in time and for this role, and what the role's trust policy says.
//!
//! **Must not know:** signatures, ciphers.

mod assertion;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use model::{Arn, Secret, Timestamp};
use sha1::{Digest as _, Sha1};
use thiserror::Error as ThisError;

pub use self::assertion::Assertion;
use super::{
    AssumedRole,
    federation::{self, Keys, RoleRequest, Unsigned, Vouched, account_of},
    origin::OriginContext,
};
use crate::{
    Accounts, Error, Reader,
    iam::{
        saml_metadata::{self, SamlMetadata},
        saml_provider::{self, EncryptionMode, SamlProviderArn, SealedKeys},
    },
    state::{entity::Entity, field::SAML_METADATA},
};

/// Keys of a provider that assertions are verified with, at most: the first of its metadata.
const KEYS_MAX: usize = 8;
/// What the conditions of a session's policies see of its subject.
pub(crate) const SESSION_KEYS: [&str; 3] = ["saml:namequalifier", "saml:sub", "saml:sub_type"];

/// Why an assertion gives no session. AWS: `InvalidIdentityToken`, unless another code is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ThisError)]
pub enum AssertionRefusal {
    /// It is no text in base64.
    #[error("it is not base64")]
    NotBase64,
    /// A part is missing, there more than once or in another form than it must have.
    #[error("its `{part}` is missing, malformed or not supported")]
    Malformed {
        /// The element or the attribute.
        part: &'static str,
    },
    /// The role's account has no such provider.
    #[error("there is no such provider in the role's account")]
    NoProvider,
    /// The provider's metadata were to hold until then.
    #[error("the provider's metadata have expired")]
    MetadataExpired,
    /// None of the provider's keys verifies it.
    #[error("no key of the provider verifies it")]
    Signature,
    /// The response's unencrypted part fails verification.
    #[error("its signature cannot be verified: {cause}")]
    Unverified {
        /// The rule that the response breaks.
        cause: &'static str,
    },
    /// The node did not try to decrypt the assertion.
    #[error("it cannot be decrypted: {cause}")]
    EncryptionSetup {
        /// The reason, which depends on neither the plaintext nor the value of a key.
        cause: &'static str,
    },
    /// Decryption failed. All causes share this variant, so that callers get no decryption oracle.
    #[error("it cannot be decrypted")]
    Encryption,
    /// The provider's assertions must be encrypted.
    #[error("it is not encrypted")]
    NotEncrypted,
    /// Another than the provider's entity issued it.
    #[error("its issuer is not the provider")]
    Issuer,
    /// Its audience is somebody else.
    #[error("it is for another audience")]
    Audience,
    /// It was to be sent somewhere else.
    #[error("it is for another recipient")]
    Recipient,
    /// It does not give its subject the role.
    #[error("it does not name the role with the provider")]
    Role,
    /// It does not say what the session is called.
    #[error("it names no session")]
    NoSessionName,
    /// What the session is called is no name.
    #[error("its session name is malformed")]
    SessionName,
    /// Who is behind the session is no name.
    #[error("its source identity is malformed")]
    SourceIdentity,
    /// It begins later.
    #[error("it is not valid yet")]
    NotYet,
    /// AWS: `ExpiredTokenException`.
    #[error("it has expired")]
    Expired,
    /// AWS: `ExpiredTokenException`: it was issued too long ago, whatever it says itself.
    #[error("it was issued more than five minutes ago")]
    Late,
}

impl From<AssertionRefusal> for Error {
    fn from(refusal: AssertionRefusal) -> Self {
        Self::Assertion(refusal)
    }
}

/// AWS: `AssumeRoleWithSAML`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssumeRoleWithSaml {
    /// The session.
    pub wanted: RoleRequest,
    /// Who vouches.
    pub provider: SamlProviderArn,
    /// The provider's response in base64. Whoever verifies it makes it a [`VerifiedAssertion`].
    pub response: Secret<String>,
}

/// An assertion whose signature was verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedAssertion {
    /// What was signed.
    pub assertion: Assertion,
    /// The key, one of [`ProviderKeys::signing`].
    pub key: Vec<u8>,
    /// Whether it was encrypted.
    pub encrypted: bool,
}

/// The keys of a provider.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProviderKeys {
    /// Those it signs with: the bits of its public keys as certificates have them.
    pub signing: Vec<Vec<u8>>,
    /// Those that decrypt what it encrypts.
    pub decryption: SealedKeys,
}

/// A session of whom a provider vouches for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SamlSession {
    /// The session.
    pub role: AssumedRole,
    /// For whom it is.
    pub subject: String,
    /// What kind of name the subject's is: `persistent`, `transient` or a URI.
    pub subject_type: String,
    /// The provider's entity.
    pub issuer: String,
    /// Where the assertion was to be sent. AWS calls this the audience.
    pub audience: String,
    /// Tells providers apart whose subjects have one name.
    pub name_qualifier: String,
    /// The condition keys of trusted identity propagation; empty for an encrypted assertion.
    pub origin: OriginContext,
}

/// The keys of a provider of the role's account. Nothing is decided by it: [`assume`] looks again.
///
/// # Errors
/// [`AssertionRefusal::NoProvider`].
pub fn provider_keys(
    identity: &dyn Reader,
    accounts: &Accounts,
    call: &AssumeRoleWithSaml,
) -> Result<ProviderKeys, Error> {
    let (provider, metadata) = find_provider(identity, accounts, call)?;
    let decryption = saml_provider::decryption_keys(identity, provider);
    Ok(ProviderKeys { signing: keys_of(&metadata), decryption })
}

fn keys_of(metadata: &SamlMetadata) -> Vec<Vec<u8>> {
    metadata.signing.iter().take(KEYS_MAX).map(|one| one.public_bits().to_vec()).collect()
}

/// The provider, and what it says of itself. If that is contested, nobody knows whom it is.
fn find_provider(
    identity: &dyn Reader,
    accounts: &Accounts,
    AssumeRoleWithSaml { wanted, provider, .. }: &AssumeRoleWithSaml,
) -> Result<(Entity, SamlMetadata), AssertionRefusal> {
    let account = account_of(accounts, &wanted.role_arn);
    let found = account.and_then(|account| provider.find_exact(identity, account));
    let found = found.and_then(|provider| {
        let metadata = saml_metadata::parse(&identity.narrow(&SAML_METADATA, provider)?.text);
        Some((provider, metadata.ok()?))
    });
    found.ok_or(AssertionRefusal::NoProvider)
}

/// Carries out the call for an assertion that was verified. `endpoint` is where assertions may be
/// sent and whom they may be for, besides AWS's.
///
/// # Errors
/// Each [`AssertionRefusal`], and what is wrong with the session that is asked for.
pub fn assume(
    identity: &dyn Reader,
    unsigned: &Unsigned<'_>,
    call: &AssumeRoleWithSaml,
    VerifiedAssertion { assertion, key, encrypted }: &VerifiedAssertion,
    endpoint: Option<&str>,
) -> Result<SamlSession, Error> {
    let (provider, metadata) = find_provider(identity, unsigned.accounts, call)?;
    if unsigned.now >= metadata.expires {
        return Err(AssertionRefusal::MetadataExpired.into());
    }
    if !keys_of(&metadata).contains(key) {
        return Err(AssertionRefusal::Signature.into());
    }
    let mode = saml_provider::encryption(identity, provider);
    if !encrypted && mode == Some(EncryptionMode::Required) {
        return Err(AssertionRefusal::NotEncrypted.into());
    }
    if assertion.issuer != metadata.entity_id {
        return Err(AssertionRefusal::Issuer.into());
    }
    assertion.check_addressee(endpoint, &saml_provider::uuid(provider.id))?;
    assertion.check_time(unsigned.now)?;
    let (entity, provider) = (provider, call.provider.arn());
    assertion.check_role(&call.wanted.role_arn, provider)?;
    let name_qualifier = name_qualifier(&assertion.issuer, provider);
    let subject_type = assertion.subject_type().to_owned();
    let (session_name, tags) = (assertion.session_name()?, assertion.tags()?);
    let source_identity = assertion.source_identity()?;
    let values = [&name_qualifier, &assertion.subject, &subject_type];
    let keys = SESSION_KEYS.iter().zip(values);
    let signer = metadata.signing.iter().find(|one| one.public_bits() == key.as_slice());
    let issuer = signer.and_then(|one| one.key_hash()).ok_or(AssertionRefusal::Signature)?;
    let origin = OriginContext::map(identity, entity, &issuer, |name| assertion.claim(name))?;
    let vouched = Vouched {
        action: "sts:AssumeRoleWithSAML",
        provider: provider.as_str(),
        alias: None,
        entity: Some(entity),
        client_id: "",
        tenant_keys: &[],
        session_name: &session_name,
        origin: &origin,
        keys: keys.map(|(key, value)| ((*key).to_owned(), vec![value.clone()])).collect(),
        more_keys: trust_keys(assertion, provider),
        tags: &tags,
        source_identity: source_identity.as_ref(),
        secs_max: assertion.session_secs(unsigned.now)?,
    };
    Ok(SamlSession {
        role: federation::assume(identity, unsigned, &call.wanted, vouched)?,
        subject: assertion.subject.clone(),
        subject_type,
        issuer: assertion.issuer.clone(),
        audience: assertion.recipient.clone(),
        name_qualifier,
        origin: if *encrypted { OriginContext::default() } else { origin },
    })
}

/// Returns the keys other than the subject's. AWS: "SAML role trust policies".
fn trust_keys(assertion: &Assertion, provider: &Arn) -> Keys {
    let key = |name: &str, value: String| (format!("saml:{name}"), vec![value]);
    let mut keys = assertion.condition_keys();
    keys.push(key("aud", assertion.recipient.clone()));
    keys.push(key("iss", assertion.issuer.clone()));
    keys.push(key("doc", document_name(provider)));
    keys
}

/// `ACCOUNT/NAME` of a provider.
fn document_name(provider: &Arn) -> String {
    let name = provider.resource().rsplit('/').next().unwrap_or_default();
    format!("{}/{name}", provider.account())
}

/// AWS: `NameQualifier`, with the very hash: it tells names apart, and nobody relies on it for
/// more.
fn name_qualifier(issuer: &str, provider: &Arn) -> String {
    STANDARD.encode(Sha1::digest(format!("{issuer}{}", document_name(provider))))
}

/// The times that an assertion is good for, besides those that it says itself. AWS: "Token must be
/// redeemed within 5 minutes of issuance".
const REDEEMED_WITHIN_MS: u64 = 300_000;

/// Whether it is too late for an assertion that was issued then.
fn is_late(issued: Timestamp, now: Timestamp) -> bool {
    now > issued.plus_ms(REDEEMED_WITHIN_MS)
}
