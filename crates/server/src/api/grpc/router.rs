//! Serves all gRPC services on one TLS listener.

use std::{sync::Arc, time::Duration};

use rpc::{
    MESSAGE_BYTES_MAX,
    sigv4::VerifyLayer,
    v1::{
        access_server::AccessServer, authorization_server::AuthorizationServer,
        backup_server::BackupServer, cluster_server::ClusterServer,
        conflicts_server::ConflictsServer, console_server::ConsoleServer, peer_server::PeerServer,
        propagation_server::PropagationServer, reads_server::ReadsServer,
        replication_server::ReplicationServer,
    },
};
use tokio::net::TcpListener;
use tonic::{Request, Status, service::interceptor::InterceptedService, transport::Error};

use super::{
    AccessQuestions, Authorizations, Clusters, ConflictInbox, Guard, Joins, Peers, Propagations,
    ReadCalls, backup::Backups, console::ConsoleCalls, ext_authz::ExtAuthz, listener,
};
use crate::{
    api::{console::Console, gateways::ProxyChecks},
    authn::sigv4::Authenticator,
    authz::checks::Checks,
    cluster::{backup, discovery::Discovery, raft_peers, streams::Streams},
    crypto::{kek::Keks, server_certificate::ServerCertificate},
    observability::metrics::Listener,
    runtime::{descriptors::per_address, shutdown::Stop},
    service::dispatch::Dispatcher,
};

/// The time that calls get to finish at shutdown.
const DRAIN_WITHIN: Duration = Duration::from_secs(2);

/// The longest message for health and reflection, which need no authentication.
const PUBLIC_BYTES_MAX: usize = 4096;

/// The dependencies of the gRPC services. Each service receives only its own.
pub(crate) struct Router {
    pub(crate) guard: Arc<Guard>,
    pub(crate) peer: Peers,
    pub(crate) authenticator: Arc<Authenticator>,
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) proxies: Arc<ProxyChecks>,
    pub(crate) tls: Option<Arc<ServerCertificate>>,
    pub(crate) discovery: Option<Arc<Discovery>>,
    pub(crate) kek: Option<Arc<Keks>>,
    pub(crate) backups: Option<backup::Source>,
    pub(crate) console: Console,
}

/// Serves until shutdown.
pub(crate) async fn serve(
    listener: TcpListener,
    router: Router,
    connections_max: usize,
    stop: Stop,
) -> Result<(), Error> {
    let Router {
        guard,
        peer,
        authenticator,
        dispatcher,
        checks,
        proxies,
        tls,
        discovery,
        kek,
        backups,
        console,
    } = router;
    let cluster = &guard.cluster;
    let peers = raft_peers(cluster);
    let own = || Arc::clone(&guard);
    let console = ConsoleCalls { guard: own(), console, signing_keys: peer.settings.clone() };
    let replication = ReplicationServer::new(Streams::new(Arc::clone(cluster), stop.clone()))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (reporter, health) = tonic_health::server::health_reporter();
    let valid = "the build generated the descriptors";
    let (current, older) =
        (reflection().build_v1().expect(valid), reflection().build_v1alpha().expect(valid));
    let certificates = super::certificates::Service { guard: own(), kek: kek.clone() };
    let router = rpc::tls::transport()
        .layer(crate::observability::traces::grpc_layer())
        .layer(VerifyLayer::new(authenticator.clone()))
        .add_service(known(cluster.control.service(peers)))
        .add_service(known(replication))
        .add_service(known(super::api_keys::server(own(), dispatcher.clone())))
        .add_service(known(super::instances::server(own(), dispatcher.clone())))
        .add_service(known(super::keys::server(own(), kek.clone())))
        .add_service(health.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(current.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(older.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(known(certificates.for_operators()))
        .add_service(certificates.for_nodes())
        .add_service(Joins::server(own(), kek, discovery.clone()))
        .add_service(super::discovery::server(discovery))
        .add_service(known(AuthorizationServer::new(Authorizations::new(own(), checks))))
        .add_service(known(ExtAuthz { guard: own(), proxies }))
        .add_service(known(AccessServer::new(AccessQuestions::new(own()))))
        .add_service(known(PropagationServer::new(Propagations::new(own()))))
        .add_service(known(ClusterServer::new(Clusters::new(own(), tls))))
        .add_service(known(super::transfer::server(own(), dispatcher.clone())))
        .add_service(known(BackupServer::new(Backups::new(own(), backups))))
        .add_service(known(super::audit_trail::server(own(), authenticator, peer.settings.clone())))
        .add_service(known(PeerServer::new(peer)))
        .add_service(known(super::compliance::server(own(), dispatcher.clone())))
        .add_service(known(ConflictsServer::new(ConflictInbox::new(own()))))
        .add_service(known(ConsoleServer::new(console)))
        .add_service(known(ReadsServer::new(ReadCalls::new(own(), dispatcher))));
    let open =
        cluster.core.metrics().connections.get_or_create_owned(&Listener { listener: "grpc" });
    let incoming =
        listener::incoming(listener, connections_max, per_address(connections_max), open);
    let incoming = listener::secured(incoming, cluster.tls().clone());

    let mut until = stop.clone();
    let stopped = async move { until.stopped().await };
    let served = router.serve_with_incoming_shutdown(incoming, stopped);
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
