//! Plans that concentrate on one feature.
//!
//! A wrong allow needs three or four particular calls. A plan that draws from all calls rarely has
//! them, so each theme draws from a short list, and has one author whose permission is revoked.

mod deletions;
mod help_desk;
mod links;
mod permissions;
mod requests;
mod sign_ins;
mod subjects;

use super::plan::{Focus, Plan, Rng, Step};

/// A source of plans.
pub(super) struct Theme {
    pub(super) name: &'static str,
    /// These calls precede every plan.
    base: &'static [&'static str],
    /// The first step is one of these sequences.
    openings: &'static [&'static str],
    /// Each of these calls precedes half of the plans.
    setup: &'static [&'static str],
    /// Sequences of calls at one node.
    calls: &'static [&'static str],
}

pub(super) const THEMES: [Theme; 18] = [
    DIRECTORY,
    IMPORT,
    CREDENTIALS,
    NAMES,
    PROVIDERS,
    SESSIONS,
    FEDERATION,
    CONSOLE,
    GRANTS,
    GRANTED_SESSIONS,
    subjects::SUBJECTS,
    permissions::PERMISSIONS,
    deletions::DELETIONS,
    links::LINKS,
    help_desk::HELP_DESK,
    requests::REQUESTS,
    sign_ins::ENROLMENTS,
    sign_ins::LOCKOUTS,
];

/// The authors of calls, each with the calls that can take its permission.
const AUTHORS: &[(&str, &[&str])] = &[
    (
        "adm",
        &[
            "UpdateAccessKey adm key2 Inactive",
            "DeleteUserPolicy adm admin",
            "DisableUser adm",
            "DisableUser adm; EnableUser adm",
            "HoldUser adm",
        ],
    ),
    (
        "api",
        &[
            "UpdateServiceSpecificCredential adm key15 Inactive",
            "ResetServiceSpecificCredential adm key15",
            "DeleteServiceSpecificCredential adm key15",
            "ScimUpdateUser adm - inactive",
            "ScimDeleteUser adm",
        ],
    ),
    (
        "sub",
        &[
            "ScimUpdateGroup admins - remove:sub",
            "ScimDeleteGroup admins",
            "ImportUser sub",
            "ImportGroup admins",
            "ImportPolicy A doc:allow:iam:Get*",
        ],
    ),
    (
        "lim",
        &[
            "UntagUser {user} team",
            "TagUser {user} team={value}",
            "UpdateUser {user} {user} /vault/",
            "UpdateGroup {group} {group} /vault/",
            "ImportUser {user}",
        ],
    ),
];

/// Gives `lim` something to manage.
const LIMITED_SETUP: &[&str] = &[
    "TagUser {user} team=x",
    "UpdateGroup {group} {group} /team/",
    "PutUserPolicy lim read allow:iam:Get*",
];

const DIRECTORY: Theme = Theme {
    name: "directory",
    base: &[],
    openings: &[],
    setup: &[
        "PutGroupPolicy {group} i {doc}",
        "PutGroupPolicy {group2} j allow:s3:*",
        "PutUserPolicy {user} i allow:*",
        "ScimUpdateGroup {group} - add:{user}",
        "{switch}",
    ],
    calls: &[
        "ScimCreateUser {user} {active}",
        "ScimCreateUser {user} {active}; ScimUpdateGroup {group} - add:{user}",
        "ScimUpdateUser {user} - {active}",
        "ScimUpdateUser {user} {user2} {active}",
        "{switch}",
        "{switch}",
        "ScimDeleteUser {user}",
        "ScimDeleteUser {user}; ScimCreateUser {user} active; AttachUserPolicy {user} P",
        "ScimCreateGroup {group} add:{user}; PutGroupPolicy {group} i {doc}",
        "ScimUpdateGroup {group} - add:{user}",
        "ScimUpdateGroup {group} - remove:{user}",
        "ScimUpdateGroup {group} - add:{user} remove:{user2}",
        "ScimUpdateGroup {group} {group2} add:{user}",
        "ScimUpdateGroup {group} {group2} remove:{user}",
        "ScimUpdateGroup {group} - only:{user}",
        "ScimUpdateGroup {group} - only:{user2}",
        "ScimDeleteGroup {group}",
        "AddUserToGroup {group} {user}",
        "PutGroupPolicy {group} i {doc}",
        "CreateAccessKey {user}",
        "DeleteUser {user}",
        "ScimUpdateUser #{user} - inactive",
        "ScimDeleteUser #{user}",
    ],
};

const IMPORT: Theme = Theme {
    name: "import",
    base: &[],
    openings: &[],
    setup: &[
        "PutGroupPolicy {group} i {doc}",
        "Put{Owner}Policy {owner} {inline} {doc}",
        "Attach{Owner}Policy {owner} {policy}",
        "AddUserToGroup {group} {user}",
        "PutUserPermissionsBoundary {user} {policy}",
        "DisableUser {user}",
    ],
    calls: &[
        "ImportUser {user}",
        "GrantMembership {group} {user} 5000",
        "ImportUser {user} {part}",
        "ImportUser {user} {part} group:{group}",
        "ImportUser {user} {part} limit:{own} team={value}",
        "ImportUser {user} {part} disabled",
        "HoldUser {user}; ImportUser {user} {part} team=x",
        "ImportNewUser {user} {part} group:{group}",
        "ImportGroup {group} {part}",
        "ImportNewGroup {group} {part}; AddUserToGroup {group} {user}",
        "ImportRole {role} trusts:{user} {part} secs:3600",
        "HoldRole {role}; ImportRole {role} trusts:{user} {part} secs:7200",
        "ImportNewRole {role} trusts:{user} {part}",
        "ImportPolicy {own} doc:{doc}",
        "ImportNewPolicy {own} doc:{doc}; AttachUserPolicy {user} {own}",
        "ImportInstanceProfile box role:{role}",
        "ImportInstanceProfile box team={value}",
        "boss!ImportAwsPolicy AdministratorAccess doc:{doc}",
        "Attach{Owner}Policy {owner} {policy}",
        "Detach{Owner}Policy {owner} {policy}",
        "Put{Owner}Policy {owner} {inline} {doc}",
        "AddUserToGroup {group} {user}",
        "TagUser {user} team={value}",
        "DeleteUserPermissionsBoundary {user}",
        "CreatePolicyVersion {own} {doc}",
        "SetDefaultPolicyVersion {own} v2",
        "AddRoleToInstanceProfile box {role}",
        "UpdateRole {role} 7200",
        "EnableUser {user}",
        "DisableUser {user}",
        "RemoveUserFromGroup {group} {user}",
        "DeleteGroup {group}",
        "DeletePolicy {own}",
    ],
};

const CREDENTIALS: Theme = Theme {
    name: "credentials",
    base: &[],
    openings: &[],
    setup: &[
        "AddUserToGroup admins {user}",
        "PutUserPolicy {user} admin allow:iam:*",
        "UpdateServiceSpecificCredential adm key15 {status}",
    ],
    calls: &[
        "CreateServiceSpecificCredential {user} writ",
        "CreateServiceSpecificCredential {user} writ-operations",
        "CreateServiceSpecificCredential adm writ; new!PutUserPolicy {user} i allow:s3:*",
        "ResetServiceSpecificCredential adm key15",
        "ResetServiceSpecificCredential adm key15; new!AttachUserPolicy {user} P",
        "UpdateServiceSpecificCredential adm key15 {status}",
        "DeleteServiceSpecificCredential adm key15",
        "CreateAccessKey {user}",
        "new!CreateServiceSpecificCredential {user2} writ",
        "old!CreateAccessKey {user2}",
        "RevokeApiKey #key",
        "DeleteAccessKey {user} #key",
        "new!PutUserPolicy {user2} i allow:s3:*",
        "AddUserToGroup admins {user}",
        "{switch}",
        "UploadSSHPublicKey {user} ssh-2.pub",
        "DeleteSSHPublicKey ann key4; UploadSSHPublicKey ann ssh-1.pub",
        "DeleteSSHPublicKey ann key4; root!UploadSSHPublicKey ann ssh-1.pub",
        "UploadSigningCertificate {user} certificate-2.pem",
        "DeleteSigningCertificate ann key5; root!UploadSigningCertificate {user} certificate-1.pem",
        "ScimDeleteUser ann; root!UploadSigningCertificate bob certificate-1.pem",
    ],
};

const NAMES: Theme = Theme {
    name: "names",
    base: &[],
    openings: &[],
    setup: &[
        "CreateUser eve",
        "PutUserPolicy ann j named:{user}",
        "PutUserPolicy eve j named:{user}",
        "PutGroupPolicy {group} i allow:s3:*",
    ],
    calls: &[
        "DeleteUser {user}",
        "DeleteUser {user}; root!CreateUser {user}; root!AttachUserPolicy {user} P",
        "DeleteUser {user}; root!UpdateUser {user2} {user}",
        "UpdateUser {user} {user2}",
        "UpdateUser {user2} {user}",
        "UpdateUser ann eve",
        "DeleteAccessKey eve key1",
        "TagUser {user} team={value}",
        "UpdateUser {user} {user} /team/",
        "CreateUser {user}; PutUserPolicy {user} i allow:s3:*",
        "UpdateGroup {group} {group2}",
        "DeleteGroup {group}",
        "CreateGroup {group}; PutGroupPolicy {group} i allow:*; AddUserToGroup {group} {user}",
        "DeleteRole {role}",
        "CreateRole {role} trusts:{user}",
        "UpdateAssumeRolePolicy {role} trusts:{user}",
        "DeletePolicy {own}",
        "CreatePolicy {own} allow:*; AttachUserPolicy {user} {own}",
        "Attach{Owner}Policy {owner} {policy}",
        "PutUserPermissionsBoundary {user} {own}",
        "DeleteUserPermissionsBoundary {user}; root!DeletePolicy {own}",
        "AddRoleToInstanceProfile box {role}",
        "RemoveRoleFromInstanceProfile box {role}; root!DeleteRole {role}",
    ],
};

/// The tags of identity providers and MFA devices decide which of them `lim` may change.
const PROVIDERS: Theme = Theme {
    name: "providers",
    base: &[],
    // The last call of each needs the calls before it, so other plans rarely get it accepted.
    openings: &[
        "DeleteOpenIDConnectProvider idp; CreateOpenIDConnectProvider idp web thumb:1",
        "DeleteSAMLProvider idp; CreateSAMLProvider idp metadata-1.xml",
        "DeleteInstanceProfile box; CreateInstanceProfile box",
        "EnableMFADevice ann phone key9@0 key9@1; ResyncMFADevice ann phone key9@3 key9@4",
        "CreateServiceLinkedRole backup; DeleteServiceLinkedRole AWSServiceRoleForBackup",
        "Attach{Owner}Policy {owner} P; Detach{Owner}Policy {owner} P",
        "Put{Owner}Policy {owner} i {doc}; Delete{Owner}Policy {owner} i",
        "PutRolePermissionsBoundary ops P; DeleteRolePermissionsBoundary ops",
        "CreatePolicyVersion P {doc}; DeletePolicyVersion P v2",
    ],
    setup: &[
        "TagOpenIDConnectProvider idp team=x",
        "TagSAMLProvider idp team=x",
        "TagMFADevice phone team=x",
        "RemoveClientIDFromOpenIDConnectProvider idp web",
        "UpdateSAMLProvider idp metadata-2.xml",
    ],
    calls: &[
        "UntagOpenIDConnectProvider idp team",
        "UntagSAMLProvider idp team",
        "UntagMFADevice phone team",
        "lim!AddClientIDToOpenIDConnectProvider idp web",
        "lim!UpdateSAMLProvider idp metadata-1.xml",
        "lim!DeleteVirtualMFADevice phone",
        "DeleteVirtualMFADevice phone; CreateVirtualMFADevice phone",
        "EnableMFADevice {user} phone {codes:9}",
    ],
};

const ROLE_SESSIONS: &[&str] = &[
    "UpdateAssumeRolePolicy ops trust:123456789012",
    "PutRolePolicy ops all allow:*",
    "PutRolePolicy duty far allow:sts:*",
    "PutRolePolicy web far allow:sts:*",
    "PutUserPolicy fac far allow:sts:*",
];

const SESSIONS: Theme = Theme {
    name: "sessions",
    base: ROLE_SESSIONS,
    openings: &[
        "adm!AssumeRole duty",
        "adm!AssumeRole duty; new!AssumeRole ops",
        "adm!AssumeRole ops 900 arns:A",
        "UpdateRole duty 7200; adm!AssumeRole duty 7200",
        "CreateAccessKey bob; PutUserPolicy bob i allow:*; new!AssumeRole ops",
        "PutUserPolicy ann i allow:sts:*; ann!AssumeRole ops",
        "UpdateAssumeRolePolicy duty trusts:sub; sub!AssumeRole duty",
        "adm!GetSessionToken 0; new!AssumeRole duty",
        "adm!GetFederationToken guest allow:*",
        "adm!AssumeRole duty; new!GetScopedCredentials allow:*",
        "EnableMFADevice ann phone key9@1 key9@2; ann!GetSessionTokenWith phone key9@3",
        "fac!AssumeRoleWith fob key8@0 ops",
        "adm!IssueToken iam:CreateUser",
        "adm!AssumeRole duty; new!IssueToken iam:CreateUser",
        "chief!AssumeRoot 123456789012 IAMAuditRootUserCredentials",
    ],
    setup: &[],
    calls: &[
        "new!PutUserPolicy bob j allow:s3:*",
        "new!CreateAccessKey ann",
        "old!AttachUserPolicy ann P",
        "new!AssumeRole ops",
        "adm!AssumeRole duty",
        "RevokeRoleSessions duty",
        "RevokeRoleSessions ops",
        "UpdateAssumeRolePolicy duty trusts:ann",
        "UpdateAssumeRolePolicy ops trusts:adm",
        "UpdateRole duty 3600",
        "DeleteUserPolicy adm far",
        "DeleteRolePolicy duty far",
        "TagRole ops team={value}",
        "DisableUser {user}; EnableUser {user}",
        "ScimUpdateUser adm - inactive; ScimUpdateUser adm - active",
        "DeactivateMFADevice fac fob",
        "boss!DisableOrganizationsRootCredentialsManagement -",
        "boss!DeleteUserPolicy chief all",
    ],
};

const FEDERATION: Theme = Theme {
    name: "federation",
    base: ROLE_SESSIONS,
    openings: &[
        "node!AssumeRoleWithWebIdentity web",
        "node!AssumeRoleWithSAML web",
        "node!AssumeRoleWithWebIdentity web; new!AssumeRole ops",
        "node!AssumeRoleWithSAML web; new!AssumeRole ops",
        "UpdateAssumeRolePolicy ops federates:idp; node!AssumeRoleWithWebIdentity ops",
        "UpdateAssumeRolePolicy ops federates:idp; node!AssumeRoleWithSAML ops",
    ],
    setup: &[],
    calls: &[
        "new!PutUserPolicy bob j allow:s3:*",
        "old!CreateAccessKey ann",
        "new!AssumeRole ops",
        "node!AssumeRoleWithWebIdentity web",
        "node!AssumeRoleWithSAML web",
        "RevokeRoleSessions web",
        "RevokeRoleSessions web s",
        "UpdateAssumeRolePolicy web trusts:adm",
        "DeleteRolePolicy web far",
        "{provider}",
        "{provider}",
        "{provider}",
        "{provider}",
    ],
};

/// Only a terminal assumes a role here. A browser's role session never leaves its cookie, which
/// ends with the sign-in.
const CONSOLE: Theme = Theme {
    name: "console",
    base: &["PutUserPolicy ann admin allow:*", "UpdateAssumeRolePolicy duty trusts:ann"],
    openings: &[
        "node!SignInUser ann Correct1horse",
        "UpdateLoginProfile ann Paper3clip; node!SignInUser ann Paper3clip",
        "tab0!TerminalLogin -",
        "tab0!TerminalLogin -; new!AssumeRole duty",
        "tab1!RegisterPasskey key",
        "EnableMFADevice ann phone key9@1 key9@2",
        "node!SetRootPassword Paper3clip",
    ],
    setup: &[],
    calls: &[
        "new!PutUserPolicy bob j allow:s3:*",
        "old!CreateAccessKey bob",
        "node!SignInUser ann Correct1horse",
        "tab0!ConsoleLogout here",
        "tab1!ConsoleLogout everywhere",
        "new!ConsoleLogout here",
        "new!ConsoleLogout everywhere",
        "tab0!ChangePassword Correct1horse Paper3clip",
        "UpdateLoginProfile ann Correct1horse",
        "UpdateLoginProfile ann - reset",
        "DeleteLoginProfile ann",
        "DisableUser ann; EnableUser ann",
        "tab1!RegisterPasskey key",
        "new!RegisterPasskey key",
        "EnableMFADevice ann phone key9@1 key9@2",
        "DeactivateMFADevice ann phone; node!SignInUser ann Correct1horse",
        "boss!DisableUser chief",
    ],
};

/// A grant of 2 seconds ends during the history.
const GRANTS: Theme = Theme {
    name: "grants",
    base: &["PutGroupPolicy g i allow:s3:*", "PutGroupPolicy h i deny:s3:Put*"],
    openings: &[],
    setup: &[
        "GrantMembership {group} {user} {lasts}",
        "Grant{Owner}Attachment {owner} {policy} {lasts}",
        "AddUserToGroup {group2} {user}",
        "AttachUserPolicy {user} P",
    ],
    calls: &[
        "GrantMembership {group} {user} {lasts}",
        "GrantMembership {group} {user} {lasts}",
        "ExtendMembership {group} {user} {lasts}",
        "GrantMembership {group} {user} {lasts}; root!AddUserToGroup {group} {user}",
        "GrantMembership {group} {user} 500; root!ExtendMembership {group} {user} 5000",
        "EndMembership {group} {user}",
        "node!ExpireMembership {group} {user}",
        "Grant{Owner}Attachment {owner} {policy} {lasts}",
        "Extend{Owner}Attachment {owner} {policy} {lasts}",
        "End{Owner}Attachment {owner} {policy}",
        "node!Expire{Owner}Attachment {owner} {policy}",
        "AddUserToGroup {group} {user}",
        "RemoveUserFromGroup {group} {user}",
        "Attach{Owner}Policy {owner} {policy}",
        "Detach{Owner}Policy {owner} {policy}",
        "ScimUpdateGroup {group} - add:{user}",
        "ScimUpdateGroup {group} - only:{user}",
        "ScimUpdateGroup {group} - only:{user2}",
        "ImportUser {user} group:{group} {part}",
        "ImportUser {user} granted:{group}",
        "ImportUser {user} team={value}",
        "DeleteGroupPolicy {group} i; DeleteGroup {group}",
        "DeletePolicy {own}",
        "DeleteUser {user}",
    ],
};

/// `ann` gets sessions and tokens through the group `g`, or through a policy of her own.
const GRANTED_SESSIONS: Theme = Theme {
    name: "granted-sessions",
    base: &[
        "UpdateAssumeRolePolicy ops trust:123456789012",
        "PutRolePolicy ops all allow:*",
        "PutGroupPolicy g i allow:*",
    ],
    openings: &["GrantMembership g ann {lasts}; ann!AssumeRole ops", "ann!AssumeRole ops"],
    setup: &["PutUserPolicy ann i allow:*", "GrantMembership g ann {lasts}"],
    calls: &[
        "ann!AssumeRole ops",
        "ann!GetFederationToken guest allow:*",
        "ann!IssueToken iam:CreateUser",
        "new!AssumeRole ops",
        "new!PutUserPolicy bob j allow:s3:*",
        "ann!AttachUserPolicy bob P",
        "new!CreateAccessKey bob",
        "ann!CreateAccessKey bob",
        "GrantMembership g ann {lasts}",
        "DeleteUserPolicy ann i; GrantMembership g ann {lasts}",
        "ExtendMembership g ann 5000",
        "EndMembership g ann",
        "node!ExpireMembership g ann",
        "AddUserToGroup g ann",
        "TagUser ann team={value}",
    ],
};

/// The calls that disable or enable a user.
const SWITCHES: &[&str] = &[
    "DisableUser {user}",
    "EnableUser {user}",
    "ScimUpdateUser {user} - active",
    "ScimUpdateUser {user} - inactive",
];

impl Theme {
    /// Returns the plan of a seed.
    pub(super) fn plan(&self, seed: u64) -> Plan {
        let mut rng = Rng(seed);
        let (focus, rng) = (Focus::some(&mut rng), &mut rng);
        let (author, revocations) = AUTHORS[rng.below(AUTHORS.len() as u64) as usize];
        let mut plan = Plan::default();
        plan.setup.extend(self.base.iter().map(|call| (*call).to_owned()));
        for call in self.setup {
            if rng.below(2) == 0 {
                plan.setup.push(fill(&focus, rng, call));
            }
        }
        if author == "lim" {
            plan.setup.extend(LIMITED_SETUP.iter().map(|call| fill(&focus, rng, call)));
        }
        // A few calls recur, so that they race with themselves and with each other.
        let favourites = [(); 3].map(|()| rng.of(self.calls));
        // Each order of the removals leaves another bin, so the search can merge few of them.
        // A link or a request likewise stores its place in the order.
        let is_short = ["deletions", "links", "help-desk", "requests"].contains(&self.name);
        let spread = if is_short { 4 } else { 12 };
        for turn in 0..4 + rng.below(spread) {
            let node = rng.below(3) as usize;
            let (by, calls) = match rng.below(12) {
                _ if turn == 0 && !self.openings.is_empty() => {
                    (rng.of(&["", author, author]), rng.of(self.openings).to_owned())
                }
                0 | 1 => {
                    plan.steps.push(Step::Pull(node, (node + 1 + rng.below(2) as usize) % 3));
                    continue;
                }
                2 | 3 => ("", rng.of(revocations).to_owned()),
                4 => (rng.of(&["", author]), focus.operation(rng)),
                5..8 => (rng.of(&["", author]), rng.of(self.calls).to_owned()),
                _ => (rng.of(&["", author]), rng.of(&favourites).to_owned()),
            };
            for call in fill(&focus, rng, &calls).split("; ") {
                let is_signed = by.is_empty() || call.contains('!');
                let call = if is_signed { call.to_owned() } else { format!("{by}!{call}") };
                plan.steps.push(Step::Call(node, call));
            }
        }
        plan
    }
}

fn fill(focus: &Focus, rng: &mut Rng, call: &str) -> String {
    let call = call
        .replace("{switch}", rng.of(SWITCHES))
        .replace(
            "{lasts}",
            if call.contains("{lasts}") { rng.of(&["2", "500", "5000"]) } else { "" },
        )
        .replace("{active}", rng.of(&["active", "active", "inactive"]))
        .replace("{part}", rng.of(&["policy:{policy}", "doc:{doc}"]));
    focus.fill(rng, &call)
}
