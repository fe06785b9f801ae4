//! The JSON API for checks and waits, under `/v1/`. `proto/openapi.json` describes it.

mod reply;
mod request;

use std::{sync::Arc, time::Instant};

use aws_api::ApiError;
use bytes::Bytes;
use http::{Method, Request, Response, request::Parts};
use http_body_util::Full;
use hyper::body::Incoming;
use tonic::{Code, Status};
use tracing::Instrument as _;

use self::request::Call;
use super::{
    aws, callers::Callers, grpc::Propagations, json_response::json_response, listener::Client,
};
use crate::{
    authz::checks::{Checks, Requester},
    observability::{
        metrics::{self, Metrics},
        traces,
    },
};

pub(super) const PREFIX: &str = "/v1/";
const OPENAPI: &str = include_str!("../../../../../proto/openapi.json");

type Parser = fn(&[u8]) -> Result<Call, ApiError>;

/// The handler.
pub(crate) struct ChecksHttp {
    pub(crate) callers: Arc<Callers>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) waits: Propagations,
    pub(crate) metrics: Arc<Metrics>,
}

impl ChecksHttp {
    pub(super) async fn handle(
        &self,
        client: Client,
        request: Request<Incoming>,
    ) -> Response<Full<Bytes>> {
        let started = Instant::now();
        let (parts, body) = request.into_parts();
        let (op, parse): (_, Parser) = match parts.uri.path() {
            "/v1/check" => ("Check", request::check),
            "/v1/check/batch" => ("BatchCheck", request::batch),
            "/v1/authorize" => ("Authorize", request::authorize),
            "/v1/wait" => ("Wait", request::wait),
            "/v1/openapi.json" => return json_response(200, OPENAPI),
            _ => return refuse(&error(404, "NotFound", "No such path: see /v1/openapi.json")),
        };
        let span = if traces::is_exported() {
            tracing::info_span!("http", op)
        } else {
            tracing::Span::none()
        };
        traces::continue_trace(&span, &parts.headers);
        let answer = self.answer(&client, &parts, body, parse).instrument(span).await;
        let code = answer.as_ref().map_or_else(|error| error.code, |_| "ok");
        self.metrics.answered(metrics::Request { api: "http", op, code }, started.elapsed());
        answer.map_or_else(|error| refuse(&error), |body| json_response(200, body))
    }

    async fn answer(
        &self,
        client: &Client,
        parts: &Parts,
        body: Incoming,
        parse: Parser,
    ) -> Result<Vec<u8>, ApiError> {
        if parts.method != Method::POST {
            return Err(error(405, "MethodNotAllowed", "This path takes POST requests only"));
        }
        let body = self.callers.body(client, body).await?;
        let (requester, call) = self.read(client, parts, &body.bytes, parse).await?;
        Ok(match call {
            Call::One(check) => reply::one(&check, self.checks.decide(&requester, &check).await?),
            Call::Batch(checks) => {
                reply::batch(&checks, self.checks.decide(&requester, &checks).await?)
            }
            Call::Wait(wait) => {
                self.callers.admit_call(&requester)?;
                reply::wait(&Box::pin(self.waits.wait(&requester, &wait)).await.map_err(of_status)?)
            }
        })
    }

    async fn read(
        &self,
        client: &Client,
        parts: &Parts,
        body: &[u8],
        parse: Parser,
    ) -> Result<(Requester, Call), ApiError> {
        let read = || {
            let mut call = parse(body)?;
            if let Some(tokens) = aws::tokens(parts) {
                call.add_token(&tokens);
            }
            Ok::<_, ApiError>(call)
        };
        match self.callers.authenticate(client, parts, body).await {
            Ok(requester) => Ok((requester, read()?)),
            Err(error) if error.code == "InvalidClientTokenId" => {
                let token = aws::tokens(parts).or_else(|| request::token(body)).ok_or(error)?;
                let again = self.callers.authenticate_at(&token, client, parts, body);
                Ok((Box::pin(again).await?, read()?))
            }
            Err(error) => Err(error),
        }
    }
}

fn of_status(status: Status) -> ApiError {
    if status.code() == Code::InvalidArgument {
        ApiError::invalid_input(status.message())
    } else if status.code() == Code::PermissionDenied {
        error(403, "AccessDenied", status.message())
    } else {
        ApiError::service_unavailable(status.message())
    }
}

fn error(status: u16, code: &'static str, message: &str) -> ApiError {
    ApiError { status, code, ..ApiError::invalid_input(message) }
}

pub(super) fn refuse(error: &ApiError) -> Response<Full<Bytes>> {
    json_response(error.status, reply::error(error))
}
