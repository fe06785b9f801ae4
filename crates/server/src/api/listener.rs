//! A plain HTTP/1.1 listener with limits, for the AWS Query API and for operations.
//!
//! **Invariants.** A client can hold neither memory nor a task for long without sending a request:
//! connections are counted, all and each address's, headers and bodies have a deadline and a size,
//! and all bodies together have one. A connection counts until all that it asked for is done. When
//! told to stop it lets running requests finish.
//!
//! **Must not know:** what is asked.

use std::{convert::Infallible, net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use rpc::{
    bodies::BodyLimits,
    shares::{Share, Shares},
};
use socket2::SockRef;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::JoinSet,
};

use crate::{observability::metrics::Count, runtime::shutdown::Stop};

/// What clients may take up.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Connections that are served at a time; further ones wait to be accepted.
    pub connections_max: usize,
    /// Of these, connections of one address; further ones are hung up on.
    pub address_connections_max: usize,
    /// Bytes of a request's line and headers; 8192 at least. Over it is a 431.
    pub head_bytes_max: usize,
    /// How long a client may take to send its headers, or the next ones.
    pub head_within: Duration,
    /// How long a client may take nothing of an answer.
    pub answer_within: Duration,
    /// Bodies, from when they arrive until they are answered.
    pub bodies: BodyLimits,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections_max: 4096,
            address_connections_max: 1024,
            head_bytes_max: 32 << 10,
            head_within: Duration::from_secs(10),
            answer_within: Duration::from_secs(30),
            bodies: BodyLimits {
                bytes_max: 1 << 20,
                within: Duration::from_secs(30),
                all_bytes_max: 64 << 20,
                address_bytes_max: 16 << 20,
                bytes_free: 16 << 10,
            },
        }
    }
}

/// How long running requests may take to finish once the listener stops.
const DRAIN_WITHIN: Duration = Duration::from_secs(5);

/// Who sends requests, and its place among those that are served. Whoever works on for a client
/// that may have hung up keeps this: else hanging up would make room for more of the same.
#[derive(Clone, Debug)]
pub struct Client {
    /// From where.
    pub address: SocketAddr,
    _place: Arc<(OwnedSemaphorePermit, Share)>,
}

/// Answers requests. One a listener.
pub trait Handler: Send + Sync + 'static {
    /// The answer to one request.
    fn handle(
        &self,
        client: Client,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Full<Bytes>>> + Send;
}

/// Serves until told to stop.
pub async fn serve(
    listener: TcpListener,
    handler: Arc<impl Handler>,
    limits: Limits,
    open: Count,
    mut stop: Stop,
) {
    let permits = Arc::new(Semaphore::new(limits.connections_max));
    let shares = Shares::new(limits.address_connections_max);
    let mut connections = JoinSet::new();
    loop {
        open.set(u64::try_from(connections.len()).unwrap_or(u64::MAX));
        let accepted = tokio::select! {
            () = stop.stopped() => break,
            Some(ended) = connections.join_next() => {
                log_panic(ended);
                continue;
            }
            accepted = accept(&listener, &permits, &shares, limits.answer_within) => accepted,
        };
        match accepted {
            Ok(Some((stream, client))) => {
                let handler = Arc::clone(&handler);
                connections.spawn(serve_one(stream, client, handler, limits, stop.clone()));
            }
            Ok(None) => tracing::debug!("a client address reached its connection limit"),
            Err(error) => {
                // Out of descriptors, most likely: accepting again at once would spin.
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    let drained = tokio::time::timeout(DRAIN_WITHIN, async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
    });
    if drained.await.is_err() {
        tracing::warn!(open = connections.len(), "closing connections that did not finish");
    }
}

async fn accept(
    listener: &TcpListener,
    permits: &Arc<Semaphore>,
    shares: &Arc<Shares>,
    answer_within: Duration,
) -> std::io::Result<Option<(TcpStream, Client)>> {
    let permit = Arc::clone(permits).acquire_owned().await.expect("it is never closed");
    let (stream, address) = listener.accept().await?;
    let Some(share) = shares.take(address.ip()) else { return Ok(None) };
    let set_up = stream.set_nodelay(true).and_then(|()| {
        // Else whoever reads nothing keeps a connection for as long as the kernel asks for room.
        SockRef::from(&stream).set_tcp_user_timeout(Some(answer_within))
    });
    if let Err(error) = set_up {
        // The client has gone already: serving it will find out.
        tracing::debug!(%error, "a connection is gone before it is served");
    }
    Ok(Some((stream, Client { address, _place: Arc::new((permit, share)) })))
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "a connection's task failed");
    }
}

async fn serve_one(
    stream: TcpStream,
    client: Client,
    handler: Arc<impl Handler>,
    limits: Limits,
    mut stop: Stop,
) {
    let service = service_fn(move |request| {
        let (handler, client) = (Arc::clone(&handler), client.clone());
        async move { Ok::<_, Infallible>(handler.handle(client, request).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_within)
        .max_buf_size(limits.head_bytes_max)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = std::pin::pin!(connection);
    let result = tokio::select! {
        result = connection.as_mut() => result,
        () = stop.stopped() => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a connection ended early");
    }
}

#[cfg(test)]
mod tests;
