//! Sends a request to one node after another, until one answers or the deadline passes.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use http::{HeaderValue, Method, header::CONTENT_TYPE};
use reqwest::Url;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use crate::{Error, ErrorDetail, InvalidSetting, credential::Credential};

/// The second round covers a pooled connection that the node had closed.
const ROUNDS: usize = 2;
/// With these codes, a read replica or an earlier release refuses an operation.
const ELSEWHERE: [&str; 2] = ["NotAWriter", "NotFound"];

/// The nodes of a cluster, and the one that gets the next call.
pub(crate) struct Nodes {
    http: reqwest::Client,
    pub(crate) endpoints: Vec<String>,
    credential: Credential,
    failback: Duration,
    choice: Mutex<Choice>,
}

#[derive(Default)]
struct Choice {
    current: usize,
    tried_first_at: Option<Instant>,
}

/// The request for one node.
pub(crate) struct Attempt {
    pub(crate) input: Input,
    pub(crate) limit: Duration,
}

pub(crate) enum Input {
    /// The body of a POST.
    Body(Value),
    /// The body of a POST that some nodes do not serve, and its consistency token.
    Operation { body: Value, token: Option<String> },
    /// The parameters of a GET.
    Query(Vec<(&'static str, String)>),
}

#[derive(Deserialize)]
struct ErrorReply {
    error: ErrorDetail,
}

impl Nodes {
    pub(crate) fn new(
        http: reqwest::Client,
        endpoints: &[String],
        credential: Credential,
        failback: Duration,
    ) -> Result<Self, InvalidSetting> {
        let endpoints: Option<Vec<_>> = endpoints.iter().map(|text| endpoint(text)).collect();
        let endpoints = endpoints.filter(|all| !all.is_empty()).ok_or(InvalidSetting::Endpoints)?;
        credential.check()?;
        Ok(Self { http, endpoints, credential, failback, choice: Mutex::default() })
    }

    /// Asks each node in turn. `parse` returns `None` for an invalid reply.
    pub(crate) async fn ask<T>(
        &self,
        path: &str,
        attempt: impl Fn() -> Attempt,
        parse: impl Fn(Value) -> Option<T>,
        deadline: Instant,
    ) -> Result<T, Error> {
        let (mut failures, mut has_expired) = (BTreeMap::new(), false);
        let mut passed = BTreeMap::new();
        let (first, count) = (self.first(), self.endpoints.len());
        for index in (first..first + ROUNDS * count).map(|turn| turn % count) {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            if passed.contains_key(&index) {
                continue;
            }
            let (endpoint, Attempt { input, limit }) = (&self.endpoints[index], attempt());
            let is_operation = matches!(input, Input::Operation { .. });
            let response = self.send(format!("{endpoint}{path}"), input, limit.min(left)).await;
            match response.and_then(|(status, body)| self.read(status, &body, &parse)) {
                Ok(answer) => {
                    // A late answer of a later node must not undo a failback, and an operation must
                    // not take checks away from a read replica.
                    if passed.is_empty() && (index != first || index == 0) {
                        self.choice.lock().unwrap_or_else(PoisonError::into_inner).current = index;
                    }
                    return Ok(answer);
                }
                Err(Error::Unavailable { causes }) => {
                    failures.entry(index).or_insert(format!("{endpoint}: {causes}"));
                }
                // Another node may have kept more changes.
                Err(Error::CursorExpired { causes }) => {
                    has_expired = true;
                    failures.insert(index, format!("{endpoint}: {causes}"));
                }
                Err(Error::Refused { status, code, message })
                    if is_operation && ELSEWHERE.contains(&code.as_str()) =>
                {
                    failures.insert(index, format!("{endpoint}: {message}"));
                    passed.insert(index, Error::Refused { status, code, message });
                }
                Err(refusal) => return Err(refusal),
            }
        }
        if passed.len() == count
            && let Some(refusal) = passed.remove(&first)
        {
            return Err(refusal);
        }
        let causes = failures.into_values().reduce(|all, one| format!("{all}; {one}"));
        let causes = causes.unwrap_or("the deadline passed".to_owned());
        Err(if has_expired {
            Error::CursorExpired { causes }
        } else {
            Error::Unavailable { causes }
        })
    }

    /// Returns the node that answered last. One call per period starts at the first node.
    fn first(&self) -> usize {
        let mut choice = self.choice.lock().unwrap_or_else(PoisonError::into_inner);
        if choice.tried_first_at.is_some_and(|at| at.elapsed() < self.failback) {
            return choice.current;
        }
        choice.tried_first_at = Some(Instant::now());
        0
    }

    async fn send(
        &self,
        url: String,
        input: Input,
        limit: Duration,
    ) -> Result<(u16, bytes::Bytes), Error> {
        let mut url = Url::parse(&url).expect("`new` parsed the endpoint");
        let (method, body, token) = match input {
            Input::Body(body) => (Method::POST, body.to_string(), None),
            Input::Operation { body, token } => (Method::POST, body.to_string(), token),
            Input::Query(parameters) => {
                url.query_pairs_mut().extend_pairs(parameters);
                (Method::GET, String::new(), None)
            }
        };
        let mut headers = self.credential.headers(method.as_str(), &url, &body);
        headers.extend(token.map(|token| ("x-writ-consistency-token", token)));
        let mut request = self.http.request(method, url).timeout(limit);
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, "application/json").body(body);
        }
        for (name, text) in headers {
            let mut value = HeaderValue::try_from(text).expect("each part was checked");
            value.set_sensitive(true);
            request = request.header(name, value);
        }
        let failure = |error: reqwest::Error| Error::Unavailable {
            causes: if error.is_timeout() { "timed out".to_owned() } else { root_cause(&error) },
        };
        let response = request.send().await.map_err(failure)?;
        Ok((response.status().as_u16(), response.bytes().await.map_err(failure)?))
    }

    fn read<T>(
        &self,
        status: u16,
        body: &[u8],
        parse: impl Fn(Value) -> Option<T>,
    ) -> Result<T, Error> {
        let invalid =
            || Error::Unavailable { causes: format!("status {status} without a valid reply") };
        if status == 200 {
            return serde_json::from_slice(body).ok().and_then(parse).ok_or_else(invalid);
        }
        let ErrorReply { error } = serde_json::from_slice(body).map_err(|_| invalid())?;
        let [code, message] = [error.code, error.message].map(|text| self.credential.redact(text));
        Err(match status {
            400 if message.starts_with("`consistency_token`") => Error::TokenRefused { message },
            410 if code == "CursorExpired" => Error::CursorExpired { causes: message },
            400..500 => Error::Refused { status, code, message },
            _ => Error::Unavailable { causes: format!("{status} {code}: {message}") },
        })
    }
}

fn endpoint(text: &str) -> Option<String> {
    let url = Url::parse(text).ok()?;
    let is_bare = url.username().is_empty() && url.password().is_none() && url.query().is_none();
    (matches!(url.scheme(), "http" | "https") && is_bare && url.fragment().is_none())
        .then(|| url.as_str().trim_end_matches('/').to_owned())
}

/// Returns the innermost message, such as "connection refused". The outer ones name no cause.
pub(crate) fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}
