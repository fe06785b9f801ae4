//! Refusals of the core in AWS's words.
//!
//! **Invariants.** The match is exhaustive, so that a new refusal cannot be answered by chance.
//! Texts are those that real AWS was seen to answer, as far as they are known; what only Writ
//! refuses has a text of its own under the AWS code that makes clients do the right thing.
//!
//! **Must not know:** what was asked for.

mod federation;

use identity::{
    DelegationFault, Denial, EntityType, Error, KeyRefusal, MfaRefusal, Obstacle, Quota,
    SimulationFault, credentials::password_policy::PasswordRule,
    iam::service_catalog::CatalogFault, iam::service_linked_role::LinkedRoleFault,
    iam::timed::GrantFault, sts::outbound_federation::OutboundRefusal,
};

use self::federation::{assertion_refusal, not_trusted, provider_fault, token_refusal};
use crate::{
    ApiError, Service,
    iam::{account_property, role_template},
    organizations::organization,
};

/// What a client is answered when the core refuses.
#[expect(clippy::too_many_lines, reason = "a table: one arm for each refusal")]
pub fn error_of(error: &Error) -> ApiError {
    match error {
        Error::EntityAlreadyExists { noun, name } => {
            ApiError::entity_already_exists(already_exists(*noun, name))
        }
        Error::NoSuchEntity { noun, name } => {
            ApiError::no_such_entity(no_such(*noun, name) + loading_hint(*noun, name))
        }
        Error::DeleteConflict { obstacle } => ApiError::delete_conflict(in_the_way(*obstacle)),
        Error::LimitExceeded { quota, max } => over_quota(*quota, *max),
        Error::MalformedPolicyDocument { problem, position: _, detail } => {
            ApiError::malformed_policy_document(format!("{problem} ({detail})"))
        }
        Error::AccessDenied { message } => denied(message),
        Error::InvalidAuthorizationMessage => invalid_message(),
        Error::Simulation(fault) => ApiError::invalid_input(simulation(fault)),
        Error::Delegation(fault) => delegation(fault),
        Error::ExpiredTradeInToken => expired_trade_in_token(),
        Error::InsufficientSessionLifetime => ApiError::insufficient_session_lifetime(
            "The requested DurationSeconds exceeds the remaining lifetime of the calling session.",
        ),
        Error::InheritedTag => ApiError::invalid_parameter_value(
            "One of the specified transitive tag keys can't be set because it conflicts with a \
             transitive tag key from the calling session.",
        ),
        Error::TransitiveTagNotPassed => ApiError::invalid_parameter_value(
            "The specified transitive tag key must be included in the requested tags.",
        ),
        Error::DuplicateTagKeys => ApiError::invalid_input(
            "Duplicate tag keys found. Please note that Tag keys are case insensitive.",
        ),
        Error::MustSpecifyUserName => {
            ApiError::validation("Must specify userName when calling with non-User credentials")
        }
        Error::MustSpecifyPassword => ApiError::validation("Must specify a password"),
        Error::PasswordPolicyViolation { rule } => {
            ApiError::password_policy_violation(password_lacks(*rule))
        }
        Error::Mfa(refusal) => mfa_refusal(*refusal),
        Error::Organization(refusal) => organization::refusal(*refusal),
        Error::WrongPassword => ApiError::access_denied("The old password was incorrect."),
        Error::OnlyUsers => {
            ApiError::invalid_user_type("Only IAM Users can change their own password.")
        }
        Error::Key(refusal) => key_refusal(*refusal),
        Error::NoExpiry { service } => ApiError::validation(format!(
            "CredentialAgeDays is not supported for the service {service}."
        )),
        Error::UnmodifiableEntity { name } => protected(name),
        Error::PolicyNotAttachable { arn } => ApiError::policy_not_attachable(format!(
            "Policy {arn} can be attached only to the service-linked role of its service."
        )),
        Error::LinkedRole(fault) => ApiError::invalid_input(linked_role(fault)),
        Error::Provider(fault) => provider_fault(fault),
        Error::UnusableSamlKey => ApiError::invalid_input(
            "The private key must be an unencrypted RSA key of 2048 to 4096 bits in PEM format.",
        ),
        Error::Token(refusal) => token_refusal(refusal),
        Error::Assertion(refusal) => assertion_refusal(*refusal),
        Error::NotTrusted { action } => not_trusted(action),
        Error::Instance(refusal) => crate::credentials::instance::refusal(*refusal),
        Error::Outbound(refusal) => outbound_refusal(*refusal),
        Error::RoleTemplate(refusal) => role_template::refusal(refusal),
        Error::AccountProperty(fault) => account_property::refusal(fault),
        Error::Catalog(fault @ CatalogFault::NoSuchService(_)) => {
            ApiError::no_such_entity(fault.to_string())
        }
        Error::Catalog(fault) => ApiError::limit_exceeded(fault.to_string()),
        Error::Grant(fault @ GrantFault::NoSuchGrant) => {
            ApiError::no_such_entity(fault.to_string())
        }
        Error::Grant(fault) => ApiError::validation(fault.to_string()),
        Error::SelfService(fault @ identity::SelfServiceFault::NoSuchRequest) => {
            ApiError::no_such_entity(fault.to_string())
        }
        Error::SelfService(fault) => ApiError::validation(fault.to_string()),
        Error::InvalidArn { arn } => ApiError::validation(format!("ARN {arn} is not valid.")),
        Error::DurationExceedsRoleMax { max_secs: _ } => ApiError::validation(
            "The requested DurationSeconds exceeds the MaxSessionDuration set for this role.",
        ),
        Error::DurationExceedsChainingMax => ApiError::validation(
            "The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by \
             role chaining",
        ),
        Error::ConcurrentModification { noun, name } => ApiError::concurrent_modification(format!(
            "Concurrent changes to the {noun} {name} disagree, or one of them is doubted. \
             `writ conflicts causes` lists the conflict and the commands that resolve it."
        )),
        Error::NoSuchConflict { id } => ApiError::no_such_entity(format!(
            "NoSuchConflict: {id} is not open. It was settled, or its sides have changed and it \
             has another id."
        )),
        Error::NoSuchSide { number, sides } => ApiError::validation(format!(
            "The conflict has the sides 1 to {sides}, and no side {number}."
        )),
        Error::NotSettledByChoice { actions } if actions.is_empty() => ApiError::validation(
            "That choice cannot resolve the conflict by itself. Resolve the conflict on the \
             existence of its entity first."
                .to_owned(),
        ),
        Error::NotSettledByChoice { actions } => ApiError::validation(format!(
            "That choice cannot resolve the conflict. Call one of: {}.",
            actions.join(", ")
        )),
        Error::ResolveFirst { id } => ApiError::concurrent_modification(format!(
            "This item belongs to a key or entity whose existence is doubted. Resolve conflict \
             {id} first, or all of them at once: see `writ conflicts causes`."
        )),
        Error::InvalidClientTokenId => ApiError::invalid_client_token_id(
            "The security token included in the request is invalid.",
        ),
        Error::NoDataKey => ApiError::service_failure(
            Service::Iam,
            "This node has no data key to encrypt a secret with.",
        ),
    }
}

fn denied(Denial { text, encoded }: &Denial) -> ApiError {
    let encoded_message = encoded.as_deref().map(str::to_owned);
    ApiError { encoded_message, ..ApiError::access_denied(text) }
}

fn invalid_message() -> ApiError {
    ApiError::invalid_authorization_message("Message is not valid")
}

fn expired_trade_in_token() -> ApiError {
    ApiError::expired_trade_in_token(
        "The trade-in token is not valid, or has expired and can no longer be exchanged for \
         credentials.",
    )
}

fn delegation(fault: &DelegationFault) -> ApiError {
    ApiError::invalid_input(match fault {
        DelegationFault::Account { account } => format!("The account {account} does not exist."),
        DelegationFault::Template { arn } => {
            format!("PolicyTemplateArn {arn} is no managed policy of the account.")
        }
        DelegationFault::Parameter { name } => {
            format!("The parameter {name} does not fit the policy template.")
        }
        DelegationFault::Policy { problem } => {
            format!("With its parameters the policy template is malformed: {problem}")
        }
        DelegationFault::TooLong => {
            "With its parameters the policy template is too long.".to_owned()
        }
        DelegationFault::Owned => "The delegation request has an owner already.".to_owned(),
        DelegationFault::State { state } => {
            format!("The delegation request is in the state {state}, in which it cannot do this.")
        }
        DelegationFault::Token => return ApiError::validation("Invalid trade-in token"),
        DelegationFault::Entity { arn: _ } => {
            return ApiError::validation("Invalid resource type in ARN");
        }
    })
}

fn simulation(fault: &SimulationFault) -> String {
    match fault {
        SimulationFault::ActionName { action } => format!("Invalid action name: {action}"),
        SimulationFault::NoCaller => "CallerArn is required with ResourcePolicy".to_owned(),
        SimulationFault::Policy { name, problem, detail } => {
            format!("Invalid policy {name}: {problem} ({detail})")
        }
    }
}

fn protected(role: &str) -> ApiError {
    ApiError::unmodifiable_entity(format!(
        "Cannot perform the operation on the protected role '{role}' - this role is only \
         modifiable by AWS"
    ))
}

fn linked_role(fault: &LinkedRoleFault) -> String {
    match fault {
        LinkedRoleFault::Service { service } => {
            format!("No service here has the principal {service} and service-linked roles.")
        }
        LinkedRoleFault::Suffix { service } => {
            format!("Custom suffix is not allowed for {service}")
        }
        LinkedRoleFault::NameTaken { name } => format!(
            "Service role name {name} has been taken in this account, please try a different \
             suffix."
        ),
        LinkedRoleFault::NameTooLong { name } => {
            format!("Service role name {name} is too long, please try a shorter suffix.")
        }
        LinkedRoleFault::Path { path } => {
            format!("Roles with the path {path} are created by CreateServiceLinkedRole only.")
        }
        LinkedRoleFault::Task { task } => format!("Deletion task id {task} is not valid."),
    }
}

fn mfa_refusal(refusal: MfaRefusal) -> ApiError {
    match refusal {
        MfaRefusal::TwoCodes => {
            ApiError::invalid_authentication_code("Authentication code for device is not valid.")
        }
        MfaRefusal::Device => ApiError::access_denied(
            "MultiFactorAuthentication failed, unable to validate MFA code. Please verify your MFA \
             serial number is valid and associated with this user.",
        ),
        MfaRefusal::Code => ApiError::access_denied(
            "MultiFactorAuthentication failed with invalid MFA one time pass code.",
        ),
    }
}

fn outbound_refusal(refusal: OutboundRefusal) -> ApiError {
    match refusal {
        OutboundRefusal::Enabled { account } => ApiError::feature_enabled(format!(
            "Outbound identity federation is already enabled for account {account}"
        )),
        OutboundRefusal::Disabled { account } => ApiError::feature_disabled(format!(
            "Outbound identity federation is disabled for account {account}"
        )),
        OutboundRefusal::NoOrigin => ApiError::validation(
            "SubjectMode OriginIdentity needs a session from a provider with a ContextProvider.",
        ),
        OutboundRefusal::NoIssuer => ApiError::invalid_input(
            "This node's configuration does not set web_identity.issuer_url, where external \
             services find the keys that verify tokens.",
        ),
        OutboundRefusal::NoTokens => {
            ApiError::outbound_federation_disabled("OutboundWebIdentityFederation is disabled.")
        }
        OutboundRefusal::OutlivesSession => ApiError::session_duration_escalation(
            "Requested token expiry time must be before the original session's expiry time.",
        ),
        OutboundRefusal::PayloadSize => {
            ApiError::jwt_payload_size_exceeded("JWT payload exceeds maximum allowed size")
        }
        OutboundRefusal::OwnIssuer => ApiError::invalid_input(
            "Creating an OIDC provider with an STS issuer URL from the same partition is not \
             supported. Within a partition, use AssumeRole instead of web identity federation.",
        ),
    }
}

fn key_refusal(refusal: KeyRefusal) -> ApiError {
    match refusal {
        KeyRefusal::InvalidPublicKey => ApiError::invalid_public_key(
            "The public key is malformed, is no RSA key, or has fewer than 2048 bits.",
        ),
        KeyRefusal::UnrecognizedPublicKeyEncoding => ApiError::unrecognized_public_key_encoding(
            "The public key is neither in ssh-rsa format nor in PEM format.",
        ),
        KeyRefusal::DuplicateSshPublicKey => ApiError::duplicate_ssh_public_key(
            "The SSH public key is already associated with the specified IAM user.",
        ),
        KeyRefusal::MalformedCertificate => {
            ApiError::malformed_certificate("The certificate is malformed.")
        }
        KeyRefusal::InvalidCertificate => ApiError::invalid_certificate(
            "The certificate is not valid at this time: it has expired, or begins later.",
        ),
        KeyRefusal::OutdatedCertificate => ApiError::malformed_certificate(
            "The certificate is not valid at this time: it has expired, or begins later.",
        ),
        KeyRefusal::MalformedPrivateKey => ApiError::malformed_certificate(
            "The private key is malformed. It must be an unencrypted RSA or elliptic-curve key in \
             PEM format.",
        ),
        KeyRefusal::MalformedChain => ApiError::malformed_certificate(
            "Unable to validate certificate chain. The certificate chain must start with the \
             immediate signing certificate, followed by any intermediaries in order.",
        ),
        KeyRefusal::KeyPairMismatch => ApiError::key_pair_mismatch(
            "The public key of the certificate and the private key do not match.",
        ),
        KeyRefusal::DuplicateCertificate => ApiError::duplicate_certificate(
            "The same certificate is associated with an IAM user in the account.",
        ),
    }
}

fn already_exists(noun: EntityType, name: &str) -> String {
    let kind = match noun {
        EntityType::User => "User",
        EntityType::Group => "Group",
        EntityType::Role => "Role",
        EntityType::Instance => "Instance",
        EntityType::InstanceProfile => return format!("Instance Profile {name} already exists."),
        EntityType::ServerCertificate => {
            return format!("The Server Certificate with name {name} already exists.");
        }
        EntityType::OidcProvider => {
            return format!("Provider with url https://{name} already exists.");
        }
        EntityType::SamlProvider => {
            return format!("A SAML provider called {name} already exists.");
        }
        EntityType::MfaDevice => {
            return "MFADevice entity at the same path and name already exists.".to_owned();
        }
        EntityType::MfaDeviceInUse => return format!("MFADevice {name} is already in use."),
        EntityType::Policy | EntityType::AttachablePolicy | EntityType::BoundaryPolicy => {
            return format!(
                "A policy called {name} already exists. Duplicate names are not allowed."
            );
        }
        EntityType::AccountAlias => return format!("The account alias {name} already exists."),
        EntityType::LoginProfile => {
            return format!("Login Profile for user {name} already exists.");
        }
        EntityType::Attachment
        | EntityType::PasswordPolicy
        | EntityType::PolicyVersion
        | EntityType::UserPolicy
        | EntityType::GroupPolicy
        | EntityType::RolePolicy
        | EntityType::AccessKey
        | EntityType::InstanceProfileRole
        | EntityType::SshPublicKey
        | EntityType::SigningCertificate
        | EntityType::SamlPrivateKey
        | EntityType::ServiceCredential
        | EntityType::Service
        | EntityType::MfaDeviceOfUser
        | EntityType::Account
        | EntityType::Principal
        | EntityType::Arn
        | EntityType::RoleDeletion
        | EntityType::Job
        | EntityType::RoleTemplate
        | EntityType::Membership => return format!("The {noun} {name} already exists."),
        EntityType::DelegationRequest => {
            return format!("A delegation request with workflow id {name} already exists.");
        }
    };
    format!("{kind} with name {name} already exists.")
}

/// Returns the sentence that follows AWS's message when an AWS managed policy is missing.
fn loading_hint(noun: EntityType, name: &str) -> &'static str {
    let policies = [EntityType::Policy, EntityType::AttachablePolicy, EntityType::BoundaryPolicy];
    if !policies.contains(&noun) || !name.starts_with("arn:aws:iam::aws:policy/") {
        return "";
    }
    " Writ has only a few AWS managed policies built in. An operator can load others with `writ \
     import FILE`, from the output of `aws iam get-account-authorization-details --filter \
     AWSManagedPolicy`."
}

fn no_such(noun: EntityType, name: &str) -> String {
    match noun {
        EntityType::User
        | EntityType::Group
        | EntityType::Role
        | EntityType::UserPolicy
        | EntityType::GroupPolicy
        | EntityType::RolePolicy
        | EntityType::Instance
        | EntityType::AccountAlias => format!("The {noun} with name {name} cannot be found."),
        EntityType::InstanceProfile => format!("Instance Profile {name} cannot be found."),
        EntityType::InstanceProfileRole => {
            format!("The role with name {name} is not in the instance profile.")
        }
        EntityType::Policy | EntityType::Attachment => format!("Policy {name} was not found."),
        EntityType::AttachablePolicy | EntityType::PolicyVersion => {
            format!("Policy {name} does not exist or is not attachable.")
        }
        EntityType::BoundaryPolicy => {
            format!("Scope ARN: {name} does not exist or is not attachable.")
        }
        EntityType::LoginProfile => format!("Login Profile for User {name} cannot be found."),
        EntityType::PasswordPolicy => {
            format!("The Password Policy with domain name {name} cannot be found.")
        }
        EntityType::AccessKey => format!("The Access Key with id {name} cannot be found."),
        EntityType::SamlPrivateKey => format!("The Private Key with id {name} cannot be found."),
        EntityType::SshPublicKey => format!("The Public Key with id {name} cannot be found."),
        EntityType::SigningCertificate => {
            format!("The Certificate with id {name} cannot be found.")
        }
        EntityType::ServiceCredential => format!("No such credential {name} exists"),
        EntityType::Service => {
            format!("No such service {name} is supported for Service Specific Credentials")
        }
        EntityType::ServerCertificate => {
            format!("The Server Certificate with name {name} cannot be found.")
        }
        EntityType::OidcProvider => format!("OpenIDConnect Provider not found for arn {name}"),
        EntityType::SamlProvider => format!("Manifest not found for arn {name}"),
        EntityType::MfaDevice | EntityType::MfaDeviceInUse => {
            format!("VirtualMFADevice with serial number {name} doesn't exist.")
        }
        EntityType::MfaDeviceOfUser => format!("MFADevice {name} is not enabled for the user."),
        EntityType::Account => format!("The account with id {name} cannot be found."),
        EntityType::Principal => format!("The principal {name} cannot be found."),
        EntityType::Arn => format!("ARN {name} does not exist."),
        EntityType::Job => format!("Job {name} does not exist."),
        EntityType::RoleDeletion => format!("Deletion task {name} cannot be found."),
        EntityType::RoleTemplate => format!("Role Template {name} cannot be found."),
        EntityType::DelegationRequest => format!("DelegationRequest not found: {name}"),
        EntityType::Membership => format!("The user with name {name} is not in the group."),
    }
}

fn password_lacks(rule: PasswordRule) -> String {
    let kind = match rule {
        PasswordRule::MinimumLength(length) => {
            return format!("Password should have a minimum length of {length}");
        }
        PasswordRule::ThreeKinds | PasswordRule::AccountName => {
            return "Password does not conform to the account password policy.".to_owned();
        }
        PasswordRule::Unused => {
            return "Password should not be one of the last passwords used".to_owned();
        }
        PasswordRule::Symbol => "symbol",
        PasswordRule::Number => "number",
        PasswordRule::Uppercase => "uppercase letter",
        PasswordRule::Lowercase => "lowercase letter",
    };
    format!("Password should have at least one {kind}")
}

fn in_the_way(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::AttachedPolicies => "Cannot delete entity, must detach all policies first.",
        Obstacle::InlinePolicies => "Cannot delete entity, must delete policies first.",
        Obstacle::LoginProfile => "Cannot delete entity, must delete login profile first.",
        Obstacle::MfaDevices => "Cannot delete entity, must delete MFA device first.",
        Obstacle::EnabledMfaDevice => "MFA VirtualDevice in use. Must deactivate first.",
        Obstacle::SigningCertificates => "Cannot delete entity, must delete certificates first.",
        Obstacle::ReferencedObjects => {
            "Cannot delete entity, must remove referenced objects first."
        }
        Obstacle::AccessKeys => "Cannot delete entity, must delete access keys first.",
        Obstacle::Memberships => "Cannot delete entity, must remove users from group first.",
        Obstacle::InstanceProfiles => {
            "Cannot delete entity, must remove roles from instance profile first."
        }
        Obstacle::Attachments => "Cannot delete a policy attached to entities.",
        Obstacle::PolicyVersions => {
            "This policy has more than one version. Before you delete a policy, you must delete \
             the policy's versions. The default version is deleted with the policy."
        }
        Obstacle::DefaultVersion => "Cannot delete the default version of a policy.",
    }
}

fn over_quota(quota: Quota, max: usize) -> ApiError {
    let name = match quota {
        Quota::AccessKeysPerUser => "AccessKeysPerUser",
        Quota::GroupsPerUser => "GroupsPerUser",
        Quota::PoliciesPerUser => "PoliciesPerUser",
        Quota::PoliciesPerGroup => "PoliciesPerGroup",
        Quota::PoliciesPerRole => "PoliciesPerRole",
        Quota::UsersPerAccount => "UsersPerAccount",
        Quota::GroupsPerAccount => "GroupsPerAccount",
        Quota::RolesPerAccount => "RolesPerAccount",
        Quota::InstancesPerAccount => "InstancesPerAccount",
        Quota::InstanceProfilesPerAccount => "InstanceProfilesPerAccount",
        Quota::ServerCertificatesPerAccount => "ServerCertificatesPerAccount",
        Quota::OidcProvidersPerAccount => "OpenIdConnectProvidersPerAccount",
        Quota::ClientIdsPerOidcProvider => "ClientIdsPerOpenIdConnectProvider",
        Quota::ThumbprintsPerOidcProvider => {
            return ApiError::invalid_input(format!(
                "Thumbprint list must contain at most {max} entries."
            ));
        }
        Quota::SamlProvidersPerAccount => "SAMLProvidersPerAccount",
        Quota::SamlMetadataSize => "SAMLMetadataDocumentSize",
        Quota::PrivateKeysPerSamlProvider => "PrivateKeysPerSAMLProvider",
        Quota::RolesPerInstanceProfile => "InstanceSessionsPerInstanceProfile",
        Quota::PoliciesPerAccount => "PoliciesPerAccount",
        Quota::AliasesPerAccount => "AccountAliasesPerAccount",
        Quota::SshPublicKeysPerUser => "SSHPublicKeysPerUser",
        Quota::SigningCertificatesPerUser => "CertificatesPerUser",
        Quota::ServiceCredentialsPerUser => "ServiceSpecificCredentialsPerUser",
        Quota::MfaDevicesPerUser => "MFADevicesPerUser",
        Quota::MfaDevicesPerAccount => "VirtualMFADevicesPerAccount",
        Quota::DelegationRequestsPerAccount => "DelegationRequestsPerAccount",
        Quota::GuardRails => "ServiceControlPolicies",
        Quota::GuardRailsPerTarget => "ServiceControlPoliciesPerTarget",
        Quota::GuardRailSize => "ServiceControlPolicySize",
        Quota::PolicySize => "PolicySize",
        Quota::TrustPolicySize => "ACLSizePerRole",
        Quota::TagsPerEntity => {
            return ApiError::limit_exceeded("The number of tags has reached the maximum limit.");
        }
        Quota::VersionsPerPolicy => {
            return ApiError::limit_exceeded(format!(
                "A managed policy can have up to {max} versions. Before you create a new \
                 version, you must delete an existing version."
            ));
        }
        Quota::UserInlineSize => return inline_size(max, "user"),
        Quota::GroupInlineSize => return inline_size(max, "group"),
        Quota::RoleInlineSize => return inline_size(max, "role"),
        Quota::SessionPolicySize => {
            return ApiError::packed_policy_too_large(format!(
                "The session policies together exceed {max} characters, please use smaller \
                 policies."
            ));
        }
        Quota::SessionTokenSize => {
            return ApiError::packed_policy_too_large(
                "Packed size of session policies and session tags exceeds the allotted space.",
            );
        }
        Quota::SessionPolicyArns => {
            return ApiError::validation(format!(
                "A session takes at most {max} managed policies."
            ));
        }
    };
    ApiError::limit_exceeded(format!("Cannot exceed quota for {name}: {max}"))
}

fn inline_size(max: usize, kind: &str) -> ApiError {
    ApiError::limit_exceeded(format!("Maximum policy size of {max} bytes exceeded for {kind}"))
}

#[cfg(test)]
mod tests;
