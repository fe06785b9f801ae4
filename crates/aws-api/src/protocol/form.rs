//! The parameters of a query-protocol request: strict parsing, and typed reading that reports every
//! wrong value at once, as AWS does.
//!
//! **Invariants.** No parameter occurs twice, and none is left unread: [`Params::finish`] refuses
//! what the action does not have. A request has at most [`PARAMETERS_MAX`] parameters; its length
//! is bounded by who read it from the network. A secret parameter's value shows in no error.
//!
//! **Must not know:** the parameters of any action.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    fmt,
    str::FromStr,
};

use model::{Constraint, Secret};

use crate::{
    ApiError, Service,
    protocol::{
        percent,
        shape::{self, Shape, check_integer, check_length},
    },
};

/// The greatest number of parameters of one request.
pub const PARAMETERS_MAX: usize = 2_000;
/// A longer value is left out of the message about it.
const VALUE_SHOWN_CHARS_MAX: usize = 512;
/// What AWS puts in its message when `Version` is missing.
const NO_VERSION: &str = "NO_VERSION_SPECIFIED";

/// The content type of a body.
const FORM: &str = "application/x-www-form-urlencoded";

/// A form's parameters, each once.
pub struct Form {
    action: Option<String>,
    version: Option<String>,
    /// The action's own parameters, sorted by name.
    parameters: Vec<(String, String)>,
}

impl fmt::Debug for Form {
    /// Names only: values may be passwords.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let common =
            [self.action.as_ref().map(|_| "Action"), self.version.as_ref().map(|_| "Version")];
        let names = self.parameters().map(|(name, _)| name).chain(common.into_iter().flatten());
        BTreeSet::from_iter(names).fmt(f)
    }
}

impl Form {
    /// Parses a request's parameters, which are in its body or else in its query string. Those of a
    /// signature are none of them.
    pub fn read(content_type: &str, query: &str, body: &[u8]) -> Result<Self, ApiError> {
        let is_plain = |pair: &&str| {
            let name = pair.split('=').next().unwrap_or_default();
            !pair.is_empty() && !name.to_ascii_lowercase().starts_with("x-amz-")
        };
        let pairs: Vec<&str> = query.split('&').filter(is_plain).collect();
        match (pairs.is_empty(), body.is_empty()) {
            (true, false) => Self::parse(content_type, body),
            (_, true) => Self::parse(FORM, pairs.join("&").as_bytes()),
            (false, false) => Err(ApiError::malformed_query_string(
                "Parameters are in the body or in the query string, not in both",
            )),
        }
    }

    /// Parses a request's body. Refuses another content type, broken escapes, invalid UTF-8, a pair
    /// without `=`, a name that occurs twice and more than [`PARAMETERS_MAX`] parameters.
    pub fn parse(content_type: &str, body: &[u8]) -> Result<Self, ApiError> {
        check_content_type(content_type)?;
        let mut parameters = BTreeMap::new();
        if body.is_empty() {
            return Ok(Self::of(parameters));
        }
        for (count, pair) in body.split(|byte| *byte == b'&').enumerate() {
            if count == PARAMETERS_MAX {
                let message = format!("A request has at most {PARAMETERS_MAX} parameters");
                return Err(ApiError::malformed_query_string(message));
            }
            let mut parts = pair.splitn(2, |byte| *byte == b'=');
            let (Some(name), Some(value)) = (parts.next(), parts.next()) else {
                return Err(ApiError::malformed_query_string("A parameter has no equal-sign"));
            };
            let (name, value) = (decode(name)?, decode(value)?);
            match parameters.entry(name) {
                Entry::Vacant(free) => free.insert(value),
                Entry::Occupied(first) => {
                    let message = format!("The parameter {} occurs more than once", first.key());
                    return Err(ApiError::malformed_query_string(message));
                }
            };
        }
        Ok(Self::of(parameters))
    }

    /// Of parameters that another protocol brings, at most [`PARAMETERS_MAX`].
    pub(crate) fn of(parameters: BTreeMap<String, String>) -> Self {
        let mut form = Self { action: None, version: None, parameters: Vec::new() };
        for (name, value) in parameters {
            match name.as_str() {
                "Action" => form.action = Some(value),
                "Version" => form.version = Some(value),
                _ => form.parameters.push((name, value)),
            }
        }
        form
    }

    /// The action's name.
    pub fn action(&self) -> Result<&str, ApiError> {
        let action = self.action.as_deref().filter(|action| !action.is_empty());
        action.ok_or_else(ApiError::missing_action)
    }

    /// The API version as given, or AWS's word for none.
    pub fn version(&self) -> &str {
        self.version.as_deref().unwrap_or(NO_VERSION)
    }

    /// The service that has this version.
    pub fn service(&self) -> Result<Service, ApiError> {
        Service::from_version(self.version()).ok_or_else(|| self.unknown_action())
    }

    /// What to answer when the version does not have the action.
    pub fn unknown_action(&self) -> ApiError {
        match self.action() {
            Ok(action) => ApiError::invalid_action(action, self.version()),
            Err(missing) => missing,
        }
    }

    /// The action's own parameters, secrets among them.
    pub(crate) fn parameters(&self) -> impl Iterator<Item = (&str, &str)> {
        self.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// A reader of the action's own parameters.
    pub fn params(&self) -> Params<'_> {
        Params {
            form: self,
            prefix: String::new(),
            shown: String::new(),
            used: vec![false; self.parameters.len()],
            violations: Vec::new(),
        }
    }

    /// Returns the position of the first name that starts with `prefix`, and its parameter.
    fn first_with(&self, prefix: &str) -> Option<(usize, &(String, String))> {
        let at = self.parameters.partition_point(|(name, _)| name.as_str() < prefix);
        Some((at, self.parameters.get(at).filter(|(name, _)| name.starts_with(prefix))?))
    }
}

fn check_content_type(content_type: &str) -> Result<(), ApiError> {
    let mut parts = content_type.split(';').map(str::trim);
    let is_form = parts.next().is_some_and(|part| part.eq_ignore_ascii_case(FORM));
    let is_utf8 = parts.all(|part| {
        ["charset=utf-8", "charset=\"utf-8\""].iter().any(|utf8| part.eq_ignore_ascii_case(utf8))
    });
    let message = || format!("Content-Type must be {FORM}, in UTF-8");
    (is_form && is_utf8).then_some(()).ok_or_else(|| ApiError::malformed_query_string(message()))
}

fn decode(bytes: &[u8]) -> Result<String, ApiError> {
    let decoded = percent::decode(bytes)
        .map_err(|error| ApiError::malformed_query_string(error.to_string()))?;
    String::from_utf8(decoded)
        .map_err(|_| ApiError::malformed_query_string("A parameter is not valid UTF-8"))
}

/// A value that fails its constraint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    member: String,
    value: Value,
    constraint: Constraint,
    /// Follows AWS's words.
    cause: Option<String>,
}

/// The offending value, as far as the message may show it.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Value {
    Null,
    Hidden,
    Shown(String),
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { member, value, constraint, cause } = self;
        match value {
            Value::Null => write!(f, "Value null")?,
            Value::Hidden => write!(f, "Value")?,
            Value::Shown(text) => write!(f, "Value '{text}'")?,
        }
        write!(f, " at '{member}' failed to satisfy constraint: {constraint}")?;
        cause.as_ref().map_or(Ok(()), |cause| write!(f, " ({cause})"))
    }
}

impl From<Violation> for ApiError {
    fn from(violation: Violation) -> Self {
        violations_error(&[violation])
    }
}

fn violations_error(violations: &[Violation]) -> ApiError {
    let noun = if violations.len() == 1 { "error" } else { "errors" };
    let texts: Vec<String> = violations.iter().map(Violation::to_string).collect();
    let count = violations.len();
    ApiError::validation(format!("{count} validation {noun} detected: {}", texts.join("; ")))
}

/// Reads the parameters of one action, or of one member of a list.
///
/// Every method returns the value or its [`Violation`], and remembers the violation, so that a noun
/// reads all its parameters first and then asks for all of them at once:
///
/// ```
/// # use aws_api::{ApiError, protocol::form::Form};
/// # use model::{Path, UserName};
/// struct CreateUser {
///     user_name: UserName,
///     path: Option<Path>,
/// }
///
/// fn create_user(form: &Form) -> Result<CreateUser, ApiError> {
///     let mut params = form.params();
///     let user_name = params.required("UserName");
///     let path = params.optional("Path");
///     params.finish()?;
///     Ok(CreateUser { user_name: user_name?, path: path? })
/// }
/// # let form = Form::parse("application/x-www-form-urlencoded", b"UserName=bob")?;
/// # assert_eq!(create_user(&form)?.user_name.as_str(), "bob");
/// # Ok::<(), ApiError>(())
/// ```
#[derive(Debug)]
pub struct Params<'a> {
    form: &'a Form,
    /// What stands before a name: empty, or `Tags.member.1.`.
    prefix: String,
    /// The same as AWS's messages show it: empty, or `tags.1.member.`.
    shown: String,
    /// For each of the form's parameters, whether it was read.
    used: Vec<bool>,
    violations: Vec<Violation>,
}

impl<'a> Params<'a> {
    /// A parameter that must be there.
    pub fn required<T: FromStr<Err = Constraint>>(&mut self, name: &str) -> Result<T, Violation> {
        let value = self.optional(name)?;
        self.not_null(name, value)
    }

    /// A parameter that may be missing. An empty value is a value.
    pub fn optional<T: FromStr<Err = Constraint>>(
        &mut self,
        name: &str,
    ) -> Result<Option<T>, Violation> {
        self.read(name, show, str::parse)
    }

    /// Free text that must be there, with its least and greatest length in characters.
    pub fn required_text(
        &mut self,
        name: &str,
        min: usize,
        max: usize,
    ) -> Result<String, Violation> {
        let value = self.optional_text(name, min, max)?;
        self.not_null(name, value)
    }

    /// Free text that may be missing.
    pub fn optional_text(
        &mut self,
        name: &str,
        min: usize,
        max: usize,
    ) -> Result<Option<String>, Violation> {
        self.read(name, show, |text| check_length(text, min, max).map(|()| text.to_owned()))
    }

    /// A parameter that must be there and is at most `max` characters long, fewer than its type
    /// takes.
    pub(crate) fn required_up_to<T: FromStr<Err = Constraint>>(
        &mut self,
        name: &str,
        max: usize,
    ) -> Result<T, Violation> {
        let value = self.optional_up_to(name, max)?;
        self.not_null(name, value)
    }

    /// The same, which may be missing.
    pub(crate) fn optional_up_to<T: FromStr<Err = Constraint>>(
        &mut self,
        name: &str,
        max: usize,
    ) -> Result<Option<T>, Violation> {
        self.read(name, show, |text| {
            check_length(text, 0, max)?;
            text.parse()
        })
    }

    /// A text of a shape that must be there.
    pub(crate) fn required_shape(
        &mut self,
        name: &str,
        shape: &Shape,
    ) -> Result<String, Violation> {
        let value = self.optional_shape(name, shape)?;
        self.not_null(name, value)
    }

    /// A text of a shape that may be missing.
    pub(crate) fn optional_shape(
        &mut self,
        name: &str,
        shape: &Shape,
    ) -> Result<Option<String>, Violation> {
        self.read(name, show, |text| shape.check(text).map(|()| text.to_owned()))
    }

    /// A secret that must be there. No message shows it.
    pub(crate) fn required_secret(
        &mut self,
        name: &str,
        shape: &Shape,
    ) -> Result<Secret<String>, Violation> {
        let value = self.optional_secret(name, shape)?;
        self.not_null(name, value)
    }

    /// A secret that may be missing.
    pub(crate) fn optional_secret(
        &mut self,
        name: &str,
        shape: &Shape,
    ) -> Result<Option<Secret<String>>, Violation> {
        self.read(
            name,
            |_| Value::Hidden,
            |text| shape.check(text).map(|()| Secret::new(text.to_owned())),
        )
    }

    /// A whole number that must be there, with its least and greatest value.
    pub fn required_integer(&mut self, name: &str, min: i64, max: i64) -> Result<i64, Violation> {
        let value = self.optional_integer(name, min, max)?;
        self.not_null(name, value)
    }

    /// A whole number that may be missing.
    pub fn optional_integer(
        &mut self,
        name: &str,
        min: i64,
        max: i64,
    ) -> Result<Option<i64>, Violation> {
        self.read(name, show, |text| check_integer(text, min, max))
    }

    /// `true` or `false`, or missing.
    pub fn boolean(&mut self, name: &str) -> Result<Option<bool>, Violation> {
        self.read(name, show, |text| match text {
            "true" => Ok(true),
            "false" => Ok(false),
            _ => Err(Constraint::Enum(&["true", "false"])),
        })
    }

    /// A structure that must be there, `name.Field`. `member` reads it by its fields' names.
    pub(crate) fn structure<T>(
        &mut self,
        name: &str,
        member: impl FnOnce(&mut Self) -> Result<T, Violation>,
    ) -> Result<T, Violation> {
        let value = self.optional_structure(name, member)?;
        self.not_null(name, value)
    }

    /// The same, which may be missing.
    pub(crate) fn optional_structure<T>(
        &mut self,
        name: &str,
        member: impl FnOnce(&mut Self) -> Result<T, Violation>,
    ) -> Result<Option<T>, Violation> {
        if self.form.first_with(&[&self.prefix, name, "."].concat()).is_none() {
            return Ok(None);
        }
        self.fields(name, member).map(Some)
    }

    /// Reads the fields of a structure that may lack all of them.
    pub(crate) fn fields<T>(&mut self, name: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let prefix = format!("{}{name}.", self.prefix);
        let shown = format!("{}{}.", self.shown, camel(name));
        self.inside(prefix, shown, read)
    }

    /// Reads what stands behind a prefix.
    fn inside<T>(&mut self, prefix: String, shown: String, read: impl FnOnce(&mut Self) -> T) -> T {
        let (outer_prefix, outer_shown) = (
            std::mem::replace(&mut self.prefix, prefix),
            std::mem::replace(&mut self.shown, shown),
        );
        let item = read(self);
        (self.prefix, self.shown) = (outer_prefix, outer_shown);
        item
    }

    /// A list of structures, `name.member.N.Field`, `N` from 1 without gaps. `member` reads one of
    /// them by its fields' names. Without members the list is empty.
    pub fn list<T>(
        &mut self,
        name: &str,
        max: usize,
        mut member: impl FnMut(&mut Self) -> Result<T, Violation>,
    ) -> Result<Vec<T>, Violation> {
        self.members(name, max, |params, index| {
            let prefix = [&params.prefix, name, ".member.", index, "."].concat();
            params.form.first_with(&prefix)?;
            let shown = [&params.shown, &camel(name), ".", index, ".member."].concat();
            Some(params.inside(prefix, shown, &mut member))
        })
    }

    /// A list of plain values, `name.member.N`.
    pub fn string_list<T: FromStr<Err = Constraint>>(
        &mut self,
        name: &str,
        max: usize,
    ) -> Result<Vec<T>, Violation> {
        self.members(name, max, |params, index| {
            let text = params.take(&[name, ".member.", index].concat())?;
            let shown = format!("{}{}.{index}.member", params.shown, camel(name));
            Some(
                text.parse()
                    .map_err(|constraint| params.invalid(shown, show(text), constraint, text)),
            )
        })
    }

    /// A map, `name.entry.N.key` and `name.entry.N.value`, `N` from 1 without gaps. `value` reads
    /// the latter.
    pub(crate) fn map<K: FromStr<Err = Constraint>, V>(
        &mut self,
        name: &str,
        max: usize,
        mut value: impl FnMut(&mut Self) -> Result<V, Violation>,
    ) -> Result<Vec<(K, V)>, Violation> {
        self.members(name, max, |params, index| {
            let prefix = [&params.prefix, name, ".entry.", index, "."].concat();
            params.form.first_with(&prefix)?;
            let shown = format!("{}{}.{index}.", params.shown, camel(name));
            Some(params.inside(prefix, shown, |params| {
                let (key, value) = (params.required("key"), value(params));
                Ok((key?, value?))
            }))
        })
    }

    /// All violations at once, or else the first parameter that nobody read.
    pub fn finish(self) -> Result<(), ApiError> {
        if !self.violations.is_empty() {
            return Err(violations_error(&self.violations));
        }
        let unread = self.form.parameters().zip(self.used).find(|(_, is_used)| !is_used);
        unread.map_or(Ok(()), |((name, _), _)| Err(ApiError::unknown_parameter(name)))
    }

    /// Reads members until there are no more. Fails with the first violation, after all are read.
    fn members<T>(
        &mut self,
        name: &str,
        max: usize,
        mut read: impl FnMut(&mut Self, &str) -> Option<Result<T, Violation>>,
    ) -> Result<Vec<T>, Violation> {
        let Some((_, (_, first))) = self.form.first_with(&self.full(name)) else {
            return Ok(Vec::new());
        };
        // botocore sends an empty list as `name=`.
        if first.is_empty() {
            self.take(name);
        }
        let members: Vec<_> =
            (1_usize..).map_while(|index| read(self, &index.to_string())).collect();
        if members.len() > max {
            return Err(self.violated(self.shown(name), Value::Hidden, Constraint::MaxLength(max)));
        }
        members.into_iter().collect()
    }

    fn read<T>(
        &mut self,
        name: &str,
        show: impl FnOnce(&str) -> Value,
        parse: impl FnOnce(&str) -> Result<T, Constraint>,
    ) -> Result<Option<T>, Violation> {
        let Some(text) = self.take(name) else { return Ok(None) };
        let value = parse(text).map(Some);
        value.map_err(|constraint| self.invalid(self.shown(name), show(text), constraint, text))
    }

    /// Records a violation, and points out a faulty character that is hard to find in `text`.
    fn invalid(
        &mut self,
        member: String,
        value: Value,
        constraint: Constraint,
        text: &str,
    ) -> Violation {
        let cause = if text.starts_with('\u{feff}') {
            Some("the value starts with a byte order mark; save the file without one".to_owned())
        } else if value == Value::Hidden {
            None
        } else {
            shape::invalid_character(&constraint, text)
        };
        let violation = Violation { member, value, constraint, cause };
        self.violations.push(violation.clone());
        violation
    }

    fn not_null<T>(&mut self, name: &str, value: Option<T>) -> Result<T, Violation> {
        value.ok_or_else(|| self.violated(self.shown(name), Value::Null, Constraint::NotNull))
    }

    fn take(&mut self, name: &str) -> Option<&'a str> {
        let full = self.full(name);
        let (at, (_, value)) = self.form.first_with(&full).filter(|(_, found)| found.0 == full)?;
        *self.used.get_mut(at)? = true;
        Some(value)
    }

    fn full<'n>(&self, name: &'n str) -> Cow<'n, str> {
        if self.prefix.is_empty() { name.into() } else { [&self.prefix, name].concat().into() }
    }

    fn shown(&self, name: &str) -> String {
        format!("{}{}", self.shown, camel(name))
    }

    fn violated(&mut self, member: String, value: Value, constraint: Constraint) -> Violation {
        let violation = Violation { member, value, constraint, cause: None };
        self.violations.push(violation.clone());
        violation
    }
}

fn show(text: &str) -> Value {
    if text.chars().nth(VALUE_SHOWN_CHARS_MAX).is_some() {
        return Value::Hidden;
    }
    Value::Shown(text.to_owned())
}

/// A parameter's name as AWS's messages show it: `UserName` is `userName`.
pub(crate) fn camel(name: &str) -> String {
    let mut name = name.to_owned();
    if let Some(first) = name.get_mut(..1) {
        first.make_ascii_lowercase();
    }
    name
}

#[cfg(test)]
mod tests;
