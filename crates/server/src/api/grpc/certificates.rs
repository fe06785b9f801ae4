//! `Certificates` and `Renewal`: CA rotation for operators, and certificate renewal for nodes.
//!
//! **Invariants.** `Renew` needs no client certificate, so its message is small and has a deadline.
//! Its reply is useless without the member's private key.

use std::{sync::Arc, time::Duration};

use node::ControlState;
use rpc::{
    peer,
    tls::certificate_hash,
    v1::{
        certificates_server::{Certificates, CertificatesServer},
        renewal_server::{Renewal, RenewalServer},
    },
};
use serde_json::json;
use tonic::{Request, Response, Status};
use wire::v1::{self, control_command::Command};

use super::{
    Concern, Guard, authorize, changes::recorded, cluster::command_status, counted,
    in_time::InTime, who,
};
use crate::{
    cluster::{
        certificates::{self, rotation},
        control,
    },
    crypto::kek::Keks,
};

const MESSAGE_BYTES_MAX: usize = 8 << 10;
const MESSAGE_WITHIN: Duration = Duration::from_secs(5);
/// Incomplete requests per address.
const AWAITED_MAX: usize = 32;
const ROTATE: &str = "writ:RotateKey";

#[derive(Clone)]
pub(super) struct Service {
    pub(super) guard: Arc<Guard>,
    pub(super) kek: Option<Arc<Keks>>,
}

impl Service {
    pub(super) fn for_operators(&self) -> CertificatesServer<Self> {
        CertificatesServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    pub(super) fn for_nodes(&self) -> InTime<RenewalServer<Self>> {
        let server = RenewalServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        InTime::new(server, MESSAGE_WITHIN, AWAITED_MAX)
    }

    /// Returns the key-encryption key, or refuses the call at a read replica.
    fn writer_key(&self) -> Result<&Keks, Status> {
        let refusal = "a read replica does not manage certificates: ask a writer";
        self.kek.as_deref().ok_or_else(|| Status::failed_precondition(refusal))
    }

    async fn rotate(&self, delay_ms: u64) -> Result<v1::RotateCaReply, Status> {
        let (cluster, kek) = (&self.guard.cluster, self.writer_key()?);
        let delay_s_max = cluster.certificate_lifetime_s / 3;
        if delay_ms > delay_s_max * 1000 {
            return Err(Status::invalid_argument(format!(
                "the delay is at most {delay_s_max} s, a third of the certificate lifetime"
            )));
        }
        let state = &cluster.rules().0;
        let old = state.ca_certificate();
        if !state.is_rotating_ca() {
            let command = Command::RotateCa(rotation::command(state, kek, delay_ms)?);
            self.commit(command, |state| state.ca_certificate() != old).await?;
            tracing::info!("started a CA rotation");
        }
        let ca_fingerprint = certificate_hash(cluster.rules().0.ca_certificate());
        Ok(v1::RotateCaReply { ca_fingerprint })
    }

    async fn retire(&self, request: v1::RetireCaRequest) -> Result<v1::RetireCaReply, Status> {
        self.writer_key()?;
        let state = &self.guard.cluster.rules().0;
        let ca = state.ca_certificate();
        if request.ca_fingerprint != certificate_hash(ca) {
            return Err(Status::failed_precondition("`ca_fingerprint` is not the current CA's"));
        }
        if !state.is_rotating_ca() {
            return Ok(v1::RetireCaReply {});
        }
        if !request.force {
            let nodes = rotation::survey(&self.guard.cluster, state).await.nodes;
            if let Some(late) = nodes.iter().find(|node| !node.from_current_ca) {
                let message = format!("node {} may still use the previous CA", late.node);
                return Err(Status::failed_precondition(message));
            }
        }
        let command = Command::RetireCa(v1::RetireCa { successor: ca.to_vec() });
        self.commit(command, |state| !state.is_rotating_ca() || state.ca_certificate() != ca)
            .await?;
        tracing::info!("retired the previous CA");
        Ok(v1::RetireCaReply {})
    }

    /// Proposes a command, and waits until this node's control state shows its effect.
    async fn commit(
        &self,
        command: Command,
        is_applied: impl Fn(&ControlState) -> bool,
    ) -> Result<(), Status> {
        let raft = &self.guard.cluster.control;
        control::propose(raft, command).await.map_err(|error| command_status(&error))?;
        let mut states = raft.watch();
        let applied = states.wait_for(|rules| is_applied(&rules.0));
        match tokio::time::timeout(control::PROPOSE_WITHIN, applied).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(Status::unavailable("the change is committed, but this node lags behind")),
        }
    }
}

#[tonic::async_trait]
impl Certificates for Service {
    async fn get_certificate_status(
        &self,
        request: Request<v1::GetCertificateStatusRequest>,
    ) -> Result<Response<v1::CertificateStatus>, Status> {
        counted(&self.guard, "GetCertificateStatus", async {
            let caller = who(&self.guard, &request)?;
            authorize(&self.guard, &caller, "writ:GetKeyStatus", Concern::Cluster).await?;
            self.writer_key()?;
            let cluster = &self.guard.cluster;
            Ok(rotation::survey(cluster, &cluster.rules().0).await)
        })
        .await
    }

    async fn rotate_ca(
        &self,
        request: Request<v1::RotateCaRequest>,
    ) -> Result<Response<v1::RotateCaReply>, Status> {
        counted(&self.guard, "RotateCa", async {
            let caller = who(&self.guard, &request)?;
            let (this, delay_ms) = (self.clone(), request.get_ref().delay_ms);
            let change = move |guard: Arc<Guard>, caller, _| async move {
                authorize(&guard, &caller, ROTATE, Concern::Cluster).await?;
                this.rotate(delay_ms).await
            };
            recorded(&self.guard, caller, "RotateCa", json!({ "delayMs": delay_ms }), change).await
        })
        .await
    }

    async fn retire_ca(
        &self,
        request: Request<v1::RetireCaRequest>,
    ) -> Result<Response<v1::RetireCaReply>, Status> {
        counted(&self.guard, "RetireCa", async {
            let caller = who(&self.guard, &request)?;
            let (this, message) = (self.clone(), request.into_inner());
            let parameters =
                json!({ "caFingerprint": message.ca_fingerprint, "force": message.force });
            let change = move |guard: Arc<Guard>, caller, _| async move {
                authorize(&guard, &caller, ROTATE, Concern::Cluster).await?;
                this.retire(message).await
            };
            recorded(&self.guard, caller, "RetireCa", parameters, change).await
        })
        .await
    }
}

#[tonic::async_trait]
impl Renewal for Service {
    async fn renew(
        &self,
        request: Request<v1::RenewRequest>,
    ) -> Result<Response<v1::RenewReply>, Status> {
        counted(&self.guard, "Renew", async {
            let request = &request.get_ref().certificate_request;
            certificates::issue(&self.guard.cluster, self.writer_key()?, request)
        })
        .await
    }

    async fn describe_certificate(
        &self,
        request: Request<v1::DescribeCertificateRequest>,
    ) -> Result<Response<v1::NodeCertificate>, Status> {
        counted(&self.guard, "DescribeCertificate", async {
            let cluster = &self.guard.cluster;
            let caller = peer::identify(&request, |key| cluster.member(key).ok()?)?;
            if caller.role != node::Role::Writer {
                return Err(Status::permission_denied("only writers may make this call"));
            }
            Ok(rotation::describe(cluster, &request.get_ref().ca_certificate))
        })
        .await
    }
}
