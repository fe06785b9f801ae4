//! Issues and renews node certificates, and rotates the CA. See `docs/design/certificates.md`.
//!
//! **Invariants.** A writer certifies a key only for the member that the membership lists with
//! that key. Issuing reads the local control state and needs no Raft quorum.

pub(crate) mod renewal;
pub(crate) mod rotation;

use node::ControlState;
use wire::v1;

use super::Cluster;
use crate::{
    crypto::{
        kek::Keks,
        pki::{self, Authority},
    },
    runtime::clock,
};

/// Certifies the key in a member's signing request.
pub(crate) fn issue(
    cluster: &Cluster,
    kek: &Keks,
    request: &[u8],
) -> Result<v1::RenewReply, CaError> {
    let key =
        pki::request_fingerprint(request).map_err(|error| CaError::Request(error.to_string()))?;
    let state = &cluster.rules().0;
    if state.removed(key.as_str()).is_some() {
        return Ok(v1::RenewReply { removed: true, ..Default::default() });
    }
    let member = state.by_certificate(key.as_str()).ok_or(CaError::NotAMember)?;
    if cluster.core.fences().borrow().is_some() {
        return Err(CaError::Fenced);
    }
    let (now, lifetime_s) = (clock::wall(), cluster.certificate_lifetime_s);
    let terms = pki::Terms { role: member.role, lifetime_s, replica_names: &cluster.replica_names };
    let certificate = authority(state, kek)?
        .issue(request, member.node.0, state.cluster_id(), now, terms)
        .map_err(|error| CaError::Crypto(error.to_string()))?;
    Ok(v1::RenewReply {
        removed: false,
        certificate,
        ca_certificate: state.ca_certificate().to_vec(),
        ca_history: state.ca_history().cloned(),
    })
}

/// Decrypts the current CA's key.
pub(crate) fn authority(state: &ControlState, kek: &Keks) -> Result<Authority, CaError> {
    let key = state.ca_key().ok_or(CaError::NoState)?;
    kek.open_authority(state.cluster_id(), state.ca_certificate(), key).map_err(|error| {
        tracing::error!(%error, "cannot open the certificate authority");
        CaError::Unreadable
    })
}

/// The reason why the certificate authority did not sign.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CaError {
    #[error("{0}")]
    Request(String),
    #[error("the key does not belong to a cluster member")]
    NotAMember,
    #[error("this node is fenced")]
    Fenced,
    #[error("this node has no cluster state yet")]
    NoState,
    #[error("this node cannot open the cluster's certificate authority")]
    Unreadable,
    #[error("{0}")]
    Crypto(String),
}
