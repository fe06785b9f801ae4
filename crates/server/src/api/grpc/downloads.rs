//! `Downloads`: the streams between writers behind the console's downloads.
//!
//! **Invariants.** A replica's certificate reads no trail.

use std::sync::Arc;

use aws_api::audit::trail::Lookup;
use futures_util::{StreamExt as _, stream::BoxStream};
use model::AccountId;
use rpc::v1::downloads_server::Downloads;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, counted, peer::member};

pub(super) struct TrailExports {
    pub(super) guard: Arc<Guard>,
}

#[tonic::async_trait]
impl Downloads for TrailExports {
    type ExportTrailStream = BoxStream<'static, Result<v1::TrailBatch, Status>>;

    async fn export_trail(
        &self,
        request: Request<v1::ExportTrailRequest>,
    ) -> Reply<Self::ExportTrailStream> {
        counted(&self.guard, "ExportTrail", async {
            if member(&self.guard, &request)?.role != node::Role::Writer {
                return Err(Status::permission_denied("only writers may export a trail"));
            }
            let v1::ExportTrailRequest { account, lookup } = request.into_inner();
            let (Some(account), Ok(lookup)) =
                (AccountId::from_number(account), Lookup::parse(lookup.as_bytes()))
            else {
                return Err(Status::invalid_argument("`account` or `lookup` is invalid"));
            };
            let off = || Status::failed_precondition("the audit trail is turned off");
            let searcher = self.guard.audit.as_ref().ok_or_else(off)?.searcher.clone();
            let busy = || Status::resource_exhausted("too many exports are in progress");
            let batches = searcher.export(account, lookup).ok_or_else(busy)?;
            Ok(ReceiverStream::new(batches).map(Ok).boxed())
        })
        .await
    }
}
