//! `Sts`: the STS calls that read replicas pass to this writer.
//!
//! **Invariants.** The writer decides in a state that includes the replica's. Policies never see a
//! replica's claims about the client. Every error status means that the call did not run.

use std::{sync::Arc, time::Duration};

use crdt::NodeId;
use rpc::{
    shares::Shares,
    v1::sts_server::{Sts, StsServer},
};
use tonic::{Request, Status};
use wire::{transaction::decode_vector, v1};

use super::{Guard, Reply, counted, peer::member, status};
use crate::{
    api::edge::forwarded::{AwsHandler, drop_client_claims},
    audit::record::Forwarder,
};

/// The calls of one replica that may be in progress.
const CALLS_MAX: usize = 512;
/// The longest valid STS request fits, with its headers.
const REQUEST_BYTES_MAX: usize = 256 << 10;
/// The time that this writer has to receive the replica's state. The replica then asks another.
const CATCH_UP_WITHIN: Duration = Duration::from_secs(1);

pub(super) fn server(guard: Arc<Guard>, aws: Arc<dyn AwsHandler>) -> StsServer<Service> {
    StsServer::new(Service { guard, aws, calls: Shares::new(CALLS_MAX) })
        .max_decoding_message_size(REQUEST_BYTES_MAX)
}

pub(super) struct Service {
    guard: Arc<Guard>,
    aws: Arc<dyn AwsHandler>,
    calls: Arc<Shares<NodeId>>,
}

#[tonic::async_trait]
impl Sts for Service {
    async fn forward(&self, call: Request<v1::ForwardStsRequest>) -> Reply<v1::ConsoleResponse> {
        counted(&self.guard, "ForwardSts", async {
            let node = member(&self.guard, &call)?.node;
            self.guard.check_writer()?;
            let share = self.calls.take_for(node).ok_or_else(|| {
                Status::resource_exhausted(format!("the replica has {CALLS_MAX} calls in progress"))
            })?;
            let v1::ForwardStsRequest { request, seen } = call.into_inner();
            let mut request = request.unwrap_or_default();
            let client =
                [&request.source_ip, &request.proxy_ip].iter().find_map(|it| it.parse().ok());
            let forwarder = Forwarder { node, client };
            drop_client_claims(&mut request);
            let seen = seen.as_ref().map(decode_vector).unwrap_or_default();
            self.guard.cluster.core.covers(&seen, CATCH_UP_WITHIN).await.map_err(status)?;
            Ok(self.aws.serve_sts(request, forwarder, share).await?)
        })
        .await
    }
}
