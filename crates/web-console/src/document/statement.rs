//! The visual editor's model of a policy, as JSON and as form fields.
//!
//! **Invariants.** A [`Draft`] keeps the text of each statement until the user changes that
//! statement. A [`Statement`] is editable only if its fields give the same statement back.

use std::collections::BTreeMap;

use serde_json::{Value, json, value::RawValue};

use crate::Fields;

/// A form has room for the fields of this many conditions.
pub(super) const CONDITIONS_MAX: usize = 40;
const QUALIFIERS: [&str; 2] = ["ForAllValues:", "ForAnyValue:"];
const IF_EXISTS: &str = "IfExists";

type Members<'a> = BTreeMap<String, &'a RawValue>;

/// A policy, cut into its statements.
pub(super) struct Draft {
    /// The other members, each followed by a comma.
    head: String,
    pub(super) statements: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Statement {
    pub(super) sid: String,
    pub(super) denies: bool,
    pub(super) actions: Patterns,
    pub(super) resources: Patterns,
    pub(super) conditions: Conditions,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Patterns {
    /// True for `NotAction` and `NotResource`.
    pub(super) is_negated: bool,
    pub(super) values: Vec<String>,
}

/// The values by operator and key.
pub(super) type Conditions = BTreeMap<(String, String), Vec<String>>;

impl Draft {
    /// Returns `None` unless the text is a JSON object with statements and no repeated key.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let keys = super::highlight::tokens(text).iter().filter(|(it, _)| *it == "key").count();
        if keys != count_keys(&serde_json::from_str(text).ok()?) {
            return None;
        }
        let mut members: Members<'_> = serde_json::from_str(text).ok()?;
        let statements = list(members.remove("Statement")?);
        // `Version` comes before `Id`, as is usual.
        let head = members.iter().rev().map(|(key, value)| format!("{}:{value},", json!(key)));
        let statements = statements.iter().map(ToString::to_string).collect();
        Some(Self { head: head.collect(), statements })
    }

    pub(super) fn to_json(&self) -> String {
        super::indent(&format!("{{{}\"Statement\":[{}]}}", self.head, self.statements.join(",")))
    }
}

impl Statement {
    /// Returns `None` if the statement has a member that the model lacks, such as `Principal`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut members: Members<'_> = serde_json::from_str(text).ok()?;
        let mut string = |name| members.remove(name).map(|it| serde_json::from_str(it.get()).ok());
        let (sid, effect) = (string("Sid").unwrap_or(Some(String::new()))?, string("Effect")??);
        let statement = Self {
            sid,
            denies: effect == "Deny",
            actions: Patterns::take(&mut members, "Action")?,
            resources: Patterns::take(&mut members, "Resource")?,
            conditions: members.remove("Condition").map_or(Some(Conditions::new()), conditions)?,
        };
        (members.is_empty() && ["Allow", "Deny"].contains(&effect.as_str())).then_some(statement)
    }

    /// Returns true if a form can hold the statement without a loss.
    pub(super) fn is_editable(&self) -> bool {
        let names = self.conditions.keys().flat_map(|(operator, key)| [operator, key]);
        // A browser removes line ends from a field of one line.
        !names.chain([&self.sid]).any(|name| name.contains(char::is_control))
            && Self::from_fields(&self.to_fields()) == *self
    }

    pub(super) fn to_json(&self) -> String {
        let Self { sid, denies, actions, resources, conditions } = self;
        let mut blocks = BTreeMap::<&str, BTreeMap<&str, Value>>::new();
        for ((operator, key), values) in conditions {
            blocks.entry(operator).or_default().insert(key, one_or_list(values));
        }
        let members = [
            (!sid.is_empty()).then(|| format!("\"Sid\":{}", json!(sid))),
            Some(format!("\"Effect\":\"{}\"", if *denies { "Deny" } else { "Allow" })),
            Some(actions.to_json("Action")),
            Some(resources.to_json("Resource")),
            (!blocks.is_empty()).then(|| format!("\"Condition\":{}", json!(blocks))),
        ];
        format!("{{{}}}", members.into_iter().flatten().collect::<Vec<_>>().join(","))
    }

    pub(super) fn to_fields(&self) -> Fields {
        let mut fields = Fields::default();
        fields.push("s.sid", &self.sid);
        fields.push("s.effect", if self.denies { "Deny" } else { "Allow" });
        for (name, patterns) in [("actions", &self.actions), ("resources", &self.resources)] {
            fields.push(&format!("s.{name}"), &to_lines(&patterns.values));
            fields.push(&format!("s.not_{name}"), if patterns.is_negated { "true" } else { "" });
        }
        for (row, ((operator, key), values)) in self.conditions.iter().enumerate() {
            let qualifier =
                QUALIFIERS.into_iter().find(|it| operator.starts_with(it)).unwrap_or("");
            let operator = operator.strip_prefix(qualifier).unwrap_or(operator);
            let plain = operator.strip_suffix(IF_EXISTS);
            let mut push = |name: &str, value: &str| fields.push(&format!("s.{name}.{row}"), value);
            push("qualifier", qualifier);
            push("operator", plain.unwrap_or(operator));
            push("if_exists", if plain.is_some() { "true" } else { "" });
            push("key", key);
            push("values", &to_lines(values));
        }
        fields
    }

    /// Returns an operator and key that two rows of the form have.
    pub(super) fn repeated_condition(fields: &Fields) -> Option<(String, String)> {
        let mut seen = Conditions::new();
        rows(fields).find_map(|(name, values)| seen.insert(name.clone(), values).map(|_| name))
    }

    /// Of rows with the same operator and key, only the first counts.
    pub(super) fn from_fields(fields: &Fields) -> Self {
        let patterns = |name: &str| Patterns {
            is_negated: fields.has(&format!("s.not_{name}")),
            values: from_lines(fields.get(&format!("s.{name}"))),
        };
        let mut conditions = Conditions::new();
        for (name, values) in rows(fields) {
            conditions.entry(name).or_insert(values);
        }
        Self {
            sid: fields.get("s.sid").trim().to_owned(),
            denies: fields.get("s.effect") == "Deny",
            actions: patterns("actions"),
            resources: patterns("resources"),
            conditions,
        }
    }
}

impl Patterns {
    /// Takes `name` or its negation. With both, the other stays in `members`.
    fn take(members: &mut Members<'_>, name: &str) -> Option<Self> {
        let plain = members.remove(name);
        let found = plain.or_else(|| members.remove(&format!("Not{name}")));
        let values = found.map_or(Some(Vec::new()), texts)?;
        Some(Self { is_negated: plain.is_none() && found.is_some(), values })
    }

    fn to_json(&self, name: &str) -> String {
        let not = if self.is_negated { "Not" } else { "" };
        format!("\"{not}{name}\":{}", one_or_list(&self.values))
    }
}

/// Reads a form's conditions. A row without a key is none.
fn rows(fields: &Fields) -> impl Iterator<Item = ((String, String), Vec<String>)> {
    (0..CONDITIONS_MAX).filter_map(|row| {
        let get = |name: &str| fields.get(&format!("s.{name}.{row}"));
        let suffix = if get("if_exists").is_empty() { "" } else { IF_EXISTS };
        let (operator, key) =
            ([get("qualifier"), get("operator"), suffix].concat(), get("key").trim());
        (!key.is_empty()).then(|| ((operator, key.to_owned()), from_lines(get("values"))))
    })
}

/// Reads the value of `Condition`.
pub(super) fn conditions(block: &RawValue) -> Option<Conditions> {
    let mut all = Conditions::new();
    for (operator, keys) in serde_json::from_str::<Members<'_>>(block.get()).ok()? {
        for (key, values) in serde_json::from_str::<Members<'_>>(keys.get()).ok()? {
            all.insert((operator.clone(), key), texts(values)?);
        }
    }
    Some(all)
}

/// Reads one value or a list. IAM reads a number or a Boolean as its text.
pub(super) fn texts(value: &RawValue) -> Option<Vec<String>> {
    let text = |one: &RawValue| match one.get() {
        raw if raw.starts_with(['{', '[', 'n']) => None,
        raw if raw.starts_with('"') => serde_json::from_str(raw).ok(),
        raw => Some(raw.to_owned()),
    };
    list(value).into_iter().map(text).collect()
}

fn list(value: &RawValue) -> Vec<&RawValue> {
    serde_json::from_str(value.get()).unwrap_or_else(|_| vec![value])
}

fn one_or_list(values: &[String]) -> Value {
    if let [one] = values { json!(one) } else { json!(values) }
}

/// Puts each value on a line. One that a line cannot show, such as an empty one, is a JSON string.
fn to_lines(values: &[String]) -> String {
    let line = |value: &String| {
        let is_plain = !value.is_empty() && value.trim() == value && !value.starts_with('"');
        if is_plain && !value.contains(char::is_control) {
            value.clone()
        } else {
            json!(value).to_string()
        }
    };
    values.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn from_lines(text: &str) -> Vec<String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.map(|line| serde_json::from_str(line).unwrap_or_else(|_| line.to_owned())).collect()
}

fn count_keys(value: &Value) -> usize {
    match value {
        Value::Object(members) => members.values().map(|it| 1 + count_keys(it)).sum(),
        Value::Array(items) => items.iter().map(count_keys).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

#[cfg(test)]
mod tests;
