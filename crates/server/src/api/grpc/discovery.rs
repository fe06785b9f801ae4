//! `Discovery`: tells a node with the bootstrap secret whether this seed has a cluster.

use std::{sync::Arc, time::Duration};

use futures_util::TryStreamExt as _;
use rpc::v1::discovery_server::{self, DiscoveryServer};
use tokio::{net::TcpListener, time::timeout};
use tonic::{Request, Response, Status, transport::Error};
use wire::v1;

use super::{
    in_time::InTime,
    listener::{self, Connection},
};
use crate::{
    cluster::discovery::{Discovery, NO_CLUSTER},
    crypto::pki::{self, Authority, NodeKey},
    runtime::clock,
};

const MESSAGE_BYTES_MAX: usize = 1024;
const MESSAGE_WITHIN: Duration = Duration::from_secs(5);
/// Incomplete requests per address, and connections per address of an empty node.
const PER_ADDRESS_MAX: usize = 32;
const CONNECTIONS_MAX: usize = 4 * PER_ADDRESS_MAX;
/// A node's TLS hello is far shorter.
const HELLO_BYTES_MAX: usize = 4096;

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
    let (name, now, key) = (NO_CLUSTER, clock::wall(), NodeKey::create()?);
    let ca = Authority::create(name, now)?;
    let identity = key.identity(&ca.sign(&key.request()?, 0, name, now)?, ca.certificate());
    let ca_pem = pki::to_pem(ca.certificate());
    let called = discovery.clone();
    let incoming = listener::incoming(port, CONNECTIONS_MAX, PER_ADDRESS_MAX, Default::default())
        .map_ok(move |connection| note_caller(connection, called.clone()))
        .try_buffer_unordered(CONNECTIONS_MAX);
    Ok(async move {
        let router = rpc::tls::server(&identity, &ca_pem)?.add_service(server(Some(discovery)));
        router.serve_with_incoming(incoming).await
    })
}

/// A member names the node that it expects in its TLS hello, and then refuses an empty node's
/// certificate. So that name is the only sign of its call.
async fn note_caller(
    connection: Connection,
    discovery: Arc<Discovery>,
) -> std::io::Result<Connection> {
    let (mut bytes, mut acceptor) = (vec![0; HELLO_BYTES_MAX], rustls::server::Acceptor::default());
    if let Ok(Ok(length)) = timeout(MESSAGE_WITHIN, connection.peek(&mut bytes)).await
        && acceptor.read_tls(&mut &bytes[..length]).is_ok()
        && let Ok(Some(accepted)) = acceptor.accept()
        && let Some(name) = accepted.client_hello().server_name()
        && let Some((_, cluster_id)) = rpc::tls::parse_node_name(name)
    {
        discovery.note_call(cluster_id);
    }
    Ok(connection)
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
