//! Who is at the other end, by its certificate.
//!
//! **Invariants.** A fingerprint is taken only from a certificate that the TLS handshake verified:
//! the chain leads to the cluster's CA and the peer holds the private key. It is over the public
//! key, so a certificate that is renewed for the same key keeps it.
//!
//! **Must not know:** which fingerprint is which node; the caller looks that up in the roster.

use std::net::{IpAddr, Ipv4Addr};

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};
use tonic::{
    Request, Status,
    transport::server::{TcpConnectInfo, TlsConnectInfo},
};
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, prelude::FromDer as _};

/// Hex SHA-256 of a certificate's subject public key info, as roster entries hold it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(String);

impl Fingerprint {
    /// Of a certificate (DER); `None` if it is none.
    pub fn of_certificate(der: &[u8]) -> Option<Self> {
        let (_, certificate) = X509Certificate::from_der(der).ok()?;
        Some(Self(sha256_hex(certificate.tbs_certificate.subject_pki.raw)))
    }

    /// Returns the fingerprint of a subject public key info (DER).
    pub fn of_public_key(der: &[u8]) -> Self {
        Self(sha256_hex(der))
    }

    /// As text: 64 lower-case hex digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The fingerprint of the client certificate that a call came with; `None` without one.
pub fn fingerprint<T>(request: &Request<T>) -> Option<Fingerprint> {
    let certificates = request.peer_certs()?;
    Fingerprint::of_certificate(certificates.first()?)
}

/// Returns the node id in the client certificate. It does not prove that the node is a member.
pub fn certified_node<T>(request: &Request<T>) -> Option<u32> {
    let certificates = request.peer_certs()?;
    Some(named_node(certificates.first()?)?.0)
}

/// Returns the node id and the cluster id in a certificate (DER).
pub(crate) fn named_node(der: &[u8]) -> Option<(u32, String)> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    names.value.general_names.iter().find_map(|name| {
        let GeneralName::DNSName(name) = name else { return None };
        crate::tls::parse_node_name(name).map(|(node, cluster_id)| (node, cluster_id.to_owned()))
    })
}

/// The node that makes a call, found by `lookup` from its certificate.
///
/// # Errors
/// `UNAUTHENTICATED` without a certificate or with one that `lookup` does not know.
pub fn identify<T, N>(
    request: &Request<T>,
    lookup: impl FnOnce(&Fingerprint) -> Option<N>,
) -> Result<N, Status> {
    let Some(fingerprint) = fingerprint(request) else {
        return Err(Status::unauthenticated("this call needs a node's certificate"));
    };
    lookup(&fingerprint).ok_or_else(|| {
        Status::unauthenticated("the certificate does not belong to a cluster member")
    })
}

/// In a call's extensions: the sender that the forwarding headers give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Client {
    /// Its address.
    pub address: IpAddr,
    /// True if that address is an unlisted proxy's, so that the client's own is unknown.
    pub is_proxy: bool,
    /// True if every hop used TLS.
    pub secure: bool,
}

/// Returns the address of a call's client, or the unspecified address if the connection is gone.
pub fn address<B>(request: &http::Request<B>) -> IpAddr {
    if let Some(client) = request.extensions().get::<Client>() {
        return client.address;
    }
    let connection = request.extensions().get::<TlsConnectInfo<TcpConnectInfo>>();
    let address = connection.and_then(|connection| connection.get_ref().remote_addr());
    address.map_or(Ipv4Addr::UNSPECIFIED.into(), |address| address.ip())
}

/// Returns true if the client presented a certificate of the cluster's CA.
pub(crate) fn has_certificate<B>(request: &http::Request<B>) -> bool {
    let connection = request.extensions().get::<TlsConnectInfo<TcpConnectInfo>>();
    connection.is_some_and(|connection| connection.peer_certs().is_some())
}

/// Lower-case hex of the SHA-256 of `bytes`.
pub fn sha256_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use rcgen::PublicKeyData as _;

    use super::*;

    #[test]
    fn a_fingerprint_is_of_the_key_and_not_of_the_certificate() {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = |name: &str| {
            let params = rcgen::CertificateParams::new(vec![name.to_owned()]).unwrap();
            Fingerprint::of_certificate(params.self_signed(&key).unwrap().der()).unwrap()
        };
        assert_eq!(certificate("a"), certificate("b"));
        assert_eq!(certificate("a").as_str(), sha256_hex(&key.subject_public_key_info()));
    }

    #[test]
    fn bytes_that_are_no_certificate_have_none() {
        for bytes in [&b""[..], b"x", &[0x30, 0x82, 0xff, 0xff], &[0xff; 64]] {
            assert_eq!(Fingerprint::of_certificate(bytes), None);
        }
    }

    #[test]
    fn a_call_without_a_certificate_is_unauthenticated() {
        let refused = identify(&Request::new(()), |_| Some(1)).unwrap_err();
        assert_eq!(refused.code(), tonic::Code::Unauthenticated);
    }
}
