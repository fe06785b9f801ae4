//! The web console over HTTP: routing, sessions, CSRF protection and read-your-writes.
//!
//! **Invariants.** A handler runs only after its route's session and CSRF checks. A request runs to
//! its end even if the browser disconnects, so a change of several calls is not cut short.
//!
//! **Must not know:** the content of pages.

mod analysis;
mod answers;
mod backend;
mod causes;
mod csrf;
mod deletions;
mod downloads;
pub(crate) mod pages;
mod preview;
mod render;
pub mod routes;
mod signin;
mod views;
pub mod visit;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Method, Request};
use http_body_util::Full;
use hyper::body::Incoming;
use opentelemetry::context::FutureExt as _;
use rpc::bodies::{Bodies, BodyError, Held};
use tracing::Instrument as _;
use web_console::{Body, Failure, Response, Templates};

use self::{
    downloads::{File, Pieces},
    routes::{Access, Route},
    visit::Visit,
};
use crate::{
    api::{
        edge::{
            observation::{Observation, UNKNOWN},
            request::request_context,
        },
        listener::{Client, Handler, Limits},
    },
    audit::Audit,
    authn::rate_limits::RateLimits,
    authz::checks::Checks,
    cluster::Cluster,
    config::Role,
    engine::handle::NotReached,
    service::{call::detached, dispatch::Dispatcher, operations::Resources, sign_in::SignIn},
};

/// The `aws:RequestedRegion` of console calls. AWS reports this region for IAM.
const REGION: &str = "us-east-1";
/// The cookie with the consistency token of the browser's writes.
const WRITTEN_COOKIE: &str = "writ-written";
/// The time that a page waits for those writes. After it, the page carries a warning.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(3);

/// The services that console handlers use.
pub struct Services {
    /// The node and its cluster.
    pub cluster: Arc<Cluster>,
    /// Executes IAM and STS calls.
    pub dispatcher: Arc<Dispatcher>,
    /// Signs principals in and checks their sessions.
    pub sign_in: SignIn,
    /// The audit trail, unless it is turned off.
    pub audit: Option<Arc<Audit>>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) pages: pages::Pages,
    pub(crate) rate_limits: Arc<RateLimits>,
    pub(crate) resources: Arc<Resources>,
}

/// The handler of `/console/`.
#[derive(Clone)]
pub struct Console {
    services: Arc<Services>,
    templates: Arc<Templates>,
    bodies: Arc<Bodies>,
}

impl Console {
    /// Returns the handler.
    pub fn new(services: Services, limits: Limits) -> Self {
        let bodies = Arc::new(Bodies::new(limits.bodies));
        Self { services: Arc::new(services), templates: Arc::default(), bodies }
    }

    /// Returns true if the path belongs to the console.
    pub fn serves(path: &str) -> bool {
        path == "/console" || path.starts_with("/console/")
    }

    async fn serve(self, client: Client, request: Request<Incoming>) -> render::HttpResponse {
        let (head, body) = request.into_parts();
        let file = File::at(head.uri.path());
        let visit =
            Visit::new(self.services.clone(), request_context(&client, &head, REGION), head);
        let body = self.read_body(&client, body).await;
        let body = body.as_ref().map(|body| &*body.bytes).map_err(Failure::clone);
        let (mut response, pieces) = self.respond(visit, body).await;
        if let Some((file, pieces)) = file.zip(pieces) {
            downloads::attach(file, &mut response, pieces);
        }
        response
    }

    /// Returns the response and, for a download, its body.
    async fn respond(
        &self,
        mut visit: Visit,
        body: Result<&[u8], Failure>,
    ) -> (render::HttpResponse, Option<Pieces>) {
        let route = routes::find(&visit.head.method, visit.head.uri.path(), &mut visit.fields);
        let op = route.as_ref().map_or(UNKNOWN, |route| route.path);
        let observation = Observation::console(op, &visit.head.headers);
        let needs_writer = self.services.cluster.local.role == Role::Replica
            && !visit.head.uri.path().starts_with("/console/assets/");
        let response = async {
            let body = body?;
            if needs_writer {
                // A stolen replica would see passwords and cookies.
                let message = "A read replica serves no console. Open the console at a writer.";
                return Err(Failure::new(403, message));
            }
            let response = run(route?, &mut visit, body).await?;
            let wants_file =
                visit.head.method == Method::GET && matches!(response.body, Body::File(..));
            let mut response = render::render(&self.templates, &visit, response);
            let pieces = match File::at(visit.head.uri.path()).filter(|_| wants_file) {
                Some(file) => Some(downloads::start(file, &visit, &mut response).await?),
                None => None,
            };
            Ok((response, pieces))
        };
        let response = response.instrument(observation.span()).await;
        let (response, pieces) = response.unwrap_or_else(|failure| {
            (render::render(&self.templates, &visit, failure.into()), None)
        });
        observation
            .finish_with_status(self.services.cluster.core.metrics(), response.status().as_u16());
        (response, pieces)
    }

    async fn read_body(&self, client: &Client, body: Incoming) -> Result<Held, Failure> {
        let bytes_max = self.bodies.limits().bytes_max;
        self.bodies.read(client.address.ip(), body).await.map_err(|error| match error {
            BodyError::TooLarge => {
                Failure::new(413, format!("The form is over the limit of {bytes_max} bytes."))
            }
            BodyError::NoRoom => Failure::new(503, "Too many requests are in progress."),
            BodyError::Incomplete => Failure::new(408, "The form did not arrive in time."),
        })
    }
}

impl Handler for Console {
    async fn handle(
        &self,
        client: Client,
        request: Request<Incoming>,
    ) -> http::Response<Full<Bytes>> {
        let served = detached(self.clone().serve(client, request).with_current_context());
        served.await.unwrap_or_else(|_| render::internal_error())
    }
}

async fn run(route: Route, visit: &mut Visit, body: &[u8]) -> Result<Response, Failure> {
    // INVARIANT: a POST ignores the query string, so a crafted link cannot add unseen fields.
    let query = visit.head.uri.query().unwrap_or_default().as_bytes();
    visit.fields.parse(if visit.head.method == Method::POST { body } else { query })?;
    if route.access != Access::Static
        && let Some(token) = visit.cookie(WRITTEN_COOKIE)
    {
        // An invalid token is ignored: it may be from another cluster on the same host.
        let reached = visit.services.cluster.core.reached(&token, CATCH_UP_WITHIN).await;
        visit.behind = matches!(reached, Err(NotReached::Behind { .. }));
    }
    if route.access == Access::SignedIn {
        match signin::identify(visit).await {
            Ok(caller) => {
                let admitted = visit.services.rate_limits.admit_call(&caller);
                admitted.map_err(|throttled| Failure::new(429, throttled.to_string()))?;
                let client = visit.head.extensions.get::<Client>();
                let seated = client.map_or(Ok(()), |client| client.seat(caller.account));
                seated.map_err(|error| Failure::new(503, error.message))?;
                visit.caller = Some(caller);
            }
            Err(response) => return Ok(response),
        }
    }
    // A kept form returns after a new sign-in, which replaced its CSRF token. It only reopens.
    let is_post = visit.head.method == Method::POST;
    let reopens = visit.fields.has(web_console::REOPEN) && pages::serves(route.path);
    if is_post && reopens && csrf::is_same_origin(visit) {
        visit.head.method = Method::GET;
    } else {
        visit.fields.remove(web_console::REOPEN);
        if is_post && route.access != Access::CrossSite {
            csrf::check(visit)?;
        }
    }
    (route.handler)(visit).await
}
