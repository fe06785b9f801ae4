//! The `Keys` service: starts key rotations and reports their progress.

use std::sync::Arc;

use rpc::v1::keys_server::{Keys, KeysServer};
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, serve};
use crate::{crypto::kek::Keks, service::admin::keys};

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
    ) -> Reply<v1::GetKeyStatusReply> {
        serve(&self.guard, "GetKeyStatus", request, |call, _| {
            keys::status(call, self.keks.as_ref())
        })
        .await
    }

    async fn rotate_key(
        &self,
        request: Request<v1::RotateKeyRequest>,
    ) -> Reply<v1::RotateKeyReply> {
        serve(&self.guard, "RotateKey", request, |call, message| {
            keys::rotate(call, self.keks.clone(), message)
        })
        .await
    }
}
