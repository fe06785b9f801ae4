//! What the bare machine does: the disk, and gRPC without a store behind it.
//!
//! **Invariants.** The disk's floor does what a durable write cannot do without, one at a time.
//!
//! **Must not know:** the cluster.

use std::{
    fs::File,
    io::Write as _,
    net::SocketAddr,
    path::Path,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use http_body_util::BodyExt as _;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use model::Secret;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, PKCS_ECDSA_P256_SHA256,
};
use rpc::{
    tls::{self, ANY_NODE, Identity},
    v1::authorization_server::{Authorization, AuthorizationServer},
};
use tokio::{
    net::TcpListener,
    sync::oneshot,
    task::{JoinHandle, JoinSet},
};
use tokio_stream::StreamExt as _;
use tonic::{Request, Response, Status, Streaming, transport::server::TcpIncoming};
use wire::v1::{BatchCheckReply, BatchCheckRequest, CheckReply, CheckRequest, Verdict};

use crate::{
    error::Error,
    load::Latencies,
    process::{Server, free_addresses},
};

const PAGE_BYTES: usize = 4096;
/// The file in which [`serve`] leaves the address and the CA of its gRPC server.
const GRPC_FILE: &str = "grpc";

/// Appends of one page to a file, each on disk before the next.
pub(crate) async fn appends(place: &Path, length: Duration) -> Result<Latencies, Error> {
    let directory = directory(place)?;
    let path = directory.path().join("appended");
    tokio::task::spawn_blocking(move || {
        let mut file = File::create(path).map_err(|error| Error::Io("create a file", error))?;
        repeat(length, || {
            file.write_all(&[0x5a; PAGE_BYTES]).map_err(|error| Error::Io("append", error))?;
            file.sync_all().map_err(|error| Error::Io("sync the file", error))
        })
    })
    .await?
}

fn directory(place: &Path) -> Result<tempfile::TempDir, Error> {
    let directory = tempfile::Builder::new().prefix("writ-floor-").tempdir_in(place);
    directory.map_err(|error| Error::Io("make a directory", error))
}

fn repeat(
    length: Duration,
    mut once: impl FnMut() -> Result<(), Error>,
) -> Result<Latencies, Error> {
    let begin = Instant::now();
    let mut samples = Vec::new();
    while begin.elapsed() < length {
        let start = Instant::now();
        once()?;
        samples.push(start.elapsed());
    }
    Ok(Latencies::new(samples, begin.elapsed()))
}

/// Says yes to everything.
struct Yes;

#[tonic::async_trait]
impl Authorization for Yes {
    type StreamCheckStream = tonic::codegen::BoxStream<CheckReply>;

    async fn stream_check(
        &self,
        request: Request<Streaming<CheckRequest>>,
    ) -> Result<Response<Self::StreamCheckStream>, Status> {
        Ok(Response::new(Box::pin(request.into_inner().map(|check| check.map(|_| yes())))))
    }

    async fn check(&self, _: Request<CheckRequest>) -> Result<Response<CheckReply>, Status> {
        Ok(Response::new(yes()))
    }

    async fn batch_check(
        &self,
        request: Request<BatchCheckRequest>,
    ) -> Result<Response<BatchCheckReply>, Status> {
        let replies = request.get_ref().checks.iter().map(|_| yes()).collect();
        Ok(Response::new(BatchCheckReply { replies }))
    }
}

fn yes() -> CheckReply {
    CheckReply { verdict: Verdict::Allow.into(), ..CheckReply::default() }
}

/// A server with a node's TLS and transport that verifies no signature and decides nothing.
pub(crate) struct BareServer {
    /// `host:port`.
    pub(crate) address: String,
    /// The CA's certificate, PEM.
    pub(crate) ca_pem: String,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), tonic::transport::Error>>,
}

impl BareServer {
    /// Starts it. Must be called in a tokio runtime.
    pub(crate) fn start() -> Result<Self, Error> {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let ca = CertifiedIssuer::self_signed(params, key)?;
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        let certificate = CertificateParams::new([ANY_NODE.to_owned()])?.signed_by(&key, &ca)?;
        let identity = Identity {
            chain_pem: certificate.pem() + &ca.pem(),
            key_pem: Secret::new(key.serialize_pem()),
        };
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into())
            .map_err(|error| Error::Io("listen", error))?
            .with_nodelay(Some(true));
        let address = incoming.local_addr().map_err(|error| Error::Io("listen", error))?;
        let (stop, stopped) = oneshot::channel::<()>();
        let router = tls::server(&identity, &ca.pem())?
            .add_service(AuthorizationServer::from_arc(Arc::new(Yes)));
        let task = tokio::spawn(async move {
            router.serve_with_incoming_shutdown(incoming, async { drop(stopped.await) }).await
        });
        Ok(Self { address: address.to_string(), ca_pem: ca.pem(), stop, task })
    }

    /// Stops it.
    pub(crate) async fn stop(self) -> Result<(), Error> {
        // It has stopped already if nobody listens.
        let _ = self.stop.send(());
        Ok(self.task.await??)
    }
}

/// Starts [`serve`] in a process of its own. Also returns its gRPC address and its CA.
pub(crate) async fn spawn_servers(place: &Path) -> Result<(Server, String, String), Error> {
    let [address] = free_addresses()?;
    let prepare = |directory: &Path| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["bare-servers", "--listen", &address.to_string(), "--directory"]);
        command.arg(directory);
        Ok(command)
    };
    let server = Server::spawn(place, address, prepare)?.listening().await?;
    let text = std::fs::read_to_string(server.directory().join(GRPC_FILE));
    let text = text.map_err(|error| Error::Io("find the baseline's gRPC server", error))?;
    let (grpc, ca_pem) = text.split_once('\n').unwrap_or_default();
    Ok((server, grpc.to_owned(), ca_pem.to_owned()))
}

/// Runs a [`BareServer`], and an HTTP/1.1 server that parses each JSON check and allows it.
pub(crate) async fn serve(address: SocketAddr, directory: &Path) -> Result<String, Error> {
    let (grpc, failed) = (BareServer::start()?, |error| Error::Io("listen", error));
    let described = format!("{}\n{}", grpc.address, grpc.ca_pem);
    std::fs::write(directory.join(GRPC_FILE), described).map_err(failed)?;
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let mut connections = JoinSet::new();
    loop {
        let (stream, _) = listener.accept().await.map_err(failed)?;
        let _closed = stream.set_nodelay(true);
        let served =
            http1::Builder::new().serve_connection(TokioIo::new(stream), service_fn(allow_all));
        connections.spawn(served);
    }
}

async fn allow_all(request: http::Request<Incoming>) -> Result<http::Response<String>, Error> {
    #[derive(serde::Deserialize)]
    struct Body {
        checks: Option<Vec<serde::de::IgnoredAny>>,
    }
    const YES: &str = r#"{"allowed":true,"verdict":"allow"}"#;
    let Body { checks } = serde_json::from_slice(&request.collect().await?.to_bytes())?;
    let batch =
        |checks: Vec<_>| format!(r#"{{"results":[{}]}}"#, vec![YES; checks.len()].join(","));
    Ok(http::Response::new(checks.map_or_else(|| YES.to_owned(), batch)))
}
