//! The theme of access requests. `ann` asks for the group `g`.

use super::Theme;

pub(super) const REQUESTS: Theme = Theme {
    name: "requests",
    base: &["AttachUserPolicy ann aws/WritSelfService", "PutGroupPolicy g i allow:s3:*"],
    openings: &[
        "ann!RequestAccess g 5000; ApproveAccessRequest @request",
        "ann!RequestAccess g 500; ApproveAccessRequest @request",
        "ann!RequestAccess g 5000",
    ],
    setup: &["ann!RequestAccess g 5000", "ann!RequestAccess {group} 500"],
    calls: &[
        "ann!RequestAccess g {lasts}",
        "ApproveAccessRequest @request",
        "sub!ApproveAccessRequest @request",
        "ApproveAccessRequest @request {lasts}",
        "DenyAccessRequest @request",
        "ann!CancelAccessRequest @request",
        "DenyAccessRequest #request",
        "ann!CancelAccessRequest #request",
        "DenyAccessRequest @request; ann!RequestAccess g 5000; root!ApproveAccessRequest @request",
        "RemoveUserFromGroup g ann",
        "EndMembership g ann",
        "AddUserToGroup g ann",
        "GrantMembership g ann {lasts}",
        "ScimUpdateGroup g - only:bob",
        "DisableUser ann; EnableUser ann",
        "UpdateAccessKey ann key1 Inactive",
        "DetachUserPolicy ann aws/WritSelfService",
        "UpdateUser ann eve; UpdateUser bob ann",
        "UpdateGroup g k; UpdateGroup admins g",
        "ScimDeleteGroup g",
    ],
};
