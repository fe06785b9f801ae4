//! Gives each check its status, and renders the report.
//!
//! **Invariants.** A check passes only if it ran and has no finding.

use std::collections::BTreeMap;

use minijinja::{AutoEscape, Environment, value::Serde};
use model::Timestamp;
use serde::Serialize;
use wire::v1;

use super::catalog::{ACCOUNT_CONTROLS, Control, NODE_CONTROLS, NODES};
use crate::table;

/// The table shows this many findings per check. JSON and HTML show all.
const TABLE_FINDINGS_MAX: usize = 20;

/// Sorts from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Skipped,
    Pass,
    Unknown,
    Fail,
}

#[derive(Serialize)]
pub(super) struct Report {
    standard: &'static str,
    account: String,
    generated: String,
    status: Status,
    checks: Vec<Check>,
}

#[derive(Serialize)]
struct Check {
    #[serde(flatten)]
    control: &'static Control,
    scope: &'static str,
    status: Status,
    findings: Vec<Finding>,
}

#[derive(Serialize)]
struct Finding {
    status: Status,
    resource: String,
    detail: String,
}

impl From<v1::ComplianceFinding> for Finding {
    fn from(v1::ComplianceFinding { resource, detail, unknown }: v1::ComplianceFinding) -> Self {
        // A replica's text must not move the terminal's cursor over other findings.
        let detail = detail.replace(char::is_control, " ");
        Self { status: if unknown { Status::Unknown } else { Status::Fail }, resource, detail }
    }
}

impl Report {
    pub(super) fn new(reply: v1::GetComplianceReportReply, skip: &[String]) -> Self {
        let mut results: BTreeMap<_, _> =
            reply.checks.into_iter().map(|check| (check.id, check.findings)).collect();
        let mut checks = Vec::new();
        for (scope, controls) in [("account", ACCOUNT_CONTROLS), (NODES, NODE_CONTROLS)] {
            for control in controls {
                let mut check = Check { control, scope, status: Status::Unknown, findings: vec![] };
                if skip.iter().any(|name| name == control.id || name == scope) {
                    check.status = Status::Skipped;
                } else if let Some(findings) = results.remove(control.id) {
                    check.findings = findings.into_iter().map(Finding::from).collect();
                    let worst = check.findings.iter().map(|finding| finding.status).max();
                    check.status = worst.unwrap_or(Status::Pass);
                }
                checks.push(check);
            }
        }
        Self {
            standard: "PCI DSS v4.0.1",
            account: reply.account_id,
            generated: Timestamp::from_ms(reply.generated_ms).to_string(),
            status: checks.iter().map(|check| check.status).max().unwrap_or(Status::Unknown),
            checks,
        }
    }

    pub(super) fn passes(&self) -> bool {
        self.status == Status::Pass
    }

    pub(super) fn to_table(&self) -> String {
        let mut rows = vec![["CHECK", "PCI DSS", "STATUS", "DETAIL"].map(str::to_owned)];
        for Check { control, scope: _, status, findings } in &self.checks {
            let word = match status {
                Status::Skipped => "skipped",
                Status::Pass => "pass",
                Status::Unknown => "UNKNOWN",
                Status::Fail => "FAIL",
            };
            rows.push([control.id, control.requirement, word, control.title].map(str::to_owned));
            let mut add = |line| rows.push([String::new(), String::new(), String::new(), line]);
            for Finding { status: _, resource, detail } in findings.iter().take(TABLE_FINDINGS_MAX)
            {
                add(format!("  {resource}: {detail}"));
            }
            if findings.len() > TABLE_FINDINGS_MAX {
                add(format!("  `-o json` lists all {} findings", findings.len()));
            }
            if *status == Status::Fail {
                add(format!("  fix: {}", control.fix));
            }
        }
        let [failed, unknown, passed, skipped] =
            [Status::Fail, Status::Unknown, Status::Pass, Status::Skipped]
                .map(|status| self.checks.iter().filter(|check| check.status == status).count());
        let sum = format!("{failed} failed, {unknown} unknown, {passed} passed, {skipped} skipped");
        format!("{}\naccount {}: {sum}\n", table::render(&rows), self.account)
    }

    pub(super) fn to_html(&self) -> String {
        let mut templates = Environment::new();
        templates.set_auto_escape_callback(|_| AutoEscape::Html);
        let page = templates.render_str(include_str!("report.html"), Serde(self));
        page.expect("a test renders the template") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_that_did_not_run_does_not_pass() {
        let report = Report::new(v1::GetComplianceReportReply::default(), &[]);
        assert!(report.checks.iter().all(|check| check.status == Status::Unknown));
        assert!(!report.passes());
    }

    #[test]
    fn text_from_a_node_is_escaped() {
        let finding = v1::ComplianceFinding { detail: "<script>\x1b".into(), ..Default::default() };
        let checks = vec![v1::ComplianceCheck { id: "tls".into(), findings: vec![finding] }];
        let report =
            Report::new(v1::GetComplianceReportReply { checks, ..Default::default() }, &[]);
        assert!(report.to_html().contains("&lt;script&gt;"));
        assert!(!report.to_table().contains('\x1b'));
    }
}
