//! Checkers of progress, by the cluster and by the test itself.

use super::{Excuse, Verdict};
use crate::history::{Function, History, NEVER, Op, Window, name};

/// The number of operations that clients must begin while a fault is in force.
pub(crate) const OPS_PER_FAULT_MIN: usize = 30;
/// The number of those that must succeed, unless the fault stops every node.
pub(crate) const SUCCESSES_PER_FAULT_MIN: usize = 10;
const SUCCESSES_MIN: usize = 100;

/// A plain write succeeds unless a fault targets the writer's process, disk or membership.
pub(super) fn availability<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let writes = history.ops.iter().filter(|op| op.f == Function::Add && op.is_local());
    for write in writes.filter(|write| write.end != NEVER) {
        verdict.require_or_excuse(
            write.is_ok(),
            || excuse_for_failure(history, write),
            &[write],
            "a running writer did not accept a write",
        );
    }
    if verdict.excuses.get(&Excuse::StalledHarness).is_some_and(|late| *late > verdict.examined) {
        verdict.gap = Some("the harness sent most writes too late".to_owned());
    }
}

fn excuse_for_failure(history: &History, write: &Op) -> Option<Excuse> {
    let mut faults =
        history.windows.iter().filter(|window| window.overlaps(write.start, write.end));
    if faults.any(|window| window.fault.stops_target() && window.nodes.contains(&write.node)) {
        return Some(Excuse::StoppedWriter);
    }
    was_sent_late(history, write).then_some(Excuse::StalledHarness)
}

/// A node closes a connection that carries no request for 10 seconds. A starved harness can take
/// that long, part of it in its connection pool. Its recorded stalls then cover most of the call.
fn was_sent_late(history: &History, write: &Op) -> bool {
    let error = write.error.as_deref().unwrap_or_default();
    let was_closed = ["connection", "Connection reset", "Broken pipe"]
        .iter()
        .any(|start| error.starts_with(start));
    let duration_ns = write.end - write.start;
    was_closed
        && duration_ns > 5_000_000_000
        && history.stalled_ns(write.start, write.end) > duration_ns / 2
}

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
    let successes = history.ops.iter().filter(|op| op.is_ok() && op.f.is_load()).count();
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
    let ops: Vec<&Op> = during.filter(|op| op.f.is_load()).collect();
    let stops_all = window.fault.stops_target() && window.nodes.len() == history.plan.hosts().len();
    let successes = ops.iter().filter(|op| op.is_ok() && op.end < window.heal).count();
    ops.len() >= OPS_PER_FAULT_MIN && (stops_all || successes >= SUCCESSES_PER_FAULT_MIN)
}
