//! Checkers of progress, by the cluster and by the test itself.

use super::{Verdict, rule};
use crate::history::{Fault, Function, History, Host, MS, NEVER, Op, Window, name};

/// The number of operations that clients must begin while a fault is in force.
pub(crate) const OPS_PER_FAULT_MIN: usize = 30;
/// The number of those that must succeed, unless the fault stops every writer.
pub(crate) const SUCCESSES_PER_FAULT_MIN: usize = 10;
const SUCCESSES_MIN: usize = 100;
/// The time to open streams again over a narrow link, and to report the backlog's arrival.
const CATCH_UP_SLACK_MS: u64 = 15_000;
/// The backlog shares the link with the other writers' streams, with heartbeats and with Raft.
const LINK_SHARES: u64 = 4;

/// The time limit for a backlog that would take `transfer_ms` if it had the link to itself.
pub(crate) fn catch_up_ms_max(transfer_ms: u64) -> u64 {
    transfer_ms.saturating_mul(LINK_SHARES).saturating_add(CATCH_UP_SLACK_MS)
}

pub(super) fn progress<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let mut slowest = None;
    for wait in history.ok(Function::CatchUp) {
        let (took_ms, transfer_ms) = ((wait.end - wait.start) / MS, wait.value.duration_ms);
        let limit_ms = catch_up_ms_max(transfer_ms);
        let message =
            format!("after {limit_ms} ms, a node lacked a backlog of {transfer_ms} ms on its link");
        verdict.require(wait.is_true() && took_ms <= limit_ms, &[wait], &message);
        slowest = slowest.max(wait.is_true().then_some((took_ms, transfer_ms)));
    }
    verdict.evidence.extend(slowest.map(|(took_ms, transfer_ms)| {
        format!("the slowest node took {took_ms} ms for a backlog of {transfer_ms} ms")
    }));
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
    let stops_all = window.fault == Fault::FreezeAll || !(1..=history.plan.writers).any(serves);
    let successes = ops.iter().filter(|op| op.is_ok() && op.end < window.heal).count();
    ops.len() >= OPS_PER_FAULT_MIN && (stops_all || successes >= SUCCESSES_PER_FAULT_MIN)
}
