//! Reads the parts of an HTTP request that mean the same in every protocol.

use std::net::IpAddr;

use aws_api::{ApiError, Fault, sigv4::HttpRequest};
use http::{HeaderMap, HeaderName, HeaderValue, Method, header, request::Parts};
use identity::RequestContext;
use rpc::bodies::{BodyError, BodyLimits};

use crate::api::listener::Client;

/// Carries the token of the state that an answer is from, or those of the states that a request is
/// to be answered from.
pub const TOKEN: &str = "x-writ-consistency-token";
/// A lookup by text would validate the name each time.
pub(crate) static TOKEN_HEADER: HeaderName = HeaderName::from_static(TOKEN);
/// The longest user agent that conditions see, in bytes.
const USER_AGENT_BYTES_MAX: usize = 1024;

/// In the extensions of the response to a `POST`: the call had no effect, so a refusal can still
/// replace the response.
#[derive(Clone, Copy)]
pub(crate) struct IsRead;

/// Returns the facts about a request that conditions can test.
pub fn request_context(client: &Client, parts: &Parts, region: &str) -> RequestContext {
    let address = Some(client.address.ip());
    let (source_ip, proxy_ip) = if client.is_proxy { (None, address) } else { (address, None) };
    let context = context(source_ip, client.secure, &parts.headers);
    RequestContext { proxy_ip, region: region.to_owned(), ..context }
}

/// Returns the properties that policy conditions test, without the region.
pub(crate) fn context(
    source_ip: Option<IpAddr>,
    secure_transport: bool,
    headers: &HeaderMap,
) -> RequestContext {
    let agent = headers.get(header::USER_AGENT).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let user_agent = agent.get(..USER_AGENT_BYTES_MAX).unwrap_or(agent).to_owned();
    RequestContext { source_ip, secure_transport, user_agent, ..Default::default() }
}

pub(crate) fn check_post(parts: &Parts) -> Result<(), ApiError> {
    if parts.method == Method::POST {
        return Ok(());
    }
    let error = ApiError::invalid_input("This path takes POST requests only");
    Err(ApiError { status: 405, code: "MethodNotAllowed", ..error })
}

pub(crate) fn not_found(message: &str) -> ApiError {
    ApiError { status: 404, code: "NotFound", ..ApiError::invalid_input(message) }
}

/// Returns the error for a body that the node could not read within its limits.
pub fn body_error(error: BodyError, limits: BodyLimits) -> ApiError {
    let (bytes_max, seconds) = (limits.bytes_max, limits.within.as_secs());
    let (code, status, message) = match error {
        BodyError::TooLarge => (
            "RequestEntityTooLarge",
            413,
            format!("The body is over the limit of {bytes_max} bytes"),
        ),
        BodyError::NoRoom => {
            return ApiError::service_unavailable("too many requests are under way");
        }
        BodyError::Incomplete => {
            ("RequestTimeout", 408, format!("The body was not received within {seconds} seconds"))
        }
    };
    ApiError { code, status, fault: Fault::Sender, message, encoded_message: None }
}

/// The consistency tokens of a request: the header may be repeated, and hold several.
pub(crate) fn tokens(parts: &Parts) -> Option<String> {
    parts.headers.get(&TOKEN_HEADER)?;
    // A value that is not UTF-8 must be refused as a token, not ignored.
    let values = parts.headers.get_all(&TOKEN_HEADER).iter();
    let values = values.map(|value| String::from_utf8_lossy(value.as_bytes()));
    let values = values.collect::<Vec<_>>().join(",");
    let tokens = values.split(',').map(str::trim).filter(|token| !token.is_empty());
    let tokens = tokens.collect::<Vec<_>>().join(",");
    (!tokens.is_empty()).then_some(tokens)
}

/// Returns the headers in the form that [`as_signed`] takes.
pub fn signable_headers(parts: &Parts) -> Vec<(&HeaderName, &HeaderValue)> {
    parts.headers.iter().collect()
}

/// A request's head as it was signed.
pub fn as_signed<'a, H>(parts: &'a Parts, headers: &'a [H]) -> HttpRequest<'a, H> {
    HttpRequest {
        method: parts.method.as_str(),
        path: parts.uri.path(),
        query: parts.uri.query().unwrap_or_default(),
        headers,
        body: &[],
    }
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;
    use crate::api::listener::Limits;

    #[test]
    fn tokens_are_one_list_however_they_came() {
        let check = |values: &[&[u8]], expected: Option<&str>| {
            let request = values.iter().fold(Request::post("/"), |request, value| {
                request.header(TOKEN, HeaderValue::from_bytes(value).unwrap())
            });
            let (parts, ()) = request.body(()).unwrap().into_parts();
            assert_eq!(tokens(&parts).as_deref(), expected, "{values:?}");
        };
        check(&[], None);
        check(&[b"", b" , "], None);
        check(&[b"a"], Some("a"));
        check(&[b"a, b", b"c"], Some("a,b,c"));
        check(&[b"a\xff"], Some("a\u{fffd}"));
    }

    #[test]
    fn a_body_that_is_too_large_is_a_413() {
        assert_eq!(body_error(BodyError::TooLarge, Limits::default().bodies).status, 413);
        assert_eq!(body_error(BodyError::Incomplete, Limits::default().bodies).status, 408);
        assert_eq!(body_error(BodyError::NoRoom, Limits::default().bodies).status, 503);
    }
}
