//! Bounds an account's gRPC calls until their replies have been sent.
//!
//! One connection carries many calls, and its client can leave all of their replies unread.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{BoxFuture, Either},
    stream,
};
use http::{Request, Response};
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use identity::Caller;
use model::AccountId;
use rpc::{shares::Shares, sigv4::AuthenticatedBy};
use tonic::{Status, body::Body};
use tower::Service;

use super::{operations::row_at, status};
use crate::service::{Error, dispatch::Dispatcher, operations::Effect, replies::keeping};

/// The calls of one account in progress. Single checks do not count.
const CALLS_MAX: usize = 4096;

#[derive(Clone)]
pub(super) struct Unread<S> {
    dispatcher: Arc<Dispatcher>,
    calls: Arc<Shares<AccountId>>,
    inner: S,
}

impl<S> Unread<S> {
    pub(super) fn layer(dispatcher: Arc<Dispatcher>) -> impl Fn(S) -> Self + Clone {
        let calls = Shares::new(CALLS_MAX);
        move |inner| Self { dispatcher: dispatcher.clone(), calls: calls.clone(), inner }
    }
}

impl<S> Service<Request<Body>> for Unread<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<BoxFuture<'static, Result<Self::Response, Self::Error>>, S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let caller = request.extensions().get::<AuthenticatedBy<(Caller, String)>>();
        let row = row_at(request.uri().path()).filter(|row| row.name != "Check");
        let Some((AuthenticatedBy((Caller { account, .. }, _)), row)) = caller.zip(row) else {
            return Either::Right(self.inner.call(request));
        };
        let (account, dispatcher) = (*account, self.dispatcher.clone());
        let Some(place) = self.calls.take_for(account) else {
            let why =
                format!("Rate exceeded: {CALLS_MAX} calls of this account are open at this node");
            return Either::Left(Box::pin(async {
                Ok(Status::resource_exhausted(why).into_http())
            }));
        };
        let response = self.inner.call(request);
        Either::Left(Box::pin(async move {
            let (head, mut body) = response.await?.into_parts();
            // The first frame of a unary reply is all of it, and is ready.
            let Some(first) = body.frame().now_or_never() else {
                let body = body.map_frame(move |frame| (&place, frame).1);
                return Ok(Response::from_parts(head, Body::new(body)));
            };
            let Some(first) = first else { return Ok(Response::from_parts(head, Body::empty())) };
            let bytes = first.as_ref().ok().and_then(|it| it.data_ref()).map_or(0, |it| it.len());
            let held = match dispatcher.replies.room(account, bytes) {
                Err(error) if row.effect == Effect::Read => {
                    return Ok(status(Error::throttled(error)).into_http());
                }
                room => (Arc::new(place), room.ok()),
            };
            let place = held.0.clone();
            let first = first.map(|frame| frame.map_data(|data| keeping(data, held)));
            let rest = BodyStream::new(body).map(move |frame| (&place, frame).1);
            let body = StreamBody::new(stream::iter([first]).chain(rest));
            Ok(Response::from_parts(head, Body::new(body)))
        }))
    }
}
