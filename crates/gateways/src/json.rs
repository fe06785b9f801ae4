//! Reads JSON bodies. Each error names the path of its field.

use serde_json::{Map, Value};
use thiserror::Error;

/// A field of a request is missing, malformed or over a limit.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("`{path}` {problem}")]
pub struct InvalidField {
    path: String,
    problem: String,
}

impl InvalidField {
    pub(crate) fn new(path: &str, problem: impl Into<String>) -> Self {
        Self { path: path.to_owned(), problem: problem.into() }
    }
}

/// Parses a body that must be a JSON object.
pub(crate) fn parse(body: &[u8]) -> Result<Value, InvalidField> {
    let measured = model::json::Limits::OTHER.check(body);
    measured.map_err(|over| InvalidField::new("body", over.to_string()))?;
    let problem = match serde_json::from_slice::<Value>(body) {
        Ok(value) if value.is_object() => return Ok(value),
        Ok(_) => "must be an object".to_owned(),
        Err(error) => format!("is not valid JSON: {error}"),
    };
    Err(InvalidField::new("body", problem))
}

/// A JSON value and its path. An absent field is `null`.
#[derive(Clone)]
pub(crate) struct Field<'a> {
    path: String,
    pub(crate) value: &'a Value,
}

impl<'a> Field<'a> {
    pub(crate) fn root(value: &'a Value) -> Self {
        Self { path: String::new(), value }
    }

    pub(crate) fn get(&self, name: &str) -> Result<Self, InvalidField> {
        let value = self.members()?.and_then(|members| members.get(name)).unwrap_or(&Value::Null);
        let dot = if self.path.is_empty() { "" } else { "." };
        Ok(Self { path: format!("{}{dot}{name}", self.path), value })
    }

    pub(crate) fn present(self) -> Option<Self> {
        (!self.value.is_null()).then_some(self)
    }

    pub(crate) fn members(&self) -> Result<Option<&'a Map<String, Value>>, InvalidField> {
        self.typed(Value::as_object, "an object")
    }

    pub(crate) fn items(&self, items_max: usize) -> Result<Vec<Self>, InvalidField> {
        let Some(items) = self.typed(Value::as_array, "an array")? else { return Ok(Vec::new()) };
        self.within(items.len(), items_max, "items")?;
        let item = |(index, value)| Self { path: format!("{}[{index}]", self.path), value };
        Ok(items.iter().enumerate().map(item).collect())
    }

    pub(crate) fn count(&self) -> Result<Option<u64>, InvalidField> {
        self.typed(Value::as_u64, "a non-negative integer")
    }

    pub(crate) fn text(&self, bytes_max: usize) -> Result<&'a str, InvalidField> {
        match self.text_or_empty(bytes_max)? {
            "" => Err(self.invalid("is missing")),
            text => Ok(text),
        }
    }

    pub(crate) fn text_or_empty(&self, bytes_max: usize) -> Result<&'a str, InvalidField> {
        let text = self.typed(Value::as_str, "a string")?.unwrap_or_default();
        self.within(text.len(), bytes_max, "bytes").map(|()| text)
    }

    pub(crate) fn within(&self, size: usize, max: usize, unit: &str) -> Result<(), InvalidField> {
        if size > max {
            return Err(self.invalid(format!("is over its limit of {max} {unit}")));
        }
        Ok(())
    }

    pub(crate) fn invalid(&self, problem: impl Into<String>) -> InvalidField {
        InvalidField::new(&self.path, problem)
    }

    fn typed<T>(
        &self,
        read: impl FnOnce(&'a Value) -> Option<T>,
        expected: &str,
    ) -> Result<Option<T>, InvalidField> {
        match read(self.value) {
            None if !self.value.is_null() => Err(self.invalid(format!("must be {expected}"))),
            value => Ok(value),
        }
    }
}
