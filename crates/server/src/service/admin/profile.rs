//! Changes the cluster's profile.

use std::time::Duration;

use node::Node;
use serde_json::json;
use tokio::time::timeout;
use wire::v1::{self, control_command::Command};

use super::{check_writer, operation};
use crate::{
    cluster::{Cluster, control},
    config::profile_fault,
    service::{Call, Error},
};

/// How long the reply waits for the members to apply the profile.
const APPLY_WITHIN: Duration = Duration::from_secs(5);

pub(crate) async fn set(
    call: Call,
    request: v1::SetProfile,
) -> Result<v1::SetClusterProfileReply, Error> {
    let lacking = "`profile` is required: every cluster has the profile `production`";
    let fault = request.profile.as_ref().map_or(Some(lacking), profile_fault);
    let parameters = match request.profile.as_ref().filter(|_| fault.is_none()) {
        None => json!({ "name": "production" }),
        Some(profile) => json!({
            "name": "production",
            "leaseMs": profile.lease_ms,
            "deadlineForAll": profile.deadline_for_all,
            "staticFor": cli_common::StaticFor::from_ms(profile.static_ms).to_string(),
            "services": profile.services,
            "regions": profile.regions,
            "accounts": Vec::from_iter(profile.accounts.iter().map(|id| format!("{id:012}"))),
        }),
    };
    let body = move |call: Call| async move {
        fault.map_or(Ok(()), |fault| Err(Error::invalid(fault)))?;
        switch(&call.guard.cluster, request).await
    };
    call.change(operation("writ:SetClusterProfile", parameters), body).await
}

async fn switch(
    cluster: &Cluster,
    request: v1::SetProfile,
) -> Result<v1::SetClusterProfileReply, Error> {
    check_writer(cluster)?;
    let (core, before) = (&cluster.core, cluster.rules());
    let terms = |profile: &v1::Profile| v1::Profile { epoch: 0, ..profile.clone() };
    let wanted = request.profile.as_ref().map(terms);
    control::propose(&cluster.control, Command::SetProfile(request)).await?;
    let has_it = |own: &Node| {
        own.control().epoch() > before.0.epoch() && own.control().profile().map(terms) == wanted
    };
    let late = |_| Error::unavailable("the profile was set, but this node does not have it yet");
    timeout(APPLY_WITHIN, core.until(has_it)).await.map_err(late)??;
    let epoch = core.peek(|own| own.control().epoch())?;
    let pending = |own: &Node| Vec::from_iter(own.lacking_profile(epoch).map(|node| node.0));
    timeout(APPLY_WITHIN, core.until(|own| pending(own).is_empty())).await.unwrap_or(Ok(()))?;
    Ok(v1::SetClusterProfileReply { pending: core.peek(pending)? })
}
