//! Judges each member's report on itself.
//!
//! **Invariants.** A member without a report gets an unknown finding in every check.

use wire::v1::{ComplianceCheck, ComplianceFinding, NodeControls, RosterEntry};

use crate::{
    Error,
    doctor::survey::{Report, Survey},
};

const DELIVERY_LAG_MS_MAX: u64 = 15 * 60_000;
const CLOCK_OFFSET_MS_MAX: u64 = 5_000;

/// Returns a node's fault, if it has one.
type Rule = fn(&NodeControls, &Report) -> Option<String>;

const RULES: [(&str, Rule); 7] = [
    ("tls", |node, _| tls(node).map(str::to_owned)),
    ("idle-timeout", |node, _| {
        (node.idle_timeout_s > 900).then(|| format!("the time-out is {} s", node.idle_timeout_s))
    }),
    ("lockout", |node, _| {
        let (failures, secs) = (node.lockout_failures, node.lockout_s);
        (failures > 10 || secs < 1800).then(|| format!("{failures} failures lock for {secs} s"))
    }),
    ("audit-recording", |node, _| {
        (!node.audit_recording).then(|| "the audit trail is turned off or failing".to_owned())
    }),
    ("audit-delivery", |node, _| delivery(node)),
    ("audit-retention", |node, _| {
        (node.audit_keep_days < 365).then(|| format!("keeps {} days", node.audit_keep_days))
    }),
    ("clocks", |_, report| {
        let offset_ms = report.offset_ms.unsigned_abs().saturating_sub(report.error_ms);
        (offset_ms > CLOCK_OFFSET_MS_MAX).then(|| format!("the clock is off by {offset_ms} ms"))
    }),
];

pub(super) fn checks(survey: &Result<Survey, Error>) -> [ComplianceCheck; RULES.len()] {
    RULES.map(|(id, rule)| {
        let findings = match survey {
            Ok(survey) => {
                survey.members.values().filter_map(|it| judge(survey, it, rule)).collect()
            }
            Err(error) => {
                let (resource, detail) = ("all nodes".to_owned(), error.to_string());
                vec![ComplianceFinding { resource, detail, unknown: true }]
            }
        };
        ComplianceCheck { id: id.to_owned(), findings }
    })
}

fn judge(survey: &Survey, member: &RosterEntry, rule: Rule) -> Option<ComplianceFinding> {
    let (detail, unknown) = match survey.reports.get(&member.node) {
        Some(Ok(report)) => match &report.reply.controls {
            Some(controls) => (rule(controls, report)?, false),
            None => ("the node runs an older release".to_owned(), true),
        },
        Some(Err(status)) => (Error::Refused(status.clone()).to_string(), true),
        None => match survey.failures.get(&member.grpc_address) {
            Some(refusal @ Error::Refused(_)) => (refusal.to_string(), true),
            _ => (format!("no answer at {}", member.grpc_address), true),
        },
    };
    Some(ComplianceFinding { resource: format!("node {}", member.node), detail, unknown })
}

fn tls(node: &NodeControls) -> Option<&'static str> {
    if node.plaintext {
        return Some("the AWS listener accepts plain HTTP from the network");
    }
    node.audit_delivery.as_ref()?.plaintext.then_some("audit uploads use plain HTTP")
}

fn delivery(node: &NodeControls) -> Option<String> {
    let Some(status) = &node.audit_delivery else { return Some("no bucket is set".to_owned()) };
    if status.lost_files > 0 {
        Some(format!("files deleted before delivery: {} (see audit/lost.log)", status.lost_files))
    } else if !status.error.is_empty() {
        Some(status.error.clone())
    } else {
        let minutes = status.lag_ms / 60_000;
        (status.lag_ms > DELIVERY_LAG_MS_MAX).then(|| format!("delivery is {minutes} min behind"))
    }
}
