//! Collects each member's view of the cluster and its report on itself.
//!
//! **Invariants.** An answer is filed under the node id in it, because an address can lead to
//! another node than the context or the roster says.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use rpc::v1::{cluster_client::ClusterClient, compliance_client::ComplianceClient};
use tokio::task::JoinSet;
use tonic::Status;
use wire::v1::{
    GetNodeReportReply, GetNodeReportRequest, GetStatusReply, ListNodeControlsRequest,
    MemberControls, NodeState, NodeStatus, Role, RosterEntry,
};

use crate::{
    Common, Exit,
    exit::{Error, cause},
    session::{Connection, Prefer, Session, get_status, request},
};

/// Clock readings per node. The one with the shortest round trip is the most exact.
const SAMPLES: usize = 3;
/// A refusal's date is exact to a second and a round trip. A larger difference is a wrong clock.
const FAR_OFF_S: u64 = 60;

#[derive(Default)]
pub(super) struct Survey {
    /// The members' views of the cluster, by node id.
    pub(super) views: BTreeMap<u32, GetStatusReply>,
    /// The reports of the members in `views`.
    pub(super) reports: BTreeMap<u32, Result<Report, Status>>,
    /// The members that any view lists and no view lists as removed.
    pub(super) members: BTreeMap<u32, RosterEntry>,
    /// The failed calls, by address.
    pub(super) failures: BTreeMap<String, Error>,
    /// The differences from this machine's clock that refusals showed, by address.
    pub(super) far_clocks: BTreeMap<String, String>,
    /// A writer's id, and the results of its calls to all members.
    pub(super) probes: Option<(u32, Vec<MemberControls>)>,
}

pub(super) struct Report {
    pub(super) reply: GetNodeReportReply,
    /// The node's clock minus this machine's clock.
    pub(super) offset_ms: i64,
    /// The largest possible error of `offset_ms`: half of the round trip.
    pub(super) error_ms: u64,
}

/// Asks the context's addresses, and then the advertised addresses of the remaining members.
pub(super) async fn collect(session: Session, common: &Common) -> Result<Survey, Error> {
    let session = Arc::new(session);
    let mut survey = Survey::default();
    let (mut tried, mut reached) = (BTreeSet::new(), BTreeMap::new());
    let mut addresses = session.addresses(common, Prefer::Replicas);
    while !addresses.is_empty() {
        let mut calls = JoinSet::new();
        for address in addresses.into_iter().filter(|address| tried.insert(address.clone())) {
            let session = Arc::clone(&session);
            calls.spawn(async move { (ask(&session, &address).await, SystemTime::now(), address) });
        }
        for (answer, at, address) in calls.join_all().await {
            match answer {
                Ok((view, report, connection)) => {
                    reached.insert(view.node, connection);
                    survey.reports.insert(view.node, report);
                    survey.views.insert(view.node, view);
                }
                Err(error) => {
                    survey.far_clocks.extend(far_clock(&error, at).map(|by| (address.clone(), by)));
                    survey.failures.insert(address, error);
                }
            }
        }
        survey.merge_rosters();
        let missing =
            survey.members.values().filter(|entry| !survey.views.contains_key(&entry.node));
        addresses = missing.map(|entry| entry.grpc_address.clone()).collect();
        // A node that refuses for lack of writers cannot list them.
        if survey.is_outage() && survey.failures.values().any(|it| matches!(it, Error::Refused(_)))
        {
            addresses.extend(session.known_nodes().iter().map(|node| node.grpc.clone()));
        }
        addresses.retain(|address| !tried.contains(address));
    }
    survey.views.retain(|node, _| survey.members.contains_key(node));
    survey.reports.retain(|node, _| survey.members.contains_key(node));
    if survey.views.is_empty() {
        if let Some((address, by)) = survey.far_clocks.first_key_value() {
            let text = format!("{address} refuses the call, and its clock is {by}");
            return Err(Error::Refused(Status::unauthenticated(text)));
        }
        if survey.is_outage() && survey.failures.len() > 1 {
            return Err(outage(&session, &survey.failures));
        }
        let refusal_first = |error: &Error| !matches!(error, Error::Refused(_));
        let error = survey.failures.into_values().min_by_key(refusal_first);
        return Err(
            error.unwrap_or_else(|| Error::Unreachable("no address leads to a member".into()))
        );
    }
    survey.probes = probe(&survey, &reached).await;
    Ok(survey)
}

/// Names each node that gave no view of the cluster, with its own failure.
fn outage(session: &Session, failures: &BTreeMap<String, Error>) -> Error {
    let lines = failures.iter().map(|(address, error)| {
        let known = session.known_nodes().iter().find(|node| node.grpc == *address);
        let name = known.map(|node| format!("{} {} at ", node.role, node.id)).unwrap_or_default();
        format!("\n  {name}{address}: {}", cause(error))
    });
    Error::Unreachable(format!(
        "each is down or refuses calls{}\nfix: start or reconnect the writers. Until then, `writ \
         node serve-stale` at a running node brings its checks back",
        lines.collect::<String>()
    ))
}

impl Survey {
    /// Whether every address so far is down, or has a node that does not serve.
    fn is_outage(&self) -> bool {
        let is_unavailable = |error: &Error| error.exit() == Exit::Unavailable;
        self.views.is_empty()
            && !self.failures.is_empty()
            && self.failures.values().all(is_unavailable)
    }

    /// Returns each other member's id with its view of `node`.
    pub(super) fn views_of(&self, node: u32) -> impl Iterator<Item = (u32, &NodeStatus)> {
        self.views.values().filter(move |view| view.node != node).filter_map(move |view| {
            let is_node = |status: &&NodeStatus| {
                status.entry.as_ref().is_some_and(|entry| entry.node == node)
            };
            Some((view.node, view.nodes.iter().find(is_node)?))
        })
    }

    /// Returns the view that is most likely to have the current control state.
    pub(super) fn newest_view(&self) -> Option<&GetStatusReply> {
        // A writer that is cut off raises its term without finding a leader.
        self.views
            .values()
            .max_by_key(|view| (view.leader != 0, view.term, view.leader == view.node))
    }

    /// Returns the reports that arrived, with their node ids.
    pub(super) fn reported(&self) -> impl Iterator<Item = (u32, &Report)> {
        self.reports.iter().filter_map(|(node, report)| Some((*node, report.as_ref().ok()?)))
    }

    pub(super) fn merge_rosters(&mut self) {
        let statuses = self.views.values().flat_map(|view| &view.nodes);
        let mut entries: Vec<_> = statuses.filter_map(|status| status.entry.as_ref()).collect();
        // The newest entry of a node is inserted last. Removal is final.
        entries.sort_by_key(|entry| (entry.state() == NodeState::Removed, entry.epoch));
        self.members.extend(entries.into_iter().map(|entry| (entry.node, entry.clone())));
        self.members.retain(|_, entry| entry.state() != NodeState::Removed);
    }
}

async fn ask(
    session: &Session,
    address: &str,
) -> Result<(GetStatusReply, Result<Report, Status>, Connection), Error> {
    let connection = session.connect(address).await?;
    let view = get_status(connection.clone()).await.map_err(Error::Refused)?;
    Ok((view, report(connection.clone()).await, connection))
}

/// Compares a refusal's `date` header with `now`. A node whose clock is far off refuses every
/// signature, so it sends no report.
fn far_clock(error: &Error, now: SystemTime) -> Option<String> {
    let Error::Refused(status) = error else { return None };
    let date = httpdate::parse_http_date(status.metadata().get("date")?.to_str().ok()?).ok()?;
    let (seconds, side) = match date.duration_since(now) {
        Ok(ahead) => (ahead.as_secs(), "ahead of"),
        Err(behind) => (behind.duration().as_secs(), "behind"),
    };
    (seconds > FAR_OFF_S).then(|| format!("{seconds} s {side} this machine's"))
}

/// Has a writer, preferably the leader, call every member at its advertised address.
async fn probe(
    survey: &Survey,
    reached: &BTreeMap<u32, Connection>,
) -> Option<(u32, Vec<MemberControls>)> {
    let writers = survey.members.values().filter(|entry| entry.role() == Role::Writer);
    let views = writers.filter_map(|entry| survey.views.get(&entry.node));
    let writer = views.max_by_key(|view| (view.leader == view.node, view.term))?.node;
    let mut client = ComplianceClient::new(reached.get(&writer)?.clone());
    let reply = client.list_node_controls(request(ListNodeControlsRequest {})).await.ok()?;
    Some((writer, reply.into_inner().members))
}

async fn report(connection: Connection) -> Result<Report, Status> {
    let mut client = ClusterClient::new(connection);
    let mut best = sample(&mut client).await?;
    for _ in 1..SAMPLES {
        best = std::cmp::min_by_key(best, sample(&mut client).await?, |report| report.error_ms);
    }
    Ok(best)
}

async fn sample(client: &mut ClusterClient<Connection>) -> Result<Report, Status> {
    let started = Instant::now();
    let sent = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let reply =
        client.get_node_report(request(GetNodeReportRequest::default())).await?.into_inner();
    let half = started.elapsed() / 2;
    let middle_ms = i64::try_from((sent + half).as_millis()).unwrap_or(i64::MAX);
    Ok(Report {
        offset_ms: i64::try_from(reply.wall_ms).unwrap_or(i64::MAX) - middle_ms,
        // Both clocks are rounded to milliseconds.
        error_ms: u64::try_from(half.as_millis() + 1).unwrap_or(u64::MAX),
        reply,
    })
}
