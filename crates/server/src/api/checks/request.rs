//! Parses the bodies of the JSON API.
//!
//! **Invariants.** An unknown field is an error, because a misspelt `resource_policy` or `context`
//! could otherwise turn a deny into an allow. Parsing never recurses on the input.

use std::fmt;

use aws_api::ApiError;
use serde::{
    Deserialize, Deserializer,
    de::{Error as _, MapAccess, Visitor},
};
use serde_json::value::RawValue;
use wire::v1;

use crate::{
    api::edge::{check_messages, plan_messages::Options},
    authz::{
        check::{Check, Refusal},
        limits::{self, BadField},
    },
};

/// An error repeats at most this many characters, because it can quote the input.
const MESSAGE_CHARS_MAX: usize = 400;
const VALUE_SHAPE: &str =
    "must be a string, number or boolean, or a list of them: the nesting limit is one list";

/// A parsed request.
pub(super) enum Call {
    /// Exactly one check.
    One(Vec<Check>),
    Batch(Vec<Check>),
    Plan(Box<(Check, Options)>),
    Wait(v1::WaitRequest),
}

impl Call {
    /// Adds a token for the whole call. The node reaches all tokens before it decides any check.
    pub(super) fn add_token(&mut self, token: &str) {
        let own = match self {
            Self::One(checks) | Self::Batch(checks) => {
                checks.first_mut().map(|check| &mut check.consistency_token)
            }
            Self::Plan(plan) => Some(&mut plan.0.consistency_token),
            Self::Wait(wait) => Some(&mut wait.consistency_token),
        };
        if let Some(own) = own.filter(|_| !token.is_empty()) {
            *own = if own.is_empty() { token.to_owned() } else { format!("{own},{token}") };
        }
    }
}

/// Reads only the top-level consistency token, so that an unauthenticated body takes no memory.
pub(super) fn token(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Token {
        consistency_token: String,
    }
    let Token { consistency_token } = parse(body).ok()?;
    (!consistency_token.is_empty()).then_some(consistency_token)
}

pub(super) fn check(body: &[u8]) -> Result<Call, ApiError> {
    Ok(Call::One(check_messages::all(vec![parse(body)?], Item::into_check)?))
}

pub(super) fn authorize(body: &[u8]) -> Result<Call, ApiError> {
    let item: Item<'_> = parse(body)?;
    if item.request.is_none() && item.bearer_token.as_deref().is_none_or(str::is_empty) {
        return Err(ApiError::invalid_input("`request` is required, or else `bearer_token`"));
    }
    Ok(Call::One(check_messages::all(vec![item], Item::into_check)?))
}

pub(super) fn batch(body: &[u8]) -> Result<Call, ApiError> {
    let Batch { checks, consistency_token, principal, request, bearer_token } = parse(body)?;
    let (action, resource) = ("*".to_owned(), "*".to_owned());
    let shared = Item { principal, request, bearer_token, action, resource, ..Item::default() };
    let shared = shared.has_subject().then(|| {
        // Each check gets a copy, so the limits come first.
        shared.into_check().and_then(|check| limits::check_one(&check).map(|()| check.subject))
    });
    let shared = shared.transpose().map_err(Refusal::from)?;
    let mut call = Call::Batch(check_messages::all(checks, |item| match &shared {
        // An empty subject is a mistake, and must not become the batch's.
        Some(subject) if !item.has_subject() => {
            let named = Item { principal: Some("*".to_owned()), ..item };
            Ok(Check { subject: subject.clone(), ..named.into_check()? })
        }
        Some(_) | None => item.into_check(),
    })?);
    call.add_token(&consistency_token.unwrap_or_default());
    Ok(call)
}

pub(super) fn wait(body: &[u8]) -> Result<Call, ApiError> {
    let Wait { consistency_token, scope, stage, timeout_ms } = parse(body)?;
    let stage = format!("STAGE_{}", stage.as_deref().unwrap_or("visible").to_ascii_uppercase());
    let stage = v1::Stage::from_str_name(&stage).ok_or_else(|| {
        ApiError::invalid_input("`stage` must be received, durable, visible, confirmed or stable")
    })?;
    Ok(Call::Wait(v1::WaitRequest {
        consistency_token: consistency_token.unwrap_or_default(),
        scope: scope.unwrap_or_else(|| "all".to_owned()),
        stage: stage.into(),
        timeout_ms: timeout_ms.unwrap_or_default(),
    }))
}

pub(super) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, ApiError> {
    let text = str::from_utf8(body)
        .map_err(|error| ApiError::invalid_input(format!("The body is not UTF-8: {error}")))?;
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if !text.trim_start().starts_with('{') {
        return Err(ApiError::invalid_input("The body must be a JSON object"));
    }
    serde_json::from_str(text).map_err(|error| {
        // Tracking the path is slow, so only a failed request is parsed with it.
        let mut again = serde_json::Deserializer::from_str(text);
        let tracked = serde_path_to_error::deserialize::<_, T>(&mut again).err();
        let message = match tracked.map(|error| error.path().to_string()).as_deref() {
            None | Some("." | "?") => format!("The body is not valid: {error}"),
            Some(path) => format!("`{path}`: {error}"),
        };
        ApiError::invalid_input(
            without_value(message).chars().take(MESSAGE_CHARS_MAX).collect::<String>(),
        )
    })
}

/// Removes a quoted string from serde's message, because it could hold a client's session token.
fn without_value(message: String) -> String {
    match message.split_once(" string \"").zip(message.rsplit_once("\", expected")) {
        Some(((before, _), (_, after))) => format!("{before} string, expected{after}"),
        None => message,
    }
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
pub(super) struct Item<'a> {
    pub(super) principal: Option<String>,
    pub(super) request: Option<Box<Signed>>,
    pub(super) bearer_token: Option<String>,
    pub(super) action: String,
    pub(super) resource: String,
    pub(super) context: Option<Entries>,
    #[serde(borrow)]
    pub(super) resource_policy: Option<&'a RawValue>,
    pub(super) resource_account: Option<String>,
    pub(super) consistency_token: Option<String>,
    pub(super) wait_ms: Option<u32>,
    pub(super) strict: Option<bool>,
    pub(super) absent: Option<Vec<String>>,
    pub(super) unknown: Option<Vec<String>>,
    pub(super) explain: Option<bool>,
    pub(super) verdict_only: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
pub(super) struct Signed {
    method: String,
    url: String,
    headers: Option<Entries>,
    body_sha256: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    #[serde(borrow)]
    checks: Vec<Item<'a>>,
    principal: Option<String>,
    request: Option<Box<Signed>>,
    bearer_token: Option<String>,
    consistency_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wait {
    consistency_token: Option<String>,
    scope: Option<String>,
    stage: Option<String>,
    timeout_ms: Option<u32>,
}

impl Item<'_> {
    fn has_subject(&self) -> bool {
        self.principal.is_some() || self.request.is_some() || self.bearer_token.is_some()
    }

    pub(super) fn into_check(self) -> Result<Check, BadField> {
        let bad = |field, problem: &str| Err(BadField { field, problem: problem.to_owned() });
        let is_empty = |text: &Option<String>| text.as_deref().is_none_or(str::is_empty);
        if self.request.is_none() && is_empty(&self.principal) && is_empty(&self.bearer_token) {
            return bad("principal", "or `request` is required, or else `bearer_token`");
        }
        if self.action.is_empty() {
            return bad("action", "must not be empty");
        }
        if self.resource.is_empty() {
            return bad("resource", "must be an ARN or `*`");
        }
        // AWS's APIs return a policy as a string that holds JSON.
        let policy =
            self.resource_policy.map(|raw| scalar(raw).unwrap_or_else(|| raw.get().to_owned()));
        check_messages::check(v1::CheckRequest {
            principal: self.principal.unwrap_or_default(),
            request: self.request.map(|signed| signed.into_message()),
            bearer_token: self.bearer_token.unwrap_or_default(),
            action: self.action,
            resource: self.resource,
            context: self.context.unwrap_or_default().0,
            resource_policy: policy.unwrap_or_default(),
            resource_account: self.resource_account.unwrap_or_default(),
            consistency_token: self.consistency_token.unwrap_or_default(),
            wait_ms: self.wait_ms.unwrap_or_default(),
            strict: self.strict.unwrap_or_default(),
            absent: self.absent.unwrap_or_default(),
            unknown: self.unknown.unwrap_or_default(),
            explain: self.explain.unwrap_or_default(),
            verdict_only: self.verdict_only.unwrap_or_default(),
        })
    }
}

impl Signed {
    fn into_message(self) -> v1::SignedHttpRequest {
        let Self { method, url, headers, body_sha256 } = self;
        // SigV4 joins the values of a repeated header with commas.
        let header = |v1::ContextEntry { key, values }| v1::signed_http_request::Header {
            name: key,
            value: values.iter().map(|value| value.trim()).collect::<Vec<_>>().join(","),
        };
        let headers = headers.unwrap_or_default().0.into_iter().map(header).collect();
        v1::SignedHttpRequest { method, url, headers, body_sha256: body_sha256.unwrap_or_default() }
    }
}

/// An object whose members each have one value or a list of values.
#[derive(Default)]
pub(super) struct Entries(Vec<v1::ContextEntry>);

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Entries {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, raw)) = map.next_entry::<String, &RawValue>()? {
            let Some(values) = values(raw) else {
                return Err(A::Error::custom(format_args!("`{key:.100}` {VALUE_SHAPE}")));
            };
            self.0.push(v1::ContextEntry { key, values });
        }
        Ok(self)
    }
}

fn values(raw: &RawValue) -> Option<Vec<String>> {
    if !raw.get().starts_with('[') {
        return Some(vec![scalar(raw)?]);
    }
    serde_json::from_str::<Vec<&RawValue>>(raw.get()).ok()?.into_iter().map(scalar).collect()
}

/// Returns a string's content, a boolean, or a number with its digits and without an exponent.
fn scalar(raw: &RawValue) -> Option<String> {
    match raw.get().bytes().next()? {
        b'"' if !raw.get().contains('\\') => Some(raw.get().trim_matches('"').to_owned()),
        b'"' => serde_json::from_str(raw.get()).ok(),
        b'[' | b'{' | b'n' => None,
        _ => Some(policy::facts::plain_number(raw.get()).into_owned()),
    }
}
