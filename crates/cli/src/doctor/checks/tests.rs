//! Runs the checks on surveys of three writers with one fault each.

use tonic::Status;
use wire::v1::{
    GetNodeReportReply, GetStatusReply, NodeSetting, NodeState, NodeStatus, RosterEntry,
};

use super::*;
use crate::Error;

#[test]
fn a_slow_round_trip_is_not_clock_skew() {
    assert_eq!(with_report(|report| report.offset_ms = -2_000), "clocks Warning 3");
    assert_eq!(with_report(|report| report.offset_ms = 40_000), "clocks Problem 3");
    assert_eq!(with_report(|report| (report.offset_ms, report.error_ms) = (2_000, 1_500)), "");
}

#[test]
fn draining_the_last_writer_is_a_problem() {
    let drain = NodeFault { check: "rotation".into(), is_warning: true, ..NodeFault::default() };
    assert_eq!(with_report(|report| report.reply.faults.push(drain.clone())), "rotation Warning 3");
    let mut survey = healthy();
    survey.reports.values_mut().flatten().for_each(|it| it.reply.faults.push(drain.clone()));
    assert!(faults(&survey).ends_with("rotation Problem"), "{}", faults(&survey));
}

#[test]
fn a_wrong_clock_on_this_machine_blames_no_node() {
    let mut survey = healthy();
    survey.reports.values_mut().flatten().for_each(|report| report.offset_ms = 90_000);
    assert_eq!(faults(&survey), "clocks Warning");
}

#[test]
fn disks_certificates_and_versions_are_graded() {
    let free = |mib: u64| with_report(|report| report.reply.disks[0].free_bytes = mib << 20);
    assert_eq!([1_024, 256, 255].map(free), ["", "disks Warning 3", "disks Problem 3"]);
    let days =
        |days: u64| with_report(|report| report.reply.certificates[0].expires_ms = days * DAY_MS);
    assert_eq!([30, 7, 6].map(days), ["", "certificates Warning 3", "certificates Problem 3"]);
    assert_eq!(with_report(|report| report.reply.version = "2".into()), "versions Warning");
}

#[test]
fn one_peer_is_enough_to_show_lag_divergence_or_a_partition() {
    assert_eq!(with_view(|view| view.lag = 1_001), "lag Warning 3");
    assert_eq!(with_view(|view| view.lag = 10_001), "lag Problem 3");
    assert_eq!(with_view(|view| view.set_digest(DigestState::Different)), "lag Problem 3");
    assert_eq!(with_view(|view| view.connected = false), "members Warning 3");
    assert_eq!(with_view(|view| view.heard_ms = 60_000), "members Problem 3");
}

#[test]
fn a_renewing_certificate_is_graded_by_its_lifetime() {
    let days = |days: u64| {
        with_report(|report| {
            let certificate = &mut report.reply.certificates[0];
            (certificate.expires_ms, certificate.lifetime_ms) = (days * DAY_MS, 20 * DAY_MS);
        })
    };
    assert_eq!([5, 2, 1].map(days), ["", "certificates Warning 3", "certificates Problem 3"]);
}

#[test]
fn one_member_is_enough_to_show_withheld_access() {
    let found = with_report(|report| report.reply.withholding_conflicts = Some(2));
    assert_eq!(found, "conflicts Warning");
}

#[test]
fn checks_that_cannot_run_are_warnings() {
    let unchecked = "members Warning 3, clocks Warning, disks Warning, certificates Warning, \
                     versions Warning, settings Warning, writes Warning, kek Warning, \
                     backups Warning";
    let mut survey = healthy();
    survey.reports.remove(&3);
    survey.views.remove(&3);
    assert_eq!(faults(&survey), unchecked);
    survey.far_clocks.insert("h:3".into(), "1200 s behind".into());
    assert!(faults(&survey).starts_with("members Problem 3"));
}

#[test]
fn writes_are_lost_only_if_every_writer_lacks_them() {
    let mut survey = healthy();
    let count = wire::v1::ReplicaOnlyCount { writer: 5, replica: 4, transactions: 2 };
    for node in 1..=3 {
        assert_eq!(faults(&survey), "");
        let report = survey.reports.get_mut(&node).unwrap().as_mut().unwrap();
        report.reply.writer.as_mut().unwrap().replica_only.push(count);
    }
    assert_eq!(faults(&survey), "writes Problem 4");
}

#[test]
fn a_fault_that_a_node_reports_replaces_the_pass_of_its_check() {
    let fault = |check: &str, is_warning| NodeFault {
        check: check.into(),
        is_warning,
        ..NodeFault::default()
    };
    let mut survey = healthy();
    let report = survey.reports.get_mut(&3).unwrap().as_mut().unwrap();
    report.reply.faults = vec![fault("progress", false), fault("disks", true)];
    assert_eq!(faults(&survey), "disks Warning 3, progress Problem 3");
    assert_eq!(run(&survey).iter().filter(|finding| finding.check == "disks").count(), 1);
}

#[test]
fn a_member_that_is_up_but_does_not_serve_is_a_problem() {
    let refusing = |status| {
        let mut survey = healthy();
        survey.reports.remove(&3);
        survey.views.remove(&3);
        survey.failures.insert("h:3".into(), Error::Refused(status));
        faults(&survey).split(',').next().unwrap().to_owned()
    };
    assert_eq!(refusing(Status::unavailable("stalled")), "members Problem 3");
    assert_eq!(refusing(Status::cancelled("Timeout expired")), "members Problem 3");
    assert_eq!(refusing(Status::permission_denied("no")), "members Warning 3");
}

#[test]
fn a_node_that_lacks_a_running_writers_writes_for_long_is_a_problem() {
    assert_eq!(with_view(|view| view.age_ms = Some(15_000)), "");
    assert_eq!(with_view(|view| view.age_ms = Some(15_001)), "lag Problem 1");
}

#[test]
fn only_the_nodes_that_differ_from_most_are_blamed_for_a_setting() {
    let with_values = |values: [&str; 3], is_shared| {
        let mut survey = healthy();
        for (report, value) in survey.reports.values_mut().flatten().zip(values) {
            report.reply.settings =
                vec![NodeSetting { name: "quotas".into(), value: value.into(), is_shared }];
        }
        faults(&survey)
    };
    assert_eq!(with_values(["a", "a", "a"], true), "");
    assert_eq!(with_values(["b", "a", "a"], true), "settings Warning 1");
    assert_eq!(with_values(["a", "b", "c"], true), "settings Warning 2, settings Warning 3");
    assert_eq!(with_values(["a", "b", "c"], false), "");
    assert_eq!(with_report(|report| report.reply.settings.clear()), "settings Warning");
}

#[test]
fn a_replica_without_a_link_to_a_running_writer_is_a_warning() {
    let mut survey = healthy();
    survey.members.get_mut(&3).unwrap().set_role(Role::Replica);
    survey.views.get_mut(&3).unwrap().nodes[0].connected = false;
    assert_eq!(faults(&survey), "members Warning 3");
}

fn with_report(change: impl FnOnce(&mut Report)) -> String {
    let mut survey = healthy();
    change(survey.reports.get_mut(&3).unwrap().as_mut().unwrap());
    faults(&survey)
}

fn with_view(change: impl FnOnce(&mut NodeStatus)) -> String {
    let mut survey = healthy();
    change(&mut survey.views.get_mut(&1).unwrap().nodes[2]);
    faults(&survey)
}

fn faults(survey: &Survey) -> String {
    let faults = run(survey).into_iter().filter(|finding| finding.level != Level::Ok);
    list(faults.map(|Finding { check, level, node, .. }| {
        format!("{check} {level:?} {}", list(node)).trim_end().to_owned()
    }))
}

fn healthy() -> Survey {
    let status = |node| NodeStatus {
        entry: Some(RosterEntry {
            node,
            role: Role::Writer.into(),
            state: NodeState::Active.into(),
            grpc_address: format!("h:{node}"),
            ..RosterEntry::default()
        }),
        connected: true,
        ..NodeStatus::default()
    };
    let mut survey = Survey { probes: Some((1, Vec::new())), ..Survey::default() };
    for node in 1..=3 {
        let (nodes, profile) = ((1..=3).map(status).collect(), Some(Default::default()));
        survey
            .views
            .insert(node, GetStatusReply { node, leader: 1, nodes, profile, ..Default::default() });
        let reply = GetNodeReportReply {
            withholding_conflicts: Some(0),
            disks: vec![DiskReport {
                free_bytes: 4 << 30,
                total_bytes: 8 << 30,
                ..Default::default()
            }],
            certificates: vec![CertificateReport {
                name: "node".into(),
                expires_ms: 99 * DAY_MS,
                lifetime_ms: 0,
            }],
            voters: vec![1, 2, 3],
            settings: vec![NodeSetting::default()],
            writer: Some(wire::v1::WriterReport { last_backup_ms: Some(1), ..Default::default() }),
            ..Default::default()
        };
        survey.reports.insert(node, Ok(Report { reply, offset_ms: 0, error_ms: 1 }));
    }
    survey.merge_rosters();
    survey
}
