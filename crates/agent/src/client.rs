//! Requests sessions from the cluster, and fails over between its nodes.

use std::time::Duration;

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::header::{ACCEPT, CONTENT_TYPE};
use model::instance::{IN_CONFLICT, INVALID_TOKEN, NOT_ENROLLED, REVOKED, SessionRequest};
use reqwest::Url;
use rustls::RootCertStore;
use serde::Deserialize as _;
use serde_json::Value;

use crate::{
    Arguments, Error, now,
    session::Session,
    state::{self, State},
};

const CONNECT_WITHIN: Duration = Duration::from_secs(3);
/// Longer than a node waits for a registration to arrive.
const REPLY_WITHIN: Duration = Duration::from_secs(10);
const REPLY_BYTES_MAX: usize = 64 << 10;

/// The reason that the agent got no session.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The instance or its token is permanently invalid.
    #[error("{0}")]
    Rejected(String),
    /// The instance is suspended until an operator resolves a conflict.
    #[error("{0}")]
    InConflict(String),
    #[error("the node has not received the enrolment")]
    NotEnrolled,
    /// Another node or a later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        Self::Unavailable(https::root_cause(&error).to_string())
    }
}

pub(crate) struct Client {
    http: reqwest::Client,
    /// The endpoint that answered last comes first.
    endpoints: Vec<Url>,
    duration_secs: u32,
}

impl Client {
    pub(crate) fn new(arguments: &Arguments) -> Result<Self, Error> {
        let http = https::client(authorities(arguments)?)
            // A proxy could disclose the enrolment token to another host.
            .no_proxy()
            .pool_max_idle_per_host(0)
            .connect_timeout(CONNECT_WITHIN)
            .timeout(REPLY_WITHIN)
            .user_agent(concat!("writ-agent/", env!("CARGO_PKG_VERSION")))
            .build()?;
        Ok(Self {
            http,
            endpoints: arguments.endpoint.clone(),
            duration_secs: arguments.lifetime_secs,
        })
    }

    /// Tries each endpoint until one returns a session or a verdict on the instance.
    pub(crate) async fn fetch(&mut self, state: &State) -> Result<Session, Failure> {
        for endpoint in self.endpoints.clone() {
            match self.fetch_from(&endpoint, state).await {
                Err(cause @ (Failure::Unavailable(_) | Failure::NotEnrolled)) => {
                    tracing::warn!(%endpoint, %cause, "the endpoint returned no credentials");
                    self.endpoints.rotate_left(1);
                }
                result => return result,
            }
        }
        Err(Failure::Unavailable("every endpoint failed".to_owned()))
    }

    async fn fetch_from(&self, endpoint: &Url, state: &State) -> Result<Session, Failure> {
        let mut request = SessionRequest {
            account: state.token.account,
            instance: state.token.instance,
            public_key: state.public_key(),
            signed_at: now(),
            duration_secs: self.duration_secs,
            enrolment_secret: None,
        };
        if state.has_enrolled() {
            match self.call(endpoint, state, &request).await {
                // The node that took the enrolment may have failed before it replicated the key.
                Err(Failure::NotEnrolled) => {}
                result => return result,
            }
        }
        request.enrolment_secret = Some(state.token.secret.clone());
        self.call(endpoint, state, &request).await
    }

    async fn call(
        &self,
        endpoint: &Url,
        state: &State,
        request: &SessionRequest,
    ) -> Result<Session, Failure> {
        let post = self.http.post(endpoint.clone()).header(ACCEPT, "application/json");
        let post = post.header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut response = post.body(signed_form(state, request)).send().await?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await? {
            if body.len() + chunk.len() > REPLY_BYTES_MAX {
                let cause = format!("the reply is over the limit of {REPLY_BYTES_MAX} bytes");
                return Err(Failure::Unavailable(cause));
            }
            body.extend_from_slice(&chunk);
        }
        let reply: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = reply["Error"]["Message"].as_str().unwrap_or_default().to_owned();
        match reply["Error"]["Code"].as_str() {
            Some(REVOKED) => Err(Failure::Rejected(message)),
            Some(INVALID_TOKEN) if !state.has_enrolled() => Err(Failure::Rejected(message)),
            Some(IN_CONFLICT) => Err(Failure::InConflict(message)),
            Some(NOT_ENROLLED) => Err(Failure::NotEnrolled),
            Some(code) => Err(Failure::Unavailable(format!("{code}: {message}"))),
            None => {
                let (action, status) = (request.action(), response.status());
                let result = &reply[format!("{action}Response")][format!("{action}Result")];
                let unexpected = |_| Failure::Unavailable(format!("unexpected reply ({status})"));
                Session::deserialize(result).map_err(unexpected)
            }
        }
    }
}

fn signed_form(state: &State, request: &SessionRequest) -> String {
    let signature = state.key.sign(request.signed_text().expose().as_bytes());
    let secret = request.enrolment_secret.as_ref();
    form_urlencoded::Serializer::new(String::new())
        .append_pair("Action", request.action())
        .append_pair("Version", "2011-06-15")
        .append_pair("AccountId", &request.account.to_string())
        .append_pair("InstanceId", request.instance.as_str())
        .append_pair("PublicKey", &STANDARD.encode(request.public_key))
        .append_pair("SignedAtMs", &request.signed_at.ms().to_string())
        .append_pair("DurationSeconds", &request.duration_secs.to_string())
        .append_pair("Proof", &STANDARD.encode(signature))
        .append_pair("ConsistencyToken", &state.token.consistency_token)
        .extend_pairs(secret.map(|secret| ("EnrolmentSecret", secret.expose())))
        .finish()
}

fn authorities(arguments: &Arguments) -> Result<RootCertStore, Error> {
    if let Some(path) = &arguments.ca_file {
        return https::usable_roots(&state::read(path)?)
            .ok_or_else(|| state::invalid(path, "the file has no PEM certificate"));
    }
    let needs_roots = arguments.endpoint.iter().any(|url| url.scheme() == "https");
    Ok(if needs_roots { https::system_roots() } else { RootCertStore::empty() })
}
