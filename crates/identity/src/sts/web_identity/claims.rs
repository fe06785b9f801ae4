//! Flattens the payload of a token into claims with lists of texts.
//!
//! **Invariants.** Only `null`, empty lists and a whole claim of `{}` are absent. A claim that the
//! node cannot read, or that the provider says it has left out, is unknown.

use std::collections::BTreeMap;

use model::fold;
use policy::facts::plain_number;
use serde_json::{Map, Value};

use super::TokenRefusal;

/// The claims of a token, with each object and each of its members.
pub(super) const CLAIMS_MAX: usize = 500;
/// From here on, a floating-point number may have lost digits.
const EXACT_BELOW: f64 = 9_007_199_254_740_992.0;

/// The values of each claim, by its name in lower case; `a/b` is the member `b` of the claim `a`.
/// A claim without values is unknown, and a final `*` stands for all names with that prefix.
pub(super) type Claims = BTreeMap<String, Vec<String>>;

pub(super) fn flatten(payload: &Map<String, Value>) -> Result<Claims, TokenRefusal> {
    let mut all = Claims::new();
    // Some JSON encoders write an empty list as `{}`.
    let mut given = payload.iter().filter(|(_, it)| !it.as_object().is_some_and(Map::is_empty));
    given.try_for_each(|(name, value)| collect(name, &[value], &mut all))?;
    // OpenID Connect Core 1.0, section 5.6.2. Entra ID has two more signs for too many groups.
    let moved = payload.get("_claim_names").and_then(Value::as_object).into_iter().flatten();
    let has_more_groups = all.get("hasgroups").is_some_and(|values| *values != ["false"])
        || all.keys().any(|name| name.starts_with("groups:src1"));
    for name in moved.map(|(name, _)| fold(name)).chain(has_more_groups.then(|| "groups".into())) {
        all.extend([(format!("{name}/*"), Vec::new()), (name, Vec::new())]);
    }
    Ok(all)
}

/// Adds a claim. It has several `values` if it is a member of the objects in a list.
fn collect(name: &str, values: &[&Value], all: &mut Claims) -> Result<(), TokenRefusal> {
    let items = values.iter().flat_map(|value| match value {
        Value::Array(items) => items.as_slice(),
        Value::Null => &[],
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Object(_) => {
            std::slice::from_ref(*value)
        }
    });
    // No policy can name a key with a `*`.
    if items.clone().next().is_none() || name.contains('*') {
        return Ok(());
    }
    let texts: Option<Vec<String>> = items.clone().map(text).collect();
    all.entry(fold(name)).and_modify(Vec::clear).or_insert(texts.unwrap_or_default());
    if all.len() > CLAIMS_MAX {
        return Err(TokenRefusal::TooMuch);
    }
    if items.clone().any(Value::is_array) {
        all.insert(fold(name) + "/*", Vec::new());
        return Ok(());
    }
    let mut members = BTreeMap::<&str, Vec<&Value>>::new();
    for (member, value) in items.filter_map(Value::as_object).flatten() {
        members.entry(member).or_default().push(value);
    }
    if !members.is_empty() && values.iter().all(|value| value.is_object()) {
        // Keycloak and others put the names of tenants or roles in an object's keys.
        let names = members.keys().map(|member| (*member).to_owned()).collect();
        all.entry(fold(name) + "/@keys").and_modify(Vec::clear).or_insert(names);
    }
    members
        .iter()
        .try_for_each(|(member, values)| collect(&format!("{name}/{member}"), values, all))
}

fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) if number.is_f64() && number.as_f64()?.abs() >= EXACT_BELOW => None,
        Value::Number(number) => Some(plain_number(&number.to_string()).into_owned()),
        Value::Bool(truth) => Some(truth.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}
