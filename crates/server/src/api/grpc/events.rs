//! The reply stream of a call that reports events.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{sync::mpsc, task::JoinSet};
use tokio_stream::Stream;
use tonic::Status;

/// The most events that wait for one client.
const EVENTS_MAX: usize = 16;

/// A stream that a task fills. Dropping the stream cancels the task.
pub(super) struct Events<T> {
    events: mpsc::Receiver<Result<T, Status>>,
    _reporter: JoinSet<()>,
}

impl<T> Events<T> {
    pub(super) fn spawn<F>(report: impl FnOnce(mpsc::Sender<Result<T, Status>>) -> F) -> Self
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let (sender, events) = mpsc::channel(EVENTS_MAX);
        Self { events, _reporter: JoinSet::from_iter([report(sender)]) }
    }
}

impl<T> Stream for Events<T> {
    type Item = Result<T, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.events.poll_recv(context)
    }
}
