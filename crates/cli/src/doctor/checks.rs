//! Judges a survey of the cluster. These functions do no I/O and read no clock.

mod members;
mod safety;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde::Serialize;
use wire::v1::{CertificateReport, DiskReport, NodeFault, Role, node_status::DigestState};

use super::survey::{Report, Survey};
use crate::status::stale_writers;

const SKEW_WARNING_MS: u64 = 1_000;
const SKEW_PROBLEM_MS: u64 = 30_000;
const FREE_WARNING_MIB: u64 = 1_024;
const FREE_PROBLEM_MIB: u64 = 256;
const EXPIRY_WARNING_DAYS: u64 = 30;
const EXPIRY_PROBLEM_DAYS: u64 = 7;
const LAG_WARNING: u64 = 1_000;
const LAG_PROBLEM: u64 = 10_000;
/// A member that sends no heartbeat for this long is cut off.
const SILENT_MS: u64 = 15_000;
const DAY_MS: u64 = 86_400_000;

const SYNC_CLOCK: &str = "synchronize the machine's clock with NTP";
const CHECK_LINKS: &str = "open the gRPC port between the nodes, and check `advertise.grpc`";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    Ok,
    Warning,
    Problem,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) check: String,
    #[serde(rename = "status")]
    pub(super) level: Level,
    pub(super) node: Option<u32>,
    pub(super) detail: String,
    pub(super) action: Option<String>,
}

pub(super) fn run(survey: &Survey) -> Vec<Finding> {
    let checks = [
        members::run,
        quorum,
        lag,
        clocks,
        disks,
        certificates,
        versions,
        settings::run,
        conflicts,
    ];
    let mut findings: Vec<_> =
        checks.into_iter().flat_map(|check| check(survey)).chain(safety::run(survey)).collect();
    for (node, report) in survey.reported() {
        for fault in &report.reply.faults {
            add_fault(&mut findings, node, fault);
        }
    }
    findings.extend(drained_writers(survey));
    findings
}

/// One drain is a warning of its node. All of them together are an outage.
fn drained_writers(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("rotation");
    let writers = || survey.reported().filter(|(node, _)| is_writer(survey, *node));
    let is_drained = |report: &Report| report.reply.faults.iter().any(|it| it.check == check.name);
    let is_unchecked = |node: &u32| {
        is_writer(survey, *node) && is_up(survey, *node) && !survey.views.contains_key(node)
    };
    if writers().next().is_some()
        && writers().all(|(_, report)| is_drained(report))
        && !survey.members.keys().any(is_unchecked)
    {
        let detail = "every running writer is drained, so a load balancer has none".to_owned();
        check.add(Level::Problem, None, detail, "run `writ node drain --resume` at a writer");
    }
    check.findings
}

/// Lists a fault that a node has found itself under its check, which then does not pass.
fn add_fault(findings: &mut Vec<Finding>, node: u32, fault: &NodeFault) {
    let NodeFault { check, text, remedy, is_warning } = fault;
    let last = findings.iter().rposition(|finding| finding.check == *check);
    let finding = Finding {
        check: check.clone(),
        level: grade(true, !is_warning),
        node: Some(node),
        detail: text.clone(),
        action: Some(remedy.clone()).filter(|remedy| !remedy.is_empty()),
    };
    findings.insert(last.map_or(findings.len(), |last| last + 1), finding);
    findings.retain(|finding| finding.check != *check || finding.level != Level::Ok);
}

/// The findings of one check.
struct Check {
    name: &'static str,
    findings: Vec<Finding>,
}

impl Check {
    fn new(name: &'static str) -> Self {
        Self { name, findings: Vec::new() }
    }

    /// Starts a check that needs the nodes' reports, and warns of the missing ones.
    fn of_reports(name: &'static str, survey: &Survey) -> Self {
        let mut check = Self::new(name);
        let is_missing = |node: &&u32| !matches!(survey.reports.get(node), Some(Ok(_)));
        let missing = list(survey.members.keys().filter(is_missing));
        if !missing.is_empty() {
            let detail = format!("not checked on node {missing}");
            check.add(Level::Warning, None, detail, "see the `members` check");
        }
        check
    }

    fn add(&mut self, level: Level, node: Option<u32>, detail: String, action: &'static str) {
        if level != Level::Ok {
            self.findings.push(Finding {
                check: self.name.to_owned(),
                level,
                node,
                detail,
                action: Some(action.to_owned()),
            });
        }
    }

    /// Returns the faults, or a passing result with this detail.
    fn or_pass(self, detail: String) -> Vec<Finding> {
        if !self.findings.is_empty() {
            return self.findings;
        }
        let check = self.name.to_owned();
        vec![Finding { check, level: Level::Ok, node: None, detail, action: None }]
    }
}

/// Reports withheld access. Any member's count is enough, because all members converge.
fn conflicts(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("conflicts");
    match survey.reported().filter_map(|(_, it)| it.reply.withholding_conflicts).max() {
        Some(0) => {}
        Some(count) => {
            let detail = format!("access is withheld by open conflicts: {count}");
            let action = "run `writ conflicts causes`; with --as-node it covers every account";
            check.add(Level::Warning, None, detail, action);
        }
        None => check.add(Level::Warning, None, "not checked".to_owned(), "upgrade the nodes"),
    }
    check.or_pass("no conflict withholds access".to_owned())
}

fn quorum(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("quorum");
    let newest = survey.newest_view();
    let voters = match newest.and_then(|view| survey.reports.get(&view.node)) {
        Some(Ok(report)) => report.reply.voters.clone(),
        // Without a report, the voters are unknown. Writers vote, up to five of them.
        Some(Err(_)) | None => {
            survey.members.keys().copied().filter(|node| is_writer(survey, *node)).collect()
        }
    };
    let up = voters.iter().filter(|node| is_up(survey, **node)).count();
    let majority = voters.len() / 2 + 1;
    let count = format!("{up} of {} voters are up", voters.len());
    if up < majority {
        let detail = format!("{count}, but Raft needs {majority}");
        let action = "restart the stopped writers from their disks; if the disks are lost, use \
                      `writ backup rebuild`";
        check.add(Level::Problem, None, detail, action);
        return check.findings;
    }
    if up == majority {
        let detail = format!("{count}; the next failure loses the quorum");
        check.add(Level::Warning, None, detail, "keep three or five writers running");
    }
    for view in survey.views.values().filter(|view| view.leader != 0 && view.control_plane_stalled)
    {
        let detail = "its Raft leader is silent or commits nothing".to_owned();
        check.add(Level::Problem, Some(view.node), detail, CHECK_LINKS);
    }
    for view in survey.views.values().filter(|view| view.leader == 0) {
        check.add(Level::Problem, Some(view.node), "knows no Raft leader".to_owned(), CHECK_LINKS);
    }
    check.or_pass(format!("{count}; node {} leads", newest.map_or(0, |view| view.leader)))
}

fn lag(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("lag");
    let mut largest = 0;
    for &node in survey.members.keys() {
        let lag = survey.views_of(node).map(|(_, view)| view.lag).max().unwrap_or_default();
        largest = largest.max(lag);
        check.add(
            grade(lag > LAG_WARNING, lag > LAG_PROBLEM),
            Some(node),
            format!("{lag} transactions behind"),
            "if the lag does not shrink, check the node's disk, CPU and network",
        );
        let differing =
            survey.views_of(node).filter(|(_, view)| view.digest() == DigestState::Different);
        let differing = list(differing.map(|(viewer, _)| viewer));
        if !differing.is_empty() {
            check.add(
                Level::Problem,
                Some(node),
                format!("its data differs from node {differing} at the same version"),
                "replace the node that differs from the others, and keep its data directory",
            );
        }
    }
    for view in survey.views.values() {
        let stale = stale_writers(view).filter(|(writer, _)| is_up(survey, *writer));
        for (writer, age_ms) in stale {
            let detail =
                format!("it last had every write of node {writer} {} s ago", age_ms / 1000);
            let action = "it may allow revoked access: check the link's MTU and bandwidth, and \
                          both nodes' disks and logs";
            check.add(Level::Problem, Some(view.node), detail, action);
        }
    }
    check.or_pass(format!("at most {largest} transactions behind"))
}

/// Compares each clock with the median node's, so a wrong clock on this machine blames no node.
fn clocks(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::of_reports("clocks", survey);
    for &node in survey.members.keys().filter(|node| !survey.views.contains_key(node)) {
        if let Some(by) = far_clock(survey, node) {
            check.add(Level::Problem, Some(node), format!("its clock is {by}"), SYNC_CLOCK);
        }
    }
    let mut reports: Vec<_> = survey.reported().collect();
    reports.sort_by_key(|(_, report)| report.offset_ms);
    // Of two middle clocks, the one closer to this machine's is more likely right.
    let middle = [reports.len().saturating_sub(1) / 2, reports.len() / 2];
    let middle = middle.into_iter().filter_map(|index| reports.get(index));
    let Some((reference, median)) =
        middle.min_by_key(|(_, report)| report.offset_ms.unsigned_abs())
    else {
        return check.findings;
    };
    let mut bound_ms = 0;
    for (node, report) in reports.iter().filter(|(node, _)| node != reference) {
        let skew_ms = report.offset_ms.abs_diff(median.offset_ms);
        let error_ms = report.error_ms.saturating_add(median.error_ms);
        bound_ms = bound_ms.max(skew_ms.saturating_add(error_ms));
        let certain_ms = skew_ms.saturating_sub(error_ms);
        let side = if report.offset_ms > median.offset_ms { "ahead of" } else { "behind" };
        let detail = format!("{skew_ms} ms (+/- {error_ms}) {side} node {reference}");
        let level = grade(certain_ms > SKEW_WARNING_MS, certain_ms > SKEW_PROBLEM_MS);
        check.add(level, Some(*node), detail, SYNC_CLOCK);
    }
    let own_ms = median.offset_ms.unsigned_abs();
    if own_ms.saturating_sub(median.error_ms) > SKEW_WARNING_MS {
        let detail = format!("this machine's clock differs from the cluster's by {own_ms} ms");
        check.add(Level::Warning, None, detail, "check NTP on this machine and on the nodes");
    }
    check.or_pass(format!("all within {bound_ms} ms of node {reference}"))
}

/// Describes the wrong clock of a member that did not answer this machine.
fn far_clock(survey: &Survey, node: u32) -> Option<String> {
    let address = &survey.members.get(&node)?.grpc_address;
    if let Some(by) = survey.far_clocks.get(address) {
        return Some(by.clone());
    }
    // A writer renews its certificate by its own clock.
    if survey.failures.get(address)?.to_string().contains("certificate not valid yet") {
        return Some("or was so far ahead that its certificate is not valid yet".to_owned());
    }
    let (writer, members) = survey.probes.as_ref()?;
    let offset_ms = members.iter().find(|member| member.node == node)?.clock_offset_ms;
    (offset_ms > SKEW_PROBLEM_MS).then(|| format!("{offset_ms} ms from node {writer}'s"))
}

fn disks(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::of_reports("disks", survey);
    let mut least = u64::MAX;
    for (node, report) in survey.reported() {
        for DiskReport { name, free_bytes, total_bytes, error } in &report.reply.disks {
            if !error.is_empty() {
                let detail = format!("cannot measure the {name} disk: {error}");
                check.add(Level::Problem, Some(node), detail, "check that the disk is mounted");
                continue;
            }
            let (free, total) = (free_bytes >> 20, total_bytes >> 20);
            least = least.min(free);
            check.add(
                grade(free < FREE_WARNING_MIB.max(total / 10), free < FREE_PROBLEM_MIB),
                Some(node),
                format!("the {name} disk has {free} of {total} MiB free"),
                "enlarge the disk, or lower `audit.bytes_max`",
            );
        }
    }
    check.or_pass(format!("at least {least} MiB free"))
}

fn certificates(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::of_reports("certificates", survey);
    let mut least = u64::MAX;
    for (node, report) in survey.reported() {
        for CertificateReport { name, expires_ms, lifetime_ms } in &report.reply.certificates {
            let left_ms = expires_ms.saturating_sub(report.reply.wall_ms);
            let days = left_ms / DAY_MS;
            least = least.min(days);
            let state = match (expires_ms, left_ms) {
                (0, _) => "is unreadable".to_owned(),
                (_, 0) => "has expired".to_owned(),
                _ if days < 2 => format!("expires in {} hours", left_ms * 24 / DAY_MS),
                _ => format!("expires in {days} days"),
            };
            let action = match name.as_str() {
                "node" => "renewal is failing: check the node's log, clock and link to a writer",
                "CA" => "run `writ keys rotate ca`",
                _ => "renew the certificate",
            };
            let level = match lifetime_ms {
                0 => grade(days < EXPIRY_WARNING_DAYS, days < EXPIRY_PROBLEM_DAYS),
                _ => grade(left_ms < lifetime_ms / 4, left_ms < lifetime_ms / 10),
            };
            check.add(level, Some(node), format!("the {name} certificate {state}"), action);
        }
    }
    check.or_pass(format!("valid for at least {least} days"))
}

fn versions(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::of_reports("versions", survey);
    let versions: BTreeSet<_> =
        survey.reported().map(|(_, report)| &report.reply.version).collect();
    if versions.len() > 1 {
        let each = survey
            .reported()
            .map(|(node, report)| format!("node {node} runs {}", report.reply.version));
        check.add(Level::Warning, None, list(each), "finish the rolling upgrade");
    }
    let levels = survey.members.values().map(|entry| (entry.node, entry.feature_level.max(1)));
    let highest = levels.clone().map(|(_, level)| level).max().unwrap_or_default();
    for (node, level) in levels.filter(|(_, level)| *level < highest) {
        let detail = format!("its feature level {level} keeps the cluster from level {highest}");
        check.add(Level::Warning, Some(node), detail, "upgrade the node");
    }
    check.or_pass(format!("{}, feature level {highest}", list(versions)))
}

/// Whether a member answered, or its peers show that it runs.
fn is_up(survey: &Survey, node: u32) -> bool {
    // A node knows of a member to which it has no link from relayed heartbeats.
    let is_unasked = |other: &u32| is_writer(survey, *other) && !survey.views.contains_key(other);
    survey.views.contains_key(&node)
        || survey.views_of(node).any(|(_, view)| view.connected)
        || (survey
            .views_of(node)
            .all(|(viewer, _)| !is_writer(survey, viewer) || !is_writer(survey, node))
            && survey.members.keys().any(is_unasked)
            && survey.views_of(node).any(|(_, view)| view.heard_ms <= SILENT_MS))
}

fn is_writer(survey: &Survey, node: u32) -> bool {
    survey.members.get(&node).is_some_and(|entry| entry.role() == Role::Writer)
}

fn grade(is_warning: bool, is_problem: bool) -> Level {
    match (is_warning, is_problem) {
        (_, true) => Level::Problem,
        (true, false) => Level::Warning,
        (false, false) => Level::Ok,
    }
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
