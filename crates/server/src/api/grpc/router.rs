//! Serves all gRPC services on one TLS listener.

use std::{sync::Arc, time::Duration};

use rpc::{
    MESSAGE_BYTES_MAX,
    sigv4::VerifyLayer,
    v1::{
        access_server::AccessServer, api_keys_server::ApiKeysServer,
        authorization_server::AuthorizationServer, backup_server::BackupServer,
        cluster_server::ClusterServer, compliance_server::ComplianceServer,
        conflicts_server::ConflictsServer, console_server::ConsoleServer,
        instances_server::InstancesServer, member_server::MemberServer,
        membership_server::MembershipServer, peer_server::PeerServer,
        propagation_server::PropagationServer, reads_server::ReadsServer,
        replication_server::ReplicationServer, transfer_server::TransferServer,
    },
};
use tokio::net::TcpListener;
use tonic::{
    Request, Status,
    service::{InterceptorLayer, interceptor::InterceptedService},
    transport::Error,
};

use super::{
    AccessQuestions, Authorizations, Clusters, ConflictInbox, Joins, Peers, Propagations,
    ReadCalls, backup::Backups, compliance::ComplianceCalls, console::ConsoleCalls,
    ext_authz::ExtAuthz, iam_calls::IamCalls, listener,
};
use crate::{
    api::{
        edge::{
            callers::Callers,
            forwarded::{ForwardedHandler, ProxyHandler},
        },
        listener::Proxies,
    },
    authz::checks::Checks,
    cluster::{backup, discovery::Discovery, raft_peers, streams::Streams},
    crypto::{kek::Keks, server_certificate::ServerCertificate},
    observability::metrics::Listener,
    runtime::shutdown::Stop,
    service::dispatch::Dispatcher,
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
    pub(crate) dispatcher: Arc<Dispatcher>,
    pub(crate) checks: Arc<Checks>,
    pub(crate) proxies: Arc<dyn ProxyHandler>,
    pub(crate) trusted: Arc<Proxies>,
    pub(crate) tls: Option<Arc<ServerCertificate>>,
    pub(crate) discovery: Option<Arc<Discovery>>,
    pub(crate) kek: Option<Arc<Keks>>,
    pub(crate) backups: Option<backup::Source>,
    pub(crate) console: Arc<dyn ForwardedHandler>,
    /// The origin for links to the console.
    pub(crate) console_origin: String,
    pub(crate) lookups: Arc<dyn ForwardedHandler>,
    pub(crate) controls: wire::v1::NodeControls,
}

/// Serves until shutdown.
pub(crate) async fn serve(
    listener: TcpListener,
    router: Router,
    connections_max: usize,
    stop: Stop,
) -> Result<(), Error> {
    let Router { peer, callers, dispatcher, checks, proxies, tls, discovery, kek, .. } = router;
    let Router { backups, console, console_origin: origin, lookups, controls, trusted, .. } =
        router;
    let cluster = &callers.guard.cluster;
    let peers = raft_peers(cluster);
    let own = || Arc::clone(&callers.guard);
    let access = AccessQuestions::new(own()).with_ownership(checks.configured_ownership());
    let iam = IamCalls { guard: own(), dispatcher: dispatcher.clone() };
    let compliance = ComplianceCalls { guard: own(), controls };
    let console =
        ConsoleCalls { guard: own(), console, origin, signing_keys: peer.settings.clone() };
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
        .layer(InterceptorLayer::new(move |call| super::forwarded::find_client(&trusted, call)))
        .layer(VerifyLayer::new(callers.clone()))
        .add_service(known(cluster.control.service(peers)))
        .add_service(known(replication))
        .add_service(known(ApiKeysServer::new(iam.clone())))
        .add_service(known(InstancesServer::new(iam.clone())))
        .add_service(known(super::keys::server(own(), kek.clone())))
        .add_service(known(super::grants::server(own())))
        .add_service(known(super::offboarding::server(own())))
        .add_service(known(super::catalog::server(own())))
        .add_service(known(super::changes::server(own())))
        .add_service(health.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(current.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(older.max_decoding_message_size(PUBLIC_BYTES_MAX))
        .add_service(known(certificates.for_operators()))
        .add_service(certificates.for_nodes())
        .add_service(Joins::server(own(), kek, discovery.clone()))
        .add_service(super::discovery::server(discovery))
        .add_service(known(super::plans::server(own(), checks.clone())))
        .add_service(known(AuthorizationServer::new(Authorizations::new(own(), checks))))
        .add_service(known(ExtAuthz { guard: own(), proxies }))
        .add_service(known(AccessServer::new(access)))
        .add_service(known(PropagationServer::new(Propagations::new(own()))))
        .add_service(known(ClusterServer::new(Clusters::new(own(), tls))))
        .add_service(known(TransferServer::new(iam)))
        .add_service(known(BackupServer::new(Backups { guard: own(), source: backups })))
        .add_service(known(super::audit_trail::server(own(), lookups, peer.settings.clone())))
        .add_service(known(MemberServer::new(router.membership.clone())))
        .add_service(known(MembershipServer::new(router.membership)))
        .add_service(known(PeerServer::new(peer)))
        .add_service(known(ComplianceServer::new(compliance)))
        .add_service(known(ConflictsServer::new(ConflictInbox::new(own()))))
        .add_service(known(ConsoleServer::new(console)))
        .add_service(known(ReadsServer::new(ReadCalls::new(own(), dispatcher))));
    let open =
        cluster.core.metrics().connections.get_or_create_owned(&Listener { listener: "grpc" });
    let incoming = listener::admitted(listener, connections_max, cluster.tls().clone(), open);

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
