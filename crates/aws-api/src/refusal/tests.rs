//! The words of every refusal.

use expect_test::{Expect, expect};
use identity::{
    OrganizationRefusal,
    sts::{saml_assertion::AssertionRefusal, web_identity::TokenRefusal},
};

use super::*;

fn check(errors: impl IntoIterator<Item = Error>, expected: Expect) {
    let texts: Vec<String> = errors.into_iter().map(|error| error_of(&error).to_string()).collect();
    expected.assert_eq(&texts.join("\n"));
}

const NOUNS: [EntityType; 36] = [
    EntityType::User,
    EntityType::Group,
    EntityType::Role,
    EntityType::Policy,
    EntityType::AttachablePolicy,
    EntityType::BoundaryPolicy,
    EntityType::Attachment,
    EntityType::PolicyVersion,
    EntityType::UserPolicy,
    EntityType::GroupPolicy,
    EntityType::RolePolicy,
    EntityType::AccessKey,
    EntityType::Account,
    EntityType::AccountAlias,
    EntityType::Principal,
    EntityType::Membership,
    EntityType::LoginProfile,
    EntityType::PasswordPolicy,
    EntityType::InstanceProfile,
    EntityType::InstanceProfileRole,
    EntityType::SshPublicKey,
    EntityType::SigningCertificate,
    EntityType::SamlPrivateKey,
    EntityType::ServiceCredential,
    EntityType::Service,
    EntityType::ServerCertificate,
    EntityType::OidcProvider,
    EntityType::SamlProvider,
    EntityType::MfaDevice,
    EntityType::MfaDeviceInUse,
    EntityType::MfaDeviceOfUser,
    EntityType::RoleDeletion,
    EntityType::Job,
    EntityType::RoleTemplate,
    EntityType::Arn,
    EntityType::DelegationRequest,
];

#[test]
fn what_is_missing_is_named() {
    let missing = |noun| Error::NoSuchEntity { noun, name: "X".to_owned() };
    check(
        NOUNS.map(missing),
        expect![[r#"
            NoSuchEntity (404): The user with name X cannot be found.
            NoSuchEntity (404): The group with name X cannot be found.
            NoSuchEntity (404): The role with name X cannot be found.
            NoSuchEntity (404): Policy X was not found.
            NoSuchEntity (404): Policy X does not exist or is not attachable.
            NoSuchEntity (404): Scope ARN: X does not exist or is not attachable.
            NoSuchEntity (404): Policy X was not found.
            NoSuchEntity (404): Policy X does not exist or is not attachable.
            NoSuchEntity (404): The user policy with name X cannot be found.
            NoSuchEntity (404): The group policy with name X cannot be found.
            NoSuchEntity (404): The role policy with name X cannot be found.
            NoSuchEntity (404): The Access Key with id X cannot be found.
            NoSuchEntity (404): The account with id X cannot be found.
            NoSuchEntity (404): The account alias with name X cannot be found.
            NoSuchEntity (404): The principal X cannot be found.
            NoSuchEntity (404): The user with name X is not in the group.
            NoSuchEntity (404): Login Profile for User X cannot be found.
            NoSuchEntity (404): The Password Policy with domain name X cannot be found.
            NoSuchEntity (404): Instance Profile X cannot be found.
            NoSuchEntity (404): The role with name X is not in the instance profile.
            NoSuchEntity (404): The Public Key with id X cannot be found.
            NoSuchEntity (404): The Certificate with id X cannot be found.
            NoSuchEntity (404): The Private Key with id X cannot be found.
            NoSuchEntity (404): No such credential X exists
            NoSuchEntity (404): No such service X is supported for Service Specific Credentials
            NoSuchEntity (404): The Server Certificate with name X cannot be found.
            NoSuchEntity (404): OpenIDConnect Provider not found for arn X
            NoSuchEntity (404): Manifest not found for arn X
            NoSuchEntity (404): VirtualMFADevice with serial number X doesn't exist.
            NoSuchEntity (404): VirtualMFADevice with serial number X doesn't exist.
            NoSuchEntity (404): MFADevice X is not enabled for the user.
            NoSuchEntity (404): Deletion task X cannot be found.
            NoSuchEntity (404): Job X does not exist.
            NoSuchEntity (404): Role Template X cannot be found.
            NoSuchEntity (404): ARN X does not exist.
            NoSuchEntity (404): DelegationRequest not found: X"#]],
    );
}

#[test]
fn what_exists_is_named() {
    let exists = |noun| Error::EntityAlreadyExists { noun, name: "X".to_owned() };
    let nouns = [
        EntityType::User,
        EntityType::Group,
        EntityType::Role,
        EntityType::Policy,
        EntityType::AccountAlias,
        EntityType::LoginProfile,
        EntityType::InstanceProfile,
        EntityType::ServerCertificate,
        EntityType::OidcProvider,
        EntityType::SamlProvider,
        EntityType::MfaDevice,
        EntityType::MfaDeviceInUse,
    ];
    check(
        nouns.map(exists),
        expect![[r#"
            EntityAlreadyExists (409): User with name X already exists.
            EntityAlreadyExists (409): Group with name X already exists.
            EntityAlreadyExists (409): Role with name X already exists.
            EntityAlreadyExists (409): A policy called X already exists. Duplicate names are not allowed.
            EntityAlreadyExists (409): The account alias X already exists.
            EntityAlreadyExists (409): Login Profile for user X already exists.
            EntityAlreadyExists (409): Instance Profile X already exists.
            EntityAlreadyExists (409): The Server Certificate with name X already exists.
            EntityAlreadyExists (409): Provider with url https://X already exists.
            EntityAlreadyExists (409): A SAML provider called X already exists.
            EntityAlreadyExists (409): MFADevice entity at the same path and name already exists.
            EntityAlreadyExists (409): MFADevice X is already in use."#]],
    );
}

#[test]
fn deletions_say_what_must_go_first() {
    let obstacles = [
        Obstacle::AttachedPolicies,
        Obstacle::InlinePolicies,
        Obstacle::AccessKeys,
        Obstacle::LoginProfile,
        Obstacle::Memberships,
        Obstacle::InstanceProfiles,
        Obstacle::Attachments,
        Obstacle::PolicyVersions,
        Obstacle::DefaultVersion,
        Obstacle::ReferencedObjects,
        Obstacle::SigningCertificates,
        Obstacle::MfaDevices,
        Obstacle::EnabledMfaDevice,
    ];
    check(
        obstacles.map(|obstacle| Error::DeleteConflict { obstacle }),
        expect![[r#"
            DeleteConflict (409): Cannot delete entity, must detach all policies first.
            DeleteConflict (409): Cannot delete entity, must delete policies first.
            DeleteConflict (409): Cannot delete entity, must delete access keys first.
            DeleteConflict (409): Cannot delete entity, must delete login profile first.
            DeleteConflict (409): Cannot delete entity, must remove users from group first.
            DeleteConflict (409): Cannot delete entity, must remove roles from instance profile first.
            DeleteConflict (409): Cannot delete a policy attached to entities.
            DeleteConflict (409): This policy has more than one version. Before you delete a policy, you must delete the policy's versions. The default version is deleted with the policy.
            DeleteConflict (409): Cannot delete the default version of a policy.
            DeleteConflict (409): Cannot delete entity, must remove referenced objects first.
            DeleteConflict (409): Cannot delete entity, must delete certificates first.
            DeleteConflict (409): Cannot delete entity, must delete MFA device first.
            DeleteConflict (409): MFA VirtualDevice in use. Must deactivate first."#]],
    );
}

#[test]
fn quotas_are_named_with_their_size() {
    let quotas = [
        Quota::AccessKeysPerUser,
        Quota::VersionsPerPolicy,
        Quota::GroupsPerUser,
        Quota::PoliciesPerUser,
        Quota::PoliciesPerGroup,
        Quota::PoliciesPerRole,
        Quota::TagsPerEntity,
        Quota::UsersPerAccount,
        Quota::GroupsPerAccount,
        Quota::RolesPerAccount,
        Quota::InstanceProfilesPerAccount,
        Quota::RolesPerInstanceProfile,
        Quota::PoliciesPerAccount,
        Quota::PolicySize,
        Quota::UserInlineSize,
        Quota::GroupInlineSize,
        Quota::RoleInlineSize,
        Quota::TrustPolicySize,
        Quota::SessionPolicySize,
        Quota::SessionTokenSize,
        Quota::SessionPolicyArns,
        Quota::AliasesPerAccount,
        Quota::MfaDevicesPerUser,
        Quota::MfaDevicesPerAccount,
    ];
    check(
        quotas.map(|quota| Error::LimitExceeded { quota, max: quota.max() }),
        expect![[r#"
            LimitExceeded (409): Cannot exceed quota for AccessKeysPerUser: 2
            LimitExceeded (409): A managed policy can have up to 5 versions. Before you create a new version, you must delete an existing version.
            LimitExceeded (409): Cannot exceed quota for GroupsPerUser: 10
            LimitExceeded (409): Cannot exceed quota for PoliciesPerUser: 10
            LimitExceeded (409): Cannot exceed quota for PoliciesPerGroup: 10
            LimitExceeded (409): Cannot exceed quota for PoliciesPerRole: 10
            LimitExceeded (409): The number of tags has reached the maximum limit.
            LimitExceeded (409): Cannot exceed quota for UsersPerAccount: 5000
            LimitExceeded (409): Cannot exceed quota for GroupsPerAccount: 300
            LimitExceeded (409): Cannot exceed quota for RolesPerAccount: 1000
            LimitExceeded (409): Cannot exceed quota for InstanceProfilesPerAccount: 1000
            LimitExceeded (409): Cannot exceed quota for InstanceSessionsPerInstanceProfile: 1
            LimitExceeded (409): Cannot exceed quota for PoliciesPerAccount: 1500
            LimitExceeded (409): Cannot exceed quota for PolicySize: 6144
            LimitExceeded (409): Maximum policy size of 2048 bytes exceeded for user
            LimitExceeded (409): Maximum policy size of 5120 bytes exceeded for group
            LimitExceeded (409): Maximum policy size of 10240 bytes exceeded for role
            LimitExceeded (409): Cannot exceed quota for ACLSizePerRole: 2048
            PackedPolicyTooLarge (400): The session policies together exceed 2048 characters, please use smaller policies.
            PackedPolicyTooLarge (400): Packed size of session policies and session tags exceeds the allotted space.
            ValidationError (400): A session takes at most 10 managed policies.
            LimitExceeded (409): Cannot exceed quota for AccountAliasesPerAccount: 1
            LimitExceeded (409): Cannot exceed quota for MFADevicesPerUser: 8
            LimitExceeded (409): Cannot exceed quota for VirtualMFADevicesPerAccount: 5000"#]],
    );
}

#[test]
fn what_is_wrong_with_a_key_has_a_code_of_its_own() {
    let refusals = [
        KeyRefusal::InvalidPublicKey,
        KeyRefusal::UnrecognizedPublicKeyEncoding,
        KeyRefusal::DuplicateSshPublicKey,
        KeyRefusal::MalformedCertificate,
        KeyRefusal::InvalidCertificate,
        KeyRefusal::DuplicateCertificate,
        KeyRefusal::OutdatedCertificate,
        KeyRefusal::MalformedPrivateKey,
        KeyRefusal::MalformedChain,
        KeyRefusal::KeyPairMismatch,
    ];
    check(
        refusals.map(Error::Key),
        expect![[r#"
            InvalidPublicKey (400): The public key is malformed, is no RSA key, or has fewer than 2048 bits.
            UnrecognizedPublicKeyEncoding (400): The public key is neither in ssh-rsa format nor in PEM format.
            DuplicateSSHPublicKey (400): The SSH public key is already associated with the specified IAM user.
            MalformedCertificate (400): The certificate is malformed.
            InvalidCertificate (400): The certificate is not valid at this time: it has expired, or begins later.
            DuplicateCertificate (409): The same certificate is associated with an IAM user in the account.
            MalformedCertificate (400): The certificate is not valid at this time: it has expired, or begins later.
            MalformedCertificate (400): The private key is malformed. It must be an unencrypted RSA or elliptic-curve key in PEM format.
            MalformedCertificate (400): Unable to validate certificate chain. The certificate chain must start with the immediate signing certificate, followed by any intermediaries in order.
            KeyPairMismatch (400): The public key of the certificate and the private key do not match."#]],
    );
}

#[test]
fn what_is_wrong_with_a_token_is_said() {
    let (now, expired) = (model::Timestamp::from_secs(2), model::Timestamp::from_secs(1));
    let refusals = [
        TokenRefusal::NotAToken,
        TokenRefusal::MissingClaim { name: "sub" },
        TokenRefusal::WrongClaim { name: "exp" },
        TokenRefusal::TooMuch,
        TokenRefusal::NoProvider { issuer: "X".to_owned() },
        TokenRefusal::OwnIssuer,
        TokenRefusal::NoKey,
        TokenRefusal::Thumbprint,
        TokenRefusal::Audience,
        TokenRefusal::NotYet,
        TokenRefusal::Expired { now, expired },
        TokenRefusal::Unreachable,
    ];
    check(
        refusals.map(Error::Token),
        expect![[r#"
        InvalidIdentityToken (400): The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)
        InvalidIdentityToken (400): Missing a required claim: sub
        InvalidIdentityToken (400): The claim exp is malformed or not supported
        InvalidIdentityToken (400): The token has too many claims: the limit is 200
        InvalidIdentityToken (400): No OpenIDConnect provider found in your account for X
        InvalidIdentityToken (400): AssumeRoleWithWebIdentity with STS-issued tokens is not yet supported.
        InvalidIdentityToken (400): Couldn't retrieve verification key from your identity provider, please reference AssumeRoleWithWebIdentity documentation for requirements
        InvalidIdentityToken (400): OpenIDConnect provider's HTTPS certificate doesn't match configured thumbprint
        InvalidIdentityToken (400): Incorrect token audience
        InvalidIdentityToken (400): The token is not valid yet
        ExpiredTokenException (400): Token expired: current date/time 2 must be before the expiration date/time 1
        IDPCommunicationError (400): The identity provider cannot be reached, or does not tell its keys. Try again later."#]],
    );
}

#[test]
fn what_is_wrong_with_an_assertion_is_said() {
    let refusals = [
        AssertionRefusal::NotBase64,
        AssertionRefusal::Malformed { part: "NameID" },
        AssertionRefusal::NoProvider,
        AssertionRefusal::MetadataExpired,
        AssertionRefusal::Signature,
        AssertionRefusal::Encryption,
        AssertionRefusal::NotEncrypted,
        AssertionRefusal::Issuer,
        AssertionRefusal::Audience,
        AssertionRefusal::Recipient,
        AssertionRefusal::Role,
        AssertionRefusal::NoSessionName,
        AssertionRefusal::SessionName,
        AssertionRefusal::SourceIdentity,
        AssertionRefusal::NotYet,
        AssertionRefusal::Expired,
        AssertionRefusal::Late,
    ];
    check(
        refusals.map(Error::Assertion),
        expect![[r#"
            InvalidIdentityToken (400): Invalid base64 SAMLResponse
            InvalidIdentityToken (400): NameID in AuthnResponse is missing, malformed or not supported
            InvalidIdentityToken (400): Specified provider doesn't exist
            InvalidIdentityToken (400): The metadata of the specified provider have expired. Update them.
            InvalidIdentityToken (400): Response signature invalid
            InvalidIdentityToken (400): Encrypted assertion cannot be decrypted
            InvalidIdentityToken (400): Assertion is not encrypted, as the specified provider requires
            InvalidIdentityToken (400): Issuer not present in specified provider
            InvalidIdentityToken (400): Response does not contain the required audience
            InvalidIdentityToken (400): Response is for another recipient: use https://signin.aws.amazon.com/saml, optionally followed by /acs/ and this provider's SAMLProviderUUID
            InvalidIdentityToken (400): SAML Assertion doesn't contain the requested Role and Metadata in the attributes
            InvalidIdentityToken (400): RoleSessionName is required in AuthnResponse
            InvalidIdentityToken (400): RoleSessionName in AuthnResponse must match [a-zA-Z_0-9+=,.@-]{2,64}
            InvalidIdentityToken (400): Source Identity must match [a-zA-Z_0-9+=,.@-]{2,256} and not begin with "aws:"
            InvalidIdentityToken (400): Response is not valid yet
            ExpiredTokenException (400): Response has expired
            ExpiredTokenException (400): Token must be redeemed within 5 minutes of issuance"#]],
    );
}

#[test]
fn who_lends_access_or_speaks_for_itself_is_refused_in_awss_words() {
    let account = "123456789012".parse().unwrap();
    let refusals = [
        OutboundRefusal::Enabled { account },
        OutboundRefusal::Disabled { account },
        OutboundRefusal::NoTokens,
        OutboundRefusal::OutlivesSession,
        OutboundRefusal::PayloadSize,
        OutboundRefusal::OwnIssuer,
    ];
    let delegation = [DelegationFault::Entity { arn: "X".to_owned() }, DelegationFault::Token];
    let organization = [
        OrganizationRefusal::NotFound,
        OrganizationRefusal::NotManagement,
        OrganizationRefusal::RootPassword,
        OrganizationRefusal::TargetPrincipal,
        OrganizationRefusal::TaskPolicy,
    ];
    let (delegation, organization) =
        (delegation.map(Error::Delegation), organization.map(Error::Organization));
    check(
        refusals.map(Error::Outbound).into_iter().chain(delegation).chain(organization),
        expect![[r#"
            FeatureEnabled (409): Outbound identity federation is already enabled for account 123456789012
            FeatureDisabled (404): Outbound identity federation is disabled for account 123456789012
            OutboundWebIdentityFederationDisabledException (403): OutboundWebIdentityFederation is disabled.
            SessionDurationEscalationException (403): Requested token expiry time must be before the original session's expiry time.
            JWTPayloadSizeExceededException (400): JWT payload exceeds maximum allowed size
            InvalidInput (400): Creating an OIDC provider with an STS issuer URL from the same partition is not supported. Within a partition, use AssumeRole instead of web identity federation.
            ValidationError (400): Invalid resource type in ARN
            ValidationError (400): Invalid trade-in token
            OrganizationNotFoundException (400): The request was rejected because no organization is associated with your account.
            AccountNotManagementOrDelegatedAdministratorException (400): The request was rejected because the account making the request is not the management account of the organization.
            ValidationError (400): A password cannot be specified for the root user of a member account
            ValidationError (400): Request must contain a valid target principal
            ValidationError (400): Request must contain valid AWS managed task policy ARN"#]],
    );
}

#[test]
fn what_is_wrong_with_tags_is_said() {
    check(
        [Error::DuplicateTagKeys, Error::InheritedTag, Error::TransitiveTagNotPassed],
        expect![[r#"
            InvalidInput (400): Duplicate tag keys found. Please note that Tag keys are case insensitive.
            InvalidParameterValue (400): One of the specified transitive tag keys can't be set because it conflicts with a transitive tag key from the calling session.
            InvalidParameterValue (400): The specified transitive tag key must be included in the requested tags."#]],
    );
}

#[test]
fn everything_else_has_awss_code() {
    let malformed = policy::Document::parse("{,}", policy::DocumentKind::Identity);
    let malformed = Error::from(malformed.err().unwrap());
    check(
        [
            malformed,
            Error::AccessDenied { message: "User: X is not authorized".to_owned().into() },
            Error::InvalidAuthorizationMessage,
            Error::MustSpecifyUserName,
            Error::MustSpecifyPassword,
            Error::PasswordPolicyViolation { rule: PasswordRule::MinimumLength(14) },
            Error::PasswordPolicyViolation { rule: PasswordRule::Symbol },
            Error::PasswordPolicyViolation { rule: PasswordRule::Number },
            Error::PasswordPolicyViolation { rule: PasswordRule::Uppercase },
            Error::PasswordPolicyViolation { rule: PasswordRule::Lowercase },
            Error::PasswordPolicyViolation { rule: PasswordRule::ThreeKinds },
            Error::PasswordPolicyViolation { rule: PasswordRule::AccountName },
            Error::PasswordPolicyViolation { rule: PasswordRule::Unused },
            Error::NotTrusted { action: "sts:AssumeRoleWithSAML" },
            Error::WrongPassword,
            Error::OnlyUsers,
            Error::NoExpiry { service: "X".to_owned() },
            Error::PolicyNotAttachable { arn: "X".to_owned() },
            Error::UnusableSamlKey,
            Error::Mfa(MfaRefusal::TwoCodes),
            Error::Mfa(MfaRefusal::Device),
            Error::Mfa(MfaRefusal::Code),
            Error::InvalidArn { arn: "X".to_owned() },
            Error::DurationExceedsRoleMax { max_secs: 3600 },
            Error::DurationExceedsChainingMax,
            Error::ConcurrentModification { noun: EntityType::User, name: "X".to_owned() },
            Error::InvalidClientTokenId,
            Error::NoDataKey,
        ],
        expect![[r#"
            MalformedPolicyDocument (400): This policy contains invalid Json (line 1, column 2: invalid JSON: expected a key in double quotes, found `,`)
            AccessDenied (403): User: X is not authorized
            InvalidAuthorizationMessageException (400): Message is not valid
            ValidationError (400): Must specify userName when calling with non-User credentials
            ValidationError (400): Must specify a password
            PasswordPolicyViolation (400): Password should have a minimum length of 14
            PasswordPolicyViolation (400): Password should have at least one symbol
            PasswordPolicyViolation (400): Password should have at least one number
            PasswordPolicyViolation (400): Password should have at least one uppercase letter
            PasswordPolicyViolation (400): Password should have at least one lowercase letter
            PasswordPolicyViolation (400): Password does not conform to the account password policy.
            PasswordPolicyViolation (400): Password does not conform to the account password policy.
            PasswordPolicyViolation (400): Password should not be one of the last passwords used
            AccessDenied (403): Not authorized to perform sts:AssumeRoleWithSAML
            AccessDenied (403): The old password was incorrect.
            InvalidUserType (400): Only IAM Users can change their own password.
            ValidationError (400): CredentialAgeDays is not supported for the service X.
            PolicyNotAttachable (400): Policy X can be attached only to the service-linked role of its service.
            InvalidInput (400): The private key must be an unencrypted RSA key of 2048 to 4096 bits in PEM format.
            InvalidAuthenticationCode (403): Authentication code for device is not valid.
            AccessDenied (403): MultiFactorAuthentication failed, unable to validate MFA code. Please verify your MFA serial number is valid and associated with this user.
            AccessDenied (403): MultiFactorAuthentication failed with invalid MFA one time pass code.
            ValidationError (400): ARN X is not valid.
            ValidationError (400): The requested DurationSeconds exceeds the MaxSessionDuration set for this role.
            ValidationError (400): The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining
            ConcurrentModification (409): Concurrent changes to the user X disagree, or one of them is doubted. `writ conflicts causes` lists the conflict and the commands that resolve it.
            InvalidClientTokenId (403): The security token included in the request is invalid.
            ServiceFailure (500): This node has no data key to encrypt a secret with."#]],
    );
}

#[test]
fn a_template_that_gives_no_role_says_why() {
    use identity::iam::{account_property::PropertyFault, role_template::TemplateRefusal};
    let name = || "X".to_owned();
    let templates = [
        TemplateRefusal::Account,
        TemplateRefusal::Unknown { name: name() },
        TemplateRefusal::Missing { name: name() },
        TemplateRefusal::Count { name: name(), count: 2 },
        TemplateRefusal::Value { name: name() },
        TemplateRefusal::Malformed { part: "name" },
        TemplateRefusal::OtherRole { name: name() },
        TemplateRefusal::OtherValues { name: name() },
        TemplateRefusal::Modified { name: name() },
    ];
    let properties = [
        PropertyFault::Form { key: name() },
        PropertyFault::Namespace { name: name() },
        PropertyFault::Namespaces,
        PropertyFault::Property,
        PropertyFault::Value,
    ];
    let properties = properties.map(Error::AccountProperty);
    check(
        templates.map(Error::RoleTemplate).into_iter().chain(properties),
        expect![[r#"
        ValidationError (400): The specified role template ARN is not valid. The ARN must use 'aws' as the account field (e.g., arn:aws:iam::aws:role-template/...).
        InvalidInput (400): Failed to render template: Unrecognized parameter: X
        InvalidInput (400): Failed to render template: Parameter 'X' not found.
        ValidationError (400): X replacement value must contain exactly one value, got 2
        InvalidInput (400): X replacement values must not be empty, and have no wildcards and no variables.
        InvalidInput (400): Failed to render template: the role's name is not valid.
        NameConflict (409): A role with this name already exists in the account but was not created from this template. Choose a different role name, or remove the existing role if it is no longer needed.
        NameConflict (409): A role with this name exists but was created with different parameters. Pass a unique roleName to create a new role.
        RoleModified (409): Role X has been modified since it was created and is no longer managed.
        InvalidInput (400): Property key must be in format Namespace/PropertyName: X
        InvalidInput (400): Unsupported namespace: X
        InvalidInput (400): All properties must belong to the same namespace
        InvalidInput (400): RoleManager namespace requires Enabled property
        InvalidInput (400): Enabled must be 'true' or 'false'"#]],
    );
}
