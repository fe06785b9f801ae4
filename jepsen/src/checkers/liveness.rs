//! Checkers of progress, by the cluster and by the test itself.

use super::{Verdict, rule};
use crate::history::{History, Host, NEVER, Op, Window, name};

/// The number of operations that clients must begin while a fault is in force.
pub(crate) const OPS_PER_FAULT_MIN: usize = 30;
/// The number of those that must succeed, unless the fault stops every writer.
pub(crate) const SUCCESSES_PER_FAULT_MIN: usize = 10;
const SUCCESSES_MIN: usize = 100;

/// Counts each healed fault and the final phase as a case.
pub(super) fn recovery<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    verdict.examined = history.windows.iter().filter(|window| window.healed != NEVER).count();
    match &history.stuck {
        Some(reason) => verdict.require(false, &[], reason),
        None if history.finished => verdict.examined += 1,
        None => verdict.gap = Some("the run was interrupted".to_owned()),
    }
}

pub(super) fn coverage<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    verdict.examined = history.plan.faults.len() + 1;
    let successes = history.ops.iter().filter(|op| op.is_ok() && op.is_load()).count();
    if successes < SUCCESSES_MIN {
        verdict.gap = Some(format!("only {successes} operations succeeded"));
    }
    for fault in &history.plan.faults {
        let mut effective =
            history.windows.iter().filter(|window| window.fault == *fault && window.took_effect);
        if !effective.any(|window| had_load(history, window)) {
            verdict.gap = Some(format!("{} never took effect under load", name(fault)));
        }
    }
}

fn had_load(history: &History, window: &Window) -> bool {
    let during = history.between(window.injected, window.heal).iter();
    let ops: Vec<&Op> = during.filter(|op| op.is_load()).collect();
    let serves = |writer: Host| rule::can_keep_serving(history, writer, window.injected);
    let stops_all = !(1..=history.plan.writers).any(serves);
    let successes = ops.iter().filter(|op| op.is_ok() && op.end < window.heal).count();
    ops.len() >= OPS_PER_FAULT_MIN && (stops_all || successes >= SUCCESSES_PER_FAULT_MIN)
}
