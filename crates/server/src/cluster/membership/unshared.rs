//! Saves the writes of a lost writer that only a read replica has.
//!
//! **Invariants.** A replica could forge them. So this writer decodes and describes them itself,
//! and applies only the bytes whose hash an operator has approved.

use std::time::Duration;

use crdt::{Dot, NodeId, covers};
use node::{Input, Node};
use rpc::{MESSAGE_BYTES_MAX, client::connect, v1::member_client::MemberClient};
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use tokio::time::timeout;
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
const APPLY_WITHIN: Duration = Duration::from_secs(5);

/// The oldest unshared writes of a writer.
pub(crate) struct Unshared {
    pub(crate) replica: NodeId,
    /// The number of all its unshared writes.
    pub(crate) count: u64,
    pub(crate) transactions: Vec<Transaction>,
    encoded: Vec<Vec<u8>>,
}

#[derive(Debug, Error)]
pub(crate) enum UnsharedError {
    #[error(
        "only replica {replica} has the last {count} writes of node {writer}, which may include \
         revocations: start node {writer}, or run `writ node remove {writer}` with `--resubmit` \
         or `--discard`"
    )]
    Held { writer: NodeId, replica: NodeId, count: u64 },
    #[error("cannot read the writes from replica {0}: {1}")]
    Unread(NodeId, String),
    #[error("the id is not that of the current list of writes")]
    Changed,
    #[error("the writes depend on others that this writer lacks: resubmit those first")]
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
    let Some((replica, _, count)) = holder(cluster, writer)? else { return Ok(()) };
    Err(UnsharedError::Held { writer, replica, count })
}

/// Returns the replica to ask, its address and its number of unshared writes.
fn holder(cluster: &Cluster, writer: NodeId) -> Result<Option<(NodeId, String, u64)>, Stopping> {
    cluster.core.peek(|own| {
        let best =
            own.unshared(writer).max_by_key(|(it, count)| (own.is_connected(it.node), *count));
        best.map(|(entry, count)| (entry.node, entry.grpc_address.clone(), count))
    })
}

/// Reads the unshared writes of `writer` from a replica.
pub(crate) async fn read(
    cluster: &Cluster,
    writer: NodeId,
) -> Result<Option<Unshared>, UnsharedError> {
    let Some((replica, address, count)) = holder(cluster, writer)? else { return Ok(None) };
    let after = cluster.core.peek(|own| own.vector().get(&writer))?;
    let unread = |why: &str| UnsharedError::Unread(replica, why.to_owned());
    let call = async {
        let channel = connect(&cluster.target(replica, address)).await;
        let channel = channel.map_err(|error| unread(&error.to_string()))?;
        let mut client = MemberClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let request = v1::ReadTransactionsRequest { origin: writer.0, after };
        client
            .read_transactions(request)
            .await
            .map_err(|status| unread(status.code().description()))
    };
    let reply = timeout(2 * cluster.control.call_timeout(), call).await;
    let mut encoded = reply.map_err(|_| unread("no answer in time"))??.into_inner().transactions;
    encoded.truncate(LISTED_MAX);
    let decoded = encoded.iter().zip(after + 1..).map(|(bytes, seq)| {
        transaction::decode(bytes).ok().filter(|one| one.dot == Dot::new(writer, seq))
    });
    let transactions: Vec<_> =
        decoded.collect::<Option<_>>().ok_or(unread("they are malformed"))?;
    if transactions.is_empty() {
        return Err(unread("its log lacks them; `writ recover` can list them after the removal"));
    }
    Ok(Some(Unshared { replica, count, transactions, encoded }))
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
    tracing::info!(%writer, %replica, count = transactions.len(), "resubmitted a writer's writes");
    Ok(())
}

impl Unshared {
    /// Returns a hash of the transactions. It is whole, because the replica chooses the input.
    pub(crate) fn id(&self) -> String {
        let hashes = self.encoded.iter().map(Sha256::digest);
        format!("{:x}", hashes.fold(Sha256::new(), Sha256::chain_update).finalize())
    }
}
