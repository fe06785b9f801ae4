//! The theme of entities that are deleted and brought back.

use super::Theme;

pub(super) const DELETIONS: Theme = Theme {
    name: "deletions",
    base: &["PutGroupPolicy g i allow:s3:*", "AddUserToGroup g bob", "AttachRolePolicy ops P"],
    openings: &[
        "ScimDeleteUser bob; Undelete user/bob; EnableUser bob",
        "ScimDeleteUser bob; Undelete user/bob; Undelete user/bob; EnableUser bob",
        "ScimDeleteGroup g; Undelete group/g; Undelete group/g",
        "DetachRolePolicy ops P; DeleteRole ops; Undelete role/ops",
        "DetachRolePolicy ops P; DeletePolicy P; Undelete policy/P; Undelete policy/P",
        "AttachUserPolicy bob P; root!ScimDeleteUser bob; root!Undelete user/bob",
        "Undelete group/h; Undelete group/h",
    ],
    setup: &[
        "PutUserPolicy bob i {doc}",
        "AttachUserPolicy bob D",
        "TagUser bob team=x",
        "PutGroupPolicy h i {doc}",
        "AddUserToGroup h {user}",
        "ScimDeleteGroup h",
    ],
    calls: &[
        "Undelete user/bob; EnableUser bob",
        "Undelete group/{group}",
        "Undelete group/g group/h user/bob role/ops policy/P",
        "RemoveUserFromGroup {group} {user}",
        "RemoveUserFromGroup g bob",
        "ScimUpdateGroup {group} - only:ann",
        "DeleteGroupPolicy {group} i",
        "DeleteUserPolicy bob i",
        "DetachRolePolicy ops P",
        "UntagUser bob team",
        "PutUserPolicy bob j deny:s3:*",
        "CreatePolicyVersion P {doc} default",
        "UpdateAssumeRolePolicy ops trusts:ann",
        "DisableUser bob",
        "PutGroupPolicy {group} j deny:s3:Get*",
        "AddUserToGroup {group} {user}",
        "ScimDeleteUser bob",
        "ScimDeleteGroup {group}",
    ],
};
