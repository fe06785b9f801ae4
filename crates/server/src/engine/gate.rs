//! Delays the transactions that arrive at a node of `writ dev`. Heartbeats and Raft pass.
//!
//! **Invariants.** The lag counts from a transaction's own time, so a relay or a new stream adds
//! none. A wait ends the lag of its transactions, but never a hold. The sender's window bounds the
//! delayed bytes, because a delayed transaction is not acknowledged. An endless lag becomes a timed
//! one once a client may be polling unseen.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use crdt::{Dot, NodeId, VersionVector, advance, covers, dominates};
use node::Scope;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, watch};
use wire::v1::{self, frame::Frame};

use crate::runtime::clock;

const WAITS_MAX: usize = 4096;

/// The simulated faults of a cluster's replication.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Faults {
    /// The delay of each transaction.
    pub lag_ms: u64,
    /// If true, the lag of a transaction runs out only after `Gate::start_timing`.
    pub is_endless: bool,
    /// If true, no transaction or snapshot passes, despite any wait.
    pub is_held: bool,
    /// The ids of the nodes that are cut off.
    pub cut: BTreeSet<u32>,
}

#[derive(Default)]
struct Rule {
    faults: Faults,
    /// The transactions whose lag has ended early.
    expedited: VersionVector,
    /// The transactions up to this time have a timed lag, even if the lag is endless.
    timed_until_ms: u64,
}

/// A wait's need of other nodes.
pub(crate) enum Need {
    /// The nodes of the scope must get these transactions.
    Delivery(Scope, VersionVector),
    /// Every node must get every transaction so far, sooner or later.
    Timing,
}

/// The rule that all of a node's streams follow.
pub(crate) struct Gate {
    me: NodeId,
    rule: watch::Sender<Rule>,
    waits: mpsc::Sender<Need>,
    /// The transactions whose lag has run out.
    ran_out: Arc<Mutex<VersionVector>>,
}

impl Gate {
    /// Returns an open gate, and the waits for which other nodes must expedite transactions.
    pub(crate) fn new(me: NodeId) -> (Self, mpsc::Receiver<Need>) {
        let (waits, receiver) = mpsc::channel(WAITS_MAX);
        (Self { me, rule: watch::Sender::default(), waits, ran_out: Arc::default() }, receiver)
    }

    /// Replaces the faults, and returns the earlier ones.
    pub(crate) fn replace(&self, mut faults: Faults) -> Faults {
        self.rule.send_modify(|rule| std::mem::swap(&mut rule.faults, &mut faults));
        faults
    }

    pub(super) fn expedite(&self, target: &VersionVector) {
        self.rule.send_if_modified(|rule| {
            let is_news = !dominates(&rule.expedited, target);
            target.clone().into_iter().for_each(|dot| advance(&mut rule.expedited, dot));
            is_news
        });
    }

    pub(super) fn note_wait(&self, need: Need) {
        if self.rule.borrow().faults.lag_ms > 0 {
            // If the queue is full, this wait lasts for the lag.
            let _full = self.waits.try_send(need);
        }
    }

    /// Lets the lag of the transactions so far run out, for a client that may be polling.
    pub(crate) fn start_timing(&self) {
        self.rule.send_if_modified(|rule| {
            rule.timed_until_ms = clock::wall().ms();
            rule.faults.is_endless
        });
    }

    /// Returns the transactions for which a client has waited, and those whose lag has run out.
    pub(crate) fn passed(&self) -> [VersionVector; 2] {
        let ran_out = self.ran_out.lock().unwrap_or_else(PoisonError::into_inner).clone();
        [self.rule.borrow().expedited.clone(), ran_out]
    }

    /// Returns the queue for one stream from `peer`.
    pub(crate) fn queue(&self, peer: NodeId) -> Queue {
        let (transactions, snapshot) = Default::default();
        let (rule, ran_out) = (self.rule.subscribe(), self.ran_out.clone());
        Queue { ends: [self.me, peer], rule, ran_out, transactions, snapshot }
    }
}

/// The delayed data of one stream.
pub(crate) struct Queue {
    ends: [NodeId; 2],
    rule: watch::Receiver<Rule>,
    ran_out: Arc<Mutex<VersionVector>>,
    /// By time in milliseconds, origin and sequence number. A resent transaction replaces itself.
    transactions: BTreeMap<(u64, NodeId, u64), v1::Batch>,
    /// A snapshot only replaces transactions that the log has trimmed, so it has no lag.
    snapshot: VecDeque<v1::Frame>,
}

impl Queue {
    /// Takes a frame, and returns the part that passes at once.
    pub(crate) fn admit(&mut self, mut frame: v1::Frame) -> Option<v1::Frame> {
        let is_idle = self.transactions.is_empty() && self.snapshot.is_empty();
        if is_idle && self.lag_ms() == Some(0) {
            return Some(frame);
        }
        if matches!(frame.frame, Some(Frame::Offer(_) | Frame::Piece(_))) {
            self.snapshot.push_back(frame);
            return None;
        }
        let Some(Frame::Batch(batch)) = &mut frame.frame else { return Some(frame) };
        for bytes in std::mem::take(&mut batch.transactions) {
            match wire::transaction::start(&bytes) {
                Ok((dot, hlc)) => {
                    let one = v1::Batch { transactions: vec![bytes] };
                    self.transactions.insert((hlc.ms(), dot.actor, dot.counter), one);
                }
                // The node refuses it.
                Err(_) => batch.transactions.push(bytes),
            }
        }
        (!batch.transactions.is_empty()).then_some(frame)
    }

    /// Waits for the next frame that is due. Cancelling the wait loses nothing.
    pub(crate) async fn next(&mut self) -> v1::Frame {
        loop {
            self.rule.mark_unchanged();
            let now_ms = clock::wall().ms();
            if let Some(frame) = self.take_due(now_ms) {
                return frame;
            }
            let first = self.transactions.keys().next().and_then(|key| self.due_ms(key.0));
            let pause = first.map(|due_ms| due_ms.saturating_sub(now_ms));
            tokio::select! {
                Ok(()) = self.rule.changed() => {}
                () = tokio::time::sleep(pause.map_or(Duration::MAX, Duration::from_millis)) => {}
            }
        }
    }

    fn take_due(&mut self, now_ms: u64) -> Option<v1::Frame> {
        self.lag_ms()?;
        let is_expedited = |dot| covers(&self.rule.borrow().expedited, &dot);
        let due = self.transactions.keys().copied().find(|&(made_ms, origin, seq)| {
            self.due_ms(made_ms).is_some_and(|due_ms| due_ms <= now_ms)
                || is_expedited(Dot::new(origin, seq))
        });
        if let Some(dot) = due.map(|(_, origin, seq)| Dot::new(origin, seq))
            && !is_expedited(dot)
        {
            advance(&mut self.ran_out.lock().unwrap_or_else(PoisonError::into_inner), dot);
        }
        match due.and_then(|key| self.transactions.remove(&key)) {
            Some(batch) => Some(v1::Frame { frame: Some(Frame::Batch(batch)) }),
            None => self.snapshot.pop_front(),
        }
    }

    /// Returns the end of a transaction's lag, if it has one.
    fn due_ms(&self, made_ms: u64) -> Option<u64> {
        let (lag_ms, rule) = (self.lag_ms()?, self.rule.borrow());
        (!rule.faults.is_endless || made_ms <= rule.timed_until_ms).then_some(made_ms + lag_ms)
    }

    /// Returns `None` while nothing may pass. A paused peer has not closed a cut link yet.
    fn lag_ms(&self) -> Option<u64> {
        let Faults { lag_ms, is_held, cut, .. } = &self.rule.borrow().faults;
        (!is_held && !self.ends.iter().any(|node| cut.contains(&node.0))).then_some(*lag_ms)
    }
}

#[cfg(test)]
mod tests {
    use wire::Message as _;

    use super::*;

    #[test]
    fn a_resent_transaction_passes_once_after_its_lag() {
        let (_gate, mut queue) = gate(Faults { lag_ms: 50, ..Faults::default() });
        assert_eq!([queue.admit(batch(1)), queue.admit(batch(1))], [None, None]);
        assert_eq!([149, 150, 150].map(|ms| queue.take_due(ms)), [None, Some(batch(1)), None]);
    }

    #[test]
    fn a_wait_ends_only_the_lag_of_its_own_transactions() {
        let (gate, mut queue) = gate(Faults { lag_ms: 50, ..Faults::default() });
        assert_eq!([queue.admit(batch(1)), queue.admit(batch(2))], [None, None]);
        gate.expedite(&Dot::new(NodeId(2), 1).into());
        assert_eq!([100, 100].map(|ms| queue.take_due(ms)), [Some(batch(1)), None]);
    }

    #[test]
    fn an_endless_lag_runs_out_only_once_it_is_timed() {
        let (gate, mut queue) = gate(Faults { lag_ms: 50, is_endless: true, ..Faults::default() });
        assert_eq!([queue.admit(batch(1)), queue.take_due(u64::MAX)], [None, None]);
        gate.start_timing();
        assert_eq!([149, 150].map(|ms| queue.take_due(ms)), [None, Some(batch(1))]);
        assert_eq!(gate.passed()[1], Dot::new(NodeId(2), 1).into());
    }

    #[test]
    fn a_hold_stops_waits_and_snapshots_but_no_heartbeat() {
        let (gate, mut queue) = gate(Faults { is_held: true, ..Faults::default() });
        let offer = v1::Frame { frame: Some(Frame::Offer(v1::Snapshot::default())) };
        let beat = v1::Frame { frame: Some(Frame::Heartbeat(v1::Heartbeat::default())) };
        let passed = [batch(1), offer.clone(), beat.clone()].map(|frame| queue.admit(frame));
        assert_eq!(passed, [None, None, Some(beat)]);
        gate.expedite(&Dot::new(NodeId(2), 1).into());
        assert_eq!(queue.take_due(999), None);
        gate.replace(Faults::default());
        assert_eq!([999, 999].map(|ms| queue.take_due(ms)), [Some(batch(1)), Some(offer)]);
    }

    fn gate(faults: Faults) -> (Gate, Queue) {
        let (gate, _) = Gate::new(NodeId(1));
        gate.replace(faults);
        let queue = gate.queue(NodeId(2));
        (gate, queue)
    }

    /// One transaction that node 2 made at 100 ms.
    fn batch(seq: u64) -> v1::Frame {
        let start = v1::TransactionStart { dot: Some(v1::Dot { node: 2, seq }), hlc: 100 << 16 };
        let batch = v1::Batch { transactions: vec![start.encode_to_vec()] };
        v1::Frame { frame: Some(Frame::Batch(batch)) }
    }
}
