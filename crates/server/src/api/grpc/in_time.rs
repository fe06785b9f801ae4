//! A deadline for messages of calls that anybody may make, and how many an address may keep waiting
//! for one.
//!
//! **Invariants.** Who has proven nothing keeps few calls open by sending nothing, and none of them
//! for long.
//!
//! **Must not know:** what the messages say.

use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use http::Request;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use rpc::{
    peer::address,
    shares::{Share, Shares},
};
use tokio::time::{Sleep, sleep};
use tonic::{Status, body::Body, codegen::Service, server::NamedService};

/// A service that refuses calls whose message is not there in time.
#[derive(Clone, Debug)]
pub struct InTime<S> {
    inner: S,
    within: Duration,
    awaited: Arc<Shares>,
}

impl<S> InTime<S> {
    /// Of an address so many messages are awaited at a time. Answers may take longer.
    pub fn new(inner: S, within: Duration, awaited_max: usize) -> Self {
        Self { inner, within, awaited: Shares::new(awaited_max) }
    }
}

impl<S: NamedService> NamedService for InTime<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>>> Service<Request<Body>> for InTime<S> {
    type Response = S::Response;
    type Error = S::Error;
    type Future = S::Future;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let until = Box::pin(sleep(self.within));
        let share = self.awaited.take(address(&request));
        self.inner.call(request.map(|body| Body::new(Due { body, until, share })))
    }
}

/// A body that fails when its time is over, or at once if it has no share.
struct Due {
    body: Body,
    until: Pin<Box<Sleep>>,
    share: Option<Share>,
}

impl HttpBody for Due {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.share.is_none() {
            let many = Status::unavailable("too many incomplete requests from this address");
            return Poll::Ready(Some(Err(many)));
        }
        if self.until.as_mut().poll(context).is_ready() {
            let late = Status::deadline_exceeded("the message did not arrive in time");
            return Poll::Ready(Some(Err(late)));
        }
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
