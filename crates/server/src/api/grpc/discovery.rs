//! `Discovery`: tells a node with the bootstrap secret whether this seed has a cluster.

use std::{sync::Arc, time::Duration};

use rpc::v1::discovery_server::{self, DiscoveryServer};
use tokio::net::TcpListener;
use tonic::{Request, Response, Status, transport::Error};
use wire::v1;

use super::{in_time::InTime, listener};
use crate::{
    cluster::discovery::Discovery,
    crypto::pki::{self, Authority, NodeKey},
    runtime::clock,
};

const MESSAGE_BYTES_MAX: usize = 1024;
const MESSAGE_WITHIN: Duration = Duration::from_secs(5);
/// Incomplete requests per address, and connections per address of an empty node.
const PER_ADDRESS_MAX: usize = 32;

pub(super) struct Seed(Option<Arc<Discovery>>);

pub(super) fn server(discovery: Option<Arc<Discovery>>) -> InTime<DiscoveryServer<Seed>> {
    let server = DiscoveryServer::new(Seed(discovery)).max_decoding_message_size(MESSAGE_BYTES_MAX);
    InTime::new(server, MESSAGE_WITHIN, PER_ADDRESS_MAX)
}

pub(super) fn not_configured() -> Status {
    Status::failed_precondition("this node has no bootstrap secret")
}

/// Serves discovery alone, for a node without a cluster. Its certificate is a throwaway one.
pub(crate) fn serve_empty(
    port: TcpListener,
    discovery: Arc<Discovery>,
) -> Result<impl Future<Output = Result<(), Error>>, pki::Error> {
    let (name, now, key) = ("empty", clock::wall(), NodeKey::create()?);
    let ca = Authority::create(name, now)?;
    let identity = key.identity(&ca.sign(&key.request()?, 0, name, now)?, ca.certificate());
    let ca_pem = pki::to_pem(ca.certificate());
    let incoming =
        listener::incoming(port, 4 * PER_ADDRESS_MAX, PER_ADDRESS_MAX, Default::default());
    Ok(async move {
        let router = rpc::tls::server(&identity, &ca_pem)?.add_service(server(Some(discovery)));
        router.serve_with_incoming(incoming).await
    })
}

#[tonic::async_trait]
impl discovery_server::Discovery for Seed {
    async fn discover(
        &self,
        request: Request<v1::DiscoverRequest>,
    ) -> Result<Response<v1::DiscoverReply>, Status> {
        self.0.as_ref().ok_or_else(not_configured)?.answer(request.get_ref()).map(Response::new)
    }
}
