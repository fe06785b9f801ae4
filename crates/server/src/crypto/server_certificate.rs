//! The TLS certificate of the AWS listener: the node's own, or one from the operator's files.
//!
//! **Invariants.** A certificate always has its matching key. If changed files are unusable, for
//! example in the middle of a renewal, the old pair stays in use.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, OnceLock, PoisonError, RwLock},
    time::Duration,
};

use model::Secret;
use rpc::node_tls::NodeTls;
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use thiserror::Error;
use tokio_rustls::TlsAcceptor;

use crate::runtime::shutdown::Stop;

/// Polling also notices a swapped symbolic link, which is how Kubernetes updates a secret.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// The certificate file or the key file is unusable.
#[derive(Debug, Error, PartialEq, Eq)]
#[error("cannot use `{path}` for TLS: {cause}")]
pub struct CertificateError {
    path: PathBuf,
    cause: String,
}

/// The source of a listener's certificate.
#[derive(Clone)]
pub enum Certificate {
    /// The operator's files.
    Files(Arc<ServerCertificate>),
    /// The node certificate, which is known once the node has started or joined.
    Node(Arc<OnceLock<NodeTls>>),
}

impl Certificate {
    /// Returns an acceptor with the current certificate, or `None` if the node has none yet.
    pub fn acceptor(&self) -> Option<TlsAcceptor> {
        match self {
            Self::Files(files) => Some(files.acceptor()),
            Self::Node(tls) => Some(tls.get()?.current().http_acceptor()),
        }
    }
}

/// A certificate chain and its key, from two PEM files.
pub struct ServerCertificate {
    cert: PathBuf,
    key: PathBuf,
    current: RwLock<Loaded>,
}

struct Loaded {
    chain: Vec<CertificateDer<'static>>,
    config: Arc<ServerConfig>,
}

impl ServerCertificate {
    /// Reads both files.
    ///
    /// # Errors
    /// When a file is unreadable or not PEM, or the key does not match the certificate.
    pub fn open(cert: &Path, key: &Path) -> Result<Self, CertificateError> {
        let current = RwLock::new(load(read_chain(cert)?, key)?);
        Ok(Self { cert: cert.to_owned(), key: key.to_owned(), current })
    }

    /// Returns an acceptor with the current certificate.
    pub fn acceptor(&self) -> TlsAcceptor {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner).config).into()
    }

    /// Returns the certificate in use, as PEM.
    pub fn pem(&self) -> String {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        current.chain.first().map(|leaf| super::pki::to_pem(leaf)).unwrap_or_default()
    }

    /// Reloads the files when they change, until shutdown.
    pub async fn watch(self: Arc<Self>, mut stop: Stop) {
        let mut reported = None;
        while tokio::time::timeout(POLL_EVERY, stop.stopped()).await.is_err() {
            let this = Arc::clone(&self);
            let reloaded = tokio::task::spawn_blocking(move || this.reload()).await;
            let failure = reloaded.ok().and_then(Result::err);
            if let Some(error) = &failure
                && failure != reported
            {
                tracing::warn!(%error, "keeping the previous TLS certificate");
            }
            reported = failure;
        }
    }

    fn reload(&self) -> Result<(), CertificateError> {
        let chain = read_chain(&self.cert)?;
        if chain != self.current.read().unwrap_or_else(PoisonError::into_inner).chain {
            let loaded = load(chain, &self.key)?;
            *self.current.write().unwrap_or_else(PoisonError::into_inner) = loaded;
            tracing::info!("reloaded the TLS certificate");
        }
        Ok(())
    }
}

fn read_chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let text = read(path)?;
    let chain: Result<Vec<_>, _> = https::certificates(&text).collect();
    let chain = chain.ok().filter(|chain| !chain.is_empty());
    chain.ok_or_else(|| unusable(path, "expected one or more complete PEM certificates"))
}

fn load(chain: Vec<CertificateDer<'static>>, path: &Path) -> Result<Loaded, CertificateError> {
    let text = Secret::new(read(path)?);
    let strict =
        model::pem::blocks(text.expose()).iter().flatten().map(model::pem::encode).collect();
    let key = PrivateKeyDer::from_pem_slice(Secret::<String>::new(strict).expose().as_bytes())
        .map_err(|_| unusable(path, "expected an unencrypted PEM private key"))?;
    let mut config = ServerConfig::builder_with_provider(https::provider())
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain.clone(), key))
        .map_err(|error| {
            unusable(path, format!("the key does not fit the certificate: {error}"))
        })?;
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Loaded { chain, config: Arc::new(config) })
}

fn read(path: &Path) -> Result<String, CertificateError> {
    cli_common::text_file::read(path).map_err(|error| unusable(path, error.to_string()))
}

fn unusable(path: &Path, cause: impl Into<String>) -> CertificateError {
    CertificateError { path: path.to_owned(), cause: cause.into() }
}
