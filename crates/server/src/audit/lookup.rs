//! Answers `LookupEvents` by merging one page from each member's trail.
//!
//! **Invariants.** A page has no event at or below a position that some node has yet to search, so
//! pages neither repeat nor skip events. A node that fails is named once and not asked again in
//! that lookup. An event carries the id of the node whose TLS connection delivered it.

pub(crate) mod download;

use std::{collections::BTreeMap, time::Duration};

use aws_api::{ApiError, audit::trail::Lookup};
use data_encoding::BASE64URL_NOPAD;
use futures_util::future::join_all;
use model::AccountId;
use node::RosterEntry;
use rpc::v1::audit_trail_client::AuditTrailClient;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{sync::Semaphore, time::timeout};
use tonic::Code;
use wire::v1;

use super::{Audit, search::Position};
use crate::{
    cluster::Cluster,
    config::Role,
    runtime::{clock, random},
};

/// The longest wait for a turn, and then for the nodes' pages.
pub(crate) const ANSWER_WITHIN: Duration = Duration::from_secs(8);
/// The most pages that one replica may cut short. An honest replica reads 256 files for each.
const SHORT_PAGES_MAX: u32 = 512;
/// The name of the event that lists unsearched nodes. AWS clients drop unknown reply members.
const NOTICE: &str = "LookupIncomplete";
/// Lookups that hold other nodes' pages at the same time.
static LOOKUPS: Semaphore = Semaphore::const_new(8);

/// The reason why a node's trail is missing. It is never text from that node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
enum Gap {
    #[error("the node is unreachable")]
    Unreachable,
    #[error("the node did not answer in time")]
    Late,
    #[error("the node's audit trail is turned off or unreadable")]
    NoTrail,
    #[error("the node's answer is invalid")]
    Invalid,
    #[error("this replica reached no writer that could ask the node")]
    NoWriter,
    #[error("the replica held back too many pages")]
    HeldBack,
    #[error("the node serves too many downloads")]
    Busy,
}

impl Gap {
    fn of(status: &tonic::Status) -> Self {
        if status.code() == Code::FailedPrecondition { Self::NoTrail } else { Self::Unreachable }
    }
}

/// The content of `NextToken`. It grants nothing, and is valid at every node.
#[derive(Debug, Serialize, Deserialize)]
struct Cursor {
    from: Position,
    /// The pages that each node cut short. This also makes tokens differ, as the AWS SDKs require.
    short_pages: BTreeMap<u32, u32>,
    gaps: BTreeMap<u32, Gap>,
}

type Reply = Result<v1::SearchTrailReply, Gap>;

/// Returns one page. The caller has authorized the lookup.
pub(crate) async fn lookup_events(
    cluster: &Cluster,
    audit: &Audit,
    account: AccountId,
    lookup: &Lookup,
) -> Result<Value, ApiError> {
    let mut cursor = Cursor::of(lookup)?;
    let busy = |_| ApiError::service_unavailable("too many audit lookups are in progress");
    let _turn = timeout(ANSWER_WITHIN, LOOKUPS.acquire()).await.map_err(busy)?;
    let members = cluster.core.peek(|node| {
        cursor.gaps.retain(|id, _| node.control().node(crdt::NodeId(*id)).is_some());
        let members = node.control().present();
        members.filter(|entry| !cursor.gaps.contains_key(&entry.node.0)).cloned().collect()
    });
    let members: Vec<RosterEntry> =
        members.map_err(|error| ApiError::service_unavailable(error.to_string()))?;
    let (from, own, progress) = (cursor.from, cluster.local.node, &cursor);
    let replies = members.into_iter().map(|member| async move {
        let reply = async {
            if member.node.0 == own {
                let reply = audit.searcher.clone().search(account, lookup.clone(), from);
                return reply.await.map_err(|_| Gap::NoTrail);
            }
            progress.admit(member.node.0, member.role)?;
            let (account, lookup, from) = (account.number(), lookup.to_json(), Some(from.into()));
            ask(cluster, &member, v1::SearchTrailRequest { account, lookup, from }).await
        };
        (member.node.0, timeout(ANSWER_WITHIN, reply).await.unwrap_or(Err(Gap::Late)))
    });
    let (replies, lookup) = (join_all(replies).await, lookup.clone());
    let merged = tokio::task::spawn_blocking(move || merge(&lookup, cursor, replies)).await;
    merged.map_err(|_| ApiError::service_unavailable("this node is stopping"))
}

async fn ask(cluster: &Cluster, member: &RosterEntry, request: v1::SearchTrailRequest) -> Reply {
    if cluster.local.role == Role::Replica {
        return Err(Gap::NoWriter);
    }
    let channel = cluster.connect(member).await.map_err(|_| Gap::Unreachable)?;
    let reply = AuditTrailClient::new(channel).search_trail(request).await;
    Ok(reply.map_err(|status| Gap::of(&status))?.into_inner())
}

fn merge(lookup: &Lookup, mut cursor: Cursor, replies: Vec<(u32, Reply)>) -> Value {
    let (mut found, mut next, mut gaps) = (BTreeMap::new(), None, BTreeMap::new());
    let mut slowest = 0;
    for (node, reply) in replies {
        match reply.and_then(|reply| cursor.verify(lookup, node, reply)) {
            Ok(page) => {
                found.extend(page.events);
                if page.next > next {
                    (next, slowest) = (page.next, node);
                }
            }
            Err(gap) => gaps.extend([(node, gap)]),
        }
    }
    let mut events = Vec::from_iter((!gaps.is_empty()).then(|| notice(&gaps)));
    for (position, event) in found.into_iter().rev() {
        if Some(position) <= next || events.len() == lookup.max {
            next = next.max(Some(position));
            break;
        }
        events.push(event);
    }
    cursor.gaps.extend(gaps);
    let mut page = json!({ "UnsearchedNodes": describe(&cursor.gaps) });
    if let Some(from) = next {
        if events.len() < lookup.max {
            let count = cursor.short_pages.entry(slowest).or_default();
            *count = count.saturating_add(1);
        }
        let token = postcard::to_vec(&Cursor { from, ..cursor });
        page["NextToken"] = BASE64URL_NOPAD.encode(&token.expect("numbers serialize")).into();
    }
    page["Events"] = events.into();
    page
}

/// One node's verified reply.
struct NodePage {
    events: Vec<(Position, Value)>,
    next: Option<Position>,
}

impl Cursor {
    fn of(lookup: &Lookup) -> Result<Self, ApiError> {
        let Some(token) = &lookup.next else {
            return Ok(Self {
                from: Position::NEWEST,
                short_pages: BTreeMap::new(),
                gaps: BTreeMap::new(),
            });
        };
        let bytes = BASE64URL_NOPAD.decode(token.as_bytes()).unwrap_or_default();
        match postcard::take_from_bytes(&bytes) {
            Ok((cursor, [])) => Ok(cursor),
            _ => Err(ApiError::invalid_next_token("NextToken is not from LookupEvents")),
        }
    }

    /// Stops a replica from hiding other nodes' events behind a search that never ends.
    fn admit(&self, node: u32, role: node::Role) -> Result<(), Gap> {
        let is_over = self.short_pages.get(&node).is_some_and(|count| *count >= SHORT_PAGES_MAX);
        if is_over && role == node::Role::Replica { Err(Gap::HeldBack) } else { Ok(()) }
    }

    /// Checks a reply against the request, and attributes its records to `node`.
    fn verify(
        &self,
        lookup: &Lookup,
        node: u32,
        reply: v1::SearchTrailReply,
    ) -> Result<NodePage, Gap> {
        let next = reply.next.map(Position::from);
        if reply.records.len() > lookup.max || next > Some(self.from) {
            return Err(Gap::Invalid);
        }
        let events = reply.records.into_iter().map(|record| {
            let position = Position::from(record.position?);
            let event = lookup.find(&attributed(&record.json, node)?.to_string())?;
            let is_valid = position.node == node && position <= self.from;
            is_valid.then_some((position, event))
        });
        Ok(NodePage { events: events.collect::<Option<_>>().ok_or(Gap::Invalid)?, next })
    }
}

/// Overwrites the record's node id. Encoding it again also removes duplicate members.
fn attributed(record: &str, node: u32) -> Option<Value> {
    let mut record: Value = serde_json::from_str(record).ok()?;
    let extra = record.as_object_mut()?.entry("additionalEventData").or_insert(json!({}));
    extra.as_object_mut()?.insert("node".to_owned(), node.into());
    Some(record)
}

fn describe(gaps: &BTreeMap<u32, Gap>) -> Value {
    gaps.iter().map(|(node, gap)| json!({ "node": node, "reason": gap.to_string() })).collect()
}

/// Builds the event that names unsearched nodes. No record can yield its resource type.
fn notice(gaps: &BTreeMap<u32, Gap>) -> Value {
    let (id, now, source) = (random::uuid(), clock::wall(), "writ.amazonaws.com");
    let resource =
        |node| json!({ "ResourceType": "Writ::Node", "ResourceName": format!("node-{node}") });
    let record = json!({
        "eventID": id,
        "eventName": NOTICE,
        "eventSource": source,
        "eventTime": now.to_string(),
        "additionalEventData": { "unsearchedNodes": describe(gaps) },
    });
    json!({
        "EventId": id,
        "EventName": NOTICE,
        "EventSource": source,
        "EventTime": now.secs(),
        "ReadOnly": "true",
        "Resources": gaps.keys().map(resource).collect::<Value>(),
        "CloudTrailEvent": record.to_string(),
    })
}

#[cfg(test)]
mod tests;
