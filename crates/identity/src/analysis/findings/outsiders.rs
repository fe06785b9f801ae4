//! The roles that a caller from outside the account can assume.

use policy::analysis::Callers;

use super::{Finding, FindingKind, Severity};
use crate::analysis::{
    Account,
    escalation::{Judge, canonical},
    subject::{Subject, documents},
};
use crate::authz::ways_in::WayIn;

pub(super) fn find(account: &Account, judge: &Judge<'_>) -> Vec<Finding> {
    let visitors = account.visitors.iter().filter_map(|it| of_visitors(judge, it));
    account.principals.iter().filter_map(|role| of_role(judge, role)).chain(visitors).collect()
}

fn of_visitors(
    judge: &Judge<'_>,
    rule @ (role, services): &(Subject, Vec<String>),
) -> Option<Finding> {
    let (steps, services) =
        (vec![judge.probe.visit(rule, judge.probe.calls, "*")?], services.join(", "));
    let summary = format!("visitors without a credential have this role's access to {services}");
    let remedy = "Keep only public actions in the role, or remove it from `gateways.visitors`.";
    let finding = Finding::new(
        FindingKind::PublicRole,
        Severity::High,
        &role.arn,
        &(services + &access(role)),
    );
    Some(Finding { summary, steps, remedy, ..finding })
}

fn access(role: &Subject) -> String {
    documents(&role.layers).flat_map(|document| canonical(document, &["Sid"])).collect()
}

/// Returns a text that changes with the role's trust policy.
pub(super) fn cause(role: &Subject) -> String {
    let documents = role.trust.iter().flat_map(|trust| &trust.policy.source.alternatives);
    documents.flat_map(|document| canonical(document, &["Sid"])).collect()
}

fn of_role(judge: &Judge<'_>, role: &Subject) -> Option<Finding> {
    let actions = WayIn::trust_actions(|_| true);
    let outside = judge.probe.entries(role, Callers::Outside(role.entity.account), &actions);
    if outside.is_empty() {
        return None;
    }
    let public = judge.probe.entries(role, Callers::Strangers, &actions);
    let noun = if judge.administers(role).is_some() { "administrator role" } else { "role" };
    let (kind, severity, summary, steps) = if public.is_empty() {
        let severity = if noun == "role" { Severity::Low } else { Severity::Medium };
        let summary = format!("callers from outside the account can assume this {noun}");
        (FindingKind::ExternalAccess, severity, summary, outside)
    } else {
        let summary = format!("callers that the trust policy does not name can assume this {noun}");
        (FindingKind::PublicRole, Severity::High, summary, public)
    };
    let access = if kind == FindingKind::PublicRole { access(role) } else { String::new() };
    let finding = Finding::new(kind, severity, &role.arn, &(cause(role) + noun + &access));
    Some(Finding { summary, steps, ..finding })
}
