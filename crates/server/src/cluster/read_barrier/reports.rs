//! Passes the barrier of a forwarded strict call without a round trip from the sequencer.
//!
//! The forwarding writer draws a *ticket* for the call, and announces it to the other writers. Each
//! of them reports its version vector to the sequencer, while the call is on its way there.
//!
//! **Invariants.** A writer draws a ticket after the client's call has arrived. So a report for
//! that ticket, or for a later one of the same process, covers every write from before the call.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
};

use crdt::NodeId;
use tokio::sync::watch;
use wire::v1::{LatestReply, Ticket};

use crate::runtime::random;

/// For a ticket's writer and a reporting writer: the newest ticket, and the report for it.
type Newest = BTreeMap<(u32, NodeId), (Ticket, LatestReply)>;

pub(crate) struct Reports {
    process: u64,
    drawn: AtomicU64,
    newest: watch::Sender<Newest>,
}

impl Default for Reports {
    fn default() -> Self {
        let process = u64::from_le_bytes(random::bytes());
        Self { process, drawn: AtomicU64::new(0), newest: watch::Sender::default() }
    }
}

impl Reports {
    pub(crate) fn draw(&self, node: u32) -> Ticket {
        Ticket { node, process: self.process, number: self.drawn.fetch_add(1, Ordering::SeqCst) }
    }

    /// Keeps a writer's report, unless that writer has made one for a later ticket.
    pub(crate) fn add(&self, writer: NodeId, ticket: Ticket, latest: LatestReply) {
        self.newest.send_modify(|newest| {
            let key = (ticket.node, writer);
            if !newest.get(&key).is_some_and(|(known, _)| covers(known, &ticket)) {
                newest.insert(key, (ticket, latest));
            }
        });
    }

    /// Waits until each of these writers has reported for the ticket.
    pub(super) async fn of(&self, writers: &[NodeId], ticket: &Ticket) -> Vec<LatestReply> {
        let mut newest = self.newest.subscribe();
        loop {
            let all: Option<Vec<_>> = {
                let newest = newest.borrow_and_update();
                let of = |writer: &NodeId| {
                    let (known, latest) = newest.get(&(ticket.node, *writer))?;
                    covers(known, ticket).then(|| latest.clone())
                };
                writers.iter().map(of).collect()
            };
            if let Some(all) = all {
                return all;
            }
            // `self` holds the sender, so this cannot fail.
            let _ = newest.changed().await;
        }
    }
}

fn covers(known: &Ticket, wanted: &Ticket) -> bool {
    known.process == wanted.process && known.number >= wanted.number
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn only_a_report_from_after_the_call_counts() {
        let (reports, restarted) = (Reports::default(), Reports::default());
        let [first, second, third] = [(); 3].map(|()| reports.draw(2));
        let add = |writer, ticket, epoch| {
            reports.add(NodeId(writer), ticket, LatestReply { durable: None, epoch });
        };
        let epochs = |ticket| {
            let all = reports.of(&[NodeId(2), NodeId(3)], &ticket).now_or_never();
            all.map(|all| Vec::from_iter(all.iter().map(|it| it.epoch)))
        };
        add(2, second, 20);
        add(3, first, 30);
        assert_eq!((epochs(first), epochs(second)), (Some(vec![20, 30]), None));
        add(3, third, 32);
        add(3, second, 31);
        assert_eq!((epochs(second), epochs(third)), (Some(vec![20, 32]), None));
        assert_eq!(epochs(restarted.draw(2)), None);
        assert_eq!(epochs(Ticket { node: 3, ..first }), None);
    }
}
