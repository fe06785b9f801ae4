//! The `Keys` service: starts key rotations and reports their progress.
//!
//! **Invariants.** No request or reply holds key material.

use std::sync::Arc;

use rpc::v1::keys_server::{Keys, KeysServer};
use serde_json::json;
use tonic::{Request, Response, Status};
use wire::v1::{self, KeyKind};

use super::{
    Concern, Guard, authorize, changes::recorded, cluster::command_status, counted, stopping, who,
};
use crate::{
    cluster::keys::{self, Error},
    crypto::kek::Keks,
};

pub(super) struct KeyCalls {
    guard: Arc<Guard>,
    keks: Option<Arc<Keks>>,
}

/// Returns the service. `keks` is `None` at a read replica.
pub(super) fn server(guard: Arc<Guard>, keks: Option<Arc<Keks>>) -> KeysServer<KeyCalls> {
    KeysServer::new(KeyCalls { guard, keks })
}

#[tonic::async_trait]
impl Keys for KeyCalls {
    async fn get_key_status(
        &self,
        request: Request<v1::GetKeyStatusRequest>,
    ) -> Result<Response<v1::GetKeyStatusReply>, Status> {
        counted(&self.guard, "GetKeyStatus", async {
            let requester = who(&self.guard, &request)?;
            authorize(&self.guard, &requester, "writ:GetKeyStatus", Concern::Cluster).await?;
            let keks = self.keks.as_ref().ok_or_else(not_a_writer)?;
            keys::status::read(&self.guard.cluster.core, keks).await.map_err(status)
        })
        .await
    }

    async fn rotate_key(
        &self,
        request: Request<v1::RotateKeyRequest>,
    ) -> Result<Response<v1::RotateKeyReply>, Status> {
        let (message, keks) = (*request.get_ref(), self.keks.clone());
        let (kind, revokes) = (message.kind(), message.revoke_sessions);
        let rotate = move |guard: Arc<Guard>, requester, _request_id| async move {
            authorize(&guard, &requester, "writ:RotateKey", Concern::Cluster).await?;
            if kind == KeyKind::Unspecified {
                return Err(Status::invalid_argument("the kind must be kek, data or session"));
            }
            if revokes && kind != KeyKind::Session {
                return Err(Status::invalid_argument("only a session key can revoke sessions"));
            }
            let keks = keks.ok_or_else(not_a_writer)?;
            keys::start(&guard.cluster, &keks, message).await.map_err(status)
        };
        counted(&self.guard, "RotateKey", async {
            let parameters = json!({ "kind": kind.as_str_name(), "revokeSessions": revokes });
            recorded(&self.guard, who(&self.guard, &request)?, "RotateKey", parameters, rotate)
                .await
        })
        .await
    }
}

fn not_a_writer() -> Status {
    Status::failed_precondition("a read replica holds no keys: ask a writer")
}

fn status(error: Error) -> Status {
    match error {
        Error::Command(error) => command_status(&error),
        Error::Stopping(error) => stopping(error),
        Error::Pki(_) => Status::unavailable(error.to_string()),
        Error::FeatureLevel
        | Error::CurrentKekMissing(_)
        | Error::NextKekMissing(_)
        | Error::NoNewKek(_)
        | Error::ReplacedKek(_)
        | Error::RingFull
        | Error::Source(_) => Status::failed_precondition(error.to_string()),
    }
}
