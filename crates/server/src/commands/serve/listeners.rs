//! Binds a node's ports and connects each listener to the services behind it.

use std::{sync::Arc, time::Duration};

use store::StoreHandle;
use tokio::net::TcpListener;

use super::{ServerError, background::done};
use crate::{
    api::{
        aws::AwsHttp,
        grpc::{
            Guard,
            router::{self, Router},
        },
        listener::{self, Limits, Proxies, Transport},
        ops::{Ops, health},
    },
    audit::Audit,
    authn::{federation::Federation, sigv4::Authenticator},
    authz::{checker::Checker, policy_cache::PolicyCache},
    cluster::Cluster,
    config::Config,
    crypto::{pki::KeyEncryptionKey, server_certificate::ServerCertificate},
    observability::metrics::{Listener, Metrics},
    runtime::{
        descriptors::{self, Budget},
        shutdown::Stop,
        supervisor::Supervisor,
    },
    service::dispatch::Dispatcher,
    usage::{
        key_uses,
        service_uses::{self, ServiceUses},
    },
};

/// The results of start-up from which the services are built.
pub(super) struct Started {
    pub(super) cluster: Arc<Cluster>,
    pub(super) audit: Option<Arc<Audit>>,
    pub(super) kek: Option<Arc<KeyEncryptionKey>>,
    pub(super) federation: Federation,
    pub(super) metrics: Arc<Metrics>,
    pub(super) store: StoreHandle,
}

pub(super) struct Listeners {
    aws: TcpListener,
    grpc: TcpListener,
    ops: TcpListener,
    budget: Budget,
    transport: Transport,
}

impl Listeners {
    pub(super) async fn bind(config: &Config) -> Result<Self, ServerError> {
        let limit = descriptors::raise_limit();
        let budget = Budget::of(limit).ok_or(ServerError::Descriptors(limit))?;
        tracing::info!(open_files = limit, caps = ?budget, "set the connection caps");
        let files = config.tls.cert.as_ref().zip(config.tls.key.as_ref());
        let certificate = files.map(|(cert, key)| ServerCertificate::open(cert, key).map(Arc::new));
        let proxies = Proxies(config.trusted_proxies.iter().map(|network| network.0).collect());
        let transport = Transport { certificate: certificate.transpose()?, proxies };
        let bind = async |address| {
            TcpListener::bind(address).await.map_err(|error| ServerError::Listen(address, error))
        };
        let listen = &config.listen;
        let (aws, grpc) = (bind(listen.aws).await?, bind(listen.grpc).await?);
        Ok(Self { aws, grpc, ops: bind(listen.ops).await?, budget, transport })
    }

    pub(super) fn spawn(
        self,
        tasks: &mut Supervisor<ServerError>,
        started: Started,
        config: &Config,
        stop: &Stop,
    ) {
        let Started { cluster, audit, kek, federation, metrics, store } = started;
        let (keys, services) = (Arc::new(key_uses::uses()), Arc::new(ServiceUses::default()));
        tasks.spawn("key uses", done(key_uses::note(cluster.clone(), keys.clone(), stop.clone())));
        let recorded = service_uses::note(cluster.clone(), services.clone(), stop.clone());
        tasks.spawn("service uses", done(recorded));
        let authenticator = Arc::new(Authenticator::new(cluster.clone(), keys));
        let dispatcher =
            Arc::new(Dispatcher::new(cluster.clone(), audit.clone(), services.clone(), federation));
        let cache = PolicyCache::new(config.checks.prepared_bytes_max, metrics.clone());
        let router = Router {
            guard: Arc::new(Guard::new(cluster.clone(), audit.clone(), services.clone())),
            authenticator: authenticator.clone(),
            dispatcher: dispatcher.clone(),
            checker: Arc::new(Checker::new(cache, services)),
            kek,
        };
        let grpc = router::serve(self.grpc, router, self.budget.grpc, stop.clone());
        tasks.spawn("gRPC listener", async { grpc.await.map_err(ServerError::Grpc) });

        if let Some(certificate) = self.transport.certificate.clone() {
            tasks.spawn("TLS certificate", done(certificate.watch(stop.clone())));
        }
        let limits = http_limits(config, self.budget.aws);
        let open = |listener| metrics.connections.get_or_create_owned(&Listener { listener });
        let aws =
            AwsHttp::new(cluster.core.clone(), dispatcher, audit.clone(), authenticator, limits);
        let aws = listener::serve_over(
            self.transport,
            self.aws,
            Arc::new(aws),
            limits,
            open("aws"),
            stop.clone(),
        );
        tasks.spawn("AWS listener", done(aws));

        let readiness = {
            let (cluster, store) = (cluster.clone(), store.clone());
            Box::new(move || health::conditions(&cluster, audit.as_deref(), &store))
        };
        let refresh = Box::new(move || health::refresh_gauges(&cluster, &store));
        let ops = Arc::new(Ops::new(metrics.clone(), readiness, refresh));
        let ops = listener::serve(
            self.ops,
            ops,
            http_limits(config, self.budget.ops),
            open("ops"),
            stop.clone(),
        );
        tasks.spawn("operations listener", done(ops));
    }
}

fn http_limits(config: &Config, connections_max: usize) -> Limits {
    Limits {
        connections_max,
        address_connections_max: descriptors::per_address(connections_max),
        idle_within: Duration::from_secs(config.http.idle_timeout_s),
        ..Limits::default()
    }
}
