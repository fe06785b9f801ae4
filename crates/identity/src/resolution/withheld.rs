//! Describes the access that a node withholds while a conflict is open.

use crdt::Sibling;
use model::UniqueIdKind;
use wire::transaction::Meta;

use crate::state::{conflict::ConflictKind, field::readings::Term, read::read};

/// [`withheld`] for a slot with these concurrent values.
pub(super) fn of_slot(
    kind: ConflictKind,
    of: Option<UniqueIdKind>,
    siblings: &[Sibling<Meta>],
) -> &'static str {
    let is_link = matches!(kind, ConflictKind::Membership | ConflictKind::Attachment);
    if is_link && matches!(Term::of(&read(siblings)), Term::Until(_)) {
        return "its allows after the first end";
    }
    withheld(kind, of)
}

/// Describes the merge rule of a field. `of` is the kind of the entity that has the field.
pub(super) fn withheld(kind: ConflictKind, of: Option<UniqueIdKind>) -> &'static str {
    let acts = matches!(of, Some(UniqueIdKind::User | UniqueIdKind::Role | UniqueIdKind::Instance));
    match kind {
        ConflictKind::Existence if acts => "it cannot act, its credentials are refused",
        ConflictKind::Existence if of == Some(UniqueIdKind::MfaDevice) => {
            "its codes are not accepted"
        }
        ConflictKind::Existence
        | ConflictKind::Membership
        | ConflictKind::Attachment
        | ConflictKind::GuardRailEdge
        | ConflictKind::FullAccess => "its allows; its denies still apply",
        ConflictKind::Name => "access conditional on the name; each name is taken",
        ConflictKind::Path => "access unless allowed for each of its possible ARNs",
        ConflictKind::Description | ConflictKind::DirectoryAttribute => "nothing",
        ConflictKind::ExternalId => "JWTs and proxy headers with any of its external ids",
        ConflictKind::DirectoryName => "JWTs and proxy headers with any of its names",
        ConflictKind::DirectoryProfile => "JWTs and proxy headers with an id or name that differs",
        ConflictKind::UserDisabled => "all credentials and sessions of the user",
        ConflictKind::MaxSessionDuration => "sessions longer than the shortest",
        ConflictKind::TrustPolicy
        | ConflictKind::InlinePolicy
        | ConflictKind::PolicyVersion
        | ConflictKind::AwsPolicy
        | ConflictKind::GuardRail
        | ConflictKind::DefaultVersion => "access unless all sides allow it and none denies it",
        ConflictKind::Tag | ConflictKind::GuardRailTag => "access conditional on the tag",
        ConflictKind::AccessKey | ConflictKind::AccessKeyStatus => "the key does not authenticate",
        ConflictKind::Boundary => "access unless every boundary allows it",
        ConflictKind::LoginProfile => "the password does not authenticate",
        ConflictKind::PasswordPolicy => "passwords that not every side accepts",
        ConflictKind::InstanceProfileRole => "adding another role",
        ConflictKind::InstanceRegistration | ConflictKind::InstanceKey => "all its sessions",
        ConflictKind::SshPublicKey
        | ConflictKind::SigningCertificate
        | ConflictKind::ServiceCredential
        | ConflictKind::CredentialStatus => "it does not authenticate",
        ConflictKind::MfaSeed | ConflictKind::MfaOwner => {
            "its codes are not accepted; sessions that were made with them may lack their factor"
        }
        ConflictKind::Rivals if acts => "the credentials of all of them, and new grants to them",
        ConflictKind::Rivals => "their allows, and additions to them; their denies apply",
        ConflictKind::Quarantined if acts => {
            "the credentials of the name's loser, and new grants to it"
        }
        ConflictKind::Quarantined => "its allows, and additions to it; its denies still apply",
        ConflictKind::ServerCertificate | ConflictKind::DelegationNotes => "nothing",
        ConflictKind::DelegationRequest
        | ConflictKind::DelegatedPolicy
        | ConflictKind::DelegationOwner
        | ConflictKind::DelegationDecision => "the delegated access",
        ConflictKind::OidcClientId => "sessions for tokens of this client",
        ConflictKind::SamlMetadata => "sessions for its assertions",
        ConflictKind::SamlEncryption => "sessions for assertions that are not encrypted",
        ConflictKind::SamlPrivateKey => "sessions for assertions that only it decrypts",
        ConflictKind::ContextProvider => "new sessions from the provider",
        ConflictKind::OidcThumbprints => "keys from hosts that not every side trusts",
        ConflictKind::OutboundFederation => "tokens for services outside",
        ConflictKind::TokenKey => "tokens that it signed",
        ConflictKind::RootFeature => "the feature, and sessions that depend on it",
        ConflictKind::TokenVersion => "the newer version",
        ConflictKind::AccountProperty => "access that the property grants",
        ConflictKind::OverLimit => "making more of them",
        ConflictKind::Unknown => "unknown to this version",
    }
}

/// Returns true if a conflict of this kind can deny a request or refuse a credential.
pub(super) fn withholds_access(kind: ConflictKind) -> bool {
    let only_limits =
        [ConflictKind::OverLimit, ConflictKind::InstanceProfileRole, ConflictKind::PasswordPolicy];
    !only_limits.contains(&kind) && withheld(kind, None) != "nothing"
}
