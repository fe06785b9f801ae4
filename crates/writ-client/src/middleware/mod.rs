//! A tower layer that lets a request through only if a rule matches it and Writ allows it.
//!
//! ```
//! use http::Method;
//! use writ_client::{Client, middleware::{Route, WritLayer}};
//!
//! # fn main() -> Result<(), writ_client::InvalidSetting> {
//! # let writ = Client::new(["http://127.0.0.1:7430"], "key")?;
//! let layer = WritLayer::new(writ, "https://shop.example", [
//!     Route::public([Method::GET], "/healthz"),
//!     Route::new([Method::GET], "/orders/{id}", "shop:GetOrder", "arn:aws:shop:::order/{id}"),
//! ])?;
//! # Ok(()) }
//! ```
//!
//! Put the layer on the outermost router, because a nested one sees only a part of the path.

mod connection;
mod refusal;
mod routes;
mod rows;
mod target;

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{self, Poll},
};

use bytes::Bytes;
use http::{Request, Response, StatusCode, header::AUTHORIZATION, request::Parts};
use http_body::Body;
use http_body_util::{BodyExt as _, Either, Full, LengthLimitError, Limited};
use tower::{BoxError, Layer, Service};

pub use self::{
    refusal::{Reason, Refusal},
    routes::Route,
};
use crate::{
    Caller, Claims, Client, Context, Decision, Error, ErrorDetail, InvalidSetting, SignedRequest,
    Subject, TypedCheck, Variables, resource::Lookup,
};

const ANONYMOUS: &str = "anonymous";
const NO_CREDENTIAL: Rejection =
    Rejection(StatusCode::UNAUTHORIZED, "the request has no credential");

/// The body that the inner service gets: unread, or buffered for the hash of a signed request.
pub type CheckedBody<B> = Either<B, Full<Bytes>>;

/// An allowed request. Handlers find it in the request's extensions, except on public routes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Access {
    /// The client's ARN, the principal that [`WritLayer::subject`] gave, or `anonymous`.
    pub principal: String,
    /// The client's credential, for further checks and plans.
    pub subject: Subject,
    /// The condition keys that the request shows.
    pub context: Context,
    /// The keys that it leaves in doubt, such as the address behind an unlisted proxy.
    pub unknown: Vec<String>,
    /// The payload of the client's JWT, which Writ has verified.
    pub claims: Claims,
}

impl Access {
    /// Returns the subject and the context, for the methods of a [`Resource`](crate::Resource).
    pub fn caller(&self) -> Caller {
        let (context, unknown) = (self.context.clone(), self.unknown.clone());
        Caller { context, unknown, ..Caller::new(self.subject.clone()) }
    }
}

type FindSubject = dyn Fn(&Parts) -> Lookup<Subject> + Send + Sync;
type Refuse = dyn Fn(&Refusal, &Parts) -> Response<String> + Send + Sync;

/// Wraps a service in a [`WritService`].
#[derive(Clone)]
pub struct WritLayer {
    client: Client,
    origin: Arc<str>,
    routes: Arc<[Route]>,
    body_bytes_max: usize,
    source_ip: fn(&Parts) -> Option<IpAddr>,
    subject: Option<Arc<FindSubject>>,
    has_visitors: bool,
    refuse: Arc<Refuse>,
}

/// Guards the service `S`.
#[derive(Clone, Debug)]
pub struct WritService<S> {
    layer: WritLayer,
    inner: S,
}

/// A refusal whose reason follows from its status.
struct Rejection(StatusCode, &'static str);

impl WritLayer {
    /// `origin` is the URL at which clients reach the service, such as `https://shop.example`. Its
    /// path is the prefix that a proxy strips. The first matching rule applies, and a request
    /// without one gets a 403.
    ///
    /// # Errors
    /// When the origin or a rule is malformed.
    pub fn new(
        client: Client,
        origin: &str,
        routes: impl IntoIterator<Item = Route>,
    ) -> Result<Self, InvalidSetting> {
        let origin = origin.strip_suffix('/').unwrap_or(origin);
        let rest = origin.strip_prefix("https://").or(origin.strip_prefix("http://"));
        let is_malformed =
            |rest: &str| rest.contains(['?', '#', '@', ' ']) || rest.split('/').any(str::is_empty);
        if rest.is_none_or(is_malformed) {
            return Err(InvalidSetting::Origin);
        }
        let routes: Arc<[Route]> = routes.into_iter().collect();
        routes.iter().try_for_each(Route::validate)?;
        let source_ip = |parts: &Parts| parts.extensions.get().map(SocketAddr::ip);
        Ok(Self {
            client,
            origin: origin.into(),
            routes,
            body_bytes_max: 1 << 20,
            source_ip,
            subject: None,
            has_visitors: false,
            refuse: Arc::new(|refusal, _| refusal.to_response()),
        })
    }

    /// Sets the largest body of a signed request, which the layer reads to compute its hash. The
    /// default is 1 MiB.
    #[must_use]
    pub fn body_bytes_max(self, body_bytes_max: usize) -> Self {
        Self { body_bytes_max, ..self }
    }

    /// Sets the source of `aws:SourceIp`. The default reads a `SocketAddr` from the extensions.
    ///
    /// Behind a proxy, the function must read the client's address from the proxy's header. If a
    /// request has a forwarding header, the peer's address counts as unknown.
    #[must_use]
    pub fn source_ip(self, source_ip: fn(&Parts) -> Option<IpAddr>) -> Self {
        Self { source_ip, ..self }
    }

    /// Finds the subject, as in a cookie. For `None`, the `Authorization` header applies. The layer
    /// logs an error, and answers 500.
    #[must_use]
    pub fn subject<F>(self, find: impl Fn(&Parts) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Option<Subject>, BoxError>> + Send + 'static,
    {
        Self { subject: Some(Arc::new(move |parts| Box::pin(find(parts)))), ..self }
    }

    /// Checks a request without a credential as the principal `anonymous`.
    #[must_use]
    pub fn visitors(self) -> Self {
        Self { has_visitors: true, ..self }
    }

    /// Sets the answer to a refused request. The default is [`Refusal::to_response`].
    #[must_use]
    pub fn refuse(
        self,
        answer: impl Fn(&Refusal, &Parts) -> Response<String> + Send + Sync + 'static,
    ) -> Self {
        Self { refuse: Arc::new(answer), ..self }
    }

    async fn admit<B>(&self, parts: &mut Parts, body: B) -> Result<CheckedBody<B>, Refusal>
    where
        B: Body<Error: Into<BoxError>>,
    {
        target::check_headers(&parts.headers, raw_target(parts))?;
        let (route, values) = routes::find(&self.routes, &parts.method, raw_target(parts))?;
        let Some((action, _)) = &route.permission else { return Ok(Either::Left(body)) };
        let (subject, body) = self.credential(parts, body).await?;
        let caller = connection::caller(subject, &self.origin, parts, self.source_ip);
        let decision = match &route.service {
            Some(service) => {
                let decision = self.client.authenticate(&caller, service).await;
                required(decision, &caller.subject, Reason::Denied, None)?
            }
            None => self.check_route((route, action), &values, &caller, parts).await?,
        };
        let Caller { subject, context, unknown, .. } = caller;
        let principal = match &subject {
            Subject::Principal(name) => name.clone(),
            Subject::Request(_) | Subject::BearerToken(_) => decision.principal.unwrap_or_default(),
        };
        let claims = decision.claims;
        parts.extensions.insert(Access { principal, subject, context, unknown, claims });
        Ok(body)
    }

    async fn credential<B>(
        &self,
        parts: &Parts,
        body: B,
    ) -> Result<(Subject, CheckedBody<B>), Rejection>
    where
        B: Body<Error: Into<BoxError>>,
    {
        if let Some(find) = &self.subject
            && let Some(subject) = find(parts).await.map_err(failed_lookup)?
        {
            if let Subject::Principal(text) | Subject::BearerToken(text) = &subject
                && text.is_empty()
            {
                return Err(NO_CREDENTIAL);
            }
            return Ok((subject, Either::Left(body)));
        }
        // A malformed credential is never a visitor's.
        if self.has_visitors
            && !parts.headers.contains_key(AUTHORIZATION)
            && !raw_target(parts).to_ascii_lowercase().contains("x-amz-")
        {
            return Ok((Subject::Principal(ANONYMOUS.to_owned()), Either::Left(body)));
        }
        let header = parts.headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
        let (scheme, token) = header.and_then(|text| text.split_once(' ')).unwrap_or_default();
        if scheme.eq_ignore_ascii_case("bearer") && !token.trim().is_empty() {
            return Ok((Subject::BearerToken(token.trim().to_owned()), Either::Left(body)));
        }
        let target = raw_target(parts);
        if !scheme.starts_with("AWS4-") && !target.contains("X-Amz-Signature=") {
            return Err(NO_CREDENTIAL);
        }
        let bytes = match Limited::new(body, self.body_bytes_max).collect().await {
            Ok(collected) => collected.to_bytes(),
            Err(error) if error.is::<LengthLimitError>() => {
                return Err(Rejection(StatusCode::PAYLOAD_TOO_LARGE, "the body is too large"));
            }
            Err(_) => return Err(Rejection(StatusCode::BAD_REQUEST, "the body is incomplete")),
        };
        let url = format!("{}{target}", self.origin);
        let request = SignedRequest::new(&parts.method, url, &parts.headers, &bytes);
        Ok((Subject::Request(request), Either::Right(Full::new(bytes))))
    }

    /// Returns the allow, and adds the route's row to the extensions.
    async fn check_route(
        &self,
        (route, action): (&Route, &str),
        values: &Variables,
        caller: &Caller,
        parts: &mut Parts,
    ) -> Result<Decision, Refusal> {
        if let Some(rows) = &route.rows {
            let lookup = rows.load(values.clone(), parts, caller, action);
            if let Some((check, row)) = lookup.await.map_err(failed_lookup)? {
                let allow = self.require(check, Reason::Hidden).await?;
                parts.extensions.extend(row);
                return Ok(allow);
            }
        }
        // A missing row is checked too, so that a bad credential's answer does not depend on it.
        let reason = if route.rows.is_some() { Reason::Missing } else { Reason::Denied };
        let mut allow = None;
        for check in route.checks(caller, values)? {
            allow = Some(self.require(check, reason).await?);
        }
        let denial = || Refusal::denial(&caller.subject, reason, Some(action));
        allow.filter(|_| route.rows.is_none()).ok_or_else(denial)
    }

    async fn require(&self, mut typed: TypedCheck, reason: Reason) -> Result<Decision, Refusal> {
        typed.check.verdict_only = true;
        let decision = self.client.check_typed(&typed).await;
        required(decision, &typed.check.subject, reason, Some(&typed.check.action))
    }
}

impl fmt::Debug for WritLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = f.debug_struct("WritLayer");
        fields.field("client", &self.client).field("origin", &self.origin);
        fields.field("routes", &self.routes).finish_non_exhaustive()
    }
}

impl<S> Layer<S> for WritLayer {
    type Service = WritService<S>;

    fn layer(&self, inner: S) -> WritService<S> {
        WritService { layer: self.clone(), inner }
    }
}

impl<S, B, R> Service<Request<B>> for WritService<S>
where
    S: Service<Request<CheckedBody<B>>, Response = Response<R>, Future: Send>,
    S: Clone + Send + 'static,
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
    R: From<String>,
{
    type Response = Response<R>;
    type Error = S::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<R>, S::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut task::Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        // The future takes the instance that `poll_ready` made ready, and leaves its clone here.
        let clone = self.clone();
        let Self { layer, mut inner } = std::mem::replace(self, clone);
        Box::pin(async move {
            let (mut parts, body) = request.into_parts();
            match layer.admit(&mut parts, body).await {
                Ok(body) => inner.call(Request::from_parts(parts, body)).await,
                Err(refusal) => Ok((layer.refuse)(&refusal, &parts).map(R::from)),
            }
        })
    }
}

/// Returns a decision that allows. A deny has this reason and action.
fn required(
    decision: Result<Decision, Error>,
    subject: &Subject,
    reason: Reason,
    action: Option<&str>,
) -> Result<Decision, Refusal> {
    let decision = decision.map_err(|error| {
        tracing::error!(%error, "Writ gave no decision");
        if matches!(error, Error::Refused { status: 400 | 413, .. }) {
            Rejection(StatusCode::BAD_REQUEST, "the request cannot be authorized")
        } else {
            Rejection(StatusCode::SERVICE_UNAVAILABLE, "authorization is unavailable")
        }
    })?;
    let Some(ErrorDetail { code, message }) = decision.error else {
        return decision
            .allowed
            .then_some(decision)
            .ok_or_else(|| Refusal::denial(subject, reason, action));
    };
    // No part of a signed request may reach the log, so its refusal gives only the code.
    let cause = (!matches!(subject, Subject::Request(_))).then_some(message);
    tracing::info!(code, cause, "Writ cannot identify the client");
    if code == "NoSuchEntity" {
        return Err(Refusal::denial(subject, Reason::Denied, action));
    }
    Err(Rejection(StatusCode::UNAUTHORIZED, "the credential is not valid").into())
}

fn failed_lookup(error: BoxError) -> Rejection {
    tracing::error!(%error, "cannot find the request's subject or row");
    Rejection(StatusCode::INTERNAL_SERVER_ERROR, "the request cannot be authorized")
}

fn raw_target(parts: &Parts) -> &str {
    parts.uri.path_and_query().map_or("", |target| target.as_str())
}
