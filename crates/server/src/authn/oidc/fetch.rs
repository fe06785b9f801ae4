//! Documents of an identity provider's host, over HTTPS.
//!
//! **Invariants.** A request goes to the host and port that its URL names, at an address that was
//! looked at when it was connected to: without leave, only to a public one. The host's certificate
//! is for its name and in time, and a document says whether an authority that the node trusts
//! vouches for it: if none does, the document counts for nothing unless the provider's thumbprints
//! do. Nothing is redirected; answers are bounded in bytes and time.
//!
//! **Must not know:** what a document says, whose host it is, thumbprints of providers.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use http::{Request, StatusCode, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::rt::TokioIo;
use identity::{iam::oidc_provider::Thumbprint, sts::web_identity::Voucher};
use ring::digest;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error as TlsError, RootCertStore,
    SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject as _},
    server::ParsedCertificate,
};
use thiserror::Error;
use tokio::{net::TcpStream, task::JoinSet, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};

/// The longest document, in bytes.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
/// How long one may take, from the look-up of the host's name on.
const FETCH_WITHIN: Duration = Duration::from_secs(5);
/// Addresses of a host that are tried at once.
const ADDRESSES_MAX: usize = 8;

/// Certificates of a host that are looked at.
const CERTIFICATES_MAX: usize = 8;

/// Why there is no document.
#[derive(Debug, Error)]
pub(super) enum FetchError {
    #[error("it took longer than {FETCH_WITHIN:?}")]
    Late,
    #[error("the host's name cannot be looked up: {0}")]
    Lookup(io::Error),
    #[error("the host has no public address, and `web_identity.private_addresses` is not set")]
    NoPublicAddress,
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("the URL is none that can be asked")]
    Url,
    #[error("HTTP failed: {0}")]
    Http(hyper::Error),
    #[error("the host answers with status {0}")]
    Status(StatusCode),
    #[error("the document is longer than {DOCUMENT_BYTES_MAX} bytes, or ends early")]
    Document,
}

/// Why nothing can be fetched at all.
#[derive(Debug, Error)]
pub enum TrustError {
    /// The file of certificates that hosts must be vouched for by.
    #[error("cannot read the certificates of `web_identity.ca_file`: {0}")]
    CaFile(String),
    /// The system's certificates.
    #[error("the system's certificates cannot be used: {0}")]
    System(String),
}

/// Which addresses may be connected to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Addresses {
    Public,
    Any,
}

/// Where something is: `https://HOST[:PORT]PATH`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct HttpsUrl {
    host: String,
    port: u16,
    path: String,
}

impl HttpsUrl {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let uri: http::Uri = text.parse().ok()?;
        let authority = uri.authority()?;
        let plain = uri.scheme_str() == Some("https") && !authority.as_str().contains('@');
        plain.then(|| Self {
            host: authority.host().to_ascii_lowercase(),
            port: authority.port_u16().unwrap_or(443),
            path: uri.path_and_query().map_or("/", |path| path.as_str()).to_owned(),
        })
    }
}

/// A document, and who vouches for the host that it came from.
#[derive(Debug)]
pub(super) struct Document {
    pub(super) bytes: Bytes,
    pub(super) voucher: Voucher,
}

/// Fetches documents.
pub(super) struct Fetcher {
    tls: TlsConnector,
    /// `None` if there is no authority.
    authorities: Option<Arc<WebPkiServerVerifier>>,
    addresses: Addresses,
}

impl Fetcher {
    /// Has the certificates in a file vouch for hosts, or else the system's.
    pub(super) fn new(ca_file: Option<&Path>, addresses: Addresses) -> Result<Self, TrustError> {
        let mut roots = RootCertStore::empty();
        match ca_file {
            Some(path) => {
                let wrong = |error: &dyn std::fmt::Display| TrustError::CaFile(error.to_string());
                let all = CertificateDer::pem_file_iter(path).map_err(|error| wrong(&error))?;
                for certificate in all {
                    let certificate = certificate.map_err(|error| wrong(&error))?;
                    roots.add(certificate).map_err(|error| wrong(&error))?;
                }
                if roots.is_empty() {
                    return Err(wrong(&"there are none"));
                }
            }
            // A machine may have none: thumbprints alone vouch for hosts then.
            None => {
                let loaded = rustls_native_certs::load_native_certs();
                let (added, ignored) = roots.add_parsable_certificates(loaded.certs);
                tracing::debug!(added, ignored, "read the system's certificates");
            }
        }
        let provider = provider();
        let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| TrustError::System(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(OwnCertificate(provider)))
            .with_no_client_auth();
        Ok(Self {
            tls: TlsConnector::from(Arc::new(config)),
            authorities: verifier(roots),
            addresses,
        })
    }

    /// The document at a URL.
    pub(super) async fn get(&self, url: &HttpsUrl) -> Result<Document, FetchError> {
        timeout(FETCH_WITHIN, self.fetch(url)).await.map_err(|_| FetchError::Late)?
    }

    async fn fetch(&self, url: &HttpsUrl) -> Result<Document, FetchError> {
        let stream = self.connect(url).await?;
        let sent = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let voucher = self.voucher(sent, &url.host);
        let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
        let (mut sender, connection) = handshake.await.map_err(FetchError::Http)?;
        let authority = match url.port {
            443 => url.host.clone(),
            port => format!("{}:{port}", url.host),
        };
        let request = Request::get(&url.path)
            .header(header::HOST, authority)
            .header(header::ACCEPT, "application/json")
            .header(header::USER_AGENT, "writ")
            .body(Empty::<Bytes>::new())
            .map_err(|_| FetchError::Url)?;
        // Whichever ends first: the connection is driven as long as the answer is read.
        let answer = async {
            let response = sender.send_request(request).await.map_err(FetchError::Http)?;
            if response.status() != StatusCode::OK {
                return Err(FetchError::Status(response.status()));
            }
            let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX).collect().await;
            Ok(body.map_err(|_| FetchError::Document)?.to_bytes())
        };
        tokio::pin!(answer);
        let bytes = tokio::select! {
            bytes = &mut answer => bytes?,
            ended = connection => {
                ended.map_err(FetchError::Http)?;
                answer.await?
            }
        };
        Ok(Document { bytes, voucher })
    }

    fn voucher(&self, sent: &[CertificateDer<'_>], host: &str) -> Voucher {
        match &self.authorities {
            Some(authorities) if verify(authorities, sent, host).is_ok() => Voucher::Authority,
            Some(_) | None => {
                Voucher::Certificates(vouching(sent, host).filter_map(thumbprint).collect())
            }
        }
    }

    async fn connect(&self, url: &HttpsUrl) -> Result<TlsStream<TcpStream>, FetchError> {
        let name = ServerName::try_from(url.host.clone()).map_err(|_| FetchError::Url)?;
        let found = tokio::net::lookup_host((url.host.as_str(), url.port)).await;
        let found = found.map_err(FetchError::Lookup)?;
        let may = |address: &SocketAddr| match self.addresses {
            Addresses::Any => true,
            Addresses::Public => is_public(address.ip()),
        };
        self.first(&name, found.filter(may)).await
    }

    /// A connection to whichever of a host's addresses answers first: some may not answer at all.
    async fn first(
        &self,
        name: &ServerName<'static>,
        addresses: impl Iterator<Item = SocketAddr>,
    ) -> Result<TlsStream<TcpStream>, FetchError> {
        let mut tried = JoinSet::new();
        for address in addresses.take(ADDRESSES_MAX) {
            let (tls, name) = (self.tls.clone(), name.clone());
            tried.spawn(async move { tls.connect(name, TcpStream::connect(address).await?).await });
        }
        let mut last = FetchError::NoPublicAddress;
        while let Some(ended) = tried.join_next().await {
            match ended.unwrap_or_else(|error| Err(error.into())) {
                Ok(stream) => return Ok(stream),
                Err(error) => last = FetchError::Connect(error),
            }
        }
        Err(last)
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// What looks for a chain to one of these; `None` if there are none.
fn verifier(roots: RootCertStore) -> Option<Arc<WebPkiServerVerifier>> {
    WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build().ok()
}

/// Whether what a host sent leads to one that the verifier knows, is for the host and in time.
fn verify(
    verifier: &WebPkiServerVerifier,
    sent: &[CertificateDer<'_>],
    host: &str,
) -> Result<(), TlsError> {
    let none = || TlsError::InvalidCertificate(CertificateError::BadEncoding);
    let (own, others) = sent.split_first().ok_or_else(none)?;
    let name = ServerName::try_from(host).map_err(|_| none())?;
    verifier.verify_server_cert(own, others, &name, &[], UnixTime::now()).map(drop)
}

/// Of the certificates that a host sent its own, and those that its own can be traced back to: it
/// may send any others, for they are public.
fn vouching<'a>(
    sent: &'a [CertificateDer<'a>],
    host: &str,
) -> impl Iterator<Item = &'a CertificateDer<'a>> {
    let vouches = move |certificate: &CertificateDer<'_>| {
        let mut roots = RootCertStore::empty();
        roots.add(certificate.clone().into_owned()).ok()?;
        verify(&*verifier(roots)?, sent, host).ok()
    };
    let counts = move |(at, one): &(usize, &CertificateDer<'_>)| *at == 0 || vouches(one).is_some();
    sent.iter()
        .take(CERTIFICATES_MAX)
        .enumerate()
        .filter(counts)
        .map(|(_, certificate)| certificate)
}

/// Takes any certificate that is for the host and in time, whoever vouches for it.
#[derive(Debug)]
struct OwnCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for OwnCertificate {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        _others: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        let mut roots = RootCertStore::empty();
        roots.add(own.clone().into_owned())?;
        let verifier = verifier(roots).ok_or(CertificateError::BadEncoding)?;
        match verifier.verify_server_cert(own, &[], host, &[], now) {
            // It is another's, who may have its name. Its time came before, its name comes after.
            Err(TlsError::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            )) => {
                verify_server_name(&ParsedCertificate::try_from(own)?, host)?;
                Ok(ServerCertVerified::assertion())
            }
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls12_signature(message, own, signed, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls13_signature(message, own, signed, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

/// AWS: a thumbprint is the SHA-1 of a certificate.
fn thumbprint(certificate: &CertificateDer<'_>) -> Option<Thumbprint> {
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, certificate);
    let hex: String = hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    hex.parse().ok()
}

/// Whether an address is anybody's on the internet: none of a private network, of this machine or
/// of special use (RFC 6890).
fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    !matches!(
        (a, b, c),
        (0 | 10 | 127 | 224.., ..)
            | (100, 64..=127, _)
            | (169, 254, _)
            | (172, 16..=31, _)
            | (192, 0, 0 | 2)
            | (192, 88, 99)
            | (192, 168, _)
            | (198, 18 | 19, _)
            | (198, 51, 100)
            | (203, 0, 113)
    )
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    if let Some(address) = address.to_ipv4_mapped() {
        return is_public_v4(address);
    }
    // Global unicast, but for documentation and what has an IPv4 address inside (Teredo, 6to4).
    match address.segments() {
        [0x2001, 0..=0x1ff | 0xdb8, ..] | [0x2002 | 0x3fff, ..] => false,
        [first, ..] => first >> 13 == 1,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
    use rustls::{ServerConfig, pki_types::PrivateKeyDer};
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    use super::*;

    const HOST: &str = "idp.example.com";

    fn authority() -> CertifiedIssuer<'static, KeyPair> {
        let mut params = CertificateParams::new([HOST.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
    }

    fn host(authority: &CertifiedIssuer<'_, KeyPair>) -> (Certificate, KeyPair) {
        let (params, key) = (CertificateParams::new([HOST.to_owned()]), KeyPair::generate());
        let key = key.unwrap();
        (params.unwrap().signed_by(&key, authority).unwrap(), key)
    }

    #[tokio::test]
    async fn an_address_that_says_nothing_keeps_no_other_from_answering() {
        let authority = authority();
        let (own, key) = host(&authority);
        let directory = tempfile::tempdir().unwrap();
        let trusted = directory.path().join("ca.pem");
        std::fs::write(&trusted, authority.pem()).unwrap();
        let fetcher = Fetcher::new(Some(&trusted), Addresses::Any).unwrap();
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(
                vec![own.der().clone()],
                PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
            );
        let tls = TlsAcceptor::from(Arc::new(config.unwrap()));
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [&silent, &host].map(|listener| listener.local_addr().unwrap());
        let name = HOST.try_into().unwrap();
        let answer = async { tls.accept(host.accept().await.unwrap().0).await };
        let (asked, answered) = tokio::join!(fetcher.first(&name, addresses.into_iter()), answer);
        assert!(asked.is_ok() && answered.is_ok());
    }

    #[test]
    fn a_certificate_must_be_for_its_host_and_in_time_whoever_vouches_for_it() {
        let (ca, other) = (authority(), authority());
        let (own, _) = host(&ca);
        let takes = |host: &str, secs| {
            let (name, now) = (host.try_into().unwrap(), Duration::from_secs(secs));
            let now = UnixTime::since_unix_epoch(now);
            OwnCertificate(provider()).verify_server_cert(own.der(), &[], &name, &[], now).is_ok()
        };
        let now = UnixTime::now().as_secs();
        assert!(takes(HOST, now));
        assert!(!takes("other.example.com", now) && !takes(HOST, 0) && !takes(HOST, 1 << 40));
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("ca.pem");
        let sent = [own.der().clone()];
        let voucher = |authority: &CertifiedIssuer<'_, KeyPair>, host| {
            std::fs::write(&file, authority.pem()).unwrap();
            Fetcher::new(Some(&file), Addresses::Any).unwrap().voucher(&sent, host)
        };
        let own = Voucher::Certificates(vec![thumbprint(&sent[0]).unwrap()]);
        assert_eq!(voucher(&ca, HOST), Voucher::Authority);
        assert_eq!(voucher(&ca, "other.example.com"), own);
        assert_eq!(voucher(&other, HOST), own);
    }

    #[test]
    fn a_certificate_that_a_host_sends_counts_if_its_own_leads_to_it() {
        let (ca, other) = (authority(), authority());
        let (own, _) = host(&ca);
        let sent = [own.der().clone(), ca.der().clone(), other.der().clone()];
        let count = |host| vouching(&sent, host).map(|one| sent.iter().position(|s| s == one));
        assert_eq!(count("idp.example.com").collect::<Vec<_>>(), [Some(0), Some(1)]);
        assert_eq!(count("other.example.com").collect::<Vec<_>>(), [Some(0)]);
    }

    #[test]
    fn only_addresses_of_the_internet_are_public() {
        for (public, addresses) in [
            (true, ["8.8.8.8", "172.32.0.1", "100.128.0.1", "2606:4700::1111", "::ffff:8.8.8.8"]),
            (false, ["127.0.0.1", "10.1.2.3", "172.16.0.1", "192.168.1.1", "169.254.169.254"]),
            (false, ["0.0.0.0", "100.64.0.1", "224.0.0.1", "255.255.255.255", "192.0.2.1"]),
            (false, ["::1", "::", "fe80::1", "fd00::1", "ff02::1"]),
            (
                false,
                ["::ffff:127.0.0.1", "2002:7f00:1::", "64:ff9b::7f00:1", "2001::1", "2001:db8::"],
            ),
        ] {
            for address in addresses {
                assert_eq!(is_public(address.parse().unwrap()), public, "{address}");
            }
        }
    }

    #[test]
    fn a_url_is_httpss_and_of_a_host() {
        let url = |text| HttpsUrl::parse(text);
        let idp = url("https://idp.example.com/a").unwrap();
        assert_eq!(
            (idp.host.as_str(), idp.port, idp.path.as_str()),
            ("idp.example.com", 443, "/a")
        );
        assert_eq!(url("https://IDP.example.com:443/a"), Some(idp));
        for none in ["http://a/", "https://u@a/", "https:///a", "a", "/a", "file:///a", "ftp://a"] {
            assert_eq!(url(none), None, "{none}");
        }
    }
}
