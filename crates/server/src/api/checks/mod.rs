//! The JSON API for checks, plans, waits and changes, under `/v1/`.
//! `proto/openapi.json` describes it.

mod changes;
mod plan;
mod reply;
mod request;
mod values;

use std::{slice, sync::Arc};

use aws_api::ApiError;
use bytes::Bytes;
use http::{Request, Response, request::Parts};
use http_body_util::Full;
use hyper::body::Incoming;
use tracing::Instrument as _;

use self::request::Call;
use super::{
    edge::{
        callers::Callers,
        json_response::{json_error, json_response},
        observation::Observation,
        plan_messages,
        request::{check_post, not_found, tokens},
    },
    listener::Client,
};
use crate::{
    audit::record::Action,
    authz::checks::{Checks, Served},
    service::{call::WRIT, waits},
};

pub(super) const PREFIX: &str = "/v1/";
const OPENAPI: &str = include_str!("../../../../../proto/openapi.json");

type Parser = fn(&[u8]) -> Result<Call, ApiError>;

/// The handler.
pub(crate) struct ChecksHttp {
    pub(crate) callers: Arc<Callers>,
    pub(crate) checks: Arc<Checks>,
}

impl ChecksHttp {
    pub(super) async fn handle(
        &self,
        client: Client,
        request: Request<Incoming>,
    ) -> Response<Full<Bytes>> {
        let (parts, body) = request.into_parts();
        let (op, parse): (_, Parser) = match parts.uri.path() {
            "/v1/check" => ("Check", request::check),
            "/v1/check/batch" => ("BatchCheck", request::batch),
            "/v1/authorize" => ("Authorize", request::authorize),
            "/v1/authenticate" => ("Authenticate", request::authenticate),
            "/v1/plan" => ("Plan", plan::request),
            "/v1/wait" => ("Wait", request::wait),
            changes::PATH => {
                return Box::pin(changes::handle(&self.callers, &client, &parts)).await;
            }
            "/v1/openapi.json" => return json_response(200, OPENAPI),
            _ => return json_error(&not_found("No such path: see /v1/openapi.json")),
        };
        let observation = Observation::http(op, &parts.headers);
        let answer =
            self.answer(&client, &parts, body, op, parse).instrument(observation.span()).await;
        let code = answer.as_ref().map_or_else(|error| error.code, |_| "ok");
        observation.finish(self.callers.metrics(), code);
        answer.map_or_else(|error| json_error(&error), |body| json_response(200, body))
    }

    async fn answer(
        &self,
        client: &Client,
        parts: &Parts,
        body: Incoming,
        op: &str,
        parse: Parser,
    ) -> Result<Vec<u8>, ApiError> {
        check_post(parts)?;
        let body = self.callers.body(client, body).await?;
        let (action, body) = (Action::unread(WRIT, op, "HTTP"), &body.bytes);
        let token = || tokens(parts).or_else(|| request::token(body));
        let requester = self.callers.authenticate(client, parts, body, action, &token).await?;
        let mut call = parse(body)?;
        call.add_token(&tokens(parts).unwrap_or_default());
        Ok(match call {
            Call::One(check) => reply::one(&check, self.checks.decide(&requester, &check).await?),
            Call::Batch(checks, shared) => reply::batch(
                &checks,
                self.checks.decide_for(&requester, shared.as_ref(), &checks).await?,
            ),
            Call::Authenticate(check) => {
                let Served { value, consistency_token, staleness_ms } =
                    Box::pin(self.checks.authenticate(&requester, &check)).await?;
                let served = Served { value: vec![value], consistency_token, staleness_ms };
                reply::one(slice::from_ref(&check), served)
            }
            Call::Plan(request) => {
                let (check, options) = *request;
                let answer = plan_messages::answer(&self.checks, &requester, check, options);
                plan::reply(&Box::pin(answer).await?)
            }
            Call::Wait(wait) => {
                let wait = Box::pin(waits::begin(self.callers.admit(requester)?, &wait)).await?;
                reply::wait(&Box::pin(wait.finish(|_progress| async {})).await?)
            }
        })
    }
}
