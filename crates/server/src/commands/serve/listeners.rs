//! Binds a node's ports and connects each listener to the services behind it.

use std::{sync::Arc, time::Duration};

use tokio::{
    net::TcpListener,
    task::{JoinError, JoinHandle},
};

use super::{
    ServerError,
    background::done,
    probes::Probes,
    services::{Services, Started},
};
use crate::{
    api::{
        grpc::router,
        listener::{self, Limits, Proxies, Transport},
    },
    authn::federation::Federation,
    config::Config,
    crypto::server_certificate::ServerCertificate,
    engine::handle::Core,
    observability::metrics::Listener,
    runtime::{
        descriptors::{self, Budget},
        shutdown::{self, Stop, Stopper},
        supervisor::Supervisor,
    },
};

/// The time that waiting calls get to succeed at shutdown, before the node ends their waits.
const GRACE: Duration = Duration::from_secs(3);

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
        let proxies = Proxies::of(config);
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
        federation: Federation,
        config: &Config,
        stop: &Stop,
    ) -> Clients {
        let limits = http_limits(config, self.budget.aws);
        let services = Services::start(tasks, started, federation, config, limits, stop);
        let console = services.console(config, limits);
        let router = services.grpc(config, console.clone(), self.transport.certificate.clone());
        let grpc = router::serve(self.grpc, router, self.budget.grpc, stop.clone());
        tasks.spawn("gRPC listener", async { grpc.await.map_err(ServerError::Grpc) });

        if let Some(certificate) = self.transport.certificate.clone() {
            tasks.spawn("TLS certificate", done(certificate.watch(stop.clone())));
        }
        let connections = &services.started.metrics.connections;
        let open = connections.get_or_create_owned(&Listener { listener: "aws" });
        let routes = Arc::new(services.http(limits, console));
        let (stopper, stop) = shutdown::pair();
        let aws = listener::serve_over(self.transport, self.aws, routes, limits, open, stop);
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
        // Consumers of changes never finish by themselves, so they get no grace period.
        core.feed().consumers.close();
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
