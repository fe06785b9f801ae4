//! An HTTP/1.1 listener with limits and optional TLS, for the AWS Query API and for operations.
//!
//! **Invariants.** A client can hold neither memory nor a task for long without sending a request:
//! connections are counted, all and each address's, headers and bodies have a deadline and a size,
//! and all bodies together have one. A connection counts until all that it asked for is done. When
//! told to stop it lets running requests finish.
//!
//! **Must not know:** what is asked.

mod connection;
mod port;
mod proxies;
mod seats;
mod streamed;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use rpc::{
    bodies::BodyLimits,
    shares::{Share, Shares},
};
use tokio::{net::TcpListener, sync::Notify, task::JoinSet};

pub(crate) use self::port::{Port, UnixPort, bind_tcp};
pub use self::proxies::Proxies;
pub(crate) use self::proxies::{FORWARDED_FOR, Sender};
use self::seats::{Seat, Seats};
pub use self::streamed::StreamedBody;
use crate::{
    crypto::server_certificate::Certificate, observability::metrics::Count, runtime::shutdown::Stop,
};

/// What clients may take up.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Connections that are served at a time. A sixteenth more get one request each.
    pub connections_max: usize,
    /// Of these, connections of one address; further ones are hung up on.
    pub address_connections_max: usize,
    /// Bytes of a request's line and headers; 8192 at least. Over it is a 431.
    pub head_bytes_max: usize,
    /// The time in which a new connection must send its first headers. A full listener also closes
    /// connections that have been idle for this long.
    pub head_within: Duration,
    /// The time in which a connection must send its next headers.
    pub idle_within: Duration,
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
            idle_within: Duration::from_secs(crate::config::Http::default().idle_timeout_s),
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

/// The time that requests get to finish at shutdown. It covers a Raft proposal that starts at the
/// end of the grace period.
pub(crate) const DRAIN_WITHIN: Duration = Duration::from_secs(14);

/// The interval at which a full listener looks for idle connections.
const EVICT_EVERY: Duration = Duration::from_secs(1);

/// The way in which clients reach a listener.
#[derive(Default)]
pub struct Transport {
    /// The certificate for TLS; `None` for plain HTTP.
    pub certificate: Option<Certificate>,
    /// The proxies whose forwarding headers count. They have no per-address connection cap.
    pub proxies: Proxies,
}

/// The state that a listener's connections share.
struct Shared<H> {
    handler: Arc<H>,
    limits: Limits,
    transport: Transport,
    /// Asks idle connections to close, because a connection cap was reached.
    crowded: Notify,
}

/// Who sends requests, and its place among those that are served. Whoever works on for a client
/// that may have hung up keeps this: else hanging up would make room for more of the same.
#[derive(Clone, Debug)]
pub struct Client {
    /// The client's address; behind a trusted proxy, the forwarded one.
    pub address: SocketAddr,
    /// True if that address is an unlisted proxy's, so that the client's own is unknown.
    pub(crate) is_proxy: bool,
    /// True if the client used TLS.
    pub secure: bool,
    /// The address and the transport of the connection itself.
    connection: (SocketAddr, bool),
    place: Arc<(Seat, Share)>,
}

impl Client {
    /// Returns a client in this process, which no listener counts.
    pub(crate) fn local() -> Self {
        let address = SocketAddr::from((std::net::Ipv4Addr::LOCALHOST, 0));
        let seats = Seats::new(1);
        let seat = seats.seat(seats.try_permit().expect("it has one permit"));
        let place = Arc::new((seat, Shares::new(1).none(address.ip())));
        Self { address, is_proxy: false, secure: false, connection: (address, false), place }
    }

    /// Counts the connection for an account. A full listener refuses an account that has its share.
    pub(crate) fn seat(&self, account: model::AccountId) -> Result<(), aws_api::ApiError> {
        self.place.0.give_to(account)
    }

    /// Returns the account of the last authenticated request.
    pub(crate) fn account(&self) -> Option<model::AccountId> {
        self.place.0.account()
    }

    /// Returns the other end of the connection, ignoring the forwarding headers.
    pub(crate) fn peer(&self) -> Self {
        let (address, secure) = self.connection;
        Self { address, is_proxy: false, secure, ..self.clone() }
    }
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

/// Serves plain HTTP to direct clients until shutdown.
pub async fn serve(
    listener: TcpListener,
    handler: Arc<impl Handler>,
    limits: Limits,
    open: Count,
    stop: Stop,
) {
    serve_over(Transport::default(), listener, handler, limits, open, stop).await;
}

/// Serves until shutdown, then closes the port and finishes the requests in progress.
pub async fn serve_over(
    transport: Transport,
    listener: TcpListener,
    handler: Arc<impl Handler>,
    limits: Limits,
    open: Count,
    stop: Stop,
) {
    serve_port(transport, listener, handler, limits, open, stop).await;
}

/// As [`serve_over`], for any kind of socket.
pub(crate) async fn serve_port(
    transport: Transport,
    listener: impl Port,
    handler: Arc<impl Handler>,
    limits: Limits,
    open: Count,
    mut stop: Stop,
) {
    let shared = Arc::new(Shared { handler, limits, transport, crowded: Notify::new() });
    let (mut evictions, mut refused) = (tokio::time::interval(EVICT_EVERY), false);
    evictions.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let seats = Seats::new(limits.connections_max);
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
            _ = evictions.tick(), if !connections.is_empty() => {
                // A listener with one free place counts as full: clients may be queueing for it.
                if std::mem::take(&mut refused) || connections.len() + 1 >= limits.connections_max {
                    shared.crowded.notify_waiters();
                }
                continue;
            }
            accepted = accept(&listener, &seats, &shares, &shared) => accepted,
        };
        match accepted {
            Ok(Some((stream, client))) => {
                connections.spawn(connection::serve(stream, client, shared.clone(), stop.clone()));
            }
            Ok(None) => {
                tracing::debug!("a client address reached its connection cap");
                refused = true;
            }
            Err(error) => {
                // Out of descriptors, most likely: accepting again at once would spin.
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    drop(listener);
    let drained = tokio::time::timeout(DRAIN_WITHIN, async {
        while let Some(ended) = connections.join_next().await {
            log_panic(ended);
        }
        // A call whose client has hung up keeps its permit until it is done.
        seats.until_all_are_free().await;
    });
    if drained.await.is_err() {
        tracing::warn!(open = connections.len(), "closing connections that did not finish");
    }
}

/// Returns the next connection, or `None` if its address is at its cap.
async fn accept<P: Port>(
    listener: &P,
    seats: &Seats,
    shares: &Arc<Shares>,
    shared: &Shared<impl Handler>,
) -> std::io::Result<Option<(P::Stream, Client)>> {
    let permit = seats.next_permit().await;
    let (stream, address) = listener.next(shared.limits.answer_within).await?;
    let mut share = shares.none(address.ip());
    if !shared.transport.proxies.trusts(address.ip()) && !share.grow(1) {
        return Ok(None);
    }
    let (connection, place) = ((address, false), Arc::new((seats.seat(permit), share)));
    Ok(Some((stream, Client { address, is_proxy: false, secure: false, connection, place })))
}

fn log_panic(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "a connection's task failed");
    }
}

#[cfg(test)]
mod tests;
