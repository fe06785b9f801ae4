//! Refuses an AWS call without reading the body or the state, as a rate limit does.

use aws_api::{ApiError, Service, protocol::json::Format};
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header, request::Parts};
use http_body_util::Full;

use super::{REQUEST_ID, TARGET, reply_format};
use crate::runtime::random;

/// Returns the service and the format of a call's errors.
pub(in crate::api) fn protocol(parts: &Parts) -> (Service, Format) {
    // CloudTrail's errors have the shape of Organizations'.
    let service =
        if parts.headers.contains_key(TARGET) { Service::Organizations } else { Service::Iam };
    (service, reply_format(parts))
}

pub(in crate::api) fn refuse(
    service: Service,
    format: Format,
    error: &ApiError,
) -> Response<Full<Bytes>> {
    let request_id = random::uuid();
    let body = format.error_response(service, error, &request_id);
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = StatusCode::from_u16(error.status).unwrap_or(StatusCode::BAD_REQUEST);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(format.content_type(service)));
    if let Ok(request_id) = HeaderValue::try_from(request_id) {
        headers.insert(REQUEST_ID, request_id);
    }
    response
}
