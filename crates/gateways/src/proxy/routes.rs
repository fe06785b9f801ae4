//! Configured rules that map a method and a path to an action and a resource.
//!
//! **Invariants.** Many backends ignore letter case and a trailing slash. A path that misses a rule
//! only in those cannot reach a later, wider rule. A variable cannot change the service, region or
//! account of the resource. A preflight passes only where no rule covers `OPTIONS` itself.

use std::ops::Not;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{ProxiedRequest, Refusal, Routed, S3, spellings, uri};
use crate::{NAME_BYTES_MAX, Permission};

/// The most resources that one path can stand for.
const READINGS_MAX: usize = 32;

/// A rule as the configuration spells it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RouteRule {
    /// The service that the proxy names, and for which clients sign.
    pub service: String,
    /// The HTTP methods. `GET` includes `HEAD`.
    pub methods: Vec<String>,
    /// The path. `{name}` matches one segment, and a final `{*name}` matches the rest. `{name:int}`
    /// and `{name:uuid}` refuse a segment that is not the one spelling of such a value. Without
    /// a type, the client also needs the permission on that spelling; `{name:text}` does not.
    pub path: String,
    /// `service:Action`; empty for a public rule.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub action: String,
    /// The ARN, in which `{name}` stands for a variable of the path; empty for a public rule.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub resource: String,
    /// True if the request needs no credential.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub public: bool,
    /// True if a CORS preflight for one of the methods needs no credential.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub preflight: bool,
    /// The keys that count as absent; all others that the request does not show are unknown. A
    /// final `*` covers a prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<String>,
}

/// A validated rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "RouteRule", into = "RouteRule")]
pub struct Route {
    rule: RouteRule,
    segments: Vec<Segment>,
    resource: Vec<Piece>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Segment {
    Literal(String),
    One(String),
    Text(String),
    Integer(String),
    Uuid(String),
    Rest(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Piece {
    Text(String),
    /// The value of the path's segment with this index.
    Variable(usize),
}

/// A rule is malformed.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("route {path}: {problem}")]
pub struct InvalidRoute {
    path: String,
    problem: &'static str,
}

/// Applies the first matching rule of a service.
pub(super) fn route(
    routes: &[Route],
    service: &str,
    request: &ProxiedRequest,
    path: &str,
    query: &str,
) -> Result<Routed, Refusal> {
    let path = uri::decode_path(path)?;
    for name in query.split(['&', ';']).filter_map(|pair| pair.split('=').next()) {
        if uri::decode(name)?.eq_ignore_ascii_case("_method") {
            return Err(Refusal::Ambiguous("a `_method` parameter"));
        }
    }
    if let Some(method) = request.preflight_method()?
        && let Ok((rule, route, _)) = find(routes, service, method, &path)
        && (route.rule.preflight || route.rule.public)
        && find(routes, service, "OPTIONS", &path) == Err(Refusal::NoRoute)
    {
        return Ok(Routed { rule: Some(rule), ..Routed::default() });
    }
    let (rule, route, values) = find(routes, service, &request.method, &path)?;
    if !route.segments.iter().zip(&values).all(|(segment, value)| segment.has_type_of(value)) {
        return Err(Refusal::Ambiguous("a segment that is no plain integer or lower-case UUID"));
    }
    let permissions = if route.rule.public { Vec::new() } else { route.permissions(&values)? };
    Ok(Routed { rule: Some(rule), permissions, ..Routed::default() })
}

/// Returns the first matching rule, with its position and the parts of the path.
fn find<'a>(
    routes: &'a [Route],
    service: &str,
    method: &str,
    path: &'a str,
) -> Result<(usize, &'a Route, Vec<&'a str>), Refusal> {
    let ambiguous = Refusal::Ambiguous("another letter case or trailing slash than its rule");
    let accepts = |known: &String| known == method || (known == "GET" && method == "HEAD");
    let bare = path.trim_end_matches('/');
    let (variants, mut missed) = ([bare, &format!("{bare}/")], Vec::<&Route>::new());
    for (at, route) in routes.iter().enumerate() {
        if route.rule.service != service || !route.rule.methods.iter().any(accepts) {
            continue;
        }
        if let Some(values) = route.capture(path, |one, other| one == other) {
            let is_meant = missed.iter().all(|other| route.is_as_exact_as(other));
            return if is_meant { Ok((at, route, values)) } else { Err(ambiguous) };
        }
        if variants.iter().any(|path| route.capture(path, equal_ignoring_case).is_some()) {
            missed.push(route);
        }
    }
    Err(if missed.is_empty() { Refusal::NoRoute } else { ambiguous })
}

fn equal_ignoring_case(one: &str, other: &str) -> bool {
    fn fold(text: &str) -> impl Iterator<Item = char> {
        text.chars().flat_map(char::to_uppercase).flat_map(char::to_lowercase)
    }
    fold(one).eq(fold(other))
}

impl Route {
    /// Returns the rule as the configuration spells it.
    pub fn rule(&self) -> &RouteRule {
        &self.rule
    }

    pub(super) fn action(&self) -> Option<&str> {
        (!self.rule.public).then_some(&self.rule.action)
    }

    /// Returns true if this rule spells out every name that `other` does. Its author then meant
    /// the difference in letter case or in the trailing slash.
    fn is_as_exact_as(&self, other: &Self) -> bool {
        let is_name = |segment: &Segment| matches!(segment, Segment::Literal(it) if !it.is_empty());
        let mut pairs = self.segments.iter().zip(&other.segments);
        !matches!(self.segments.last(), Some(Segment::Rest(_)))
            && pairs.all(|(own, other)| is_name(own) || !is_name(other))
    }

    /// Returns the part of `path` for each segment, if the path matches.
    fn capture<'a>(&self, path: &'a str, equal: fn(&str, &str) -> bool) -> Option<Vec<&'a str>> {
        let mut parts = path.splitn(self.segments.len(), '/');
        let capture = |segment: &Segment| {
            parts.next().filter(|part| match segment {
                Segment::Literal(text) => equal(text, part),
                Segment::One(_) | Segment::Text(_) | Segment::Integer(_) | Segment::Uuid(_) => {
                    !part.is_empty() && !part.contains('/')
                }
                Segment::Rest(_) => true,
            })
        };
        self.segments.iter().map(capture).collect()
    }

    /// Returns the permission on each resource that the backend may take the path for.
    fn permissions(&self, values: &[&str]) -> Result<Vec<Permission>, Refusal> {
        let mut resources = vec![String::new()];
        for piece in &self.resource {
            let readings = match piece {
                Piece::Text(text) => vec![text.clone()],
                Piece::Variable(at) => {
                    let found = self.segments.get(*at).zip(values.get(*at));
                    let readings = found.and_then(|(segment, value)| segment.readings(value));
                    readings.ok_or(Refusal::Ambiguous("a number with digits outside ASCII"))?
                }
            };
            let extended =
                |start: &String| Vec::from_iter(readings.iter().map(|end| format!("{start}{end}")));
            resources = resources.iter().flat_map(extended).collect();
            if resources.len() > READINGS_MAX {
                return Err(Refusal::Ambiguous("too many segments with a second spelling"));
            }
        }
        let action = &self.rule.action;
        let on = |resource| Permission { action: action.clone(), resource, context: Vec::new() };
        Ok(resources.into_iter().map(on).collect())
    }
}

impl Segment {
    /// Returns the value, and each other one that the backend may read it as.
    fn readings(&self, value: &str) -> Option<Vec<String>> {
        let mut all = vec![value.to_owned()];
        if let Self::One(_) | Self::Rest(_) = self {
            // `{*name}` can end in a slash, which the backend may ignore.
            let slashless = value.trim_end_matches('/');
            all.extend((slashless != value).then(|| slashless.to_owned()));
            all.extend(spellings::others(slashless)?);
        }
        Some(all)
    }

    fn has_type_of(&self, value: &str) -> bool {
        match self {
            Self::Integer(_) => value.parse::<i64>().is_ok_and(|it| it.to_string() == value),
            Self::Uuid(_) => {
                value.split('-').map(str::len).eq([8, 4, 4, 4, 12])
                    && value.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f' | '-'))
            }
            Self::Literal(_) | Self::One(_) | Self::Text(_) | Self::Rest(_) => true,
        }
    }

    fn variable(&self) -> Option<&str> {
        match self {
            Self::Literal(_) => None,
            Self::One(name)
            | Self::Text(name)
            | Self::Integer(name)
            | Self::Uuid(name)
            | Self::Rest(name) => Some(name),
        }
    }
}

impl TryFrom<RouteRule> for Route {
    type Error = InvalidRoute;

    fn try_from(rule: RouteRule) -> Result<Self, InvalidRoute> {
        let invalid = |problem| InvalidRoute { path: rule.path.clone(), problem };
        check_names(&rule).map_err(invalid)?;
        let segments = parse_path(&rule.path).map_err(invalid)?;
        let resource = match rule.public {
            true => Vec::new(),
            false => parse_resource(&rule.resource, &segments).map_err(invalid)?,
        };
        Ok(Self { rule, segments, resource })
    }
}

impl From<Route> for RouteRule {
    fn from(route: Route) -> Self {
        route.rule
    }
}

fn check_names(rule: &RouteRule) -> Result<(), &'static str> {
    let RouteRule { service, methods, action, resource, public, .. } = rule;
    let is_method = |method: &String| is_name(method) && *method == method.to_uppercase();
    let is_action = action.split_once(':').is_some_and(|(one, two)| is_name(one) && is_name(two));
    if service == S3 {
        Err("the rules of service `s3` are built in")
    } else if !is_name(service) {
        Err("`service` must consist of letters, digits, `-` and `_`")
    } else if methods.is_empty() || !methods.iter().all(is_method) {
        Err("`methods` must list HTTP methods in upper case")
    } else if *public && !(action.is_empty() && resource.is_empty()) {
        Err("a rule with `public = true` takes no `action` and no `resource`")
    } else if !public && (!is_action || action.len() > NAME_BYTES_MAX) {
        Err("`action` must be `service:Action`, in at most 256 bytes")
    } else {
        Ok(())
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == '_')
}

fn parse_path(path: &str) -> Result<Vec<Segment>, &'static str> {
    let path = path.strip_prefix('/').ok_or("`path` must start with a slash")?;
    uri::check_segments(path).map_err(|_| "`path` has an ambiguous segment")?;
    let mut segments: Vec<Segment> = Vec::new();
    for text in path.split('/') {
        let inside = |start: &str, end: &str| {
            let name = text.strip_prefix(start)?.strip_suffix(end)?;
            is_name(name).then(|| name.to_owned())
        };
        let variable = (inside("{*", "}").map(Segment::Rest))
            .or_else(|| inside("{", "}").map(Segment::One))
            .or_else(|| inside("{", ":text}").map(Segment::Text))
            .or_else(|| inside("{", ":int}").map(Segment::Integer))
            .or_else(|| inside("{", ":uuid}").map(Segment::Uuid));
        let segment = match variable {
            Some(variable) => variable,
            None if text.contains(['{', '}', '*', '?', '%']) => {
                return Err("a segment of `path` must be unescaped text, `{name}`, `{name:int}`, \
                    `{name:uuid}`, `{name:text}` or `{*name}`");
            }
            None => Segment::Literal(text.to_owned()),
        };
        if matches!(segments.last(), Some(Segment::Rest(_))) {
            return Err("`{*name}` must be the last segment");
        }
        if segments
            .iter()
            .filter_map(Segment::variable)
            .any(|name| segment.variable() == Some(name))
        {
            return Err("`path` repeats a variable");
        }
        segments.push(segment);
    }
    Ok(segments)
}

fn parse_resource(template: &str, segments: &[Segment]) -> Result<Vec<Piece>, &'static str> {
    let mut parts = template.split('{');
    let start = parts.next().unwrap_or_default();
    if template != "*" && !(start.starts_with("arn:") && start.matches(':').count() >= 5) {
        return Err("`resource` must be `*` or an ARN with variables only after the fifth colon");
    }
    let mut pieces = vec![Piece::Text(start.to_owned())];
    for part in parts {
        let (name, text) = part.split_once('}').ok_or("`resource` has an unclosed brace")?;
        let index = segments.iter().position(|segment| segment.variable() == Some(name));
        let index = index.ok_or("`resource` has a variable that `path` lacks")?;
        pieces.extend([Piece::Variable(index), Piece::Text(text.to_owned())]);
    }
    Ok(pieces)
}
