//! A node's certificate and trusted CAs, replaceable while the node runs.
//!
//! tonic fixes its TLS settings when it builds a server or a channel, so this module performs the
//! handshakes itself.
//!
//! **Invariants.** Each handshake uses the newest credentials, also when an old channel reconnects.
//! A replacement closes no connection, and no earlier TLS session can be resumed after it.

mod links;
mod presented;

use std::{
    fmt, io,
    sync::{Arc, PoisonError, RwLock},
};

use http::Uri;
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use rustls::{
    ClientConfig, Error, NamedGroup, RootCertStore, ServerConfig,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier as _},
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
    server::WebPkiClientVerifier,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, TlsConnector, client, server};
use tonic::transport::{Channel, Endpoint};
use tower::{BoxError, ServiceExt as _, service_fn, util::BoxService};

use self::links::Link;
pub use self::{
    links::{Links, Peers},
    presented::Presented,
};
use crate::{
    own_certificate::OwnClient,
    tls::{HANDSHAKE_TIMEOUT, Identity, provider},
};

/// One version of a node's certificate and trusted CAs.
pub struct Credentials {
    /// The certificate chain and its key.
    pub identity: Identity,
    /// The trusted CA certificates, newest first, as PEM.
    pub ca_pem: String,
    acceptor: TlsAcceptor,
    http_acceptor: TlsAcceptor,
    connector: TlsConnector,
    anonymous: TlsConnector,
}

impl Credentials {
    /// Parses the parts. The certificate may have expired.
    ///
    /// # Errors
    /// When a part does not parse, or the key does not match the certificate.
    pub fn new(identity: Identity, ca_pem: String) -> Result<Self, Error> {
        let (roots, chain) = (roots(&ca_pem)?, certificates(&identity.chain_pem));
        let key = PrivateKeyDer::from_pem_slice(identity.key_pem.expose().as_bytes())
            .map_err(|_| unusable("the private key is not PEM"))?;
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider());
        let others = clients.allow_unauthenticated().build().map_err(unusable)?;
        let mut server = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::new(OwnClient { own: chain.first().cloned(), others }))
            .with_single_cert(chain.clone(), key.clone_key())?;
        let mut http = ServerConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(server.cert_resolver.clone());
        http.alpn_protocols = vec![b"http/1.1".to_vec()];
        let client = ClientConfig::builder_with_provider(with_small_handshake())
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let mut anonymous = client.clone().with_no_client_auth();
        let mut client = client.with_client_auth_cert(chain, key)?;
        server.alpn_protocols = vec![b"h2".to_vec()];
        client.alpn_protocols = vec![b"h2".to_vec()];
        anonymous.alpn_protocols = vec![b"h2".to_vec()];
        let (acceptor, connector) = (Arc::new(server).into(), Arc::new(client).into());
        let (http_acceptor, anonymous) = (Arc::new(http).into(), Arc::new(anonymous).into());
        Ok(Self { identity, ca_pem, acceptor, http_acceptor, connector, anonymous })
    }

    /// Returns an acceptor for HTTP/1.1, which asks for no client certificate.
    pub fn http_acceptor(&self) -> TlsAcceptor {
        self.http_acceptor.clone()
    }

    /// Checks that a client that trusts `ca_pem` would accept this certificate for `name`.
    ///
    /// # Errors
    /// With the reason for which the client would refuse it.
    pub fn verify(&self, ca_pem: &str, name: &str) -> Result<(), Error> {
        let verifier = WebPkiServerVerifier::builder_with_provider(roots(ca_pem)?, provider());
        let verifier = verifier.build().map_err(unusable)?;
        let chain = certificates(&self.identity.chain_pem);
        let (leaf, issuers) = chain.split_first().ok_or(Error::NoCertificatesPresented)?;
        let name = ServerName::try_from(name).map_err(unusable)?;
        verifier.verify_server_cert(leaf, issuers, &name, &[], UnixTime::now()).map(drop)
    }
}

/// A shared handle on a node's current [`Credentials`].
#[derive(Clone)]
pub struct NodeTls {
    credentials: Arc<RwLock<Arc<Credentials>>>,
    links: Arc<Links>,
    is_anonymous: bool,
}

pub(crate) type Connector = BoxService<Uri, TokioIo<client::TlsStream<Link>>, BoxError>;

impl NodeTls {
    /// Returns a handle that starts with `credentials`.
    pub fn new(credentials: Credentials) -> Self {
        let credentials = Arc::new(RwLock::new(Arc::new(credentials)));
        Self { credentials, links: Arc::default(), is_anonymous: false }
    }

    /// Returns a handle for the same node that shows no certificate when it connects.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        Self { is_anonymous: true, ..self.clone() }
    }

    /// Returns the node's outgoing connections.
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// Returns the credentials in use.
    pub fn current(&self) -> Arc<Credentials> {
        self.credentials.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Uses `credentials` for all later handshakes.
    pub fn replace(&self, credentials: Credentials) {
        *self.credentials.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(credentials);
    }

    /// Performs the server's side of a handshake.
    ///
    /// # Errors
    /// When the handshake fails or takes longer than [`HANDSHAKE_TIMEOUT`].
    pub async fn accept<S>(self, stream: S) -> io::Result<server::TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let handshake = self.current().acceptor.accept(stream);
        timeout(HANDSHAKE_TIMEOUT, handshake).await?
    }

    /// Returns a channel over an open connection, once the server has proved `name`. The channel
    /// does not connect again.
    ///
    /// # Errors
    /// When the handshake fails or takes longer than [`HANDSHAKE_TIMEOUT`].
    pub async fn connect_over<S>(
        &self,
        stream: S,
        name: &crate::tls::ServerName,
    ) -> Result<Channel, BoxError>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let handshake =
            self.current().connector.connect(ServerName::try_from(name.text())?, stream);
        let mut stream = Some(TokioIo::new(timeout(HANDSHAKE_TIMEOUT, handshake).await??));
        let once =
            service_fn(move |_| std::future::ready(stream.take().ok_or("the tunnel has ended")));
        let endpoint =
            Endpoint::from_static("http://tunnel").origin(Uri::from_static("https://tunnel"));
        Ok(endpoint.connect_with_connector(once).await?)
    }

    /// Returns a connector that accepts only a server with this name.
    pub(crate) fn connector(&self, name: &str) -> Connector {
        let (this, name) = (self.clone(), name.to_owned());
        BoxService::new(service_fn(move |uri| this.clone().connect(uri, name.clone())))
    }

    async fn connect(
        self,
        uri: Uri,
        name: String,
    ) -> Result<TokioIo<client::TlsStream<Link>>, BoxError> {
        let stream = self.open(uri, &name).await?;
        let current = self.current();
        let connector = if self.is_anonymous { &current.anonymous } else { &current.connector };
        let handshake = connector.connect(ServerName::try_from(name)?, stream);
        let stream = timeout(HANDSHAKE_TIMEOUT, handshake).await;
        Ok(TokioIo::new(stream.map_err(|_| "the TLS handshake timed out")??))
    }

    async fn open(&self, uri: Uri, name: &str) -> Result<Link, BoxError> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(HANDSHAKE_TIMEOUT));
        Ok(self.links.admit(name, tcp.oneshot(uri).await?.into_inner())?)
    }
}

impl fmt::Debug for NodeTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeTls(..)")
    }
}

impl PartialEq for NodeTls {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.credentials, &other.credentials)
            && self.is_anonymous == other.is_anonymous
    }
}

impl Eq for NodeTls {}

/// Returns the certificates in `pem`, up to the first damaged one.
pub fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok).collect()
}

/// Returns true if two PEM texts have a certificate in common.
pub fn share_a_certificate(one: &str, other: &str) -> bool {
    let other = certificates(other);
    certificates(one).iter().any(|certificate| other.contains(certificate))
}

fn roots(ca_pem: &str) -> Result<Arc<RootCertStore>, Error> {
    let mut roots = RootCertStore::empty();
    certificates(ca_pem).into_iter().try_for_each(|ca| roots.add(ca))?;
    Ok(Arc::new(roots))
}

/// Offers only X25519. A post-quantum key share fills a whole packet, so no handshake would end on
/// a link that drops large packets, and the node could not name that fault.
fn with_small_handshake() -> Arc<CryptoProvider> {
    let mut provider = Arc::unwrap_or_clone(provider());
    provider.kx_groups.retain(|group| group.name() == NamedGroup::X25519);
    Arc::new(provider)
}

fn unusable(cause: impl fmt::Display) -> Error {
    Error::General(cause.to_string())
}
