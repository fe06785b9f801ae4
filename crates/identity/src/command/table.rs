//! The table of commands. A row has the parameters, the function, and one answer for each column
//! of [`super::rules`], in the order of that file. A missing answer does not compile.

use std::sync::LazyLock;

use model::{
    GroupName, InstanceProfileName, RoleName, ServerCertificateName, UniqueIdKind, UserName,
};
use wire::v1::BinCause::{
    Deletion, DeletionWithParts, DirectoryUpdate, IamCall, Revocation as Final,
};

use super::{
    access_approval,
    choices::{AGE, DURATION, TAGS, add_tags, age, duration},
    issue,
    operands::{Operand::*, *},
    rules::{Link::*, Operands::*, Removing::*, Search::*, Secret::*, *},
    sign_in_link,
};
use crate::{
    Rename,
    authority::{self, revocation},
    call::{
        actions::Actions,
        rules::{CommandRules, Demands::*, Effect::*, Mark::*, Power::*, Values::*},
    },
    console,
    credentials::{
        access_key, instance, login_profile, mfa_device as mfa, password_policy, reencrypt,
        server_certificate, service_credential, signing_certificate, ssh_public_key,
    },
    directory,
    iam::{
        accepted_finding, access_request, account, account_property, attachment, boundary, group,
        inline, instance_profile,
        oidc_provider::{self, OidcProviderArn},
        policy as managed,
        policy::PolicyArn,
        provider, role, role_template,
        saml_provider::{self, SamlProviderArn},
        service_catalog, service_linked_role as linked, tag,
        timed::{self, Subject},
        user, user_status,
    },
    merge::missed::removal::*,
    organizations::{
        root_access::{self, RootFeatures},
        scp,
    },
    provisioning::{self, deprovision, provision, removal::provisioned},
    recycle_bin::retention,
    resolution,
    state::field::{
        ACCESS_KEY, BOUNDARY, LOGIN_PROFILE, MFA_OWNER, OIDC_CLIENT_ID, PASSWORD_POLICY,
        SAML_PRIVATE_KEY, SERVICE_CREDENTIAL, SIGNING_CERTIFICATE, SSH_PUBLIC_KEY,
    },
    sts::{self, delegation, outbound_federation as outbound, second_factor::WithCode},
    undelete,
    usage::{key_use, service_access},
};

/// The lists of actions that the table implies. The floors below read them through the state.
pub static ACTIONS: LazyLock<Actions> = LazyLock::new(|| Actions::of(COMMANDS));

commands! {
    CreateUser(user::CreateUser) => user::create,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, Preview(new_user),
        NoRemoval, MoveWith(&TAGS, |it, keys| add_tags(&mut it.tags, keys));
    UpdateUser(Rename<UserName>) => user::update,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink, Preview(renamed), NoRemoval,
        Move;
    DeleteUser(user::DeleteUser) => user::delete,
        Iam, Prepares, [], Revokes, MayCopy, Deletion, NoSecret, NoLink,
        Preview(|it| vec![name(&it.name)]), Removes(|it| offboarded(named(&it.name))), Move;
    DisableUser(UserName) => user_status::disable,
        Others, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(it)]), Removes(disabled_user), ClosesWay;
    EnableUser(UserName) => user_status::enable,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(it)]), NoRemoval, Move;
    Provision(Box<provisioning::Provision>) => provision::provision,
        Others, NoPower, [], Changes, SendsValues, DirectoryUpdate, NoSecret, NoLink, NoPreview,
        Removes(|it| provisioned(it)), SameAsMoves;
    Deprovision(directory::Subject) => deprovision::deprovision,
        Others, NoPower, [], Changes, MayCopy, DeletionWithParts, NoSecret, NoLink,
        Preview(|it| vec![Id(it.id)]), Removes(deprovisioned), SameAsMoves;
    CreateGroup(group::CreateGroup) => group::create,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.name)]), NoRemoval, Move;
    UpdateGroup(Rename<GroupName>) => group::update,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink, Preview(renamed), NoRemoval,
        Move;
    DeleteGroup(group::DeleteGroup) => group::delete,
        Iam, NoPower, [], Revokes, MayCopy, Deletion, NoSecret, NoLink,
        PreviewWithLinks(|it| vec![name(&it.name)]), Removes(|it| entity(named(&it.name))),
        MissesRoom;
    AddUserToGroup(group::Membership) => group::add_user,
        Iam, Edits, [Lasts], Changes, SendsValues, Final, NoSecret,
        Links(|it| Subject::Membership(it.clone())), Preview(membership), NoRemoval, Move;
    RemoveUserFromGroup(group::Membership) => group::remove_user,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret,
        Unlinks(|it| Subject::Membership(it.clone())), Preview(membership), Removes(member), Move;
    CreateRole(role::CreateRole) => role::create,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, Preview(new_role),
        NoRemoval, MoveWith(&TAGS, |it, keys| add_tags(&mut it.tags, keys));
    UpdateRole(role::UpdateRole) => role::update,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OnlyDuration;
    UpdateRoleDescription(role::UpdateRoleDescription) => role::update_description,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Unread;
    UpdateAssumeRolePolicy(role::UpdateAssumeRolePolicy) => role::update_trust_policy,
        Iam, TakesOver, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.name), Trusted(&it.trust_policy)]), NoRemoval, Move;
    DeleteRole(role::DeleteRole) => role::delete,
        Iam, Prepares, [], Revokes, MayCopy, Deletion, NoSecret, NoLink,
        Preview(|it| vec![name(&it.name)]), Removes(|it| entity(named(&it.name))), Move;
    CreateInstanceProfile(instance_profile::CreateInstanceProfile) => instance_profile::create,
        Iam, Prepares, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Move;
    DeleteInstanceProfile(instance_profile::OneInstanceProfile) => instance_profile::delete,
        Iam, NoPower, [], Revokes, MayCopy, Deletion, NoSecret, NoLink, NoPreview,
        Removes(|it| entity(named(&it.name))), MissesRoom;
    AddRoleToInstanceProfile(instance_profile::RoleInProfile) => instance_profile::add_role,
        IamAndPassRole, Prepares, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        NoRemoval, Move;
    RemoveRoleFromInstanceProfile(instance_profile::RoleInProfile) => instance_profile::remove_role,
        Iam, Prepares, [], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![name(&it.profile), name(&it.role)]), Removes(profile_role), Move;
    RegisterInstance(instance::RegisterInstance) => instance::register,
        IamAndPassRole, Prepares, [KnowsSecret], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, NoRemoval, Move;
    EnrolInstance(model::instance::SessionRequest) => sts::instance::enrol,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    RevokeInstance(instance::RevokeInstance) => instance::revoke,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| entity(named(&it.name))), ClosesWay;
    CreatePolicy(managed::CreatePolicy) => managed::create,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![Name(UniqueIdKind::Policy, it.name.to_string())]), NoRemoval,
        MoveWith(&TAGS, |it, keys| add_tags(&mut it.tags, keys));
    DeletePolicy(managed::DeletePolicy) => managed::delete,
        Iam, Prepares, [], Revokes, MayCopy, Deletion, NoSecret, NoLink,
        PreviewWithLinks(|it| vec![Policy(&it.arn)]), Removes(|it| entity(policy(&it.arn))), Move;
    CreatePolicyVersion(managed::CreatePolicyVersion) => managed::create_version,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![Policy(&it.arn)]), NoRemoval, Move;
    DeletePolicyVersion(managed::VersionOf) => managed::delete_version,
        Iam, Prepares, [], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![Policy(&it.arn)]), Removes(version), Move;
    SetDefaultPolicyVersion(managed::VersionOf) => managed::set_default_version,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![Policy(&it.arn)]), NoRemoval, Move;
    PutUserPolicy(inline::Put<UserName>) => inline::put,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), NoRemoval, Move;
    PutGroupPolicy(inline::Put<GroupName>) => inline::put,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), NoRemoval, Move;
    PutRolePolicy(inline::Put<RoleName>) => inline::put,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), NoRemoval, Move;
    DeleteUserPolicy(inline::OneOf<UserName>) => inline::delete,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(inline_policy), Move;
    DeleteGroupPolicy(inline::OneOf<GroupName>) => inline::delete,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(inline_policy), Move;
    DeleteRolePolicy(inline::OneOf<RoleName>) => inline::delete,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(inline_policy), Move;
    AttachUserPolicy(attachment::Edge<UserName>) => attachment::attach,
        Iam, Edits, [Lasts], Changes, SendsValues, Final, NoSecret,
        Links(|it| Subject::UserPolicy(it.clone())), Preview(edge), NoRemoval, Move;
    AttachGroupPolicy(attachment::Edge<GroupName>) => attachment::attach,
        Iam, Edits, [Lasts], Changes, SendsValues, Final, NoSecret,
        Links(|it| Subject::GroupPolicy(it.clone())), Preview(edge), NoRemoval, Move;
    AttachRolePolicy(attachment::Edge<RoleName>) => attachment::attach,
        Iam, Edits, [Lasts], Changes, SendsValues, Final, NoSecret,
        Links(|it| Subject::RolePolicy(it.clone())), Preview(edge), NoRemoval, Move;
    DetachUserPolicy(attachment::Edge<UserName>) => attachment::detach,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret,
        Unlinks(|it| Subject::UserPolicy(it.clone())), Preview(edge), Removes(detach), Move;
    DetachGroupPolicy(attachment::Edge<GroupName>) => attachment::detach,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret,
        Unlinks(|it| Subject::GroupPolicy(it.clone())), Preview(edge), Removes(detach), Move;
    DetachRolePolicy(attachment::Edge<RoleName>) => attachment::detach,
        Iam, Edits, [], Revokes, MayCopy, IamCall, NoSecret,
        Unlinks(|it| Subject::RolePolicy(it.clone())), Preview(edge), Removes(detach), Move;
    PutUserPermissionsBoundary(boundary::PutBoundary<UserName>) => boundary::put,
        Iam, Edits, [Lasts], Changes, SendsValues, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner), Policy(&it.policy)]), NoRemoval, Move;
    PutRolePermissionsBoundary(boundary::PutBoundary<RoleName>) => boundary::put,
        Iam, Edits, [Lasts], Changes, SendsValues, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner), Policy(&it.policy)]), NoRemoval, Move;
    DeleteUserPermissionsBoundary(boundary::DeleteBoundary<UserName>) => boundary::delete,
        Iam, Edits, [Lasts], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(|it| slot(named(&it.owner), &BOUNDARY, "")),
        Move;
    DeleteRolePermissionsBoundary(boundary::DeleteBoundary<RoleName>) => boundary::delete,
        Iam, Edits, [Lasts], Revokes, MayCopy, IamCall, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(|it| slot(named(&it.owner), &BOUNDARY, "")),
        Move;
    CreateLoginProfile(login_profile::CreateLoginProfile) => login_profile::create,
        Iam, TakesOver, [KnowsSecret, Guarded, Lasts], Changes, MayCopy, Final,
        NewPassword(|it| (it.user.as_ref(), it.password.as_mut())), NoLink, NoPreview, NoRemoval,
        Move;
    UpdateLoginProfile(login_profile::UpdateLoginProfile) => login_profile::update,
        Iam, TakesOver, [KnowsSecret, Guarded, Lasts], Changes, MayCopy, Final,
        NewPassword(|it| (Some(&it.user), it.password.as_mut())), NoLink, NoPreview,
        Replaces(|it| it.password.as_ref().and_then(|_| password(&it.user))), Move;
    DeleteLoginProfile(login_profile::OneLoginProfile) => login_profile::delete,
        Iam, Prepares, [Guarded], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| slot(user_or_caller(it.user.as_ref()), &LOGIN_PROFILE, "")), Move;
    ChangePassword(login_profile::ChangePassword) => login_profile::change_password,
        Iam, NoPower, [], Changes, MayCopy, Final, OwnPasswords(|it| [&mut it.old, &mut it.new]),
        NoLink, NoPreview, NoRemoval, UsesCredential;
    UpdateAccountPasswordPolicy(password_policy::PasswordPolicy) => password_policy::update,
        Iam, Administers, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        RevealsNothing;
    DeleteAccountPasswordPolicy(password_policy::DeletePasswordPolicy) => password_policy::delete,
        Iam, Administers, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|_| slot(Owner::Account, &PASSWORD_POLICY, "")), RevealsNothing;
    CreateAccessKey(access_key::CreateAccessKey) => access_key::create,
        Iam, TakesOver, [KnowsSecret, Guarded, Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, NoRemoval, Move;
    UpdateAccessKey(access_key::UpdateAccessKey) => access_key::update,
        Iam, Administers, [Guarded, Lasts], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| inactive(it.status, it.user.as_ref(), &ACCESS_KEY, &it.key_id)),
        RevealsNothing;
    DeleteAccessKey(access_key::DeleteAccessKey) => access_key::delete,
        Iam, Prepares, [Guarded], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| credential(it.user.as_ref(), &ACCESS_KEY, &it.key_id)), Move;
    UploadSSHPublicKey(ssh_public_key::UploadSshPublicKey) => ssh_public_key::upload,
        Iam, Administers, [KnowsSecret, Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, NoRemoval, OtherCredential;
    UpdateSSHPublicKey(ssh_public_key::UpdateSshPublicKey) => ssh_public_key::update,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| inactive(it.status, Some(&it.user), &SSH_PUBLIC_KEY, &it.key_id)),
        OtherCredential;
    DeleteSSHPublicKey(ssh_public_key::DeleteSshPublicKey) => ssh_public_key::delete,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| credential(Some(&it.user), &SSH_PUBLIC_KEY, &it.key_id)), OtherCredential;
    UploadSigningCertificate(signing_certificate::UploadSigningCertificate)
        => signing_certificate::upload,
        Iam, Administers, [KnowsSecret, Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, NoRemoval, OtherCredential;
    UpdateSigningCertificate(signing_certificate::UpdateSigningCertificate)
        => signing_certificate::update,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| inactive(it.status, it.user.as_ref(), &SIGNING_CERTIFICATE, &it.id)),
        OtherCredential;
    DeleteSigningCertificate(signing_certificate::DeleteSigningCertificate)
        => signing_certificate::delete,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| credential(it.user.as_ref(), &SIGNING_CERTIFICATE, &it.id)), OtherCredential;
    CreateServiceSpecificCredential(service_credential::CreateServiceCredential)
        => service_credential::create,
        IamAndAccessKey, TakesOver, [KnowsSecret, Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, NoRemoval, MoveWith(&AGE, age);
    UpdateServiceSpecificCredential(service_credential::UpdateServiceCredential)
        => service_credential::update,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| inactive(it.status, it.user.as_ref(), &SERVICE_CREDENTIAL, &it.id)), Move;
    ResetServiceSpecificCredential(service_credential::OneServiceCredential)
        => service_credential::reset,
        IamAndAccessKey, TakesOver, [KnowsSecret, Lasts], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, Replaces(|it| credential(it.user.as_ref(), &SERVICE_CREDENTIAL, &it.id)), Move;
    DeleteServiceSpecificCredential(service_credential::OneServiceCredential)
        => service_credential::delete,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| credential(it.user.as_ref(), &SERVICE_CREDENTIAL, &it.id)), MissesRoom;
    UploadServerCertificate(server_certificate::UploadServerCertificate)
        => server_certificate::upload,
        Iam, NoPower, [KnowsSecret], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        NoRemoval, OtherCredential;
    UpdateServerCertificate(Rename<ServerCertificateName>) => server_certificate::update,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OtherCredential;
    DeleteServerCertificate(server_certificate::OneServerCertificate) => server_certificate::delete,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| entity(named(&it.name))), OtherCredential;
    CreateOpenIDConnectProvider(oidc_provider::CreateOidcProvider) => oidc_provider::create,
        Iam, Administers, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesIssuer;
    DeleteOpenIDConnectProvider(oidc_provider::OneOidcProvider) => oidc_provider::delete,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| entity(oidc(&it.arn))), ClosesWay;
    UpdateOpenIDConnectProvider(oidc_provider::UpdateOidcProvider) => oidc_provider::update,
        Iam, Administers, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesIssuer;
    UpdateOpenIDConnectProviderThumbprint(oidc_provider::UpdateThumbprints)
        => oidc_provider::update_thumbprints,
        Iam, Administers, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesIssuer;
    AddClientIDToOpenIDConnectProvider(oidc_provider::ClientOf) => oidc_provider::add_client,
        Iam, Administers, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesIssuer;
    RemoveClientIDFromOpenIDConnectProvider(oidc_provider::ClientOf)
        => oidc_provider::remove_client,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| slot(oidc(&it.arn), &OIDC_CLIENT_ID, &it.client_id.to_string())), ClosesWay;
    TagOpenIDConnectProvider(tag::AddTags<OidcProviderArn>) => provider::tag,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesIssuer;
    UntagOpenIDConnectProvider(tag::RemoveTags<OidcProviderArn>) => provider::untag,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| tags(oidc(&it.owner), it)), MissesIssuer;
    CreateSAMLProvider(saml_provider::CreateSamlProvider) => saml_provider::create,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Move;
    UpdateSAMLProvider(saml_provider::UpdateSamlProvider) => saml_provider::update,
        Iam, Edits, [Lasts], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| slot(saml(&it.arn), &SAML_PRIVATE_KEY, it.remove_key.as_ref()?)), Move;
    DeleteSAMLProvider(saml_provider::OneSamlProvider) => saml_provider::delete,
        Iam, Prepares, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| entity(saml(&it.arn))), Move;
    TagSAMLProvider(tag::AddTags<SamlProviderArn>) => provider::tag,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesTags;
    UntagSAMLProvider(tag::RemoveTags<SamlProviderArn>) => provider::untag,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| tags(saml(&it.owner), it)), MissesTags;
    CreateVirtualMFADevice(mfa::CreateVirtualMfaDevice) => mfa::create,
        Iam, NoPower, [KnowsSecret], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        NoRemoval, SecondFactor;
    EnableMFADevice(mfa::TwoCodes) => mfa::enable,
        Iam, Administers, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SecondFactor;
    ResyncMFADevice(mfa::TwoCodes) => mfa::resync,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SecondFactor;
    DeactivateMFADevice(mfa::OwnMfaDevice) => mfa::deactivate,
        Iam, Prepares, [Guarded], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| credential(it.user.as_ref(), &MFA_OWNER, &it.serial.0)), Move;
    DeleteVirtualMFADevice(mfa::DeleteVirtualMfaDevice) => mfa::delete,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| entity(device(&it.serial.0))), SecondFactor;
    TagUser(tag::AddTags<UserName>) => tag::add,
        Iam, Edits, [], Changes, SendsValues, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), NoRemoval,
        MoveWith(&TAGS, |it, keys| add_tags(&mut it.tags, keys));
    TagRole(tag::AddTags<RoleName>) => tag::add,
        Iam, Edits, [], Changes, SendsValues, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), NoRemoval,
        MoveWith(&TAGS, |it, keys| add_tags(&mut it.tags, keys));
    TagInstanceProfile(tag::AddTags<InstanceProfileName>) => tag::add,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), NoRemoval, MissesTags;
    TagServerCertificate(tag::AddTags<ServerCertificateName>) => tag::add,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OtherCredential;
    TagMFADevice(tag::AddTags<mfa::SerialNumber>) => mfa::tag,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SecondFactor;
    TagPolicy(tag::AddTags<PolicyArn>) => tag::add_to_policy,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![Policy(&it.owner)]), NoRemoval,
        MoveWith(&TAGS, |it, keys| add_tags(&mut it.tags, keys));
    UntagUser(tag::RemoveTags<UserName>) => tag::remove,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(|it| tags(named(&it.owner), it)), Move;
    UntagRole(tag::RemoveTags<RoleName>) => tag::remove,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(|it| tags(named(&it.owner), it)), Move;
    UntagInstanceProfile(tag::RemoveTags<InstanceProfileName>) => tag::remove,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![name(&it.owner)]), Removes(|it| tags(named(&it.owner), it)), MissesTags;
    UntagServerCertificate(tag::RemoveTags<ServerCertificateName>) => tag::remove,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| tags(named(&it.owner), it)), OtherCredential;
    UntagMFADevice(tag::RemoveTags<mfa::SerialNumber>) => mfa::untag,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| tags(device(&it.owner.0), it)), SecondFactor;
    UntagPolicy(tag::RemoveTags<PolicyArn>) => tag::remove_from_policy,
        Iam, Edits, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| vec![Policy(&it.owner)]), Removes(|it| tags(policy(&it.owner), it)), Move;
    CreateDelegationRequest(Box<delegation::CreateDelegationRequest>) => delegation::create,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    AssociateDelegationRequest(delegation::OneDelegationRequest) => delegation::associate,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    UpdateDelegationRequest(delegation::AnswerDelegationRequest) => delegation::update,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    AcceptDelegationRequest(delegation::OneDelegationRequest) => delegation::accept,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    RejectDelegationRequest(delegation::AnswerDelegationRequest) => delegation::reject,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|it| delegation_decision(&it.id)), ClosesWay;
    SendDelegationToken(delegation::OneDelegationRequest) => delegation::send_token,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    CreateAccountAlias(account::Alias) => account::create_alias,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Unread;
    DeleteAccountAlias(account::Alias) => account::delete_alias,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Unread;
    AssumeRole(WithCode<sts::AssumeRole>) => sts::assume_role_with_code,
        Sts, TakesOver, [], Changes, MayCopy, Final, MfaCode, NoLink, NoPreview, NoRemoval, Move;
    GetSessionToken(WithCode<sts::GetSessionToken>) => sts::session_token_with_code,
        Sts, NoPower, [], Changes, MayCopy, Final, MfaCode, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    Issue(Box<authority::Issue>) => issue::issue,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    RevokeRoleSessions(sts::RevokeRoleSessions) => revocation::revoke_role_sessions,
        Others, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(role_sessions), ClosesWay;
    SetSecurityTokenServicePreferences(account::SetTokenVersion) => account::set_token_version,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Unread;
    EnableOrganizationsRootCredentialsManagement(RootFeatures)
        => root_access::enable_credentials_management,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    DisableOrganizationsRootCredentialsManagement(RootFeatures)
        => root_access::disable_credentials_management,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    EnableOrganizationsRootSessions(RootFeatures) => root_access::enable_sessions,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    DisableOrganizationsRootSessions(RootFeatures) => root_access::disable_sessions,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesAccount;
    CreateGuardRail(scp::CreateScp) => scp::create,
        Organizations("CreatePolicy"), NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        NoPreview, NoRemoval, MissesAccount;
    UpdateGuardRail(scp::UpdateScp) => scp::update,
        Organizations("UpdatePolicy"), Administers, [ChangesScp], Changes, MayCopy, Final, NoSecret,
        NoLink, Preview(|_| Vec::new()), NoRemoval, MissesAccount;
    DeleteGuardRail(scp::OneScp) => scp::delete,
        Organizations("DeletePolicy"), NoPower, [ChangesScp], Revokes, MayCopy, Final, NoSecret,
        NoLink, Preview(|_| Vec::new()), Removes(deleted_scp), MissesAccount;
    AttachGuardRail(scp::ScpEdge) => scp::attach,
        Organizations("AttachPolicy"), Administers, [ChangesScp], Changes, MayCopy, Final, NoSecret,
        NoLink, Preview(|_| Vec::new()), NoRemoval, MissesAccount;
    DetachGuardRail(scp::ScpEdge) => scp::detach,
        Organizations("DetachPolicy"), Administers, [ChangesScp], Revokes, MayCopy, Final, NoSecret,
        NoLink, Preview(|_| Vec::new()), Removes(scp_edge), MissesAccount;
    TagGuardRail(tag::AddTags<String>) => scp::add_tags,
        Organizations("TagResource"), NoPower, [ChangesScp], Changes, MayCopy, Final, NoSecret,
        NoLink, NoPreview, NoRemoval, MissesAccount;
    UntagGuardRail(tag::RemoveTags<String>) => scp::remove_tags,
        Organizations("UntagResource"), NoPower, [ChangesScp], Changes, MayCopy, Final, NoSecret,
        NoLink, NoPreview, Removes(scp_tags), MissesAccount;
    ResolveConflict(resolution::Resolve) => resolution::resolve,
        Others, NoPower, [], Changes, Resolves, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SameAsMoves;
    ResolveConflicts(Box<resolution::cause::ResolveConflicts>) => resolution::cause::resolve,
        Others, NoPower, [], Changes, Resolves, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SameAsMoves;
    ConsoleLogin(console::login::Login) => console::login::login,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    ConsoleLogout(console::session::SignOut) => console::session::sign_out,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        ClosesWay;
    RedeemLoginCode(console::terminal::RedeemLoginCode) => console::terminal::redeem,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    SetRootPassword(console::root::SetRootPassword) => console::root::set_password,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    RegisterPasskey(console::passkey::RegisterPasskey) => console::passkey::register,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SecondFactor;
    ReencryptSecrets(reencrypt::ReencryptSecrets) => reencrypt::execute,
        Others, NoPower, [], Changes, Reencrypts, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        Unread;
    NoteKeyUse(key_use::NoteKeyUse) => key_use::note,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OnlyNodes;
    CreateServiceLinkedRole(linked::CreateServiceLinkedRole) => linked::create,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OnlyServices;
    DeleteServiceLinkedRole(linked::DeleteServiceLinkedRole) => linked::delete,
        Iam, NoPower, [], Revokes, MayCopy, DeletionWithParts, NoSecret, NoLink, NoPreview,
        Removes(|it| linked_role(&it.name)), OnlyServices;
    ImportEntity(Box<crate::import::ImportEntity>) => crate::import::import,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Replaces(|it| imported(&it.entity, it.mode)), Move;
    NoteServiceUses(service_access::NoteServiceUses) => service_access::note,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OnlyNodes;
    EnableOutboundWebIdentityFederation(outbound::EnableOutboundFederation) => outbound::enable,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesIssuer;
    DisableOutboundWebIdentityFederation(outbound::DisableOutboundFederation) => outbound::disable,
        Iam, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(|_| outbound_federation()), MissesIssuer;
    AcquireRole(role_template::AcquireRole) => role_template::acquire,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        MissesTemplate;
    PutAccountProperties(account_property::PutProperties) => account_property::put,
        Iam, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval, Unread;
    PutService(service_catalog::PutService) => service_catalog::put,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        Unread;
    DeleteService(service_catalog::DeleteService) => service_catalog::delete,
        Others, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        Unread;
    CreateGrant(Box<timed::Grant>) => timed::create,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| grant(&it.subject)), NoRemoval,
        MoveWith(&DURATION, |it, keys| duration(it, keys));
    ExtendGrant(Box<timed::Grant>) => timed::extend,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| grant(&it.subject)), NoRemoval, OnlyDuration;
    EndGrant(timed::Subject) => timed::end,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, Preview(grant),
        Removes(ended_grant), Move;
    ExpireGrant(timed::EndedGrant) => timed::expire,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OnlyNodes;
    AcceptFinding(accepted_finding::AcceptFinding) => accepted_finding::accept,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        Unread;
    ReopenFinding(accepted_finding::FindingId) => accepted_finding::reopen,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        Unread;
    Undelete(Box<undelete::Undelete>) => undelete::undelete,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink,
        Preview(|it| it.linked.iter().copied().chain([it.id]).map(Deleted).collect()), NoRemoval,
        SameAsMoves;
    ExpireDeletions(undelete::ExpiredEntries) => retention::expire,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        OnlyNodes;
    CreateSignInLink(console::link::CreateSignInLink) => sign_in_link::create,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Replaces(|it| password(&it.user)), SameAsMoves;
    UseSignInLink(console::link::UseSignInLink) => console::link::set_password,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        UsesCredential;
    UnlockUser(UserName) => console::lockout::unlock,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        RevealsNothing;
    SetMfaRequirement(bool) => console::enrolment::set,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SecondFactor;
    RequestAccess(access_request::RequestAccess) => access_approval::create,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        Unread;
    ApproveAccessRequest(access_request::Decision) => access_approval::approve,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview, NoRemoval,
        SameAsMoves;
    DenyAccessRequest(access_request::Decision) => access_request::deny,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(denied_request), Unread;
    CancelAccessRequest(access_request::Decision) => access_request::cancel,
        Others, NoPower, [], Changes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(cancelled_request), Unread;
    RevokeApiKey(model::UniqueId) => crate::resolution::revoke_api_key,
        Others, NoPower, [], Revokes, MayCopy, Final, NoSecret, NoLink, NoPreview,
        Removes(revoked_api_key), MissesRoom;
}
