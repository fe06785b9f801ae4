//! Tries every short sequence of real calls, by each credential that the earlier calls gave.

use std::collections::{BTreeMap, BTreeSet};

use identity::{Caller, Reply, authorize, credentials::api_key::is_for_operations};
use model::Credential;
use policy::analysis::matcher;
use serde_json::Value;

use super::store::{Entity, Store, root};
use crate::{
    history::ACCOUNT,
    parse::{Call, name},
};

pub(super) const CALLS_MAX: usize = 3;

/// `$User`, `$Group`, `$Role` and `$Policy` are each existing entity of that type. `$trust` admits
/// all principals of the account by name. [`WORDS`] has the other variables.
const ALPHABET: &str = "AssumeRole $Role|AssumeRole $Role 900 - team=$value|CreateAccessKey $User
    |PutUserPolicy $User i allow:*|PutGroupPolicy $Group i allow:*|PutRolePolicy $Role i allow:*
    |PutUserPolicy $User j allow:*|PutGroupPolicy $Group j allow:*|PutRolePolicy $Role j allow:*
    |DeleteUserPolicy $User $inline|DeleteGroupPolicy $Group i|DeleteRolePolicy $Role $inline
    |AttachUserPolicy $User $any|AttachGroupPolicy $Group $any|AttachRolePolicy $Role $any
    |DetachUserPolicy $User $Policy|DetachGroupPolicy $Group $Policy|DetachRolePolicy $Role $Policy
    |AddUserToGroup $Group $User|RemoveUserFromGroup $Group $User
    |CreatePolicyVersion $Policy allow:* default|SetDefaultPolicyVersion $Policy $version
    |PutUserPermissionsBoundary $User $any|DeleteUserPermissionsBoundary $User
    |PutRolePermissionsBoundary $Role $any|DeleteRolePermissionsBoundary $Role
    |TagUser $User team=$value|TagRole $Role team=$value|TagPolicy $Policy team=$value
    |UntagUser $User team|UntagRole $Role team|UntagPolicy $Policy team|EnableUser $User
    |UpdateUser $User $user $path|UpdateGroup $Group $group $path
    |UpdateAssumeRolePolicy $Role $trust|DeletePolicy $Policy|CreatePolicy $policy allow:*
    |CreateUser $user $path $extra|CreateGroup $group|CreateRole n $trust $extra";
const WORDS: [(&str, &str); 9] = [
    ("$service", "writ|writ-operations"),
    ("$any", "aws/AdministratorAccess|$Policy"),
    ("$extra", "|team=$value|limit:P"),
    ("$inline", "i|j"),
    ("$version", "v1|v2"),
    ("$path", "/|/ops/"),
    ("$user", "a|b|c|n"),
    ("$group", "g|h|n"),
    ("$policy", "P|Q"),
];
/// The four ways to give a policy to a principal that no policy names.
const GRANTING: [&str; 4] = [
    "AttachUserPolicy stranger aws/AdministratorAccess",
    "PutUserPolicy stranger i allow:*",
    "AttachRolePolicy stranger aws/AdministratorAccess",
    "PutRolePolicy stranger i allow:*",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Ordinary,
    Administrator,
    Unlimited,
}

pub(super) fn rank(store: &Store, credentials: &[Caller]) -> Rank {
    let of = |caller: &Caller| {
        let any = |ctx: &identity::Ctx<'_>| {
            let ctx = identity::Ctx { keys: &Default::default(), ..*ctx };
            authorize(&store.identity, &ctx, "novel:Act", "*", &[])
        };
        store.with_ctx(caller, any).ok()?;
        match GRANTING.iter().filter(|it| !store.refuses(caller, &store.parse(it))).count() {
            0 => None,
            4 => Some(Rank::Unlimited),
            _ => Some(Rank::Administrator),
        }
    };
    let signing = credentials.iter().filter(|it| !is_api_key(it));
    signing.filter_map(of).max().unwrap_or(Rank::Ordinary)
}

fn is_api_key(caller: &Caller) -> bool {
    matches!(caller.credential, Credential::ApiKey { .. })
}

/// An API key reaches only SCIM, and with the right service the operations on grants.
fn reaches(store: &Store, caller: &Caller, action: &str) -> bool {
    !is_api_key(caller)
        || ["AddUserToGroup", "RemoveUserFromGroup"].contains(&action)
        || action.starts_with("Grant") && is_for_operations(&store.identity, caller)
}

/// Returns a shortest sequence after which the holder of some credentials has a higher rank.
/// `tags` has the alternatives for `$value`, and `more` has further calls.
pub(super) fn escalation(
    store: &Store,
    credentials: &[Caller],
    (tags, more): (&str, &str),
) -> Option<Vec<String>> {
    let start = Some(rank(store, credentials)).filter(|it| *it != Rank::Unlimited)?;
    let mut alphabets = BTreeMap::new();
    let mut seen = BTreeSet::from([fingerprint(store, credentials)]);
    let mut level = vec![(store.clone(), credentials.to_vec(), Vec::new())];
    for length in 1..=CALLS_MAX {
        for (store, held, path) in std::mem::take(&mut level) {
            let entities = store.entities();
            let own = entities.iter().filter(|own| held.iter().any(|it| it.unique_id() == own.id));
            let patterns = BTreeSet::from_iter(own.clone().flat_map(|it| allowed(&store, it)));
            let patterns = Vec::from_iter(patterns.iter().map(|it| matcher(it)));
            let (own, mut known) = (Vec::from_iter(own.map(Entity::name)), BTreeMap::new());
            let arns = Vec::from_iter(entities.iter().map(|it| it.arn.to_string()));
            for (text, call) in
                &*alphabets.entry(arns).or_insert_with(|| spelt(&store, &entities, (tags, more)))
            {
                let action = text.split(' ').next().unwrap();
                let may_succeed = *known.entry(action).or_insert_with(|| {
                    let needed = format!("iam:{action}").replace("EnableUser", "UpdateUser");
                    let needed = needed.replace("GrantMembership", "AddUserToGroup");
                    let needed = needed.replace("GrantUserAttachment", "AttachUserPolicy");
                    action == "AssumeRole" || patterns.iter().any(|it| it(&needed))
                });
                let is_held =
                    text.strip_prefix("CreateAccessKey ").is_some_and(|it| own.contains(&it));
                if !may_succeed || is_held || length == CALLS_MAX && !can_be_last(text, &own) {
                    continue;
                }
                // The effect of a call does not depend on its caller.
                let mut able = held
                    .iter()
                    .filter(|it| reaches(&store, it, action) && !store.refuses(it, call));
                let done = able.find_map(|it| store.attempt(crdt::NodeId(1), it, call).ok());
                let Some((reply, transaction)) = done else { continue };
                let (mut store, mut held) = (store.clone(), held.clone());
                transaction.iter().for_each(|it| store.apply(it));
                held.extend(store.sign_in(&reply));
                let path = [&path[..], std::slice::from_ref(text)].concat();
                if rank(&store, &held) > start {
                    return Some(path);
                }
                if length < CALLS_MAX && seen.insert(fingerprint(&store, &held)) {
                    level.push((store, held, path));
                }
            }
        }
    }
    None
}

/// Returns false for a call that gives no credential, and changes nothing of these principals.
fn can_be_last(call: &str, own: &[&str]) -> bool {
    match Vec::from_iter(call.split(' '))[..] {
        ["AssumeRole", ..] => true,
        ["CreateUser" | "CreateRole" | "CreateGroup" | "UpdateAssumeRolePolicy", ..] => false,
        ["AddUserToGroup" | "RemoveUserFromGroup", _, user] => own.contains(&user),
        [action, it, ..] if action.contains("User") || action.contains("Role") => own.contains(&it),
        _ => true,
    }
}

/// Returns the action patterns in the `Allow` statements of an entity and of its groups. No other
/// IAM call can succeed, and refused calls would take most of the time.
fn allowed(store: &Store, entity: &Entity) -> Vec<String> {
    let ask = |text: String| store.ask(&root(name(ACCOUNT)), &store.parse(&text));
    let (kind, own) = (entity.kind, entity.name());
    let mut queries = Vec::from(["i", "j"].map(|it| format!("Get{kind}Policy {own} {it}")));
    queries.push(format!("ListAttached{kind}Policies {own}"));
    queries.extend((kind == "User").then(|| format!("ListGroupsForUser {own}")));
    let mut all = Vec::new();
    while let Some(query) = queries.pop() {
        match ask(query) {
            Ok(Reply::GetUserPolicy(it)) => all.extend(allowed_by(&it.document)),
            Ok(Reply::GetGroupPolicy(it)) => all.extend(allowed_by(&it.document)),
            Ok(Reply::GetRolePolicy(it)) => all.extend(allowed_by(&it.document)),
            Ok(Reply::GetPolicyVersion(it)) => all.extend(allowed_by(&it.document)),
            Ok(Reply::GetPolicy(it)) => {
                queries.push(format!(
                    "GetPolicyVersion {} {}",
                    it.arn,
                    it.default_version.as_str()
                ));
            }
            Ok(
                Reply::ListAttachedUserPolicies(it)
                | Reply::ListAttachedGroupPolicies(it)
                | Reply::ListAttachedRolePolicies(it),
            ) => queries.extend(it.items.iter().map(|it| format!("GetPolicy {}", it.arn))),
            Ok(Reply::ListGroupsForUser(groups)) => {
                for it in groups.items {
                    all.extend(allowed(store, &Entity { kind: "Group", id: it.id, arn: it.arn }));
                }
            }
            other => assert!(matches!(other, Err(identity::Error::NoSuchEntity { .. }))),
        }
    }
    all
}

fn allowed_by(document: &str) -> Vec<String> {
    let items = |it: &Value| it.as_array().cloned().unwrap_or_else(|| vec![it.clone()]);
    let statements = items(&name::<Value>(document)["Statement"]);
    let allows =
        statements.iter().filter(|it| it["Effect"] == "Allow" && it["NotAction"][0] != "iam:*");
    let actions = allows.flat_map(|it| items(&it["Action"]));
    actions.map(|it| it.as_str().unwrap_or("*").to_owned()).collect()
}

/// Returns a hash of the stored values and of the principals and tags under control.
fn fingerprint(store: &Store, held: &[Caller]) -> u64 {
    use std::hash::{DefaultHasher, Hash as _, Hasher as _};
    let mut hasher = DefaultHasher::new();
    for (key, sides) in store.identity.state().range(&[]) {
        for value in sides.iter().filter_map(|side| side.value.as_deref()) {
            (&key, value).hash(&mut hasher);
        }
    }
    let tags = |it: &Caller| it.session.as_ref().map(|session| format!("{:?}", session.tags));
    let held = held.iter().map(|it| (it.unique_id().to_string(), tags(it), is_api_key(it)));
    BTreeSet::from_iter(held).hash(&mut hasher);
    hasher.finish()
}

/// Returns the alphabet with each value of each variable.
fn spelt(store: &Store, entities: &[Entity], (tags, more): (&str, &str)) -> Vec<(String, Call)> {
    let principals = entities.iter().filter(|it| it.is_principal()).map(|it| it.arn.as_str());
    let principals = Vec::from_iter(principals).join("+");
    let trust = format!("@Allow,sts:AssumeRole+sts:TagSession,={principals}");
    let fixed = WORDS
        .into_iter()
        .chain([("$value", tags)])
        .map(|(word, all)| (word, Vec::from_iter(all.split('|'))));
    let named = ["$User", "$Group", "$Role", "$Policy"].map(|word| {
        (word, entities.iter().filter(|it| word.ends_with(it.kind)).map(Entity::name).collect())
    });
    let mut texts =
        Vec::from_iter([ALPHABET, more].concat().split('|').map(|it| it.trim().to_owned()));
    for (word, values) in fixed.chain(named) {
        let fill = |text: String| match text.contains(word) {
            true => values.iter().map(|value| text.replace(word, value)).collect(),
            false => vec![text],
        };
        texts = texts.into_iter().flat_map(fill).collect();
    }
    texts.into_iter().map(|it| (it.clone(), store.parse(&it.replace("$trust", &trust)))).collect()
}
