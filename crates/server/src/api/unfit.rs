//! The HTTP replies of a node that is out of rotation.
//!
//! **Invariants.** A reply is marked as [`UNFIT`] only if the node did not run the call, so a load
//! balancer may repeat any such request at another node.

use std::pin::pin;

use aws_api::{ApiError, Fault};
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, header};
use http_body_util::Full;
use hyper::body::Incoming;

use super::{
    aws::strict::is_strict,
    http::{Shape, is_decision, refuse},
    listener::{Client, Handler},
};
use crate::engine::{handle::Core, vitals::Stall};

/// The response header that tells an unfit node from a call that the cluster cannot do.
const UNFIT: HeaderName = HeaderName::from_static("x-writ-unfit");
/// The request header in which a load balancer chooses the status of such a reply. Most can repeat
/// a request only because of its status.
const UNFIT_STATUS: HeaderName = HeaderName::from_static("x-writ-unfit-status");

/// Refuses every request with this reason, so that clients try another node at once.
pub(crate) struct Refusing(pub(crate) String);

impl Handler for Refusing {
    async fn handle(&self, _: Client, request: Request<Incoming>) -> Response<Full<Bytes>> {
        refuse_all(request, self.0.clone()).await
    }
}

/// Runs `handle`, unless the node is stalled or a load balancer wants to hear that it is unfit.
pub(super) async fn serve<F: Future<Output = Response<Full<Bytes>>>>(
    core: &Core,
    request: Request<Incoming>,
    handle: impl FnOnce(Request<Incoming>) -> F,
) -> Response<Full<Bytes>> {
    let (vitals, (parts, body)) = (core.vitals(), request.into_parts());
    let (before, is_steered) = (vitals.rotation(), parts.headers.contains_key(UNFIT_STATUS));
    let (shape, path) = (Shape::of(&parts), parts.uri.path());
    let (is_strict, decides) =
        (is_strict(path), (before.is_out() || is_steered) && is_decision(path));
    let why_unfit = || if decides { core.check_fit() } else { core.check_fit_for_calls() }.err();
    let unfit = if before.is_out() || is_steered { why_unfit() } else { None };
    let request = Request::from_parts(parts, body);
    if let Some(why) = unfit.filter(|_| is_steered || before.stall.is_some()) {
        return Box::pin(refuse_all(request, why.to_string())).await;
    }
    let mut response = match vitals.unless_stalled(pin!(handle(request))).await {
        Ok(response) => response,
        Err(stall) => {
            let error = cut_off(stall, is_strict);
            shape.refusal(&error, &error)
        }
    };
    let is_refused = response.status() == StatusCode::SERVICE_UNAVAILABLE;
    if is_refused && unfit.is_some() && why_unfit() == unfit {
        response.headers_mut().insert(UNFIT, HeaderValue::from_static("true"));
    }
    // A load balancer steers only new connections.
    let after = vitals.rotation();
    if after.sheds_lead() || after.is_unfit && core.check_fit().is_err() {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

async fn refuse_all(request: Request<Incoming>, why: String) -> Response<Full<Bytes>> {
    let mut error = ApiError::service_unavailable(why);
    error.status = chosen_status(request.headers()).unwrap_or(error.status);
    let mut response = refuse(request, &error, &error).await;
    response.headers_mut().insert(UNFIT, HeaderValue::from_static("true"));
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Accepts only a server error: a client behind a gateway must not turn a refusal into a success.
fn chosen_status(headers: &HeaderMap) -> Option<u16> {
    let status = StatusCode::from_bytes(headers.get(UNFIT_STATUS)?.as_bytes()).ok()?;
    status.is_server_error().then_some(status.as_u16())
}

/// Returns the error for a call that was running when the node stalled.
fn cut_off(stall: Stall, is_strict: bool) -> ApiError {
    let error = ApiError::service_unavailable(stall.during_call());
    // An SDK would repeat a strict write after a server error.
    let unknown =
        ApiError { code: "OutcomeUnknown", status: 409, fault: Fault::Sender, ..error.clone() };
    if is_strict { unknown } else { error }
}
