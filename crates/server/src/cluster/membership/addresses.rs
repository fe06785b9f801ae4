//! Finds out which node answers at the addresses of the seeds and of unconnected writers.
//!
//! **Invariants.** A replica with streams to all writers asks no address, so a fleet costs nothing.
//! A seed counts for the writer that answers there, whatever address that writer advertises.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use crdt::NodeId;
use futures_util::future::join_all;
use node::Node;
use rpc::{client::ServerName, node_tls::Presented};
use tokio::time::timeout;

use crate::{
    cluster::{
        Cluster,
        discovery::NO_CLUSTER,
        sightings::{Sighting, Source},
    },
    config::Role,
};

/// An empty node at a writer's address listens for longer than this before it founds a cluster.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// The interval at which a writer asks its seeds while the writers do not change. A seed gets the
/// same time to answer again, for example after a change in DNS.
const ASK_SEEDS_EVERY: Duration = Duration::from_secs(60);

/// The node at each address; `None` if there was no answer.
type Answers = BTreeMap<String, Option<Presented>>;

/// An active writer, as this node sees it.
#[derive(Clone, PartialEq)]
struct Writer {
    node: u32,
    address: String,
    is_up: bool,
}

pub(crate) async fn watch(cluster: Arc<Cluster>, seeds: Vec<String>) {
    let seeds: BTreeSet<String> = seeds.iter().map(|seed| seed.trim().to_lowercase()).collect();
    let is_writer = cluster.local.role == Role::Writer;
    let (mut at_seeds, mut asked_at) = (Answers::new(), Instant::now());
    let (mut known, mut changed_at) = (Vec::new(), Instant::now());
    loop {
        let lacks_a_writer = |node: &Node| writers(node).iter().any(|writer| !writer.is_up);
        cluster.core.rest_unless(LOOK_EVERY, lacks_a_writer).await;
        let Ok(writers) = cluster.core.peek(writers) else { continue };
        if writers != known {
            (known, changed_at) = (writers.clone(), Instant::now());
        }
        let is_due = changed_at > asked_at
            || asked_at.elapsed() >= ASK_SEEDS_EVERY
            || writers.iter().any(|writer| !writer.is_up);
        // The writers that a replica knows may all have been replaced.
        let needs_seeds = is_writer || writers.iter().all(|writer| !writer.is_up);
        let mut answers = ask_writers(&cluster, &writers).await;
        if !needs_seeds {
            at_seeds.clear();
        } else if is_due {
            let others = seeds.iter().filter(|seed| writers.iter().all(|it| it.address != **seed));
            let others = others.map(|seed| (seed.clone(), ServerName::AnyNode));
            (at_seeds, asked_at) = (ask(&cluster, others.collect()).await, Instant::now());
        }
        answers.extend(at_seeds.clone());
        let found = answers.iter().filter_map(|(at, it)| judge(&cluster, at, it.as_ref()?));
        cluster.sightings.set(Source::Address, found.collect(), cluster.core.metrics());
        if is_writer && !seeds.is_empty() {
            let is_settled = changed_at + ASK_SEEDS_EVERY <= asked_at;
            let found = unlisted(&writers, &seeds, &at_seeds, is_settled).into_iter().collect();
            cluster.sightings.set(Source::Seeds, found, cluster.core.metrics());
        }
    }
}

/// Returns the address of a node from before a restore, if that node still answers there.
pub(crate) async fn of_running_old_node(cluster: &Cluster, node: NodeId) -> Option<String> {
    let entry = cluster.rules().0.node(node).filter(|entry| entry.predates_restore())?.clone();
    let answers = ask(cluster, vec![(entry.grpc_address, ServerName::AnyNode)]).await;
    let is_it = |it: &Presented| it.node == node.0 && it.cluster_id == cluster.local.cluster_id;
    answers.into_iter().find_map(|(address, it)| it.filter(is_it).map(|_| address))
}

fn writers(node: &Node) -> Vec<Writer> {
    let writers = node.control().writers().map(|entry| Writer {
        node: entry.node.0,
        address: entry.grpc_address.to_lowercase(),
        is_up: entry.node == node.id() || node.is_connected(entry.node),
    });
    writers.collect()
}

/// Asks for each unconnected writer by name, which tells an empty node there of this cluster.
async fn ask_writers(cluster: &Cluster, writers: &[Writer]) -> Answers {
    let targets = writers.iter().filter(|writer| !writer.is_up).map(|writer| {
        let target = cluster.target(NodeId(writer.node), writer.address.clone());
        (target.address, target.name)
    });
    ask(cluster, targets.collect()).await
}

async fn ask(cluster: &Cluster, targets: Vec<(String, ServerName)>) -> Answers {
    let mut asked = Vec::new();
    for (address, name) in targets {
        asked.push(async move {
            let presented = cluster.tls().presented_at(&address, &name);
            let presented = timeout(cluster.control.call_timeout(), presented).await;
            (address, presented.ok().flatten())
        });
    }
    join_all(asked).await.into_iter().collect()
}

/// Returns `None` for a node of this cluster.
fn judge(cluster: &Cluster, address: &str, presented: &Presented) -> Option<Sighting> {
    let Presented { node, cluster_id, has_other_ca, .. } = presented;
    let (is_related, is_empty) =
        (*cluster_id == cluster.local.cluster_id, cluster_id == NO_CLUSTER);
    let (other, remedy) = if is_related && !has_other_ca {
        return None;
    } else if is_empty {
        ("an empty node".to_owned(), "if it does not join, read its log and check its seeds")
    } else if is_related && NodeId(*node) >= cluster.rules().0.next_node() {
        (
            format!("node {node} of a restored copy of this cluster"),
            "if the copy replaces this cluster, stop this node, move its data directory aside, and \
             start it with an empty one",
        )
    } else if is_related {
        (
            format!("node {node} of a cluster with this id and another CA, as before a restore"),
            "stop the outdated node, move its data directory aside, and start it with an empty one",
        )
    } else {
        (
            format!("node {node} of another cluster, {}", cluster_id.escape_debug()),
            "keep clients away from the wrong cluster, and start its nodes with empty data \
             directories and with seeds that name all writers",
        )
    };
    Some(Sighting {
        place: address.to_owned(),
        text: format!("the address {address} answers for {other}"),
        remedy,
        is_other_cluster: !is_empty,
        is_warning: is_empty,
    })
}

/// Reports the writers to which no seed leads. A silent seed may stand for any one of them, unless
/// they have all been up for a while (`is_settled`).
fn unlisted(
    writers: &[Writer],
    seeds: &BTreeSet<String>,
    answers: &Answers,
    is_settled: bool,
) -> Option<Sighting> {
    let members = || answers.values().flatten().filter(|it| !it.has_other_ca);
    let is_listed =
        |it: &&Writer| seeds.contains(&it.address) || members().any(|seed| seed.node == it.node);
    let lacking: Vec<_> = writers.iter().filter(|writer| !is_listed(writer)).collect();
    let silent = answers.len() - members().count();
    let are_up = is_settled && !lacking.is_empty() && lacking.iter().all(|writer| writer.is_up);
    let names: Vec<_> = lacking.iter().map(|it| format!("{} at {}", it.node, it.address)).collect();
    (lacking.len() > silent || are_up).then(|| Sighting {
        place: String::new(),
        text: format!("`bootstrap.seeds` lacks writer {}", names.join(", ")),
        remedy: "list every writer in the seeds of every node, or a node that loses its disk may \
                 not find the cluster",
        is_other_cluster: false,
        is_warning: true,
    })
}
