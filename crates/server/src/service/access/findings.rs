//! Lists, accepts and reopens an account's findings.

use identity::{
    Command,
    analysis::{Finding, FindingKind, Findings, UNUSED_DAYS_MAX},
    iam::{
        accepted_finding::{self, AcceptFinding},
        timed::{GrantDuration, Reason},
    },
};
use serde_json::{Value, json};
use wire::v1;

use super::questions::{gaps, step};
use crate::service::{
    Call, Error,
    call::{Operation, Permission, WRIT},
};

/// The default of `unused_days`.
const UNUSED_DAYS: u32 = 90;

pub(crate) async fn list(
    call: Call,
    v1::ListFindingsRequest { kinds, unused_days, consistency_token }: v1::ListFindingsRequest,
) -> Result<v1::ListFindingsReply, Error> {
    if unused_days > UNUSED_DAYS_MAX {
        return Err(Error::invalid(format!(
            "`unused_days` is over its limit of {UNUSED_DAYS_MAX}"
        )));
    }
    let words = FindingKind::ALL.map(FindingKind::word);
    if let Some(other) = kinds.iter().find(|kind| !words.contains(&kind.as_str())) {
        return Err(Error::invalid(format!(
            "`{other:.40}` is not one of the kinds {}",
            words.join(", ")
        )));
    }
    let is_wanted =
        |kind: &FindingKind| kinds.is_empty() || kinds.iter().any(|one| one == kind.word());
    let kinds = FindingKind::ALL.into_iter().filter(is_wanted).collect();
    let days = if unused_days == 0 { UNUSED_DAYS } else { unused_days };
    let (Findings { found, administrators, principals, gaps: missing }, consistency_token) =
        super::findings(call.clone(), kinds, days, &consistency_token).await?;
    let read = call.query(|node, ctx| {
        Ok(accepted_finding::current(node.identity(), ctx.caller.account, ctx.now))
    });
    let (mut accepted, _) = read.await?;
    Ok(v1::ListFindingsReply {
        findings: found.into_iter().map(|it| finding(accepted.remove(&*it.id), it)).collect(),
        administrators: administrators.into_iter().map(step).collect(),
        gaps: Some(gaps(missing)),
        principals: principals.try_into().unwrap_or(u32::MAX),
        consistency_token,
    })
}

pub(crate) async fn accept(
    call: Call,
    v1::AcceptFindingRequest { id, reason, duration_seconds }: v1::AcceptFindingRequest,
) -> Result<v1::ChangeFindingReply, Error> {
    if reason.trim().is_empty() {
        return Err(Error::invalid("an acceptance needs a reason"));
    }
    let duration = GrantDuration::new(duration_seconds)
        .map_err(|_| Error::invalid("an acceptance lasts from 1 second to 366 days"))?;
    let command = AcceptFinding::new(
        id.parse().map_err(Error::invalid)?,
        Reason::parse_as("the reason", &reason).map_err(Error::invalid)?,
        duration,
    );
    let parameters = json!({ "id": id, "reason": reason, "durationSeconds": duration_seconds });
    change(call, Command::AcceptFinding(command), parameters).await
}

pub(crate) async fn reopen(
    call: Call,
    v1::ReopenFindingRequest { id }: v1::ReopenFindingRequest,
) -> Result<v1::ChangeFindingReply, Error> {
    let command = Command::ReopenFinding(id.parse().map_err(Error::invalid)?);
    change(call, command, json!({ "id": id })).await
}

async fn change(
    call: Call,
    command: Command,
    parameters: Value,
) -> Result<v1::ChangeFindingReply, Error> {
    let operation = Operation::new(WRIT, command.action(), Permission::InBody, parameters);
    Ok(v1::ChangeFindingReply { consistency_token: call.command(operation, command).await?.1 })
}

fn finding(accepted: Option<v1::FindingAcceptance>, finding: Finding) -> v1::AccessFinding {
    let Finding { severity, kind, principal, id, summary, steps, remedy } = finding;
    v1::AccessFinding {
        id,
        kind: kind.word().to_owned(),
        severity: severity.word().to_owned(),
        principal,
        summary,
        steps: steps.into_iter().map(step).collect(),
        remedy: remedy.to_owned(),
        accepted,
    }
}
