//! The roles that a caller from outside the account can assume.

use policy::analysis::{Callers, Difference, Requests, Rest, Texts};

use super::{Finding, FindingKind, Severity, escalation::is_administrator};
use crate::analysis::{Account, Step, probe::Probe, subject::Subject};

/// The most outside callers that one finding lists.
const CALLERS_MAX: usize = 20;

pub(super) fn find(account: &Account, probe: &Probe<'_>) -> Vec<Finding> {
    account.principals.iter().filter_map(|role| of_role(account, probe, role)).collect()
}

fn of_role(account: &Account, probe: &Probe<'_>, role: &Subject) -> Option<Finding> {
    let policies = role.trust.as_ref().filter(|_| !probe.is_spent())?.policies();
    let list = |callers, actions: &[&str]| {
        let actions = Texts::Exactly(actions.iter().map(|action| (*action).to_owned()).collect());
        let mut requests = Requests { actions, callers, ..account.calls.clone() };
        role.target().limit(&mut requests);
        let nothing = policy::analysis::Policies::nothing();
        let listed = probe.analyzer.differences(&policies, &nothing, &requests, CALLERS_MAX);
        if let Rest::Undecided(cause) = listed.rest {
            probe.note_undecided(&role.arn, cause);
        }
        listed.found
    };
    let actions = [
        "sts:AssumeRole",
        "sts:AssumeRoleWithWebIdentity",
        "sts:AssumeRoleWithSAML",
        "sts:UseBearerToken",
    ];
    let outside = list(Callers::Outside(account.id), &actions);
    if outside.is_empty() {
        return None;
    }
    let public = list(Callers::Strangers, &actions);
    let noun = if is_administrator(probe, role.actor()) { "administrator role" } else { "role" };
    let (kind, severity, summary, callers) = if public.is_empty() {
        let severity = if noun == "role" { Severity::Low } else { Severity::Medium };
        let summary = format!("callers from outside the account can assume this {noun}");
        (FindingKind::ExternalAccess, severity, summary, outside)
    } else {
        let summary = format!("callers that the trust policy does not name can assume this {noun}");
        (FindingKind::PublicRole, Severity::High, summary, public)
    };
    let steps: Vec<Step> = callers.into_iter().map(step).collect();
    let cause: Vec<&str> = steps.iter().map(|step| step.principal.as_str()).collect();
    let finding = Finding::new(kind, severity, &role.arn, &cause.join("\n"));
    Some(Finding { summary, steps, ..finding })
}

fn step(Difference { example, grant, .. }: Difference) -> Step {
    Step {
        conditions: example.condition_phrases(),
        principal: example.caller.unwrap_or_default(),
        action: example.action,
        resource: example.resource,
        statements: grant.statements,
    }
}
