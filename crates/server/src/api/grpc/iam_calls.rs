//! Runs the gRPC calls that manage credentials as IAM actions, with their authorization and audit.

use std::sync::Arc;

use aws_api::Service;
use serde_json::Value;

use super::Guard;
use crate::service::{Call, Error, dispatch::Dispatcher, iam};

#[derive(Clone)]
pub(super) struct IamCalls {
    pub(super) guard: Arc<Guard>,
    pub(super) dispatcher: Arc<Dispatcher>,
}

impl IamCalls {
    /// Runs an IAM action, and returns its result and consistency token.
    pub(super) async fn run(
        &self,
        call: Call,
        action: &str,
        parameters: Vec<(&str, &str)>,
    ) -> Result<(Value, String), Error> {
        let called = iam::run(&self.dispatcher, call, Service::Iam, action, &parameters).await?;
        Ok((called.result, called.token))
    }
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
