//! `ApiKeys`: manages API keys over gRPC, for `writ api-key`.
//!
//! **Invariants.** Each call runs as an IAM action, with that action's authorization and audit.

use std::sync::Arc;

use aws_api::protocol::{encode_form, form::Form, json::Format};
use identity::credentials::api_key::{ID_PREFIX, SERVICE};
use model::{Credential, Timestamp};
use rpc::v1::api_keys_server::{ApiKeys, ApiKeysServer};
use serde_json::Value;
use tonic::{Code, Request, Response, Status};
use wire::v1;

use super::{Guard, counted, signed, who};
use crate::{
    runtime::random,
    service::dispatch::{self, Dispatcher},
};

pub(super) fn server(guard: Arc<Guard>, dispatcher: Arc<Dispatcher>) -> ApiKeysServer<Service> {
    ApiKeysServer::new(Service { guard, dispatcher })
}

pub(super) struct Service {
    guard: Arc<Guard>,
    dispatcher: Arc<Dispatcher>,
}

impl Service {
    /// Runs an IAM action, and returns its result and consistency token.
    async fn call<T>(
        &self,
        request: &Request<T>,
        action: &str,
        mut parameters: Vec<(&str, &str)>,
    ) -> Result<(Value, String), Status> {
        let requester = who(&self.guard, request)?;
        let (caller, context) = signed(&requester)?;
        // Otherwise a leaked key could create a successor that outlives its revocation.
        if matches!(caller.credential, Credential::ApiKey { .. }) {
            return Err(Status::permission_denied("an API key cannot manage API keys"));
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

#[tonic::async_trait]
impl ApiKeys for Service {
    async fn create_api_key(
        &self,
        request: Request<v1::CreateApiKeyRequest>,
    ) -> Result<Response<v1::CreateApiKeyReply>, Status> {
        counted(&self.guard, "CreateApiKey", async {
            let v1::CreateApiKeyRequest { user, valid_days } = request.get_ref();
            let days = valid_days.map(|days| days.to_string());
            let mut parameters = vec![("ServiceName", SERVICE), ("UserName", user)];
            parameters.extend(days.as_deref().map(|days| ("CredentialAgeDays", days)));
            let (result, consistency_token) =
                self.call(&request, "CreateServiceSpecificCredential", parameters).await?;
            let credential = &result["ServiceSpecificCredential"];
            let secret = text(&credential["ServiceCredentialSecret"]);
            Ok(v1::CreateApiKeyReply { key: Some(api_key(credential)), secret, consistency_token })
        })
        .await
    }

    async fn list_api_keys(
        &self,
        request: Request<v1::ListApiKeysRequest>,
    ) -> Result<Response<v1::ListApiKeysReply>, Status> {
        counted(&self.guard, "ListApiKeys", async {
            let v1::ListApiKeysRequest { user, marker } = request.get_ref();
            let owners = user.as_deref().map_or(("AllUsers", "true"), |user| ("UserName", user));
            let mut parameters = vec![("ServiceName", SERVICE), owners];
            parameters.extend(marker.as_deref().map(|marker| ("Marker", marker)));
            let (result, _token) =
                self.call(&request, "ListServiceSpecificCredentials", parameters).await?;
            let credentials = result["ServiceSpecificCredentials"].as_array().into_iter().flatten();
            let marker = result["Marker"].as_str().map(str::to_owned);
            Ok(v1::ListApiKeysReply { keys: credentials.map(api_key).collect(), marker })
        })
        .await
    }

    async fn revoke_api_key(
        &self,
        request: Request<v1::RevokeApiKeyRequest>,
    ) -> Result<Response<v1::RevokeApiKeyReply>, Status> {
        counted(&self.guard, "RevokeApiKey", async {
            let v1::RevokeApiKeyRequest { user, id } = request.get_ref();
            if !id.starts_with(ID_PREFIX) {
                return Err(Status::invalid_argument(format!("`id` must begin with {ID_PREFIX}")));
            }
            let parameters = vec![("UserName", user.as_str()), ("ServiceSpecificCredentialId", id)];
            let (_, consistency_token) =
                self.call(&request, "DeleteServiceSpecificCredential", parameters).await?;
            Ok(v1::RevokeApiKeyReply { consistency_token })
        })
        .await
    }
}

fn api_key(credential: &Value) -> v1::ApiKey {
    let ms = |name: &str| credential[name].as_u64().map(|secs| Timestamp::from_secs(secs).ms());
    v1::ApiKey {
        id: text(&credential["ServiceSpecificCredentialId"]),
        user: text(&credential["UserName"]),
        status: text(&credential["Status"]),
        created_ms: ms("CreateDate").unwrap_or_default(),
        expires_ms: ms("ExpirationDate"),
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
