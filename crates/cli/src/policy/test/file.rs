//! The format of a test file.

use std::{
    fmt::Display,
    ops::Range,
    path::{Path, PathBuf},
};

use serde::Deserialize;
use toml::{Spanned, Table, Value};

use crate::{Error, text_file, toml_file};

/// A parsed file.
pub(super) struct TestFile {
    pub(super) path: PathBuf,
    text: String,
    pub(super) content: Content,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Content {
    /// Identity policies.
    #[serde(default)]
    pub(super) policies: Vec<Spanned<PathBuf>>,
    pub(super) boundary: Option<Spanned<PathBuf>>,
    /// Service control policies of one level.
    #[serde(default)]
    pub(super) scps: Vec<Spanned<PathBuf>>,
    /// An export, in place of the three above.
    pub(super) account: Option<Spanned<PathBuf>>,
    /// The default of the tests and proofs.
    pub(super) principal: Option<String>,
    /// Keys for every test. Proofs do not use them.
    #[serde(default)]
    pub(super) context: Table,
    /// Absent keys for every test.
    #[serde(default)]
    pub(super) absent: Vec<String>,
    #[serde(default)]
    pub(super) test: Vec<Spanned<Test>>,
    #[serde(default)]
    pub(super) never: Vec<Spanned<Never>>,
}

/// Requests with their expected verdict.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Test {
    pub(super) name: Option<String>,
    pub(super) principal: Option<String>,
    pub(super) action: Value,
    pub(super) resource: Option<Value>,
    #[serde(default)]
    pub(super) context: Table,
    pub(super) strict: Option<bool>,
    #[serde(default)]
    pub(super) absent: Vec<String>,
    pub(super) resource_policy: Option<Spanned<PathBuf>>,
    pub(super) expect: Expect,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Expect {
    Allow,
    Deny,
    ExplicitDeny,
    ImplicitDeny,
}

/// A claim that no request of some patterns is allowed.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Never {
    pub(super) name: Option<String>,
    pub(super) principal: Option<String>,
    /// The principals that a proof about the whole account leaves out.
    #[serde(default)]
    pub(super) except: Vec<String>,
    pub(super) action: Value,
    pub(super) resource: Option<Value>,
    #[serde(default)]
    pub(super) context: Table,
    /// A policy's `Condition`, which limits the claim to the requests that meet it.
    pub(super) condition: Option<Table>,
    /// If false, the proof leaves out the roles that a principal can assume.
    pub(super) follow_roles: Option<bool>,
}

pub(super) fn read(path: &Path) -> Result<TestFile, Error> {
    let failed = |cause: &dyn Display| Error::Usage(format!("{}: {cause}", path.display()));
    let text = text_file::read(path).map_err(|error| failed(&error))?;
    let content = toml_file::parse(&text).map_err(|cause| failed(&cause))?;
    Ok(TestFile { path: path.to_owned(), text, content })
}

impl TestFile {
    pub(super) fn line(&self, span: &Range<usize>) -> usize {
        text_file::line_at(self.text.as_bytes(), span.start)
    }

    pub(super) fn fault(&self, span: &Range<usize>, cause: impl Display) -> Error {
        Error::Usage(format!("{}: line {}: {cause}", self.path.display(), self.line(span)))
    }

    /// Returns a path that the file gives relative to itself.
    pub(super) fn resolve(&self, relative: &Spanned<PathBuf>) -> PathBuf {
        self.path.parent().unwrap_or(Path::new("")).join(relative.get_ref())
    }
}

/// Reads one value, or a list of them, as text.
pub(super) fn texts(field: &str, value: &Value) -> Result<Vec<String>, String> {
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Datetime(time) => Ok(time.to_string()),
        Value::Integer(_) | Value::Float(_) | Value::Boolean(_) => Ok(value.to_string()),
        Value::Array(_) | Value::Table(_) => Err(format!(
            "`{field}` must be a value or a list of values; quote a key that has a dot"
        )),
    };
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().map(text).collect()
}

/// Reads an action or resource, or a list of at least one. An omitted one is `*`.
pub(super) fn names(field: &str, value: Option<&Value>) -> Result<Vec<String>, String> {
    let names = value.map_or(Ok(vec!["*".to_owned()]), |value| texts(field, value))?;
    if names.is_empty() { Err(format!("`{field}` is an empty list")) } else { Ok(names) }
}

/// Reads condition keys. A key of a later table replaces that of an earlier one.
pub(super) fn context(tables: &[&Table]) -> Result<Vec<(String, Vec<String>)>, String> {
    let entries = tables.iter().copied().flatten();
    entries.map(|(key, value)| Ok((key.clone(), texts(key, value)?))).collect()
}
