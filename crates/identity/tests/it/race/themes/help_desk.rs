//! The theme of a help desk, `lim`, whose reset of `ann` races her promotion.

use super::Theme;

pub(super) const HELP_DESK: Theme = Theme {
    name: "help-desk",
    base: &["AttachUserPolicy lim aws/WritHelpDesk", "CreatePolicyVersion P allow:iam:*"],
    openings: &[
        "lim!UpdateLoginProfile ann Paper3clip",
        "lim!UpdateLoginProfile ann Paper3clip",
        "lim!CreateSignInLink ann mfa",
        "lim!CreateSignInLink ann; node!UseSignInLink @link Paper3clip",
        "node!UseSignInLink @link Paper3clip",
        // The author of each demotion may turn out to have been revoked.
        "root!AddUserToGroup admins ann; RemoveUserFromGroup admins ann; lim!CreateSignInLink ann",
        "root!AttachGroupPolicy g A; DetachGroupPolicy g A; lim!UpdateLoginProfile ann Paper3clip",
        "root!UpdateAssumeRolePolicy duty trusts:ann; UpdateAssumeRolePolicy duty trusts:adm; \
         lim!UpdateLoginProfile ann Paper3clip",
    ],
    setup: &[
        "AddUserToGroup g ann",
        "Attach{Owner}Policy {owner} P",
        "UpdateAssumeRolePolicy ops trusts:ann",
        "PutUserPolicy ann far @Allow,sts:AssumeRole,%role/dev",
        "lim!CreateSignInLink ann",
    ],
    calls: &[
        "lim!UpdateLoginProfile ann {secret}",
        "node!UseSignInLink @link {secret}",
        "AddUserToGroup admins ann",
        "GrantMembership admins ann {lasts}",
        "ScimUpdateGroup admins - add:ann",
        "AddUserToGroup h ann",
        "Attach{Owner}Policy {owner} A",
        "Put{Owner}Policy {owner} i allow:iam:*",
        "Put{Owner}Policy {owner} i allow:kubernetes:*",
        "ImportUser ann policy:A",
        "CreatePolicyVersion P allow:* default",
        "SetDefaultPolicyVersion P {version}",
        "UpdateAssumeRolePolicy duty trusts:ann",
        "UpdateAssumeRolePolicy duty trust:*",
        "UpdateAssumeRolePolicy duty trust:arn:aws:iam::123456789012:role/ops",
        "CreateRole dev trust:123456789012; AttachRolePolicy dev A",
        "CreateRole dev trusts:ann; AttachRolePolicy dev A",
        "RemoveUserFromGroup g ann",
        "ScimDeleteGroup g",
        "TagUser ann site={value}",
        "PutUserPolicy bob j allow:*",
    ],
};
