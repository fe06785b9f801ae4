//! Runs the gRPC calls that manage credentials as IAM actions, with their authorization and audit.

use std::sync::Arc;

use aws_api::protocol::{encode_form, form::Form, json::Format};
use model::Credential;
use serde_json::Value;
use tonic::{Code, Request, Status};

use super::{Guard, Requester, signed, who};
use crate::{
    runtime::random,
    service::dispatch::{self, Dispatcher},
};

pub(super) struct IamCalls {
    pub(super) guard: Arc<Guard>,
    pub(super) dispatcher: Arc<Dispatcher>,
}

impl IamCalls {
    /// Runs an IAM action, and returns its result and consistency token.
    pub(super) async fn call<T>(
        &self,
        request: &Request<T>,
        action: &str,
        parameters: Vec<(&str, &str)>,
    ) -> Result<(Value, String), Status> {
        self.call_as(&who(&self.guard, request)?, action, parameters).await
    }

    /// As [`Self::call`], for a task that outlives its request.
    pub(super) async fn call_as(
        &self,
        requester: &Requester,
        action: &str,
        mut parameters: Vec<(&str, &str)>,
    ) -> Result<(Value, String), Status> {
        let (caller, context) = signed(requester)?;
        // Otherwise a leaked key could create a successor that outlives its revocation.
        if matches!(caller.credential, Credential::ApiKey { .. }) {
            return Err(Status::permission_denied(
                "an API key cannot manage API keys or instances",
            ));
        }
        parameters.extend([("Action", action), ("Version", "2010-05-08")]);
        let form =
            Form::parse("application/x-www-form-urlencoded", encode_form(parameters).as_bytes());
        let request = dispatch::Request {
            caller: Some(caller.clone()),
            context: context.clone(),
            request_id: random::uuid(),
            form: form.map_err(|error| Status::invalid_argument(error.message))?,
            token: None,
            until: dispatch::Until::default(),
            format: Format::Json,
        };
        let answer = dispatch::call(&self.dispatcher, request, ()).await;
        let body: Value = serde_json::from_str(&answer.body)
            .map_err(|_| Status::internal("the IAM reply is not JSON"))?;
        let code = match answer.status {
            200 => {
                let result = &body[format!("{action}Response")][format!("{action}Result")];
                return Ok((result.clone(), answer.token));
            }
            403 => Code::PermissionDenied,
            404 => Code::NotFound,
            409 => Code::FailedPrecondition,
            500.. => Code::Unavailable,
            _ => Code::InvalidArgument,
        };
        Err(Status::new(code, text(&body["Error"]["Message"])))
    }
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
