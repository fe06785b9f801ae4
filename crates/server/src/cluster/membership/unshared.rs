//! Saves the writes of a lost writer that only a read replica or the archive has.
//!
//! **Invariants.** A replica could forge them. So this writer decodes and describes them itself,
//! and applies only the bytes whose hash an operator has approved.

pub(crate) mod archived;
pub(crate) mod saved;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use crdt::{Dot, NodeId, VersionVector, advance, covers, dominates};
use data_encoding::HEXLOWER;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use identity::resolution::{Review, ReviewedWrite};
use node::{Input, Node, Role, RosterEntry};
use rpc::{MESSAGE_BYTES_MAX, v1::member_client::MemberClient};
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use tokio::time::timeout;
use tonic::transport::Channel;
use wire::{
    transaction::{self, Transaction},
    v1,
};

use crate::{cluster::Cluster, engine::handle::Stopping};

/// The most transactions in one list.
pub(crate) const LISTED_MAX: usize = 1000;
/// A list ends with the transaction that takes it over this size.
pub(crate) const LISTED_BYTES_MAX: usize = 512 << 10;
/// The time after this node's start within which each running replica has connected and reported.
const REPORT_WITHIN: Duration = Duration::from_secs(8);
const OFFLINE: &str = "it is offline or was removed. Start it, or remove the writer with \
    `--discard` and run `writ recover` on the replica's old store";
const APPLY_WITHIN: Duration = Duration::from_secs(5);

/// A transaction and its bytes.
type Record = (Transaction, Vec<u8>);

/// The oldest unshared writes of a writer, and the unshared writes that they depend on.
pub(crate) struct Unshared {
    /// `None` if the writes are from the archive.
    pub(crate) replica: Option<NodeId>,
    /// The number of all its unshared writes, plus the other writers' in this list.
    pub(crate) count: u64,
    pub(crate) transactions: Vec<Transaction>,
    encoded: Vec<Vec<u8>>,
}

#[derive(Debug, Error)]
pub(crate) enum UnsharedError {
    #[error(
        "only replica {replica} received the last {count} writes of node {writer}, which may \
         include revocations: start node {writer}, or run `writ node remove {writer}` with \
         `--resubmit` or `--discard`"
    )]
    Held { writer: NodeId, replica: NodeId, count: u64 },
    #[error(
        "only the archive has the last {count} writes of node {writer}, which may include \
         revocations: start node {writer}, or run `writ node remove {writer}` with `--resubmit` \
         or `--discard`"
    )]
    Archived { writer: NodeId, count: u64 },
    #[error(
        "cannot get the last writes of node {writer} from the archive: {cause}. Try again, or run \
         `writ node remove {writer} --discard`; `writ backup rehearse` then names the lost ones"
    )]
    ArchiveUnread { writer: NodeId, cause: String },
    #[error("cannot read the writes from replica {0}: {1}")]
    Unread(NodeId, String),
    #[error("the id is not that of the current list of writes")]
    Changed,
    #[error(
        "the writes depend on others that were discarded: remove the node with `--discard`, and \
         list them with `writ recover` on the replica's directory"
    )]
    Orphaned,
    #[error("this writer did not apply the writes in time: check `writ status`, and try again")]
    NotApplied,
    #[error(transparent)]
    Stopping(#[from] Stopping),
}

/// Refuses a removal that would lose writes.
pub(crate) async fn check(cluster: &Cluster, writer: NodeId) -> Result<(), UnsharedError> {
    let core = &cluster.core;
    if let Some(running_ms) = core.peek(|own| own.unreported_ms(core.now()))? {
        let reported = core.until(|own| own.unreported_ms(core.now()).is_none());
        let left = REPORT_WITHIN.saturating_sub(Duration::from_millis(running_ms));
        timeout(left, reported).await.unwrap_or(Ok(()))?;
    }
    if let Some((replica, count)) = core.peek(|own| holder(cluster, own, writer))? {
        return Err(UnsharedError::Held { writer, replica, count });
    }
    match archived::count(cluster, writer).await? {
        0 => Ok(()),
        count => Err(UnsharedError::Archived { writer, count }),
    }
}

/// Returns the replica that received the most unshared writes of `writer`, and their number. That
/// replica may be gone, if this node has saved them.
pub(crate) fn holder(cluster: &Cluster, own: &Node, writer: NodeId) -> Option<(NodeId, u64)> {
    let reported = own.unshared(writer).map(|(entry, count)| (entry.node, count));
    let saved = cluster.saved_writes.last(writer).and_then(|(replica, seq)| {
        Some((replica, seq.checked_sub(own.last_shared(writer)?).filter(|count| *count > 0)?))
    });
    reported.chain(saved).max_by_key(|(replica, count)| (*count, own.is_connected(*replica)))
}

/// Reads the unshared writes of `writer`, with the writes of other lost writers that they depend
/// on. The archive is the source unless a replica has more, because no replica can forge it. The
/// list is in causal order, and this node can apply all of it.
pub(crate) async fn read(
    cluster: &Cluster,
    writer: NodeId,
) -> Result<Option<Unshared>, UnsharedError> {
    let held = cluster.core.peek(|own| holder(cluster, own, writer))?;
    let (replica, count) = match (held, archived::count(cluster, writer).await) {
        (Some((_, held)), Ok(count)) if count >= held => (None, count),
        (Some((replica, count)), _) => (Some(replica), count),
        (None, count) => (None, count?),
    };
    if count == 0 {
        return Ok(None);
    }
    let (have, writers) = cluster.core.peek(|own| {
        (own.vector().clone(), own.control().writers().map(|it| it.node).collect::<Vec<_>>())
    })?;
    let unread = |cause: String| UnsharedError::ArchiveUnread { writer, cause };
    let mut archived = BTreeMap::new();
    if replica.is_none() {
        archived =
            archived::read(cluster, writer, &have).await.map_err(|it| unread(it.to_string()))?;
    }
    let (mut logs, mut needed) = (Vec::new(), have.clone());
    let others = writers.into_iter().filter(|other| *other != writer);
    for origin in [writer].into_iter().chain(others) {
        let mut log = match replica {
            _ if origin != writer && needed.get(&origin) <= have.get(&origin) => continue,
            Some(replica) => read_log(cluster, replica, have.dot(origin)).await?,
            None => archived.remove(&origin).unwrap_or_default(),
        };
        if origin == writer {
            needed = log.back().map(|(last, _)| last.deps.clone()).unwrap_or_default();
        }
        log.retain(|(one, _)| origin == writer || covers(&needed, &one.dot));
        logs.push(log);
    }
    let (transactions, encoded): (Vec<_>, _) = in_causal_order(have, logs).into_iter().unzip();
    if transactions.is_empty() {
        let lacking = || unread("its log lacks them, or writes that they depend on".to_owned());
        return Err(replica.map_or_else(lacking, |_| UnsharedError::Orphaned));
    }
    let others = transactions.iter().filter(|one| one.dot.actor != writer).count() as u64;
    Ok(Some(Unshared { replica, count: count.saturating_add(others), transactions, encoded }))
}

/// Whether a transaction takes access away, as far as its action and its values show.
pub(crate) fn revokes(Review { action, writes, .. }: &Review) -> bool {
    let restricts = |write: &ReviewedWrite| {
        ["inactive", "disabled"].iter().any(|word| write.value.to_lowercase().starts_with(word))
            || write.document.as_ref().is_some_and(|text| text.contains("\"Deny\""))
    };
    let name = action.split(' ').next();
    identity::COMMANDS.iter().any(|row| row.revokes() && Some(row.name) == name)
        || writes.iter().any(restricts)
}

/// Reads the transactions that follow the dot `after` at its origin. Returns at least one. If this
/// writer cannot read them, it asks the others, because the replica may reach only those.
async fn read_log(
    cluster: &Cluster,
    replica: NodeId,
    after: Dot,
) -> Result<VecDeque<Record>, UnsharedError> {
    let error = match read_held(cluster, after).await {
        Ok(Some(records)) => return Ok(records),
        Ok(None) => UnsharedError::Unread(replica, OFFLINE.to_owned()),
        Err(error) => error,
    };
    // The other writer's own call to the replica takes up to two timeouts.
    let within = 3 * cluster.control.call_timeout();
    let others = cluster.writers.active_channels(cluster).into_iter();
    let asked = others.map(|(_, channel)| timeout(within, ask(channel, after)));
    let mut answers: FuturesUnordered<_> = asked.collect();
    while let Some(answer) = answers.next().await {
        if let Ok(Ok(records)) = answer {
            return Ok(records);
        }
    }
    Err(error)
}

/// Reads the transactions after `after` from a connected replica, or else from the saved copy.
async fn read_held(
    cluster: &Cluster,
    after: Dot,
) -> Result<Option<VecDeque<Record>>, UnsharedError> {
    let saved = || decode(after, cluster.saved_writes.after(after)).filter(|it| !it.is_empty());
    match fetch(cluster, after).await {
        Ok(Some((_, records))) => Ok(Some(records)),
        Ok(None) => Ok(saved()),
        Err(error) => saved().map(Some).ok_or(error),
    }
}

/// Returns the transactions after `after` that this writer can read for another one.
pub(crate) async fn relay(cluster: &Cluster, after: Dot) -> Vec<Vec<u8>> {
    let records = read_held(cluster, after).await.ok().flatten().unwrap_or_default();
    let mut room = Some(LISTED_BYTES_MAX);
    let within_limit = records.into_iter().map_while(|(_, bytes)| {
        room = room?.checked_sub(bytes.len());
        Some(bytes)
    });
    within_limit.collect()
}

/// Reads the transactions that follow `after` from the connected replica that has the most.
/// Returns `None` if no such replica has one.
async fn fetch(
    cluster: &Cluster,
    after: Dot,
) -> Result<Option<(NodeId, VecDeque<Record>)>, UnsharedError> {
    let best = cluster.core.peek(|own| {
        let mut members = own.status(cluster.core.now());
        members.retain(|it| it.connected && it.entry.role == Role::Replica);
        let best = members.into_iter().max_by_key(|it| it.durable.get(&after.actor));
        best.filter(|it| it.durable.get(&after.actor) > after.counter).map(|it| it.entry)
    })?;
    let Some(entry @ RosterEntry { node: replica, .. }) = best else { return Ok(None) };
    let call = async { ask(cluster.connect(&entry).await?, after).await };
    let reply = timeout(2 * cluster.control.call_timeout(), call).await;
    let records = reply.unwrap_or_else(|_| Err("no answer in time".to_owned()));
    Ok(Some((replica, records.map_err(|why| UnsharedError::Unread(replica, why))?)))
}

/// Asks a node for the transactions that follow `after`. Returns at least one.
async fn ask(channel: Channel, after: Dot) -> Result<VecDeque<Record>, String> {
    let mut client = MemberClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let request = v1::ReadTransactionsRequest { origin: after.actor.0, after: after.counter };
    let reply = client.read_transactions(request).await.map_err(|it| it.code().description())?;
    let records = decode(after, reply.into_inner().transactions).ok_or("they are malformed")?;
    if records.is_empty() {
        return Err("its log lacks them; `writ recover` can list them after the removal".to_owned());
    }
    Ok(records)
}

/// Decodes the first transactions, which must follow `after` without a gap.
fn decode(after: Dot, encoded: Vec<Vec<u8>>) -> Option<VecDeque<Record>> {
    let numbered =
        encoded.into_iter().take(LISTED_MAX).zip(after.counter.checked_add(1)?..=u64::MAX);
    let records = numbered.map(|(bytes, seq)| {
        let one = transaction::decode(&bytes).ok()?;
        (one.dot == Dot::new(after.actor, seq)).then_some((one, bytes))
    });
    records.collect()
}

/// Merges the writers' logs, up to the limits of a list. It omits each transaction that depends on
/// one that is neither in `have` nor in the result.
fn in_causal_order(mut have: VersionVector, mut logs: Vec<VecDeque<Record>>) -> Vec<Record> {
    let (mut merged, mut bytes) = (Vec::new(), 0);
    while merged.len() < LISTED_MAX && bytes <= LISTED_BYTES_MAX {
        let is_ready = |(one, _): &mut Record| dominates(&have, &one.deps);
        let Some(next) = logs.iter_mut().find_map(|log| log.pop_front_if(is_ready)) else { break };
        advance(&mut have, next.0.dot);
        bytes += next.1.len();
        merged.push(next);
    }
    merged
}

/// Applies the list with this id, and waits until it is durable here.
pub(crate) async fn resubmit(
    cluster: &Cluster,
    writer: NodeId,
    id: &str,
) -> Result<(), UnsharedError> {
    let Some(list) = read(cluster, writer).await? else { return Ok(()) };
    if list.id() != id {
        return Err(UnsharedError::Changed);
    }
    let Unshared { replica, transactions, encoded, .. } = list;
    cluster.core.input(Input::Resubmit { transactions: encoded }).await?;
    let has_all = |own: &Node| transactions.last().is_none_or(|it| covers(own.durable(), &it.dot));
    let applied = timeout(APPLY_WITHIN, cluster.core.until(has_all)).await;
    applied.map_err(|_| UnsharedError::NotApplied)??;
    let replica = replica.map(|replica| replica.0);
    tracing::info!(%writer, replica, count = transactions.len(), "resubmitted a writer's writes");
    Ok(())
}

impl Unshared {
    /// Returns a hash of the transactions. It is whole, because the replica chooses the input.
    pub(crate) fn id(&self) -> String {
        let hashes = self.encoded.iter().map(Sha256::digest);
        HEXLOWER.encode(&hashes.fold(Sha256::new(), Sha256::chain_update).finalize())
    }
}
