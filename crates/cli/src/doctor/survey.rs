//! Collects each member's view of the cluster and its report on itself.
//!
//! **Invariants.** An answer is filed under the node id in it, because an address can lead to
//! another node than the context or the roster says.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use cli_common::{
    fleet,
    members::{Member, Members},
};
use futures_util::{StreamExt as _, future::join_all, stream};
use rpc::v1::{cluster_client::ClusterClient, compliance_client::ComplianceClient};
use tonic::{Code, Status};
use wire::v1::{
    DescribeReplicaReply, GetNodeReportReply, GetNodeReportRequest, GetStatusReply,
    GetStatusRequest, ListNodeControlsRequest, MemberControls, NodeState, NodeStatus, Role,
    RosterEntry,
};

use crate::{
    Common, Exit,
    admin::Caller,
    exit::{Error, cause},
    session::request,
    status::{describe, has_address},
};

/// Clock readings per node. The one with the shortest round trip is the most exact.
const SAMPLES: usize = 3;
/// The most replicas that the writers ask at one time.
const RELAYED_MAX: usize = 16;
/// A node that takes this long for a report has a hung disk, and would only delay the command.
const SLOW_MS: u64 = 1_000;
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
    /// The addresses whose nodes say that they answer checks.
    pub(super) serving: BTreeSet<String>,
    /// The ids of the other clusters that answered, by address.
    pub(super) foreign: BTreeMap<String, String>,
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

/// The result of asking one address.
struct Answer {
    address: String,
    at: SystemTime,
    answers_checks: bool,
    result: Result<(GetStatusReply, Result<Report, Status>, Member), Error>,
}

/// Asks the context's addresses, and then the advertised addresses of the remaining members. Also
/// returns the connections to the members that answered.
pub(super) async fn collect(
    members: &Members,
    common: &Common,
) -> Result<(Survey, BTreeMap<u32, Member>), Error> {
    let mut survey = Survey::default();
    let (mut tried, mut reached, mut cluster_id) = (BTreeSet::new(), BTreeMap::new(), None);
    let mut addresses = members.addresses(common);
    while !addresses.is_empty() {
        addresses.retain(|address| tried.insert(address.clone()));
        let answers = join_all(addresses.into_iter().map(|address| ask(members, address))).await;
        cluster_id = cluster_id.or_else(|| commonest_cluster(&answers));
        for Answer { address, at, answers_checks, result } in answers {
            survey.serving.extend(answers_checks.then(|| address.clone()));
            match result {
                Ok((view, ..)) if cluster_id.as_ref() != Some(&view.cluster_id) => {
                    survey.foreign.insert(address, view.cluster_id);
                }
                Ok((view, report, member)) => {
                    reached.insert(view.node, member);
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
        let missing = missing.filter(|it| has_address(it) && survey.relay_for(it).is_none());
        addresses = missing.map(|entry| entry.grpc_address.clone()).collect();
        // A node that refuses for lack of writers cannot list them.
        if survey.is_outage() && survey.failures.values().any(|it| matches!(it, Error::Refused(_)))
        {
            addresses.extend(members.known_nodes().iter().map(|node| node.grpc.clone()));
        }
        addresses.retain(|address| !tried.contains(address));
    }
    ask_through_writers(&mut survey, &reached).await;
    survey.views.retain(|node, _| survey.members.contains_key(node));
    survey.reports.retain(|node, _| survey.members.contains_key(node));
    if survey.views.is_empty() {
        if let Some((address, by)) = survey.far_clocks.first_key_value() {
            let text = format!("{address} refuses the call, and its clock is {by}");
            return Err(Error::Refused(Status::unauthenticated(text)));
        }
        if survey.is_outage() && (survey.failures.len() > 1 || !survey.serving.is_empty()) {
            return Err(outage(members, &survey));
        }
        let refusal_first = |error: &Error| !matches!(error, Error::Refused(_));
        let error = survey.failures.into_values().min_by_key(refusal_first);
        return Err(
            error.unwrap_or_else(|| Error::Unreachable("no address leads to a member".into()))
        );
    }
    survey.probes = probe(&survey, &reached).await;
    Ok((survey, reached))
}

/// Gets the views and reports of the replicas that this machine does not ask itself.
async fn ask_through_writers(survey: &mut Survey, reached: &BTreeMap<u32, Member>) {
    let missing = survey.members.values().filter(|it| !survey.views.contains_key(&it.node));
    let relays = missing.filter_map(|it| Some((it.node, reached.get(&survey.relay_for(it)?)?)));
    let asked = relays.map(|(node, writer)| async move {
        let (started, sent) = (Instant::now(), SystemTime::now());
        let DescribeReplicaReply { status, report } = describe(writer, node).await.ok()?;
        Some((node, status?, timed(report?, started, sent)))
    });
    let answers: Vec<_> =
        stream::iter(asked.collect::<Vec<_>>()).buffer_unordered(RELAYED_MAX).collect().await;
    for (node, view, report) in answers.into_iter().flatten() {
        survey.views.insert(node, view);
        survey.reports.insert(node, Ok(report));
    }
}

/// Returns the id of the cluster to which most answers belong. Of equal ones, the first wins.
fn commonest_cluster(answers: &[Answer]) -> Option<String> {
    let ids = || answers.iter().filter_map(|it| Some(&it.result.as_ref().ok()?.0.cluster_id));
    ids().rev().max_by_key(|id| ids().filter(|other| other == id).count()).cloned()
}

/// Names each node that gave no view of the cluster, with its own failure.
fn outage(members: &Members, survey: &Survey) -> Error {
    let lines = survey.failures.iter().map(|(address, error)| {
        let known = members.known_nodes().iter().find(|node| node.grpc == *address);
        let name = known.map(|node| format!("{} {} at ", node.role, node.id)).unwrap_or_default();
        let state = if survey.serving.contains(address) {
            "it ANSWERS CHECKS from its last state, but not this call: "
        } else {
            ""
        };
        format!("\n  {name}{address}: {state}{}", cause(error))
    });
    Error::Unreachable(format!(
        "each is down or refuses this call{}\nfix: start or reconnect the writers. Until then, \
         `writ doctor --as-node DATA_DIR` checks a running node, and `writ node serve-stale` \
         brings back the checks of a node that refuses them",
        lines.collect::<String>()
    ))
}

impl Survey {
    /// Returns a writer through which to ask a replica that has no address, or is one of many. A
    /// direct call would make each replica fetch the list of all others.
    pub(super) fn relay_for(&self, entry: &RosterEntry) -> Option<u32> {
        let is_unreachable =
            matches!(self.failures.get(&entry.grpc_address), Some(Error::Unreachable(_)));
        let is_relayed = entry.role() == Role::Replica
            && (!has_address(entry) || is_unreachable || self.members.len() > fleet::LISTED_MAX);
        let mut writers =
            self.members.values().filter(|it| is_relayed && it.role() == Role::Writer);
        let has_stream = |writer: &&RosterEntry| {
            let mut seen = self.views.get(&writer.node).into_iter().flat_map(|view| &view.nodes);
            seen.any(|it| it.connected && it.entry.as_ref().is_some_and(|it| it.node == entry.node))
        };
        writers.find(has_stream).map(|writer| writer.node)
    }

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

async fn ask(members: &Members, address: String) -> Answer {
    let (mut at, mut answers_checks) = (SystemTime::now(), false);
    let result = async {
        let member = members.connect(&address).await?;
        let mut client = ClusterClient::new(member.caller.clone());
        let view;
        (view, answers_checks) =
            tokio::join!(client.get_status(request(GetStatusRequest {})), member.answers_checks());
        at = SystemTime::now();
        let view = view.map_err(Error::Refused)?.into_inner();
        Ok::<_, Error>((view, report(client).await, member))
    };
    let result = result.await;
    Answer { address, at, answers_checks, result }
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

/// Has a writer, preferably a leader that serves, call every member at its advertised address.
async fn probe(
    survey: &Survey,
    reached: &BTreeMap<u32, Member>,
) -> Option<(u32, Vec<MemberControls>)> {
    let writers = survey.members.values().filter(|entry| entry.role() == Role::Writer);
    let views = writers.filter_map(|entry| survey.views.get(&entry.node));
    let is_sound = |node: u32| {
        let report = survey.reports.get(&node).and_then(|report| report.as_ref().ok());
        report.is_some_and(|it| it.reply.faults.iter().all(|fault| fault.is_warning))
    };
    let mut views: Vec<_> = views.collect();
    views.sort_by_key(|view| (is_sound(view.node), view.leader == view.node, view.term));
    // With `--as-node`, only the certificate's own writer accepts the call.
    for writer in views.iter().rev().map(|view| view.node) {
        let mut client = ComplianceClient::new(reached.get(&writer)?.caller.clone());
        match client.list_node_controls(request(ListNodeControlsRequest {})).await {
            Ok(reply) => return Some((writer, reply.into_inner().members)),
            Err(refusal) if refusal.code() == Code::PermissionDenied => {}
            Err(_) => break,
        }
    }
    None
}

async fn report(mut client: ClusterClient<Caller>) -> Result<Report, Status> {
    let mut best = sample(&mut client).await?;
    let samples = if best.error_ms < SLOW_MS { SAMPLES } else { 1 };
    for _ in 1..samples {
        best = std::cmp::min_by_key(best, sample(&mut client).await?, |report| report.error_ms);
    }
    Ok(best)
}

async fn sample(client: &mut ClusterClient<Caller>) -> Result<Report, Status> {
    let (started, sent) = (Instant::now(), SystemTime::now());
    let reply = client.get_node_report(request(GetNodeReportRequest::default())).await?;
    Ok(timed(reply.into_inner(), started, sent))
}

/// Compares a report's clock with this machine's, for a call that began at `started` and `sent`.
fn timed(reply: GetNodeReportReply, started: Instant, sent: SystemTime) -> Report {
    let (sent, half) = (sent.duration_since(UNIX_EPOCH).unwrap_or_default(), started.elapsed() / 2);
    let middle_ms = i64::try_from((sent + half).as_millis()).unwrap_or(i64::MAX);
    Report {
        offset_ms: i64::try_from(reply.wall_ms).unwrap_or(i64::MAX) - middle_ms,
        // Both clocks are rounded to milliseconds.
        error_ms: u64::try_from(half.as_millis() + 1).unwrap_or(u64::MAX),
        reply,
    }
}
