//! Takes the members of a request's JSON object one by one.

use serde_json::{Map, Value};

use super::CANNOT_PARSE;
use crate::ApiError;

/// The most characters of an unknown member's name that an error repeats.
const NAME_CHARS_MAX: usize = 64;

/// The members that no parser has taken yet.
pub(super) struct Body(Map<String, Value>);

impl Body {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, ApiError> {
        model::json::Limits::OTHER.check(bytes).map_err(|over| ApiError {
            code: CANNOT_PARSE,
            ..ApiError::validation(format!("The body {over}"))
        })?;
        serde_json::from_slice(bytes).map(Self).map_err(|error| {
            let cause =
                if error.is_data() { "it has another type".to_owned() } else { error.to_string() };
            let message = format!("The body must be a JSON object: {cause}");
            ApiError { code: CANNOT_PARSE, ..ApiError::validation(message) }
        })
    }

    pub(super) fn text(&mut self, name: &str) -> Result<String, ApiError> {
        match self.take(name) {
            Some(Value::String(text)) => Ok(text),
            Some(_) => Err(invalid(name, "must be a string")),
            None => Err(invalid(name, "is required")),
        }
    }

    pub(super) fn choice(
        &mut self,
        name: &str,
        values: &[&'static str],
    ) -> Result<&'static str, ApiError> {
        self.optional_choice(name, values)?.ok_or_else(|| invalid(name, "is required"))
    }

    pub(super) fn optional_choice(
        &mut self,
        name: &str,
        values: &[&'static str],
    ) -> Result<Option<&'static str>, ApiError> {
        let Some(given) = self.take(name) else { return Ok(None) };
        let known = values.iter().find(|value| given.as_str() == Some(value));
        let rule = || invalid(name, &format!("must be one of {}", values.join(", ")));
        known.copied().map(Some).ok_or_else(rule)
    }

    /// Returns `None` if the member is absent.
    pub(super) fn list(&mut self, name: &str, max: usize) -> Result<Option<Vec<Value>>, ApiError> {
        match self.take(name) {
            Some(Value::Array(items)) if items.len() <= max => Ok(Some(items)),
            Some(_) => Err(invalid(name, &format!("must be a list whose length is at most {max}"))),
            None => Ok(None),
        }
    }

    /// Reads an item of the list `name` as an object.
    pub(super) fn of_item(name: &str, item: Value) -> Result<Self, ApiError> {
        let Value::Object(members) = item else { return Err(invalid(name, "must hold objects")) };
        Ok(Self(members))
    }

    /// Refuses a member that no parser took.
    pub(super) fn finish(self) -> Result<(), ApiError> {
        self.0.keys().next().map_or(Ok(()), |name| {
            let name: String = name.chars().take(NAME_CHARS_MAX).collect();
            Err(invalid(&name, "is not a member of this request"))
        })
    }

    fn take(&mut self, name: &str) -> Option<Value> {
        self.0.remove(name).filter(|value| !value.is_null())
    }
}

pub(super) fn invalid(name: &str, rule: &str) -> ApiError {
    ApiError::validation(format!("`{name}` {rule}"))
}
