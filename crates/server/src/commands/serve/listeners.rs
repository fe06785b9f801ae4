//! Binds a node's ports and connects each listener to the services behind it.

use std::{sync::Arc, time::Duration};

use futures_util::future::{FutureExt as _, OptionFuture, join};
use tokio::{
    net::TcpListener,
    task::{JoinError, JoinHandle, JoinSet},
};

use super::{
    Host, ServerError,
    background::done,
    probes::Probes,
    services::{Services, Started},
    stand_in::StandIn,
};
use crate::{
    api::{
        grpc::router,
        http::CheckRoutes,
        listener::{self, Handler, Limits, Proxies, Transport, UnixPort},
        unfit::Refusing,
    },
    authn::federation::Federation,
    authz::checks::Checks,
    config::Config,
    crypto::server_certificate::{Certificate, ServerCertificate},
    engine::handle::Core,
    observability::metrics::{Listener, Metrics},
    runtime::{
        descriptors::{self, Budget},
        shutdown::{self, Stop, Stopper},
        supervisor::Supervisor,
    },
};

/// The time that waiting calls get to succeed at shutdown, before the node ends their waits.
const GRACE: Duration = Duration::from_secs(3);
const STARTING: &str =
    "this node is starting: it reads its data directory, or waits for its cluster";

pub(super) struct Listeners {
    http: HttpPorts,
    grpc: TcpListener,
    budget: Budget,
    /// The task that answers HTTP requests until the node runs. Dropping the set cancels it.
    starting: (Stopper, JoinSet<()>),
    pub(super) host: Host,
}

struct HttpPorts {
    aws: Option<Arc<TcpListener>>,
    unix: Option<Arc<UnixPort>>,
    certificate: Option<Certificate>,
    limits: Limits,
}

impl HttpPorts {
    /// Serves the port and the socket, each with its handler.
    fn serve<A: Handler, U: Handler>(
        &self,
        (for_aws, for_unix): (Arc<A>, Arc<U>),
        config: &Config,
        metrics: &Metrics,
        stop: Stop,
    ) -> impl Future<Output = ()> + use<A, U> {
        let open = |listener| metrics.connections.get_or_create_owned(&Listener { listener });
        let (over, limits) =
            (|certificate| Transport { certificate, proxies: Proxies::of(config) }, self.limits);
        let unix = self.unix.clone().map(|port| {
            let limits = Limits { address_connections_max: limits.connections_max, ..limits };
            listener::serve_port(over(None), port, for_unix, limits, open("unix"), stop.clone())
        });
        let aws = self.aws.clone().map(|port| {
            let transport = over(self.certificate.clone());
            listener::serve_port(transport, port, for_aws, limits, open("aws"), stop)
        });
        join(OptionFuture::from(aws), OptionFuture::from(unix)).map(drop)
    }
}

impl Listeners {
    pub(super) async fn bind(config: &Config, host: Host) -> Result<(Self, Probes), ServerError> {
        let (limit, has_http, has_ops) = match host {
            Host::Process | Host::Copy => (descriptors::raise_limit(), true, true),
            Host::Application { has_ops, .. } => (descriptors::share_of_limit(), false, has_ops),
        };
        let budget = Budget::of(limit).ok_or(ServerError::Descriptors(limit))?;
        tracing::info!(open_files = limit, caps = ?budget, "set the connection caps");
        let certificate = certificate(config)?;
        let bind = async |address| {
            listener::bind_tcp(address).await.map_err(|error| ServerError::Listen(address, error))
        };
        let listen = &config.listen;
        let aws = if has_http { Some(bind(listen.aws).await?) } else { None };
        let grpc = bind(listen.grpc).await?;
        let ops = if has_ops { Some(bind(listen.ops).await?) } else { None };
        let unix = listen.unix.as_ref().map(|path| {
            UnixPort::bind(path).map_err(|error| ServerError::ListenUnix(path.clone(), error))
        });
        let unix = unix.transpose()?;
        let probes = Probes::start(ops, http_limits(config, budget.ops), host);
        // The port and the socket share the HTTP listener's descriptors.
        let limits = http_limits(config, budget.aws / (1 + usize::from(unix.is_some())));
        let http =
            HttpPorts { aws: aws.map(Arc::new), unix: unix.map(Arc::new), certificate, limits };
        let ((stopper, stop), mut task) = (shutdown::pair(), JoinSet::new());
        let starting = Arc::new(Refusing(STARTING.to_owned()));
        task.spawn(http.serve((starting.clone(), starting), config, &probes.metrics, stop));
        Ok((Self { http, grpc, budget, starting: (stopper, task), host }, probes))
    }

    /// Closes each gRPC connection until `opening` ends. A client sees that as `UNAVAILABLE`.
    pub(super) async fn refuse_grpc_during<T>(&self, opening: impl Future<Output = T>) -> T {
        let mut opening = std::pin::pin!(opening);
        loop {
            tokio::select! {
                biased;
                opened = &mut opening => return opened,
                Ok(_connection) = self.grpc.accept() => {}
            }
        }
    }

    /// Returns a second handle on the gRPC port, for use before the node runs.
    pub(super) fn share_grpc(&self) -> std::io::Result<TcpListener> {
        TcpListener::from_std(socket2::SockRef::from(&self.grpc).try_clone()?.into())
    }

    pub(super) fn grpc_address(&self) -> Option<std::net::SocketAddr> {
        self.grpc.local_addr().ok()
    }

    pub(super) fn stand_in(&self, probes: &Probes, core: Core) -> StandIn {
        StandIn {
            aws: self.http.aws.as_ref().map(Arc::downgrade).unwrap_or_default(),
            certificate: self.http.certificate.clone(),
            ops: probes.port.clone(),
            metrics: probes.metrics.clone(),
            core,
        }
    }

    pub(super) fn spawn(
        self,
        tasks: &mut Supervisor<ServerError>,
        started: Started,
        federation: Federation,
        config: &Config,
        stop: &Stop,
    ) -> Clients {
        let limits = self.http.limits;
        let files = match &self.http.certificate {
            Some(Certificate::Files(files)) => Some(files.clone()),
            Some(Certificate::Node(tls)) => {
                tls.get_or_init(|| started.cluster.tls().clone());
                None
            }
            None => None,
        };
        let services =
            Services::start(tasks, started, federation, (config, self.host), limits, stop);
        let (console, resources) = services.console(config, limits, files.clone());
        let router = services.grpc(config, resources.clone());
        let grpc = router::serve(self.grpc, router, self.budget.grpc, stop.clone());
        tasks.spawn("gRPC listener", async { grpc.await.map_err(ServerError::Grpc) });

        if let Some(files) = files {
            tasks.spawn("TLS certificate", done(files.watch(stop.clone())));
        }
        let routes = Arc::new(services.http(console, resources));
        let handlers = (routes.clone(), Arc::new(CheckRoutes(routes)));
        let ((stopper, stop), (started, starting)) = (shutdown::pair(), self.starting);
        started.stop();
        let served = self.http.serve(handlers, config, &services.started.metrics, stop);
        let task = tokio::spawn(join(served, starting.join_all()).map(drop));
        Clients { checks: services.checks.clone(), stopper, task }
    }
}

/// The running HTTP listeners. They stop first, because their calls need replication and Raft.
pub(super) struct Clients {
    pub(super) checks: Arc<Checks>,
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

/// Returns the AWS listener's certificate, or `None` for plain HTTP.
fn certificate(config: &Config) -> Result<Option<Certificate>, ServerError> {
    if let (Some(cert), Some(key)) = (&config.tls.cert, &config.tls.key) {
        return Ok(Some(Certificate::Files(Arc::new(ServerCertificate::open(cert, key)?))));
    }
    let address = config.listen.aws;
    if config.serves_tls() {
        tracing::info!(%address, "serving TLS with a certificate from the cluster's CA");
        return Ok(Some(Certificate::Node(Arc::default())));
    }
    if config.exposes_plaintext() {
        tracing::warn!(%address, "`tls.allow_plaintext` is set: secrets travel over plain HTTP");
    }
    Ok(None)
}

fn http_limits(config: &Config, connections_max: usize) -> Limits {
    Limits {
        connections_max,
        address_connections_max: descriptors::per_address(connections_max),
        idle_within: Duration::from_secs(config.http.idle_timeout_s),
        ..Limits::default()
    }
}
