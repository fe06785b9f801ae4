//! The gRPC listener of a node that is out of rotation: it moves its clients to other nodes, and
//! refuses calls while it is stalled.
//!
//! **Invariants.** Connections of other nodes stay, and so do replication and Raft. A call in
//! progress outlives the end of its connection.

use std::{
    io,
    pin::pin,
    task::{Context, Poll},
    time::Duration,
};

use futures_util::{FutureExt as _, future::BoxFuture};
use http::{Request, Response, header::AUTHORIZATION};
use rpc::v1::{peer_server, raft_server, replication_server};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{MissedTickBehavior, timeout},
};
use tokio_rustls::server::TlsStream;
use tokio_stream::{Stream, StreamExt as _, wrappers::ReceiverStream};
use tonic::{Status, transport::Error};
use tower::Service;

use super::{listener::Connection, operations::row_at};
use crate::{
    engine::{handle::Core, vitals::Part},
    runtime::shutdown::Stop,
    service::operations::Row,
};

/// The least age of a connection that the node ends. The client's first call is sent by then.
const END_EVERY: Duration = Duration::from_secs(1);
/// The longest diagnosis of a stalled node. Its report waits three seconds for the disk.
const DIAGNOSE_WITHIN: Duration = Duration::from_secs(5);
/// The services that need no disk, or on which the rest of the cluster relies.
const SERVED_IN_STALL: [&str; 4] = [
    raft_server::SERVICE_NAME,
    replication_server::SERVICE_NAME,
    peer_server::SERVICE_NAME,
    tonic_health::pb::health_server::SERVICE_NAME,
];

type Accepted = io::Result<TlsStream<Connection>>;

/// Passes each connection to a server until shutdown. tonic sends GOAWAY only on all connections of
/// a server, when their source ends. So clients get servers of their own, which the node retires.
pub(super) async fn spread<F: Future<Output = Result<(), Error>> + Send + 'static>(
    incoming: impl Stream<Item = Accepted>,
    serve: impl Fn(ReceiverStream<Accepted>) -> F,
    core: &Core,
    mut stop: Stop,
) -> Result<(), Error> {
    let mut servers = JoinSet::new();
    let start = |servers: &mut JoinSet<_>| {
        let (source, connections) = mpsc::channel(1);
        servers.spawn(serve(ReceiverStream::new(connections)));
        source
    };
    {
        let (nodes, mut clients) = (start(&mut servers), start(&mut servers));
        let (mut incoming, mut retiring) = (pin!(incoming), None);
        let mut rounds = tokio::time::interval(END_EVERY);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let seen = core.vitals().rotation();
            tokio::select! {
                () = stop.stopped() => break,
                Some(Ok(ended)) = servers.join_next() => ended?,
                _ = core.vitals().other_than(seen) => {}
                _ = rounds.tick(), if seen.is_out() => {
                    drop(retiring.replace(std::mem::replace(&mut clients, start(&mut servers))));
                }
                Some(accepted) = incoming.next() => {
                    let source = if is_node(&accepted) { &nodes } else { &clients };
                    let _server_failed = source.send(accepted).await;
                }
            }
        }
    }
    servers.join_all().await.into_iter().collect()
}

fn is_node(accepted: &Accepted) -> bool {
    accepted.as_ref().is_ok_and(|stream| stream.get_ref().1.peer_certificates().is_some())
}

/// Refuses calls with `UNAVAILABLE` while the node is stalled. While only a disk is, it still
/// answers `writ doctor --as-node`.
#[derive(Clone)]
pub(super) struct UnlessStalled<S> {
    pub(super) core: Core,
    pub(super) inner: S,
}

impl<S, B, R: Default + Send + 'static> Service<Request<B>> for UnlessStalled<S>
where
    S: Service<Request<B>, Response = Response<R>, Future: Send + 'static, Error: Send + 'static>,
{
    type Response = Response<R>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let service = request.uri().path().split('/').nth(1).unwrap_or_default();
        if SERVED_IN_STALL.contains(&service) {
            return Box::pin(self.inner.call(request));
        }
        let refusal = |why: String| Ok(Status::unavailable(why).into_http());
        if let Some(stall) = self.core.vitals().rotation().stall {
            let is_diagnosis = row_at(request.uri().path()).is_some_and(Row::is_diagnosis)
                && !request.headers().contains_key(AUTHORIZATION);
            if !is_diagnosis || stall.part == Part::Task {
                return Box::pin(std::future::ready(refusal(stall.to_string())));
            }
            let call = timeout(DIAGNOSE_WITHIN, self.inner.call(request));
            return Box::pin(call.map(move |it| it.unwrap_or_else(|_| refusal(stall.to_string()))));
        }
        let (core, call) = (self.core.clone(), self.inner.call(request));
        Box::pin(async move {
            let result = core.vitals().unless_stalled(pin!(call)).await;
            result.unwrap_or_else(|stall| refusal(stall.during_call()))
        })
    }
}
