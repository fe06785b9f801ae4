//! The checker of availability: a node that the [rule] permits to serve accepts
//! writes and answers checks, and every answer allows the access that no call revoked.

use std::collections::BTreeMap;

use super::{Excuse, Verdict, rule, state::may_be_lost};
use crate::history::{Fault, Function::*, History, Host, MS, NEVER, Op, STANDING, Window};

/// The longest series of refusals that an overloaded machine explains.
pub(crate) const LAPSE_MS_MAX: u64 = 20_000;
const SLOWNESS: [Excuse; 2] = [Excuse::OverloadedMachine, Excuse::StalledHarness];

/// A call, and the excuse for its failure if it has one.
type Judged<'h> = (&'h Op, Option<Excuse>);

pub(super) fn availability<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    writes_are_accepted(history, verdict);
    checks_are_answered(history, verdict);
    unrevoked_access_is_allowed(history, verdict);
}

/// Judges the checks that need no other node. A replica may need a writer to verify a signature.
pub(crate) fn judge_checks(history: &History) -> Vec<Judged<'_>> {
    judge(history, |op| op.f == Check && (op.is_standing() || history.plan.is_writer(op.node)))
}

fn writes_are_accepted<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for (write, excuse) in judge(history, |op| op.f == Add && op.is_local()) {
        let message = "a running writer did not accept a write";
        verdict.require_or_excuse(write.is_ok(), || excuse, &[write], message);
    }
    let excused: usize = SLOWNESS.iter().filter_map(|excuse| verdict.excuses.get(excuse)).sum();
    if excused > verdict.examined {
        verdict.gap = Some("the machine was too slow for most writes".to_owned());
    } else if verdict.examined == 0 {
        verdict.gap = Some("no writer accepted a write".to_owned());
    }
}

fn checks_are_answered<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let checks = judge_checks(history);
    for &(check, excuse) in &checks {
        let role = if history.plan.is_writer(check.node) { "writer" } else { "replica" };
        let message = format!("a {role} that may serve did not answer a check");
        verdict.require_or_excuse(check.is_ok(), || excuse, &[check], &message);
    }
    if !history.plan.has_standing_checks {
        return;
    }
    for host in history.plan.hosts() {
        let own = || checks.iter().filter(|(check, _)| check.node == host);
        let slow = SLOWNESS.map(Some);
        let excused = own().filter(|(_, excuse)| slow.contains(excuse)).count();
        if own().filter(|(check, _)| check.is_ok()).count() <= excused {
            verdict.gap = Some(format!("n{host} answered too few checks"));
        }
    }
    let was_due = |check: &&Op| {
        !history.plan.is_writer(check.node)
            && history.windows.iter().any(|window| window.covers(check.start, check.end))
            && rule::may_refuse(history, check.node, check.start, check.end).is_none()
    };
    let due = history.on(Check, STANDING).filter(was_due).count();
    verdict.evidence.push(format!("replicas had to answer {due} checks during faults"));
}

/// From the first convergence after a grant, until a call begins to take the access away.
fn unrevoked_access_is_allowed<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    // The convergence of a rolled-back replica covers no other node.
    let is_partial = |op: &Op| {
        history.data_losses(op.start, op.end).any(|it: &Window| it.fault == Fault::StaleReplica)
    };
    let converges: Vec<&Op> = history.ok(Converge).filter(|op| !is_partial(op)).collect();
    for grant in history.ok(Grant) {
        let user = &grant.value.key;
        let Some(converge) = converges.iter().find(|op| op.start > grant.end) else { continue };
        let removals = history.on(Revoke, user).chain(history.on(Withdraw, user));
        let revoked = removals.map(|op| op.start).min().unwrap_or(NEVER);
        let is_due = |check: &&Op| converge.end < check.start && check.end < revoked;
        let is_lost = || {
            history.data_losses(grant.start, converge.end).next().is_some()
                && may_be_lost(history, grant)
        };
        for check in history.ok_on(Check, user).filter(is_due) {
            verdict.require_or_excuse(
                check.is_true(),
                || is_lost().then_some(Excuse::DestroyedDisk),
                &[grant, check],
                "a node denied access that no call had revoked",
            );
        }
    }
}

fn judge(history: &History, select: impl Fn(&Op) -> bool) -> Vec<Judged<'_>> {
    // The start of each node's current series of failures that no fault explains.
    let mut lapses: BTreeMap<Host, u64> = BTreeMap::new();
    let mut judged = Vec::new();
    for op in history.ops.iter().filter(|op| op.end != NEVER && select(op)) {
        let mut excuse = if op.is_ok() { None } else { excuse_for_failure(history, op) };
        if op.is_ok() || excuse.is_some() {
            lapses.remove(&op.node);
        } else if op.end - *lapses.entry(op.node).or_insert(op.start) <= LAPSE_MS_MAX * MS {
            excuse = was_starved(history, op).then_some(Excuse::OverloadedMachine);
        }
        judged.push((op, excuse));
    }
    judged
}

fn excuse_for_failure(history: &History, op: &Op) -> Option<Excuse> {
    rule::may_refuse(history, op.node, op.start, op.end)
        .or_else(|| was_stranded(history, op).then_some(Excuse::StrandedReplica))
        .or_else(|| was_sent_late(history, op).then_some(Excuse::StalledHarness))
}

/// Whether a replica joined again between its last answer and its next one.
fn was_stranded(history: &History, check: &Op) -> bool {
    // A replica cannot learn that it is stranded while it is cut off from the remaining writers.
    let isolates = |cut: &Window| {
        cut.fault.isolates_targets()
            && cut.nodes.contains(&check.node)
            && cut.covers(check.start, check.end)
    };
    if !history.rejoined(check.node, 0, NEVER) || history.windows.iter().any(isolates) {
        return false;
    }
    let answers = || history.ok_on(Check, STANDING).filter(|op| op.node == check.node);
    let last = answers().take_while(|op| op.end < check.start).last().map_or(0, |op| op.start);
    let next = answers().find(|op| op.start > check.end);
    next.is_some_and(|next| history.rejoined(check.node, last, next.end))
}

/// A node closes a connection that carries no request for 10 seconds. A starved harness can take
/// that long, part of it in its connection pool. Its recorded stalls then cover most of the call.
fn was_sent_late(history: &History, op: &Op) -> bool {
    let error = op.error.as_deref().unwrap_or_default();
    let was_closed = ["connection", "Connection reset", "Broken pipe"]
        .iter()
        .any(|start| error.starts_with(start));
    let duration_ns = op.end - op.start;
    was_closed && duration_ns > 5000 * MS && history.stalled_ns(op.start, op.end) > duration_ns / 2
}

/// A node that gets no CPU or disk cannot stay level with a writer, and is right to say 503.
fn was_starved(history: &History, op: &Op) -> bool {
    let Some(limit_ms) = history.plan.limit_ms(op.node) else { return false };
    let since = op.start.saturating_sub(2 * limit_ms * MS);
    let starved_ns = history.overloaded_ns(since, op.end).max(history.stalled_ns(since, op.end));
    op.error.as_ref().is_some_and(|error| error.starts_with("503"))
        && starved_ns >= limit_ms * MS / 2
}
