//! Serves each row of the table of operations as JSON, at `POST /v1/NAME`.

use std::sync::Arc;

use aws_api::ApiError;
use bytes::Bytes;
use http::{Request, Response, request::Parts};
use http_body_util::Full;
use hyper::body::Incoming;
use rpc::json;
use tracing::Instrument as _;

use super::{
    edge::{
        callers::Callers,
        json_response::{json_error, json_response},
        observation::Observation,
        request::{IsRead, check_post},
    },
    listener::Client,
};
use crate::{
    audit::record::Action,
    service::{
        Error,
        call::{Protocol, WRIT},
        operations::{Effect, Function, Resources, Row, Serve},
    },
};

/// The handler.
pub(crate) struct OperationsHttp {
    pub(crate) callers: Arc<Callers>,
    pub(crate) resources: Arc<Resources>,
}

/// An operation with a route here.
#[derive(Clone, Copy)]
pub(super) struct Route(&'static Row, Function);

impl Route {
    pub(super) fn at(path: &str) -> Option<Self> {
        // The routes of checks are in lower case, and skip the search.
        let name = path.strip_prefix("/v1/").filter(|name| name.starts_with(char::is_uppercase));
        let row = Row::named(name?)?;
        match row.serve {
            Serve::Unary(function) | Serve::Parts(function) => Some(Self(row, function)),
            Serve::Check | Serve::Stream => None,
        }
    }
}

impl OperationsHttp {
    pub(super) async fn handle(
        &self,
        route: Route,
        client: Client,
        request: Request<Incoming>,
    ) -> Response<Full<Bytes>> {
        let (parts, body) = request.into_parts();
        let observation = Observation::operation(route.0.name, &parts.headers);
        let answer = self.answer(route, &client, &parts, body).instrument(observation.span()).await;
        let code = answer.as_ref().map_or_else(|error| error.code, |_| "ok");
        observation.finish(self.callers.metrics(), code);
        let mut response =
            answer.map_or_else(|error| json_error(&error), |body| json_response(200, body));
        if route.0.effect == Effect::Read {
            response.extensions_mut().insert(IsRead);
        }
        response
    }

    async fn answer(
        &self,
        Route(row, function): Route,
        client: &Client,
        parts: &Parts,
        body: Incoming,
    ) -> Result<String, ApiError> {
        check_post(parts)?;
        let (callers, action) = (&self.callers, || Action::unread(WRIT, row.name, "HTTP"));
        let body = callers.body(client, body).await?;
        let requester =
            callers.reach_and_authenticate(client, parts, &body.bytes, action()).await?;
        callers.check_key(row, &requester, parts, action()).await?;
        let call = callers.admit(requester)?.over(Protocol::Http);
        let (input, output) = json::messages_of(row.service, row.name)
            .ok_or_else(|| Error::internal("the operation has no descriptor"))?;
        // An unset shell variable must not turn into a change with default values.
        if row.effect == Effect::Change && body.bytes.trim_ascii().is_empty() {
            return Err(ApiError::invalid_input("The body is empty: send a JSON object"));
        }
        let request = json::to_protobuf(input, &body.bytes).map_err(|cause| {
            Error::invalid(format!("The body must be a request in JSON, as UTF-8: {cause}"))
        })?;
        drop(body);
        let reply = row.run(function, (call, &request), &self.resources).await?;
        Ok(json::from_protobuf(output, &reply).map_err(Error::internal)?.to_string())
    }
}
