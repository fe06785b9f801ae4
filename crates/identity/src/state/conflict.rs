//! The id and the kind of a conflict.

use std::{fmt, str::FromStr};

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};

use super::field;

/// Names a conflict: 20 hexadecimal digits, equal at every node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConflictId(pub(crate) [u8; Self::LENGTH]);

impl ConflictId {
    const LENGTH: usize = 10;
    pub(crate) const LEAST: Self = Self([0; Self::LENGTH]);
    pub(crate) const GREATEST: Self = Self([u8::MAX; Self::LENGTH]);

    pub(crate) fn from_hash(hash: &[u8]) -> Self {
        let mut bytes = [0; Self::LENGTH];
        for (to, from) in bytes.iter_mut().zip(hash) {
            *to = *from;
        }
        Self(bytes)
    }
}

impl fmt::Display for ConflictId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        HEXLOWER.encode_write(&self.0, f)
    }
}

impl fmt::Debug for ConflictId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A text that names no conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a conflict's id has 20 hexadecimal digits")]
pub struct NotAConflictId;

impl FromStr for ConflictId {
    type Err = NotAConflictId;

    fn from_str(text: &str) -> Result<Self, NotAConflictId> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).map_err(|_| NotAConflictId)?;
        bytes.try_into().map(Self).map_err(|_| NotAConflictId)
    }
}

macro_rules! kinds {
    ($($name:ident $word:literal;)*) => {
        /// What concurrent changes disagree on.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ConflictKind {
            $(#[doc = concat!("In words: ", $word, ".")] $name,)*
        }

        impl ConflictKind {
            /// Every kind. Add new ones at the end.
            pub(crate) const ALL: [Self; [$($word),*].len()] = [$(Self::$name),*];


            /// The kind as people, metrics and programs see it.
            pub fn word(self) -> &'static str {
                match self { $(Self::$name => $word,)* }
            }

            /// The kind of a contested field, by the tag of its key.
            pub fn of(tag: u16) -> Self {
                let conflict = field::rules(tag).conflict;
                if let field::Conflict::Inbox(kind) = conflict { kind } else { Self::Unknown }
            }
        }
    };
}

kinds! {
    Existence "existence";
    Name "name";
    Path "path";
    Description "description";
    MaxSessionDuration "max_session_duration";
    TrustPolicy "trust_policy";
    Tag "tag";
    InlinePolicy "inline_policy";
    Membership "membership";
    Attachment "attachment";
    PolicyVersion "policy_version";
    DefaultVersion "default_version";
    AwsPolicy "aws_managed_policy";
    AccessKey "access_key";
    AccessKeyStatus "access_key_status";
    Boundary "permissions_boundary";
    LoginProfile "login_profile";
    UserDisabled "user_disabled";
    DirectoryProfile "directory_profile";
    PasswordPolicy "password_policy";
    InstanceProfileRole "instance_profile_role";
    InstanceRegistration "instance_registration";
    InstanceKey "instance_enrolment";
    SshPublicKey "ssh_public_key";
    SigningCertificate "signing_certificate";
    ServiceCredential "service_specific_credential";
    ServerCertificate "server_certificate";
    OidcClientId "oidc_client_id";
    OidcThumbprints "oidc_thumbprints";
    SamlMetadata "saml_metadata";
    SamlEncryption "saml_encryption_mode";
    SamlPrivateKey "saml_private_key";
    ContextProvider "context_provider";
    MfaSeed "mfa_seed";
    MfaOwner "mfa_owner";
    CredentialStatus "credential_status";
    DelegationRequest "delegation_request";
    DelegatedPolicy "delegated_policy";
    DelegationOwner "delegation_owner";
    DelegationNotes "delegation_notes";
    DelegationDecision "delegation_decision";
    OutboundFederation "outbound_federation";
    TokenKey "token_key";
    RootFeature "root_access_feature";
    TokenVersion "sts_token_version";
    GuardRail "guard_rail";
    GuardRailEdge "guard_rail_attachment";
    FullAccess "full_access";
    GuardRailTag "guard_rail_tag";
    AccountProperty "account_property";
    Rivals "rivals";
    Quarantined "quarantined";
    OverLimit "over_limit";
    Unknown "unknown_field";
    ExternalId "external_id";
    DirectoryName "directory_name";
    DirectoryAttribute "directory_attribute";
}

impl ConflictKind {
    /// Returns true if the conflict is about the policies that apply to a principal, so that a
    /// preview of a resolution shows the access that the conflict withholds.
    pub fn has_preview(self) -> bool {
        [
            Self::InlinePolicy,
            Self::Attachment,
            Self::Membership,
            Self::Boundary,
            Self::TrustPolicy,
            Self::PolicyVersion,
            Self::DefaultVersion,
            Self::AwsPolicy,
            Self::Tag,
        ]
        .contains(&self)
    }
}
