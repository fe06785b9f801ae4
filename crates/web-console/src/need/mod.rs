//! Decides whether to offer a link, by asking the authorizer about the calls of its page.
//!
//! **Invariants.** An answer only hides or shows. The API still authorizes every call.

mod reads;
mod table;

pub(crate) use self::reads::PermittedReads;
use crate::{
    Backend, Call, Fields, Parameters, Question, Request, Result,
    iam::{KINDS, Kind, grant},
    pages,
    request::name_in,
};

/// A part of an action's name, the noun of its resource, and the field that names the resource.
/// The first match applies, and any other action of IAM is about a user.
const RESOURCES: [(&str, &str, &str); 19] = [
    ("writ:RequestAccess", "group", "GroupName"),
    ("writ:", "", ""),
    ("sts:", "", ""),
    ("cloudtrail:", "", ""),
    ("Account", "", ""),
    ("CredentialReport", "", ""),
    ("LastAccessed", "", ""),
    ("Providers", "", ""),
    ("OpenIDConnect", "oidc-provider", "OpenIDConnectProviderArn"),
    ("SAML", "saml-provider", "SAMLProviderArn"),
    ("VirtualMFA", "mfa", "SerialNumber"),
    ("ForUser", "user", "UserName"),
    ("ForRole", "role", "RoleName"),
    ("InstanceProfile", "instance-profile", "InstanceProfileName"),
    ("Instance", "instance", "InstanceName"),
    ("Group", "group", "GroupName"),
    ("Role", "role", "RoleName"),
    ("User", "user", "UserName"),
    ("Polic", "policy", "PolicyArn"),
];
const LISTINGS: [&str; 6] =
    ["Users", "Groups", "Roles", "Policies", "Instances", "InstanceProfiles"];
/// A field, and the condition key that it sets.
const KEYS: [(&str, &str); 5] = [
    ("duration", "writ:GrantDurationSeconds"),
    ("PolicyArn", "iam:PolicyARN"),
    ("PermissionsBoundary", "iam:PermissionsBoundary"),
    ("TagKeys.member.1", "aws:TagKeys"),
    (IS_PRIVILEGED, IS_PRIVILEGED),
];
/// As a parameter, it asks about the user as if the key had that value.
pub(crate) const IS_PRIVILEGED: &str = "writ:UserIsPrivileged";
/// The field that makes the caller the resource of the actions on a user.
const OWN: &str = "own";

/// A call that a page would make.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Need<'a> {
    /// Such as `iam:GetUser`.
    pub action: &'a str,
    /// The resource's type as in an IAM ARN, or else `own` for the caller, `scp`, `arn` for any
    /// other resource, or empty for the whole account.
    pub noun: &'a str,
    /// The resource's name, unless the user has yet to choose one. It is empty for a listing.
    pub name: Option<&'a str>,
    /// The condition keys that are settled. An empty value stands for an absent key.
    pub keys: Parameters<'a>,
}

/// Returns true if the principal may use the page of a link.
pub(crate) fn may_follow(backend: &dyn Backend, link: &str) -> bool {
    let ((path, query), mut fields) =
        (link.split_once('?').unwrap_or((link, "")), Fields::default());
    fields.parse(query.as_bytes()).is_ok() && may_use(backend, path, fields)
}

/// Returns the refusal that a call with these parameters would get. IAM's actions need no prefix.
pub(crate) fn check(backend: &dyn Backend, action: &str, given: Parameters<'_>) -> Result<()> {
    let action = &if action.contains(':') { action.to_owned() } else { format!("iam:{action}") };
    let get = |name: &str| given.iter().find(|(key, _)| *key == name).map(|(_, value)| *value);
    let named = |field| get(field).filter(|name| !name.is_empty());
    let found = RESOURCES.into_iter().find(|(part, ..)| action.contains(part));
    let (_, noun, field) = found.unwrap_or(("", "user", "UserName"));
    let is_listing = action.strip_prefix("iam:List").is_some_and(|it| LISTINGS.contains(&it));
    let (noun, name) = match (noun, named(field)) {
        _ if action.starts_with("organizations:") => ("scp", named("PolicyId")),
        _ if is_listing => (noun, Some("")),
        ("user", _) if get(OWN).is_some() => ("own", None),
        (_, Some(arn)) if arn.starts_with("arn:aws:iam::aws:") => ("arn", Some(arn)),
        ("oidc-provider", Some(arn)) => (noun, arn.split_once('/').map(|(_, name)| name)),
        (_, name) => (noun, name.map(name_in)),
    };
    // The parameters of a form's write do not reach its reads.
    let keys = KEYS.into_iter().filter(|_| !action.contains(":Get") && !action.contains(":List"));
    let keys = &Vec::from_iter(keys.filter_map(|(field, key)| Some((key, get(field)?))));
    backend.call(Call::Ask(Question::Permission(Need { action, noun, name, keys }))).map(drop)
}

impl Request<'_> {
    /// Returns true if the principal may make some call with these parameters.
    pub(crate) fn may(&self, action: &str, parameters: Parameters<'_>) -> bool {
        check(self.backend, action, parameters).is_ok()
    }

    /// Returns true if the principal may use this page, once these fields have changed. A field
    /// without a value is open.
    pub(crate) fn may_with(&self, changes: &[(&str, Option<&str>)]) -> bool {
        let mut fields = self.fields.clone();
        for (name, value) in changes {
            fields.remove(name);
            value.iter().for_each(|value| fields.push(name, value));
        }
        may_use(self.backend, self.path, fields)
    }

    /// Returns the link, or the start page if the principal may not follow the link.
    pub(crate) fn or_start(&self, link: String) -> String {
        if may_follow(self.backend, &link) { link } else { "/console/".to_owned() }
    }
}

fn may_use(backend: &dyn Backend, path: &str, mut fields: Fields) -> bool {
    let short = path.trim_start_matches("/console/");
    let section = short.split('/').next().unwrap_or_default();
    if ["credentials", "mfa", "password"].contains(&section) {
        fields.set(OWN, "true");
    }
    let actions = grant::needs(short, &mut fields).unwrap_or_else(|| actions(short, &fields));
    let given = &Vec::from_iter(fields.iter());
    let allows = |action| check(backend, action, given).is_ok();
    actions.split_whitespace().all(|alternatives| alternatives.split('|').any(allows))
}

/// Returns the actions of a page, in the form of [`table::NEEDS`].
fn actions(path: &str, fields: &Fields) -> String {
    let (section, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
    let kind = KINDS.into_iter().find(|kind| kind.path("") == section);
    let applies = |pattern: &str| {
        let (pattern, tab) = pattern.split_once('#').unwrap_or((pattern, fields.get("tab")));
        tab == fields.get("tab")
            && (pattern == path || kind.is_some() && pattern.strip_prefix('*') == Some(rest))
    };
    let listed = table::NEEDS.iter().filter(|(pattern, _)| applies(pattern));
    let page = pages().iter().find(|page| page.path.strip_prefix("/console/") == Some(path));
    let own = page.map(|page| page.action()).unwrap_or_default();
    let all = listed.fold(own, |all, (_, actions)| all + " " + actions);
    kind.map_or_else(|| all.clone(), |kind| Kind::action(kind, &all))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_these_pages_declare_no_action() {
        let paths = pages().iter().map(|page| page.path.trim_start_matches("/console/"));
        let mut open =
            Vec::from_iter(paths.filter(|it| actions(it, &Fields::default()).is_empty()));
        open.sort_unstable();
        // A grant's actions follow from its holder and its access. A requester needs none.
        assert_eq!(
            open,
            [
                "credentials",
                "denial",
                "grants/end",
                "grants/extend",
                "requests/cancel",
                "requests/show"
            ]
        );
    }
}
