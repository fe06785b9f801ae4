//! A group's page, with its members.

use serde_json::{Value, json};

use super::{GROUP, NAME_HINT, PATH_HINT, USER, detail, grant, permissions, rename_page};
use crate::{
    Change, Page, Request, Result,
    form::{Control, Form},
};

pub(super) fn pages() -> Vec<Page> {
    vec![
        Page::view("groups/show", show),
        Form::new("Create group", "CreateGroup", "Group created.")
            .lead("You attach policies and add members on the next page.")
            .input("GroupName", "Group name", Control::Text)
            .hint(NAME_HINT)
            .input("Path", "Path", Control::Text)
            .hint(PATH_HINT)
            .at("groups/new"),
        rename_page(GROUP, "NewGroupName"),
        grant::with_duration(
            GROUP.form("Add member", "AddUserToGroup", "User added to the group.").input(
                "UserName",
                "User",
                Control::Pick(USER),
            ),
        )
        .preview(preview_joining)
        .tab("members")
        .at("groups/members/add"),
        remove_member().tab("members").at("groups/members/remove"),
    ]
}

pub(super) fn remove_member() -> Form {
    GROUP
        .form("Remove from group", "RemoveUserFromGroup", "User removed from the group.")
        .about(&["UserName"])
        .destructive("The group's policies stop applying to the user.")
        .load(|request| {
            let [user, group] = names(request);
            let access = request.preview(Change::Membership { user, group, is_member: false });
            Ok(json!({ "lost": permissions::read(request, GROUP), "access": access }))
        })
}

pub(super) fn preview_joining(request: &mut Request<'_>) -> Result<Value> {
    let [user, group] = names(request);
    Ok(json!({ "access": request.preview(Change::Membership { user, group, is_member: true }) }))
}

fn names<'a>(request: &'a Request<'_>) -> [&'a str; 2] {
    [USER, GROUP].map(|kind| request.fields.get(kind.key))
}

fn show(request: &mut Request<'_>) -> Result {
    // On the other tabs, the marker belongs to another list.
    let is_members = request.fields.get("tab") == "members";
    let names: &[&str] = if is_members { &["GroupName", "Marker"] } else { &["GroupName"] };
    let group = request.forward("GetGroup", names)?;
    let page = detail(request, "iam/group.html", &group)?;
    Ok(match request.fields.get("tab") {
        "history" => page,
        "members" => page.with("members", group).with("grants", grant::by_subject(request)),
        _ => page.with("permissions", permissions::of_entity(request, GROUP, &group)),
    })
}
