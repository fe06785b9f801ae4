//! The client builder and the trust roots for outgoing HTTPS requests.
//!
//! **Invariants.** No client follows a redirect, which could send a secret to another host.
//!
//! **Must not know:** settings and files. Each caller sets its own timeouts and proxy rule.

use std::{error::Error, sync::Arc};

use model::pem;
use reqwest::{Client, ClientBuilder, redirect};
use rustls::{
    ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier,
    client::{Resumption, danger::ServerCertVerifier},
    pki_types::CertificateDer,
};

/// The reason that a CA bundle is unusable.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    /// The text has no certificate block.
    #[error("the file holds no PEM certificate")]
    Empty,
    /// A block is not valid PEM.
    #[error(transparent)]
    Pem(#[from] pem::Damaged),
    /// A block is not a valid certificate.
    #[error(transparent)]
    Certificate(#[from] rustls::Error),
}

/// Starts a client that trusts only `roots`.
pub fn client(roots: RootCertStore) -> ClientBuilder {
    builder(tls().with_root_certificates(roots).with_no_client_auth())
}

/// Starts a client that passes the certificates of every connection to `verifier`.
pub fn client_with_verifier(verifier: Arc<dyn ServerCertVerifier>) -> ClientBuilder {
    let mut tls =
        tls().dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    // A resumed session would skip the verifier.
    tls.resumption = Resumption::disabled();
    builder(tls)
}

/// Loads the operating system's CAs. A machine may have none.
pub fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    let (added, ignored) =
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    tracing::debug!(added, ignored, "read the system's certificates");
    roots
}

/// Parses a CA bundle.
///
/// # Errors
/// When the bundle has a damaged certificate, or none.
pub fn roots(bundle: &str) -> Result<RootCertStore, BundleError> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(bundle) {
        roots.add(certificate?)?;
    }
    if roots.is_empty() { Err(BundleError::Empty) } else { Ok(roots) }
}

/// Parses a CA bundle up to its first malformed PEM block, and skips invalid certificates. Returns
/// `None` if no certificate remains.
pub fn usable_roots(bundle: &str) -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(bundle).map_while(Result::ok));
    (!roots.is_empty()).then_some(roots)
}

/// Decodes the certificate blocks of a bundle, with any line endings and indentation.
pub fn certificates(
    bundle: &str,
) -> impl Iterator<Item = Result<CertificateDer<'static>, pem::Damaged>> {
    let blocks = pem::blocks(bundle).into_iter();
    blocks.filter_map(|block| match block {
        Ok(block) if block.tag() != "CERTIFICATE" => None,
        block => Some(block.map(|block| block.into_contents().into())),
    })
}

/// Returns the innermost error, such as "connection refused". The outer ones name no cause.
pub fn root_cause(error: &dyn Error) -> &dyn Error {
    error.source().map_or(error, |source| root_cause(source))
}

/// Returns the cryptography that TLS uses.
pub fn provider() -> Arc<rustls::crypto::CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

fn tls() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions")
}

fn builder(tls: ClientConfig) -> ClientBuilder {
    Client::builder().tls_backend_preconfigured(tls).redirect(redirect::Policy::none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_usable_roots_accepts_a_partly_damaged_bundle() {
        let good = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap().cert.pem();
        let block =
            |body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
        for (bundle, strict, lenient) in [
            (format!("\u{feff}{good}{good}").replace('\n', "\r\n  "), Some(2), Some(2)),
            (block("AAAA") + &good, None, Some(1)),
            (good.clone() + &block("!"), None, Some(1)),
            (good.clone() + "-----BEGIN CERTIFICATE-----\nAAAA", None, Some(1)),
            (format!("# {}\n{good}", good.replace('\n', "\n# ")), Some(1), Some(1)),
            (block("AAAA"), None, None),
            (String::new(), None, None),
        ] {
            assert_eq!(roots(&bundle).ok().map(|roots| roots.len()), strict, "{bundle}");
            assert_eq!(usable_roots(&bundle).map(|roots| roots.len()), lenient, "{bundle}");
        }
    }
}
