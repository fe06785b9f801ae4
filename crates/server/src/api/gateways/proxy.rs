//! Decides the requests of a reverse proxy's clients, and serves forward-auth.
//!
//! **Invariants.** A signature counts only for the service that the proxy names. A request passes
//! only if every one of its permissions is allowed.

use std::sync::Arc;

use aws_api::{ApiError, Fault, sigv4::ClientRequest};
use gateways::proxy::{
    ProxiedRequest, Refusal as ClientRefusal, Reply,
    forward_auth::{self, KEY_HEADER},
};
use http::{HeaderValue, Response, request::Parts};
use http_body_util::Full;
use identity::Caller;
use thiserror::Error;

use super::{GatewaysHttp, HttpResponse, Protocol, check, invalid, rules::RouteRules, status_code};
use crate::{
    api::{
        edge::{callers::Credential, forwarded::ProxyHandler},
        listener::{Client, FORWARDED_FOR, Proxies},
    },
    authn::sigv4::Authenticator,
    authz::checks::{CHECK, Checks, Refusal, Requester, Subject},
};

pub(super) const PREFIX: &str = "/v1/forward-auth/";

/// Routes, authenticates and authorizes proxied requests.
pub(crate) struct ProxyChecks {
    pub(crate) rules: Arc<RouteRules>,
    /// The load balancers that may stand between a client and the gateway.
    pub(crate) trusted: Proxies,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) checks: Arc<Checks>,
}

#[derive(Debug, Error)]
enum Failure {
    #[error(transparent)]
    Client(#[from] ClientRefusal),
    #[error(transparent)]
    Gateway(#[from] Refusal),
}

#[tonic::async_trait]
impl ProxyHandler for ProxyChecks {
    async fn decide(
        &self,
        gateway: &Requester,
        service: &str,
        request: ProxiedRequest,
    ) -> Result<Reply, Refusal> {
        match self.authorize(gateway, service, request).await {
            Ok(principal) => Ok(Reply::allow(principal)),
            Err(Failure::Gateway(refusal)) => Err(refusal),
            Err(Failure::Client(refusal)) => {
                // A refusal reveals the rules and the state, so it too needs permission.
                self.checks.read(gateway, CHECK, |_| ()).await?;
                Ok(Reply::refuse(service, &refusal))
            }
        }
    }
}

impl ProxyChecks {
    /// Returns the ARN of an authorized client.
    async fn authorize(
        &self,
        gateway: &Requester,
        service: &str,
        mut request: ProxiedRequest,
    ) -> Result<String, Failure> {
        let hops = request.headers.iter().filter(|(name, _)| name == FORWARDED_FOR);
        let client = self.trusted.client(request.source, hops.map(|(_, hop)| hop.as_bytes()));
        request.source = client.ok_or_else(|| {
            ClientRefusal::Header(FORWARDED_FOR.to_owned(), "has an entry that is no IP address")
        })?;
        let permissions = self.rules.current().route(service, &request)?;
        let (caller, region) = self.authenticate(gateway, service, request).await?;
        let client = Subject::Verified(Box::new(caller));
        let mut checks: Vec<_> =
            permissions.into_iter().map(|one| check(client.clone(), one)).collect();
        for check in &mut checks {
            check.unknown_keys = gateways::proxy::UNKNOWN_KEYS;
            check.context.push(("aws:RequestedRegion".to_owned(), Vec::from_iter(region.clone())));
        }
        let answers = self.checks.decide(gateway, &checks).await?.value;
        let principal = answers.first().and_then(|one| one.principal.clone()).unwrap_or_default();
        match checks.into_iter().zip(answers).find(|(_, answer)| !answer.is_allowed()) {
            None => Ok(principal),
            Some((denied, _)) => {
                let (action, resource) = (denied.action, denied.resource);
                Err(ClientRefusal::Denied { principal, action, resource }.into())
            }
        }
    }

    /// Returns the client, and the region of its signature.
    async fn authenticate(
        &self,
        gateway: &Requester,
        service: &str,
        request: ProxiedRequest,
    ) -> Result<(Caller, Option<String>), Failure> {
        if let Some(key) = request.bearer_key()? {
            let caller = self.authenticator.authenticate_bearer(key).await;
            return Ok((caller.map_err(unauthenticated)?, None));
        }
        let ProxiedRequest { method, uri, headers, body_sha256, source: _, secure: _ } = request;
        let request = ClientRequest { method, url: uri, headers, body_sha256 };
        let signed = request.parse().map_err(unauthenticated)?;
        let region = Some(signed.scope().region.to_owned());
        if signed.scope().service != service {
            return Err(ClientRefusal::WrongService(service.to_owned()).into());
        }
        match self.checks.verify(gateway, &request).await {
            // An oversized request is the client's fault, not the gateway's.
            Err(invalid @ Refusal::Invalid(_)) => Err(unauthenticated(invalid)),
            verified => Ok((verified?.map_err(unauthenticated)?, region)),
        }
    }
}

fn unauthenticated(error: impl Into<ApiError>) -> Failure {
    let ApiError { code, fault, message, .. } = error.into();
    match fault {
        Fault::Sender => ClientRefusal::Unauthenticated { code: code.to_owned(), message }.into(),
        Fault::Receiver => Refusal::Unavailable(message).into(),
    }
}

impl GatewaysHttp {
    pub(super) async fn forward_auth(
        &self,
        client: &Client,
        parts: &Parts,
    ) -> Result<HttpResponse, ApiError> {
        let mut keys = parts.headers.get_all(KEY_HEADER).iter();
        let key = keys.next().filter(|_| keys.next().is_none()).and_then(|key| key.to_str().ok());
        let (key, action) =
            (Credential::ApiKey(key.unwrap_or_default()), Protocol::ForwardAuth.action());
        // The forwarding headers describe the gateway's client, and the caller is the gateway.
        let gateway = self.callers.requester(&client.peer(), parts, key, action, &|| None).await?;
        let headers = parts.headers.iter().map(|(name, value)| {
            (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
        });
        let request = forward_auth::parse(headers.collect()).map_err(invalid)?;
        Ok(respond(self.proxies.decide(&gateway, service(parts), request).await?))
    }
}

/// Caddy and Traefik pass this reply to the client, so it does not name the gateway's principal.
pub(super) fn refuse_gateway(parts: &Parts, error: &ApiError) -> HttpResponse {
    let (code, message) = match error.status {
        401 => ("InvalidGatewayKey", "the proxy sent no valid API key in `X-Writ-Gateway-Key`"),
        403 => ("GatewayNotAuthorized", "the proxy is not authorized to perform writ:Check"),
        _ => (error.code, error.message.as_str()),
    };
    respond(Reply::error(service(parts), error.status, code, message))
}

fn service(parts: &Parts) -> &str {
    parts.uri.path().strip_prefix(PREFIX).unwrap_or_default()
}

fn respond(Reply { status, headers, body }: Reply) -> HttpResponse {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status_code(status);
    for (name, value) in headers {
        match HeaderValue::try_from(value) {
            Ok(value) => drop(response.headers_mut().insert(name, value)),
            Err(_) => *response.status_mut() = http::StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
    response
}
