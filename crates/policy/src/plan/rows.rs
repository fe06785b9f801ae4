//! Describes an application's rows: the template of their ARNs, and the columns of their keys.
//!
//! **Invariants.** A column's name has only letters, digits, `_` and dots, so quoting it is safe.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::fold;
use thiserror::Error;

use super::Part;
use crate::pattern::ARN_COLONS;

const COLUMNS_MAX: usize = 100;
const ABSENT_KEYS_MAX: usize = 200;
const VARIABLES_MAX: usize = 8;
const KEY_BYTES_MAX: usize = 256;
/// A schema, a table and a column.
const IDENTIFIERS_MAX: usize = 3;
/// PostgreSQL truncates a longer identifier.
const IDENTIFIER_BYTES_MAX: usize = 63;

/// The type of a column, which fixes the text that a check sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ColumnType {
    /// Any value that the database can cast to text.
    Text,
    /// A signed integer of up to 64 bits, in decimal digits.
    Integer,
    /// `true` or `false`.
    Boolean,
}

/// A column of the application's query.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Column {
    name: Arc<str>,
    kind: ColumnType,
}

impl Column {
    /// Returns its name, such as `orders.team`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns its type.
    pub fn kind(&self) -> ColumnType {
        self.kind
    }
}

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
            let kind = types.get(name.as_str()).copied().unwrap_or(ColumnType::Text);
            let column = Column { name: name.as_str().into(), kind };
            let earlier = if key.contains(':') {
                keys.insert(fold(key), column)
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
        Ok(Self { resource: parse_template(template, &variables)?, keys, absent })
    }

    /// Returns all resources whose ARN begins with `prefix`. They have no keys of their own.
    pub fn under(prefix: &str) -> Self {
        let column = Column { name: "rest".into(), kind: ColumnType::Text };
        let resource = vec![Part::Text(prefix.to_owned()), variable(column)];
        Self { resource, keys: BTreeMap::new(), absent: vec!["*".to_owned()] }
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

    /// Returns true if rows might have a key that has no column.
    pub(super) fn may_have(&self, key: &str) -> bool {
        let is_of_resource = match key.split_once(':') {
            Some(("aws", name)) => name.starts_with("resourcetag/"),
            Some((namespace, _)) => namespace != "saml",
            None => false,
        };
        let covers = |absent: &String| match absent.strip_suffix('*') {
            Some(prefix) => key.starts_with(prefix),
            None => key == absent,
        };
        is_of_resource && !self.absent.iter().any(covers)
    }
}

fn parse_types<'a>(
    types: &'a [(String, String)],
    columns: &[(String, String)],
) -> Result<BTreeMap<&'a str, ColumnType>, BadRows> {
    let mut parsed = BTreeMap::new();
    for (name, kind) in types {
        let refuse = |problem| Err(bad("types", format!("has `{name:.100}`{problem}")));
        let kind = match kind.as_str() {
            "text" => ColumnType::Text,
            "integer" => ColumnType::Integer,
            "boolean" => ColumnType::Boolean,
            _ => return refuse(", whose type must be text, integer or boolean"),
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
