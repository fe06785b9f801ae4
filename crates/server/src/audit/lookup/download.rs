//! Merges the exports of all members' trails into one download, oldest first.
//!
//! **Invariants.** The merge holds one batch for each node. A node that fails ends only its own
//! part, and [`Events::gaps`] names it. An event carries the id of the node that delivered it.

use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

use aws_api::audit::trail::Lookup;
use futures_util::{StreamExt as _, future::join_all, stream::BoxStream};
use model::{AccountId, Timestamp};
use node::RosterEntry;
use rpc::v1::downloads_client::DownloadsClient;
use serde_json::Value;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use wire::v1;

use super::{ANSWER_WITHIN, Gap, attributed};
use crate::{audit::Audit, cluster::Cluster, engine::handle::Stopping};

/// The longest wait for a node's next batch.
const BATCH_WITHIN: Duration = Duration::from_secs(30);
/// The total time that one replica may take. An endless export would hide all later events.
const REPLICA_TIME_MAX: Duration = Duration::from_secs(1_800);
/// A part ends with the event that reaches this size.
const PART_BYTES: usize = 128 << 10;
/// The most removed nodes that a download names.
const REMOVED_MAX: usize = 20;

/// Turns an entry of `LookupEvents` and its record into text.
pub(crate) type Render = fn(&Value, &Value) -> String;
type Batches = BoxStream<'static, Result<v1::TrailBatch, Gap>>;

/// The events that a download has yet to send.
pub(crate) struct Events {
    lookup: Lookup,
    render: Render,
    sources: Vec<Source>,
    removed: Vec<u32>,
}

#[derive(Default)]
struct Source {
    node: u32,
    is_replica: bool,
    /// `None` after the last batch or a failure.
    batches: Option<Batches>,
    /// Rendered events with their times.
    ready: VecDeque<(u64, String)>,
    spent: Duration,
    gap: Option<Gap>,
    deleted_until_secs: u64,
    unreadable_files: u32,
}

impl Events {
    /// Starts an export at each member. The caller has authorized the lookup.
    pub(crate) async fn start(
        cluster: &Cluster,
        audit: &Audit,
        account: AccountId,
        lookup: Lookup,
        render: Render,
    ) -> Result<Self, Stopping> {
        let (members, removed): (Vec<RosterEntry>, _) = cluster.core.peek(|node| {
            let (control, ids) = (node.control(), 1..node.control().next_node().0);
            let removed = ids.rev().filter(|id| control.is_removed(crdt::NodeId(*id)));
            (control.present().cloned().collect(), removed.take(REMOVED_MAX + 1).collect())
        })?;
        let asked = &lookup;
        let sources = members.into_iter().map(|member| async move {
            let is_replica = member.role == node::Role::Replica;
            let mut source = Source { node: member.node.0, is_replica, ..Source::default() };
            let opened = timeout(ANSWER_WITHIN, open(cluster, audit, &member, account, asked));
            match opened.await.unwrap_or(Err(Gap::Late)) {
                Ok(batches) => source.batches = Some(batches),
                Err(gap) => source.gap = Some(gap),
            }
            source.receive(asked, render).await;
            source
        });
        let sources = join_all(sources).await;
        Ok(Self { lookup, render, sources, removed })
    }

    /// Returns the next events, or `None` after the last one.
    pub(crate) async fn next(&mut self) -> Option<Vec<String>> {
        let (mut part, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES {
            for source in &mut self.sources {
                while source.ready.is_empty() && source.batches.is_some() {
                    source.receive(&self.lookup, self.render).await;
                }
            }
            let ready = self.sources.iter_mut().filter_map(|it| Some((it.ready.front()?.0, it)));
            let oldest = ready.min_by_key(|(secs, _)| *secs);
            let Some((_, text)) = oldest.and_then(|(_, it)| it.ready.pop_front()) else { break };
            bytes += text.len();
            part.push(text);
        }
        (!part.is_empty()).then_some(part)
    }

    /// Describes each known reason why events may be missing.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        for &Source { node, gap, deleted_until_secs, unreadable_files, .. } in &self.sources {
            gaps.extend(gap.map(|gap| format!("Node {node} was not fully searched: {gap}.")));
            if deleted_until_secs > 0 && self.lookup.overlaps(0..=deleted_until_secs) {
                let until = Timestamp::from_secs(deleted_until_secs.min(u32::MAX.into()));
                gaps.push(format!("Retention at node {node} has deleted events up to {until}."));
            }
            if unreadable_files > 0 {
                gaps.push(format!("Node {node} cannot read {unreadable_files} of its files."));
            }
        }
        if !self.removed.is_empty() {
            let ids = Vec::from_iter(self.removed.iter().take(REMOVED_MAX).map(u32::to_string));
            let more = if self.removed.len() > REMOVED_MAX { " and older ones" } else { "" };
            gaps.push(format!("Removed nodes were not searched: {}{more}.", ids.join(", ")));
        }
        gaps
    }
}

impl Source {
    async fn receive(&mut self, lookup: &Lookup, render: Render) {
        let Some(batches) = self.batches.take() else { return };
        let started = Instant::now();
        self.gap = self.read_batch(batches, lookup.clone(), render).await.err();
        self.spent += started.elapsed();
    }

    async fn read_batch(
        &mut self,
        mut batches: Batches,
        lookup: Lookup,
        render: Render,
    ) -> Result<(), Gap> {
        if self.is_replica && self.spent > REPLICA_TIME_MAX {
            return Err(Gap::Late);
        }
        let batch = timeout(BATCH_WITHIN, batches.next()).await.map_err(|_| Gap::Late)?;
        let v1::TrailBatch { records, deleted_until_secs, unreadable_files, is_last } =
            batch.ok_or(Gap::NoTrail)??;
        (self.deleted_until_secs, self.unreadable_files) = (deleted_until_secs, unreadable_files);
        let node = self.node;
        let rendered = tokio::task::spawn_blocking(move || {
            let events = records.iter().map(|json| {
                let event = lookup.find(json)?;
                Some((event["EventTime"].as_u64()?, render(&event, &attributed(json, node)?)))
            });
            events.collect::<Option<_>>()
        });
        self.ready = rendered.await.ok().flatten().ok_or(Gap::Invalid)?;
        self.batches = (!is_last).then_some(batches);
        Ok(())
    }
}

async fn open(
    cluster: &Cluster,
    audit: &Audit,
    member: &RosterEntry,
    account: AccountId,
    lookup: &Lookup,
) -> Result<Batches, Gap> {
    if member.node.0 == cluster.local.node {
        let batches = audit.searcher.clone().export(account, lookup.clone()).ok_or(Gap::Busy)?;
        return Ok(ReceiverStream::new(batches).map(Ok).boxed());
    }
    let channel = cluster.connect(member).await.map_err(|_| Gap::Unreachable)?;
    let request = v1::ExportTrailRequest { account: account.number(), lookup: lookup.to_json() };
    let batches = DownloadsClient::new(channel).export_trail(request).await.map_err(|status| {
        if status.code() == tonic::Code::ResourceExhausted { Gap::Busy } else { Gap::of(&status) }
    })?;
    Ok(batches.into_inner().map(|batch| batch.map_err(|_| Gap::Unreachable)).boxed())
}
