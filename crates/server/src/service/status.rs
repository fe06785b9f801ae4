//! Reports on the cluster for `writ status`, and on this node for `writ doctor`.

mod faults;
pub(crate) mod signals;

use std::{os::unix::fs::MetadataExt as _, path::Path};

use node::{DigestState, NodeState, NodeStatus, RosterEntry};
use wire::{
    transaction::encode_vector,
    v1::{self, CertificateReport, DiskReport, GetNodeReportReply},
};

use super::{Call, Error, call::Permission};
use crate::{
    crypto::{chain::Validity, server_certificate::ServerCertificate},
    runtime::clock,
};

pub(super) const GET_STATUS: Permission = Permission::Cluster("writ:GetClusterStatus");

pub(crate) async fn cluster(call: Call) -> Result<v1::GetStatusReply, Error> {
    call.authorize(&GET_STATUS, "").await?;
    let cluster = &call.guard.cluster;
    cluster.survey().await?;
    let core = &cluster.core;
    let nodes = core.peek(|node| node.status(core.now()))?;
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
        revoking_session_key: rules.0.rotation().revoking_session_key(),
        next_node: rules.0.next_node().0,
        cluster_id: cluster.local.cluster_id.clone(),
        node: cluster.local.node,
        leader: raft.leader.unwrap_or_default(),
        term: raft.term,
        control_plane_stalled: cluster.control.is_stalled(),
        nodes: nodes.into_iter().map(node_status).collect(),
    })
}

/// Reports on this node. `tls` is the certificate of the AWS listener.
pub(crate) async fn node(
    call: Call,
    tls: Option<&ServerCertificate>,
) -> Result<GetNodeReportReply, Error> {
    call.authorize(&GET_STATUS, "").await?;
    let cluster = &call.guard.cluster;
    let data_dir = cluster.data_dir.clone();
    let disks = tokio::task::spawn_blocking(move || disks(&data_dir)).await;
    let writer = signals::writer_report(cluster).await?;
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
        disks: disks.map_err(|_| Error::unavailable("the node is stopping"))?,
        certificates,
        voters: cluster.control.metrics().voters,
        writer,
        withholding_conflicts: Some(withholding),
        emergency_left_ms: cluster.core.peek(|node| node.emergency_left_ms(cluster.core.now()))?,
        faults: faults::list(cluster),
        ..GetNodeReportReply::default()
    })
}

fn disks(data_dir: &Path) -> Vec<DiskReport> {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    let audit = data_dir.join("audit");
    let mut disks = vec![disk("data", data_dir)];
    if audit.exists() && device(&audit) != device(data_dir) {
        disks.push(disk("audit", &audit));
    }
    disks
}

fn disk(name: &str, path: &Path) -> DiskReport {
    let name = name.to_owned();
    match rustix::fs::statvfs(path) {
        Ok(stat) => DiskReport {
            name,
            free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
            total_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
            error: String::new(),
        },
        Err(error) => DiskReport { name, error: error.to_string(), ..DiskReport::default() },
    }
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
