//! Creates, lists and revokes API keys.
//!
//! **Invariants.** Each call has the authorization of an IAM action. It also runs and is audited
//! as that action, except for a revocation that names no user.

use std::sync::Arc;

use aws_api::Service;
use identity::{
    Command,
    credentials::api_key::{ID_PREFIX, OPERATIONS_SERVICE, SERVICE},
};
use model::Timestamp;
use serde_json::{Value, json};
use wire::v1;

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
    dispatch::Dispatcher,
    iam::{self, Called, text},
};

pub(crate) async fn create(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    request: v1::CreateApiKeyRequest,
) -> Result<v1::CreateApiKeyReply, Error> {
    let v1::CreateApiKeyRequest { user, valid_days, valid_seconds, operations } = &request;
    let service = if *operations { OPERATIONS_SERVICE } else { SERVICE };
    let seconds = valid_seconds.map(|seconds| seconds.to_string());
    let days = valid_days.map(|days| days.to_string());
    let mut parameters = vec![("ServiceName", service), ("UserName", user)];
    parameters.extend(days.as_deref().map(|days| ("CredentialAgeDays", days)));
    parameters.extend(seconds.as_deref().map(|secs| ("CredentialAgeSeconds", secs)));
    let Called { result, token: consistency_token, .. } =
        iam::run(dispatcher, call, Service::Iam, "CreateServiceSpecificCredential", &parameters)
            .await?;
    let credential = &result["ServiceSpecificCredential"];
    let secret = text(&credential["ServiceCredentialSecret"]);
    Ok(v1::CreateApiKeyReply { key: Some(api_key(credential)), secret, consistency_token })
}

pub(crate) async fn list(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    request: v1::ListApiKeysRequest,
) -> Result<v1::ListApiKeysReply, Error> {
    let v1::ListApiKeysRequest { user, marker } = &request;
    let owners = user.as_deref().map_or(("AllUsers", "true"), |user| ("UserName", user));
    let mut parameters = vec![("ServiceName", SERVICE), owners];
    parameters.extend(marker.as_deref().map(|marker| ("Marker", marker)));
    let Called { result, .. } =
        iam::run(dispatcher, call, Service::Iam, "ListServiceSpecificCredentials", &parameters)
            .await?;
    let credentials = result["ServiceSpecificCredentials"].as_array().into_iter().flatten();
    let marker = result["Marker"].as_str().map(str::to_owned);
    Ok(v1::ListApiKeysReply { keys: credentials.map(api_key).collect(), marker })
}

pub(crate) async fn revoke(
    call: Call,
    dispatcher: &Arc<Dispatcher>,
    request: v1::RevokeApiKeyRequest,
) -> Result<v1::RevokeApiKeyReply, Error> {
    let v1::RevokeApiKeyRequest { user, id } = &request;
    if !id.starts_with(ID_PREFIX) {
        return Err(Error::invalid(format!("`id` must begin with {ID_PREFIX}")));
    }
    if user.is_empty() {
        let key = id.parse().map_err(|_| Error::invalid("`id` is not the id of an API key"))?;
        let (command, parameters) =
            (Command::RevokeApiKey(key), json!({ "serviceSpecificCredentialId": id }));
        let operation = Operation::new(WRIT, command.action(), Permission::InBody, parameters);
        let (_, consistency_token) = call.command(operation, command).await?;
        return Ok(v1::RevokeApiKeyReply { consistency_token });
    }
    let parameters = [("UserName", user.as_str()), ("ServiceSpecificCredentialId", id)];
    let Called { token: consistency_token, .. } =
        iam::run(dispatcher, call, Service::Iam, "DeleteServiceSpecificCredential", &parameters)
            .await?;
    Ok(v1::RevokeApiKeyReply { consistency_token })
}

fn api_key(credential: &Value) -> v1::ApiKey {
    let ms = |name: &str| credential[name].as_u64().map(|secs| Timestamp::from_secs(secs).ms());
    v1::ApiKey {
        id: text(&credential["ServiceSpecificCredentialId"]),
        user: text(&credential["UserName"]),
        status: text(&credential["Status"]),
        created_ms: ms("CreateDate").unwrap_or_default(),
        expires_ms: ms("ExpirationDate"),
        operations: credential["ServiceName"] == OPERATIONS_SERVICE,
    }
}
