//! Maps AuthZEN's subject, action, resource and context to IAM's terms.
//!
//! **Invariants.** The id of a `user` or `role` is never read as a unique id, because a name can
//! look like one. Properties cannot set an `aws:` key. A value that a condition cannot
//! represent makes its key unknown: dropping it could disable a `Deny`. Only `null`, an empty list
//! and the entry [`ABSENT`] make a key absent.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{
    ABSENT, Context, InvalidField, NAME_BYTES_MAX, Permission, Question, TEXT_BYTES_MAX, entry,
    json::Field,
};

/// The service of an action name without a colon, and of every resource id that is not an ARN.
const DEFAULT_SERVICE: &str = "app";
/// The most values in the context and all properties together.
const VALUES_MAX: usize = 200;
const DEPTH_MAX: usize = 8;

/// A subject that the node must look up, because its id is not enough for an ARN.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Alias {
    /// A user's name, under any path.
    User(String),
    /// A role's name, under any path.
    Role(String),
    /// The id that a directory gave a user.
    ExternalId(String),
}

/// One evaluation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evaluation {
    /// The question. Its principal applies unless the node finds the alias.
    pub question: Question,
    /// Another name of the subject.
    pub alias: Option<Alias>,
    /// The condition keys whose values a condition cannot represent, with all keys below them.
    pub unknown_keys: Vec<String>,
}

/// The four parts of an evaluation.
pub(super) struct Entities<'a> {
    pub(super) subject: Field<'a>,
    pub(super) action: Field<'a>,
    pub(super) resource: Field<'a>,
    pub(super) context: Field<'a>,
}

impl<'a> Entities<'a> {
    pub(super) fn of(request: &Field<'a>) -> Result<Self, InvalidField> {
        Self::with_defaults(request, request)
    }

    pub(super) fn with_defaults(
        item: &Field<'a>,
        defaults: &Field<'a>,
    ) -> Result<Self, InvalidField> {
        let part = |name| {
            let own = item.get(name)?;
            Ok(if own.value.is_null() { defaults.get(name)?.present().unwrap_or(own) } else { own })
        };
        Ok(Self {
            subject: part("subject")?,
            action: part("action")?,
            resource: part("resource")?,
            context: part("context")?,
        })
    }

    pub(super) fn evaluation(&self, account: &str) -> Result<Evaluation, InvalidField> {
        let (principal, alias) = (self.principal(account)?, self.alias()?);
        let (permission, unknown_keys) = self.permission()?;
        Ok(Evaluation { question: Question { principal, permission }, alias, unknown_keys })
    }

    /// Returns the permission and its unknown keys.
    pub(super) fn permission(&self) -> Result<(Permission, Vec<String>), InvalidField> {
        let (action, resource) = (self.action_name()?, self.resource_arn()?);
        let (context, unknown_keys) = self.condition_keys()?;
        Ok((Permission { action, resource, context }, unknown_keys))
    }

    pub(super) fn alias(&self) -> Result<Option<Alias>, InvalidField> {
        let id = self.subject.get("id")?.text(TEXT_BYTES_MAX)?.to_owned();
        Ok(match entity_type(&self.subject)? {
            "external_id" => Some(Alias::ExternalId(id)),
            _ if id.contains('/') => None,
            "user" | "identity" => Some(Alias::User(id)),
            "role" => Some(Alias::Role(id)),
            _ => None,
        })
    }

    pub(super) fn principal(&self, account: &str) -> Result<String, InvalidField> {
        let (kind, field) = (entity_type(&self.subject)?, self.subject.get("id")?);
        let id = field.text(TEXT_BYTES_MAX)?;
        let prefix = match kind {
            "session" => format!("arn:aws:sts::{account}:assumed-role/"),
            _ => subject_prefix(account, kind),
        };
        if matches!(kind, "principal" | "arn") || id.starts_with(&prefix) {
            return Ok(id.to_owned());
        }
        prefixed(prefix, &field, TEXT_BYTES_MAX)
    }

    pub(super) fn action_name(&self) -> Result<String, InvalidField> {
        let field = self.action.get("name")?;
        match field.text(NAME_BYTES_MAX)? {
            name if name.contains(':') => Ok(name.to_owned()),
            _ => prefixed(action_prefix(), &field, NAME_BYTES_MAX),
        }
    }

    pub(super) fn resource_arn(&self) -> Result<String, InvalidField> {
        let (kind, field) = (entity_type(&self.resource)?, self.resource.get("id")?);
        // An application with plain action names may take its ids from end users.
        let action = self.action.value.get("name").and_then(Value::as_str);
        let uses_arns = action.is_none_or(|name| name.contains(':'));
        match field.text(TEXT_BYTES_MAX)? {
            id if uses_arns && id.starts_with("arn:") => Ok(id.to_owned()),
            _ => prefixed(resource_prefix(kind), &field, TEXT_BYTES_MAX),
        }
    }

    /// Returns the known keys with their values, and the unknown keys.
    pub(super) fn condition_keys(&self) -> Result<(Context, Vec<String>), InvalidField> {
        let mut keys = Keys::default();
        let entities =
            [("subject", &self.subject), ("action", &self.action), ("resource", &self.resource)];
        for (entity, field) in entities {
            keys.add_members(&field.get("properties")?, 1, &|name| format!("{entity}:{name}"))?;
        }
        let key =
            |name: &str| if name.contains(':') { name.into() } else { format!("context:{name}") };
        keys.add_members(&self.context, 1, &key)?;
        Ok((keys.context, keys.unknown))
    }
}

pub(super) fn entity_type<'a>(entity: &Field<'a>) -> Result<&'a str, InvalidField> {
    entity.get("type")?.text(NAME_BYTES_MAX)
}

pub(super) fn subject_prefix(account: &str, kind: &str) -> String {
    // The working group's gateway scenario calls a user an identity.
    let kind = if kind == "identity" { "user" } else { kind };
    format!("arn:aws:iam::{account}:{kind}/")
}

pub(super) fn action_prefix() -> String {
    format!("{DEFAULT_SERVICE}:")
}

pub(super) fn resource_prefix(kind: &str) -> String {
    if kind == "arn" { String::new() } else { format!("arn:aws:{DEFAULT_SERVICE}:::{kind}/") }
}

fn prefixed(prefix: String, field: &Field<'_>, bytes_max: usize) -> Result<String, InvalidField> {
    let text = field.text(bytes_max.saturating_sub(prefix.len()))?;
    Ok(prefix + text)
}

/// Flattens JSON objects into condition keys.
#[derive(Default)]
struct Keys {
    context: Context,
    unknown: Vec<String>,
    /// The keys in lower case, as conditions compare them.
    seen: BTreeSet<String>,
    values: usize,
}

impl Keys {
    fn add_members(
        &mut self,
        object: &Field<'_>,
        depth: usize,
        key_of: &dyn Fn(&str) -> String,
    ) -> Result<(), InvalidField> {
        for (name, value) in object.members()?.into_iter().flatten() {
            let key = key_of(name);
            object.within(key.len(), NAME_BYTES_MAX, "bytes in a condition key")?;
            let values = match value {
                Value::Array(items) if items.len() <= VALUES_MAX => {
                    items.iter().map(scalar).collect()
                }
                Value::Null => Some(Vec::new()),
                Value::Array(_) | Value::Object(_) => None,
                Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                    scalar(value).map(|one| vec![one])
                }
            };
            self.values += values.as_ref().map_or(1, Vec::len).max(1);
            object.within(self.values, VALUES_MAX, "values in context and properties")?;
            if value.is_object() && depth < DEPTH_MAX {
                self.add_members(&object.get(name)?, depth + 1, &|name| format!("{key}/{name}"))?;
            } else {
                let below =
                    Some(&key).filter(|it| value.is_null() && it.len() + 2 <= NAME_BYTES_MAX);
                self.context.extend(below.map(|key| entry(ABSENT, format!("{key}/*"))));
                let is_first = self.seen.insert(key.to_lowercase());
                match values.filter(|_| is_first) {
                    Some(values) => self.context.push((key, values)),
                    None => self.unknown.push(key),
                }
            }
        }
        Ok(())
    }
}

fn scalar(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => (text.len() <= TEXT_BYTES_MAX).then(|| text.clone()),
        // Such a number may have lost digits.
        Value::Number(it) if it.is_f64() && it.as_f64()?.abs() >= 2_f64.powi(53) => None,
        Value::Number(it) if it.to_string().contains('e') => Some(it.as_f64()?.to_string()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    }
}

/// The error for a caller that cannot pass an unknown key on.
pub(super) fn check_all_known(unknown_keys: &[String]) -> Result<(), InvalidField> {
    let problem = "must be unique, and hold at most 200 strings of 2048 bytes, numbers or booleans";
    unknown_keys.first().map_or(Ok(()), |key| Err(InvalidField::new(key, problem)))
}
