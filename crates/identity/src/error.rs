//! Why a call is refused.
//!
//! **Invariants.** A variant is one AWS error code, or one of AWS's texts for it, and carries data;
//! the words are the edge's business. `Display` is for logs: it holds no secret and no policy text.
//!
//! **Must not know:** XML, status codes.

mod self_service;

use thiserror::Error as ThisError;

pub use self::self_service::SelfServiceFault;
use crate::{
    Quota,
    credentials::{instance::InstanceRefusal, password_policy::PasswordRule},
    iam::{
        account_property::PropertyFault, role_template::TemplateRefusal,
        service_catalog::CatalogFault, service_linked_role::LinkedRoleFault, timed::GrantFault,
    },
    organizations::organization::OrganizationRefusal,
    state::{conflict::ConflictId, quota},
    sts::{
        delegation::DelegationFault, outbound_federation::OutboundRefusal,
        saml_assertion::AssertionRefusal, second_factor::MfaRefusal, web_identity::TokenRefusal,
    },
};

/// What an error speaks of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EntityType {
    /// A user, by name.
    User,
    /// A group, by name.
    Group,
    /// A role, by name.
    Role,
    /// An instance profile, by name.
    InstanceProfile,
    /// A registered machine.
    Instance,
    /// A role in an instance profile, by the role's name.
    InstanceProfileRole,
    /// A managed policy, by ARN.
    Policy,
    /// A managed policy that is to be attached, by ARN.
    AttachablePolicy,
    /// A managed policy that is to be a permissions boundary, by ARN.
    BoundaryPolicy,
    /// A managed policy that is to be detached but is not attached, by ARN.
    Attachment,
    /// A version of a managed policy, by its id.
    PolicyVersion,
    /// An inline policy of a user, by name.
    UserPolicy,
    /// An inline policy of a group, by name.
    GroupPolicy,
    /// An inline policy of a role, by name.
    RolePolicy,
    /// A long-term access key, by id.
    AccessKey,
    /// A user's login profile, by the user's name.
    LoginProfile,
    /// A user's SSH public key, by id.
    SshPublicKey,
    /// A signing certificate, by id.
    SigningCertificate,
    /// A server certificate, by name.
    ServerCertificate,
    /// An OpenID Connect provider, by URL where it is made and by ARN elsewhere.
    OidcProvider,
    /// A SAML provider, by name where it is made and by ARN elsewhere.
    SamlProvider,
    /// A private key of a SAML provider, by id.
    SamlPrivateKey,
    /// A service-specific credential, by id.
    ServiceCredential,
    /// A service that has credentials of its own, by name.
    Service,
    /// An MFA device, by serial number.
    MfaDevice,
    /// An MFA device that is enabled for somebody, by serial number.
    MfaDeviceInUse,
    /// An MFA device that is not enabled for the user that is named, by serial number.
    MfaDeviceOfUser,
    /// An account's password policy, by the account's id.
    PasswordPolicy,
    /// An account, by id.
    Account,
    /// An account's alias.
    AccountAlias,
    /// A principal, by ARN or unique id.
    Principal,
    /// Whatever a report can be about, by ARN.
    Arn,
    /// A user's membership in a group, by the user's name.
    Membership,
    /// The deletion of a service-linked role, by the task's id.
    RoleDeletion,
    /// The making of a report, by the job's id.
    Job,
    /// A delegation request, by id, or by the name that who asks gave it where it is made.
    DelegationRequest,
    /// A version of a role template, by the template's ARN.
    RoleTemplate,
}

impl std::fmt::Display for EntityType {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::User => "user",
            Self::Group => "group",
            Self::Role => "role",
            Self::Instance => "instance",
            Self::InstanceProfile => "instance profile",
            Self::InstanceProfileRole => "role of an instance profile",
            Self::Policy | Self::AttachablePolicy | Self::BoundaryPolicy => "policy",
            Self::Attachment => "attachment of policy",
            Self::PolicyVersion => "policy version",
            Self::UserPolicy => "user policy",
            Self::GroupPolicy => "group policy",
            Self::RolePolicy => "role policy",
            Self::AccessKey => "access key",
            Self::LoginProfile => "login profile of user",
            Self::SshPublicKey => "SSH public key",
            Self::SigningCertificate => "signing certificate",
            Self::ServerCertificate => "server certificate",
            Self::OidcProvider => "OpenID Connect provider",
            Self::SamlProvider => "SAML provider",
            Self::SamlPrivateKey => "private key",
            Self::ServiceCredential => "service-specific credential",
            Self::Service => "service",
            Self::MfaDevice => "MFA device",
            Self::MfaDeviceInUse => "enabled MFA device",
            Self::MfaDeviceOfUser => "MFA device of the user",
            Self::PasswordPolicy => "password policy of account",
            Self::Account => "account",
            Self::AccountAlias => "account alias",
            Self::Principal => "principal",
            Self::Arn => "ARN",
            Self::Membership => "membership of user",
            Self::RoleDeletion => "deletion task",
            Self::Job => "job",
            Self::DelegationRequest => "delegation request",
            Self::RoleTemplate => "role template",
        })
    }
}

/// What stands in the way of a deletion. AWS's texts: "Cannot delete entity, must … first."
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// "must detach all policies first".
    AttachedPolicies,
    /// "must delete policies first".
    InlinePolicies,
    /// "must delete access keys first".
    AccessKeys,
    /// "must delete login profile first".
    LoginProfile,
    /// "must delete MFA device first".
    MfaDevices,
    /// "must delete certificates first".
    SigningCertificates,
    /// "must remove referenced objects first": SSH public keys, service-specific credentials.
    ReferencedObjects,
    /// "must remove users from group first".
    Memberships,
    /// "must remove roles from instance profile first".
    InstanceProfiles,
    /// "MFA VirtualDevice in use. Must deactivate first."
    EnabledMfaDevice,
    /// "Cannot delete a policy attached to entities."
    Attachments,
    /// "This policy has more than one version. Before you delete a policy, you must delete the
    /// policy's versions. The default version is deleted with the policy."
    PolicyVersions,
    /// "Cannot delete the default version of a policy."
    DefaultVersion,
}

/// Why something cannot be simulated.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum SimulationFault {
    /// What is to be done is no `service:Action`.
    #[error("`{action}` is not an action")]
    ActionName {
        /// It.
        action: String,
    },
    /// There is a policy of the resource, and nobody who could ask.
    #[error("a policy of the resource needs a caller")]
    NoCaller,
    /// A policy is malformed.
    #[error("{name}: malformed policy document: {problem}")]
    Policy {
        /// Which, such as `PolicyInputList.1`.
        name: String,
        /// What is wrong.
        problem: policy::Problem,
        /// The position and cause, which follow AWS's text.
        detail: String,
    },
}

/// What is wrong with a key or certificate that was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ThisError)]
pub enum KeyRefusal {
    /// AWS: `InvalidPublicKey`.
    #[error("the public key is malformed, no RSA key, or too short")]
    InvalidPublicKey,
    /// AWS: `UnrecognizedPublicKeyEncoding`.
    #[error("the public key is in no form that is known")]
    UnrecognizedPublicKeyEncoding,
    /// AWS: `DuplicateSSHPublicKey`.
    #[error("the user has the SSH public key already")]
    DuplicateSshPublicKey,
    /// AWS: `MalformedCertificate`.
    #[error("the certificate is malformed")]
    MalformedCertificate,
    /// AWS: `InvalidCertificate`.
    #[error("the certificate is not valid at this time")]
    InvalidCertificate,
    /// AWS: `DuplicateCertificate`.
    #[error("a user of the account has the certificate already")]
    DuplicateCertificate,
    /// AWS: `MalformedCertificate`: a server certificate is not valid yet, or any more.
    #[error("the server certificate is not valid at this time")]
    OutdatedCertificate,
    /// AWS: `MalformedCertificate`: a private key is none, or is encrypted.
    #[error("the private key is malformed")]
    MalformedPrivateKey,
    /// AWS: `MalformedCertificate`: a chain does not go from issuer to issuer.
    #[error("the certificate chain is malformed, or not in order")]
    MalformedChain,
    /// AWS: `KeyPairMismatch`.
    #[error("the private key is another certificate's")]
    KeyPairMismatch,
}

/// What a caller that is denied is told.
#[derive(Clone, PartialEq, Eq)]
pub struct Denial {
    /// AWS's text, from [`policy::denial_message`] or fixed.
    pub text: String,
    /// The input of `DecodeAuthorizationMessage`. Absent for fixed texts and without data keys.
    pub encoded: Option<Box<str>>,
}

impl From<String> for Denial {
    fn from(text: String) -> Self {
        Self { text, encoded: None }
    }
}

/// The sealed part tells a reader nothing.
impl std::fmt::Debug for Denial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Debug::fmt(&self.text, f)
    }
}

impl std::fmt::Display for Denial {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

/// A refusal.
#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum Error {
    /// A key or certificate that was given is refused; each [`KeyRefusal`] is a code of AWS's.
    #[error("{0}")]
    Key(KeyRefusal),
    /// AWS: `EntityAlreadyExists`.
    #[error("{noun} `{name}` already exists")]
    EntityAlreadyExists {
        /// What.
        noun: EntityType,
        /// Which.
        name: String,
    },
    /// AWS: `NoSuchEntity`.
    #[error("{noun} `{name}` does not exist")]
    NoSuchEntity {
        /// What.
        noun: EntityType,
        /// Which.
        name: String,
    },
    /// AWS: `DeleteConflict`.
    #[error("{obstacle:?} stand in the way of the deletion")]
    DeleteConflict {
        /// What must go first.
        obstacle: Obstacle,
    },
    /// AWS: `LimitExceeded`.
    #[error("quota {quota:?} is {max}")]
    LimitExceeded {
        /// Which limit.
        quota: Quota,
        /// The greatest number that is accepted.
        max: usize,
    },
    /// AWS: `MalformedPolicyDocument`; the problem's `Display` is AWS's text.
    #[error("malformed policy document: {problem}")]
    MalformedPolicyDocument {
        /// What is wrong.
        problem: policy::Problem,
        /// Where, if in one place.
        position: Option<policy::Position>,
        /// The position and cause, which follow AWS's text.
        detail: String,
    },
    /// AWS: `AccessDenied`.
    #[error("{message}")]
    AccessDenied {
        /// Why.
        message: Denial,
    },
    /// AWS: `InvalidAuthorizationMessageException`: the message was not encoded for this account.
    #[error("the authorization message is not valid")]
    InvalidAuthorizationMessage,
    /// AWS: `InvalidInput`, "Duplicate tag keys found. Please note that Tag keys are case
    /// insensitive."
    #[error("duplicate tag keys")]
    DuplicateTagKeys,
    /// AWS: `InvalidParameterValue`: the calling session passes on a tag with this key.
    #[error("a tag key is that of a transitive tag of the calling session")]
    InheritedTag,
    /// AWS: `InvalidParameterValue`.
    #[error("a transitive tag key is that of no tag that is passed")]
    TransitiveTagNotPassed,
    /// AWS: `InvalidInput`: what is to be simulated cannot be.
    #[error(transparent)]
    Simulation(SimulationFault),
    /// AWS: `InvalidInput`: a delegation request cannot be made, or not be answered so.
    #[error(transparent)]
    Delegation(DelegationFault),
    /// AWS: `ExpiredTradeInTokenException`: nothing is delegated for a token, or not any more.
    #[error("the trade-in token is not valid, or has expired")]
    ExpiredTradeInToken,
    /// AWS: `ValidationError`, "Must specify userName when calling with non-User credentials".
    #[error("the caller is no user, and no user name is given")]
    MustSpecifyUserName,
    /// AWS: `PasswordPolicyViolation`.
    #[error("the password lacks: {rule:?}")]
    PasswordPolicyViolation {
        /// What it lacks.
        rule: PasswordRule,
    },
    /// A code of an MFA device is refused; each [`MfaRefusal`] has a text of AWS's.
    #[error("{0}")]
    Mfa(MfaRefusal),
    /// AWS: `AccessDenied`: the old password is another.
    #[error("the old password is wrong")]
    WrongPassword,
    /// AWS: `InvalidUserType`: only users have a password to change.
    #[error("the caller is no user")]
    OnlyUsers,
    /// AWS: `ValidationError`: the call lacks a password.
    #[error("no password is given")]
    MustSpecifyPassword,
    /// AWS: `ValidationError`: credentials of the service do not expire.
    #[error("credentials of `{service}` do not expire")]
    NoExpiry {
        /// The service.
        service: String,
    },
    /// AWS: `PolicyNotAttachable`.
    #[error("policy `{arn}` is only for a service-linked role")]
    PolicyNotAttachable {
        /// The policy's ARN.
        arn: String,
    },
    /// AWS: `UnmodifiableEntity`: only the service that a role is linked to may change it.
    #[error("role `{name}` is a service's")]
    UnmodifiableEntity {
        /// The role's name.
        name: String,
    },
    /// AWS: `InvalidInput`: no service-linked role can be as it is asked for.
    #[error(transparent)]
    LinkedRole(LinkedRoleFault),
    /// Writ cannot use an identity provider.
    #[error(transparent)]
    Provider(#[from] crate::iam::provider::ProviderFault),
    /// AWS: `InvalidInput`: what shall decrypt a SAML provider's assertions cannot.
    #[error("the private key is no unencrypted RSA key in PEM of 2048 to 4096 bits")]
    UnusableSamlKey,
    /// AWS: `ValidationError`, "ARN … is not valid."
    #[error("ARN `{arn}` names nothing that the call takes")]
    InvalidArn {
        /// The ARN.
        arn: String,
    },
    /// AWS: `InsufficientSessionLifetime`.
    #[error("the duration exceeds the remaining lifetime of the session")]
    InsufficientSessionLifetime,
    /// AWS: `ValidationError`, "The requested DurationSeconds exceeds the MaxSessionDuration set
    /// for this role."
    #[error("the duration exceeds the role's maximum of {max_secs} s")]
    DurationExceedsRoleMax {
        /// The role's maximum.
        max_secs: u32,
    },
    /// AWS: `ValidationError`, "The requested DurationSeconds exceeds the 1 hour session limit for
    /// roles assumed by role chaining".
    #[error("the duration exceeds the limit for role chaining")]
    DurationExceedsChainingMax,
    /// A web identity token gives no session; each [`TokenRefusal`] is a code or text of AWS's.
    #[error("the web identity token: {0}")]
    Token(TokenRefusal),
    /// A SAML assertion gives no session; each [`AssertionRefusal`] is a text of AWS's.
    #[error("the SAML assertion: {0}")]
    Assertion(AssertionRefusal),
    /// AWS: `AccessDenied`: of whom an identity provider vouches for.
    #[error("the role does not let the federated caller perform {action}")]
    NotTrusted {
        /// What the trust policy does not allow.
        action: &'static str,
    },
    /// A call about tokens for services outside; each [`OutboundRefusal`] is a code of AWS's.
    #[error("{0}")]
    Outbound(OutboundRefusal),
    /// An instance gets no session.
    #[error("{0}")]
    Instance(InstanceRefusal),
    /// A template gives no role; each [`TemplateRefusal`] is a code or text of AWS's.
    #[error("{0}")]
    RoleTemplate(TemplateRefusal),
    /// AWS: `InvalidInput`: an account has no such property, or not this value of it.
    #[error("{0}")]
    AccountProperty(PropertyFault),
    /// A call on the account's catalog of services is refused.
    #[error(transparent)]
    Catalog(CatalogFault),
    /// A call on a grant is refused.
    #[error(transparent)]
    Grant(GrantFault),
    /// AWS: `ConcurrentModification`: concurrent changes disagree on whether the entity exists, or
    /// on what the call relies on. Deleting it anew, or writing the value anew, settles it.
    #[error("{noun} `{name}` is contested by concurrent changes")]
    ConcurrentModification {
        /// What.
        noun: EntityType,
        /// Which.
        name: String,
    },
    /// A conflict is not open: it was settled, or has other sides and with them another id.
    #[error("conflict {id} is not open")]
    NoSuchConflict {
        /// Its id.
        id: ConflictId,
    },
    /// A conflict has no such side.
    #[error("the conflict has {sides} sides, and no side {number}")]
    NoSuchSide {
        /// What was chosen.
        number: usize,
        /// How many there are.
        sides: usize,
    },
    /// The choice cannot be made for the caller: only calls of its own settle the conflict.
    #[error("that choice cannot resolve the conflict; use {actions:?}")]
    NotSettledByChoice {
        /// The actions that do.
        actions: Vec<String>,
    },
    /// The chosen value needs an entity or a credential whose own conflict is still open.
    #[error("resolve conflict {id} first")]
    ResolveFirst {
        /// The conflict on its existence.
        id: ConflictId,
    },
    /// The organization refuses; each [`OrganizationRefusal`] is a code of AWS's.
    #[error("{0}")]
    Organization(OrganizationRefusal),
    /// AWS: `InvalidClientTokenId`: the caller's principal does not exist any more, or may not.
    #[error("the caller's principal is gone or contested")]
    InvalidClientTokenId,
    /// AWS: `ServiceFailure`: this node holds no data key to seal a secret under.
    #[error("no data key to seal a secret under")]
    NoDataKey,
    /// A call on a sign-in link or an access request is refused.
    #[error(transparent)]
    SelfService(#[from] SelfServiceFault),
}

impl From<policy::ParseError> for Error {
    fn from(error: policy::ParseError) -> Self {
        let position = error.position();
        Self::MalformedPolicyDocument { detail: error.detail(), problem: error.problem, position }
    }
}

impl Error {
    /// Returns true if the error says that the call's item or entity is absent.
    pub fn is_not_found(&self) -> bool {
        use OrganizationRefusal::{NoPolicy, NotAttached};
        matches!(
            self,
            Self::NoSuchEntity { .. }
                | Self::Organization(NoPolicy | NotAttached)
                | Self::Grant(GrantFault::NoSuchGrant)
                | Self::SelfService(SelfServiceFault::NoSuchRequest)
                | Self::Outbound(OutboundRefusal::Disabled { .. })
        )
    }

    /// Returns true if the error says that the state already has the item that the call adds.
    pub fn is_already_there(&self) -> bool {
        use OrganizationRefusal::{Attached, DuplicatePolicy};

        use crate::KeyRefusal::{DuplicateCertificate, DuplicateSshPublicKey};
        matches!(
            self,
            Self::EntityAlreadyExists { .. }
                | Self::Organization(Attached | DuplicatePolicy)
                | Self::Key(DuplicateCertificate | DuplicateSshPublicKey)
                | Self::Outbound(OutboundRefusal::Enabled { .. })
        )
    }
}

impl From<quota::Exceeded> for Error {
    fn from(quota::Exceeded(quota): quota::Exceeded) -> Self {
        Self::LimitExceeded { quota, max: quota.max() }
    }
}
