//! The AWS Query API over HTTP.
//!
//! **Invariants.** Every reply, refusals included, carries a request id and the token of the
//! state that it is from. Of a request whose head cannot be answered no body is read; the others'
//! are read within a size, a time and a room that all share.
//!
//! **Must not know:** what an action does.

pub(super) mod analyzer;
mod forward;
pub(crate) mod forward_lookup;
mod prefix;
pub(crate) mod strict;
mod sts;
pub(super) mod throttled;
mod trail;

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use aws_api::{
    ApiError, Call, Fault, Service,
    protocol::{form::Form, json::Format},
    sigv4::{API_SERVICES, AuthError, SignedHead},
};
use bytes::Bytes;
use http::{
    HeaderName, HeaderValue, Method, Request, Response, StatusCode, header, request::Parts,
};
use http_body_util::Full;
use hyper::body::{Body as _, Incoming};
use identity::RequestContext;
use model::AccountId;
use rpc::{
    bodies::{Bodies, BodyError, BodyLimits, Held},
    shares::{Share, Shares},
};
use tracing::Instrument as _;

pub use super::edge::request::TOKEN;
use super::{
    edge::{
        callers::{Attempt, Callers, Credential},
        json_response::json_response,
        observation::Observation,
        request::{
            IsRead, TOKEN_HEADER, as_signed, body_error, request_context, signable_headers, tokens,
        },
    },
    listener::{Client, Handler, Limits},
};
use crate::{
    audit::{
        Audit,
        record::{Action, Forwarder},
    },
    authn::{
        outbound_federation::{self, Page},
        sigv4::Authenticator,
    },
    cluster::read_barrier,
    config::Role,
    engine::handle::Core,
    runtime::random,
    service::{
        call::Guard,
        dispatch::{self, Announced, Answer, Dispatcher, Mode, REACH_WITHIN, Route, Until},
        replies::SHORT_BYTES_MAX,
    },
};

/// The longest body of an unsigned request, in bytes. A SAML assertion of 100,000 characters, a
/// policy of 2,048 and ten ARNs fit, all escaped.
const UNSIGNED_BYTES_MAX: usize = 160 << 10;
/// Unsigned requests in progress per client address. Many clients can share an address behind NAT.
const UNSIGNED_UNDER_WAY_MAX: usize = 256;
/// How long who signs nothing may take to send a body.
const UNSIGNED_WITHIN: Duration = Duration::from_secs(5);
/// Bytes of all bodies that nobody signed and that are held at a time.
const UNSIGNED_BODIES_BYTES_MAX: usize = 8 << 20;

const UNSIGNED_LIMITS: &str = " for an unsigned request. A WebIdentityToken has at most 20000 \
    characters, and a SAMLAssertion at most 100000";
/// The header with the id of a request.
pub const REQUEST_ID: &str = "x-amzn-requestid";
/// The ids of the open conflicts about what an answer shows, with commas between them.
const CONTESTED: &str = "x-writ-contested";
/// Lists the read replicas that a wait reported as fenced.
const FENCED: &str = "x-writ-fenced";

/// Names the action of a request that is JSON.
const TARGET: &str = "x-amz-target";

/// Who signed a request, as it says.
#[derive(Debug)]
enum Signer {
    Somebody(Box<SignedHead>),
    Nobody,
}

/// A request that the node has read, but has not authenticated.
struct Received<'a> {
    parts: &'a Parts,
    context: RequestContext,
    body: &'a [u8],
    until: Until,
    signer: Signer,
    form: Form,
    forwarder: Option<Forwarder>,
    announced: Option<Arc<Announced>>,
    /// `None` for a request that another node has passed on.
    client: Option<&'a Client>,
}

/// The node that answered a call.
enum Served {
    Here(Answer),
    /// The action under which this node counts the call, and the other node's response.
    Elsewhere(&'static str, Response<Full<Bytes>>),
}

/// The listener's handler.
pub struct AwsHttp {
    core: Core,
    pub(super) dispatcher: Arc<Dispatcher>,
    callers: Callers,
    /// Of requests that nobody signed: they take no room from the others.
    unsigned_bodies: Bodies,
    /// What each address has under way of them.
    unsigned: Arc<Shares>,
}

impl AwsHttp {
    /// Returns the handler. `audit` is `None` if the audit trail is turned off.
    pub fn new(
        core: Core,
        dispatcher: Arc<Dispatcher>,
        audit: Option<Arc<Audit>>,
        authenticator: Arc<Authenticator>,
        limits: Limits,
    ) -> Self {
        let unsigned_bodies = Bodies::new(BodyLimits {
            bytes_max: UNSIGNED_BYTES_MAX,
            within: UNSIGNED_WITHIN,
            all_bytes_max: UNSIGNED_BODIES_BYTES_MAX,
            ..limits.bodies
        });
        let Guard { cluster, service_uses, .. } = &*dispatcher.guard;
        let guard = Arc::new(Guard::new(cluster.clone(), audit, service_uses.clone()));
        let callers = Callers::new(guard, authenticator, limits.bodies);
        let unsigned = Shares::new(UNSIGNED_UNDER_WAY_MAX);
        Self { core, dispatcher, callers, unsigned_bodies, unsigned }
    }

    /// Serves the discovery document or the public keys of an account. They need no signature.
    async fn issuer_page(
        &self,
        account: AccountId,
        page: Page,
        observation: Observation,
    ) -> Response<Full<Bytes>> {
        let (status, code, text) = match outbound_federation::page(&self.core, account, page).await
        {
            Ok(Some(text)) => (200, "ok", text),
            Ok(None) => (404, "NotFound", "{}".to_owned()),
            Err(_) => (503, "ServiceUnavailable", "{}".to_owned()),
        };
        observation.finish_as("WellKnown", self.core.metrics(), code);
        json_response(status, text)
    }

    async fn answer(
        &self,
        client: Client,
        (parts, body): (&Parts, Incoming),
        request_id: &str,
    ) -> Result<Served, (Service, ApiError)> {
        let early = |error| (Service::Iam, error);
        let (until, signer) = check_head(parts, body.size_hint().exact()).map_err(early)?;
        let (held, share) = self.read(&client, &signer, body).await.map_err(early)?;
        let (context, body) = (request_context(&client, parts, ""), &held.bytes.clone());
        let form = read_form(parts, body)?;
        let service = form.service().unwrap_or(Service::Iam);
        let wrong = |error| (service, error);
        let (forwarder, announced) = (None, None);
        let received = Received {
            parts,
            context,
            body,
            until,
            signer,
            form,
            forwarder,
            announced,
            client: Some(&client),
        };
        let cluster = &self.dispatcher.guard.cluster;
        let sequencer = match strict::is_strict(parts.uri.path()) {
            true => strict::other_sequencer(cluster).map_err(wrong)?,
            false => None,
        };
        let needs_writer = cluster.local.role == Role::Replica && sts::needs_writer(&received.form);
        if sequencer.is_none() && !needs_writer {
            return Ok(Served::Here(
                self.run(received, request_id, (held, share, client.clone())).await,
            ));
        }
        // Only the other node authenticates the request.
        let share = share.map_or_else(|| self.unsigned_slot(client.address.ip()), Ok);
        let _share = share.map_err(wrong)?;
        Ok(if let Some(sequencer) = sequencer {
            Box::pin(self.forward_strict(sequencer, &received, request_id)).await.map_err(wrong)?
        } else {
            let response = Box::pin(sts::forward(cluster, &received)).await;
            Served::Elsewhere("ForwardSts", response.map_err(|error| wrong(error.api))?)
        })
    }

    /// Authenticates and runs a call at this node. It keeps `held` until the call ends.
    async fn run(
        &self,
        received: Received<'_>,
        request_id: &str,
        held: impl Send + 'static,
    ) -> Answer {
        let Received { parts, forwarder, .. } = received;
        let mode = match strict::is_strict(parts.uri.path()) {
            true => Mode::Strict(received.announced.clone()),
            false => Mode::AsAsked,
        };
        let request = match self.authenticated(received, request_id).await {
            Ok(request) => request,
            Err(refusal) => return self.refuse(parts, refusal, request_id).await,
        };
        let (limits, account) = (&self.callers.authenticator.rate_limits, signs_in_to(&request));
        if let Some(Err(throttled)) = account.map(|account| limits.admit_sign_in(account)) {
            return self.refuse(parts, (Service::Sts, throttled.for_query_api()), request_id).await;
        }
        let route = Route { mode, forwarder };
        let answer = dispatch::call_by(route, &self.dispatcher, request, held).await;
        if let Some(account) = account.filter(|_| answer.status == 200) {
            limits.count_sign_in(account);
        }
        answer
    }

    async fn refuse(
        &self,
        parts: &Parts,
        (service, error): (Service, ApiError),
        request_id: &str,
    ) -> Answer {
        let format = reply_format(parts);
        Box::pin(dispatch::refuse(&self.dispatcher, service, format, &error, request_id)).await
    }

    /// Reads a body. An unsigned request also takes one of its address's slots.
    async fn read(
        &self,
        client: &Client,
        signer: &Signer,
        body: Incoming,
    ) -> Result<(Held, Option<Share>), ApiError> {
        if let Signer::Somebody(_) = signer {
            return Ok((self.callers.body(client, body).await?, None));
        }
        let (bodies, share) = (&self.unsigned_bodies, self.unsigned_slot(client.address.ip())?);
        let body = bodies.read(client.address.ip(), body).await.map_err(|cause| {
            let mut error = body_error(cause, bodies.limits());
            if cause == BodyError::TooLarge {
                error.message += UNSIGNED_LIMITS;
            }
            error
        })?;
        Ok((body, Some(share)))
    }

    fn unsigned_slot(&self, peer: IpAddr) -> Result<Share, ApiError> {
        self.unsigned.take(peer).ok_or_else(|| {
            ApiError::service_unavailable(format!(
                "this address is at its limit of {UNSIGNED_UNDER_WAY_MAX} unauthenticated requests"
            ))
        })
    }

    async fn authenticated(
        &self,
        received: Received<'_>,
        request_id: &str,
    ) -> Result<Box<dispatch::Request>, (Service, ApiError)> {
        let Received { parts, mut context, body, until, signer, form, forwarder, client, .. } =
            received;
        let service = form.service().unwrap_or(Service::Iam);
        let wrong = |error| (service, error);
        let token = tokens(parts);
        let caller = match signer {
            Signer::Nobody if aws_api::is_unsigned(&form) => None,
            Signer::Nobody => return Err(wrong(AuthError::MissingAuthenticationToken.into())),
            Signer::Somebody(head) => {
                let signed = head.with_body(body).map_err(|error| wrong(error.into()))?;
                check_scope(signed.scope().service, &form).map_err(|error| wrong(error.into()))?;
                signed.scope().region.clone_into(&mut context.region);
                let (action, request_id) = (Action::aws(&form, forwarder), Some(request_id));
                let attempt = Attempt { action, context: &context, request_id };
                let missing = match token.as_deref() {
                    Some(token)
                        if Box::pin(self.core.reached(token, Duration::ZERO)).await.is_err() =>
                    {
                        Some(token)
                    }
                    _ => None,
                };
                let catch_up = self.catch_up(&context, parts, missing);
                let caller =
                    self.callers.identify(Credential::Signature(&signed), attempt, catch_up);
                let caller = caller.await.map_err(wrong)?;
                client.map_or(Ok(()), |it| self.callers.seat(it, &caller)).map_err(wrong)?;
                let admitted = self.callers.authenticator.rate_limits.admit_call(&caller);
                admitted.map_err(|throttled| wrong(throttled.for_query_api()))?;
                Some(caller)
            }
        };
        let request_id = request_id.to_owned();
        Ok(Box::new(dispatch::Request {
            caller,
            context,
            request_id,
            form,
            token,
            until,
            format: reply_format(parts),
        }))
    }

    /// Waits for the writes that may have created the caller's key: the token's, and all writers'
    /// in a strict call. Meanwhile the request counts as unsigned.
    async fn catch_up(
        &self,
        context: &RequestContext,
        parts: &Parts,
        token: Option<&str>,
    ) -> Result<bool, ApiError> {
        let is_strict = strict::is_strict(parts.uri.path());
        if token.is_none() && !is_strict {
            return Ok(false);
        }
        let _share =
            self.unsigned_slot(context.sender().unwrap_or(Ipv4Addr::UNSPECIFIED.into()))?;
        if let Some(token) = token {
            Box::pin(dispatch::reached(&self.core, token)).await?;
        }
        if is_strict {
            let reached = read_barrier::reached(&self.dispatcher.guard.cluster, REACH_WITHIN);
            let unavailable =
                |why: read_barrier::NotLatest| ApiError::service_unavailable(why.to_string());
            Box::pin(reached).await.map_err(unavailable)?;
        }
        Ok(true)
    }
}

impl Handler for AwsHttp {
    async fn handle(&self, client: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
        if trail::is_for_trail(&request) {
            // As with a call's task: what few requests need takes no room in all.
            return Box::pin(trail::serve(&self.callers, &client, request)).await;
        }
        if analyzer::is_for_analyzer(request.uri().path(), request.headers()) {
            return Box::pin(self.analyzer(&client, request)).await;
        }
        let request_id = random::uuid();
        let observation = Observation::aws(&request_id, request.headers());
        if request.method() == Method::GET
            && let Some((account, page)) = Page::of(request.uri().path())
        {
            return Box::pin(self.issuer_page(account, page, observation)).await;
        }
        let (parts, body) = request.into_parts();
        let served = self.answer(client, (&parts, body), &request_id);
        let answer = match served.instrument(observation.span()).await {
            Ok(Served::Here(answer)) => answer,
            Ok(Served::Elsewhere(action, response)) => {
                observation.finish_as(action, self.core.metrics(), "ok");
                return response;
            }
            Err(refusal) => self.refuse(&parts, refusal, &request_id).await,
        };
        self.respond(answer, request_id, observation)
    }
}

impl AwsHttp {
    fn respond(
        &self,
        answer: Answer,
        request_id: String,
        observation: Observation,
    ) -> Response<Full<Bytes>> {
        let Answer { body, content_type, status, token, action, code, contested, fenced, is_read } =
            answer;
        observation.finish_as(action, self.core.metrics(), code);
        tracing::debug!(request_id, action, code, "answered");
        let mut response = Response::new(Full::from(body));
        // Codes come from the table of errors; each is a status.
        *response.status_mut() = StatusCode::from_u16(status).unwrap_or_default();
        // An extension costs an allocation.
        if is_read && response.body().size_hint().lower() > SHORT_BYTES_MAX as u64 {
            response.extensions_mut().insert(IsRead);
        }
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
        let contested: Vec<String> = contested.iter().map(ToString::to_string).collect();
        let contested = (!contested.is_empty()).then(|| (CONTESTED, contested.join(",")));
        let fenced = fenced_header(&fenced);
        let mut add = |name: HeaderName, value: String| {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(name, value);
            }
        };
        add(const { HeaderName::from_static(REQUEST_ID) }, request_id);
        add(TOKEN_HEADER.clone(), token);
        for (name, value) in [contested, fenced].into_iter().flatten() {
            add(HeaderName::from_static(name), value);
        }
        response
    }
}

fn fenced_header(nodes: &[crdt::NodeId]) -> Option<(&'static str, String)> {
    let ids: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    (!ids.is_empty()).then(|| (FENCED, ids.join(",")))
}

/// Refuses what no body of this length could make good; gives what the endpoint's prefix asks to
/// wait for, and who signed.
fn check_head(parts: &Parts, length: Option<u64>) -> Result<(Until, Signer), ApiError> {
    if parts.method != Method::POST && parts.method != Method::GET {
        let message = "Only POST and GET requests are answered".to_owned();
        let (code, fault) = ("MethodNotAllowed", Fault::Sender);
        return Err(ApiError { code, status: 405, fault, message, encoded_message: None });
    }
    let until = prefix::path_until(parts.uri.path())?;
    match SignedHead::parse_either(&as_signed(parts, &signable_headers(parts)), API_SERVICES) {
        Ok(head) => Ok((until, Signer::Somebody(Box::new(head)))),
        // A federated sign-in is unsigned. A chunked body has no length yet.
        Err(AuthError::MissingAuthenticationToken)
            if length != Some(0) || parts.uri.query().is_some() =>
        {
            Ok((until, Signer::Nobody))
        }
        Err(error) => Err(error.into()),
    }
}

/// Reads the parameters of an AWS call. An error comes with the service whose format it takes.
pub fn read_form(parts: &Parts, body: &[u8]) -> Result<Form, (Service, ApiError)> {
    match text(parts, const { HeaderName::from_static(TARGET) }) {
        Some(target) => {
            Form::parse_json(target, body).map_err(|error| (Service::Organizations, error))
        }
        None => {
            let content_type = text(parts, header::CONTENT_TYPE).unwrap_or_default();
            let query = parts.uri.query().unwrap_or_default();
            Form::read(content_type, query, body).map_err(|error| (Service::Iam, error))
        }
    }
}

/// Returns the account in which an unsigned call asks for a session.
fn signs_in_to(request: &dispatch::Request) -> Option<AccountId> {
    if request.caller.is_some() {
        return None;
    }
    match aws_api::parse(Service::Sts, &request.form).ok()? {
        Call::Federated(call) => call.role_arn().account().parse().ok(),
        Call::Instance(proof) => Some(proof.request.account),
        Call::Command(_) | Call::Query(_) => None,
    }
}

/// A signature must be scoped to the service that is called: a key that was derived for another is
/// good for that one only.
fn check_scope(scope: &str, form: &Form) -> Result<(), AuthError> {
    let called = form.service().map(Service::name);
    let mut services = API_SERVICES.iter().copied();
    let own = services.find(|own| called.as_ref().is_ok_and(|called| called == own));
    own.filter(|own| *own != scope).map_or(Ok(()), |own| Err(AuthError::ScopeService(own)))
}

fn reply_format(parts: &Parts) -> Format {
    text(parts, header::ACCEPT).map(Format::of_accept).unwrap_or_default()
}

fn text(parts: &Parts, name: impl header::AsHeaderName) -> Option<&str> {
    parts.headers.get(name).and_then(|value| value.to_str().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signature_is_for_the_service_that_is_called() {
        let check = |version: &str, scope: &str, is_good| {
            let query = format!("Action=GetUser&Version={version}");
            let form = Form::read("", &query, &[]).unwrap();
            assert_eq!(check_scope(scope, &form).is_ok(), is_good, "{version} {scope}");
        };
        for (version, called, other) in [("2010-05-08", "iam", "sts"), ("2011-06-15", "sts", "iam")]
        {
            check(version, called, true);
            check(version, other, false);
            // There is nothing to call.
            check("", called, true);
        }
    }

    const CREDENTIAL: &str = "AWS4-HMAC-SHA256 \
        Credential=AKIAIOSFODNN7EXAMPLE/20260301/us-east-1/iam/aws4_request, \
        SignedHeaders=host;x-amz-content-sha256;x-amz-date, Signature=00";

    #[test]
    fn unsigned_body_is_read_unless_it_is_empty() {
        for (length, read) in [(None, true), (Some(0), false), (Some(1), true)] {
            let (parts, ()) = Request::post("/").body(()).unwrap().into_parts();
            assert_eq!(check_head(&parts, length).is_ok(), read, "{length:?}");
            let (parts, ()) = Request::post("/?X-Amz-Signature=0").body(()).unwrap().into_parts();
            assert!(check_head(&parts, length).is_err(), "{length:?}");
        }
    }

    /// The code that a head is refused with before its body is read.
    fn check(method: &str, path: &str, authorization: Option<&str>, expected: &str) {
        let mut request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "h")
            .header("x-amz-date", "20260301T120000Z")
            .header("x-amz-content-sha256", "0".repeat(64));
        if let Some(authorization) = authorization {
            request = request.header("authorization", authorization);
        }
        let (parts, ()) = request.body(()).unwrap().into_parts();
        let code = check_head(&parts, Some(0)).map_or_else(|error| error.code, |_| "ok");
        assert_eq!(code, expected, "{method} {path} {authorization:?}");
    }

    #[test]
    fn a_head_that_cannot_be_answered_is_refused_without_its_body() {
        check("POST", "/", Some(CREDENTIAL), "ok");
        check("POST", "/~all/", Some(CREDENTIAL), "ok");
        check("GET", "/", Some(CREDENTIAL), "ok");
        check("PUT", "/", Some(CREDENTIAL), "MethodNotAllowed");
        check("POST", "/x", Some(CREDENTIAL), "MalformedQueryString");
        check("POST", "/", None, "MissingAuthenticationToken");
        check("POST", "/?X-Amz-Signature=0", None, "IncompleteSignature");
        check("GET", "/?Action=GetCallerIdentity", None, "ok");
        check("POST", "/", Some("Bearer x"), "IncompleteSignature");
        check("POST", "/", Some("AWS4-HMAC-SHA256 Credential=x"), "IncompleteSignature");
        let other = CREDENTIAL.replace("/iam/", "/s3/");
        check("POST", "/", Some(&other), "SignatureDoesNotMatch");
    }
}
