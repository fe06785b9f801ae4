//! `writ access findings`: open roles, ways to become an administrator, and unused access.

use std::time::Duration;

use serde_json::{Value, json};
use wire::v1::{AccessFinding, AccessStep, ListFindingsRequest};

use super::{
    arguments::Findings, client, compare::statement_json, gaps, warn_of_gaps, write_steps,
};
use crate::{
    Environment, Error, Exit, Output,
    options::Format,
    table::{line, plain},
};

/// The highest first.
pub(super) const SEVERITIES: [&str; 3] = ["high", "medium", "low"];
const FINDINGS_WITHIN: Duration = Duration::from_secs(120);

pub(super) async fn run(
    Findings { kind, unused_days, fail_on, output: format, common }: Findings,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let question =
        ListFindingsRequest { kinds: kind, unused_days, consistency_token: String::new() };
    let mut request = tonic::Request::new(question);
    request.set_timeout(FINDINGS_WITHIN);
    let replies = client(&common, environment).await?.list_findings(request).await;
    if replies.as_ref().is_err_and(|status| status.message().contains("GetComplianceReport")) {
        output
            .progress("only the `unused-` kinds need that permission; --kind selects others\n")?;
    }
    let (mut replies, mut found) = (replies.map_err(Error::Refused)?.into_inner(), Vec::new());
    let (missing, principals) = loop {
        let reply = replies.message().await.map_err(Error::Refused)?;
        let reply = reply.ok_or_else(|| Error::Unreachable("the list ended early".to_owned()))?;
        found.extend(reply.findings);
        if let Some(last) = &reply.gaps {
            break (gaps(last), reply.principals);
        }
    };
    if format == Format::Json {
        let findings = Value::from_iter(found.iter().map(to_json));
        let report =
            json!({ "findings": findings, "principals": principals, "incomplete": missing });
        output.result(&format!("{report:#}\n"))?;
    } else {
        output.result(&plain(&found.iter().map(describe).collect::<String>()))?;
        output.progress(&format!("findings: {}; users and roles: {principals}\n", found.len()))?;
    }
    let rank = |severity: &str| SEVERITIES.iter().position(|known| *known == severity);
    let fails =
        fail_on.is_some_and(|least| found.iter().any(|one| rank(&one.severity) <= rank(&least)));
    warn_of_gaps(missing, output).map(|exit| if fails { Exit::Error } else { exit })
}

fn describe(finding: &AccessFinding) -> String {
    let AccessFinding { id: _, kind, severity, principal, summary, steps, remedy } = finding;
    let mut text = format!("{severity} {kind}: {principal}\n  {summary}\n");
    // A role's callers are alternatives, not steps in order.
    let parts = steps.chunks(if kind == "escalation" { usize::MAX } else { 1 });
    parts.for_each(|steps| write_steps(&mut text, principal, steps));
    line(&mut text, format_args!("  remedy: {remedy}"));
    text
}

fn to_json(finding: &AccessFinding) -> Value {
    let AccessFinding { id, kind, severity, principal, summary, steps, remedy } = finding;
    let step = |AccessStep { principal, action, resource, conditions, statements }: &AccessStep| {
        json!({
            "principal": principal, "action": action, "resource": resource,
            "conditions": conditions,
            "statements": Value::from_iter(statements.iter().map(statement_json)),
        })
    };
    json!({
        "id": id, "kind": kind, "severity": severity, "principal": principal, "summary": summary,
        "steps": Value::from_iter(steps.iter().map(step)), "remedy": remedy,
    })
}
