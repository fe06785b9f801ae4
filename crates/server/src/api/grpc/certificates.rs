//! `Renewal`: certificate renewal for nodes.
//!
//! **Invariants.** `Renew` needs no client certificate, so its message is small and has a deadline.
//! Its reply is useless without the member's private key.

use std::{sync::Arc, time::Duration};

use rpc::{
    peer,
    v1::renewal_server::{Renewal, RenewalServer},
};
use tonic::{Request, Status};
use wire::v1;

use super::{Guard, Reply, counted, in_time::InTime, status};
use crate::{
    cluster::certificates::{issue, rotation},
    crypto::kek::Keks,
    service::admin::certificates,
};

const MESSAGE_BYTES_MAX: usize = 8 << 10;
const MESSAGE_WITHIN: Duration = Duration::from_secs(5);
/// Incomplete requests per address.
const AWAITED_MAX: usize = 32;

#[derive(Clone)]
pub(super) struct Service {
    pub(super) guard: Arc<Guard>,
    pub(super) kek: Option<Arc<Keks>>,
}

impl Service {
    pub(super) fn for_nodes(&self) -> InTime<RenewalServer<Self>> {
        let server = RenewalServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        InTime::new(server, MESSAGE_WITHIN, AWAITED_MAX)
    }
}

#[tonic::async_trait]
impl Renewal for Service {
    async fn renew(&self, request: Request<v1::RenewRequest>) -> Reply<v1::RenewReply> {
        counted(&self.guard, "Renew", async {
            let v1::RenewRequest { certificate_request: request, node } = request.get_ref();
            let kek = certificates::writer_key(self.kek.as_deref())?;
            if self.guard.cluster.rules().0.is_removed(crdt::NodeId(*node)) {
                return Ok(v1::RenewReply { removed: true, ..Default::default() });
            }
            issue(&self.guard.cluster, kek, request).map_err(status)
        })
        .await
    }

    async fn describe_certificate(
        &self,
        request: Request<v1::DescribeCertificateRequest>,
    ) -> Reply<v1::NodeCertificate> {
        counted(&self.guard, "DescribeCertificate", async {
            let cluster = &self.guard.cluster;
            let caller = peer::identify(&request, |key| cluster.member(key).ok()?)?;
            if caller.role != node::Role::Writer {
                return Err(Status::permission_denied("only writers may make this call"));
            }
            Ok(rotation::describe(cluster, &request.get_ref().ca_certificate))
        })
        .await
    }
}
