//! A user's page, with its group memberships and console password.

use super::{GROUP, USER, add_user, detail, group, permissions, rename_page};
use crate::{
    Page, Request, Result, credentials,
    form::{Control, Form},
    request::{card, optional},
};

pub(super) fn pages() -> Vec<Page> {
    vec![
        Page::view("users/show", show),
        Page::interactive("users/new", add_user::respond),
        rename_page(USER, "NewUserName"),
        USER.form("Add to group", "AddUserToGroup", "User added to the group.")
            .input("GroupName", "Group", Control::Pick(GROUP))
            .tab("groups")
            .at("users/groups/add"),
        group::remove_member().tab("groups").at("users/groups/remove"),
        password("Enable console access", "CreateLoginProfile").at("users/password/new"),
        password("Reset password", "UpdateLoginProfile").at("users/password/reset"),
        USER.form("Disable console access", "DeleteLoginProfile", "Console access disabled.")
            .destructive("The user's password and console sessions end. Access keys keep working.")
            .tab("credentials")
            .at("users/password/delete"),
    ]
}

fn show(request: &mut Request<'_>) -> Result {
    let user = &[USER.subject(request)];
    let page = detail("iam/user.html", USER, &request.iam("GetUser", user)?);
    Ok(match request.fields.get("tab") {
        "tags" => page,
        "credentials" => page
            .with("login", card(optional(request.iam("GetLoginProfile", user))))
            .with("credentials", credentials::read(request, user)),
        _ => page
            .with("groups", card(request.iam("ListGroupsForUser", user)))
            .with("permissions", permissions::read(request, USER)),
    })
}

fn password(title: &str, action: &str) -> Form {
    USER.form(title, action, "Password saved.")
        .input("Password", "Password", Control::Password)
        .input("PasswordResetRequired", "Require password reset", Control::Checkbox)
        .hint("The user needs permission for iam:ChangePassword.")
        .tab("credentials")
}
