//! The checks for states in which a cluster answers calls, but may lose data or a revocation.

use std::collections::{BTreeMap, BTreeSet};

use wire::v1::{ReplicaOnlyCount, WriterReport};

use super::{Check, DAY_MS, Finding, Level, Survey, is_up, is_writer, list};
use crate::status::HEARD_WITHIN_MS;

const BACKUP_WARNING_DAYS: u64 = 7;

pub(super) fn run(survey: &Survey) -> impl Iterator<Item = Finding> {
    [islands, inbound, writes, removed, kek, backups, audit, emergency]
        .into_iter()
        .flat_map(|check| check(survey))
}

/// Finds groups of running writers that exchange no writes.
fn islands(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("islands");
    let mut groups: Vec<BTreeSet<u32>> = Vec::new();
    for &node in survey.views.keys().filter(|node| is_writer(survey, **node)) {
        let hearing = survey.views_of(node).filter(|(viewer, view)| {
            is_writer(survey, *viewer) && (view.connected || view.heard_ms <= HEARD_WITHIN_MS)
        });
        let own: BTreeSet<_> = hearing.map(|(viewer, _)| viewer).chain([node]).collect();
        let (apart, linked): (Vec<_>, Vec<_>) =
            groups.into_iter().partition(|it| it.is_disjoint(&own));
        groups = apart;
        groups.push(linked.into_iter().flatten().chain(own).collect());
    }
    if groups.len() > 1 {
        groups.sort();
        let groups = list(groups.iter().map(|group| format!("[{}]", list(group))));
        let detail = format!("the writers form islands, which no revocation leaves: {groups}");
        let action = "open the gRPC port between the writers; if they moved, restart them with \
                      the new addresses in `bootstrap.seeds`";
        check.add(Level::Problem, None, detail, action);
    }
    check.or_pass("the writers that answered exchange writes".to_owned())
}

/// Finds replicas that run and have a link to a writer, but fail its calls.
fn inbound(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("inbound");
    let Some((writer, members)) = &survey.probes else {
        let detail = "not checked: no writer called the replicas".to_owned();
        check.add(Level::Warning, None, detail, "see the `members` and `versions` checks");
        return check.findings;
    };
    let failed = members.iter().filter(|it| it.unreachable && !is_writer(survey, it.node));
    for node in failed.map(|member| member.node) {
        // The other checks name a replica that hangs or lacks the link.
        let is_linked = survey.views_of(node).any(|(viewer, it)| viewer == *writer && it.connected);
        let mut own = survey.views_of(*writer).filter(|(viewer, _)| *viewer == node);
        if is_linked && own.any(|(_, it)| it.connected) {
            let detail = format!("it does not answer the calls of node {writer}");
            check.add(Level::Problem, Some(node), detail, "read the logs of both nodes");
        }
    }
    check.or_pass(format!("node {writer} reaches every running replica"))
}

/// Finds replicas with writes of a lost writer that every reporting writer lacks.
fn writes(survey: &Survey) -> Vec<Finding> {
    let (mut check, reports) = of_writers("writes", survey);
    let mut counts = BTreeMap::<_, Vec<(u64, u32)>>::new();
    for count in reports.values().flat_map(|report| &report.replica_only) {
        let ReplicaOnlyCount { writer, replica, transactions } = *count;
        counts.entry(writer).or_default().push((transactions, replica));
    }
    counts.retain(|_, counts| counts.len() == reports.len());
    for (writer, counts) in counts {
        let (count, replica) = counts.into_iter().min().unwrap_or_default();
        let detail = format!(
            "it received {count} transactions of node {writer} that no other writer has or \
             can revoke"
        );
        let action = "start that writer; if it is lost, `writ node remove ID` lists the writes";
        check.add(Level::Problem, Some(replica), detail, action);
    }
    check.or_pass("no write is only at replicas".to_owned())
}

fn removed(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("removed");
    for entry in survey.newest_view().iter().flat_map(|view| &view.may_still_serve) {
        let earlier = entry.earlier_of.map(|later| format!("an earlier process of node {later}"));
        let (state, address) = (earlier.as_deref().unwrap_or("removed"), &entry.grpc_address);
        let detail = format!("{state}, but it may still allow revoked access at {address}");
        let action = "stop the node, then run `writ node remove ID --stopped`";
        check.add(Level::Problem, Some(entry.node), detail, action);
    }
    for node in survey.newest_view().iter().flat_map(|view| &view.may_follow_removed) {
        let detail = "it may follow a removed writer, and then allow revoked access".to_owned();
        let action = "reconnect the replica, or stop that writer and confirm its stop";
        check.add(Level::Problem, Some(*node), detail, action);
    }
    check.or_pass("no removed node is known to serve".to_owned())
}

/// Has no line unless a node answers checks without a deadline for revocations.
fn emergency(survey: &Survey) -> Vec<Finding> {
    let mut check = Check::new("emergency");
    for (node, report) in survey.reported().filter(|(_, it)| it.reply.emergency_left_ms > 0) {
        let minutes = report.reply.emergency_left_ms.div_ceil(60_000);
        let detail = format!("it has no deadline for revocations for {minutes} min more");
        let action = "after the outage, run `writ node serve-stale --end` at the node";
        check.add(Level::Problem, Some(node), detail, action);
    }
    let has_writer = survey.members.keys().any(|&it| is_writer(survey, it) && is_up(survey, it));
    for (&node, entry) in &survey.members {
        let report = survey.reported().find(|(id, _)| *id == node).map(|(_, it)| &it.reply);
        let is_alone = !has_writer && survey.serving.contains(&entry.grpc_address);
        if report.is_none_or(|it| it.emergency_left_ms == 0)
            && (is_alone || report.is_some_and(|it| it.serves_last_state))
        {
            let detail = "it answers checks from its last state, which no revocation reaches";
            let action = "start or reconnect the writers, or stop the node";
            check.add(Level::Problem, Some(node), detail.to_owned(), action);
        }
    }
    check.findings
}

fn kek(survey: &Survey) -> Vec<Finding> {
    let (mut check, reports) = of_writers("kek", survey);
    for (node, report) in reports.into_iter().filter(|(_, it)| !it.kek_error.is_empty()) {
        let action = "restart no writer, and put the key back; if it is lost, give every writer a \
            new one, run `writ keys rotate kek`, and take a backup";
        check.add(Level::Problem, Some(node), report.kek_error.clone(), action);
    }
    check.or_pass("every writer would find its key after a restart".to_owned())
}

fn backups(survey: &Survey) -> Vec<Finding> {
    let (mut check, reports) = of_writers("backups", survey);
    let archives =
        reports.iter().filter_map(|(node, it)| Some((*node, it.archive_error.as_ref()?)));
    for (node, error) in archives.clone().filter(|(_, error)| !error.is_empty()) {
        let action = "check the `archive` settings and the bucket; the node keeps retrying";
        check.add(Level::Warning, Some(node), format!("its archive is behind: {error}"), action);
    }
    let is_used = archives.clone().next().is_some();
    for (node, _) in reports.iter().filter(|(_, it)| is_used && it.archive_error.is_none()) {
        let detail = "it keeps no archive, so it would not notice a rollback".to_owned();
        check.add(Level::Warning, Some(*node), detail, "set `archive.url` on every writer");
    }
    let now_ms = survey.reported().map(|(_, it)| it.reply.wall_ms).max().unwrap_or_default();
    let newest_ms = reports.values().filter_map(|report| report.last_backup_ms).max();
    let age_ms = now_ms.saturating_sub(newest_ms.unwrap_or_default());
    let mut warn = |detail: &str, action| check.add(Level::Warning, None, detail.into(), action);
    let action = "set `archive.url` on the writers, or run `writ backup create`";
    match (newest_ms, age_ms / DAY_MS) {
        (None, _) if reports.is_empty() => {}
        (None, _) => warn("not checked", "upgrade the nodes"),
        (Some(0), _) => warn("no backup: the loss of all disks would lose all data", action),
        (_, days @ BACKUP_WARNING_DAYS..) => warn(&format!("no backup for {days} days"), action),
        (Some(_), _) => {}
    }
    let (minutes, archiving) = (age_ms / 60_000, archives.count());
    check.or_pass(format!("the newest is {minutes} min old; writers with an archive: {archiving}"))
}

/// Finds audit trails that a restore would lose, because no backup holds a trail. Without a
/// backup it has no line, because `backups` then warns of the loss of all data.
fn audit(survey: &Survey) -> Vec<Finding> {
    let mut writers = survey.reported().filter_map(|(_, it)| it.reply.writer.as_ref());
    let is_saved = writers.any(|it| it.archive_error.is_some() || it.last_backup_ms > Some(0));
    let Some((_, members)) = survey.probes.as_ref().filter(|_| is_saved) else { return Vec::new() };
    let (mut check, mut undelivered) = (Check::new("audit"), Vec::new());
    for member in members {
        match member.controls.as_ref().filter(|it| it.audit_recording).map(|it| &it.audit_delivery)
        {
            Some(None) => undelivered.push(member.node),
            Some(Some(status)) if !status.error.is_empty() && status.lag_ms > 0 => {
                let detail =
                    format!("a restore would lose its newest audit files: {}", status.error);
                let action = "check the `audit_delivery` settings and the bucket";
                check.add(Level::Warning, Some(member.node), detail, action);
            }
            Some(Some(_)) | None => {}
        }
    }
    if !undelivered.is_empty() {
        let detail = format!("a restore would lose the audit trail of node {}", list(undelivered));
        check.add(Level::Warning, None, detail, "set `audit_delivery.url` on every node");
    }
    check.or_pass("every node that records delivers its audit trail to a bucket".to_owned())
}

/// Whether a writer reports that this replica has writes which the writers have lost.
pub(super) fn is_forked(survey: &Survey, node: u32) -> bool {
    let mut writers = survey.reported().filter_map(|(_, it)| it.reply.writer.as_ref());
    writers.any(|writer| writer.forked_replicas.contains(&node))
}

/// Starts a check that needs the writers' reports, and warns of the missing ones.
fn of_writers<'a>(
    name: &'static str,
    survey: &'a Survey,
) -> (Check, BTreeMap<u32, &'a WriterReport>) {
    let reports = survey.reported().filter(|(node, _)| is_writer(survey, *node));
    let reports: BTreeMap<_, _> =
        reports.filter_map(|(node, it)| Some((node, it.reply.writer.as_ref()?))).collect();
    let is_missing = |node: &&u32| is_writer(survey, **node) && !reports.contains_key(node);
    let (mut check, missing) = (Check::new(name), list(survey.members.keys().filter(is_missing)));
    if !missing.is_empty() {
        let detail = format!("not checked on node {missing}");
        check.add(Level::Warning, None, detail, "see the `members` check");
    }
    (check, reports)
}
