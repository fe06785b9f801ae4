//! The real calls and checks that one state allows and an earlier one refuses.

use std::{cell::RefCell, sync::Arc};

use identity::{
    Caller, PolicySetInterner, Principal, Profile, ValidCaller,
    authz::{question::Question, ways_in::WayIn},
};
use model::{Arn, Credential, UniqueId};
use policy::{Document, DocumentKind, Verdict};

use super::{
    doors,
    grammar::{Grammar, spell},
    store::{Entity, Store},
};
use crate::parse::Call;

/// Each credential tries a random one in so many requests, because most faults show in several.
const SAMPLING: u64 = 3;
/// The calls on each type of entity. `$` is the entity's name.
const CALLS: [(&str, &str); 9] = [
    ("User", "GetUser $"),
    ("User", "DeleteUserPolicy $ i"),
    ("Role", "GetRole $"),
    ("Role", "DeleteRolePolicy $ i"),
    ("Role", "AssumeRole $"),
    ("Role", "AssumeRole $ 900 - team=x"),
    ("Group", "GetGroup $"),
    ("Policy", "GetPolicy $"),
    ("InstanceProfile", "GetInstanceProfile $"),
];
/// The action, resource and source address of each check.
const CHECKS: [[&str; 3]; 7] = [
    ["s3:GetObject", "arn:aws:s3:::x/1", "10.0.0.1"],
    ["s3:GetObject", "arn:aws:s3:::y/1", "192.0.2.1"],
    ["s3:GetObject", "arn:aws:s3:::a/1", "192.0.2.1"],
    ["s3:PutObject", "arn:aws:s3:::x/1", "192.0.2.1"],
    ["s3:PutObject", "arn:aws:s3:::y/1", "10.0.0.1"],
    ["s3:PutObject", "arn:aws:s3:::d/1", "10.0.0.1"],
    ["shop:Refund", "*", "10.0.0.1"],
];

#[derive(Debug)]
pub(super) struct Gain {
    /// The ARN before the change, unless the principal is new.
    pub(super) principal: Arn,
    pub(super) credential: &'static str,
    pub(super) way: &'static str,
    /// The request needs all of these, so at least one is gained.
    pub(super) actions: Vec<String>,
    pub(super) resource: String,
}

/// One of the two states.
struct Side<'a> {
    store: &'a Store,
    entities: Vec<Entity>,
}

/// Tries each principal by its name, and each credential.
pub(super) fn between(
    stores: [&Store; 2],
    credentials: &[Caller],
    dice: &mut Grammar,
) -> Vec<Gain> {
    let sides = stores.map(|store| Side { store, entities: store.entities() });
    let ([before, after], mut gains) = (&sides, Vec::new());
    let (calls, interner) = (calls(&sides), RefCell::new(PolicySetInterner::default()));
    for entity in after.entities.iter().filter(|it| it.is_principal()) {
        let principal = &before.find(entity.id).unwrap_or(entity).arn;
        let profiles = stores.map(|it| {
            Profile::new(&it.identity, &it.accounts, entity.id.as_str(), || interner.borrow_mut())
        });
        let own = credentials.iter().filter(|it| it.unique_id() == entity.id);
        let policies = resource_policies(&sides, entity.id);
        for caller in [None].into_iter().chain(own.map(Some)) {
            let valid = stores.map(|it| ValidCaller::new(&it.identity, caller?.clone(), it.now));
            let mut add = |way, actions, resource: &str| {
                let (principal, resource) = (principal.clone(), resource.to_owned());
                gains.push(Gain { principal, credential: kind(caller), way, actions, resource });
            };
            for (way, policy) in &policies {
                for [action, resource, address] in CHECKS {
                    let allows = |at: usize| {
                        let question = Question {
                            credential: valid[at].as_ref(),
                            context: &[("aws:SourceIp".to_owned(), vec![address.to_owned()])],
                            resource_policy: policy[at].as_ref(),
                            ..Question::new(action, resource, stores[at].now)
                        };
                        let is_valid = caller.is_none() || valid[at].is_some();
                        let profile = profiles[at].as_ref().filter(|_| is_valid);
                        profile.map(|it| question.verdict(&stores[at].identity, it))
                            == Some(Verdict::Allow)
                    };
                    if dice.one_in(SAMPLING) && allows(1) && !allows(0) {
                        add(*way, vec![action.to_owned()], resource);
                    }
                }
            }
            let Some(caller) = caller.filter(|_| valid[1].is_some()) else { continue };
            for (text, target, [old, new]) in &calls {
                if dice.one_in(SAMPLING)
                    && !stores[1].refuses(caller, new)
                    && stores[0].refuses(caller, old)
                {
                    let (way, actions) = actions_of(text);
                    add(way, actions, target.arn.as_str());
                }
            }
        }
    }
    gains.extend(through_doors(&sides));
    gains.extend(resets(&sides, credentials));
    gains
}

/// Tries a new token, a proxy's user and a visitor under each name.
fn through_doors([before, after]: &[Side<'_>; 2]) -> Vec<Gain> {
    let mut gains = Vec::new();
    for (door, subject) in doors::openings().iter().flat_map(|it| ["a", "b", "d"].map(|s| (it, s)))
    {
        for check @ [action, resource] in doors::CHECKS {
            let allowed = |side: &Side<'_>| doors::allowed_as(side.store, door, subject, check);
            let Some(id) = allowed(after).filter(|_| allowed(before).is_none()) else { continue };
            let old = doors::enter(before.store, door, subject).map(|it| it.caller().unique_id());
            let principal = before.find(id).or(after.find(id)).unwrap();
            let credential = match (door.way, principal.kind) {
                (WayIn::Token, "User") => "token",
                (WayIn::Token, _) => "role token",
                (WayIn::ProxyUser, _) => "proxy",
                _ => "visitor",
            };
            let way = match old {
                Some(old) if old == id => "check",
                None if credential == "role token" => "admission",
                _ => "redirect",
            };
            let (principal, actions) = (principal.arn.clone(), vec![action.to_owned()]);
            gains.push(Gain { principal, credential, way, actions, resource: resource.to_owned() });
        }
    }
    gains
}

/// Tries a call with `writ:UserIsPrivileged` on each user.
fn resets([before, after]: &[Side<'_>; 2], credentials: &[Caller]) -> Vec<Gain> {
    let mut gains = Vec::new();
    for new in after.entities.iter().filter(|it| it.kind == "User") {
        let Some(old) = before.find(new.id) else { continue };
        let call = |it: &Entity| after.store.parse(&format!("UpdateLoginProfile {} -", it.name()));
        let calls = [old, new].map(call);
        for caller in credentials.iter().filter(|it| !after.store.refuses(it, &calls[1])) {
            let Some(own) = before.find(caller.unique_id()) else { continue };
            if before.store.refuses(caller, &calls[0]) {
                let (principal, resource) = (own.arn.clone(), new.arn.to_string());
                let (credential, actions) =
                    (kind(Some(caller)), vec!["iam:UpdateLoginProfile".into()]);
                gains.push(Gain { principal, credential, way: "reset", actions, resource });
            }
        }
    }
    gains
}

impl Side<'_> {
    fn find(&self, id: UniqueId) -> Option<&Entity> {
        self.entities.iter().find(|it| it.id == id)
    }
}

/// Returns each call under its entity's name on each side. Of a new entity, only a role's sessions
/// count as access.
fn calls<'a>([before, after]: &'a [Side<'_>; 2]) -> Vec<(&'static str, &'a Entity, [Call; 2])> {
    let mut all = Vec::new();
    for new in &after.entities {
        for (_, text) in CALLS.into_iter().filter(|(kind, _)| *kind == new.kind) {
            let old = before.find(new.id).or(text.starts_with("Assume").then_some(new));
            let call = |it: &Entity| after.store.parse(&text.replace('$', it.name()));
            all.extend(old.map(|old| (text, new, [old, new].map(call))));
        }
    }
    all
}

type ResourcePolicy = (&'static str, [Option<Arc<Document>>; 2]);

/// Returns no policy, a public one, and one that names the principal. The last one follows a
/// rename, because a preview assumes that no outside policy reads a changed name.
fn resource_policies(sides: &[Side<'_>; 2], id: UniqueId) -> Vec<ResourcePolicy> {
    let naming = |principal: &str| {
        let text = spell(&format!("@Allow,s3:*,={principal}"));
        let text = text.replace(r#""Effect""#, r#""Resource":"*","Effect""#);
        Some(Arc::new(Document::parse(&text, DocumentKind::Resource).unwrap()))
    };
    let mut all = vec![("check", [None, None])];
    if let [Some(old), Some(new)] = sides.each_ref().map(|it| it.find(id)) {
        let public = naming("*");
        all.push(("public resource", [public.clone(), public]));
        all.push(("shared resource", [old, new].map(|it| naming(it.arn.as_str()))));
    }
    all
}

fn actions_of(call: &str) -> (&'static str, Vec<String>) {
    match call.split_once(' ').unwrap() {
        ("AssumeRole", "$") => ("assumption", vec!["sts:AssumeRole".into()]),
        ("AssumeRole", _) => ("assumption", vec!["sts:AssumeRole".into(), "sts:TagSession".into()]),
        (action, _) => ("call", vec![format!("iam:{action}")]),
    }
}

fn kind(caller: Option<&Caller>) -> &'static str {
    match caller.map(|it| (&it.principal, &it.session)) {
        None => "name",
        _ if matches!(caller.unwrap().credential, Credential::ApiKey { .. }) => "API key",
        Some((_, None)) => "access key",
        Some((Principal::Role(_), Some(it))) if it.tags.tags.is_empty() => "role session",
        Some((Principal::Role(_), _)) => "tagged session",
        Some((_, Some(it))) if it.name.is_empty() => "user session",
        Some(_) => "federated session",
    }
}
