//! Binds a node's ports and connects each listener to the services behind it.

use std::{sync::Arc, time::Duration};

use store::StoreHandle;
use tokio::{
    net::TcpListener,
    task::{JoinError, JoinHandle},
};

use super::{ServerError, background::done, probes::Probes};
use crate::{
    api::{
        aws::AwsHttp,
        console::{self, Console},
        grpc::{
            Guard, Peers,
            router::{self, Router},
        },
        http::Routes,
        listener::{self, Limits, Proxies, Transport},
    },
    audit::Audit,
    authn::{
        federation::Federation,
        sigv4::{Authenticator, day_keys},
    },
    authz::{checker::Checker, policy_cache::PolicyCache},
    cluster::{Cluster, backup, discovery::Discovery},
    config::{Config, Role},
    crypto::{pki::KeyEncryptionKey, server_certificate::ServerCertificate},
    engine::handle::Core,
    observability::metrics::{Listener, Metrics},
    runtime::{
        descriptors::{self, Budget},
        shutdown::{self, Stop, Stopper},
        supervisor::Supervisor,
    },
    service::dispatch::Dispatcher,
    usage::{
        key_uses,
        service_uses::{self, ServiceUses},
    },
};

/// The time that waiting calls get to succeed at shutdown, before the node ends their waits.
const GRACE: Duration = Duration::from_secs(3);

/// The results of start-up from which the services are built.
pub(super) struct Started {
    pub(super) cluster: Arc<Cluster>,
    pub(super) audit: Option<Arc<Audit>>,
    pub(super) kek: Option<Arc<KeyEncryptionKey>>,
    pub(super) federation: Federation,
    pub(super) discovery: Option<Arc<Discovery>>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) store: StoreHandle,
}

pub(super) struct Listeners {
    aws: TcpListener,
    grpc: TcpListener,
    budget: Budget,
    transport: Transport,
}

impl Listeners {
    pub(super) async fn bind(config: &Config) -> Result<(Self, Probes), ServerError> {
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
        let probes = Probes::start(bind(listen.ops).await?, http_limits(config, budget.ops));
        Ok((Self { aws, grpc, budget, transport }, probes))
    }

    /// Returns a second handle on the gRPC port, for use before the node runs.
    pub(super) fn share_grpc(&self) -> std::io::Result<TcpListener> {
        TcpListener::from_std(socket2::SockRef::from(&self.grpc).try_clone()?.into())
    }

    pub(super) fn spawn(
        self,
        tasks: &mut Supervisor<ServerError>,
        started: Started,
        config: &Config,
        stop: &Stop,
    ) -> Clients {
        let Started { cluster, audit, kek, federation, discovery, metrics, store } = started;
        let (keys, services) = (Arc::new(key_uses::uses()), Arc::new(ServiceUses::default()));
        tasks.spawn("key uses", done(key_uses::note(cluster.clone(), keys.clone(), stop.clone())));
        let recorded = service_uses::note(cluster.clone(), services.clone(), stop.clone());
        tasks.spawn("service uses", done(recorded));
        let authenticator = Arc::new(Authenticator::new(cluster.clone(), keys.clone()));
        if config.node.role == Role::Replica {
            let keys_max = config.signing_keys.keys_max;
            tasks.spawn(
                "day keys",
                done(day_keys::prefetch(authenticator.clone(), keys_max, stop.clone())),
            );
        }
        let dispatcher =
            Arc::new(Dispatcher::new(cluster.clone(), audit.clone(), services.clone(), federation));
        let cache = PolicyCache::new(config.checks.prepared_bytes_max, metrics.clone());
        let source = |kek| backup::Source { cluster: cluster.clone(), store: store.clone(), kek };
        let guard = Arc::new(Guard::new(cluster.clone(), audit.clone(), services.clone()));
        let router = Router {
            peer: Peers::new(guard.clone(), keys, config.signing_keys.offline_hours),
            guard,
            authenticator: authenticator.clone(),
            dispatcher: dispatcher.clone(),
            checker: Arc::new(Checker::new(cache, services)),
            tls: self.transport.certificate.clone(),
            discovery,
            backups: kek.clone().map(source),
            kek,
        };
        let grpc = router::serve(self.grpc, router, self.budget.grpc, stop.clone());
        tasks.spawn("gRPC listener", async { grpc.await.map_err(ServerError::Grpc) });

        if let Some(certificate) = self.transport.certificate.clone() {
            tasks.spawn("TLS certificate", done(certificate.watch(stop.clone())));
        }
        let limits = http_limits(config, self.budget.aws);
        let open = |listener| metrics.connections.get_or_create_owned(&Listener { listener });
        let console = console::Services {
            cluster: cluster.clone(),
            dispatcher: dispatcher.clone(),
            audit: audit.clone(),
        };
        let console = Console::new(console, limits);
        let aws =
            AwsHttp::new(cluster.core.clone(), dispatcher, audit.clone(), authenticator, limits);
        let (stopper, stop) = shutdown::pair();
        let aws = listener::serve_over(
            self.transport,
            self.aws,
            Arc::new(Routes { aws, console }),
            limits,
            open("aws"),
            stop,
        );
        Clients { stopper, task: tokio::spawn(aws) }
    }
}

/// The running AWS listener. It stops first, because its calls need replication and Raft.
pub(super) struct Clients {
    stopper: Stopper,
    task: JoinHandle<()>,
}

impl Clients {
    /// Closes the port and returns when every call in progress has its reply.
    pub(super) async fn drain(mut self, core: &Core) -> Result<(), JoinError> {
        self.stopper.stop();
        let drained = tokio::time::timeout(GRACE, &mut self.task).await;
        core.close();
        match drained {
            Ok(result) => result,
            Err(_) => self.task.await,
        }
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
