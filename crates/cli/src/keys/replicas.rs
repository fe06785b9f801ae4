//! Waits until the read replicas have a revocation of all sessions, or have stopped serving.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use rpc::v1::keys_client::KeysClient;
use wire::v1::{self, ReplicaBehind};

use super::POLL_EVERY;
use crate::{Exit, admin::Caller, exit::Error, session::request};

/// The time that a replica without a lease gets to confirm.
const CONFIRM_WITHIN: Duration = Duration::from_secs(3);

/// Returns the nodes that may still accept the sessions. A removed writer is a failure, and so is a
/// lease that outlasts `deadline`. Without a lease, the cluster promises nothing for a replica.
pub(super) async fn outlast(
    mut client: KeysClient<Caller>,
    deadline: Instant,
) -> Result<(Vec<ReplicaBehind>, Exit), Error> {
    let (patience, mut lease_ends) = (Instant::now() + CONFIRM_WITHIN, BTreeMap::new());
    loop {
        let status = client.get_key_status(request(v1::GetKeyStatusRequest {})).await;
        let mut behind = status.map_err(Error::Refused)?.into_inner().replicas_behind;
        let now = Instant::now();
        for ReplicaBehind { node, stops_within_ms, .. } in &behind {
            if let Some(end) =
                stops_within_ms.and_then(|ms| now.checked_add(Duration::from_millis(ms)))
            {
                lease_ends.entry(*node).or_insert(end);
            }
        }
        behind.retain(|it| lease_ends.get(&it.node).is_none_or(|end| now < *end));
        let has_lease = behind.iter().any(|it| lease_ends.contains_key(&it.node));
        if behind.is_empty() || now >= deadline || (!has_lease && now >= patience) {
            let fails = has_lease || behind.iter().any(|it| it.is_removed_writer);
            return Ok((behind, if fails { Exit::NotPropagated } else { Exit::Ok }));
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}
