//! Accepts local HTTP connections, within limits on their number, size and duration.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use http::{HeaderValue, Method, Request, header::CONNECTION};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use socket2::{SockRef, Socket};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::metadata::Metadata;

/// Further connections wait in the kernel's backlog.
const CONNECTIONS_MAX: usize = 256;
const HEAD_BYTES_MAX: usize = 16 << 10;
const HEAD_WITHIN: Duration = Duration::from_secs(2);
const CONNECTION_WITHIN: Duration = Duration::from_secs(10);
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

pub(crate) async fn serve(listener: TcpListener, metadata: Metadata, hop_limit: u32) -> Infallible {
    let (metadata, mut connections) = (Arc::new(metadata), JoinSet::new());
    loop {
        let accepted = tokio::select! {
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => accepted,
        };
        match accepted {
            Ok((stream, _)) => {
                let served = connection(stream, Arc::clone(&metadata), hop_limit);
                connections.spawn(timeout(CONNECTION_WITHIN, served));
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
}

/// Serves one request. Idle connections in the SDKs' pools would use up [`CONNECTIONS_MAX`].
async fn connection(stream: TcpStream, metadata: Arc<Metadata>, hop_limit: u32) -> io::Result<()> {
    let (socket, metadata) = (&SockRef::from(&stream).try_clone()?, &metadata);
    let service = service_fn(move |request: Request<Incoming>| async move {
        let (request, _body) = request.into_parts();
        if request.method == Method::PUT {
            limit_hops(socket, hop_limit)?;
        }
        let mut response = metadata.respond(&request).await;
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        Ok::<_, io::Error>(response)
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_WITHIN).max_buf_size(HEAD_BYTES_MAX);
    http.serve_connection(TokioIo::new(stream), service).await.map_err(io::Error::other)
}

fn limit_hops(socket: &Socket, hops: u32) -> io::Result<()> {
    // A dual-stack listener answers IPv4 clients with IPv4 packets.
    match socket.peer_addr()?.as_socket() {
        Some(peer) if peer.ip().to_canonical().is_ipv6() => socket.set_unicast_hops_v6(hops),
        Some(_) | None => socket.set_ttl_v4(hops),
    }
}
