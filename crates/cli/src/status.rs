//! `writ status`: the cluster as one node sees it, and the members that make no progress.
//!
//! **Must not know:** how a node knows.

use std::{cmp::Reverse, net::SocketAddr, time::Duration};

use cli_common::{
    fleet,
    members::{Member, Members},
};
use futures_util::future::join_all;
use rpc::v1::{cluster_client::ClusterClient, membership_client::MembershipClient};
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::{Code, Status};
use wire::v1::{
    DescribeReplicaReply, DescribeReplicaRequest, GetStatusReply, GetStatusRequest, NodeState,
    NodeStatus, Role, RosterEntry, VersionVector, node_status::DigestState,
};

use crate::{
    Common, Environment, Exit, Output, arguments,
    exit::{Error, is_unavailable, none_answered},
    session::{CALL_WITHIN, STATUS_WITHIN, request, unique},
};

/// A running member sends several heartbeats in this time.
pub(crate) const HEARD_WITHIN_MS: u64 = 5_000;
/// A node that has lacked writes of a running writer for longer makes no progress.
const AGE_MS_MAX: u64 = 15_000;
/// The most lagging members that the command asks for their own view.
const LAGGING_MAX: usize = 16;
const LAGGING_WITHIN: Duration = Duration::from_secs(2);

/// A node that has lacked a running writer's writes for too long.
struct Stale {
    node: u32,
    writer: u32,
    age_ms: u64,
}

pub(crate) async fn run(
    arguments: arguments::Status,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let members = Members::new(arguments.as_node, environment)?;
    let reply = best_view(&members, &arguments.common).await?;
    let (stale, refusals) = find_stale(&members, &reply).await;
    output.show(arguments.output, table(&reply, &stale) + &refusals, || json(&reply, &stale))?;
    Ok(Exit::Ok)
}

/// Returns the view of the first writer that serves, or else of the first node that answers.
async fn best_view(members: &Members, common: &Common) -> Result<GetStatusReply, Error> {
    let mut addresses = members.addresses(common);
    let (mut fallback, mut refusals, mut failures) = (None, Vec::new(), Vec::new());
    let mut next = 0;
    while let Some(address) = addresses.get(next).cloned() {
        next += 1;
        let Ok(member) = members.connect(&address).await.map_err(|it| failures.push(it)) else {
            continue;
        };
        if common.endpoint.is_some() {
            return view(&member, CALL_WITHIN).await.map_err(Error::Refused);
        }
        let is_last = next == addresses.len() && fallback.is_none();
        let within = if is_last { CALL_WITHIN } else { STATUS_WITHIN };
        let (reply, serves) = match tokio::join!(view(&member, within), member.answers_checks()) {
            (Ok(reply), serves) => (reply, serves),
            // Another node may accept a certificate that this one refuses.
            (Err(it), _) if is_unavailable(&it) || it.code() == Code::PermissionDenied => {
                refusals.push(it);
                continue;
            }
            (Err(refusal), _) => return fallback.ok_or(Error::Refused(refusal)),
        };
        let entries = reply.nodes.iter().filter_map(|status| status.entry.as_ref());
        let writers = entries.filter(|it| it.role() == Role::Writer);
        if !writers.clone().any(|it| it.node == reply.node) {
            let active = writers.filter(|it| it.state() == NodeState::Active);
            addresses = unique(addresses.iter().chain(active.map(|it| &it.grpc_address)));
        } else if serves {
            return Ok(reply);
        }
        fallback.get_or_insert(reply);
    }
    let refusal = refusals.into_iter().min_by_key(is_unavailable).map(Error::Refused);
    fallback.ok_or_else(|| refusal.unwrap_or_else(|| none_answered(&failures)))
}

async fn view(member: &Member, within: Duration) -> Result<GetStatusReply, Status> {
    let mut request = tonic::Request::new(GetStatusRequest {});
    request.set_timeout(within);
    Ok(ClusterClient::new(member.caller.clone()).get_status(request).await?.into_inner())
}

/// A read replica that only dials out lists the wildcard address of its listener.
pub(crate) fn has_address(entry: &RosterEntry) -> bool {
    entry.grpc_address.parse::<SocketAddr>().ok().is_none_or(|it| !it.ip().is_unspecified())
}

/// Asks a writer for a read replica's own view and report.
pub(crate) async fn describe(writer: &Member, node: u32) -> Result<DescribeReplicaReply, Status> {
    let mut client = MembershipClient::new(writer.caller.clone());
    Ok(client.describe_replica(request(DescribeReplicaRequest { node })).await?.into_inner())
}

/// Only a node itself knows its age, so this also asks the running members that lag. It also
/// returns a warning for each of those that says that it cannot serve.
async fn find_stale(members: &Members, reply: &GetStatusReply) -> (Vec<Stale>, String) {
    let is_running = |it: &&NodeStatus| it.connected || it.heard_ms <= HEARD_WITHIN_MS;
    let running = reply.nodes.iter().filter(is_running);
    let running = running.filter_map(|it| Some((it.entry.as_ref()?, it.lag)));
    let mut running: Vec<_> = running.filter(|(it, _)| it.state() == NodeState::Active).collect();
    running.sort_by_key(|(_, lag)| Reverse(*lag));
    let lagging = running.iter().filter(|(entry, lag)| *lag > 0 && entry.node != reply.node);
    let asked = lagging.take(LAGGING_MAX).map(|(entry, _)| async move {
        let ask = async {
            if !has_address(entry) {
                let writer = reply
                    .nodes
                    .iter()
                    .filter_map(|it| it.entry.as_ref())
                    .find(|it| it.node == reply.node)?;
                let writer = members.connect(&writer.grpc_address).await.ok()?;
                return describe(&writer, entry.node).await.ok()?.status.map(Ok);
            }
            let member = members.connect(&entry.grpc_address).await.ok()?;
            Some(view(&member, LAGGING_WITHIN).await.map_err(|refusal| (entry.node, refusal)))
        };
        timeout(LAGGING_WITHIN, ask).await.ok().flatten()
    });
    let answers = Vec::from_iter(join_all(asked).await.into_iter().flatten());
    let refusals = answers.iter().filter_map(|answer| answer.as_ref().err());
    let refusals = refusals.filter(|(_, it)| it.code() == Code::Unavailable).map(|(node, it)| {
        format!(
            "warning: node {node} lags, and does not serve: {}\n",
            crate::table::plain(it.message())
        )
    });
    let mut stale = Vec::new();
    for view in [reply].into_iter().chain(answers.iter().flatten()) {
        let runs = |writer: u32| running.iter().any(|(entry, _)| entry.node == writer);
        let writers = stale_writers(view).filter(|(writer, _)| runs(*writer));
        stale.extend(writers.map(|(writer, age_ms)| Stale { node: view.node, writer, age_ms }));
    }
    (stale, refusals.collect())
}

/// Returns the writers whose writes the view's node has lacked for too long, each with that time.
pub(crate) fn stale_writers(view: &GetStatusReply) -> impl Iterator<Item = (u32, u64)> {
    let ages = view.nodes.iter().filter_map(|it| Some((it.entry.as_ref()?.node, it.age_ms?)));
    ages.filter(|(_, age_ms)| *age_ms > AGE_MS_MAX)
}

const STALLED: &str = "warning: the control plane is stalled, so names stay unconfirmed and the \
    membership cannot change. Check that most writers are up, and that their round trip is below \
    `cluster.round_trip_ms_max`.\n";

/// Scripts rely on the order, so a new column goes last.
const HEADINGS: [&str; 11] = [
    "NODE", "ROLE", "STATE", "REGION", "LEVEL", "LINK", "HEARD", "LAG", "DIGEST", "VISIBLE",
    "ADDRESS",
];

fn table(reply: &GetStatusReply, stale: &[Stale]) -> String {
    let GetStatusReply { cluster_id, node, leader, term, nodes, control_plane_stalled, .. } = reply;
    let leader_text = if *leader == 0 { "none".to_owned() } else { format!("node {leader}") };
    let mut text = format!(
        "cluster {cluster_id}, as node {node} sees it; leader: {leader_text}, term {term}\n"
    );
    let mut rows = vec![HEADINGS.map(str::to_owned)];
    let summary = fleet::summarize(reply);
    let listed = summary.as_ref().map_or_else(|| nodes.iter().collect(), |it| it.listed.clone());
    rows.extend(listed.into_iter().map(|status| row(status, *node, *leader)));
    text += &crate::table::render(&rows);
    text.extend(summary.as_ref().map(fleet_table));
    if reply.omits_replicas {
        text += "warning: this replica reaches no writer, so it cannot list the other replicas.\n";
    }
    if *control_plane_stalled {
        text += STALLED;
    }
    for Stale { node, writer, age_ms } in stale {
        text += &format!(
            "warning: node {node} last had every write of node {writer} {} s ago, so it may allow \
             revoked access. Run `writ doctor`.\n",
            age_ms / 1000
        );
    }
    text += &crate::removal::warnings(&reply.may_still_serve);
    text
}

fn fleet_table(summary: &fleet::Summary<'_>) -> String {
    let mut rows = vec![["REGION", "REPLICAS", "LAGGING", "LARGEST LAG"].map(str::to_owned)];
    rows.extend(summary.regions.iter().map(|(name, it)| {
        let name = crate::table::plain(name);
        [name, it.replicas.to_string(), it.lagging.to_string(), it.lag_max.to_string()]
    }));
    let more = match summary.unlisted {
        0 => String::new(),
        count => format!(", without {count} that lag less"),
    };
    let regions = crate::table::render(&rows);
    format!(
        "\n{regions}Of the replicas, the first table has those that lag{more}. `-o json` has all.\n"
    )
}

fn row(status: &NodeStatus, me: u32, leader: u32) -> [String; 11] {
    let entry = status.entry.clone().unwrap_or_default();
    let is_me = entry.node == me;
    let mark = if entry.node == leader { "*" } else { "" };
    let link = if is_me {
        "self"
    } else if status.connected {
        "up"
    } else {
        "down"
    };
    let heard = if is_me { "-".to_owned() } else { format!("{} ms", status.heard_ms) };
    [
        format!("{}{mark}", entry.node),
        role(&entry).to_owned(),
        state(&entry).to_owned(),
        entry.region.clone(),
        level(&entry).to_string(),
        link.to_owned(),
        heard,
        status.lag.to_string(),
        digest(status).to_owned(),
        vector(status.visible.as_ref()),
        crate::table::plain(&entry.grpc_address),
    ]
}

fn role(entry: &RosterEntry) -> &'static str {
    match entry.role() {
        Role::Writer => "writer",
        Role::Replica => "replica",
        Role::Unspecified => "?",
    }
}

fn state(entry: &RosterEntry) -> &'static str {
    match entry.state() {
        NodeState::Joining => "joining",
        NodeState::Active => "active",
        NodeState::Removed => "removed",
        NodeState::Unspecified => "?",
    }
}

/// What the node's version knows; the first versions do not say that it is 1.
fn level(entry: &RosterEntry) -> u32 {
    entry.feature_level.max(1)
}

fn digest(status: &NodeStatus) -> &'static str {
    match status.digest() {
        DigestState::Equal => "equal",
        DigestState::Different => "DIFFERENT",
        DigestState::Unknown => "unknown",
    }
}

/// `1:40 2:12`.
fn vector(vector: Option<&VersionVector>) -> String {
    let dots = vector.map(|vector| vector.dots.as_slice()).unwrap_or_default();
    let dots = dots.iter().map(|dot| format!("{}:{}", dot.node, dot.seq));
    dots.collect::<Vec<_>>().join(" ")
}

fn json(reply: &GetStatusReply, stale: &[Stale]) -> Value {
    let GetStatusReply { cluster_id, node, leader, term, nodes, control_plane_stalled, .. } = reply;
    json!({
        "cluster_id": cluster_id,
        "node": node,
        "leader": (*leader != 0).then_some(leader),
        "term": term,
        "control_plane_stalled": control_plane_stalled,
        "nodes": nodes.iter().map(node_json).collect::<Vec<_>>(),
        "lagging": reply.lagging,
        "may_still_serve": reply.may_still_serve.iter().map(|it| it.node).collect::<Vec<_>>(),
        "stale": stale.iter().map(stale_json).collect::<Vec<_>>(),
    })
}

fn stale_json(Stale { node, writer, age_ms }: &Stale) -> Value {
    json!({ "node": node, "writer": writer, "age_ms": age_ms })
}

fn node_json(status: &NodeStatus) -> Value {
    let NodeStatus { entry, connected, visible, durable, heard_ms, lag, .. } = status;
    let entry = entry.clone().unwrap_or_default();
    json!({
        "node": entry.node,
        "epoch": entry.epoch,
        "role": role(&entry),
        "state": state(&entry),
        "region": entry.region,
        "feature_level": level(&entry),
        "grpc_address": entry.grpc_address,
        "aws_address": entry.aws_address,
        "connected": connected,
        "visible": vector_json(visible.as_ref()),
        "durable": vector_json(durable.as_ref()),
        "heard_ms": heard_ms,
        "lag": lag,
        "age_ms": status.age_ms,
        "digest": digest(status).to_lowercase(),
    })
}

fn vector_json(vector: Option<&VersionVector>) -> Value {
    let dots = vector.map(|vector| vector.dots.as_slice()).unwrap_or_default();
    Value::Object(dots.iter().map(|dot| (dot.node.to_string(), Value::from(dot.seq))).collect())
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use wire::v1::Dot;

    use super::*;

    fn reply() -> GetStatusReply {
        let node = |node, role: Role, digest: DigestState| NodeStatus {
            entry: Some(RosterEntry {
                node,
                role: role.into(),
                state: NodeState::Active.into(),
                region: "eu".to_owned(),
                feature_level: node % 3,
                grpc_address: format!("h:{node}"),
                ..RosterEntry::default()
            }),
            connected: node == 2,
            visible: Some(VersionVector { dots: vec![Dot { node: 1, seq: 40 }] }),
            durable: None,
            heard_ms: 12,
            lag: 3,
            digest: digest.into(),
            age_ms: None,
        };
        GetStatusReply {
            cluster_id: "c".to_owned(),
            node: 1,
            leader: 2,
            control_plane_stalled: false,
            term: 5,
            nodes: vec![
                node(1, Role::Writer, DigestState::Equal),
                node(2, Role::Writer, DigestState::Different),
                node(3, Role::Replica, DigestState::Unknown),
            ],
            ..GetStatusReply::default()
        }
    }

    #[test]
    fn the_table_shows_who_leads_and_who_differs() {
        expect![[r#"
            cluster c, as node 1 sees it; leader: node 2, term 5
            NODE  ROLE     STATE   REGION  LEVEL  LINK  HEARD  LAG  DIGEST     VISIBLE  ADDRESS
            1     writer   active  eu      1      self  -      3    equal      1:40     h:1
            2*    writer   active  eu      2      up    12 ms  3    DIFFERENT  1:40     h:2
            3     replica  active  eu      1      down  12 ms  3    unknown    1:40     h:3
            warning: node 3 last had every write of node 1 75 s ago, so it may allow revoked access. Run `writ doctor`.
        "#]]
        .assert_eq(&table(&reply(), &[Stale { node: 3, writer: 1, age_ms: 75_000 }]));
    }

    #[test]
    fn the_json_has_every_field() {
        let value = json(&GetStatusReply { nodes: reply().nodes.split_off(1), ..reply() }, &[]);
        expect![[r#"{"cluster_id":"c","control_plane_stalled":false,"lagging":[],"leader":2,"may_still_serve":[],"node":1,"nodes":[{"age_ms":null,"aws_address":"","connected":true,"digest":"different","durable":{},"epoch":0,"feature_level":2,"grpc_address":"h:2","heard_ms":12,"lag":3,"node":2,"region":"eu","role":"writer","state":"active","visible":{"1":40}},{"age_ms":null,"aws_address":"","connected":false,"digest":"unknown","durable":{},"epoch":0,"feature_level":1,"grpc_address":"h:3","heard_ms":12,"lag":3,"node":3,"region":"eu","role":"replica","state":"active","visible":{"1":40}}],"stale":[],"term":5}"#]].assert_eq(&value.to_string());
    }
}
