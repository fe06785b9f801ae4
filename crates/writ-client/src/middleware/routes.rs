//! Route rules, with the syntax of Writ's gateways.
//!
//! **Invariants.** A path that misses a rule only by letter case or a final slash cannot reach a
//! later, wider rule.

use std::{collections::BTreeSet, panic::AssertUnwindSafe, sync::Arc};

use http::{Method, StatusCode};

use super::{Rejection, rows::Rows, target};
use crate::{Caller, InvalidSetting, Resource, Type, TypedCheck, Variables, facts, template};

/// The suffixes of typed variables.
const TYPES: [(&str, Type); 3] =
    [(":int", Type::Integer), (":uuid", Type::Uuid), (":text", Type::Text)];
/// The most resources that one path can stand for.
const READINGS_MAX: usize = 32;

/// Maps requests to an action and a resource. `GET` includes `HEAD`.
#[derive(Clone, Debug)]
pub struct Route {
    methods: Vec<Method>,
    path: String,
    /// The action and the resource's template. A public route has none.
    pub(super) permission: Option<(String, String)>,
    absent: Option<Vec<String>>,
    /// Set if the rule needs only a valid caller.
    pub(super) service: Option<String>,
    /// The wrapper keeps a route `UnwindSafe`.
    pub(super) rows: Option<Arc<AssertUnwindSafe<Box<dyn Rows>>>>,
}

impl Route {
    /// In `path`, `{name}` matches one segment and a final `{*name}` matches the rest. `{name:int}`
    /// and `{name:uuid}` refuse all but one spelling of such a value. In `resource`, `{name}`
    /// stands for the decoded value. An untyped variable that spells an integer or a UUID also
    /// needs the permission on the plain spelling. `{name:text}` does not.
    pub fn new(
        methods: impl IntoIterator<Item = Method>,
        path: &str,
        action: &str,
        resource: &str,
    ) -> Self {
        let permission = Some((action.to_owned(), resource.to_owned()));
        Self { permission, ..Self::public(methods, path) }
    }

    /// Returns a rule that loads a row and checks it. The handler gets the row as an extension.
    pub fn for_resource<R: Clone + Send + Sync + 'static>(
        methods: impl IntoIterator<Item = Method>,
        path: &str,
        action: &str,
        resource: &Resource<R>,
    ) -> Self {
        let rows: Box<dyn Rows> = Box::new(resource.clone());
        let rows = Some(Arc::new(AssertUnwindSafe(rows)));
        Self { rows, ..Self::new(methods, path, action, &resource.0.arn) }
    }

    /// Returns a rule for requests that need no credential.
    pub fn public(methods: impl IntoIterator<Item = Method>, path: &str) -> Self {
        let (methods, path) = (methods.into_iter().collect(), path.to_owned());
        Self { methods, path, permission: None, absent: None, service: None, rows: None }
    }

    /// Returns a rule that needs only a valid caller. `service` is the prefix of your actions.
    pub fn authenticated(
        methods: impl IntoIterator<Item = Method>,
        path: &str,
        service: &str,
    ) -> Self {
        let action = format!("{service}:Authenticate");
        Self { service: Some(service.to_owned()), ..Self::new(methods, path, &action, "*") }
    }

    /// Lists the resource keys that count as absent; all others are unknown. A final `*` covers a
    /// prefix.
    #[must_use]
    pub fn absent(self, keys: impl IntoIterator<Item: Into<String>>) -> Self {
        Self { absent: Some(keys.into_iter().map(Into::into).collect()), ..self }
    }

    pub(super) fn validate(&self) -> Result<(), InvalidSetting> {
        let invalid = |problem| Err(InvalidSetting::Route { path: self.path.clone(), problem });
        let names: Vec<_> = self.path.split('/').filter_map(variable).collect();
        let is_malformed =
            |one: &str| variable(one).is_none() && one.contains(['{', '}', '*', '?', '%']);
        let is_lower = |method: &Method| method.as_str().contains(char::is_lowercase);
        if self.methods.is_empty() || self.methods.iter().any(is_lower) {
            return invalid("list HTTP methods in upper case");
        }
        if !target::has_plain_segments(&self.path) {
            return invalid("the path must start with a slash and have no ambiguous segment");
        }
        if self.path.split('/').any(is_malformed)
            || self.path.rsplit('/').skip(1).any(|one| one.starts_with("{*"))
        {
            return invalid(
                "a segment must be unescaped text, `{name}`, `{name:int}`, `{name:uuid}`, \
                 `{name:text}` or a final `{*name}`",
            );
        }
        if BTreeSet::from_iter(&names).len() < names.len() {
            return invalid("the path repeats a variable");
        }
        let Some((action, resource)) = &self.permission else { return Ok(()) };
        if !action.split_once(':').is_some_and(|(one, other)| is_name(one) && is_name(other)) {
            return invalid("the action must be `service:Action`");
        }
        match &self.rows {
            None => template::validate(resource, &names).or_else(invalid),
            Some(_) if self.absent.is_some() => {
                invalid("the resource declares its own absent keys")
            }
            Some(rows) if !rows.can_load() => invalid("the resource has no `load`"),
            Some(_) => Ok(()),
        }
    }

    /// Returns the checks that the path alone determines.
    pub(super) fn checks(
        &self,
        caller: &Caller,
        values: &Variables,
    ) -> Result<Vec<TypedCheck>, Rejection> {
        let Some((action, resource)) = &self.permission else { return Ok(Vec::new()) };
        let mut all = vec![values.clone()];
        for (name, value) in values {
            // The check of a missing row only verifies the credential.
            let is_exact = self.rows.is_some() || self.path.contains(&format!("{{{name}:"));
            if is_exact || !resource.contains(&format!("{{{name}}}")) {
                continue;
            }
            let earlier = all.clone();
            for other in other_readings(value)? {
                all.extend(earlier.iter().cloned().map(|mut values| {
                    values.insert(name.clone(), other.clone());
                    values
                }));
            }
            if all.len() > READINGS_MAX {
                return Err(ambiguous("too many segments have a second spelling"));
            }
        }
        let check = |values| TypedCheck {
            absent: self.absent.clone().unwrap_or_default(),
            ..caller.check(action, template::fill(resource, values))
        };
        Ok(all.iter().map(check).collect())
    }

    /// Returns true if this rule spells out every name that `other` does.
    fn is_as_exact_as(&self, other: &Self) -> bool {
        let is_literal = |segment: &str| segment.starts_with(|first| first != '{');
        let mut pairs = self.path.split('/').zip(other.path.split('/'));
        !self.path.contains("{*") && pairs.all(|(own, other)| is_literal(own) || !is_literal(other))
    }

    /// Returns true if each value has the one spelling of its variable's type.
    fn is_canonical(&self, values: &Variables) -> bool {
        let fits = |(name, value): (&String, &String)| {
            TYPES.iter().all(|(suffix, kind)| {
                !self.path.contains(&format!("{{{name}{suffix}}}")) || kind.is_canonical(value)
            })
        };
        values.iter().all(fits) && self.rows.as_ref().is_none_or(|rows| rows.accepts(values))
    }
}

/// Returns the first rule that matches a raw path and query, and the values of its variables.
pub(super) fn find<'a>(
    routes: &'a [Route],
    method: &Method,
    target: &str,
) -> Result<(&'a Route, Variables), Rejection> {
    let path =
        target::decoded_path(target).ok_or(ambiguous("the path or the query is ambiguous"))?;
    let accepts = |known: &Method| known == method || (known == "GET" && method == "HEAD");
    let bare = fold(path.trim_end_matches('/'));
    let variants = [format!("{bare}/"), bare];
    let mut missed = Vec::<&Route>::new();
    for route in routes.iter().filter(|route| route.methods.iter().any(accepts)) {
        if let Some(values) = capture(&route.path, &path) {
            if !missed.iter().all(|other| route.is_as_exact_as(other)) {
                break;
            }
            let misspelt = ambiguous("a segment is no plain integer or lower-case UUID");
            return route.is_canonical(&values).then_some((route, values)).ok_or(misspelt);
        }
        let folded = fold(&route.path);
        if variants.iter().any(|variant| capture(&folded, variant).is_some()) {
            missed.push(route);
        }
    }
    if !missed.is_empty() {
        return Err(ambiguous("the path misses its rule by letter case or a final slash"));
    }
    Err(Rejection(StatusCode::FORBIDDEN, "no rule matches the request"))
}

fn ambiguous(problem: &'static str) -> Rejection {
    Rejection(StatusCode::BAD_REQUEST, problem)
}

/// Returns the other values as which the application may read this one.
fn other_readings(value: &str) -> Result<BTreeSet<String>, Rejection> {
    // The application may ignore a slash at the end of `{*name}`.
    let bare = value.trim_end_matches('/');
    let integer = plain_integer(bare.trim());
    if integer.as_ref().is_some_and(|digits| !digits.is_ascii()) {
        return Err(ambiguous("a number has digits outside ASCII"));
    }
    let text = bare.trim().to_ascii_lowercase().replace("urn:", "").replace("uuid:", "");
    let uuid = facts::uuid(&text.trim_matches(['{', '}']).replace('-', ""));
    let readings = [Some(bare.to_owned()), integer, uuid];
    Ok(readings.into_iter().flatten().filter(|reading| reading != value).collect())
}

/// Reads `+17`, `017`, `1_7` and `17.0` as `17`.
fn plain_integer(text: &str) -> Option<String> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits = whole.strip_prefix(['+', '-']).unwrap_or(whole).replace('_', "");
    let is_number = !digits.is_empty() && digits.chars().all(char::is_numeric);
    (is_number && fraction.chars().all(|c| c == '0')).then(|| {
        match digits.trim_start_matches('0') {
            "" => "0".to_owned(),
            digits if whole.starts_with('-') => format!("-{digits}"),
            digits => digits.to_owned(),
        }
    })
}

/// Returns the name and the value of each variable, if the path matches.
fn capture(pattern: &str, path: &str) -> Option<Variables> {
    let mut parts = path.splitn(pattern.split('/').count(), '/');
    let mut values = Variables::new();
    for segment in pattern.split('/') {
        let part = parts.next()?;
        let is_one = !part.is_empty() && !part.contains('/');
        match variable(segment) {
            Some(name) if is_one || segment.starts_with("{*") => {
                values.insert(name.to_owned(), part.to_owned());
            }
            None if segment == part => {}
            Some(_) | None => return None,
        }
    }
    Some(values)
}

fn variable(segment: &str) -> Option<&str> {
    let inside = segment.strip_prefix('{')?.strip_suffix('}')?;
    let typed = TYPES.iter().find_map(|(suffix, _)| inside.strip_suffix(suffix));
    Some(inside.strip_prefix('*').or(typed).unwrap_or(inside)).filter(|name| is_name(name))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

fn fold(text: &str) -> String {
    text.to_uppercase().to_lowercase()
}
