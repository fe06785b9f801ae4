//! The `Offboarding` service, for `writ user`, `writ role` and `writ token`.

use std::sync::Arc;

use identity::Command;
use rpc::v1::offboarding_server::{Offboarding, OffboardingServer};
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, serve};
use crate::service::{admin::join_tokens, offboarding};

pub(super) struct OffboardingCalls {
    guard: Arc<Guard>,
}

pub(super) fn server(guard: Arc<Guard>) -> OffboardingServer<OffboardingCalls> {
    OffboardingServer::new(OffboardingCalls { guard })
}

#[tonic::async_trait]
impl Offboarding for OffboardingCalls {
    async fn disable_user(&self, request: Request<v1::UserRequest>) -> Reply<v1::OffboardingReply> {
        serve(&self.guard, "DisableUser", request, |call, message| {
            offboarding::set_status(call, Command::DisableUser, message)
        })
        .await
    }

    async fn enable_user(&self, request: Request<v1::UserRequest>) -> Reply<v1::OffboardingReply> {
        serve(&self.guard, "EnableUser", request, |call, message| {
            offboarding::set_status(call, Command::EnableUser, message)
        })
        .await
    }

    async fn list_created_credentials(
        &self,
        request: Request<v1::UserRequest>,
    ) -> Reply<v1::ListCreatedCredentialsReply> {
        serve(&self.guard, "ListCreatedCredentials", request, offboarding::created_credentials)
            .await
    }

    async fn revoke_role_sessions(
        &self,
        request: Request<v1::RevokeRoleSessionsRequest>,
    ) -> Reply<v1::OffboardingReply> {
        serve(&self.guard, "RevokeRoleSessions", request, offboarding::revoke_role_sessions).await
    }

    async fn list_join_tokens(
        &self,
        request: Request<v1::ListJoinTokensRequest>,
    ) -> Reply<v1::ListJoinTokensReply> {
        serve(&self.guard, "ListJoinTokens", request, |call, _| join_tokens::list(call)).await
    }

    async fn revoke_join_token(
        &self,
        request: Request<v1::RevokeJoinTokenRequest>,
    ) -> Reply<v1::RevokeJoinTokenReply> {
        serve(&self.guard, "RevokeJoinToken", request, join_tokens::revoke).await
    }
}
