//! Serves each unary row of the table of operations. Other calls pass on to their services.
//!
//! **Invariants.** The node reads a message only after it has accepted the sender.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use futures_util::future::{BoxFuture, Either};
use http::{Request, Response};
use rpc::codec::Encoded;
use tonic::{Status, body::Body, codec::CompressionEncoding::Gzip, server::Grpc};
use tower::Service;

use super::{Guard, counted, of_somebody, peer::member, requester};
use crate::{
    authz::check::Requester,
    service::{
        Call,
        operations::{Function, Resources, Row, Serve},
    },
};

#[derive(Clone)]
pub(super) struct Operations<S> {
    pub(super) guard: Arc<Guard>,
    pub(super) resources: Arc<Resources>,
    pub(super) others: S,
}

/// Splits a method's path into the names of Writ's service and of the method.
pub(super) fn names(path: &str) -> Option<(&str, &str)> {
    path.strip_prefix("/writ.v1.")?.split_once('/')
}

pub(super) fn row_at(path: &str) -> Option<&'static Row> {
    let (service, name) = names(path)?;
    Row::named(name).filter(|row| row.service == service)
}

impl<S: Service<Request<Body>, Response = Response<Body>>> Service<Request<Body>>
    for Operations<S>
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<BoxFuture<'static, Result<Self::Response, Self::Error>>, S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.others.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(row @ &Row { serve: Serve::Unary(function), .. }) = row_at(request.uri().path())
        else {
            return Either::Right(self.others.call(request));
        };
        let (guard, resources) = (self.guard.clone(), self.resources.clone());
        Either::Left(Box::pin(async move {
            Ok(answer(&guard, &resources, (row, function), request).await)
        }))
    }
}

async fn answer(
    guard: &Arc<Guard>,
    resources: &Resources,
    (row, function): (&'static Row, Function),
    request: Request<Body>,
) -> Response<Body> {
    let (name, (head, body)) = (row.name, request.into_parts());
    let sender = match of_somebody(tonic::Request::from_http(Request::from_parts(head.clone(), ())))
    {
        Ok(sender) => sender,
        Err(status) => return status.into_http(),
    };
    let requester = match requester(guard, &sender) {
        Ok(requester) => requester,
        Err(_) if row.is_diagnosis() && may_diagnose(guard, &sender) => Requester::Own,
        Err(status) => {
            let refusal = status.clone();
            drop(counted::<()>(guard, name, async { Err(status) }).await);
            return refusal.into_http();
        }
    };
    let method = tower::service_fn(|message: tonic::Request<bytes::Bytes>| {
        let call = Call::new(guard, requester.clone());
        counted(guard, name, async move {
            row.run(function, (call, message.get_ref()), resources).await.map_err(Status::from)
        })
    });
    Grpc::new(Encoded).accept_compressed(Gzip).unary(method, Request::from_parts(head, body)).await
}

/// A writer's certificate may diagnose every member. A replica's may diagnose only that replica.
fn may_diagnose(guard: &Guard, sender: &tonic::Request<()>) -> bool {
    member(guard, sender).is_ok_and(|entry| {
        entry.role == node::Role::Writer || entry.node.0 == guard.cluster.local.node
    })
}
