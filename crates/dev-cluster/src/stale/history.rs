//! All transactions of a temporary cluster, from which any node's past state can be rebuilt.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use crdt::{NodeId, VersionVector, covers, dominates};
use identity::Identity;
use server::{
    commands::dev_support::{Failure, orders::Order},
    config::Role,
};
use tokio::sync::Mutex;
use wire::transaction::{self, Transaction};

use crate::nodes::Nodes;

/// Reads the writers' logs through their sockets, which a cut does not close.
pub(super) struct Collector {
    nodes: Arc<Nodes>,
    state: Mutex<Collected>,
}

#[derive(Default)]
struct Collected {
    /// The start of the last reading.
    at: Option<Instant>,
    /// The number of records read, by node.
    counts: BTreeMap<u32, u64>,
    records: Vec<Vec<u8>>,
}

impl Collector {
    pub(super) fn new(nodes: Arc<Nodes>) -> Self {
        Self { nodes, state: Mutex::default() }
    }

    /// Reads at least the records that were durable at `moment`.
    pub(super) async fn collect(&self, moment: Instant) {
        let Collected { at, counts, records } = &mut *self.state.lock().await;
        if *at > Some(moment) {
            return;
        }
        *at = Some(Instant::now());
        for place in self.nodes.select(|_, place| place.role == Role::Writer) {
            let count = counts.entry(place.number).or_default();
            loop {
                let order = Order::Log { from_lsn: *count + 1 };
                let Ok(Some(page)) = self.nodes.ask::<Vec<_>>(&place, &order).await else { break };
                if page.is_empty() {
                    break;
                }
                *count += page.len() as u64;
                records.extend(page);
            }
        }
    }
}

pub(super) struct Entry {
    pub(super) transaction: Transaction,
    pub(super) request_id: String,
}

/// Each origin's transactions, from its first one.
#[derive(Default)]
pub(super) struct History(BTreeMap<NodeId, Vec<Arc<Entry>>>);

impl History {
    pub(super) async fn update(&mut self, collector: &Collector, moment: Instant) {
        collector.collect(moment).await;
        for bytes in std::mem::take(&mut collector.state.lock().await.records) {
            // A log also has notes of snapshots and repairs.
            let Ok((dot, _)) = transaction::start(&bytes) else { continue };
            let known = self.0.entry(dot.actor).or_default();
            if dot.counter == known.len() as u64 + 1
                && let Ok(transaction) = transaction::decode(&bytes)
            {
                let request_id = transaction::request_id(&bytes).unwrap_or_default();
                known.push(Arc::new(Entry { transaction, request_id }));
            }
        }
    }

    /// Returns the transactions that `vector` does not cover, causes first.
    pub(super) fn after(&self, vector: &VersionVector) -> Vec<Arc<Entry>> {
        let mut all = Vec::new();
        for (origin, entries) in &self.0 {
            all.extend(entries.iter().skip(vector.get(origin) as usize).cloned());
        }
        // A transaction depends on more transactions than any of its causes.
        all.sort_by_cached_key(|entry| entry.transaction.deps.dots.values().sum::<u64>());
        all
    }

    /// Returns the state that has exactly the transactions of `vector`. It starts from `earlier`,
    /// unless that state is ahead.
    pub(super) fn state(
        &self,
        earlier: Identity,
        vector: &VersionVector,
    ) -> Result<Identity, Failure> {
        let is_usable = |identity: &Identity| dominates(vector, identity.state().vector());
        let mut identity = Some(earlier).filter(is_usable).unwrap_or_default();
        for entry in self.after(identity.state().vector()) {
            if covers(vector, &entry.transaction.dot) {
                identity.apply(&entry.transaction)?;
            }
        }
        if !dominates(identity.state().vector(), vector) {
            return Err("a writer's log could not be read".into());
        }
        Ok(identity)
    }
}
