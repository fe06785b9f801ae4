//! Collects the settings and state of each member that `writ compliance report` judges.
//!
//! A writer asks the members, because a replica cannot verify the CLI's signature. TLS
//! binds each answer to its node.

use std::time::Duration;

use futures_util::future::join_all;
use node::RosterEntry;
use rpc::v1::compliance_client::ComplianceClient;
use tokio::time::timeout;
use tonic::Code;
use wire::v1;

use crate::{
    config::{Config, Role},
    runtime::clock,
    service::{Call, Error, call::Guard, status::GET_STATUS},
};

const ANSWER_WITHIN: Duration = Duration::from_secs(8);
const ANSWER_BYTES_MAX: usize = 4096;

/// Returns the controls that do not change while the node runs.
pub(crate) fn configured(config: &Config) -> v1::NodeControls {
    v1::NodeControls {
        plaintext: config.exposes_plaintext(),
        idle_timeout_s: config.console.idle_timeout_s,
        lockout_failures: config.console.lockout_failures as u64,
        lockout_s: config.console.lockout_s,
        audit_keep_days: config.audit.keep_days,
        ..Default::default()
    }
}

pub(crate) async fn own(guard: &Guard, configured: &v1::NodeControls) -> v1::NodeControls {
    let mut controls = v1::NodeControls { wall_ms: clock::wall().ms(), ..configured.clone() };
    let Some(audit) = &guard.audit else { return controls };
    controls.audit_recording = !audit.is_failing();
    if let Some(delivery) = &audit.delivery {
        controls.audit_delivery = Some(delivery.status().await);
    }
    controls
}

pub(crate) async fn list(
    call: Call,
    configured: &v1::NodeControls,
) -> Result<v1::ListNodeControlsReply, Error> {
    call.authorize(&GET_STATUS, "").await?;
    let guard = &call.guard;
    if guard.cluster.local.role != Role::Writer {
        return Err(Error::not_a_writer("only a writer can ask the other nodes"));
    }
    let members = guard.cluster.core.peek(|node| node.control().present().cloned().collect())?;
    Ok(v1::ListNodeControlsReply { members: ask_all(guard, configured, members).await })
}

pub(super) async fn ask_all(
    guard: &Guard,
    configured: &v1::NodeControls,
    members: Vec<RosterEntry>,
) -> Vec<v1::MemberControls> {
    let members = members.into_iter().map(|member| async move {
        let mut entry = v1::MemberControls { node: member.node.0, ..Default::default() };
        let sent_ms = clock::wall().ms();
        match timeout(ANSWER_WITHIN, ask(guard, configured, &member)).await {
            Ok(Ok(controls)) => {
                let ahead_ms = controls.wall_ms.saturating_sub(clock::wall().ms());
                entry.clock_offset_ms = ahead_ms.max(sent_ms.saturating_sub(controls.wall_ms));
                entry.controls = Some(controls);
            }
            failed @ (Ok(Err(_)) | Err(_)) => {
                entry.error = format!("no answer at {}", member.grpc_address);
                // A member that does not know this writer yet refuses it.
                entry.unreachable = !matches!(failed, Ok(Err(Code::Unauthenticated)));
            }
        }
        entry
    });
    join_all(members).await
}

async fn ask(
    guard: &Guard,
    configured: &v1::NodeControls,
    member: &RosterEntry,
) -> Result<v1::NodeControls, Code> {
    if member.node.0 == guard.cluster.local.node {
        return Ok(own(guard, configured).await);
    }
    let channel = guard.cluster.connect(member).await.map_err(|_| Code::Unavailable)?;
    let mut client = ComplianceClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX);
    let reply = client.get_node_controls(v1::GetNodeControlsRequest {}).await;
    reply.map(tonic::Response::into_inner).map_err(|status| status.code())
}
