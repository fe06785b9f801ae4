//! Serves the console's pages on findings, and on the principals with an access.

use identity::analysis::FindingKind;
use model::Timestamp;
use serde_json::{Value, json};
use wire::v1;

use super::views::{list, statement};
use crate::service::{
    Call, Error,
    access::{findings, questions},
    error::Kind,
};

pub(super) async fn who_can(call: Call, fields: [&str; 3]) -> Result<Value, Error> {
    let [action, resource, marker] = fields.map(str::to_owned);
    let asked =
        v1::WhoCanRequest { action, resource, marker, with_paths: true, ..Default::default() };
    let reply = questions::who_can(call, asked.clone()).await?;
    let direct = reply.holders.iter().map(|holder| {
        let only = v1::AccessStep {
            principal: holder.principal.clone(),
            action: asked.action.clone(),
            resource: asked.resource.clone(),
            conditions: Vec::from_iter(
                holder.ends_ms.map(|ms| format!("a grant lasts, until {}", Timestamp::from_ms(ms))),
            ),
            statements: holder.statements.clone(),
        };
        json!({ "steps": [step(&only)], "in_part": holder.in_part })
    });
    // A path proves only one request, unless its last caller may make them all.
    let may_make_all = |last: &v1::AccessStep| {
        reply.holders.iter().any(|holder| holder.principal == last.principal && !holder.in_part)
    };
    let chains = reply.paths.iter().map(|v1::AccessPath { principal, steps, .. }| {
        json!({
            "steps": list(steps, step), "in_part": !steps.last().is_some_and(may_make_all),
            "is_outside": steps.first().is_some_and(|first| first.principal != *principal),
        })
    });
    Ok(json!({
        "paths": direct.chain(chains).collect::<Value>(), "marker": reply.marker,
        "gaps": reply.gaps.as_ref().and_then(gaps), "warnings": reply.warnings,
    }))
}

/// Omits the findings about usage if the caller may not see those.
pub(super) async fn list_findings(call: Call) -> Result<Value, Error> {
    let ask = |kinds| {
        findings::list(call.clone(), v1::ListFindingsRequest { kinds, ..Default::default() })
    };
    let (reply, has_usage) = match ask(Vec::new()).await {
        Err(Error { kind: Kind::Denied, .. }) => {
            let kinds = FindingKind::ALL.into_iter().filter(|kind| !kind.is_about_usage());
            let kinds = kinds.map(|kind| kind.word().to_owned()).collect();
            (ask(kinds).await?, false)
        }
        reply => (reply?, true),
    };
    Ok(json!({
        "found": list(&reply.findings, finding), "principals": reply.principals,
        "administrators": list(&reply.administrators, step), "has_usage": has_usage,
        "gaps": reply.gaps.as_ref().and_then(gaps),
    }))
}

fn finding(finding: &v1::AccessFinding) -> Value {
    let v1::AccessFinding { id, kind, severity, principal, summary, steps, remedy, accepted } =
        finding;
    let accepted = accepted.as_ref().map(|v1::FindingAcceptance { reason, ends_ms, accepted_by }| {
        json!({ "reason": reason, "ends": ends_ms / 1000, "by": accepted_by })
    });
    json!({
        "id": id, "severity": severity, "kind": kind, "principal": principal, "summary": summary,
        "steps": list(steps, step), "remedy": remedy, "accepted": accepted,
    })
}

fn step(
    v1::AccessStep { principal, action, resource, conditions, statements }: &v1::AccessStep,
) -> Value {
    json!({
        "principal": principal, "action": action, "resource": resource,
        "conditions": conditions, "statements": list(statements, statement),
    })
}

/// Returns `None` for a complete search.
fn gaps(
    all @ v1::SearchGaps { undecided, cut_short, longer_paths }: &v1::SearchGaps,
) -> Option<Value> {
    let undecided = list(undecided, |it| json!([it.principal, it.cause]));
    (*all != v1::SearchGaps::default()).then(
        || json!({ "undecided": undecided, "is_cut_short": cut_short, "is_longer": longer_paths }),
    )
}
