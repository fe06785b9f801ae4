//! Builds the command that starts a CA rotation, and surveys the members' progress.

use std::sync::Arc;

use node::ControlState;
use rpc::{tls::certificate_hash, v1::renewal_client::RenewalClient};
use tokio::{task::JoinSet, time::timeout};
use wire::v1;

use super::CaError;
use crate::{
    cluster::{Cluster, writer_client::reason},
    crypto::{
        chain::{Validity, is_issued_by},
        kek::Keks,
        pki::to_pem,
    },
    runtime::clock,
};

/// The longest text from another node that a report repeats.
const ERROR_CHARS_MAX: usize = 200;

/// Creates a successor to the CA in `state`.
pub(crate) fn command(
    state: &ControlState,
    kek: &Keks,
    delay_ms: u64,
) -> Result<v1::RotateCa, CaError> {
    let (cluster_id, now) = (state.cluster_id(), clock::wall());
    let successor = super::authority(state, kek)?.successor(cluster_id, now);
    let (ca, cross_certificate) = successor.map_err(|error| CaError::Crypto(error.to_string()))?;
    Ok(v1::RotateCa {
        replaced_key: state.ca_key().cloned(),
        certificate: ca.certificate().to_vec(),
        key: Some(
            kek.seal_authority(state, &ca).map_err(|error| CaError::Crypto(error.to_string()))?,
        ),
        cross_certificate,
        reissue_ms: if delay_ms == 0 { 0 } else { now.plus_ms(delay_ms).ms() },
    })
}

/// Asks every member for its certificate.
pub(crate) async fn survey(cluster: &Arc<Cluster>, state: &ControlState) -> v1::CertificateStatus {
    let (ca, history) = (state.ca_certificate(), state.ca_history());
    let mut calls = JoinSet::new();
    for entry in state.present().filter(|entry| entry.node.0 != cluster.local.node) {
        let (node, asked) = (entry.node.0, ask(cluster.clone(), entry.clone(), ca.to_vec()));
        let call = timeout(cluster.call_timeout_for(entry.node), asked);
        calls.spawn(async move {
            match call.await.unwrap_or_else(|_| Err("no answer in time".to_owned())) {
                Ok(report) => v1::NodeCertificate { node, error: String::new(), ..report },
                Err(error) => {
                    let printable = error.chars().filter(|letter| !letter.is_control());
                    let error = printable.take(ERROR_CHARS_MAX).collect();
                    v1::NodeCertificate { node, error, ..Default::default() }
                }
            }
        });
    }
    let mut nodes = calls.join_all().await;
    nodes.push(describe(cluster, ca));
    nodes.sort_by_key(|report| report.node);
    v1::CertificateStatus {
        ca_fingerprint: certificate_hash(ca),
        ca_expires_ms: Validity::of(&to_pem(ca)).expires_ms(),
        previous_fingerprint: history.map(|it| certificate_hash(&it.previous)).unwrap_or_default(),
        trusts_previous: state.is_rotating_ca(),
        reissue_ms: history.map_or(0, |history| history.reissue_ms),
        nodes,
    }
}

/// Compares this node's saved credentials with `ca`, so a restart cannot undo reported progress.
pub(crate) fn describe(cluster: &Cluster, ca: &[u8]) -> v1::NodeCertificate {
    let own = cluster.saved_credentials.borrow().clone();
    v1::NodeCertificate {
        node: cluster.local.node,
        expires_ms: Validity::of(&own.identity.chain_pem).expires_ms(),
        from_current_ca: is_issued_by(&own.identity.chain_pem, ca),
        trusts_only_current_ca: own.ca_pem == to_pem(ca),
        lacks_current_ca: !own.ca_pem.contains(&to_pem(ca)),
        error: String::new(),
    }
}

async fn ask(
    cluster: Arc<Cluster>,
    member: node::RosterEntry,
    ca_certificate: Vec<u8>,
) -> Result<v1::NodeCertificate, String> {
    let mut client = RenewalClient::new(cluster.connect(&member).await?);
    let reply =
        client.describe_certificate(v1::DescribeCertificateRequest { ca_certificate }).await;
    reply.map(tonic::Response::into_inner).map_err(|status| reason(&status))
}
