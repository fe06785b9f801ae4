//! Checks the TLS certificates of an identity provider's hosts.
//!
//! **Invariants.** A handshake succeeds only with a current certificate that names the host. Its
//! [`Voucher`] records whether a trusted CA issued that certificate. If not, `identity` accepts the
//! keys only when a thumbprint matches. An HTTPS proxy always needs a trusted CA.
//!
//! **Must not know:** HTTP, the thumbprints of providers.

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError},
};

use aws_lc_rs::digest;
use data_encoding::HEXLOWER;
use identity::{iam::oidc_provider::Thumbprint, sts::web_identity::Voucher};
use rustls::{
    CertificateError, DigitallySignedStruct, Error as TlsError, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use thiserror::Error;

/// The limit on certificates of one host that can match a thumbprint.
const CERTIFICATES_MAX: usize = 8;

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

/// The CAs that the node trusts.
#[derive(Debug)]
pub(super) struct Authorities {
    /// `None` on a machine without CAs, where only thumbprints can identify a host.
    verifier: Option<Arc<WebPkiServerVerifier>>,
    /// The certificates in `web_identity.ca_file`. A host may present one as its own.
    configured: Vec<CertificateDer<'static>>,
}

impl Authorities {
    /// Loads the certificates in the file, or else the system's.
    pub(super) fn load(ca_file: Option<&Path>) -> Result<Self, TrustError> {
        let Some(path) = ca_file else {
            return Ok(Self { verifier: verifier(https::system_roots()), configured: Vec::new() });
        };
        let wrong = |error: &dyn std::fmt::Display| TrustError::CaFile(error.to_string());
        let text = cli_common::text_file::read(path).map_err(|error| wrong(&error))?;
        let roots = https::roots(&text).map_err(|error| wrong(&error))?;
        let configured = https::certificates(&text).flatten().collect();
        Ok(Self { verifier: verifier(roots), configured })
    }

    /// Classifies a chain whose first certificate passed [`check_leaf`].
    fn voucher(&self, sent: &[CertificateDer<'_>], host: &str) -> Voucher {
        let is_configured = self.configured.iter().any(|one| Some(one) == sent.first());
        if is_configured || self.verifier.iter().any(|roots| verify(roots, sent, host).is_ok()) {
            return Voucher::Authority;
        }
        Voucher::Certificates(vouching(sent, host).filter_map(thumbprint).collect())
    }
}

/// Decides during the handshake whether a host may receive a request that holds a secret.
pub(super) struct HostCheck(pub(super) Box<dyn Fn(Voucher) -> bool + Send + Sync>);

impl std::fmt::Debug for HostCheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("HostCheck")
    }
}

/// The certificate verifier of one connection.
#[derive(Debug)]
pub(super) struct Handshake {
    authorities: Arc<Authorities>,
    tls_proxy: Option<ServerName<'static>>,
    check: Option<HostCheck>,
    /// The result of the last handshake. The target's handshake follows the proxy's.
    voucher: Mutex<Option<Voucher>>,
}

impl Handshake {
    /// `tls_proxy` is the proxy's host, if the connection to the proxy uses TLS.
    pub(super) fn new(
        authorities: Arc<Authorities>,
        tls_proxy: Option<&str>,
        check: Option<HostCheck>,
    ) -> Arc<Self> {
        let tls_proxy = tls_proxy.and_then(|host| host.to_owned().try_into().ok());
        Arc::new(Self { authorities, tls_proxy, check, voucher: Mutex::default() })
    }

    pub(super) fn voucher(&self) -> Result<Voucher, TlsError> {
        let voucher = self.voucher.lock().unwrap_or_else(PoisonError::into_inner).take();
        voucher.ok_or(TlsError::NoCertificatesPresented)
    }
}

impl ServerCertVerifier for Handshake {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        check_leaf(own, host, now)?;
        let sent: Vec<_> = std::iter::once(own).chain(others).cloned().collect();
        let voucher = self.authorities.voucher(&sent, &host.to_str());
        if self.tls_proxy.as_ref() == Some(host) && voucher != Voucher::Authority {
            return Err(CertificateError::UnknownIssuer.into());
        }
        if self.check.as_ref().is_some_and(|check| !(check.0)(voucher.clone())) {
            return Err(CertificateError::UnknownIssuer.into());
        }
        *self.voucher.lock().unwrap_or_else(PoisonError::into_inner) = Some(voucher);
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls12_signature(
            message,
            own,
            signed,
            &https::provider().signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, TlsError> {
        verify_tls13_signature(
            message,
            own,
            signed,
            &https::provider().signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        https::provider().signature_verification_algorithms.supported_schemes()
    }
}

/// AWS: a thumbprint is the SHA-1 of a certificate.
fn thumbprint(certificate: &CertificateDer<'_>) -> Option<Thumbprint> {
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, certificate);
    let hex = HEXLOWER.encode(hash.as_ref());
    hex.parse().ok()
}

/// Checks the validity period and the name of a host's certificate. Unlike webpki, this accepts the
/// output of a plain `openssl req -x509`: a CA certificate with only a common name.
fn check_leaf(
    der: &CertificateDer<'_>,
    host: &ServerName<'_>,
    now: UnixTime,
) -> Result<(), TlsError> {
    let (_, leaf) =
        x509_parser::parse_x509_certificate(der).map_err(|_| CertificateError::BadEncoding)?;
    let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now < leaf.validity().not_before.timestamp() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now > leaf.validity().not_after.timestamp() {
        return Err(CertificateError::Expired.into());
    }
    let mut common_names = leaf.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    if matches!(leaf.subject_alternative_name(), Ok(None))
        && common_names.any(|name| name.eq_ignore_ascii_case(&host.to_str()))
    {
        return Ok(());
    }
    verify_server_name(&ParsedCertificate::try_from(der)?, host)
}

/// What looks for a chain to one of these; `None` if there are none.
fn verifier(roots: RootCertStore) -> Option<Arc<WebPkiServerVerifier>> {
    WebPkiServerVerifier::builder_with_provider(Arc::new(roots), https::provider()).build().ok()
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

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

    #[test]
    fn every_certificate_must_name_its_host_and_be_current() {
        let (ca, other) = (authority(), authority());
        let (own, _) = host(&ca);
        let takes = |host: &str, secs| {
            let (name, now) = (host.try_into().unwrap(), Duration::from_secs(secs));
            let now = UnixTime::since_unix_epoch(now);
            check_leaf(own.der(), &name, now).is_ok()
        };
        let now = UnixTime::now().as_secs();
        assert!(takes(HOST, now));
        assert!(!takes("other.example.com", now) && !takes(HOST, 0) && !takes(HOST, 1 << 40));
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("ca.pem");
        let sent = [own.der().clone()];
        let voucher = |authority: &CertifiedIssuer<'_, KeyPair>, host| {
            std::fs::write(&file, authority.pem()).unwrap();
            Authorities::load(Some(&file)).unwrap().voucher(&sent, host)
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
}
