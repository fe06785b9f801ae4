//! The search for escalations either builds each command, or this file says why it does not.
//!
//! The test reads the sources, so a new command fails it until it is classified.

use std::collections::BTreeSet;

use identity::COMMANDS;

const MOVES: &[&str] = &[
    include_str!("../../../src/analysis/escalation/grants.rs"),
    include_str!("../../../src/analysis/escalation/labels.rs"),
    include_str!("../../../src/analysis/escalation/names.rs"),
    include_str!("../../../src/analysis/escalation/takeovers.rs"),
];
const BUILDER: &str = include_str!("../../../src/command/build.rs");

/// The commands that the moves build through a helper, each with the text of that use.
const INDIRECT: [(&str, &str); 2] =
    [("CreatePolicyVersion", "new_version("), ("AssumeRole", "Order::Assume")];

/// The commands that add no path to those that the search tries.
const EXEMPT: &[(&str, &str)] = &[
    (
        "It needs the permissions of the single calls that make the same change.",
        "Provision Deprovision ImportEntity ResolveConflict ResolveConflicts Undelete
         CreateSignInLink ApproveAccessRequest",
    ),
    (
        "It only takes a credential or a way in away.",
        "DisableUser RevokeInstance RevokeRoleSessions ConsoleLogout DeleteOpenIDConnectProvider
         RemoveClientIDFromOpenIDConnectProvider RejectDelegationRequest",
    ),
    (
        "It uses or renews a credential that the search counts from its creation.",
        "EnrolInstance ConsoleLogin RedeemLoginCode ChangePassword GetSessionToken Issue
         SetRootPassword UseSignInLink",
    ),
    (
        "The search assumes that each caller has a second factor, or can get one.",
        "CreateVirtualMFADevice EnableMFADevice ResyncMFADevice DeleteVirtualMFADevice
         RegisterPasskey TagMFADevice UntagMFADevice SetMfaRequirement",
    ),
    (
        "It reveals no secret.",
        "UpdateAccessKey UpdateAccountPasswordPolicy DeleteAccountPasswordPolicy UnlockUser",
    ),
    (
        "No IAM call accepts this kind of credential.",
        "UploadSSHPublicKey UpdateSSHPublicKey DeleteSSHPublicKey UploadSigningCertificate
         UpdateSigningCertificate DeleteSigningCertificate UploadServerCertificate
         UpdateServerCertificate DeleteServerCertificate TagServerCertificate
         UntagServerCertificate",
    ),
    ("It changes only the duration of access that exists.", "UpdateRole ExtendGrant"),
    ("Only a node makes this call.", "ExpireDeletions ExpireGrant NoteKeyUse NoteServiceUses"),
    (
        "Only its service can assume such a role, and no call changes its trust policy.",
        "CreateServiceLinkedRole DeleteServiceLinkedRole",
    ),
    (
        "No policy decision reads the value.",
        "UpdateRoleDescription CreateAccountAlias DeleteAccountAlias PutAccountProperties
         SetSecurityTokenServicePreferences ReencryptSecrets PutService DeleteService
         AcceptFinding ReopenFinding RequestAccess DenyAccessRequest CancelAccessRequest",
    ),
];

/// The commands that can be on a real path which the search does not find.
const BEYOND_THE_SEARCH: &[(&str, &str)] = &[
    (
        "The path leads through a second account, and the search reads one.",
        "CreateGuardRail UpdateGuardRail DeleteGuardRail AttachGuardRail DetachGuardRail
         TagGuardRail UntagGuardRail EnableOrganizationsRootSessions
         DisableOrganizationsRootSessions EnableOrganizationsRootCredentialsManagement
         DisableOrganizationsRootCredentialsManagement CreateDelegationRequest
         AssociateDelegationRequest UpdateDelegationRequest AcceptDelegationRequest
         SendDelegationToken",
    ),
    (
        "The path also needs a token of an issuer that a role trusts, or the issuer's address.",
        "CreateOpenIDConnectProvider UpdateOpenIDConnectProvider AddClientIDToOpenIDConnectProvider
         UpdateOpenIDConnectProviderThumbprint TagOpenIDConnectProvider UntagOpenIDConnectProvider
         EnableOutboundWebIdentityFederation DisableOutboundWebIdentityFederation",
    ),
    (
        "It matters only if a policy selects instance profiles or SAML providers by their tags.",
        "TagInstanceProfile UntagInstanceProfile TagSAMLProvider UntagSAMLProvider",
    ),
    (
        "It matters only if it frees the one name, or the last place, for a creation.",
        "DeleteGroup DeleteInstanceProfile DeleteServiceSpecificCredential RevokeApiKey",
    ),
    (
        "It matters only if a user has an inactive API key, and the caller may create none.",
        "UpdateServiceSpecificCredential",
    ),
    ("It matters only if a policy allows its single calls for a template alone.", "AcquireRole"),
];

#[test]
fn the_search_tries_or_exempts_every_command() {
    let moves = MOVES.concat();
    let mut tried = BTreeSet::from_iter(names_after("Command::", &moves));
    for arm in BUILDER.split("Self::").skip(1) {
        if names_after("Change::", &moves).any(|change| change == first_word(arm)) {
            tried.extend(names_after(": ", arm).chain(names_after("Command::", arm)));
        }
    }
    tried.extend(INDIRECT.iter().filter(|it| moves.contains(it.1)).map(|it| it.0));
    let mut rest =
        BTreeSet::from_iter(COMMANDS.iter().map(|row| row.name).filter(|it| !tried.contains(it)));
    for (_reason, actions) in EXEMPT.iter().chain(BEYOND_THE_SEARCH) {
        for action in actions.split_whitespace() {
            assert!(rest.remove(action), "{action} is tried, is exempt twice, or does not exist");
        }
    }
    assert!(rest.is_empty(), "add these to the search, or exempt them with a reason: {rest:?}");
}

/// Returns the commands that have a preview.
pub(super) fn previewed() -> impl Iterator<Item = &'static str> {
    COMMANDS.iter().filter(|row| row.has_preview).map(|row| row.name)
}

fn names_after<'a>(prefix: &'a str, source: &'a str) -> impl Iterator<Item = &'a str> {
    source.split(prefix).skip(1).map(first_word)
}

fn first_word(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric()).next().unwrap()
}
