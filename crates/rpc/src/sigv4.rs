//! Caller authentication in gRPC metadata: a SigV4 signature, or a bearer API key.
//!
//! A signature covers the method's path, the server's authority and the SHA-256 of the framed
//! message, and is good for 15 minutes: it proves nothing for another method, another message or
//! another server. [`Signed`] signs on the client's side; [`VerifyLayer`] takes signatures apart on
//! the server's and puts an [`AuthenticatedBy`] into the extensions of calls that prove their key.
//!
//! **Invariants.** A call with an `authorization` header is either proven or refused; it never
//! passes as a call without one. Only methods that take one message can be signed, because the
//! message has to be read before it is verified. Bodies are read within a size, a time and a room
//! of which no address has all, and only of calls whose head could be signed: who sends nothing, or
//! much, holds up nobody else.
//!
//! **Must not know:** keys, sessions, what callers may do.

use std::{
    future::Future,
    net::IpAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, SystemTime},
};

use aws_api::sigv4::{
    AuthError, HttpRequest, RPC_SERVICES, Scope, SignedHead, SignedRequest, SigningCredentials,
    sign,
};
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Request, Response, header::AUTHORIZATION};
use http_body_util::{BodyExt as _, Full, Limited};
use model::{Secret, Timestamp};
use tonic::{Status, body::Body};
use tower::{Layer, Service};

use crate::{
    MESSAGE_BYTES_MAX,
    bodies::{Bodies, BodyError, BodyLimits},
    peer::{address, has_certificate, sha256_hex},
    shares::Shares,
    tls::CONNECTION_CALLS_MAX,
};

/// The longest body that is read to verify a signature: one message and its frame, in bytes.
pub const SIGNED_BODY_BYTES_MAX: usize = MESSAGE_BYTES_MAX + FRAME_HEADER_BYTES;
/// How long a signed message may take to arrive.
pub const SIGNED_BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Signed calls of an address whose message is awaited at a time: each takes up some 16 KiB,
/// headers not counted. An honest one waits for milliseconds.
pub const SIGNED_AWAITED_MAX: usize = 4 * CONNECTION_CALLS_MAX as usize;
/// What bodies take up until it is known who signed them.
const BODIES: BodyLimits = BodyLimits {
    bytes_max: SIGNED_BODY_BYTES_MAX,
    within: SIGNED_BODY_TIMEOUT,
    all_bytes_max: 256 << 20,
    address_bytes_max: 64 << 20,
    // All calls of a connection have no more of these than its window lets it send at a time.
    bytes_free: 8 << 10,
};

/// gRPC puts a flag and a length before each message.
const FRAME_HEADER_BYTES: usize = 5;
const SERVICE: &str = "writ";

type BoxError = Box<dyn std::error::Error + Send + Sync>;
type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// An access key to sign with.
#[derive(Clone, Debug)]
pub struct Signer {
    /// Its id.
    pub access_key_id: String,
    /// Its secret.
    pub secret_access_key: Secret<String>,
    /// The session's token, for temporary credentials.
    pub session_token: Option<Secret<String>>,
    /// The region of the signature's scope: any text without a slash.
    pub region: String,
    /// `host:port` as the channel was opened with.
    pub authority: String,
}

impl Signer {
    /// The headers that prove this call at this time.
    fn headers(
        &self,
        path: &str,
        body: &[u8],
        now: Timestamp,
    ) -> Result<Vec<(String, Vec<u8>)>, AuthError> {
        let hash = ("x-amz-content-sha256".to_owned(), sha256_hex(body).into_bytes());
        // Only what Writ defines is signed: gRPC libraries and proxies add and change metadata.
        let signed = [("host".to_owned(), self.authority.clone().into_bytes()), hash.clone()];
        let request = HttpRequest { method: "POST", path, query: "", headers: &signed, body };
        let credentials = SigningCredentials {
            access_key_id: &self.access_key_id,
            secret_access_key: &self.secret_access_key,
            session_token: self.session_token.as_ref(),
        };
        let scope = Scope { region: &self.region, service: SERVICE };
        let mut headers = sign(&request, credentials, scope, now)?;
        headers.push(hash);
        Ok(headers)
    }
}

/// A channel whose calls are signed. Only for methods that take one message.
#[derive(Clone, Debug)]
pub struct Signed<S> {
    inner: S,
    signer: Arc<Signer>,
    now: fn() -> Timestamp,
}

impl<S> Signed<S> {
    /// Signs what is sent through `inner`, by this machine's clock.
    pub fn new(inner: S, signer: Signer) -> Self {
        Self::with_clock(inner, signer, wall_clock)
    }

    /// Signs by another clock.
    pub fn with_clock(inner: S, signer: Signer, now: fn() -> Timestamp) -> Self {
        Self { inner, signer: Arc::new(signer), now }
    }
}

fn wall_clock() -> Timestamp {
    let elapsed = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_secs(elapsed.as_secs())
}

impl<S> Service<Request<Body>> for Signed<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Error: Into<BoxError>,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = BoxFuture<Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // The service that was polled ready is the one to call; its clone takes its place.
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let (signer, now) = (Arc::clone(&self.signer), self.now);
        Box::pin(async move {
            let (mut parts, body) = request.into_parts();
            let body = read(body).await?;
            for (name, value) in signer.headers(parts.uri.path(), &body, now())? {
                let name = HeaderName::try_from(name)?;
                let mut value = HeaderValue::try_from(value)?;
                value.set_sensitive(true);
                parts.headers.insert(name, value);
            }
            let request = Request::from_parts(parts, Body::new(Full::new(body)));
            inner.call(request).await.map_err(Into::into)
        })
    }
}

/// The kind of a method, which decides its credentials and its rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// It takes only a node's certificate.
    OfNodes,
    /// It takes a signature.
    SignedCall,
    /// It takes a signature, or an API key that [`Credentials::admit_key`] accepts.
    Call,
    /// As `Call`, but its service counts checks instead of calls against the rate limit.
    Check,
    /// As `Check`, but it takes no signature.
    GatewayCheck,
}

/// Knows access keys and the time.
pub trait Credentials: Send + Sync + 'static {
    /// Who can call.
    type Caller: Clone + Send + Sync + 'static;

    /// Finds the key that `request` names, verifies time and signature with
    /// [`SignedRequest::verify`], and says whose it is.
    ///
    /// # Errors
    /// `UNAUTHENTICATED`; an unknown key and a wrong signature must not be told apart.
    fn authenticate(
        &self,
        request: &SignedRequest,
    ) -> impl Future<Output = Result<Self::Caller, Status>> + Send;

    /// Returns the owner of an API key. By default no key is valid.
    ///
    /// # Errors
    /// `UNAUTHENTICATED`.
    fn authenticate_bearer(
        &self,
        _key: &str,
    ) -> impl Future<Output = Result<Self::Caller, Status>> + Send {
        async { Err(Status::unauthenticated("this server accepts no API keys")) }
    }

    /// Returns the kind of the method at `path`.
    fn method(&self, path: &str) -> Method;

    /// Decides whether the method at `path` accepts the caller's API key. By default it does.
    ///
    /// # Errors
    /// `UNAUTHENTICATED`.
    fn admit_key(&self, _caller: &Self::Caller, _path: &str) -> Result<(), Status> {
        Ok(())
    }

    /// Counts a client's request against the rate limit of its address. By default there is none.
    ///
    /// # Errors
    /// `RESOURCE_EXHAUSTED`.
    fn admit_address(&self, _address: IpAddr) -> Result<(), Status> {
        Ok(())
    }

    /// Counts a call that is not a check against the caller's rate limit. By default there is none.
    ///
    /// # Errors
    /// `RESOURCE_EXHAUSTED`.
    fn admit_call(&self, _caller: &Self::Caller) -> Result<(), Status> {
        Ok(())
    }

    /// Observes a call with a credential that the layer refused. No service sees that call.
    fn refused(&self, _head: &Request<()>, _status: &Status) -> impl Future<Output = ()> + Send {
        async {}
    }
}

/// In a call's extensions: who signed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthenticatedBy<C>(pub C);

/// Verifies signed calls before they reach the services.
#[derive(Debug)]
pub struct VerifyLayer<C> {
    credentials: Arc<C>,
    awaited: Arc<Shares>,
    bodies: Arc<Bodies>,
}

impl<C: Credentials> VerifyLayer<C> {
    /// Asks `credentials` about each signed call.
    pub fn new(credentials: Arc<C>) -> Self {
        let (awaited, bodies) = (Shares::new(SIGNED_AWAITED_MAX), Arc::new(Bodies::new(BODIES)));
        Self { credentials, awaited, bodies }
    }
}

impl<C> Clone for VerifyLayer<C> {
    fn clone(&self) -> Self {
        let Self { credentials, awaited, bodies } = self;
        let (credentials, awaited) = (Arc::clone(credentials), Arc::clone(awaited));
        Self { credentials, awaited, bodies: Arc::clone(bodies) }
    }
}

impl<C, S> Layer<S> for VerifyLayer<C> {
    type Service = Verify<C, S>;

    fn layer(&self, inner: S) -> Self::Service {
        Verify { layer: self.clone(), inner }
    }
}

/// The service that [`VerifyLayer`] makes.
#[derive(Debug)]
pub struct Verify<C, S> {
    layer: VerifyLayer<C>,
    inner: S,
}

impl<C, S: Clone> Clone for Verify<C, S> {
    fn clone(&self) -> Self {
        Self { layer: self.layer.clone(), inner: self.inner.clone() }
    }
}

impl<C, S> Service<Request<Body>> for Verify<C, S>
where
    C: Credentials,
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // Replication and Raft must go on when a client on a node's host is throttled.
        if !has_certificate(&request)
            && let Err(status) = self.layer.credentials.admit_address(address(&request))
        {
            return Box::pin(async { Ok(status.into_http()) });
        }
        // grpcurl sends its headers to the public health and reflection services too.
        if !request.headers().contains_key(AUTHORIZATION)
            || request.uri().path().starts_with("/grpc.")
        {
            return Box::pin(self.inner.call(request));
        }
        let clone = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, clone);
        let layer = self.layer.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let mut head = Request::from_parts(head, ());
            match layer.verify(&head, body).await {
                Ok((caller, body)) => {
                    head.extensions_mut().insert(AuthenticatedBy(caller));
                    inner.call(head.map(|()| body)).await
                }
                Err(status) => {
                    Box::pin(layer.credentials.refused(&head, &status)).await;
                    Ok(dated(status.into_http()))
                }
            }
        })
    }
}

impl<C: Credentials> VerifyLayer<C> {
    async fn verify(&self, head: &Request<()>, body: Body) -> Result<(C::Caller, Body), Status> {
        let (path, method) = (head.uri().path(), self.credentials.method(head.uri().path()));
        let (caller, body) = match (bearer_key(head.headers()), method) {
            (None, Method::OfNodes | Method::GatewayCheck) => {
                return Err(Status::unauthenticated("this method requires a node certificate"));
            }
            (None, _) => Box::pin(self.verify_signature(head, body)).await?,
            (Some(_), Method::OfNodes | Method::SignedCall) => {
                return Err(Status::unauthenticated("this method does not accept an API key"));
            }
            (Some(key), _) => {
                let caller = self.credentials.authenticate_bearer(key).await?;
                self.credentials.admit_key(&caller, path)?;
                (caller, body)
            }
        };
        if !matches!(method, Method::Check | Method::GatewayCheck) {
            self.credentials.admit_call(&caller)?;
        }
        Ok((caller, body))
    }

    async fn verify_signature(
        &self,
        request: &Request<()>,
        body: Body,
    ) -> Result<(C::Caller, Body), Status> {
        let path = request.uri().path();
        if path.ends_with("/StreamCheck") {
            return Err(Status::unauthenticated("a stream cannot be signed: use an API key"));
        }
        let address = address(request);
        let refused = |error: AuthError| Status::unauthenticated(error.to_string());
        let head = SignedHead::parse(
            &HttpRequest {
                method: request.method().as_str(),
                path,
                query: request.uri().query().unwrap_or_default(),
                headers: &signable_headers(request),
                body: &[],
            },
            RPC_SERVICES,
        );
        let head = head.map_err(refused)?;
        let awaited = self.awaited.take(address).ok_or_else(|| {
            Status::unavailable("too many pending messages from this address, try again")
        })?;
        let body = self.bodies.read(address, body).await.map_err(unread)?;
        drop(awaited);
        let signed = head.with_body(&body.bytes).map_err(refused)?;
        let caller = self.credentials.authenticate(&signed).await?;
        Ok((caller, Body::new(Full::new(body.bytes))))
    }
}

/// Adds the time, from which a client can tell that a wrong clock caused a refusal. The header that
/// hyper would add stands still after the clock is set back.
fn dated(mut refusal: Response<Body>) -> Response<Body> {
    if let Ok(date) = HeaderValue::try_from(httpdate::fmt_http_date(SystemTime::now())) {
        refusal.headers_mut().insert(http::header::DATE, date);
    }
    refusal
}

fn unread(error: BodyError) -> Status {
    match error {
        BodyError::TooLarge => Status::resource_exhausted(format!(
            "a signed message over the limit of {MESSAGE_BYTES_MAX} bytes"
        )),
        BodyError::Incomplete => {
            Status::deadline_exceeded("the signed message did not arrive whole in time")
        }
        BodyError::NoRoom => Status::unavailable("too many long messages are under way, try again"),
    }
}

/// Returns the key of an `Authorization: Bearer KEY` header.
pub fn bearer_key(headers: &http::HeaderMap) -> Option<&str> {
    let (scheme, key) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| key.trim())
}

/// Headers as SigV4 sees them. HTTP/2 carries the host as `:authority`; one that stands beside a
/// `host` header makes two, which is refused.
fn signable_headers(request: &Request<()>) -> Vec<(String, Vec<u8>)> {
    let host = request.uri().authority().map(|host| ("host".to_owned(), host.as_str().into()));
    let rest = request.headers().iter();
    host.into_iter()
        .chain(rest.map(|(name, value)| (name.as_str().to_owned(), value.as_bytes().to_vec())))
        .collect()
}

/// Reads a whole body, up to [`SIGNED_BODY_BYTES_MAX`].
async fn read(body: Body) -> Result<Bytes, BoxError> {
    Ok(Limited::new(body, SIGNED_BODY_BYTES_MAX).collect().await?.to_bytes())
}
