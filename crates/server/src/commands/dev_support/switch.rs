//! Carries out the orders of `writ dev` at a node.
//!
//! **Invariants.** A node listens only if `writ dev` started it. Its faults are in force before it
//! opens a stream. It keeps them in memory only.

use std::{collections::BTreeSet, io, sync::Arc};

use aws_api::{
    ApiError, Call,
    sigv4::{API_SERVICES, SignedHead},
};
use crdt::NodeId;
use identity::ValidCaller;
use node::{Node, Scope};
use rpc::{node_tls::Peers, tls::node_name};
use rustix::process::{Signal, set_parent_process_death_signal};
use store::StoreHandle;
use tokio::sync::mpsc;
use wire::{Message as _, v1};

use super::{
    orders::{
        ClusterOrder, EXCHANGE_WITHIN, NodeState, Order, REACH_WITHIN, Settings, VARIABLE, Vector,
    },
    socket::{self, Reply, reply},
};
use crate::{
    api::{
        aws::read_form,
        edge::{
            forwarded,
            request::{as_signed, signable_headers},
        },
    },
    authn::sigv4::from_secret,
    cluster::Cluster,
    engine::gate::{Faults, Gate, Need},
    runtime::{clock, shutdown::Stop},
    service::call::with_ctx,
};

/// Returns true if `writ dev run` started this process.
pub(in crate::commands) fn is_temporary() -> bool {
    let settings = std::env::var(VARIABLE).ok().and_then(|it| serde_json::from_str(&it).ok());
    settings.is_some_and(|Settings { dies_with_parent, .. }| dies_with_parent)
}

/// Binds the socket and returns the task that serves it, if `writ dev` started this process.
pub(in crate::commands) fn listen(
    cluster: Arc<Cluster>,
    store: StoreHandle,
    mut stop: Stop,
) -> Option<impl Future<Output = ()>> {
    let settings = std::env::var(VARIABLE).ok()?;
    let (gate, waits) = Gate::new(NodeId(cluster.local.node));
    let bind = || {
        let Settings { faults, dies_with_parent } = serde_json::from_str(&settings)?;
        set_parent_process_death_signal(dies_with_parent.then_some(Signal::KILL))?;
        cluster.core.gate().get_or_init(|| gate);
        apply(&cluster, &faults)?;
        socket::bind(&socket::name(&cluster.data_dir))
    };
    let listener =
        bind().inspect_err(|error| tracing::warn!(%error, "this node takes no orders")).ok()?;
    Some(async move {
        tokio::select! {
            () = stop.stopped() => {}
            () = socket::serve(&listener, |order| obey(&cluster, &store, order)) => {}
            () = announce_waits(&cluster, waits) => {}
        }
    })
}

async fn obey(cluster: &Cluster, store: &StoreHandle, order: Order) -> Reply {
    let core = &cluster.core;
    let position = |node: &Node| Vector::from(node.vector());
    match order {
        Order::Apply(faults) => reply(apply(cluster, &faults)),
        Order::Expedite(target) => {
            core.expedite(&target.into());
            Ok(Vec::new())
        }
        Order::Reach(target) => {
            reply(core.covers(&target.into(), REACH_WITHIN).await)?;
            reply(core.read(|_| ()).await.map(drop))
        }
        Order::StartTiming => {
            core.gate().get().inspect(|gate| gate.start_timing());
            Ok(Vec::new())
        }
        Order::AwaitAccount(number) => {
            reply(core.until(|node| node.accounts().0.keys().any(|id| id.number() == number)).await)
        }
        Order::AwaitStatic => reply(core.until(|node| !node.is_becoming_static()).await),
        Order::Position => reply(core.read(position).await.map(|(vector, _)| vector)),
        Order::State => {
            let state = core.read(|node| (position(node), node.control().encode())).await;
            let passed = core.gate().get().map(|gate| gate.passed().each_ref().map(Vector::from));
            reply(state.map(|((vector, control), _)| NodeState { vector, control, passed }))
        }
        Order::Log { from_lsn } => {
            let store = store.clone();
            let read = tokio::task::spawn_blocking(move || store.read_log(from_lsn, 4096, 4 << 20));
            let records = read.await.map_err(|error| error.to_string())?;
            reply(records.map(|all| Vec::from_iter(all.iter().map(|(_, bytes)| bytes.to_vec()))))
        }
        Order::Try(call) => reply(core.peek(|node| try_call(node, &call).err().map(|it| it.code))),
    }
}

fn apply(cluster: &Cluster, faults: &Faults) -> io::Result<()> {
    let (links, local) = (cluster.tls().links(), &cluster.local);
    let earlier = cluster.core.gate().get().map(|gate| gate.replace(faults.clone()));
    if earlier.is_some_and(|earlier| !earlier.cut.is_subset(&faults.cut)) {
        links.heal();
    }
    for &node in &faults.cut {
        let name = node_name(node, &local.cluster_id);
        links.cut(if node == local.node { Peers::All } else { Peers::Named(name) })?;
    }
    cluster.redial.notify_waiters();
    Ok(())
}

/// Evaluates a call against the state, and drops its writes. It leaves no record.
fn try_call(node: &Node, encoded: &[u8]) -> Result<(), ApiError> {
    let request = v1::ConsoleRequest::decode(encoded).map_err(|_| ApiError::invalid_input(""))?;
    let (parts, mut context, body) = forwarded::decode(request).map_err(|error| error.api)?;
    let head =
        SignedHead::parse_either(&as_signed(&parts, &signable_headers(&parts)), API_SERVICES)?;
    let (signed, now) = (head.with_body(&body)?, clock::wall());
    signed.scope().region.clone_into(&mut context.region);
    let valid = ValidCaller::new(node.identity(), from_secret(node, &signed, now)?.0, now);
    let valid = valid.ok_or_else(|| ApiError::invalid_client_token_id(""))?;
    let form = read_form(&parts, &body).map_err(|(_, error)| error)?;
    let call = aws_api::parse(form.service()?, &form)?;
    let run = with_ctx(valid.caller(), &context, |node, ctx| match &call {
        Call::Command(command) => identity::execute(node.identity(), ctx, command).map(drop),
        Call::Query(query) => identity::query(node.identity(), ctx, query).map(drop),
        Call::Federated(_) | Call::Instance(_) => Ok(()),
    });
    run(node).map_err(|error| aws_api::error_of(&error))
}

/// Asks `writ dev` to expedite each wait's transactions at the nodes that the wait needs.
async fn announce_waits(cluster: &Cluster, mut waits: mpsc::Receiver<Need>) {
    let directory = cluster.data_dir.parent().unwrap_or(&cluster.data_dir);
    while let Some(need) = waits.recv().await {
        let order = match need {
            Need::Delivery(scope, token) => {
                let ids = cluster.core.peek(|node| needed(node, scope)).unwrap_or_default();
                ClusterOrder::Expedite(ids, Vector::from(&token))
            }
            Need::Timing => ClusterOrder::StartTiming,
        };
        if let Err(error) = socket::ask::<()>(directory, &order, EXCHANGE_WITHIN).await {
            tracing::warn!(%error, "a wait lasts for the whole lag");
        }
    }
}

/// Returns the fewest nodes that satisfy a scope, so that too small a scope still shows.
fn needed(node: &Node, scope: Scope) -> BTreeSet<u32> {
    let writers = || node.control().writers().map(|entry| entry.node);
    let nodes: Vec<NodeId> = match scope {
        Scope::Nodes(nodes) => nodes.into_iter().collect(),
        // All nodes are in one region.
        Scope::Regions => vec![node.id()],
        Scope::Quorum => {
            let reached = writers().filter(|id| *id == node.id()).chain(node.connected_writers());
            reached.take(writers().count() / 2 + 1).collect()
        }
        Scope::All | Scope::Serving | Scope::Region(_) => {
            node.control().present().map(|entry| entry.node).collect()
        }
    };
    nodes.into_iter().map(|id| id.0).collect()
}
