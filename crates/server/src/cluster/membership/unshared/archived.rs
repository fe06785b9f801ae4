//! Finds the writes of a lost writer that only its folder of the archive has.
//!
//! **Invariants.** An archive that does not answer is an error, never an archive without such
//! writes.

use std::{
    collections::{BTreeMap, VecDeque},
    pin::pin,
    time::Duration,
};

use crdt::{NodeId, VersionVector, advance, covers};
use futures_util::TryStreamExt as _;
use node::Role;
use tokio::time::timeout;

use super::{LISTED_MAX, Record, UnsharedError};
use crate::cluster::{Cluster, archive};

const COUNT_WITHIN: Duration = Duration::from_secs(5);

/// Returns the number of the writer's archived writes that no other writer has.
pub(crate) async fn count(cluster: &Cluster, writer: NodeId) -> Result<u64, UnsharedError> {
    let rules = cluster.rules();
    let is_replica = rules.0.roster().get(&writer).is_some_and(|it| it.role == Role::Replica);
    let Some(archive) = cluster.archive.as_ref().filter(|_| !is_replica) else { return Ok(0) };
    let unread = |cause: String| UnsharedError::ArchiveUnread { writer, cause };
    let folder = archive.folder(&rules.0, writer);
    let head = match timeout(COUNT_WITHIN, archive.newest(&folder)).await {
        Ok(Ok((_, Some(head)))) => head.map_err(|it| unread(format!("its last segment {it}")))?,
        Ok(Ok((_, None))) => return Ok(0),
        // No wait would end this, and the key may be meant for this writer's own folder only.
        Ok(Err(archive::Error::Denied(error))) => {
            tracing::warn!(%writer, error, "the archive's key may not read a lost writer's folder");
            return Ok(0);
        }
        Ok(Err(error)) => return Err(unread(error.to_string())),
        Err(_) => return Err(unread("no reply in time".to_owned())),
    };
    cluster.core.peek(|own| {
        let shared = own.last_shared(writer).unwrap_or_default().max(own.durable().get(&writer));
        let count = head.end.get(&writer).saturating_sub(shared);
        // After a rollback, the writer may have used the numbers of these writes again.
        if count > 0 && own.history().excludes(&head.end, head.message.stamp, own.vector()) {
            return Err(unread("it has another history, from a rollback".to_owned()));
        }
        Ok(count)
    })?
}

/// Reads the oldest transactions of each origin that the writer's folder has beyond `have`.
pub(super) async fn read(
    cluster: &Cluster,
    writer: NodeId,
    have: &VersionVector,
) -> Result<BTreeMap<NodeId, VecDeque<Record>>, archive::Error> {
    let (mut logs, mut seen) = (BTreeMap::<_, VecDeque<_>>::new(), have.clone());
    let Some(archive) = &cluster.archive else { return Ok(logs) };
    let chain = archive.chain_after(archive.folder(&cluster.rules().0, writer), have).await?;
    let mut segments = pin!(chain.after(have.clone()).await?);
    while logs.get(&writer).is_none_or(|own| own.len() < LISTED_MAX)
        && let Some(fetched) = segments.try_next().await?
    {
        let Ok((segment, transactions)) =
            fetched.inspect_err(|fault| tracing::warn!(fault, "cannot read archived writes"))
        else {
            continue;
        };
        for record in transactions.into_iter().zip(segment.message.transactions) {
            let (dot, log) = (record.0.dot, logs.entry(record.0.dot.actor).or_default());
            if !covers(&seen, &dot) && log.len() < LISTED_MAX {
                advance(&mut seen, dot);
                log.push_back(record);
            }
        }
    }
    Ok(logs)
}
