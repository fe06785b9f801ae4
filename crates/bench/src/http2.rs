//! A gRPC client that sends prepared messages, with many calls on each connection.

use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use h2::{RecvStream, SendStream, client::SendRequest};
use http::{HeaderValue, Request, Uri, header};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore,
        pki_types::{CertificateDer, ServerName, pem::PemObject as _},
    },
};

use crate::{error::Error, http1};

const WINDOW_BYTES: u32 = 4 << 20;
/// gRPC puts a flag and a length before each message.
const PREFIX_BYTES: usize = 5;

/// One method on one connection. Clones share the connection.
#[derive(Clone)]
pub(crate) struct Method {
    sender: SendRequest<Bytes>,
    uri: Uri,
    bearer: Option<HeaderValue>,
}

/// The replies of one call.
pub(crate) struct Replies {
    stream: RecvStream,
    buffer: BytesMut,
}

/// Returns messages in gRPC's framing.
pub(crate) fn framed(messages: &[impl Message]) -> Bytes {
    let mut bytes = Vec::new();
    for message in messages {
        bytes.push(0);
        bytes.extend(u32::try_from(message.encoded_len()).unwrap_or(u32::MAX).to_be_bytes());
        bytes.extend(message.encode_to_vec());
    }
    bytes.into()
}

impl Method {
    /// Connects without TLS or a credential.
    pub(crate) async fn plain(address: &str, path: &str) -> Result<Self, Error> {
        Self::over(http1::connect(address).await?, &format!("http://{address}{path}")).await
    }

    /// Connects to a node, and sends `bearer` with each call.
    pub(crate) async fn of_node(
        (address, ca_pem): (&str, &str),
        path: &str,
        bearer: &str,
    ) -> Result<Self, Error> {
        let mut roots = RootCertStore::empty();
        roots
            .add_parsable_certificates(CertificateDer::pem_slice_iter(ca_pem.as_bytes()).flatten());
        let mut config = ClientConfig::builder_with_provider(https::provider())
            .with_safe_default_protocol_versions()
            .map_err(protocol)?
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        let name = ServerName::try_from(rpc::tls::ANY_NODE).map_err(protocol)?;
        let tcp = http1::connect(address).await?;
        let tls =
            TlsConnector::from(Arc::new(config)).connect(name, tcp).await.map_err(protocol)?;
        let method = Self::over(tls, &format!("https://{address}{path}")).await?;
        Ok(Self { bearer: Some(bearer.parse().map_err(protocol)?), ..method })
    }

    async fn over(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        uri: &str,
    ) -> Result<Self, Error> {
        let mut builder = h2::client::Builder::new();
        builder.initial_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        let (sender, connection) = builder.handshake(stream).await.map_err(protocol)?;
        // The task ends with the last sender. A call that it breaks reports the error.
        drop(tokio::spawn(connection));
        Ok(Self { sender, uri: uri.parse().map_err(protocol)?, bearer: None })
    }

    /// Makes a unary call with a framed message.
    pub(crate) async fn call<R: Message + Default>(&mut self, message: Bytes) -> Result<R, Error> {
        let (reply, mut requests) = self.begin().await?;
        requests.send_data(message, true).map_err(protocol)?;
        let mut replies = Replies::of(reply).await?;
        let reply = replies.next().await?;
        // Dropping an unfinished stream would reset it.
        while replies.stream.data().await.is_some() {}
        Ok(reply)
    }

    /// Opens a bidirectional stream.
    pub(crate) async fn stream(&mut self) -> Result<(SendStream<Bytes>, Replies), Error> {
        let (reply, requests) = self.begin().await?;
        Ok((requests, Replies::of(reply).await?))
    }

    async fn begin(&mut self) -> Result<(h2::client::ResponseFuture, SendStream<Bytes>), Error> {
        let mut request = Request::post(self.uri.clone()).body(()).map_err(protocol)?;
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        headers.insert(header::TE, HeaderValue::from_static("trailers"));
        headers.extend(self.bearer.clone().map(|bearer| (header::AUTHORIZATION, bearer)));
        std::future::poll_fn(|task| self.sender.poll_ready(task)).await.map_err(protocol)?;
        self.sender.send_request(request, false).map_err(protocol)
    }
}

impl Replies {
    async fn of(reply: h2::client::ResponseFuture) -> Result<Self, Error> {
        let (head, stream) = reply.await.map_err(protocol)?.into_parts();
        match tonic::Status::from_header_map(&head.headers) {
            Some(status) => Err(status.into()),
            None => Ok(Self { stream, buffer: BytesMut::new() }),
        }
    }

    /// Returns the next message. The end of the stream is an error.
    pub(crate) async fn next<R: Message + Default>(&mut self) -> Result<R, Error> {
        loop {
            if let Some(([_, length @ ..], rest)) = self.buffer.split_first_chunk::<PREFIX_BYTES>()
                && let Some(bytes) = rest.get(..u32::from_be_bytes(*length) as usize)
            {
                let (message, used) = (R::decode(bytes), PREFIX_BYTES + bytes.len());
                self.buffer.advance(used);
                return message.map_err(protocol);
            }
            let Some(data) = self.stream.data().await else {
                return Err(protocol(format!("a call ended: {:?}", self.stream.trailers().await)));
            };
            let data = data.map_err(protocol)?;
            self.stream.flow_control().release_capacity(data.len()).map_err(protocol)?;
            self.buffer.extend_from_slice(&data);
        }
    }
}

pub(crate) fn protocol(error: impl std::fmt::Display) -> Error {
    Error::Protocol(error.to_string())
}
