//! `Access.ListFindings`: decodes the question, and encodes the findings.

use identity::analysis::{Finding, FindingKind, Findings, UNUSED_DAYS_MAX};
use wire::v1;

use super::questions::{gaps, step};
use crate::service::{Call, Error};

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
    let (Findings { found, principals, gaps: missing }, consistency_token) =
        super::findings(call, kinds, days, &consistency_token).await?;
    Ok(v1::ListFindingsReply {
        findings: found.into_iter().map(finding).collect(),
        gaps: Some(gaps(missing)),
        principals: principals.try_into().unwrap_or(u32::MAX),
        consistency_token,
    })
}

fn finding(finding: Finding) -> v1::AccessFinding {
    let Finding { severity, kind, principal, id, summary, steps, remedy } = finding;
    v1::AccessFinding {
        id,
        kind: kind.word().to_owned(),
        severity: severity.word().to_owned(),
        principal,
        summary,
        steps: steps.into_iter().map(step).collect(),
        remedy: remedy.to_owned(),
    }
}
