//! Serves all gRPC services on one TLS listener.

use std::{future::pending, sync::Arc, time::Duration};

use rpc::{
    MESSAGE_BYTES_MAX,
    sigv4::VerifyLayer,
    v1::{
        access_server::AccessServer, authorization_server::AuthorizationServer,
        backup_server::BackupServer, compliance_server::ComplianceServer,
        conflicts_server::ConflictsServer, downloads_server::DownloadsServer,
        member_server::MemberServer, peer_server::PeerServer,
        propagation_server::PropagationServer, replication_server::ReplicationServer,
        sequencer_server::SequencerServer,
    },
};
use tokio::net::TcpListener;
use tonic::{
    Request, Status,
    codec::CompressionEncoding::Gzip,
    service::{InterceptorLayer, interceptor::InterceptedService},
    transport::Error,
};

use super::{
    Authorizations, Joins, Peers,
    backup::Backups,
    compliance::ComplianceCalls,
    downloads::TrailExports,
    ext_authz::ExtAuthz,
    listener,
    operations::Operations,
    sequencer::SequencerCalls,
    streams::{ClientStreams, Findings},
    unfit::{self, UnlessStalled},
};
use crate::{
    api::{
        edge::{
            callers::Callers,
            forwarded::{AwsHandler, ForwardedHandler, ProxyHandler},
        },
        listener::Proxies,
    },
    authz::checks::Checks,
    cluster::{backup, discovery::Discovery, fleet::FleetCalls, raft_peers, streams::Streams},
    observability::metrics::Listener,
    runtime::shutdown::Stop,
    service::operations::Resources,
};

/// The time that calls get to finish at shutdown.
const DRAIN_WITHIN: Duration = Duration::from_secs(2);

/// The longest message for health and reflection, which need no authentication.
const PUBLIC_BYTES_MAX: usize = 4096;

/// The dependencies of the gRPC services. Each service receives only its own.
pub(crate) struct Router {
    pub(crate) peer: Peers,
    pub(crate) membership: super::membership::MembershipCalls,
    pub(crate) callers: Arc<Callers>,
    pub(crate) resources: Arc<Resources>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) proxies: Arc<dyn ProxyHandler>,
    pub(crate) trusted: Arc<Proxies>,
    pub(crate) discovery: Option<Arc<Discovery>>,
    pub(crate) backups: Option<backup::Source>,
    pub(crate) lookups: Arc<dyn ForwardedHandler>,
    pub(crate) aws: Arc<dyn AwsHandler>,
}

/// A service of clients, which may compress all messages of a channel.
macro_rules! for_clients {
    ($service:expr) => {
        known($service.accept_compressed(Gzip))
    };
}

/// Serves until shutdown.
pub(crate) async fn serve(
    listener: TcpListener,
    router: Router,
    connections_max: usize,
    stop: Stop,
) -> Result<(), Error> {
    let Router { peer, callers, resources, checks, proxies, discovery, .. } = router;
    let Router { backups, lookups, trusted, membership, aws, .. } = router;
    let kek = resources.keks.clone();
    let cluster = &callers.guard.cluster;
    let peers = raft_peers(cluster);
    let own = || Arc::clone(&callers.guard);
    let compliance = ComplianceCalls { guard: own(), controls: resources.controls.clone() };
    let unread = tower::layer::layer_fn(super::unread::Unread::layer(resources.dispatcher.clone()));
    let (guard, dispatcher) = (own(), resources.dispatcher.clone());
    let operations = tower::layer::layer_fn(move |others| {
        let (guard, resources) = (guard.clone(), resources.clone());
        Operations { guard, resources, others }
    });
    let replication = ReplicationServer::new(Streams::new(Arc::clone(cluster), stop.clone()))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (reporter, health) = tonic_health::server::health_reporter();
    let valid = "the build generated the descriptors";
    let current = reflection().build_v1().expect(valid).accept_compressed(Gzip);
    let older = reflection().build_v1alpha().expect(valid).accept_compressed(Gzip);
    let certificates = super::certificates::Service { guard: own(), kek: kek.clone() };
    let core = cluster.core.clone();
    let router = rpc::tls::transport()
        .layer(tower::util::MapRequestLayer::new(crate::cluster::streams::watch_arrivals))
        .layer(crate::observability::traces::grpc_layer())
        .layer(InterceptorLayer::new(move |call| super::forwarded::find_client(&trusted, call)))
        .layer(tower::layer::layer_fn(move |inner| UnlessStalled { core: core.clone(), inner }))
        .layer(VerifyLayer::new(callers.clone()))
        .layer(unread)
        .layer(operations)
        .add_service(known(cluster.control.service(peers)))
        .add_service(known(replication))
        .add_service(known(FleetCalls::server(cluster.clone(), stop.clone())))
        .add_service(for_clients!(super::changes::server(own())))
        .add_service(health.max_decoding_message_size(PUBLIC_BYTES_MAX).accept_compressed(Gzip))
        .add_service(current.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(older.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(certificates.for_nodes())
        .add_service(Joins::server(own(), kek, discovery.clone()))
        .add_service(super::discovery::server(discovery))
        .add_service(for_clients!(super::plans::server(own(), checks.clone())))
        .add_service(for_clients!(AuthorizationServer::new(Authorizations::new(own(), checks))))
        .add_service(known(ExtAuthz { guard: own(), proxies }))
        .add_service(for_clients!(AccessServer::new(Findings { guard: own(), dispatcher })))
        .add_service(for_clients!(PropagationServer::new(ClientStreams { guard: own() })))
        .add_service(for_clients!(BackupServer::new(Backups { guard: own(), source: backups })))
        .add_service(known(super::audit_trail::server(own(), lookups)))
        .add_service(known(MemberServer::new(membership)))
        .add_service(known(super::sts::server(own(), aws.clone())))
        .add_service(known(SequencerServer::new(SequencerCalls { guard: own(), aws })))
        .add_service(known(PeerServer::new(peer)))
        .add_service(known(ComplianceServer::new(compliance)))
        .add_service(for_clients!(ConflictsServer::new(ClientStreams { guard: own() })))
        .add_service(known(DownloadsServer::new(TrailExports { guard: own() })));
    let open =
        cluster.core.metrics().connections.get_or_create_owned(&Listener { listener: "grpc" });
    let incoming = listener::admitted(listener, connections_max, cluster.tls().clone(), open);
    let serve =
        move |connections| router.clone().serve_with_incoming_shutdown(connections, pending());
    let served = unfit::spread(incoming, serve, &cluster.core, stop.clone());
    tokio::select! {
        biased;
        () = super::health::report(&cluster.core, reporter) => Ok(()),
        served = served => served,
        () = drained(stop) => Ok(()),
    }
}

/// Returns when shutdown must close the streams between nodes, which never end by themselves.
async fn drained(mut stop: Stop) {
    stop.stopped().await;
    tokio::time::sleep(DRAIN_WITHIN).await;
}

fn reflection() -> tonic_reflection::server::Builder<'static> {
    tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(rpc::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
}

type Admission = fn(Request<()>) -> Result<Request<()>, Status>;

/// A service that only callers with a signature or a certificate reach.
fn known<S>(service: S) -> InterceptedService<S, Admission> {
    InterceptedService::new(service, listener::of_somebody)
}
