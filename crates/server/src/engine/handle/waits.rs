//! The request and the two ends of a wait for propagation.

use std::time::Duration;

use crdt::VersionVector;
use node::{Input, NodeWait, Scope, Stage, WaitOutcome};
use tokio::sync::{mpsc, oneshot, watch};

use super::Message;
use crate::runtime::opaque::Opaque;

/// The target of a wait.
#[derive(Clone, Debug)]
pub struct WaitRequest {
    /// The writes to wait for.
    pub token: VersionVector,
    /// The nodes that must have them.
    pub scope: Scope,
    /// The stage that they must reach.
    pub stage: Stage,
    /// The time limit.
    pub timeout: Duration,
}

pub(super) struct WaitSender {
    pub(super) progress: watch::Sender<Vec<NodeWait>>,
    pub(super) outcome: oneshot::Sender<WaitOutcome>,
}

/// A wait under way; dropping it cancels it.
pub struct Wait {
    /// The nodes' newest progress.
    pub progress: watch::Receiver<Vec<NodeWait>>,
    /// The result.
    pub outcome: oneshot::Receiver<WaitOutcome>,
    pub(super) _cancel: Cancel,
}

pub(super) struct Cancel {
    pub(super) ticket: u64,
    pub(super) sender: Opaque<mpsc::Sender<Message>>,
}

impl Drop for Cancel {
    fn drop(&mut self) {
        let cancel =
            Message::Input { input: Input::CancelWait { ticket: self.ticket }, room: None };
        // If there is no room the wait goes on unheard until its deadline.
        let _full = self.sender.try_send(cancel);
    }
}
