//! Reads the body of a JSON request and authenticates its sender, by API key or by SigV4.

use std::{sync::Arc, time::Duration};

use aws_api::{
    ApiError, Fault,
    sigv4::{AuthError, RPC_SERVICES, SignedHead},
};
use http::request::Parts;
use hyper::body::Incoming;
use rpc::{
    bodies::{Bodies, BodyLimits, Held},
    shares::Shares,
    sigv4::bearer_key,
};

use super::{
    aws::{as_signed, body_error, request_context, signable_headers},
    listener::Client,
};
use crate::{
    authn::sigv4::Authenticator,
    authz::check::{Refusal, Requester},
    engine::handle::Core,
    service::dispatch::REACH_WITHIN,
};

/// Unauthenticated requests of one address that may wait for a consistency token.
const WAITING_MAX: usize = 64;
const NO_CREDENTIAL: &str =
    "Send `Authorization: Bearer KEY`, or sign with SigV4 for the service `writ`";

/// Authenticates HTTP callers.
pub(crate) struct Callers {
    core: Core,
    authenticator: Arc<Authenticator>,
    bodies: Bodies,
    waiting: Arc<Shares>,
}

impl Callers {
    pub(crate) fn new(core: Core, authenticator: Arc<Authenticator>, limits: BodyLimits) -> Self {
        Self { core, authenticator, bodies: Bodies::new(limits), waiting: Shares::new(WAITING_MAX) }
    }

    /// Reads a body within the listener's limits.
    pub(crate) async fn body(&self, client: &Client, body: Incoming) -> Result<Held, ApiError> {
        let body = self.bodies.read(client.address.ip(), body).await;
        body.map_err(|error| body_error(error, self.bodies.limits()))
    }

    /// Authenticates the `Authorization` header. An error has the status 401 or 503.
    pub(crate) async fn authenticate(
        &self,
        client: &Client,
        parts: &Parts,
        body: &[u8],
    ) -> Result<Requester, ApiError> {
        match bearer_key(&parts.headers) {
            Some(key) => self.bearer(client, parts, key).await,
            None => Box::pin(self.signed(client, parts, body)).await.map_err(unauthorized),
        }
    }

    /// Authenticates an API key. An error has the status 401 or 503.
    pub(crate) async fn bearer(
        &self,
        client: &Client,
        parts: &Parts,
        key: &str,
    ) -> Result<Requester, ApiError> {
        let caller = self.authenticator.authenticate_bearer(key).await;
        let caller = caller.map_err(|error| unauthorized(error.into()))?;
        Ok(Requester::Caller(Box::new(caller), request_context(client, parts, "")))
    }

    /// Authenticates after the node has reached `token`, which may cover the caller's new key.
    pub(crate) async fn authenticate_at(
        &self,
        token: &str,
        client: &Client,
        parts: &Parts,
        body: &[u8],
    ) -> Result<Requester, ApiError> {
        let slot = self.waiting.take(client.address.ip());
        let limit = if slot.is_some() { REACH_WITHIN } else { Duration::ZERO };
        self.core.reached(token, limit).await.map_err(Refusal::from)?;
        self.authenticate(client, parts, body).await
    }

    /// Counts a call that is not a check against the requester's rate limit.
    pub(crate) fn admit_call(&self, requester: &Requester) -> Result<(), ApiError> {
        let Requester::Caller(caller, _) = requester else { return Ok(()) };
        Ok(self.authenticator.rate_limits.admit_call(caller)?)
    }

    async fn signed(
        &self,
        client: &Client,
        parts: &Parts,
        body: &[u8],
    ) -> Result<Requester, ApiError> {
        let head =
            match SignedHead::parse(&as_signed(parts, &signable_headers(parts)), RPC_SERVICES) {
                Err(error @ AuthError::MissingAuthenticationToken) => {
                    return Err(ApiError { message: NO_CREDENTIAL.to_owned(), ..error.into() });
                }
                head => head?,
            };
        let signed = head.with_body(body)?;
        let caller = self.authenticator.authenticate(&signed).await?;
        Ok(Requester::Caller(
            Box::new(caller),
            request_context(client, parts, signed.scope().region),
        ))
    }
}

fn unauthorized(error: ApiError) -> ApiError {
    match error.fault {
        Fault::Sender => ApiError { status: 401, ..error },
        Fault::Receiver => error,
    }
}
