//! The new addresses of writers that have moved, until Raft has recorded them.
//!
//! **Invariants.** An address is only a hint: TLS verifies the node at every connection.

use std::collections::BTreeMap;

use tokio::sync::watch;

/// For each moved writer, its address in the membership and its new one.
type Table = BTreeMap<u32, (String, String)>;

#[derive(Clone, Default)]
pub(crate) struct Moves(watch::Sender<Table>);

impl Moves {
    /// Returns the address at which to call a node that the membership lists at `listed`.
    pub(crate) fn resolve(&self, node: u32, listed: String) -> String {
        let table = self.0.borrow();
        let moved = table.get(&node).filter(|(old, _)| *old == listed);
        moved.map_or(listed, |(_, new)| new.clone())
    }

    pub(crate) fn record(&self, node: u32, listed: &str, found: &str) {
        if self.resolve(node, listed.to_owned()) != found {
            tracing::info!(node, listed, found, "found a writer at a new address");
            self.0.send_modify(|table| drop(table.insert(node, (listed.into(), found.into()))));
        }
    }

    /// Drops the moves that the membership has caught up with.
    pub(crate) fn retain(&self, is_listed: impl Fn(u32, &str) -> bool) {
        self.0.send_if_modified(|table| {
            table.retain(|node, (old, _)| is_listed(*node, old));
            false
        });
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Table> {
        self.0.subscribe()
    }
}
