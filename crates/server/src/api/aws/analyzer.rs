//! Access Analyzer's calls over HTTP. The path selects the operation, after any endpoint prefix.

use aws_api::{
    ApiError,
    analyzer::{self, Call, ErrorReply, SERVICE},
    sigv4::SignedHead,
};
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, header, request::Parts};
use http_body_util::Full;
use hyper::body::Incoming;
use tracing::Instrument as _;

use super::{AwsHttp, Client, REQUEST_ID, TOKEN, prefix::path_until};
use crate::{
    api::edge::{
        callers::{Attempt, Credential},
        json_response::json_response,
        observation::{Observation, UNKNOWN},
        request::{as_signed, request_context, signable_headers, tokens},
    },
    audit::record::Action,
    authz::check::Requester,
    runtime::random,
    service::analyzer::{Question, answer},
};

const ERROR_TYPE: &str = "x-amzn-errortype";

/// Returns true for a request that is signed for the service, or that has one of its paths.
pub(in crate::api) fn is_for_analyzer(path: &str, headers: &HeaderMap) -> bool {
    // Nearly every request is for the Query API, at the root.
    if path == "/" {
        return false;
    }
    let signed = headers.get(header::AUTHORIZATION).and_then(|text| text.to_str().ok());
    match signed {
        Some(signed) => signed.contains("/access-analyzer/aws4_request"),
        None => split(path).1.starts_with("/policy/"),
    }
}

/// Returns an error in the service's own form.
pub(in crate::api) fn refuse(error: &ApiError, request_id: &str) -> Response<Full<Bytes>> {
    let ErrorReply { status, code, body } = error.into();
    with_headers(json_response(status, body), [(ERROR_TYPE, code), (REQUEST_ID, request_id)])
}

impl AwsHttp {
    pub(super) async fn analyzer(
        &self,
        client: &Client,
        request: Request<Incoming>,
    ) -> Response<Full<Bytes>> {
        let (request_id, (parts, body)) = (random::uuid(), request.into_parts());
        let operation = analyzer::operation(parts.method.as_str(), split(parts.uri.path()).1);
        let action = operation.as_ref().map_or(UNKNOWN, |name| *name);
        let observation = Observation::aws(&request_id, &parts.headers).with_action(action);
        let answered = self.analyze(client, (&parts, body), operation, &request_id);
        let (code, response) = match answered.instrument(observation.span()).await {
            Ok((reply, token)) => {
                let headers = [(TOKEN, token.as_str()), (REQUEST_ID, &request_id)];
                ("ok", with_headers(json_response(200, reply), headers))
            }
            Err(error) => (ErrorReply::from(&error).code, refuse(&error, &request_id)),
        };
        observation.finish(self.core.metrics(), code);
        response
    }

    /// Returns the reply and its consistency token. Only an authenticated caller's body is parsed.
    async fn analyze(
        &self,
        client: &Client,
        (parts, body): (&Parts, Incoming),
        operation: Result<&'static str, ApiError>,
        request_id: &str,
    ) -> Result<(String, String), ApiError> {
        let until = path_until(split(parts.uri.path()).0)?;
        let head = SignedHead::parse(&as_signed(parts, &signable_headers(parts)), &[SERVICE])?;
        let body = self.callers.body(client, body).await?;
        let signed = head.with_body(&body.bytes)?;
        let (context, token) =
            (request_context(client, parts, signed.scope().region), tokens(parts));
        let name = operation.as_ref().map_or(UNKNOWN, |name| *name);
        let parameters = serde_json::Value::Null;
        let action = Action::Named { service: SERVICE, name, parameters, protocol: None };
        let attempt = Attempt { action, context: &context, request_id: Some(request_id) };
        let catch_up = self.catch_up(&context, parts, token.as_deref());
        let caller =
            self.callers.identify(Credential::Signature(&signed), attempt, catch_up).await?;
        self.callers.seat(client, &caller)?;
        let call = self.callers.admit(Requester::Caller(Box::new(caller), context))?;
        let query = parts.uri.query().unwrap_or_default();
        let asked = Call::parse(operation?, query, &body.bytes)?;
        let question = Question { name, asked, token: token.unwrap_or_default(), until };
        Ok(answer(call.with_id(request_id), question).await?)
    }
}

/// Splits a path into the endpoint's prefix, such as `/~all`, and the operation's path.
fn split(path: &str) -> (&str, &str) {
    let is_prefix =
        |(at, _): &(usize, &str)| matches!(path.as_bytes().get(at + 1), Some(b'~' | b'/'));
    let start = path.match_indices('/').find(|slash| !is_prefix(slash)).map(|(at, _)| at);
    start.and_then(|at| path.split_at_checked(at)).unwrap_or((path, ""))
}

fn with_headers(
    mut response: Response<Full<Bytes>>,
    headers: [(&'static str, &str); 2],
) -> Response<Full<Bytes>> {
    for (name, value) in headers {
        if let Ok(value) = HeaderValue::try_from(value) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operation_follows_any_prefixes() {
        for prefix in ["", "/~all", "/~latest/~region:eu", "/~all/"] {
            let path = format!("{prefix}/policy/validation");
            assert_eq!(split(&path), (prefix, "/policy/validation"));
        }
        assert_eq!(split("/~all"), ("/~all", ""));
    }
}
