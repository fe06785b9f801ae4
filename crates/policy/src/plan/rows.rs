//! Describes an application's rows: the template of their ARNs, and the columns of their keys.
//!
//! **Invariants.** A column's name has only letters, digits, `_` and dots, so quoting it is safe.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::fold;
use thiserror::Error;

use super::{
    Column, ColumnType, Part,
    column::{List, Relation},
};
use crate::{context::covers, facts, is_assumption, pattern::ARN_COLONS};

const COLUMNS_MAX: usize = 100;
const ABSENT_KEYS_MAX: usize = 200;
const RELATION_TESTS_MAX: usize = 8;
const VARIABLES_MAX: usize = 8;
const KEY_BYTES_MAX: usize = 256;
/// A schema, a table and a column.
const IDENTIFIERS_MAX: usize = 3;
/// PostgreSQL truncates a longer identifier.
const IDENTIFIER_BYTES_MAX: usize = 63;

/// An invalid description of rows.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("`{field}` {problem}")]
pub struct BadRows {
    /// The field of the request.
    pub field: &'static str,
    /// The end of a sentence that begins with the field's name.
    pub problem: String,
}

/// The resources that a plan is about.
#[derive(Clone, Debug)]
pub struct Rows {
    /// The template, as text and columns.
    pub(super) resource: Vec<Part>,
    /// The columns of condition keys, by folded key.
    keys: BTreeMap<String, Column>,
    /// The only value of each relation, by folded key.
    only_items: BTreeMap<String, Column>,
    /// Folded keys, or prefixes with a final `*`.
    absent: Vec<String>,
}

impl Rows {
    /// Parses the fields of a request. `columns` maps template variables and condition keys to
    /// column names, and `types` maps column names to the names of types.
    ///
    /// # Errors
    /// When a field is malformed, is over its limit or contradicts another field.
    pub fn new(
        template: &str,
        columns: &[(String, String)],
        types: &[(String, String)],
        absent: &[String],
    ) -> Result<Self, BadRows> {
        within("columns", columns.len(), COLUMNS_MAX, "entries")?;
        within("types", types.len(), COLUMNS_MAX, "entries")?;
        within("absent", absent.len(), ABSENT_KEYS_MAX, "keys")?;
        let types = parse_types(types, columns)?;
        let (mut variables, mut keys) = (BTreeMap::new(), BTreeMap::new());
        for (key, name) in columns {
            within("columns", key.len(), KEY_BYTES_MAX, "bytes in a key")?;
            check_name(name)?;
            let (kind, list) =
                types.get(name.as_str()).cloned().unwrap_or((ColumnType::Text, None));
            let column = Column { name: name.as_str().into(), kind, list };
            let earlier = if key.contains(':') {
                keys.insert(fold(key), column)
            } else if !column.has_text() {
                let problem = format!("makes the variable `{key}` a list, a number or a time");
                return Err(bad("types", problem));
            } else {
                variables.insert(key.as_str(), column)
            };
            if earlier.is_some() {
                return Err(bad("columns", format!("has `{key}` twice")));
            }
        }
        for key in absent {
            within("absent", key.len(), KEY_BYTES_MAX, "bytes in a key")?;
            if keys.contains_key(&fold(key)) {
                return Err(bad("absent", format!("has `{key}`, which is in `columns`")));
            }
        }
        let absent = absent.iter().map(|key| fold(key)).collect();
        let resource = parse_template(template, &variables)?;
        Ok(Self { resource, keys, only_items: BTreeMap::new(), absent })
    }

    /// Adds a condition key whose values are in the rows of another table.
    ///
    /// # Errors
    /// When the relation is malformed, or the key already has a column.
    pub fn add_relation(&mut self, key: &str, relation: Relation) -> Result<(), BadRows> {
        let refuse = |problem| bad("relations", format!("has `{key:.100}`, {problem}"));
        let Relation { table, column, key: foreign_key, references, kind, equal } = &relation;
        within("relations", self.keys.len() + 1, COLUMNS_MAX, "entries with `columns`")?;
        within("relations", equal.len(), RELATION_TESTS_MAX, "tests in `where`")?;
        let longest = equal.values().map(String::len).fold(key.len(), usize::max);
        within("relations", longest, KEY_BYTES_MAX, "bytes in a key or a value")?;
        let own = [column, foreign_key].into_iter().chain(equal.keys());
        for name in own.clone().chain([table, references]) {
            check_name(name).map_err(|bad| BadRows { field: "relations", ..bad })?;
        }
        if own.into_iter().any(|name| name.contains('.')) || !references.contains('.') {
            return Err(refuse("in which `references`, and no other column, must name its table"));
        }
        let kind = ColumnType::parse(if kind.is_empty() { "text" } else { kind });
        let kind = kind.ok_or_else(|| refuse("whose `type` is unknown or a list"))?;
        let relation = Arc::new(relation);
        let (name, list) = (format!("{key}[0]").into(), Some(List::OnlyItem(relation.clone())));
        self.only_items.insert(fold(key), Column { name, kind, list });
        let list = Some(List::Relation(relation));
        let earlier = self.keys.insert(fold(key), Column { name: key.into(), kind, list });
        if earlier.is_some() || !key.contains(':') || self.absent.contains(&fold(key)) {
            return Err(refuse("which must be a condition key that no other field has"));
        }
        Ok(())
    }

    /// Returns all resources whose ARN begins with `prefix`. They have no keys of their own.
    pub fn under(prefix: &str) -> Self {
        let column = Column::new("rest", ColumnType::Text);
        let mut rows = Self::only(prefix);
        rows.resource.push(variable(column));
        rows
    }

    /// Returns one resource, which has no keys of its own.
    pub fn only(arn: &str) -> Self {
        let (keys, only_items) = Default::default();
        let (resource, absent) = (vec![Part::Text(arn.to_owned())], vec!["*".to_owned()]);
        Self { resource, keys, only_items, absent }
    }

    /// Returns the condition keys that have a column, in lower case.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.keys.keys().map(String::as_str)
    }

    /// Declares more keys absent, unless they have a column.
    pub fn add_absent(&mut self, keys: impl IntoIterator<Item = String>) {
        self.absent.extend(keys.into_iter().map(|key| fold(&key)));
    }

    /// Returns the text that every row's ARN begins with.
    pub fn prefix(&self) -> &str {
        if let Some(Part::Text(text)) = self.resource.first() { text } else { "" }
    }

    /// Returns true if no row can change the account that its ARN names.
    pub fn has_fixed_account(&self) -> bool {
        let prefix = self.prefix();
        self.has_fixed_fields() || !(prefix.starts_with("arn:") || "arn:".starts_with(prefix))
    }

    /// Returns true if a row may be a role whose trust policy must allow `action`.
    pub fn may_be_assumed(&self, action: &str) -> bool {
        const ROLE: &str = "arn:aws:iam:::role/";
        let prefix = self.prefix();
        if self.has_fixed_resource() {
            return is_assumption(action, prefix);
        }
        let parts = Vec::from_iter(prefix.splitn(ARN_COLONS + 1, ':'));
        let may_be_role = match parts[..] {
            [_, _, service, _, _, name] => {
                service == "iam" && (name.starts_with("role/") || "role/".starts_with(name))
            }
            [_, _, service, _, ..] => service == "iam",
            _ => true,
        };
        may_be_role && is_assumption(action, ROLE)
    }

    /// Returns true if no row can change the first five fields of its ARN.
    pub(super) fn has_fixed_fields(&self) -> bool {
        self.has_fixed_resource() || self.prefix().matches(':').count() >= ARN_COLONS
    }

    pub(super) fn has_fixed_resource(&self) -> bool {
        matches!(self.resource.as_slice(), [] | [Part::Text(_)])
    }

    pub(super) fn column(&self, key: &str) -> Option<&Column> {
        self.keys.get(key)
    }

    pub(super) fn only_item(&self, key: &str) -> Option<&Column> {
        self.only_items.get(key)
    }

    /// Returns true if rows might have a key that has no column.
    pub(super) fn may_have(&self, key: &str) -> bool {
        facts::is_of_resource(key) && !self.absent.iter().any(|absent| covers(absent, key))
    }
}

fn parse_types<'a>(
    types: &'a [(String, String)],
    columns: &[(String, String)],
) -> Result<BTreeMap<&'a str, (ColumnType, Option<List>)>, BadRows> {
    let mut parsed = BTreeMap::new();
    for (name, kind) in types {
        let refuse = |problem| Err(bad("types", format!("has `{name:.100}`{problem}")));
        let (item, list) = match kind.strip_suffix("[]") {
            Some(item) => (item, Some(List::Array)),
            None if kind == "json" => ("text", Some(List::Json)),
            None if kind == "json_scalars" => ("text", Some(List::JsonScalars)),
            None => (kind.as_str(), None),
        };
        let Some(kind) = ColumnType::parse(item).map(|kind| (kind, list)) else {
            return refuse(
                ", whose type must be text, integer, boolean, number, uuid, time, enum, json, \
                 json_scalars or an array such as text[]",
            );
        };
        if !columns.iter().any(|(_, column)| column == name) {
            return refuse(", which is not a column name in `columns`");
        }
        if parsed.insert(name.as_str(), kind).is_some() {
            return refuse(" twice");
        }
    }
    Ok(parsed)
}

fn check_name(name: &str) -> Result<(), BadRows> {
    let is_identifier = |part: &str| {
        (1..=IDENTIFIER_BYTES_MAX).contains(&part.len())
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    if name.split('.').all(is_identifier) && name.split('.').count() <= IDENTIFIERS_MAX {
        return Ok(());
    }
    let rule = format!(
        "up to {IDENTIFIERS_MAX} identifiers joined by dots, each of 1 to {IDENTIFIER_BYTES_MAX} \
         letters, digits or `_`"
    );
    Err(bad("columns", format!("has the column name `{name:.100}`, which must be {rule}")))
}

fn parse_template(template: &str, columns: &BTreeMap<&str, Column>) -> Result<Vec<Part>, BadRows> {
    let (mut parts, mut used) = (Vec::new(), Vec::new());
    let unmatched = || bad("resource", "has an unmatched brace: write a literal one twice".into());
    let mut chars = template.chars();
    while let Some(c) = chars.next() {
        let rest = chars.as_str();
        match c {
            '{' | '}' if rest.starts_with(c) => {
                chars.next();
                Part::push_char(&mut parts, c);
            }
            '{' => {
                let (name, after) = rest.split_once('}').ok_or_else(unmatched)?;
                let column = columns.get(name).ok_or_else(|| {
                    bad("columns", format!("has no column for the variable `{name:.100}`"))
                })?;
                used.push(name);
                within("resource", used.len(), VARIABLES_MAX, "variables")?;
                parts.push(variable(column.clone()));
                chars = after.chars();
            }
            '}' => return Err(unmatched()),
            _ => Part::push_char(&mut parts, c),
        }
    }
    let used = BTreeSet::from_iter(used);
    match columns.keys().find(|name| !used.contains(*name)) {
        None => Ok(parts),
        Some(name) => Err(bad(
            "columns",
            format!("has `{name}`, which is not a variable of `resource` or a condition key"),
        )),
    }
}

fn variable(column: Column) -> Part {
    Part::Column { column, if_null: Some(String::new()) }
}

fn within(field: &'static str, size: usize, max: usize, unit: &str) -> Result<(), BadRows> {
    if size <= max { Ok(()) } else { Err(bad(field, format!("is over its limit of {max} {unit}"))) }
}

fn bad(field: &'static str, problem: String) -> BadRows {
    BadRows { field, problem }
}
