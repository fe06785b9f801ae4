//! Reports on the cluster for `writ status`, and on this node for `writ doctor`.

pub(crate) mod disks;
mod faults;
pub(crate) mod replica;
mod settings;
pub(crate) mod signals;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use node::{DigestState, NodeState, NodeStatus, RosterEntry};
use wire::{
    transaction::encode_vector,
    v1::{self, CertificateReport, GetNodeReportReply},
};

use super::{Call, Error, call::Permission};
use crate::{
    authz::check::Requester,
    config::{Config, Role},
    crypto::{chain::Validity, server_certificate::ServerCertificate},
    observability::recent_log,
    runtime::clock,
};

pub(super) const GET_STATUS: Permission = Permission::Cluster("writ:GetClusterStatus");
/// The log and the settings can name users of every account, so they need a permission that
/// counts as control of the cluster.
const GET_DETAILS: Permission = Permission::Cluster("writ:CreateBackup");

/// The parts of a node's report that only a running server has.
pub(crate) struct Process {
    pub(crate) config: Arc<Config>,
    /// Returns the text of `/metrics`.
    pub(crate) scrape: Box<dyn Fn() -> String + Send + Sync>,
    /// Takes the number of accounts, and returns the warnings about the node's S3 gateway.
    pub(crate) s3_faults:
        Box<dyn Fn(usize) -> BoxFuture<'static, Vec<v1::NodeFault>> + Send + Sync>,
}

pub(crate) async fn cluster(call: Call) -> Result<v1::GetStatusReply, Error> {
    authorize(&call, &GET_STATUS).await?;
    call.guard.cluster.survey().await?;
    view(&call.guard.cluster)
}

fn view(cluster: &crate::cluster::Cluster) -> Result<v1::GetStatusReply, Error> {
    let core = &cluster.core;
    let ((nodes, lagging), omits_replicas) =
        core.peek(|node| (members(node, core.now()), node.control().omits_replicas()))?;
    let raft = cluster.control.metrics();
    let rules = cluster.rules();
    let (may_still_serve, may_follow_removed) = core.peek(|node| {
        let members = node.followers().filter(|entry| entry.state != NodeState::Removed);
        let removed = node.may_still_serve().map(RosterEntry::to_message);
        (removed.collect(), members.map(|entry| entry.node.0).collect())
    })?;
    Ok(v1::GetStatusReply {
        profile: rules.0.profile().cloned(),
        may_still_serve,
        may_follow_removed,
        lagging,
        omits_replicas,
        revoking_session_key: rules.0.rotation().revoking_session_key(),
        next_node: rules.0.next_node().0,
        cluster_id: cluster.local.cluster_id.clone(),
        node: cluster.local.node,
        leader: raft.leader.unwrap_or_default(),
        term: raft.term,
        control_plane_stalled: cluster.control.is_stalled(),
        nodes,
    })
}

/// Adds the settings to [`node`], and on request the metrics and the log.
pub(crate) async fn node_and_process(
    call: Call,
    v1::GetNodeReportRequest { with_details }: v1::GetNodeReportRequest,
    tls: Option<&ServerCertificate>,
    process: &Process,
) -> Result<GetNodeReportReply, Error> {
    let mut reply = node(call.clone(), tls).await?;
    if with_details {
        authorize(&call, &GET_DETAILS).await?;
        reply.settings = settings::all(&process.config);
        (reply.metrics, reply.log_lines) = ((process.scrape)(), recent_log::lines());
    } else {
        reply.settings = settings::shared(&process.config);
    }
    if process.config.node.role == Role::Writer && !process.config.audit.enabled {
        reply.faults.push(v1::NodeFault {
            check: "settings".to_owned(),
            text: "this writer records no audit trail".to_owned(),
            remedy: "restart it with `audit.enabled = true`".to_owned(),
            is_warning: true,
        });
    }
    let accounts = call.guard.cluster.core.peek(|node| node.control().accounts().len())?;
    reply.faults.extend((process.s3_faults)(accounts).await);
    Ok(reply)
}

/// Reports on this node. `tls` is the certificate of the AWS listener.
pub(crate) async fn node(
    call: Call,
    tls: Option<&ServerCertificate>,
) -> Result<GetNodeReportReply, Error> {
    authorize(&call, &GET_STATUS).await?;
    let cluster = &call.guard.cluster;
    let disks::Reading { disks, last_backup_ms } = disks::read(cluster).await;
    let writer = signals::writer_report(cluster, last_backup_ms).await?;
    let withholding = cluster.core.peek(|node| node.identity().withholding_conflicts())?;
    let own = cluster.tls().current();
    let validity = Validity::of(&own.identity.chain_pem);
    let lifetime_ms = if validity.is_short_lived() { validity.lifetime_s() * 1000 } else { 0 };
    let mut certificates = vec![
        CertificateReport { lifetime_ms, ..certificate("node", &own.identity.chain_pem) },
        certificate("CA", &own.ca_pem),
    ];
    certificates.extend(tls.map(|tls| certificate("TLS", &tls.pem())));
    Ok(GetNodeReportReply {
        node: cluster.local.node,
        wall_ms: clock::wall().ms(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        disks,
        certificates,
        voters: cluster.control.metrics().voters,
        writer,
        withholding_conflicts: Some(withholding),
        emergency_left_ms: cluster.core.peek(|node| node.emergency_left_ms(cluster.core.now()))?,
        serves_last_state: cluster.core.peek(|node| node.serves_last_state(cluster.core.now()))?,
        faults: [faults::list(cluster), signals::archived_only(cluster).await?].concat(),
        ..GetNodeReportReply::default()
    })
}

/// A node's certificate needs no policy, so its call need not wait for a disk that may hang.
async fn authorize(call: &Call, permission: &Permission) -> Result<(), Error> {
    if matches!(call.requester, Requester::Own) {
        return Ok(());
    }
    call.authorize(permission, "").await
}

/// Reports on the first certificate in `pem`.
fn certificate(name: &str, pem: &str) -> CertificateReport {
    CertificateReport {
        name: name.to_owned(),
        expires_ms: expires_ms(pem).unwrap_or_default(),
        lifetime_ms: 0,
    }
}

fn expires_ms(pem: &str) -> Option<u64> {
    let (_, block) = x509_parser::pem::parse_x509_pem(pem.as_bytes()).ok()?;
    let secs = block.parse_x509().ok()?.validity().not_after.timestamp();
    u64::try_from(secs).ok()?.checked_mul(1000)
}

/// Returns the members, and the ids of those that lag.
fn members(node: &node::Node, now: model::Timestamp) -> (Vec<v1::NodeStatus>, Vec<u32>) {
    let with_age = |status: NodeStatus| {
        let RosterEntry { node: id, role, state, .. } = status.entry;
        let is_source = role == node::Role::Writer && state == NodeState::Active && id != node.id();
        v1::NodeStatus { age_ms: is_source.then(|| node.age_of(id, now)), ..node_status(status) }
    };
    let members = node.status(now);
    let lagging =
        members.iter().filter(|it| node.is_lagging(it)).map(|it| it.entry.node.0).collect();
    (members.into_iter().map(with_age).collect(), lagging)
}

fn node_status(status: NodeStatus) -> v1::NodeStatus {
    let NodeStatus { entry, connected, visible, durable, heard_ms, lag, digest } = status;
    let digest = match digest {
        DigestState::Unknown => v1::node_status::DigestState::Unknown,
        DigestState::Equal => v1::node_status::DigestState::Equal,
        DigestState::Different => v1::node_status::DigestState::Different,
    };
    v1::NodeStatus {
        entry: Some(entry.to_message()),
        connected,
        visible: Some(encode_vector(&visible)),
        durable: Some(encode_vector(&durable)),
        heard_ms,
        lag,
        digest: digest.into(),
        age_ms: None,
    }
}
