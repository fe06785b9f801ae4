//! The named values of a request: path parameters, the query string and the form body.

use serde_json::Value;

use crate::Failure;

/// The most fields in one request.
pub const FIELDS_MAX: usize = 500;

/// Named values in request order. The type has no `Debug`, because values may be passwords.
#[derive(Clone, Default)]
pub struct Fields(Vec<(String, String)>);

impl Fields {
    /// Appends the fields of a query string or form body. Line ends become `\n`.
    ///
    /// # Errors
    /// When the total exceeds [`FIELDS_MAX`].
    pub fn parse(&mut self, encoded: &[u8]) -> Result<(), Failure> {
        for (name, value) in form_urlencoded::parse(encoded) {
            if self.0.len() >= FIELDS_MAX {
                return Err(Failure::new(400, format!("A form has at most {FIELDS_MAX} fields.")));
            }
            self.push(&name, &value.replace("\r\n", "\n"));
        }
        Ok(())
    }

    /// Returns the first value of a field, or an empty string.
    pub fn get(&self, name: &str) -> &str {
        self.iter().find(|(key, _)| *key == name).map_or("", |(_, value)| value)
    }

    /// Returns true if the field has a non-empty value, as a ticked checkbox does.
    pub fn has(&self, name: &str) -> bool {
        !self.get(name).is_empty()
    }

    /// Returns the distinct values of a field, sorted.
    pub fn all(&self, name: &str) -> std::collections::BTreeSet<&str> {
        self.iter().filter(|(key, _)| *key == name).map(|(_, value)| value).collect()
    }

    /// Appends a value.
    pub fn push(&mut self, name: &str, value: &str) {
        self.0.push((name.to_owned(), value.to_owned()));
    }

    /// Replaces all values of a field.
    pub fn set(&mut self, name: &str, value: &str) {
        self.remove(name);
        self.push(name, value);
    }

    /// Removes all values of a field.
    pub fn remove(&mut self, name: &str) {
        self.0.retain(|(key, _)| key != name);
    }

    /// Returns each name with its value.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the first value of each field, which templates read as `form`.
    pub fn to_json(&self) -> Value {
        self.0.iter().rev().cloned().collect()
    }
}

/// Returns `path` with a query string. Parameters with empty values are left out.
pub fn url(path: &str, parameters: &[(&str, &str)]) -> String {
    let parameters = parameters.iter().filter(|(_, value)| !value.is_empty());
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}
