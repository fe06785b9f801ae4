//! Serves one HTTP/1.1 connection, and decides when to close it.

use std::{
    convert::Infallible,
    io::{self, IoSlice},
    pin::{Pin, pin},
    sync::{Arc, Mutex, PoisonError},
    task::{Context, Poll},
    time::{Duration, Instant},
};

use aws_api::{ApiError, Service, protocol::xml::error_response};
use bytes::Bytes;
use http::{Request, Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::{Either, Full};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, ReadBuf},
    time::{sleep, timeout},
};
use tokio_rustls::server::TlsStream;

use super::{Client, Handler, Shared, StreamedBody};
use crate::{
    crypto::server_certificate::Certificate,
    runtime::{random, shutdown::Stop},
};

/// After a refusal, the node discards input for this long. Closing a socket with unread input
/// resets the connection, and a client that is still sending would never see the refusal.
const LINGER: Duration = Duration::from_secs(2);

/// At shutdown, a new connection gets this long for its first request, which is mostly under way.
const FIRST_REQUEST_WITHIN: Duration = Duration::from_millis(200);

/// hyper's limit on the headers of one request.
const HEADERS_MAX: usize = 100;

#[derive(Clone, Copy)]
enum Activity {
    New,
    Busy,
    Streaming,
    Idle { since: Instant, refused: bool },
}

pub(super) async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    client: Client,
    shared: Arc<Shared<impl Handler>>,
    mut stop: Stop,
) {
    let Some(certificate) = &shared.transport.certificate else {
        return serve_http(stream, client, &shared, stop).await;
    };
    let handshake = timeout(shared.limits.head_within, handshake(stream, certificate));
    let stream = tokio::select! {
        stream = handshake => stream.unwrap_or_else(|elapsed| Err(elapsed.into())),
        () = stop.stopped() => return,
    };
    match stream {
        Ok(stream) => serve_http(stream, Client { secure: true, ..client }, &shared, stop).await,
        Err(error) => tracing::debug!(%error, "a TLS handshake failed"),
    }
}

/// A client that sends plain HTTP gets an error that it can read. The node runs no such request.
async fn handshake<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    certificate: &Certificate,
) -> io::Result<TlsStream<BufReader<S>>> {
    // Larger reads bypass the buffer.
    let mut stream = BufReader::with_capacity(1, stream);
    // An HTTP method begins with a letter, and no TLS record does.
    if stream.fill_buf().await?.first().is_some_and(u8::is_ascii_alphabetic) {
        let error = ApiError::invalid_input("This port serves TLS: use an https:// URL");
        stream.write_all(refusal(StatusCode::BAD_REQUEST, &error).as_bytes()).await?;
        stream.shutdown().await?;
        let _client_is_gone =
            timeout(LINGER, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        return Err(io::Error::other("the client sent plain HTTP"));
    }
    let acceptor = certificate.acceptor();
    acceptor.ok_or_else(|| io::Error::other("the node is starting"))?.accept(stream).await
}

async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    client: Client,
    shared: &Shared<impl Handler>,
    stop: Stop,
) {
    let limits = &shared.limits;
    let activity = Mutex::new(Activity::New);
    let activity = || activity.lock().unwrap_or_else(PoisonError::into_inner);
    let service = service_fn(|request| async {
        *activity() = Activity::Busy;
        let response = StreamedBody::resolve(respond(shared, client.clone(), request).await);
        let refused = !response.status().is_success();
        *activity() = match response.body() {
            Either::Left(_) => Activity::Idle { since: Instant::now(), refused },
            Either::Right(_) => Activity::Streaming,
        };
        Ok::<_, Infallible>(response)
    });
    let unwanted = async {
        sleep(limits.head_within / if client.place.0.is_spare { 5 } else { 1 }).await;
        while !matches!(*activity(), Activity::New) {
            shared.crowded.notified().await;
            if let Activity::Idle { since, .. } = *activity()
                && since.elapsed() >= limits.head_within
            {
                return;
            }
        }
    };
    let stopped = stopped(stop, || matches!(*activity(), Activity::New));
    let mut socket = Socket { stream, head_too_large: false };
    let (result, ended_by_itself) = {
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(limits.idle_within)
            .keep_alive(!client.place.0.is_spare)
            .max_buf_size(limits.head_bytes_max)
            .serve_connection(TokioIo::new(&mut socket), service);
        let mut connection = pin!(connection);
        let ended = tokio::select! {
            biased;
            result = connection.as_mut() => Some(result),
            () = unwanted => None,
            () = stopped => None,
        };
        match ended {
            Some(result) => (result, true),
            None if matches!(*activity(), Activity::New) => return,
            None if matches!(*activity(), Activity::Streaming) => {
                // A client that has stopped reading must not delay the shutdown.
                let Ok(result) = timeout(LINGER, connection).await else { return };
                (result, false)
            }
            None => {
                connection.as_mut().graceful_shutdown();
                (connection.await, false)
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(%error, "a connection ended early");
    }
    let refused = ended_by_itself && matches!(*activity(), Activity::Idle { refused: true, .. });
    close(socket, refused, limits.head_bytes_max).await;
}

async fn close<S: AsyncRead + AsyncWrite + Unpin>(
    socket: Socket<S>,
    refused: bool,
    head_bytes_max: usize,
) {
    let Socket { mut stream, head_too_large } = socket;
    let close = async {
        if head_too_large {
            stream.write_all(head_refusal(head_bytes_max).as_bytes()).await?;
        }
        stream.shutdown().await?;
        if head_too_large || refused {
            tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
        }
        io::Result::Ok(())
    };
    let _client_is_gone = timeout(LINGER, close).await;
}

/// Ends at shutdown, but lets a new connection send its first request.
async fn stopped(mut stop: Stop, is_new: impl Fn() -> bool) {
    stop.stopped().await;
    let until = Instant::now() + FIRST_REQUEST_WITHIN;
    while is_new() && Instant::now() < until {
        sleep(FIRST_REQUEST_WITHIN / 20).await;
    }
}

async fn respond(
    shared: &Shared<impl Handler>,
    mut client: Client,
    request: Request<Incoming>,
) -> Response<Full<Bytes>> {
    let (proxies, peer) = (&shared.transport.proxies, client.address.ip());
    let Some(source) = proxies.source(peer, request.headers()) else {
        // With the proxy's own address, the request could pass a condition on `aws:SourceIp`.
        let error = ApiError::invalid_input("X-Forwarded-For has an entry that is no IP address");
        let body = error_response(Service::Iam, &error, &random::uuid());
        let response =
            Response::builder().status(StatusCode::BAD_REQUEST).header(CONTENT_TYPE, "text/xml");
        return response.body(body.into()).expect("the header is well formed");
    };
    client.connection = (client.address, client.secure);
    client.address.set_ip(source.address);
    client.is_proxy = source.is_proxy;
    client.secure = proxies.secure(peer, request.headers()).unwrap_or(client.secure);
    shared.handler.handle(client, request).await
}

fn head_refusal(bytes_max: usize) -> String {
    let message = format!(
        "The URL and headers are over the limit of {bytes_max} bytes or {HEADERS_MAX} headers"
    );
    let error =
        ApiError { code: "RequestHeaderSectionTooLarge", ..ApiError::invalid_input(message) };
    refusal(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE, &error)
}

/// Returns a whole reply, for a request that hyper does not pass on.
fn refusal(status: StatusCode, error: &ApiError) -> String {
    let body = error_response(Service::Iam, error, &random::uuid());
    format!(
        "HTTP/1.1 {status}\r\nconnection: close\r\n\
         content-type: text/xml\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// The stream as hyper sees it. hyper answers an oversized head by itself, with an empty body and
/// no hook. This wrapper drops that reply and hyper's shutdown, so the node can name the limit.
struct Socket<S> {
    stream: S,
    head_too_large: bool,
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_read(task, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        task: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(task, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        task: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let [head] = pieces
            && head.starts_with(b"HTTP/1.1 431 ")
            && head.ends_with(b"\r\n\r\n")
        {
            self.head_too_large = true;
            return Poll::Ready(Ok(head.len()));
        }
        Pin::new(&mut self.stream).poll_write_vectored(task, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(task)
    }

    fn poll_shutdown(self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(task)
    }
}
