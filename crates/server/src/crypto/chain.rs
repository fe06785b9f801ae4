//! Builds and reads the certificate chains of nodes.

use std::{collections::BTreeSet, net::IpAddr};

use model::Timestamp;
use rpc::{node_tls::certificates, peer::Fingerprint};
use wire::v1;
use x509_parser::extensions::GeneralName;

use super::pki::{BACKDATED_SECS, to_pem};
use crate::config::{CERTIFICATE_LIFETIME_S_MAX, HostName};

/// The current CA certificate (DER) and its links to earlier CAs.
#[derive(Clone, Copy)]
pub(crate) struct Lineage<'a> {
    pub(crate) current: &'a [u8],
    pub(crate) history: Option<&'a v1::CaHistory>,
}

impl<'a> Lineage<'a> {
    pub(crate) fn of(state: &'a node::ControlState) -> Self {
        Self { current: state.ca_certificate(), history: state.ca_history() }
    }

    /// Returns the CA certificates that members trust, newest first.
    pub(crate) fn trusted(self) -> impl Iterator<Item = &'a [u8]> {
        let rotating = self.history.filter(|history| history.trusts_previous);
        std::iter::once(self.current).chain(rotating.map(|history| history.previous.as_slice()))
    }

    /// Returns the CA that a joining node pins. During a rotation, only the previous CA is in
    /// every member's chain.
    pub(crate) fn pinned(self) -> &'a [u8] {
        self.trusted().last().unwrap_or(self.current)
    }

    /// Returns the certificates that follow a node's own. Cross-certificates come first, because
    /// OpenSSL follows the first matching issuer and does not backtrack.
    pub(crate) fn issuers(self) -> impl Iterator<Item = &'a [u8]> {
        let links = self.history.into_iter().flat_map(|history| &history.cross_certificates);
        let previous = self.history.map(|history| history.previous.as_slice());
        links.map(Vec::as_slice).chain([self.current]).chain(previous)
    }

    pub(crate) fn ca_pem(self) -> String {
        self.trusted().map(to_pem).collect()
    }

    pub(crate) fn chain_pem(self, certificate: &[u8]) -> String {
        to_pem(certificate) + &self.issuers().map(to_pem).collect::<String>()
    }
}

/// Returns true if two certificates (DER) have the same public key.
pub(crate) fn same_key(one: &[u8], other: &[u8]) -> bool {
    Fingerprint::of_certificate(one)
        .is_some_and(|key| Some(key) == Fingerprint::of_certificate(other))
}

/// Returns true if `ca` issued the first certificate of a chain that [`Lineage`] built.
pub(crate) fn is_issued_by(chain_pem: &str, ca: &[u8]) -> bool {
    certificates(chain_pem).get(1).is_some_and(|issuer| same_key(issuer, ca))
}

/// Returns the host names in the first certificate of a chain.
pub(crate) fn host_names(chain_pem: &str) -> BTreeSet<HostName> {
    let host = |name: &GeneralName<'_>| {
        if let GeneralName::IPAddress(bytes) = *name {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            return address.ok().map(HostName::from);
        }
        let GeneralName::DNSName(name) = name else { return None };
        name.parse().ok()
    };
    let read = |der: &[u8]| {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let names = certificate.subject_alternative_name().ok()??;
        Some(names.value.general_names.iter().filter_map(host).collect())
    };
    certificates(chain_pem).first().and_then(|der| read(der)).unwrap_or_default()
}

/// The validity period of a certificate from the cluster's CA, in Unix seconds.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Validity {
    not_before_s: u64,
    pub(crate) expires_s: u64,
}

impl Validity {
    /// Reads the first certificate in `pem`. An unreadable one counts as expired.
    pub(crate) fn of(pem: &str) -> Self {
        let read = |der: &[u8]| {
            let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
            Some(Self {
                not_before_s: certificate.validity().not_before.timestamp().try_into().ok()?,
                expires_s: certificate.validity().not_after.timestamp().try_into().ok()?,
            })
        };
        certificates(pem).first().and_then(|der| read(der)).unwrap_or_default()
    }

    pub(crate) fn expires_ms(self) -> u64 {
        self.expires_s.saturating_mul(1000)
    }

    pub(crate) fn lifetime_s(self) -> u64 {
        self.expires_s.saturating_sub(self.not_before_s + BACKDATED_SECS)
    }

    /// Returns false for the 20-year certificates of feature level 1.
    pub(crate) fn is_short_lived(self) -> bool {
        self.lifetime_s() <= CERTIFICATE_LIFETIME_S_MAX
    }

    /// Returns the part of the lifetime that is left. It is 0 before the period too, which
    /// happens after the issuer's clock is corrected.
    pub(crate) fn percent_left(self, now: Timestamp) -> u64 {
        if now.secs() < self.not_before_s {
            return 0;
        }
        100 * self.expires_s.saturating_sub(now.secs()) / self.lifetime_s().max(1)
    }
}

#[cfg(test)]
mod tests {
    use rpc::{node_tls::Credentials, tls::Identity};

    use super::*;
    use crate::{
        crypto::pki::{Authority, NodeKey, Terms},
        runtime::clock,
    };

    #[test]
    fn a_chain_verifies_under_earlier_cas_but_not_under_a_later_one() {
        let (now, key) = (clock::wall(), NodeKey::create().unwrap());
        let mut ca = Authority::create("c", now).unwrap();
        let (mut history, mut earlier) = (v1::CaHistory::default(), Vec::new());
        for _ in 0..4 {
            let (next, link) = ca.successor("c", now).unwrap();
            history.previous = ca.certificate().to_vec();
            history.cross_certificates.insert(0, link);
            earlier.push(to_pem(ca.certificate()));
            ca = next;
        }
        let lineage = Lineage { current: ca.certificate(), history: Some(&history) };
        let chain_pem = lineage.chain_pem(&ca.sign(&key.request().unwrap(), 1, "c", now).unwrap());
        assert!(is_issued_by(&chain_pem, ca.certificate()));
        assert!(!is_issued_by(&chain_pem, &history.previous));
        let identity = Identity { chain_pem, key_pem: key.to_pem() };
        let credentials = Credentials::new(identity, lineage.ca_pem()).unwrap();
        for trusted in earlier {
            assert_eq!(credentials.verify(&trusted, "node-1.c.writ"), Ok(()));
            assert!(credentials.verify(&trusted, "node-2.c.writ").is_err());
        }
        let later = to_pem(ca.successor("c", now).unwrap().0.certificate());
        assert!(credentials.verify(&later, "node-1.c.writ").is_err());
    }

    #[test]
    fn no_lifetime_is_left_outside_the_validity_period() {
        let (at, request) = (Timestamp::from_secs, NodeKey::create().unwrap().request().unwrap());
        let ca = Authority::create("c", at(100_000)).unwrap();
        let terms = Terms { role: node::Role::Writer, lifetime_s: 10, replica_names: &[] };
        let validity =
            Validity::of(&to_pem(&ca.issue(&request, 1, "c", at(100_000), terms).unwrap()));
        let left = [0, 100_000, 100_004, 100_011].map(|secs| validity.percent_left(at(secs)));
        assert_eq!(left, [0, 100, 60, 0]);
    }
}
