//! Reads the certificate that an address presents, to explain why a node finds no peer there.
//!
//! **Invariants.** The handshake ends at the certificate, so the caller sends no data. The result
//! proves nothing: any server can present any certificate.

use std::sync::{Arc, OnceLock};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName as TlsName, UnixTime},
};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::{NodeTls, roots};
use crate::{
    peer::named_node,
    tls::{HANDSHAKE_TIMEOUT, ServerName, provider},
};

const ENDED: Error = Error::InvalidCertificate(CertificateError::ApplicationVerificationFailure);

/// The node that a server claims to be.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Presented {
    /// Its id.
    pub node: u32,
    /// Its cluster's id.
    pub cluster_id: String,
    /// True if its certificate is from a CA that this node does not trust.
    pub has_other_ca: bool,
}

/// Records the certificate, and refuses it.
#[derive(Debug)]
struct Recorder {
    trusted: Arc<WebPkiServerVerifier>,
    presented: OnceLock<Option<Presented>>,
}

impl NodeTls {
    /// Asks an address for `name`. Returns `None` unless it presents the certificate of some node.
    pub async fn presented_at(&self, address: &str, name: &ServerName) -> Option<Presented> {
        let roots = roots(&self.current().ca_pem).ok()?;
        let trusted =
            WebPkiServerVerifier::builder_with_provider(roots, provider()).build().ok()?;
        let recorder = Arc::new(Recorder { trusted, presented: OnceLock::new() });
        let mut config = ClientConfig::builder_with_provider(provider())
            .with_safe_default_protocol_versions()
            .ok()?
            .dangerous()
            .with_custom_certificate_verifier(recorder.clone())
            .with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        let (uri, name) = (format!("http://{address}").parse().ok()?, name.text());
        let stream = self.open(uri, &name).await.ok()?;
        let connector = TlsConnector::from(Arc::new(config));
        let handshake = connector.connect(TlsName::try_from(name).ok()?, stream);
        drop(timeout(HANDSHAKE_TIMEOUT, handshake).await);
        recorder.presented.get()?.clone()
    }
}

impl ServerCertVerifier for Recorder {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &TlsName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // The CA of a restored cluster has the original's name, and so gives a bad signature.
        let has_other_ca = matches!(
            self.trusted.verify_server_cert(end_entity, intermediates, name, ocsp_response, now),
            Err(Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature
            ))
        );
        self.presented.get_or_init(|| {
            let (node, cluster_id) = named_node(end_entity)?;
            Some(Presented { node, cluster_id, has_other_ca })
        });
        Err(ENDED)
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(ENDED)
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(ENDED)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trusted.supported_verify_schemes()
    }
}
