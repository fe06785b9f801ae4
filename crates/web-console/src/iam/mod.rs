//! The pages of IAM entities. This file has the parts that all entity types share.

mod account;
mod add_user;
mod delete;
mod group;
mod instance;
mod permissions;
pub(crate) mod policy;
mod provider;
mod role;
mod user;

use serde_json::{Value, json};

use crate::{
    Call, Page, Request, Response, Result,
    form::{Control, Form},
    request::items,
};

/// The rows on one page of a list.
pub(crate) const PAGE_ROWS: usize = 50;

const NAME_HINT: &str = "Letters, digits and + = , . @ _ -";
const PATH_HINT: &str = "Optional. Starts and ends with a slash, such as /engineering/.";

/// An entity type, as IAM's actions and the console's paths name it.
#[derive(PartialEq, Eq)]
pub(crate) struct Kind {
    pub(crate) noun: &'static str,
    word: &'static str,
    plural: &'static str,
    /// The parameter that identifies one entity.
    pub(crate) key: &'static str,
}

const USER: &Kind = &Kind { noun: "user", word: "User", plural: "Users", key: "UserName" };
const GROUP: &Kind = &Kind { noun: "group", word: "Group", plural: "Groups", key: "GroupName" };
const ROLE: &Kind = &Kind { noun: "role", word: "Role", plural: "Roles", key: "RoleName" };
const POLICY: &Kind =
    &Kind { noun: "policy", word: "Policy", plural: "Policies", key: "PolicyArn" };
const KINDS: [&Kind; 4] = [USER, GROUP, ROLE, POLICY];
/// The entity types that have policies.
pub(crate) const OWNERS: [&Kind; 3] = [USER, GROUP, ROLE];

impl Kind {
    /// Returns the entity type of the request's section.
    pub(crate) fn find(request: &Request<'_>) -> Option<&'static Self> {
        KINDS.into_iter().find(|kind| kind.plural.eq_ignore_ascii_case(request.section()))
    }

    /// Completes an action name: `Attach*Policy` becomes `AttachUserPolicy`.
    pub(crate) fn action(&self, pattern: &str) -> String {
        pattern.replace('*', self.word)
    }

    /// Returns the parameter that names the request's entity.
    pub(crate) fn subject<'a>(&self, request: &'a Request<'_>) -> (&'static str, &'a str) {
        (self.key, request.fields.get(self.key))
    }

    fn of(request: &Request<'_>) -> &'static Self {
        Self::find(request).expect("the page table registers this handler under an entity type")
    }

    fn path(&self, page: &str) -> String {
        self.plural.to_lowercase() + page
    }

    /// Returns a form about one entity.
    fn form(&self, title: &str, action: &str, notice: &str) -> Form {
        Form::new(title, &self.action(action), notice).about(&[self.key])
    }

    fn to_json(&self) -> Value {
        let Self { noun, word, plural, key } = self;
        json!({ "noun": noun, "word": word, "plural": plural, "key": key })
    }
}

pub(crate) fn pages() -> Vec<Page> {
    let own = [
        user::pages,
        group::pages,
        role::pages,
        instance::pages,
        policy::pages,
        provider::pages,
        account::pages,
    ];
    let mut pages: Vec<_> = own.into_iter().flat_map(|pages| pages()).collect();
    pages.extend(KINDS.map(|kind| Page::view(&kind.path(""), list)));
    pages.extend(KINDS.map(delete::page));
    pages.extend(OWNERS.into_iter().flat_map(permissions::policy_pages));
    pages.extend([USER, ROLE].into_iter().flat_map(permissions::boundary_pages));
    pages.extend([USER, ROLE, POLICY].into_iter().flat_map(tag_pages));
    pages
}

/// Reads one page of the entities whose name contains `text`.
pub(crate) fn listing(request: &Request<'_>, kind: &Kind, text: &str) -> Result<Value> {
    let (action, rows) = (&format!("List{}", kind.plural), PAGE_ROWS.to_string());
    let mut parameters = request.parameters(&["Marker", "Scope"]);
    parameters.push(("MaxItems", &rows));
    let reply = match text.trim() {
        "" => request.iam(action, &parameters)?,
        text => request.backend.call(Call::Search { action, parameters: &parameters, text })?,
    };
    Ok(json!({ "kind": kind.to_json(), "rows": reply[kind.plural], "marker": reply["Marker"] }))
}

fn list(request: &mut Request<'_>) -> Result {
    let mut page = listing(request, Kind::of(request), request.fields.get("q"))?;
    if Kind::of(request) == USER {
        page["disabled"] = user::disabled(request, items(&page["rows"]))?;
    }
    Ok(Response::page("iam/list.html", page))
}

/// Starts an entity's page from the reply to its `Get` action.
fn detail(template: &'static str, kind: &Kind, reply: &Value) -> Response {
    Response::page(template, json!({ "kind": kind.to_json(), "entity": reply[kind.word] }))
}

fn tag_pages(kind: &Kind) -> [Page; 2] {
    [
        kind.form("Add tag", "Tag*", "Tag saved.")
            .input("Tags.member.1.Key", "Key", Control::Clearable)
            .hint("A tag with the same key is replaced.")
            .input("Tags.member.1.Value", "Value", Control::Clearable)
            .tab("tags")
            .at(&kind.path("/tag")),
        kind.form("Remove tag", "Untag*", "Tag removed.")
            .about(&["TagKeys.member.1"])
            .destructive("Policy conditions that test this tag may give another result.")
            .tab("tags")
            .at(&kind.path("/untag")),
    ]
}

fn rename_page(kind: &Kind, new_name: &'static str) -> Page {
    kind.form(&format!("Rename {}", kind.noun), "Update*", "Name and path saved.")
        .lead("The ARN changes. Policies that name the old ARN as a resource stop matching.")
        .input(new_name, "Name", Control::Clearable)
        .hint(NAME_HINT)
        .input("NewPath", "Path", Control::Text)
        .load(|request| {
            let kind = Kind::of(request);
            let entity = &request.iam(&kind.action("Get*"), &[kind.subject(request)])?[kind.word];
            request.prefill(&kind.action("New*Name"), entity[kind.key].clone());
            request.prefill("NewPath", entity["Path"].clone());
            Ok(Value::Null)
        })
        .submit(|form, request| {
            form.call(request)?;
            let kind = Kind::of(request);
            let name = request.fields.get(&kind.action("New*Name")).to_owned();
            request.fields.set(kind.key, &name);
            Ok(form.done(request))
        })
        .at(&kind.path("/edit"))
}
