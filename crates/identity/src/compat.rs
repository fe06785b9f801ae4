//! Paths that release 0.1.0 exported. They stay for programs that use them; Writ itself uses the
//! current paths.

#[doc(hidden)]
pub use crate::{
    authz::{authorization_message, simulate},
    credentials::{
        access_key, login_profile, mfa_device, password_policy, server_certificate,
        service_credential, signing_certificate, ssh_public_key,
    },
    iam::{
        account, account_property, attachment, boundary, group, inline, instance_profile,
        oidc_provider, policy, provider, role, role_template, saml_provider, service_linked_role,
        tag, user,
    },
    merge::conflict,
    organizations::{organization, root_access, scp as guard_rail},
    reports::{
        credential_report, key_use, last_accessed, organization_access, service_access,
        user_identity,
    },
    sts::{
        delegation, federated_user, federation, outbound_federation, root_session, saml_assertion,
        session_tags, web_identity,
    },
};

#[doc(hidden)]
pub use crate::{
    ClaimScope as Whose, EntityType as Noun, PolicySetInterner as Alike, UnstableSnapshot as Kept,
    UnstableSnapshotError as KeptError,
};
