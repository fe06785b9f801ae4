//! Tells whether the new value of a pinned slot admits every call that the old one admitted.
//!
//! **Invariants.** A value that cannot be read admits nothing. A change here is a new merge rule.

use std::slice;

use crdt::Value;
use serde_json::Value as Json;
use wire::{Message as _, v1};

use crate::{
    iam::role::MaxSessionDuration,
    state::field::{self, Serves},
};

/// Returns true if a call that relied on `old` would also pass with `new`.
pub fn serves_as(tag: u16, new: Option<&Value>, old: Option<&Value>) -> bool {
    match field::rules(tag).serves {
        Serves::IfEqual => false,
        Serves::IfLonger => seconds(new).zip(seconds(old)).is_some_and(|(new, old)| new >= old),
        Serves::IfTrustsMore => {
            trust(new).zip(trust(old)).is_some_and(|(new, old)| trusts_as_many(&new, &old))
        }
        Serves::IfExtended => tenure(new)
            .zip(tenure(old))
            .is_some_and(|(new, old)| new.starts_ms == old.starts_ms && new.ends_ms >= old.ends_ms),
    }
}

pub(super) fn tenure(value: Option<&Value>) -> Option<v1::Tenure> {
    v1::Tenure::decode(&**value?).ok()
}

pub(super) fn seconds(value: Option<&Value>) -> Option<u64> {
    let Some(value) = value else { return Some(MaxSessionDuration::DEFAULT.secs().into()) };
    Some(v1::Number::decode(&**value).ok()?.number)
}

struct Trust {
    json: Json,
    bindings: Vec<v1::Binding>,
}

fn trust(value: Option<&Value>) -> Option<Trust> {
    let v1::Document { text, bindings, .. } = v1::Document::decode(&**value?).ok()?;
    Some(Trust { json: serde_json::from_str(&text).ok()?, bindings })
}

/// Returns true if `new` keeps each `Allow` of `old`, adds no `Deny`, and binds each ARN alike.
fn trusts_as_many(new: &Trust, old: &Trust) -> bool {
    let [after, before] = [new, old].map(|it| list(member(&it.json, "Statement")));
    let allows = |statement: &&Json| statement["Effect"] == "Allow";
    let mut arns = before.iter().flat_map(|it| list(member(member(it, "Principal"), "AWS")));
    let is_bound_alike = |arn: &Json| {
        let [new, old] = [new, old].map(|it| it.bindings.iter().find(|it| *arn == it.arn));
        new == old
    };
    new.json.get("Version") == old.json.get("Version")
        && before.iter().filter(allows).all(|old| after.iter().any(|new| covers(new, old)))
        && after.iter().all(|new| allows(&new) || before.contains(new))
        && arns.all(is_bound_alike)
}

/// Returns true if two statements differ only in their id, or in further principals or actions.
fn covers(new: &Json, old: &Json) -> bool {
    let includes = |new: &Json, old: &Json| list(old).iter().all(|it| list(new).contains(it));
    let mut names = [new, old].into_iter().filter_map(Json::as_object).flat_map(|it| it.keys());
    names.all(|name| match (name.as_str(), &old[name]) {
        ("Sid", _) => true,
        ("Action", actions) => includes(&new[name], actions),
        ("Principal", Json::Object(kinds)) => {
            kinds.iter().all(|(kind, old)| includes(member(&new[name], kind), old))
        }
        (_, value) => new[name] == *value,
    })
}

fn member<'a>(json: &'a Json, name: &str) -> &'a Json {
    json.get(name).unwrap_or(&Json::Null)
}

/// A policy can give one item in place of a list.
fn list(json: &Json) -> &[Json] {
    json.as_array().map_or(slice::from_ref(json), Vec::as_slice)
}
