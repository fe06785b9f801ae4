//! Whether a node should get clients: its stall, its drain and its last known fitness.
//!
//! **Invariants.** Nothing here needs the node's lock or the disk, so it works at a stalled node.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use thiserror::Error;
use tokio::sync::watch;

/// A part of the node that can stop making progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The task that owns the node's state.
    Task,
    /// The file system of the data directory.
    Disk,
    /// The audit trail's file system, if it has its own.
    Audit,
}

/// A part of the node has made no progress for `health.stall_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("this node is stalled: {} for {limit_ms} ms (health.stall_ms)", part.symptom())]
pub struct Stall {
    pub(crate) part: Part,
    pub(crate) limit_ms: u64,
}

/// The reasons for which a node is out of rotation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rotation {
    pub(crate) stall: Option<Stall>,
    /// The operator has run `writ node drain`.
    pub(crate) is_drained: bool,
    pub(crate) is_stopping: bool,
    /// The node refused checks when it last looked.
    pub(crate) is_unfit: bool,
}

/// Shows the watchdog whether one operation is still running. The count is odd during one.
#[derive(Debug, Default)]
pub(crate) struct Pulse(AtomicU64);

#[derive(Default)]
pub(crate) struct Vitals {
    /// Lets a request skip the lock of `rotation`.
    is_out: AtomicBool,
    rotation: watch::Sender<Rotation>,
    /// From one turn of the node's task to the next.
    pub(crate) turn: Pulse,
    /// From the start of an append to the log until it is durable.
    pub(crate) append: Pulse,
}

impl Part {
    /// Returns the label of `writ_stalled`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Task => "task",
            Self::Disk => "disk",
            Self::Audit => "audit",
        }
    }

    fn symptom(self) -> &'static str {
        match self {
            Self::Task => "its main task has not run",
            Self::Disk => "its disk has not completed a write",
            Self::Audit => "the disk of its audit trail has not completed a write",
        }
    }
}

impl Stall {
    /// Returns the error text for a call that was running when the node stalled.
    pub(crate) fn during_call(self) -> String {
        format!("{self}. If the call makes a change, it may still take effect")
    }
}

impl Rotation {
    /// Whether the node should not lead Raft. A stale node may: it can be the last one that can.
    pub(crate) fn sheds_lead(self) -> bool {
        self.stall.is_some() || self.is_drained || self.is_stopping
    }

    /// Whether clients should go to another node.
    pub(crate) fn is_out(self) -> bool {
        self.sheds_lead() || self.is_unfit
    }
}

impl Pulse {
    /// Begins an operation, and ends the previous one.
    pub(crate) fn begin(&self) {
        self.0.store((self.0.load(Ordering::Relaxed) + 1) | 1, Ordering::Relaxed);
    }

    pub(crate) fn end(&self) {
        self.0.store((self.0.load(Ordering::Relaxed) | 1) + 1, Ordering::Relaxed);
    }

    /// Returns a number that identifies the running operation.
    pub(crate) fn running(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|count| count % 2 == 1)
    }
}

impl Vitals {
    pub(crate) fn rotation(&self) -> Rotation {
        if self.is_out.load(Ordering::Acquire) {
            *self.rotation.borrow()
        } else {
            Rotation::default()
        }
    }

    pub(crate) fn change(&self, change: impl FnOnce(&mut Rotation)) {
        self.rotation.send_if_modified(|rotation| {
            let before = *rotation;
            change(rotation);
            self.is_out.store(rotation.is_out(), Ordering::Release);
            *rotation != before
        });
    }

    /// Waits until `find` returns a value, and returns that.
    pub(crate) async fn until<T>(&self, find: impl Fn(Rotation) -> Option<T>) -> T {
        let mut rotation = self.rotation.subscribe();
        loop {
            if let Some(found) = find(*rotation.borrow_and_update()) {
                return found;
            }
            rotation.changed().await.expect("`self` holds the sender");
        }
    }

    /// Waits until the state differs from `seen`.
    pub(crate) async fn other_than(&self, seen: Rotation) -> Rotation {
        self.until(|now| (now != seen).then_some(now)).await
    }

    /// Runs a client's call until it ends or the node stalls.
    pub(crate) async fn unless_stalled<T>(
        &self,
        call: impl Future<Output = T> + Unpin,
    ) -> Result<T, Stall> {
        tokio::select! {
            biased;
            result = call => Ok(result),
            stall = self.until(|now| now.stall) => Err(stall),
        }
    }
}
