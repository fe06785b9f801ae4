//! Admits connections to the gRPC listener, and keeps a reserve of them for other nodes.
//!
//! Only the TLS handshake tells a node from a client. A connection over the caps is therefore a
//! *candidate* until its handshake ends, and stays only if it showed a node's certificate.
//!
//! **Invariants.** The listener never stops accepting. Candidates and the reserve together add a
//! quarter to the cap. Silent candidates cannot keep a node out, because a new one displaces them.

use std::{
    collections::BTreeMap,
    io,
    net::IpAddr,
    sync::Arc,
    task::{Poll, ready},
};

use rpc::{
    node_tls::NodeTls,
    shares::{Share, Shares},
};
use sha2::{Digest as _, Sha256};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{OwnedSemaphorePermit, Semaphore},
    task::{AbortHandle, JoinSet},
};
use tokio_rustls::server::TlsStream;
use tokio_stream::Stream;

use super::Connection;
use crate::{observability::metrics::Count, runtime::descriptors::per_address};

/// The most reserved connections of one certificate, so that one node cannot take them all.
const CERTIFICATE_CONNECTIONS_MAX: usize = 32;

/// A place in the reserve, and its part of the certificate's share.
pub(super) type Reserved = (OwnedSemaphorePermit, Share<[u8; 32]>);

/// Returns the connections that have a place and completed their TLS handshakes.
pub(crate) fn admitted(
    listener: TcpListener,
    connections_max: usize,
    tls: NodeTls,
    open: Count,
) -> impl Stream<Item = io::Result<TlsStream<Connection>>> {
    let candidates_max = connections_max / 16;
    let reserved_max = connections_max / 4 - candidates_max;
    let mut admission = Admission {
        tls,
        open,
        places: Arc::new(Semaphore::new(connections_max)),
        addresses: Shares::new(per_address(connections_max)),
        reserve: Arc::new(Semaphore::new(reserved_max)),
        certificates: Shares::new(CERTIFICATE_CONNECTIONS_MAX.min(reserved_max / 2)),
        handshakes: JoinSet::new(),
        candidates: Vec::new(),
        candidates_max,
    };
    futures_util::stream::poll_fn(move |context| {
        while let Poll::Ready(Some(ended)) = admission.handshakes.poll_join_next(context) {
            let secured = ended.unwrap_or_else(|error| Err(io::Error::other(error)));
            match secured.map(|stream| admission.keep(stream)) {
                Ok(Some(stream)) => return Poll::Ready(Some(Ok(stream))),
                Ok(None) => tracing::debug!("the gRPC listener has no place for a connection"),
                Err(error) => tracing::debug!(%error, "a TLS handshake failed"),
            }
        }
        let (stream, address) = ready!(listener.poll_accept(context))?;
        admission.start(stream, address.ip());
        context.waker().wake_by_ref();
        Poll::Pending
    })
}

struct Admission {
    tls: NodeTls,
    open: Count,
    places: Arc<Semaphore>,
    addresses: Arc<Shares>,
    reserve: Arc<Semaphore>,
    certificates: Arc<Shares<[u8; 32]>>,
    handshakes: JoinSet<io::Result<TlsStream<Connection>>>,
    /// Oldest first.
    candidates: Vec<(IpAddr, AbortHandle)>,
    candidates_max: usize,
}

impl Admission {
    fn start(&mut self, stream: TcpStream, address: IpAddr) {
        let _client_is_gone = stream.set_nodelay(true);
        let place = self.places.clone().try_acquire_owned().ok().zip(self.addresses.take(address));
        let is_candidate = place.is_none();
        self.open.inc();
        let connection = Connection { stream, open: self.open.clone(), place, reserved: None };
        let handshake = self.handshakes.spawn(self.tls.clone().accept(connection));
        if is_candidate {
            self.candidates.retain(|(_, handshake)| !handshake.is_finished());
            self.candidates.push((address, handshake));
        }
        if self.candidates.len() > self.candidates_max {
            self.displace();
        }
    }

    /// Closes the oldest candidate of the address that has the most.
    fn displace(&mut self) {
        let mut counts = BTreeMap::<IpAddr, usize>::new();
        for (address, _) in &self.candidates {
            *counts.entry(*address).or_default() += 1;
        }
        let most = counts.values().max();
        if let Some(oldest) = self.candidates.iter().position(|(at, _)| counts.get(at) == most) {
            self.candidates.remove(oldest).1.abort();
        }
    }

    fn keep(&self, mut stream: TlsStream<Connection>) -> Option<TlsStream<Connection>> {
        let (connection, session) = stream.get_mut();
        if connection.place.is_none() {
            let certificate = Sha256::digest(session.peer_certificates()?.first()?).into();
            let share = self.certificates.take_for(certificate)?;
            connection.reserved = Some((self.reserve.clone().try_acquire_owned().ok()?, share));
        }
        Some(stream)
    }
}
