//! Route rules, with the syntax of Writ's gateways.
//!
//! **Invariants.** A path that misses a rule only by letter case or a final slash is refused, so it
//! cannot reach a later, wider rule. A variable cannot change the service, region or account of the
//! resource.

use std::collections::BTreeSet;

use http::{Method, StatusCode};

use super::{Rejection, target};
use crate::InvalidSetting;

/// Maps requests to an action and a resource. `GET` includes `HEAD`.
#[derive(Clone, Debug)]
pub struct Route {
    methods: Vec<Method>,
    path: String,
    /// The action and the resource's template. A public route has none.
    permission: Option<(String, String)>,
}

/// An action and a resource.
pub(super) type Permission = (String, String);

impl Route {
    /// In `path`, `{name}` matches one segment and a final `{*name}` matches the rest. In
    /// `resource`, `{name}` stands for the decoded value.
    pub fn new(
        methods: impl IntoIterator<Item = Method>,
        path: &str,
        action: &str,
        resource: &str,
    ) -> Self {
        let permission = Some((action.to_owned(), resource.to_owned()));
        Self { permission, ..Self::public(methods, path) }
    }

    /// Returns a rule for requests that need no credential.
    pub fn public(methods: impl IntoIterator<Item = Method>, path: &str) -> Self {
        Self { methods: methods.into_iter().collect(), path: path.to_owned(), permission: None }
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
            return invalid("a segment must be unescaped text, `{name}` or a final `{*name}`");
        }
        if BTreeSet::from_iter(&names).len() < names.len() {
            return invalid("the path repeats a variable");
        }
        let Some((action, resource)) = &self.permission else { return Ok(()) };
        let mut parts = resource.split('{');
        let start = parts.next().unwrap_or_default();
        if !action.split_once(':').is_some_and(|(one, other)| is_name(one) && is_name(other)) {
            return invalid("the action must be `service:Action`");
        }
        if resource != "*" && !(start.starts_with("arn:") && start.matches(':').count() >= 5) {
            return invalid(
                "the resource must be `*` or an ARN with variables only after the fifth colon",
            );
        }
        if !parts.all(|part| part.split_once('}').is_some_and(|(name, _)| names.contains(&name))) {
            return invalid("the resource has a variable that the path lacks");
        }
        Ok(())
    }

    fn permissions(&self, values: &[(&str, &str)]) -> Vec<Permission> {
        let Some((action, template)) = &self.permission else { return Vec::new() };
        // The application may ignore a slash at the end of `{*name}`.
        let bare: Vec<_> =
            values.iter().map(|(name, value)| (*name, value.trim_end_matches('/'))).collect();
        let mut resources = vec![fill(template, values), fill(template, &bare)];
        resources.dedup();
        resources.into_iter().map(|resource| (action.clone(), resource)).collect()
    }
}

/// Applies the first rule that matches a raw path and query. A public rule needs no permission.
pub(super) fn find(
    routes: &[Route],
    method: &Method,
    target: &str,
) -> Result<Vec<Permission>, Rejection> {
    let ambiguous = |problem| Rejection(StatusCode::BAD_REQUEST, problem);
    let path =
        target::decoded_path(target).ok_or(ambiguous("the path or the query is ambiguous"))?;
    let accepts = |known: &Method| known == method || (known == "GET" && method == "HEAD");
    let bare = fold(path.trim_end_matches('/'));
    let variants = [format!("{bare}/"), bare];
    for route in routes.iter().filter(|route| route.methods.iter().any(accepts)) {
        if let Some(values) = capture(&route.path, &path) {
            return Ok(route.permissions(&values));
        }
        let folded = fold(&route.path);
        if variants.iter().any(|variant| capture(&folded, variant).is_some()) {
            return Err(ambiguous("the path misses its rule by letter case or a final slash"));
        }
    }
    Err(Rejection(StatusCode::FORBIDDEN, "no rule matches the request"))
}

/// Returns the name and the value of each variable, if the path matches.
fn capture<'a>(pattern: &'a str, path: &'a str) -> Option<Vec<(&'a str, &'a str)>> {
    let mut parts = path.splitn(pattern.split('/').count(), '/');
    let mut values = Vec::new();
    for segment in pattern.split('/') {
        let part = parts.next()?;
        let is_one = !part.is_empty() && !part.contains('/');
        match variable(segment) {
            Some(name) if is_one || segment.starts_with("{*") => values.push((name, part)),
            None if segment == part => {}
            Some(_) | None => return None,
        }
    }
    Some(values)
}

/// Replaces the variables in one pass, so a value with braces is never read as a variable.
fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let mut parts = template.split('{');
    let mut resource = parts.next().unwrap_or_default().to_owned();
    for (name, text) in parts.filter_map(|part| part.split_once('}')) {
        resource.extend(values.iter().filter(|(known, _)| *known == name).map(|(_, value)| *value));
        resource.push_str(text);
    }
    resource
}

fn variable(segment: &str) -> Option<&str> {
    let inside = segment.strip_prefix('{')?.strip_suffix('}')?;
    Some(inside.strip_prefix('*').unwrap_or(inside)).filter(|name| is_name(name))
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

fn fold(text: &str) -> String {
    text.to_uppercase().to_lowercase()
}
