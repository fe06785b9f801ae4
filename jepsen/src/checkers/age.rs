//! The checker of a node's age: a node that allows revoked access admits that it is that old.
//!
//! An age is a duration on one node's clock, so no jump of a wall clock excuses a smaller one.
//! Neither does a restart, a lease or a limit.

use super::{Excuse, Verdict, rule::FRESHNESS_GRACE_MS};
use crate::history::{Function::*, History, MS, Op};

pub(super) fn age<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let mut oldest_ms = 0;
    let is_final = |revoke: &&Op| history.on(Regrant, &revoke.value.key).next().is_none();
    for revoke in history.ok(Revoke).filter(is_final) {
        let is_late = |check: &&Op| check.is_true() && check.start > revoke.end;
        for check in history.ok_on(Check, &revoke.value.key).filter(is_late) {
            let Some(reported_ms) = check.value.staleness_ms else { continue };
            let age_ms = (check.start - revoke.end) / MS;
            oldest_ms = oldest_ms.max(age_ms);
            // A node's age does not count a writer that was removed or replaced.
            let mut losses = history.data_losses(revoke.start, check.end);
            let is_lost = losses.any(|loss| loss.nodes.contains(&revoke.node));
            verdict.require_or_excuse(
                reported_ms.saturating_add(FRESHNESS_GRACE_MS) >= age_ms,
                || is_lost.then_some(Excuse::DestroyedDisk),
                &[revoke, check],
                &format!(
                    "a node allowed {age_ms} ms after a revocation, and reported {reported_ms} ms"
                ),
            );
        }
    }
    verdict.evidence.push(format!("nodes allowed up to {oldest_ms} ms after a revocation"));
}

/// Whether the scenario certainly leaves a writer behind that keeps answering.
pub(super) fn has_cases(history: &History) -> bool {
    let plan = &history.plan;
    plan.faults.iter().any(|fault| fault.clogs_link()) && plan.limit_ms(1).is_none()
}
