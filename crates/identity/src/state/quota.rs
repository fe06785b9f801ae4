//! The limits that a call can exceed, and their defaults.

/// A quota. AWS's text: "Cannot exceed quota for NAME: MAX".
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Quota {
    /// Long-term keys of a user or the root user.
    AccessKeysPerUser,
    /// Versions of a managed policy. AWS has a text of its own for it.
    VersionsPerPolicy,
    /// Groups that a user is in.
    GroupsPerUser,
    /// Managed policies attached to a user.
    PoliciesPerUser,
    /// Managed policies attached to a group.
    PoliciesPerGroup,
    /// Managed policies attached to a role.
    PoliciesPerRole,
    /// Tags of an entity.
    TagsPerEntity,
    /// Users of an account.
    UsersPerAccount,
    /// Groups of an account.
    GroupsPerAccount,
    /// Roles of an account.
    RolesPerAccount,
    /// Instance profiles of an account.
    InstanceProfilesPerAccount,
    /// Registered instances of one account.
    InstancesPerAccount,
    /// Roles of an instance profile.
    RolesPerInstanceProfile,
    /// Server certificates of an account.
    ServerCertificatesPerAccount,
    /// OpenID Connect providers of an account.
    OidcProvidersPerAccount,
    /// Client ids of an OpenID Connect provider.
    ClientIdsPerOidcProvider,
    /// Thumbprints of an OpenID Connect provider. AWS has a text of its own for it.
    ThumbprintsPerOidcProvider,
    /// SAML providers of an account.
    SamlProvidersPerAccount,
    /// Bytes of a SAML provider's metadata document.
    SamlMetadataSize,
    /// Private keys of a SAML provider.
    PrivateKeysPerSamlProvider,
    /// Customer managed policies of an account.
    PoliciesPerAccount,
    /// Characters of a managed policy, white space not counted.
    PolicySize,
    /// Characters of all inline policies of a user, white space not counted.
    UserInlineSize,
    /// Characters of all inline policies of a group, white space not counted.
    GroupInlineSize,
    /// Characters of all inline policies of a role, white space not counted.
    RoleInlineSize,
    /// Characters of a trust policy, white space not counted.
    TrustPolicySize,
    /// Characters of the session policies of one request.
    SessionPolicySize,
    /// Bytes of a session's token, which has the session's policies and tags.
    SessionTokenSize,
    /// Managed policies of one request for a session.
    SessionPolicyArns,
    /// Aliases of an account.
    AliasesPerAccount,
    /// SSH public keys of a user.
    SshPublicKeysPerUser,
    /// Signing certificates of a user or the root user.
    SigningCertificatesPerUser,
    /// Service-specific credentials of a user for one service.
    ServiceCredentialsPerUser,
    /// MFA devices that are enabled for a user or the root user.
    MfaDevicesPerUser,
    /// Virtual MFA devices of an account.
    MfaDevicesPerAccount,
    /// Delegation requests that an account made or took on.
    DelegationRequestsPerAccount,
    /// Guard rails of the organization.
    GuardRails,
    /// Guard rails attached to an account or to the organization's root.
    GuardRailsPerTarget,
    /// Characters of a guard rail.
    GuardRailSize,
}

impl Quota {
    /// The greatest number that is accepted, unless it is set otherwise.
    pub fn max(self) -> usize {
        use model::limits as l;
        match self {
            Self::AccessKeysPerUser => l::ACCESS_KEYS_PER_USER_MAX,
            Self::VersionsPerPolicy => l::POLICY_VERSIONS_MAX,
            Self::GroupsPerUser => l::GROUPS_PER_USER_MAX,
            Self::PoliciesPerUser
            | Self::PoliciesPerGroup
            | Self::PoliciesPerRole
            | Self::SessionPolicyArns => l::ATTACHED_POLICIES_MAX,
            Self::TagsPerEntity => l::TAGS_MAX,
            Self::UsersPerAccount => l::USERS_PER_ACCOUNT_MAX,
            Self::GroupsPerAccount => l::GROUPS_PER_ACCOUNT_MAX,
            Self::RolesPerAccount => l::ROLES_PER_ACCOUNT_MAX,
            Self::InstancesPerAccount => l::INSTANCES_PER_ACCOUNT_MAX,
            Self::InstanceProfilesPerAccount => l::INSTANCE_PROFILES_PER_ACCOUNT_MAX,
            Self::ServerCertificatesPerAccount => l::SERVER_CERTIFICATES_PER_ACCOUNT_MAX,
            Self::OidcProvidersPerAccount => l::OIDC_PROVIDERS_PER_ACCOUNT_MAX,
            Self::ClientIdsPerOidcProvider => l::CLIENT_IDS_PER_OIDC_PROVIDER_MAX,
            Self::ThumbprintsPerOidcProvider => l::THUMBPRINTS_PER_OIDC_PROVIDER_MAX,
            Self::SamlProvidersPerAccount => l::SAML_PROVIDERS_PER_ACCOUNT_MAX,
            Self::SamlMetadataSize => l::SAML_METADATA_BYTES_MAX,
            Self::PrivateKeysPerSamlProvider => l::PRIVATE_KEYS_PER_SAML_PROVIDER_MAX,
            Self::RolesPerInstanceProfile => l::ROLES_PER_INSTANCE_PROFILE_MAX,
            Self::PoliciesPerAccount => l::POLICIES_PER_ACCOUNT_MAX,
            Self::PolicySize => l::MANAGED_POLICY_CHARS_MAX,
            Self::UserInlineSize => l::USER_INLINE_CHARS_MAX,
            Self::GroupInlineSize => l::GROUP_INLINE_CHARS_MAX,
            Self::RoleInlineSize => l::ROLE_INLINE_CHARS_MAX,
            Self::TrustPolicySize => l::TRUST_POLICY_CHARS_MAX,
            Self::SessionPolicySize => l::SESSION_POLICY_CHARS_MAX,
            Self::SessionTokenSize => l::SESSION_TOKEN_BYTES_MAX,
            Self::AliasesPerAccount => 1,
            Self::SshPublicKeysPerUser => l::SSH_PUBLIC_KEYS_PER_USER_MAX,
            Self::SigningCertificatesPerUser => l::SIGNING_CERTIFICATES_PER_USER_MAX,
            Self::ServiceCredentialsPerUser => l::SERVICE_CREDENTIALS_PER_USER_MAX,
            Self::MfaDevicesPerUser => l::MFA_DEVICES_PER_USER_MAX,
            Self::MfaDevicesPerAccount => l::MFA_DEVICES_PER_ACCOUNT_MAX,
            Self::DelegationRequestsPerAccount => l::DELEGATION_REQUESTS_PER_ACCOUNT_MAX,
            Self::GuardRails => l::GUARD_RAILS_MAX,
            Self::GuardRailsPerTarget => l::GUARD_RAILS_PER_TARGET_MAX,
            Self::GuardRailSize => l::GUARD_RAIL_CHARS_MAX,
        }
    }

    /// Refuses a count over the quota.
    pub(crate) fn allow(self, count: usize) -> Result<(), Exceeded> {
        if count > self.max() { Err(Exceeded(self)) } else { Ok(()) }
    }
}

/// The quotas that can be set, by AWS's names. The API's shapes, tokens and reports fix the others.
pub(crate) const SETTABLE: [(&str, Quota); 27] = [
    ("UsersPerAccount", Quota::UsersPerAccount),
    ("GroupsPerAccount", Quota::GroupsPerAccount),
    ("RolesPerAccount", Quota::RolesPerAccount),
    ("InstanceProfilesPerAccount", Quota::InstanceProfilesPerAccount),
    ("InstancesPerAccount", Quota::InstancesPerAccount),
    ("PoliciesPerAccount", Quota::PoliciesPerAccount),
    ("ServerCertificatesPerAccount", Quota::ServerCertificatesPerAccount),
    ("OpenIdConnectProvidersPerAccount", Quota::OidcProvidersPerAccount),
    ("SAMLProvidersPerAccount", Quota::SamlProvidersPerAccount),
    ("VirtualMFADevicesPerAccount", Quota::MfaDevicesPerAccount),
    ("GroupsPerUser", Quota::GroupsPerUser),
    ("PoliciesPerUser", Quota::PoliciesPerUser),
    ("PoliciesPerGroup", Quota::PoliciesPerGroup),
    ("PoliciesPerRole", Quota::PoliciesPerRole),
    ("ACLSizePerRole", Quota::TrustPolicySize),
    ("PolicySize", Quota::PolicySize),
    ("UserPolicySize", Quota::UserInlineSize),
    ("GroupPolicySize", Quota::GroupInlineSize),
    ("RolePolicySize", Quota::RoleInlineSize),
    ("VersionsPerPolicy", Quota::VersionsPerPolicy),
    ("SSHPublicKeysPerUser", Quota::SshPublicKeysPerUser),
    ("ServiceSpecificCredentialsPerUser", Quota::ServiceCredentialsPerUser),
    ("ClientIdsPerOpenIdConnectProvider", Quota::ClientIdsPerOidcProvider),
    ("ServiceControlPolicies", Quota::GuardRails),
    ("ServiceControlPoliciesPerTarget", Quota::GuardRailsPerTarget),
    ("ServiceControlPolicySize", Quota::GuardRailSize),
    ("DelegationRequestsPerAccount", Quota::DelegationRequestsPerAccount),
];

impl Quota {
    /// Returns the name in the `quotas` setting, which is empty for a fixed limit.
    pub(crate) fn setting(self) -> &'static str {
        SETTABLE.into_iter().find(|(_, quota)| *quota == self).map_or("", |(name, _)| name)
    }
}

/// A count is over the default of this quota.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exceeded(pub(crate) Quota);
