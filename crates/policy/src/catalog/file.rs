//! Reads and writes a service in the JSON of AWS's service reference.
//!
//! **Invariants.** The reader ignores unknown members, because AWS's files have many. Reading the
//! result of [`Service::to_json`] gives the same service.

use std::{collections::BTreeMap, fmt};

use model::fold;
use serde_json::{Map, json};
use thiserror::Error;

use super::{AccessLevel, Action, ConditionKey, ResourceType, Service};
use crate::{
    Position, cause,
    json::{self, Json, Value},
};

/// The size limit of a file.
pub const FILE_BYTES_MAX: usize = 8 << 20;
/// The most items in one list of a file.
pub const ITEMS_MAX: usize = 5_000;
/// The size limit of a name or an ARN format.
pub const NAME_BYTES_MAX: usize = 512;
/// The size limit of a service prefix.
pub const PREFIX_BYTES_MAX: usize = 64;
/// The most entries with one name. Services that share a prefix can repeat a name.
const COPIES_MAX: usize = 8;

/// The members of `Annotations.Properties`. The first one that is true decides.
const PROPERTIES: [(&str, AccessLevel); 4] = [
    ("IsPermissionManagement", AccessLevel::PermissionsManagement),
    ("IsTaggingOnly", AccessLevel::Tagging),
    ("IsWrite", AccessLevel::Write),
    ("IsList", AccessLevel::List),
];

/// A malformed description of a service.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct CatalogError {
    position: Option<Position>,
    cause: String,
}

impl fmt::Display for CatalogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(Position { line, column }) = self.position {
            write!(f, "line {line}, column {column}: ")?;
        }
        f.write_str(&self.cause)
    }
}

impl Service {
    /// Reads one file of AWS's service reference, or an application's file in the same shape.
    ///
    /// # Errors
    /// When the text is malformed or over a limit.
    pub fn parse(text: &str) -> Result<Self, CatalogError> {
        if text.len() > FILE_BYTES_MAX {
            let cause = format!("the file is over the limit of {FILE_BYTES_MAX} bytes");
            return Err(CatalogError { position: None, cause });
        }
        let json = json::read(text)
            .map_err(|error| CatalogError { position: error.position(), cause: error.reason() })?;
        Reader { text }.service(&json)
    }

    /// Returns compact JSON with the members that [`Self::parse`] reads.
    pub fn to_json(&self) -> String {
        let action = |action: &Action| {
            let Action { name, access_level, resource_types, condition_keys } = action;
            let resources = resource_types.iter().map(|name| json!({ "Name": name })).collect();
            let mut object = named(
                name,
                [("Resources", resources), ("ActionConditionKeys", json!(condition_keys))],
            );
            if let Some((property, _)) = PROPERTIES.iter().find(|(_, level)| level == access_level)
            {
                object
                    .insert("Annotations".to_owned(), json!({ "Properties": { *property: true } }));
            }
            object
        };
        let resource = |ResourceType { name, arn_formats, condition_keys }: &ResourceType| {
            named(
                name,
                [("ARNFormats", json!(arn_formats)), ("ConditionKeys", json!(condition_keys))],
            )
        };
        let key =
            |ConditionKey { name, types }: &ConditionKey| named(name, [("Types", json!(types))]);
        let lists = [
            ("Actions", self.actions().map(action).collect()),
            ("Resources", self.resource_types().map(resource).collect()),
            ("ConditionKeys", self.condition_keys().map(key).collect()),
        ];
        serde_json::Value::Object(named(&self.name, lists)).to_string()
    }
}

/// Returns an object with a `Name` and the lists that are not empty.
fn named<const N: usize>(
    name: &str,
    lists: [(&str, serde_json::Value); N],
) -> Map<String, serde_json::Value> {
    let filled = lists.into_iter().filter(|(_, list)| list.get(0).is_some());
    let members = [("Name", name.into())].into_iter().chain(filled);
    members.map(|(key, value)| (key.to_owned(), value)).collect()
}

struct Reader<'a> {
    text: &'a str,
}

impl Reader<'_> {
    fn service(&self, json: &Json) -> Result<Service, CatalogError> {
        let (name, at) = self.name(json, "the service")?;
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-.".contains(&byte);
        if name.len() > PREFIX_BYTES_MAX || !name.bytes().all(is_plain) {
            let expected = format!("at most {PREFIX_BYTES_MAX} letters, digits, hyphens and dots");
            return self.fail(at, cause::invalid("service prefix", name, &expected));
        }
        let (mut service, mut seen) = (Service::new(name), BTreeMap::new());
        for item in self.list(json, "Actions")? {
            let action = self.action(item)?;
            self.count(&mut seen, "action", &fold(&action.name), item)?;
            service.add_action(action);
        }
        if service.actions.is_empty() {
            return self.fail(json.at, "the service needs a non-empty `Actions`".to_owned());
        }
        for item in self.list(json, "Resources")? {
            let name = self.name(item, "a resource type")?.0.to_owned();
            self.count(&mut seen, "resource type", &name, item)?;
            service.add_resource_type(ResourceType {
                name,
                arn_formats: self.strings(item, "ARNFormats")?,
                condition_keys: self.strings(item, "ConditionKeys")?,
            });
        }
        for item in self.list(json, "ConditionKeys")? {
            let name = self.name(item, "a condition key")?.0.to_owned();
            self.count(&mut seen, "condition key", &fold(&name), item)?;
            service.add_condition_key(ConditionKey { name, types: self.strings(item, "Types")? });
        }
        Ok(service)
    }

    fn action(&self, json: &Json) -> Result<Action, CatalogError> {
        let (name, at) = self.name(json, "an action")?;
        if name.contains([':', '*', '?']) || name.contains(char::is_whitespace) {
            let expected = "a name without a service prefix, wildcards or spaces";
            return self.fail(at, cause::invalid("action", name, expected));
        }
        let mut condition_keys = self.strings(json, "ActionConditionKeys")?;
        let mut resource_types = Vec::new();
        for resource in self.list(json, "Resources")? {
            resource_types.push(self.name(resource, "an action's resource")?.0.to_owned());
            condition_keys.extend(self.strings(resource, "ConditionKeys")?);
        }
        condition_keys.sort();
        condition_keys.dedup();
        if condition_keys.len() > ITEMS_MAX {
            return self.fail(at, format!("an action has at most {ITEMS_MAX} condition keys"));
        }
        let access_level = self.access_level(json)?;
        Ok(Action { name: name.to_owned(), access_level, resource_types, condition_keys })
    }

    fn access_level(&self, action: &Json) -> Result<AccessLevel, CatalogError> {
        let mut level = None;
        if let Some(annotations) = self.member(action, "an action", "Annotations")?
            && let Some(properties) = self.member(annotations, "`Annotations`", "Properties")?
        {
            for (key, meaning) in PROPERTIES {
                match self.member(properties, "`Properties`", key)? {
                    Some(Json { value: Value::Bool(true), .. }) => level = level.or(Some(meaning)),
                    Some(Json { value: Value::Bool(false), .. }) | None => {}
                    Some(other) => return self.fail(other.at, cause::wrong_type(key, "a Boolean")),
                }
            }
        }
        Ok(level.unwrap_or(AccessLevel::Read))
    }

    /// Limits the entries with one name, because merging many would take quadratic time.
    fn count(
        &self,
        seen: &mut BTreeMap<(&'static str, String), usize>,
        noun: &'static str,
        name: &str,
        item: &Json,
    ) -> Result<(), CatalogError> {
        let copies = seen.entry((noun, name.to_owned())).or_default();
        *copies += 1;
        if *copies <= COPIES_MAX {
            return Ok(());
        }
        self.fail(item.at, format!("the file has this {noun} more than {COPIES_MAX} times"))
    }

    /// Returns the `Name` of an object, and its offset.
    fn name<'j>(&self, json: &'j Json, noun: &str) -> Result<(&'j str, usize), CatalogError> {
        match self.member(json, noun, "Name")? {
            Some(name) => Ok((self.string(name, "Name")?, name.at)),
            None => self.fail(json.at, format!("{noun} needs a `Name` (case-sensitive)")),
        }
    }

    fn strings(&self, json: &Json, key: &str) -> Result<Vec<String>, CatalogError> {
        self.list(json, key)?.iter().map(|item| self.string(item, key).map(str::to_owned)).collect()
    }

    fn string<'j>(&self, json: &'j Json, key: &str) -> Result<&'j str, CatalogError> {
        if let Value::String(text) = &json.value
            && (1..=NAME_BYTES_MAX).contains(&text.len())
            && !text.contains(char::is_control)
        {
            return Ok(text);
        }
        let expected = format!("1 to {NAME_BYTES_MAX} bytes without control characters");
        self.fail(json.at, format!("`{key}` takes strings of {expected}"))
    }

    fn list<'j>(&self, json: &'j Json, key: &str) -> Result<&'j [Json], CatalogError> {
        match self.member(json, "an item", key)? {
            None => Ok(&[]),
            Some(Json { value: Value::Array(items), .. }) if items.len() <= ITEMS_MAX => Ok(items),
            Some(other) => {
                let expected = format!("an array of at most {ITEMS_MAX} items");
                self.fail(other.at, cause::wrong_type(key, &expected))
            }
        }
    }

    /// Returns a member of an object. `null` counts as absent.
    fn member<'j>(
        &self,
        json: &'j Json,
        noun: &str,
        key: &str,
    ) -> Result<Option<&'j Json>, CatalogError> {
        let Value::Object(members) = &json.value else {
            return self.fail(json.at, format!("{noun} must be a JSON object"));
        };
        let value = members.iter().find(|member| member.key == key).map(|member| &member.value);
        Ok(value.filter(|json| !matches!(json.value, Value::Null)))
    }

    fn fail<T>(&self, at: usize, cause: String) -> Result<T, CatalogError> {
        Err(CatalogError { position: Some(Position::of(self.text, at)), cause })
    }
}
