//! What a node notices while it answers, and writes down by its own right.
//!
//! **Invariants.** Whoever is answered does not wait for it, whatever becomes of it: what is
//! noticed is dropped while there is no room.
//!
//! **Must not know:** what is noticed, when it is worth a write.

use std::sync::{Mutex, PoisonError};

use identity::{Caller, Command, Principal, RequestContext};
use model::{AccountId, Credential};
use tokio::sync::mpsc;

use crate::{
    cluster::Cluster,
    engine::handle::{Execute, Stopping},
    runtime::{random, shutdown::Stop},
};

/// Takes what was noticed.
#[derive(Debug)]
pub struct UsageQueue<T> {
    sender: mpsc::Sender<T>,
    /// Taken by who writes it down.
    receiver: Mutex<Option<mpsc::Receiver<T>>>,
}

impl<T> UsageQueue<T> {
    /// Room for so many that wait to be written down.
    pub fn new(waiting_max: usize) -> Self {
        let (sender, receiver) = mpsc::channel(waiting_max);
        Self { sender, receiver: Mutex::new(Some(receiver)) }
    }

    /// Something should be written down.
    pub fn saw(&self, noticed: T) {
        // What is worth it is noticed again.
        let _full_or_stopping = self.sender.try_send(noticed);
    }

    /// Has things written down until told to stop: together with the first all that came while the
    /// last ones were.
    pub async fn keep<F>(&self, mut stop: Stop, write: impl Fn(Vec<T>) -> F)
    where
        F: Future<Output = Result<(), Stopping>>,
    {
        let receiver = self.receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(mut receiver) = receiver else { return stop.stopped().await };
        let all = async {
            let mut noticed = Vec::new();
            while receiver.recv_many(&mut noticed, receiver.max_capacity()).await > 0 {
                write(std::mem::take(&mut noticed)).await?;
            }
            Err::<(), Stopping>(Stopping)
        };
        tokio::select! {
            () = stop.stopped() => {}
            Err(Stopping) = all => stop.stopped().await,
        }
    }
}

/// Carries out a command on an account that is this node's own.
///
/// # Errors
/// When the node is stopping.
pub async fn record(
    cluster: &Cluster,
    account: AccountId,
    command: Command,
) -> Result<(), Stopping> {
    let action = command.action();
    let execute = Execute {
        caller: Caller {
            account,
            principal: Principal::Root,
            credential: Credential::Node(cluster.local.node),
            session: None,
        },
        request: RequestContext::default(),
        request_id: random::uuid(),
        command,
    };
    if let Err(refusal) = cluster.core.execute(execute).await? {
        tracing::debug!(action, %refusal, "cannot record a usage event");
    }
    Ok(())
}

// Names of release 0.1.0.
#[doc(hidden)]
pub use self::{UsageQueue as Notes, record as write_down};

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;
    use crate::runtime::shutdown;

    #[tokio::test]
    async fn what_there_is_no_room_for_is_dropped_and_the_rest_written_down_together() {
        let notes = UsageQueue::new(2);
        (1..=3).for_each(|noticed| notes.saw(noticed));
        let ((stopper, stop), written) = (shutdown::pair(), Mutex::new(Vec::new()));
        let write = |noticed| {
            written.lock().unwrap().push(noticed);
            stopper.stop();
            ready(Ok(()))
        };
        notes.keep(stop, write).await;
        assert_eq!(*written.lock().unwrap(), [[1, 2]]);
    }
}
