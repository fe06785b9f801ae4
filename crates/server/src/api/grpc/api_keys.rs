//! `ApiKeys`: manages API keys over gRPC, for `writ api-key`.
//!
//! **Invariants.** Each call runs as an IAM action, with that action's authorization and audit.

use identity::credentials::api_key::{ID_PREFIX, SERVICE};
use model::Timestamp;
use rpc::v1::api_keys_server::ApiKeys;
use serde_json::Value;
use tonic::Request;
use wire::v1;

use super::{
    Reply,
    iam_calls::{IamCalls, text},
    serve,
};
use crate::service::Error;

#[tonic::async_trait]
impl ApiKeys for IamCalls {
    async fn create_api_key(
        &self,
        request: Request<v1::CreateApiKeyRequest>,
    ) -> Reply<v1::CreateApiKeyReply> {
        serve(&self.guard, "CreateApiKey", request, |call, message| async move {
            let v1::CreateApiKeyRequest { user, valid_days, valid_seconds } = &message;
            let seconds = valid_seconds.map(|seconds| seconds.to_string());
            let days = valid_days.map(|days| days.to_string());
            let mut parameters = vec![("ServiceName", SERVICE), ("UserName", user)];
            parameters.extend(days.as_deref().map(|days| ("CredentialAgeDays", days)));
            parameters.extend(seconds.as_deref().map(|secs| ("CredentialAgeSeconds", secs)));
            let (result, consistency_token) =
                self.run(call, "CreateServiceSpecificCredential", parameters).await?;
            let credential = &result["ServiceSpecificCredential"];
            let secret = text(&credential["ServiceCredentialSecret"]);
            Ok(v1::CreateApiKeyReply { key: Some(api_key(credential)), secret, consistency_token })
        })
        .await
    }

    async fn list_api_keys(
        &self,
        request: Request<v1::ListApiKeysRequest>,
    ) -> Reply<v1::ListApiKeysReply> {
        serve(&self.guard, "ListApiKeys", request, |call, message| async move {
            let v1::ListApiKeysRequest { user, marker } = &message;
            let owners = user.as_deref().map_or(("AllUsers", "true"), |user| ("UserName", user));
            let mut parameters = vec![("ServiceName", SERVICE), owners];
            parameters.extend(marker.as_deref().map(|marker| ("Marker", marker)));
            let (result, _token) =
                self.run(call, "ListServiceSpecificCredentials", parameters).await?;
            let credentials = result["ServiceSpecificCredentials"].as_array().into_iter().flatten();
            let marker = result["Marker"].as_str().map(str::to_owned);
            Ok(v1::ListApiKeysReply { keys: credentials.map(api_key).collect(), marker })
        })
        .await
    }

    async fn revoke_api_key(
        &self,
        request: Request<v1::RevokeApiKeyRequest>,
    ) -> Reply<v1::RevokeApiKeyReply> {
        serve(&self.guard, "RevokeApiKey", request, |call, message| async move {
            let v1::RevokeApiKeyRequest { user, id } = &message;
            if !id.starts_with(ID_PREFIX) {
                return Err(Error::invalid(format!("`id` must begin with {ID_PREFIX}")));
            }
            let parameters = vec![("UserName", user.as_str()), ("ServiceSpecificCredentialId", id)];
            let (_, consistency_token) =
                self.run(call, "DeleteServiceSpecificCredential", parameters).await?;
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
