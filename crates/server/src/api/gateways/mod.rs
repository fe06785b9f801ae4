//! Serves the protocols of the `gateways` crate: AuthZEN, forward-auth and Kubernetes' webhooks.
//! Envoy's calls arrive through `grpc::ext_authz`.
//!
//! **Invariants.** Every decision and every read goes through [`Checks`], which authorizes the
//! gateway and refuses when the node is stale.

mod authzen;
mod forward_auth;
mod kubernetes;
mod proxy;
pub(crate) mod rules;
mod s3_store;

use std::sync::Arc;

use aws_api::ApiError;
use bytes::Bytes;
use gateways::{InvalidField, Permission, Question, Verdict};
use http::{Request, Response, StatusCode, request::Parts};
use http_body_util::Full;
use hyper::body::Incoming;
use rpc::bodies::Held;
use serde_json::Value;
use tracing::Instrument as _;

pub(crate) use self::proxy::ProxyChecks;
use super::{
    edge::{
        callers::Callers,
        json_response::json_response,
        observation::Observation,
        request::{check_post, not_found},
    },
    listener::Client,
};
use crate::{
    audit::record::Action,
    authz::checks::{Answer, Check, Checks, Requester, Subject},
    service::call::WRIT,
};

type HttpResponse = Response<Full<Bytes>>;

/// The HTTP handler.
pub(crate) struct GatewaysHttp {
    pub(crate) callers: Arc<Callers>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) proxies: Arc<ProxyChecks>,
}

#[derive(Clone, Copy)]
pub(super) enum Protocol {
    AuthZen,
    ForwardAuth,
    Kubernetes,
}

impl Protocol {
    /// Returns the protocol that owns a path.
    pub(super) fn at(path: &str) -> Option<Self> {
        if path.starts_with(authzen::PREFIX) || path == gateways::authzen::METADATA_PATH {
            Some(Self::AuthZen)
        } else if path.starts_with(forward_auth::PREFIX) {
            Some(Self::ForwardAuth)
        } else {
            path.starts_with(kubernetes::PREFIX).then_some(Self::Kubernetes)
        }
    }

    /// Returns the `op` label of metrics and traces.
    fn label(self) -> &'static str {
        match self {
            Self::AuthZen => "AuthZen",
            Self::ForwardAuth => "ForwardAuth",
            Self::Kubernetes => "KubernetesReview",
        }
    }

    /// Returns the action for the record of a refused credential.
    fn action(self) -> Action<'static> {
        Action::unread(WRIT, self.label(), "HTTP")
    }

    fn refuse(self, parts: &Parts, error: &ApiError) -> HttpResponse {
        let body = match self {
            Self::AuthZen => Value::from(error.message.as_str()),
            Self::ForwardAuth => return forward_auth::refuse_gateway(parts, error),
            Self::Kubernetes => gateways::kubernetes::failure(error.status, &error.message),
        };
        json_response(error.status, body.to_string())
    }
}

impl GatewaysHttp {
    pub(super) async fn handle(
        &self,
        protocol: Protocol,
        client: Client,
        request: Request<Incoming>,
    ) -> HttpResponse {
        let (parts, body) = request.into_parts();
        let observation = Observation::gateway(protocol.label(), &parts.headers);
        let answer = async {
            match protocol {
                Protocol::AuthZen => self.authzen(&client, &parts, body).await.map(json),
                Protocol::ForwardAuth => self.forward_auth(&client, &parts, body).await,
                Protocol::Kubernetes => self.kubernetes(&client, &parts, body).await.map(json),
            }
        };
        let answer = answer.instrument(observation.span()).await;
        let code = answer.as_ref().map_or_else(|error| error.code, |_| "ok");
        observation.finish(self.callers.metrics(), code);
        let mut response = answer.unwrap_or_else(|error| protocol.refuse(&parts, &error));
        // AuthZEN requires this echo.
        if let Some(id) = parts.headers.get("x-request-id") {
            response.headers_mut().insert("x-request-id", id.clone());
        }
        response
    }

    /// Reads a `POST`, waits for its consistency token and authenticates its sender.
    async fn read_post(
        &self,
        protocol: Protocol,
        client: &Client,
        parts: &Parts,
        body: Incoming,
    ) -> Result<(Requester, Held), ApiError> {
        check_post(parts)?;
        let body = self.callers.body(client, body).await?;
        let requester = self
            .callers
            .reach_and_authenticate(client, parts, &body.bytes, protocol.action())
            .await;
        Ok((requester?, body))
    }
}

fn check(subject: Subject, mut permission: Permission) -> Check {
    let absent_keys = permission.take_absent_keys();
    let Permission { action, resource, context } = permission;
    Check { context, absent_keys, ..Check::new(subject, action, resource) }
}

fn named_check(Question { principal, permission }: Question) -> Check {
    check(Subject::Named(principal), permission)
}

fn verdict(answer: &Answer) -> Verdict {
    match answer.verdict() {
        policy::Verdict::Allow => Verdict::Allow,
        policy::Verdict::ExplicitDeny { .. } => Verdict::ExplicitDeny,
        policy::Verdict::ImplicitDeny { .. } => Verdict::ImplicitDeny,
    }
}

fn invalid(field: InvalidField) -> ApiError {
    ApiError::invalid_input(field.to_string())
}

fn status_code(status: u16) -> StatusCode {
    StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

fn json(body: Value) -> HttpResponse {
    json_response(200, body.to_string())
}
