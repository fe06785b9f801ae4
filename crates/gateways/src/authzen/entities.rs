//! Maps AuthZEN's subject, action, resource and context to IAM's terms.
//!
//! **Invariants.** The id of a `user` or `role` is never read as a unique id, because a name can
//! look like one. Properties cannot set an `aws:` key. A value that a condition cannot see is an
//! error: dropping it could disable a `Deny`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::{
    Context, InvalidField, NAME_BYTES_MAX, Permission, Question, TEXT_BYTES_MAX, json::Field,
};

/// The service of an action name without a colon, and of every resource id that is not an ARN.
const DEFAULT_SERVICE: &str = "app";
/// The most values in the context and all properties together.
const VALUES_MAX: usize = 200;
const DEPTH_MAX: usize = 8;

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

    pub(super) fn question(&self, account: &str) -> Result<Question, InvalidField> {
        Ok(Question { principal: self.principal(account)?, permission: self.permission()? })
    }

    pub(super) fn permission(&self) -> Result<Permission, InvalidField> {
        let (action, resource) = (self.action_name()?, self.resource_arn()?);
        Ok(Permission { action, resource, context: self.condition_keys()? })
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

    pub(super) fn condition_keys(&self) -> Result<Context, InvalidField> {
        let mut keys = Keys::default();
        let entities =
            [("subject", &self.subject), ("action", &self.action), ("resource", &self.resource)];
        for (entity, field) in entities {
            keys.add_members(&field.get("properties")?, 1, &|name| format!("{entity}:{name}"))?;
        }
        let key =
            |name: &str| if name.contains(':') { name.into() } else { format!("context:{name}") };
        keys.add_members(&self.context, 1, &key)?;
        Ok(keys.context)
    }
}

pub(super) fn entity_type<'a>(entity: &Field<'a>) -> Result<&'a str, InvalidField> {
    entity.get("type")?.text(NAME_BYTES_MAX)
}

pub(super) fn subject_prefix(account: &str, kind: &str) -> String {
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
        object.within(depth, DEPTH_MAX, "levels")?;
        for (name, value) in object.members()?.into_iter().flatten() {
            let key = key_of(name);
            object.within(key.len(), NAME_BYTES_MAX, "bytes in a condition key")?;
            self.values += value.as_array().map_or(1, Vec::len).max(1);
            object.within(self.values, VALUES_MAX, "values in context and properties")?;
            let field = object.get(name)?;
            let values = match value {
                Value::Null => continue,
                Value::Object(_) => {
                    self.add_members(&field, depth + 1, &|name| format!("{key}/{name}"))?;
                    continue;
                }
                Value::Array(_) => field.items(VALUES_MAX)?,
                Value::Bool(_) | Value::Number(_) | Value::String(_) => vec![field.clone()],
            };
            if !self.seen.insert(key.to_lowercase()) {
                return Err(field.invalid(format!("repeats the condition key `{key}`")));
            }
            self.context.push((key, values.iter().map(scalar).collect::<Result<_, _>>()?));
        }
        Ok(())
    }
}

fn scalar(field: &Field<'_>) -> Result<String, InvalidField> {
    match field.value {
        Value::String(_) => field.text_or_empty(TEXT_BYTES_MAX).map(str::to_owned),
        Value::Bool(_) | Value::Number(_) => Ok(field.value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => {
            Err(field.invalid("must be a string, a number or a boolean"))
        }
    }
}
