//! `Transfer`: the calls behind `writ import` and `writ export`.

use rpc::v1::transfer_server::Transfer;
use tonic::Request;
use wire::v1;

use super::{Reply, iam_calls::IamCalls, serve};
use crate::service::transfer;

#[tonic::async_trait]
impl Transfer for IamCalls {
    async fn import_entities(
        &self,
        request: Request<v1::ImportEntitiesRequest>,
    ) -> Reply<v1::ImportEntitiesReply> {
        serve(&self.guard, "ImportEntities", request, transfer::import).await
    }

    async fn export_entities(
        &self,
        request: Request<v1::ExportEntitiesRequest>,
    ) -> Reply<v1::ExportEntitiesReply> {
        serve(&self.guard, "ExportEntities", request, |call, message| {
            transfer::export(call, &self.dispatcher, message.marker)
        })
        .await
    }
}
