//! Filters (RFC 7644, section 3.4.2.2), and their evaluation on a resource.

mod parse;

use model::{Timestamp, fold};
use serde_json::Value;

use crate::{
    Error, Object, ResourceType, is_unassigned, items,
    schema::{Attribute, Path, Type},
};

/// The longest filter.
pub const FILTER_BYTES_MAX: usize = 2048;
/// The deepest nesting of parentheses and brackets in a filter.
pub const FILTER_DEPTH_MAX: usize = 16;

/// A filter whose attributes exist in the schema.
#[derive(Clone, Debug)]
pub struct Filter(Expression);

#[derive(Clone, Debug)]
enum Expression {
    And(Vec<Expression>),
    Or(Vec<Expression>),
    Not(Box<Expression>),
    Present(Path),
    Compare(Path, Operator, Value),
    /// `path[expression]`: one value of the attribute must match the whole expression.
    Within(Path, Box<Expression>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    Equal,
    NotEqual,
    Contains,
    StartsWith,
    EndsWith,
    Greater,
    AtLeast,
    Less,
    AtMost,
}

impl Filter {
    /// Parses a filter for one type of resource.
    ///
    /// # Errors
    /// When it is malformed, names an unknown attribute or is over a limit.
    pub fn parse(kind: ResourceType, text: &str) -> Result<Self, Error> {
        Self::parse_within(kind.schema(), text)
    }

    /// Returns true if the resource matches.
    pub fn matches(&self, resource: &Value) -> bool {
        self.0.matches(resource)
    }

    /// Returns texts, one of which the attribute equals in every match. An index can then replace
    /// a scan. Returns `None` if the filter does not limit the attribute in this way.
    pub fn candidates(&self, attribute: &str) -> Option<Vec<&str>> {
        self.0.candidates(attribute)
    }

    /// Returns true if the result depends on this top-level attribute.
    pub fn reads(&self, attribute: &str) -> bool {
        self.0.reads(attribute)
    }

    pub(crate) fn parse_within(parent: &'static Attribute, text: &str) -> Result<Self, Error> {
        parse::parse(parent, text).map(Self)
    }

    /// Returns the smallest matching object, if the filter is one `eq` test.
    pub(crate) fn example(&self) -> Option<Object> {
        let Expression::Compare(path, Operator::Equal, value) = &self.0 else { return None };
        Some(Object::from_iter([(path.first()?.name.to_owned(), value.clone())]))
    }
}

impl Expression {
    fn matches(&self, object: &Value) -> bool {
        match self {
            Self::And(parts) => parts.iter().all(|part| part.matches(object)),
            Self::Or(parts) => parts.iter().any(|part| part.matches(object)),
            Self::Not(inner) => !inner.matches(object),
            Self::Present(path) => any(object, path, &|value| !is_unassigned(value) && value != ""),
            Self::Within(path, inner) => any(object, path, &|value| inner.matches(value)),
            Self::Compare(path, Operator::NotEqual, _) if !any(object, path, &|_| true) => true,
            Self::Compare(path, operator, wanted) => path.last().is_some_and(|attribute| {
                let wanted = comparable(attribute, wanted);
                any(object, path, &|value| operator.holds(&comparable(attribute, value), &wanted))
            }),
        }
    }

    fn candidates(&self, name: &str) -> Option<Vec<&str>> {
        match self {
            Self::And(parts) => parts.iter().find_map(|part| part.candidates(name)),
            Self::Or(parts) => {
                let each: Option<Vec<_>> = parts.iter().map(|part| part.candidates(name)).collect();
                Some(each?.concat())
            }
            Self::Compare(path, Operator::Equal, value) if self.reads(name) && path.len() == 1 => {
                Some(vec![value.as_str()?])
            }
            Self::Not(_) | Self::Present(_) | Self::Compare(..) | Self::Within(..) => None,
        }
    }

    fn reads(&self, name: &str) -> bool {
        match self {
            Self::And(parts) | Self::Or(parts) => parts.iter().any(|part| part.reads(name)),
            Self::Not(inner) => inner.reads(name),
            Self::Present(path) | Self::Compare(path, ..) | Self::Within(path, _) => {
                path.first().is_some_and(|first| first.name == name)
            }
        }
    }
}

impl Operator {
    fn holds(self, value: &str, wanted: &str) -> bool {
        match self {
            Self::Equal => value == wanted,
            Self::NotEqual => value != wanted,
            Self::Contains => value.contains(wanted),
            Self::StartsWith => value.starts_with(wanted),
            Self::EndsWith => value.ends_with(wanted),
            Self::Greater => value > wanted,
            Self::AtLeast => value >= wanted,
            Self::Less => value < wanted,
            Self::AtMost => value <= wanted,
        }
    }
}

/// Returns true if any value at the path passes the test.
fn any(value: &Value, path: &[&Attribute], test: &dyn Fn(&Value) -> bool) -> bool {
    let [first, rest @ ..] = path else { return test(value) };
    value.get(first.name).is_some_and(|child| items(child).iter().any(|it| any(it, rest, test)))
}

/// Returns a text that sorts as the value does. Times become UTC, in whole seconds.
fn comparable(attribute: &Attribute, value: &Value) -> String {
    match value.as_str() {
        Some(text) if attribute.kind == Type::DateTime => {
            time(text).unwrap_or_default().to_string()
        }
        Some(text) if attribute.case_exact => text.to_owned(),
        Some(text) => fold(text),
        None => value.to_string(),
    }
}

/// Parses an RFC 3339 time, and drops the fraction of a second.
fn time(text: &str) -> Option<Timestamp> {
    model::time::parse_instant(text).ok().map(|time| Timestamp::from_secs(time.secs()))
}
