//! Queues usage events for a background task, which records them with the node as author.
//!
//! **Invariants.** A request never waits for the queue. The task's rate is limited, so that
//! recording cannot crowd out checks.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use identity::{Caller, Command, Principal, RequestContext};
use model::{AccountId, Credential};
use rpc::v1::peer_client::PeerClient;
use tokio::sync::mpsc;
use tonic::{Request, Response, Status, transport::Channel};

use crate::{
    cluster::Cluster,
    engine::handle::{Execute, Stopping},
    runtime::{random, shutdown::Stop},
};

/// The most events that the task handles at once.
pub(super) const BATCH_MAX: usize = 256;
/// Limits the task to 2,000 events a second.
const PAUSE_PER_EVENT: Duration = Duration::from_micros(500);
/// How long a writer may take to accept a replica's events.
const FORWARD_WITHIN: Duration = Duration::from_secs(3);
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// A bounded queue of usage events.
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

    /// Queues an event, or drops it if the queue is full.
    pub fn saw(&self, event: T) {
        self.offer(event);
    }

    /// Queues an event. Returns false if the queue is full.
    pub fn offer(&self, event: T) -> bool {
        self.sender.try_send(event).is_ok()
    }

    /// Queues all events, or returns false and queues none.
    pub fn offer_all(&self, events: Vec<T>) -> bool {
        let Ok(permits) = self.sender.try_reserve_many(events.len()) else { return false };
        permits.zip(events).for_each(|(permit, event)| permit.send(event));
        true
    }

    /// Returns true if the queue would drop an event.
    pub fn is_full(&self) -> bool {
        self.sender.capacity() == 0
    }

    /// Passes the queued events to `write` in batches, until shutdown.
    pub async fn keep<F>(&self, mut stop: Stop, write: impl Fn(Vec<T>) -> F)
    where
        F: Future<Output = Result<(), Stopping>>,
    {
        let receiver = self.receiver.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(mut receiver) = receiver else { return stop.stopped().await };
        let all = async {
            let mut noticed = Vec::new();
            while receiver.recv_many(&mut noticed, BATCH_MAX).await > 0 {
                let pause = PAUSE_PER_EVENT * u32::try_from(noticed.len()).unwrap_or(u32::MAX);
                write(std::mem::take(&mut noticed)).await?;
                tokio::time::sleep(pause).await;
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

/// Sends a replica's events to a writer. It retries until one accepts, so that uses during a
/// partition are recorded after it.
pub(super) async fn forward<M: Clone, R, F>(
    cluster: &Cluster,
    message: &M,
    send: impl Fn(PeerClient<Channel>, Request<M>) -> F,
) -> Result<(), Stopping>
where
    F: Future<Output = Result<Response<R>, Status>>,
{
    let call = |writer| {
        let mut request = Request::new(message.clone());
        request.set_timeout(FORWARD_WITHIN.max(cluster.control.call_timeout()));
        send(writer, request)
    };
    while let Err(failures) = cluster.writers.ask(cluster, &call).await? {
        tracing::debug!(failures, "no writer accepted the usage events");
        tokio::time::sleep(RETRY_AFTER).await;
    }
    Ok(())
}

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
