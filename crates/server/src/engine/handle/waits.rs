//! The request and the two ends of a wait for propagation.

use std::time::Duration;

use crdt::VersionVector;
use node::{Input, NodeWait, Scope, Stage, WaitOutcome};
use tokio::sync::{mpsc, oneshot, watch};

use super::Message;
use crate::runtime::opaque::Opaque;

/// What is waited for.
#[derive(Clone, Debug)]
pub struct WaitRequest {
    /// What must be reached.
    pub token: VersionVector,
    /// By whom.
    pub scope: Scope,
    /// How far.
    pub stage: Stage,
    /// For how long.
    pub timeout: Duration,
}

pub(super) struct WaitSender {
    pub(super) progress: watch::Sender<Vec<NodeWait>>,
    pub(super) outcome: oneshot::Sender<WaitOutcome>,
}

/// A wait under way; dropping it cancels it.
pub struct Wait {
    /// Who is there: the newest news only.
    pub progress: watch::Receiver<Vec<NodeWait>>,
    /// How it ended.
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
