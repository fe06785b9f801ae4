//! Parses the bodies of the JSON API.
//!
//! **Invariants.** An unknown field is an error, because a misspelt `resource_policy` or `context`
//! could otherwise turn a deny into an allow. Parsing never recurses on the input.

use aws_api::ApiError;
use policy::Shown;
use serde::Deserialize;
use serde_json::value::RawValue;
use wire::v1;

use super::values::{Checks, Entries, Headers, Keys, List, OVER_LIMIT, Whole, scalar};
use crate::{
    api::edge::{check_messages, plan_messages::Options},
    authz::{
        check::{Check, Refusal, Subject},
        limits::{self, BadField},
    },
};

/// An error repeats at most this many characters, because it can quote the input.
const MESSAGE_CHARS_MAX: usize = 400;

/// A parsed request.
pub(super) enum Call {
    /// Exactly one check.
    One(Vec<Check>),
    /// With the credential that each [`Subject::shared`] stands for.
    Batch(Vec<Check>, Option<Subject>),
    Authenticate(Box<Check>),
    Plan(Box<(Check, Options)>),
    Wait(v1::WaitRequest),
}

impl Call {
    /// Adds a token for the whole call. The node reaches all tokens before it decides any check.
    pub(super) fn add_token(&mut self, token: &str) {
        let own = match self {
            Self::One(checks) | Self::Batch(checks, _) => {
                checks.first_mut().map(|check| &mut check.consistency_token)
            }
            Self::Authenticate(check) => Some(&mut check.consistency_token),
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
    let shared = shared
        .has_subject()
        .then(|| shared.into_check().and_then(|check| limits::check_one(&check).map(|()| check)));
    let shared = shared.transpose().map_err(Refusal::from)?;
    let checks = check_messages::all(checks.0, |item| match &shared {
        // An empty subject is a mistake, and must not become the batch's.
        Some(Check { subject: given, context, .. }) if !item.has_subject() => {
            let subject = if given.name().is_some() { given.clone() } else { Subject::shared() };
            let mut check = Item { principal: Some("*".to_owned()), ..item }.into_check()?;
            check.context.splice(..0, context.iter().cloned());
            Ok(Check { subject, ..check })
        }
        Some(_) | None => item.into_check(),
    })?;
    let mut call = Call::Batch(checks, shared.map(|check| check.subject));
    call.add_token(&consistency_token.unwrap_or_default());
    Ok(call)
}

pub(super) fn authenticate(body: &[u8]) -> Result<Call, ApiError> {
    let body: Authentication = parse(body)?;
    let item = Item {
        principal: body.principal,
        request: body.request,
        bearer_token: body.bearer_token,
        action: check_messages::authentication_action(&body.service).map_err(Refusal::from)?,
        resource: "*".to_owned(),
        context: body.context,
        consistency_token: body.consistency_token,
        wait_ms: body.wait_ms,
        ..Item::default()
    };
    Ok(Call::Authenticate(Box::new(item.into_check().map_err(Refusal::from)?)))
}

pub(super) fn wait(body: &[u8]) -> Result<Call, ApiError> {
    let Wait { consistency_token, scope, stage, timeout_ms } = parse(body)?;
    let stage = format!("STAGE_{}", stage.as_deref().unwrap_or("visible").to_ascii_uppercase());
    let stage = v1::Stage::from_str_name(&stage).ok_or_else(|| {
        let stages = "received, durable, visible, confirmed, stable or archived";
        ApiError::invalid_input(format!("`stage` must be {stages}"))
    })?;
    Ok(Call::Wait(v1::WaitRequest {
        consistency_token: consistency_token.unwrap_or_default(),
        scope: scope.unwrap_or_else(|| "all".to_owned()),
        stage: stage.into(),
        timeout_ms: timeout_ms.unwrap_or_default().0,
    }))
}

pub(super) fn parse<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, ApiError> {
    let text = model::text::from_utf8(body)
        .ok_or_else(|| ApiError::invalid_input("The body is not UTF-8"))?;
    if !text.trim_start().starts_with('{') {
        return Err(ApiError::invalid_input("The body must be a JSON object"));
    }
    serde_json::from_str(text).map_err(|error| {
        // Tracking the path is slow, so only a failed request is parsed with it.
        let mut again = serde_json::Deserializer::from_str(text);
        let tracked = serde_path_to_error::deserialize::<_, T>(&mut again).err();
        let message = match tracked.map(|error| error.path().to_string()).as_deref() {
            None | Some("." | "?") => format!("The body is not valid: {error}"),
            Some(path) if error.to_string().starts_with(OVER_LIMIT) => {
                format!(
                    "`{path}` {}",
                    error.to_string().split(" at line").next().unwrap_or_default()
                )
            }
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
    pub(super) context: Option<Entries<Keys>>,
    #[serde(borrow)]
    pub(super) resource_policy: Option<&'a RawValue>,
    pub(super) resource_account: Option<String>,
    pub(super) consistency_token: Option<String>,
    pub(super) wait_ms: Option<Whole>,
    pub(super) strict: Option<bool>,
    pub(super) absent: Option<List<String, Keys>>,
    pub(super) unknown: Option<List<String, Keys>>,
    pub(super) explain: Option<bool>,
    pub(super) verdict_only: Option<bool>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object")]
pub(super) struct Signed {
    method: String,
    url: String,
    headers: Option<Entries<Headers>>,
    body_sha256: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    #[serde(borrow)]
    checks: List<Item<'a>, Checks>,
    principal: Option<String>,
    request: Option<Box<Signed>>,
    bearer_token: Option<String>,
    consistency_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Authentication {
    principal: Option<String>,
    request: Option<Box<Signed>>,
    bearer_token: Option<String>,
    service: String,
    context: Option<Entries<Keys>>,
    consistency_token: Option<String>,
    wait_ms: Option<Whole>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Wait {
    consistency_token: Option<String>,
    scope: Option<String>,
    stage: Option<String>,
    timeout_ms: Option<Whole>,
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
        let shown = if self.strict == Some(false) { Shown::ALL } else { Shown::NOTHING };
        let check = check_messages::check(v1::CheckRequest {
            principal: self.principal.unwrap_or_default(),
            request: self.request.map(|signed| signed.into_message()),
            bearer_token: self.bearer_token.unwrap_or_default(),
            action: self.action,
            resource: self.resource,
            context: self.context.unwrap_or_default().0,
            resource_policy: policy.unwrap_or_default(),
            resource_account: self.resource_account.unwrap_or_default(),
            consistency_token: self.consistency_token.unwrap_or_default(),
            wait_ms: self.wait_ms.unwrap_or_default().0,
            strict: true,
            absent: self.absent.unwrap_or_default().0,
            unknown: self.unknown.unwrap_or_default().0,
            explain: self.explain.unwrap_or_default(),
            verdict_only: self.verdict_only.unwrap_or_default(),
        })?;
        Ok(Check { shown, ..check })
    }
}

impl Signed {
    fn into_message(self) -> v1::SignedHttpRequest {
        let Self { method, url, headers, body_sha256 } = self;
        let header = |v1::ContextEntry { key, mut values }| {
            let value = match values.as_mut_slice() {
                [only] if only.trim().len() == only.len() => std::mem::take(only),
                // SigV4 joins the values of a repeated header with commas.
                all => all.iter().map(|value| value.trim()).collect::<Vec<_>>().join(","),
            };
            v1::signed_http_request::Header { name: key, value }
        };
        let headers = headers.unwrap_or_default().0.into_iter().map(header).collect();
        v1::SignedHttpRequest { method, url, headers, body_sha256: body_sha256.unwrap_or_default() }
    }
}
