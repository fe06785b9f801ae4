//! Starts the tasks that watch for faults, catch up after a restart, tidy the audit trail, remove
//! ended grants and apply the compliance preset.

use std::sync::Arc;

use futures_util::{FutureExt as _, future::BoxFuture};

use super::{ServerError, background::until, stand_in::StandIn};
use crate::{
    audit::{Audit, retired::RetiredTrails},
    cluster::{
        Cluster,
        freshness::{self, emergency, obstacles, restart},
        membership::addresses,
        rotation,
    },
    config::Config,
    engine::watchdog,
    runtime::{shutdown::Stop, supervisor::Supervisor},
    service::{call::Guard, compliance::schedule, grants, status::signals, undelete},
};

pub(super) fn spawn(
    tasks: &mut Supervisor<ServerError>,
    cluster: &Arc<Cluster>,
    audit: Option<Arc<Audit>>,
    config: &Config,
    stop: &Stop,
) {
    // These tasks may finish early, and shutdown cancels them.
    let mut spawn = |name, task: BoxFuture<'static, ()>| {
        let mut stop = stop.clone();
        tasks.spawn(name, async move {
            tokio::select! {
                () = stop.stopped() => {}
                () = task => stop.stopped().await,
            }
            Ok(())
        });
    };
    if !cluster.local.is_newcomer {
        spawn("catch-up", restart::catch_up(cluster.clone()).map(drop).boxed());
    }
    spawn("emergency", emergency::watch(cluster.clone()).map(drop).boxed());
    spawn("freshness log", freshness::log_changes(cluster.clone()).boxed());
    spawn("addresses", addresses::watch(cluster.clone(), config.bootstrap.seeds.clone()).boxed());
    spawn("obstacles", obstacles::log(cluster.clone()).boxed());
    spawn("KEK source", signals::watch_kek(cluster.clone()).boxed());
    let guard = Arc::new(Guard::new(cluster.clone(), audit.clone(), Arc::default()));
    spawn("ended grants", grants::removal::run(guard.clone()).boxed());
    spawn("expired deletions", undelete::retention::run(guard.clone()).boxed());
    spawn("compliance preset", schedule::run(guard, config.compliance.clone()).boxed());
    let Some(audit) = audit else { return };
    spawn("earlier audit trails", RetiredTrails::new(config, &cluster.local).tidy().boxed());
    let mut fences = cluster.core.fences();
    let removal = async move {
        if fences.wait_for(Option::is_some).await.is_ok() {
            audit.note_removal().await;
        }
    };
    spawn("audit at removal", removal.boxed());
}

/// Starts the tasks that take the node out of rotation. They must run before it gets clients.
pub(super) fn watch_rotation(
    tasks: &mut Supervisor<ServerError>,
    cluster: &Arc<Cluster>,
    stand_in: StandIn,
    config: &Config,
    stop: &Stop,
) {
    rotation::resume(cluster);
    tasks.spawn("fitness", until(stop.clone(), rotation::follow_fitness(cluster.clone()).boxed()));
    tasks.spawn("lead", until(stop.clone(), rotation::shed_lead(cluster.clone()).boxed()));
    let limit_ms @ 1.. = config.health.stall_ms else { return };
    tasks.spawn("stalls", until(stop.clone(), rotation::log_stalls(cluster.clone()).boxed()));
    let (core, data_dir, mut stop) = (cluster.core.clone(), config.data_dir.clone(), stop.clone());
    let watch = watchdog::watch(core, data_dir, limit_ms, move |stall| stand_in.start(stall));
    tasks.spawn("watchdog", async move {
        tokio::select! {
            () = stop.stopped() => Ok(()),
            failed = watch => failed.map_err(ServerError::Watchdog),
        }
    });
}
