//! The check `members`: each member answers, and has its links to the writers.

use std::collections::BTreeSet;

use cli_common::is_from_other_ca;
use tonic::Status;
use wire::v1::{NodeState, RosterEntry};

use super::{
    CHECK_LINKS, Check, Finding, Level, SILENT_MS, SYNC_CLOCK, Survey, far_clock, grade, is_up,
    is_writer, list, safety,
};
use crate::{Error, Exit, exit::cause, status::has_address};

const READ_READINESS: &str = "read the node's `/readyz` and its log, and check its disk";
const STOP_FOREIGN: &str = "take that node out of every load balancer and stop it; to make it a \
    member, start it with an empty data directory and all writers as seeds";

pub(super) fn run(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("members");
    for (&node, entry) in &survey.members {
        if entry.state() == NodeState::Joining {
            let action = "read its log if this persists";
            check.add(Level::Warning, Some(node), "still joining".to_owned(), action);
        }
        let (level, detail, action) = match survey.reports.get(&node) {
            Some(Ok(_)) => continue,
            Some(Err(status)) => without_report(status),
            None => without_view(survey, entry),
        };
        check.add(level, Some(node), detail, action);
    }
    links(survey, &mut check);
    check.or_pass(format!("{0} of {0} members answered", survey.members.len()))
}

fn without_report(status: &Status) -> (Level, String, &'static str) {
    (Level::Problem, format!("no report: {}", Error::Refused(status.clone())), READ_READINESS)
}

/// Finds the reason for which a member gave no view of the cluster.
fn without_view(survey: &Survey, entry: &RosterEntry) -> (Level, String, &'static str) {
    let (node, address) = (entry.node, &entry.grpc_address);
    let (error, is_up) = (survey.failures.get(address), is_up(survey, node));
    let failure = match error.filter(|_| has_address(entry)) {
        Some(error) => cause(error),
        None if survey.relay_for(entry).is_some() => "it does not answer its writer".to_owned(),
        None if has_address(entry) => format!("another node answers at {address}"),
        None => "it has no address, and no stream to a writer that answered".to_owned(),
    };
    let refusal = error.filter(|error| matches!(error, Error::Refused(_)));
    let problem = |detail: String, action| (Level::Problem, detail, action);
    if safety::is_forked(survey, node) {
        let detail = "stopped, because the writers lost writes that it has, as in a rollback";
        let action =
            "keep its data directory, run `writ recover` on it, and repeat the revocations";
        problem(detail.to_owned(), action)
    } else if let Some(id) = survey.foreign.get(address) {
        problem(format!("its address, {address}, answers for another cluster, {id}"), STOP_FOREIGN)
    } else if !is_up && error.is_some_and(is_from_other_ca) {
        let detail = format!(
            "its address answers for another cluster, or for a node that has not joined: {failure}"
        );
        problem(detail, STOP_FOREIGN)
    } else if far_clock(survey, node).is_some() {
        problem(format!("its clock is far off: {failure}"), SYNC_CLOCK)
    } else if failure.contains("certificate expired") {
        let detail =
            format!("its certificate is not renewed, or its clock is far behind: {failure}");
        problem(detail, "check the node's clock and log")
    } else if refusal.is_some_and(|it| it.exit() == Exit::Unavailable) {
        problem(format!("up, but it does not serve this call: {failure}"), READ_READINESS)
    } else if refusal.is_some() {
        let action = "see the other checks and the node's log; a replica's certificate works only \
                      at that replica";
        (grade(true, !is_up), format!("up, but it refuses the call: {failure}"), action)
    } else if let (true, Some(writer)) = (is_up, failed_caller(survey, node)) {
        problem(
            format!("it answers neither node {writer} nor this machine: {failure}"),
            READ_READINESS,
        )
    } else if is_up {
        let action = "run `writ doctor` on the cluster's network, or add an endpoint for the node";
        (Level::Warning, format!("up according to its peers, but not checked: {failure}"), action)
    } else {
        let action = "start the node, or run `writ node remove ID` if it is lost";
        problem(format!("down: {failure}"), action)
    }
}

/// Returns the writer whose call to this member got no answer.
fn failed_caller(survey: &Survey, node: u32) -> Option<u32> {
    let (writer, members) = survey.probes.as_ref()?;
    members.iter().any(|member| member.node == node && member.unreachable).then_some(*writer)
}

/// Finds running members that have lost contact with writers.
fn links(survey: &Survey, check: &mut Check) {
    for &node in survey.members.keys().filter(|node| is_up(survey, **node)) {
        let writers = || survey.views_of(node).filter(|(viewer, _)| is_writer(survey, *viewer));
        let silent =
            list(writers().filter(|(_, view)| view.heard_ms > SILENT_MS).map(|(id, _)| id));
        // A replica's own view covers the writers that this machine could not ask.
        let own = survey.views.get(&node).into_iter().flat_map(|view| &view.nodes);
        let own = own.filter(|it| !it.connected).filter_map(|it| Some(it.entry.as_ref()?.node));
        let own = own.filter(|&id| id != node && is_writer(survey, id) && is_up(survey, id));
        let theirs = writers().filter(|(_, view)| !view.connected).map(|(id, _)| id);
        let own = own.filter(|_| !is_writer(survey, node));
        let unlinked = list(theirs.chain(own).collect::<BTreeSet<_>>());
        if !silent.is_empty() {
            let detail = format!("its heartbeats do not reach node {silent}");
            check.add(Level::Problem, Some(node), detail, CHECK_LINKS);
        } else if !unlinked.is_empty() {
            let detail = format!("no direct link to node {unlinked}");
            check.add(Level::Warning, Some(node), detail, CHECK_LINKS);
        }
    }
}
