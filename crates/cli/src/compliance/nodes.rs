//! Judges each member's report on itself.
//!
//! **Invariants.** A member without a report gets an unknown finding in every check.

use tonic::Status;
use wire::v1::{ComplianceCheck, ComplianceFinding, MemberControls, NodeControls};

const DELIVERY_LAG_MS_MAX: u64 = 15 * 60_000;
const CLOCK_OFFSET_MS_MAX: u64 = 5_000;

/// Returns a node's fault, if it has one.
type Rule = fn(&NodeControls, &MemberControls) -> Option<String>;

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
    ("clocks", |_, member| {
        let offset_ms = member.clock_offset_ms;
        (offset_ms > CLOCK_OFFSET_MS_MAX).then(|| format!("the clock is off by {offset_ms} ms"))
    }),
];

pub(super) fn checks(
    members: &Result<Vec<MemberControls>, Status>,
) -> [ComplianceCheck; RULES.len()] {
    RULES.map(|(id, rule)| {
        let findings = match members {
            Ok(members) => members.iter().filter_map(|member| judge(member, rule)).collect(),
            Err(status) => {
                let detail = crate::exit::Error::Refused(status.clone()).to_string();
                vec![ComplianceFinding { resource: "all nodes".to_owned(), detail, unknown: true }]
            }
        };
        ComplianceCheck { id: id.to_owned(), findings }
    })
}

fn judge(member: &MemberControls, rule: Rule) -> Option<ComplianceFinding> {
    let (detail, unknown) = match &member.controls {
        Some(controls) => (rule(controls, member)?, false),
        None => (member.error.clone(), true),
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

#[cfg(test)]
mod tests {
    use wire::v1::AuditDeliveryStatus;

    use super::*;

    #[test]
    fn each_node_check_fails_one_step_past_its_limit() {
        for step in [0, 1] {
            let lag_ms = DELIVERY_LAG_MS_MAX + step;
            let controls = Some(NodeControls {
                plaintext: step > 0,
                idle_timeout_s: 900 + step,
                lockout_failures: 10,
                lockout_s: 1800 - step,
                audit_recording: step == 0,
                audit_keep_days: 365 - step,
                audit_delivery: Some(AuditDeliveryStatus { lag_ms, ..Default::default() }),
                wall_ms: 0,
            });
            let clock_offset_ms = CLOCK_OFFSET_MS_MAX + step;
            let member = MemberControls { controls, clock_offset_ms, ..Default::default() };
            for check in checks(&Ok(vec![member])) {
                assert_eq!(check.findings.len() as u64, step, "{}", check.id);
            }
        }
    }
}
