//! Authenticates the sender of a request, by API key or by SigV4.
//!
//! **Invariants.** A refused credential that names an account leaves one audit record there. A key
//! that becomes valid once the node reaches the request's consistency token leaves none.

use std::{sync::Arc, time::Duration};

use aws_api::{
    ApiError, Fault,
    sigv4::{AuthError, RPC_SERVICES, SignedHead, SignedRequest},
};
use http::request::Parts;
use hyper::body::Incoming;
use identity::{Caller, RequestContext, credentials::api_key::PresentedKey};
use rpc::{
    bodies::{Bodies, BodyLimits, Held},
    shares::Shares,
    sigv4::bearer_key,
};

use super::request::{as_signed, body_error, request_context, signable_headers, tokens};
use crate::{
    api::listener::Client,
    audit::record::{Action, Actor, Record},
    authn::sigv4::{Authenticator, Unauthenticated},
    authz::check::{Refusal, Requester},
    observability::metrics::{Metrics, RateLimit},
    runtime::random,
    service::{Call, call::Guard, dispatch::REACH_WITHIN, operations::Row},
};

/// Unauthenticated requests of one address that may wait for a consistency token.
const WAITING_MAX: usize = 64;
const NO_CREDENTIAL: &str =
    "Send `Authorization: Bearer KEY`, or sign with SigV4 for the service `writ`";

/// Authenticates callers.
pub(crate) struct Callers {
    pub(crate) guard: Arc<Guard>,
    pub(crate) authenticator: Arc<Authenticator>,
    bodies: Bodies,
    waiting: Arc<Shares>,
}

#[derive(Clone, Copy)]
pub(crate) enum Credential<'a> {
    Signature(&'a SignedRequest),
    ApiKey(&'a str),
}

/// The parts of a request that the record of a refused credential needs.
pub(crate) struct Attempt<'a> {
    pub(crate) action: Action<'a>,
    pub(crate) context: &'a RequestContext,
    /// `None` if the protocol sends the client no request id.
    pub(crate) request_id: Option<&'a str>,
}

impl Callers {
    pub(crate) fn new(
        guard: Arc<Guard>,
        authenticator: Arc<Authenticator>,
        limits: BodyLimits,
    ) -> Self {
        Self {
            guard,
            authenticator,
            bodies: Bodies::new(limits),
            waiting: Shares::new(WAITING_MAX),
        }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        self.guard.cluster.core.metrics()
    }

    /// Reads a body within the listener's limits.
    pub(crate) async fn body(&self, client: &Client, body: Incoming) -> Result<Held, ApiError> {
        let body = self.bodies.read(client.address.ip(), body).await;
        body.map_err(|error| body_error(error, self.bodies.limits()))
    }

    /// Verifies a credential, and records its refusal. If the key is unknown, it awaits `catch_up`,
    /// which returns true if the node may have received the key meanwhile.
    pub(crate) async fn identify(
        &self,
        credential: Credential<'_>,
        attempt: Attempt<'_>,
        catch_up: impl Future<Output = Result<bool, ApiError>>,
    ) -> Result<Caller, ApiError> {
        let refusal = match self.verify(credential).await {
            Ok(caller) => return Ok(caller),
            Err(refusal) => refusal,
        };
        // Boxed, so that the future of an accepted request stays small.
        Box::pin(async move {
            let is_unknown =
                matches!(refusal, Unauthenticated::InvalidKey | Unauthenticated::InvalidApiKey);
            let result = match if is_unknown { catch_up.await } else { Ok(false) } {
                Ok(true) => self.verify(credential).await.map_err(ApiError::from),
                Ok(false) => Err(refusal.into()),
                Err(error) => Err(error),
            };
            if let Err(error) = &result {
                self.record_refusal(credential.claim(), attempt, error).await;
            }
            result
        })
        .await
    }

    /// Records a request whose sender the node could not authenticate.
    pub(crate) async fn record_refusal(
        &self,
        actor: Actor<'_>,
        attempt: Attempt<'_>,
        error: &ApiError,
    ) {
        let Attempt { action, context: request, request_id } = attempt;
        // Every AWS call has a record. Otherwise a node's own failure is left out, because the
        // checks at a stale replica would use up the limit on unauthenticated records.
        if error.fault == Fault::Sender || matches!(action, Action::Form(_) | Action::Forwarded(..))
        {
            let request_id = &request_id.map_or_else(random::uuid, str::to_owned);
            self.guard.record_refusal(Record { actor, action, request, request_id }, error).await;
        }
    }

    /// Reaches the tokens in a JSON request's header, then authenticates the request.
    pub(crate) async fn reach_and_authenticate(
        &self,
        client: &Client,
        parts: &Parts,
        body: &[u8],
        action: Action<'_>,
    ) -> Result<Requester, ApiError> {
        self.reach(client, tokens(parts)).await?;
        self.authenticate(client, parts, body, action, &|| None).await
    }

    /// Authenticates the `Authorization` header of a JSON request. A refused credential gets the
    /// status 401. `token` returns the consistency token that may cover a new key.
    pub(crate) async fn authenticate(
        &self,
        client: &Client,
        parts: &Parts,
        body: &[u8],
        action: Action<'_>,
        token: &(dyn Fn() -> Option<String> + Sync),
    ) -> Result<Requester, ApiError> {
        let signed;
        let credential = match bearer_key(&parts.headers) {
            Some(key) => Credential::ApiKey(key),
            None => {
                signed = signature(parts, body).map_err(unauthorized)?;
                Credential::Signature(&signed)
            }
        };
        self.requester(client, parts, credential, action, token).await
    }

    /// As [`Self::authenticate`], for a credential from any header.
    pub(crate) async fn requester(
        &self,
        client: &Client,
        parts: &Parts,
        credential: Credential<'_>,
        action: Action<'_>,
        token: &(dyn Fn() -> Option<String> + Sync),
    ) -> Result<Requester, ApiError> {
        let context = request_context(client, parts, credential.region());
        let attempt = Attempt { action, context: &context, request_id: None };
        let mut is_token_refused = false;
        let catch_up = async {
            Box::pin(self.reach(client, token())).await.inspect_err(|_| is_token_refused = true)
        };
        match self.identify(credential, attempt, catch_up).await {
            Ok(caller) => {
                self.seat(client, &caller)?;
                Ok(Requester::Caller(Box::new(caller), context))
            }
            Err(error) => Err(if is_token_refused { error } else { unauthorized(error) }),
        }
    }

    /// Counts a connection for its caller's account, or refuses it at a full listener.
    pub(crate) fn seat(&self, client: &Client, caller: &Caller) -> Result<(), ApiError> {
        client.seat(caller.account).inspect_err(|_| {
            self.metrics().throttled.get_or_create(&RateLimit { limit: "connections" }).inc();
        })
    }

    /// Refuses an API key that the operation does not accept, and records that like a wrong key.
    pub(crate) async fn check_key(
        &self,
        row: &Row,
        requester: &Requester,
        parts: &Parts,
        action: Action<'_>,
    ) -> Result<(), ApiError> {
        let (Requester::Caller(caller, context), Some(key)) =
            (requester, bearer_key(&parts.headers))
        else {
            return Ok(());
        };
        let Err(error) = row.admit(&self.guard, caller) else { return Ok(()) };
        let recorded = ApiError { code: error.kind.name(), ..error.api.clone() };
        let attempt = Attempt { action, context, request_id: None };
        self.record_refusal(Credential::ApiKey(key).claim(), attempt, &recorded).await;
        Err(unauthorized(error.api))
    }

    /// Starts a call that is not a check, and counts it against the requester's rate limit.
    pub(crate) fn admit(&self, requester: Requester) -> Result<Call, ApiError> {
        if let Requester::Caller(caller, _) = &requester {
            self.authenticator.rate_limits.admit_call(caller)?;
        }
        Ok(Call::new(&self.guard, requester))
    }

    async fn verify(&self, credential: Credential<'_>) -> Result<Caller, Unauthenticated> {
        match credential {
            Credential::Signature(signed) => self.authenticator.authenticate(signed).await,
            Credential::ApiKey(key) => self.authenticator.authenticate_bearer(key).await,
        }
    }

    /// Waits for the token of an unauthenticated client. Returns false if there is none.
    async fn reach(&self, client: &Client, token: Option<String>) -> Result<bool, ApiError> {
        let Some(token) = token else { return Ok(false) };
        let slot = self.waiting.take(client.address.ip());
        let limit = if slot.is_some() { REACH_WITHIN } else { Duration::ZERO };
        self.guard.cluster.core.reached(&token, limit).await.map_err(Refusal::from)?;
        Ok(true)
    }
}

impl<'a> Credential<'a> {
    /// Returns the sender that the credential names, without proof.
    pub(crate) fn claim(self) -> Actor<'a> {
        match self {
            Self::Signature(signed) => Actor::RefusedAccessKey(signed.access_key_id()),
            Self::ApiKey(key) => {
                PresentedKey::parse(key).map_or(Actor::Anonymous, Actor::RefusedApiKey)
            }
        }
    }

    fn region(self) -> &'a str {
        match self {
            Self::Signature(signed) => signed.scope().region,
            Self::ApiKey(_) => "",
        }
    }
}

fn signature(parts: &Parts, body: &[u8]) -> Result<SignedRequest, ApiError> {
    match SignedHead::parse(&as_signed(parts, &signable_headers(parts)), RPC_SERVICES) {
        Err(error @ AuthError::MissingAuthenticationToken) => {
            Err(ApiError { message: NO_CREDENTIAL.to_owned(), ..error.into() })
        }
        head => Ok(head?.with_body(body)?),
    }
}

fn unauthorized(error: ApiError) -> ApiError {
    match error.fault {
        Fault::Sender => ApiError { status: 401, ..error },
        Fault::Receiver => error,
    }
}
