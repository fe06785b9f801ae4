//! The operations listener, which runs from before start-up until after shutdown, and the
//! notifications for systemd.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use sd_notify::NotifyState;
use store::StoreHandle;
use tokio::{
    net::TcpListener,
    sync::watch,
    task::{JoinError, JoinHandle},
};

use super::Host;
use crate::{
    api::{
        listener::{self, Limits, Transport},
        ops::{Condition, Ops, health},
    },
    audit::Audit,
    cluster::Cluster,
    engine::vitals::Part,
    observability::metrics::{Listener, Metrics},
    runtime::shutdown::{self, Stopper},
    service::status::signals,
};

const EXTEND_EVERY: Duration = Duration::from_secs(10);
const EXTEND_BY_US: u32 = 60_000_000;

/// The phase of the process, as `/readyz` reports it.
#[derive(Clone)]
pub(super) enum Phase {
    Starting,
    Running { cluster: Arc<Cluster>, audit: Option<Arc<Audit>>, store: StoreHandle },
    Stopping,
}

pub(super) struct Probes {
    pub(super) metrics: Arc<Metrics>,
    pub(super) port: Weak<TcpListener>,
    phase: watch::Sender<Phase>,
    stopper: Stopper,
    task: JoinHandle<()>,
    host: Host,
}

impl Probes {
    pub(super) fn start(listener: Option<TcpListener>, limits: Limits, host: Host) -> Self {
        let metrics = Arc::new(Metrics::default());
        let (phase, probed) = watch::channel(Phase::Starting);
        let (scraped, mut starting) = (probed.clone(), probed.clone());
        let readiness = Box::new(move || conditions(&probed.borrow()));
        let refresh = Box::new(move || {
            let Phase::Running { cluster, store, .. } = &*scraped.borrow() else { return };
            // The store's lock waits for a hung disk, and the node's lock for a stalled task.
            match cluster.core.vitals().rotation().stall.map(|stall| stall.part) {
                None => {
                    health::refresh_gauges(cluster, store);
                    signals::refresh_gauges(cluster);
                }
                Some(Part::Disk | Part::Audit) => cluster.core.refresh_gauges(),
                Some(Part::Task) => {}
            }
        });
        let ops = Arc::new(Ops::new(metrics.clone(), readiness, refresh));
        let open = metrics.connections.get_or_create_owned(&Listener { listener: "ops" });
        let (stopper, stop) = shutdown::pair();
        let listener = listener.map(Arc::new);
        let port = listener.as_ref().map(Arc::downgrade).unwrap_or_default();
        let task = tokio::spawn(async move {
            let Some(listener) = listener else { return };
            let served =
                listener::serve_port(Transport::default(), listener, ops, limits, open, stop);
            let mut served = std::pin::pin!(served);
            // A long replay, or a wait for the seeds, must not run into systemd's start timeout.
            while matches!(*starting.borrow_and_update(), Phase::Starting) {
                notify(host, NotifyState::ExtendTimeoutUsec(EXTEND_BY_US));
                if tokio::time::timeout(EXTEND_EVERY, &mut served).await.is_ok() {
                    return;
                }
            }
            served.await;
        });
        Self { metrics, port, phase, stopper, task, host }
    }

    pub(super) fn enter(&self, phase: Phase) {
        let state = match phase {
            Phase::Starting => NotifyState::Status("starting"),
            Phase::Running { .. } => NotifyState::Ready,
            Phase::Stopping => NotifyState::Stopping,
        };
        self.phase.send_replace(phase);
        notify(self.host, state);
    }

    pub(super) async fn stop(self) -> Result<(), JoinError> {
        self.stopper.stop();
        self.task.await
    }
}

/// Does nothing unless systemd started the process for this node.
fn notify(host: Host, state: NotifyState<'_>) {
    if host == Host::Process
        && let Err(error) = sd_notify::notify(&[state])
    {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

fn conditions(phase: &Phase) -> Vec<Condition> {
    let not_ready = |why: &str| vec![Condition { name: "process", missing: Some(why.to_owned()) }];
    match phase {
        Phase::Starting => not_ready("starting"),
        Phase::Running { cluster, audit, store } => {
            health::conditions(cluster, audit.as_deref(), store)
        }
        Phase::Stopping => not_ready("stopping"),
    }
}
