//! Rotates the cluster's certificate authority. `kek` is `None` at a read replica.

use std::sync::Arc;

use node::ControlState;
use rpc::tls::certificate_hash;
use serde_json::json;
use wire::v1::{self, control_command::Command};

use super::keys::{GET_STATUS, ROTATE};
use crate::{
    cluster::{
        Cluster,
        certificates::{CaError, rotation},
        control,
    },
    crypto::kek::Keks,
    service::{
        Call, Error,
        call::{Operation, Permission, WRIT},
    },
};

pub(crate) async fn status(call: Call, kek: Option<&Keks>) -> Result<v1::CertificateStatus, Error> {
    call.authorize(&GET_STATUS, "").await?;
    writer_key(kek)?;
    let cluster = &call.guard.cluster;
    cluster.survey().await?;
    Ok(rotation::survey(cluster, &cluster.rules().0).await)
}

pub(crate) async fn rotate(
    call: Call,
    kek: Option<Arc<Keks>>,
    delay_ms: u64,
) -> Result<v1::RotateCaReply, Error> {
    let parameters = json!({ "delayMs": delay_ms });
    let operation = Operation::new(WRIT, "RotateCa", Permission::Cluster(ROTATE), parameters);
    call.change(operation, move |call| async move {
        let (cluster, kek) = (&call.guard.cluster, writer_key(kek.as_deref())?);
        let delay_s_max = cluster.certificate_lifetime_s / 3;
        if delay_ms > delay_s_max * 1000 {
            return Err(Error::invalid(format!(
                "the delay is at most {delay_s_max} s, a third of the certificate lifetime"
            )));
        }
        let state = &cluster.rules().0;
        let old = state.ca_certificate();
        if !state.is_rotating_ca() {
            let command = Command::RotateCa(rotation::command(state, kek, delay_ms)?);
            commit(cluster, command, |state| state.ca_certificate() != old).await?;
            tracing::info!("started a CA rotation");
        }
        let ca_fingerprint = certificate_hash(cluster.rules().0.ca_certificate());
        Ok(v1::RotateCaReply { ca_fingerprint })
    })
    .await
}

pub(crate) async fn retire(
    call: Call,
    kek: Option<Arc<Keks>>,
    request: v1::RetireCaRequest,
) -> Result<v1::RetireCaReply, Error> {
    let fingerprint = format!("{:.128}", request.ca_fingerprint);
    let parameters = json!({ "caFingerprint": fingerprint, "force": request.force });
    let operation = Operation::new(WRIT, "RetireCa", Permission::Cluster(ROTATE), parameters);
    call.change(operation, move |call| async move {
        writer_key(kek.as_deref())?;
        let cluster = &call.guard.cluster;
        let state = &cluster.rules().0;
        let ca = state.ca_certificate();
        if request.ca_fingerprint != certificate_hash(ca) {
            return Err(Error::precondition("`ca_fingerprint` is not the current CA's"));
        }
        if !state.is_rotating_ca() {
            return Ok(v1::RetireCaReply {});
        }
        if !request.force {
            let nodes = rotation::survey(cluster, state).await.nodes;
            if let Some(late) = nodes.iter().find(|node| !node.from_current_ca) {
                let message = format!("node {} may still use the previous CA", late.node);
                return Err(Error::precondition(message));
            }
        }
        let command = Command::RetireCa(v1::RetireCa { successor: ca.to_vec() });
        commit(cluster, command, |state| !state.is_rotating_ca() || state.ca_certificate() != ca)
            .await?;
        tracing::info!("retired the previous CA");
        Ok(v1::RetireCaReply {})
    })
    .await
}

/// Returns the key-encryption key, or refuses the call at a read replica.
pub(crate) fn writer_key(kek: Option<&Keks>) -> Result<&Keks, Error> {
    kek.ok_or_else(|| {
        Error::not_a_writer("a read replica does not manage certificates: ask a writer")
    })
}

/// Proposes a command, and waits until this node's control state shows its effect.
async fn commit(
    cluster: &Cluster,
    command: Command,
    is_applied: impl Fn(&ControlState) -> bool,
) -> Result<(), Error> {
    let raft = &cluster.control;
    control::propose(raft, command).await?;
    let mut states = raft.watch();
    let applied = states.wait_for(|rules| is_applied(&rules.0));
    match tokio::time::timeout(control::PROPOSE_WITHIN, applied).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err(Error::unavailable("the change is committed, but this node lags behind")),
    }
}

impl From<CaError> for Error {
    fn from(error: CaError) -> Self {
        match error {
            CaError::Request(_) => Self::invalid(error),
            CaError::NotAMember => Self::denied(error),
            CaError::Fenced => Self::precondition(error),
            CaError::NoState => Self::unavailable(error),
            CaError::Unreadable | CaError::Crypto(_) => Self::internal(error),
        }
    }
}
