//! HTTP responses with a JSON body.

use aws_api::ApiError;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::Full;

/// Returns a response with the headers that its status requires.
pub(crate) fn json_response(status: u16, body: impl Into<Bytes>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() =
        StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let required = match status {
        401 => Some((header::WWW_AUTHENTICATE, "Bearer")),
        405 => Some((header::ALLOW, "POST")),
        429 => Some((header::RETRY_AFTER, "1")),
        _ => None,
    };
    for (name, value) in required.into_iter().chain([(header::CONTENT_TYPE, "application/json")]) {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Returns the refusal of a request under `/v1/`.
pub(crate) fn json_error(error: &ApiError) -> Response<Full<Bytes>> {
    json_response(error.status, error_body(error))
}

pub(crate) fn error_body(error: &ApiError) -> String {
    serde_json::json!({"error": {"code": error.code, "message": error.message}}).to_string()
}
