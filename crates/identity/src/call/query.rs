//! The table of queries, and the replies of all calls.
//!
//! **Invariants.** Each AWS action that only reads has one row, under the action's name.

use model::{
    AccountAlias, AccountId, GroupName, InstanceProfileName, RoleName, ServerCertificateName,
    UniqueId, UserName,
};

use super::outcome;
use crate::{
    Ctx, Error, ListByPath, Listing, Organization, Reader,
    authz::{authorization_message, simulate},
    console,
    credentials::{
        access_key, instance, login_profile, mfa_device as mfa, password_policy,
        server_certificate, service_credential, signing_certificate, ssh_public_key,
    },
    iam::{
        account, account_property, attachment, group, inline, instance_profile,
        oidc_provider::{self, OidcProviderArn},
        policy as managed,
        policy::PolicyArn,
        provider, role, role_template,
        saml_provider::{self, SamlProviderArn},
        service_linked_role as linked, tag, user,
    },
    organizations::{
        organization,
        root_access::{self, RootFeatures},
        scp,
    },
    sts::{
        self, delegation, federated_user, outbound_federation as outbound, root_session,
        saml_assertion, web_identity,
    },
    usage::{credential_report, key_use, last_accessed as accessed, organization_access},
};

macro_rules! queries {
    ($($name:ident($parameters:ty) -> $reply:ty => $run:path;)*) => {
        /// A reading action of IAM, or an action of STS that brings no MFA code. A node runs the
        /// latter as `Command::Issue` if [`Query::issues`] is true.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Query {
            $(
                #[doc = concat!("AWS: `", stringify!($name), "`.")]
                $name($parameters),
            )*
        }

        /// The name of each query.
        pub static QUERIES: &[&str] = &[$(stringify!($name)),*];

        impl Query {
            /// The action's name, such as `GetUser`.
            pub fn action(&self) -> &'static str {
                match self { $(Self::$name(_) => stringify!($name),)* }
            }
        }

        /// What an action answers.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Reply {
            /// Nothing but that it is done.
            Done,
            /// AWS: `CreateUser`.
            CreateUser(user::User),
            /// AWS: `CreateGroup`.
            CreateGroup(group::Group),
            /// AWS: `CreateRole`.
            CreateRole(role::Role),
            /// AWS: `UpdateRoleDescription`.
            UpdateRoleDescription(role::Role),
            /// AWS: `CreateInstanceProfile`.
            CreateInstanceProfile(instance_profile::InstanceProfile),
            /// A new instance and its enrolment token.
            RegisterInstance(Box<instance::NewInstance>),
            /// The reply to `EnrolInstance` and `AssumeRoleWithInstanceKey`.
            InstanceSession(Box<sts::instance::InstanceSession>),
            /// AWS: `UploadServerCertificate`.
            UploadServerCertificate(server_certificate::ServerCertificate),
            /// AWS: `CreateOpenIDConnectProvider`.
            CreateOpenIDConnectProvider(oidc_provider::OidcProvider),
            /// AWS: `CreateSAMLProvider`.
            CreateSAMLProvider(saml_provider::SamlProvider),
            /// AWS: `UpdateSAMLProvider`.
            UpdateSAMLProvider(model::Arn),
            /// AWS: `CreateVirtualMFADevice`.
            CreateVirtualMFADevice(mfa::NewVirtualMfaDevice),
            /// AWS: `AssumeRoleWithWebIdentity`, which nobody calls: no query, but
            /// [`web_identity::assume`].
            AssumeRoleWithWebIdentity(Box<web_identity::WebIdentitySession>),
            /// AWS: `AssumeRoleWithSAML`, which nobody calls either: [`saml_assertion::assume`].
            AssumeRoleWithSAML(Box<saml_assertion::SamlSession>),
            /// AWS: `CreatePolicy`.
            CreatePolicy(managed::Policy),
            /// AWS: `CreatePolicyVersion`.
            CreatePolicyVersion(managed::PolicyVersion),
            /// AWS: `CreateLoginProfile`.
            CreateLoginProfile(login_profile::LoginProfile),
            /// AWS: `CreateAccessKey`.
            CreateAccessKey(access_key::NewAccessKey),
            /// AWS: `UploadSSHPublicKey`.
            UploadSSHPublicKey(ssh_public_key::SshPublicKey),
            /// AWS: `UploadSigningCertificate`.
            UploadSigningCertificate(signing_certificate::SigningCertificate),
            /// AWS: `CreateServiceSpecificCredential`.
            CreateServiceSpecificCredential(service_credential::NewServiceCredential),
            /// AWS: `ResetServiceSpecificCredential`.
            ResetServiceSpecificCredential(service_credential::NewServiceCredential),
            /// AWS: `CreateServiceLinkedRole`.
            CreateServiceLinkedRole(role::Role),
            /// AWS: `DeleteServiceLinkedRole`. The id of the deletion.
            DeleteServiceLinkedRole(String),
            /// AWS: `CreateDelegationRequest`.
            CreateDelegationRequest(model::UniqueId),
            /// AWS: `EnableOutboundWebIdentityFederation`: the issuer's URL.
            EnableOutboundWebIdentityFederation(String),
            /// AWS: `AcquireRole`.
            AcquireRole(role::Role),
            /// The result for one entity of `writ import`.
            ImportEntity(wire::v1::ImportResult),
            /// A step of a console sign-in.
            ConsoleLogin(console::login::Attempt),
            /// The encoded [`crate::Authority`] to store with a credential. It is empty below
            /// feature level 3.
            Issued(Vec<u8>),
            /// The grant that a call created, extended or ended.
            Grant(Box<wire::v1::TimedGrant>),
            /// The conflicts that one batch resolved, and those that it could not.
            ResolveConflicts(Box<outcome::Progress>),
            /// One step of an undelete.
            Undelete(Box<wire::v1::UndeleteStep>),
            /// A user's new link.
            SignInLink(Box<console::link::Link>),
            /// The request that a call made or decided.
            AccessRequest(Box<wire::v1::AccessRequest>),
            $(
                #[doc = concat!("AWS: `", stringify!($name), "`.")]
                $name($reply),
            )*
        }

        /// Answers a query from a state: authorizes the caller, then reads.
        ///
        /// # Errors
        /// Each [`Error`].
        pub fn query(
            identity: &dyn Reader,
            ctx: &Ctx<'_>,
            query: &Query,
        ) -> Result<Reply, Error> {
            match query {
                $(Query::$name(parameters) => $run(identity, ctx, parameters).map(Reply::$name),)*
            }
        }
    };
}

impl Reply {
    /// The entity that an answer says exists, of those that clients' waiters ask for.
    pub fn entity(&self) -> Option<UniqueId> {
        if let Self::GetUser(user::GotUser::User(user::User { id, .. }))
        | Self::GetRole(role::Role { id, .. })
        | Self::GetPolicy(managed::Policy { id, .. })
        | Self::GetInstanceProfile(instance_profile::InstanceProfile { id, .. }) = self
        {
            Some(*id)
        } else {
            None
        }
    }
}

queries! {
    GetUser(user::GetUser) -> user::GotUser => user::get;
    ListUsers(ListByPath) -> Listing<user::User> => user::list;
    GetGroup(group::GetGroup) -> group::GotGroup => group::get;
    ListGroups(ListByPath) -> Listing<group::Group> => group::list;
    ListGroupsForUser(group::ListGroupsForUser) -> Listing<group::Group> => group::list_for_user;
    GetRole(role::GetRole) -> role::Role => role::get;
    ListRoles(ListByPath) -> Listing<role::Role> => role::list;
    GetInstanceProfile(instance_profile::OneInstanceProfile) -> instance_profile::InstanceProfile
        => instance_profile::get;
    ListInstanceProfiles(ListByPath) -> Listing<instance_profile::InstanceProfile>
        => instance_profile::list;
    ListInstanceProfilesForRole(instance_profile::ListForRole)
        -> Listing<instance_profile::InstanceProfile> => instance_profile::list_for_role;
    ListInstances(ListByPath) -> Listing<instance::Instance> => instance::list;
    GetPolicy(managed::GetPolicy) -> managed::Policy => managed::get;
    ListPolicies(managed::ListPolicies) -> Listing<managed::Policy> => managed::list;
    GetPolicyVersion(managed::VersionOf) -> managed::PolicyVersion => managed::get_version;
    ListPolicyVersions(managed::ListPolicyVersions) -> Listing<managed::PolicyVersion>
        => managed::list_versions;
    ListEntitiesForPolicy(attachment::ListEntities) -> attachment::Entities
        => attachment::list_entities;
    GetUserPolicy(inline::OneOf<UserName>) -> inline::InlinePolicy<UserName> => inline::get;
    GetGroupPolicy(inline::OneOf<GroupName>) -> inline::InlinePolicy<GroupName> => inline::get;
    GetRolePolicy(inline::OneOf<RoleName>) -> inline::InlinePolicy<RoleName> => inline::get;
    ListUserPolicies(inline::List<UserName>) -> Listing<String> => inline::list;
    ListGroupPolicies(inline::List<GroupName>) -> Listing<String> => inline::list;
    ListRolePolicies(inline::List<RoleName>) -> Listing<String> => inline::list;
    ListAttachedUserPolicies(attachment::ListAttached<UserName>)
        -> Listing<attachment::AttachedPolicy> => attachment::list;
    ListAttachedGroupPolicies(attachment::ListAttached<GroupName>)
        -> Listing<attachment::AttachedPolicy> => attachment::list;
    ListAttachedRolePolicies(attachment::ListAttached<RoleName>)
        -> Listing<attachment::AttachedPolicy> => attachment::list;
    GetLoginProfile(login_profile::OneLoginProfile) -> login_profile::LoginProfile
        => login_profile::get;
    GetAccountPasswordPolicy(password_policy::GetPasswordPolicy) -> password_policy::PasswordPolicy
        => password_policy::get;
    ListAccessKeys(access_key::ListAccessKeys) -> Listing<access_key::AccessKey>
        => access_key::list;
    GetSSHPublicKey(ssh_public_key::GetSshPublicKey) -> ssh_public_key::SshPublicKey
        => ssh_public_key::get;
    ListSSHPublicKeys(ssh_public_key::ListSshPublicKeys)
        -> Listing<ssh_public_key::SshPublicKeyMetadata> => ssh_public_key::list;
    ListSigningCertificates(signing_certificate::ListSigningCertificates)
        -> Listing<signing_certificate::SigningCertificate> => signing_certificate::list;
    ListServiceSpecificCredentials(service_credential::ListServiceCredentials)
        -> Listing<service_credential::ServiceCredential> => service_credential::list;
    GetServerCertificate(server_certificate::OneServerCertificate)
        -> server_certificate::ServerCertificate => server_certificate::get;
    ListServerCertificates(ListByPath) -> Listing<server_certificate::ServerCertificate>
        => server_certificate::list;
    GetOpenIDConnectProvider(oidc_provider::OneOidcProvider) -> oidc_provider::OidcProvider
        => oidc_provider::get;
    ListOpenIDConnectProviders(oidc_provider::ListOidcProviders) -> Vec<model::Arn>
        => oidc_provider::list;
    ListOpenIDConnectProviderTags(tag::ListTags<OidcProviderArn>) -> Listing<tag::Tag>
        => provider::list_tags;
    GetSAMLProvider(saml_provider::OneSamlProvider) -> saml_provider::SamlProvider
        => saml_provider::get;
    ListSAMLProviders(saml_provider::ListSamlProviders) -> Vec<saml_provider::ListedSamlProvider>
        => saml_provider::list;
    ListSAMLProviderTags(tag::ListTags<SamlProviderArn>) -> Listing<tag::Tag>
        => provider::list_tags;
    GetAccessKeyLastUsed(key_use::GetKeyLastUsed) -> key_use::LastUsed => key_use::get;
    GetMFADevice(mfa::OwnMfaDevice) -> mfa::MfaDevice => mfa::get;
    ListMFADevices(mfa::ListMfaDevices) -> Listing<mfa::MfaDevice> => mfa::list;
    ListVirtualMFADevices(mfa::ListVirtualMfaDevices) -> Listing<mfa::VirtualMfaDevice>
        => mfa::list_virtual;
    ListUserTags(tag::ListTags<UserName>) -> Listing<tag::Tag> => tag::list;
    ListRoleTags(tag::ListTags<RoleName>) -> Listing<tag::Tag> => tag::list;
    ListInstanceProfileTags(tag::ListTags<InstanceProfileName>) -> Listing<tag::Tag> => tag::list;
    ListServerCertificateTags(tag::ListTags<ServerCertificateName>) -> Listing<tag::Tag>
        => tag::list;
    ListMFADeviceTags(tag::ListTags<mfa::SerialNumber>) -> Listing<tag::Tag> => mfa::list_tags;
    ListPolicyTags(tag::ListTags<PolicyArn>) -> Listing<tag::Tag> => tag::list_of_policy;
    ListAccountAliases(account::ListAliases) -> Listing<AccountAlias> => account::list_aliases;
    GenerateCredentialReport(credential_report::Generate) -> credential_report::Generated
        => credential_report::generate;
    GetCredentialReport(credential_report::Get) -> credential_report::Report
        => credential_report::get;
    GetAccountSummary(account::GetSummary) -> account::Summary => account::summary;
    GetAccountAuthorizationDetails(account::GetDetails) -> account::Details => account::details;
    SimulateCustomPolicy(simulate::Simulation) -> Listing<simulate::Simulated>
        => simulate::custom;
    SimulatePrincipalPolicy(simulate::SimulatePrincipal) -> Listing<simulate::Simulated>
        => simulate::principal;
    GetContextKeysForCustomPolicy(simulate::KeysOfPolicies) -> Vec<String>
        => simulate::keys_of_policies;
    GetContextKeysForPrincipalPolicy(simulate::KeysOfPrincipal) -> Vec<String>
        => simulate::keys_of_principal;
    GetDelegationRequest(delegation::GetDelegationRequest)
        -> Box<delegation::GotDelegationRequest> => delegation::get;
    ListDelegationRequests(delegation::ListDelegationRequests)
        -> Listing<delegation::DelegationRequest> => delegation::list;
    GetHumanReadableSummary(delegation::GetSummary) -> delegation::Summary
        => delegation::summary::get;
    GetDelegatedAccessToken(delegation::GetDelegatedAccessToken) -> delegation::DelegatedAccess
        => delegation::session::trade_in;
    GetCallerIdentity(sts::GetCallerIdentity) -> sts::CallerIdentity => sts::caller_identity;
    AssumeRole(sts::AssumeRole) -> sts::AssumedRole => sts::assume_role;
    ListOrganizationsFeatures(RootFeatures) -> root_access::EnabledFeatures => root_access::list;
    AssumeRoot(root_session::AssumeRoot) -> root_session::AssumedRoot => root_session::assume;
    DescribeOrganization(organization::DescribeOrganization) -> Organization
        => organization::describe;
    ListRoots(organization::DescribeOrganization) -> Organization => organization::list_roots;
    ListAccounts(organization::ListAccounts) -> Listing<organization::Member>
        => organization::list_accounts;
    DescribeGuardRail(scp::OneScp) -> scp::Scp => scp::describe;
    ListGuardRails(scp::ListScps) -> Listing<scp::Scp>
        => scp::list;
    ListGuardRailTargets(scp::ListScpTargets) -> Listing<scp::ScpTarget>
        => scp::list_targets;
    ListGuardRailTags(tag::ListTags<String>) -> Listing<tag::Tag> => scp::list_tags;
    GetSessionToken(sts::GetSessionToken) -> sts::Credentials => sts::session_token;
    GetFederationToken(federated_user::GetFederationToken) -> federated_user::FederatedUser
        => federated_user::token;
    GetScopedCredentials(sts::scoped::GetScopedCredentials) -> sts::scoped::ScopedSession
        => sts::scoped::get;
    GetAccessKeyInfo(sts::GetAccessKeyInfo) -> AccountId => sts::access_key_info;
    DecodeAuthorizationMessage(authorization_message::DecodeAuthorizationMessage) -> String
        => authorization_message::decode;
    GetServiceLinkedRoleDeletionStatus(linked::GetDeletionStatus) -> linked::DeletionStatus
        => linked::status;
    GenerateServiceLastAccessedDetails(accessed::Generate) -> String => accessed::generate;
    GetServiceLastAccessedDetails(accessed::GetDetails)
        -> accessed::Report<accessed::AccessedService> => accessed::details;
    GetServiceLastAccessedDetailsWithEntities(accessed::GetEntities)
        -> accessed::Report<accessed::AccessingEntity> => accessed::entities;
    ListPoliciesGrantingServiceAccess(accessed::ListGranting)
        -> Listing<accessed::GrantingPolicies> => accessed::granting;
    GenerateOrganizationsAccessReport(organization_access::Generate) -> String
        => organization_access::generate;
    GetOrganizationsAccessReport(organization_access::Get) -> organization_access::AccountsReport
        => organization_access::get;
    GetOutboundWebIdentityFederationInfo(outbound::GetOutboundFederation) -> String
        => outbound::get;
    GetWebIdentityToken(outbound::GetWebIdentityToken) -> outbound::WebIdentityToken
        => outbound::token;
    GetRoleTemplateVersion(role_template::GetTemplate) -> &'static role_template::RoleTemplate
        => role_template::get;
    GetAccountProperties(account_property::GetProperties) -> Vec<(String, String)>
        => account_property::get;
}
