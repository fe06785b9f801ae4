//! The checker of `/readyz`: a ready node answers, a stalled node leaves rotation and refuses at
//! once, and a short stall takes no node out.

use super::{Excuse, Verdict};
use crate::history::{Fault, Function::*, History, Host, MS, Op, Period, SILENT, Window};

/// The time within which a stalled node must stop being ready.
pub(crate) const LEAVES_WITHIN_MS: u64 = 15_000;
/// The longest refusal that counts as immediate.
const REFUSES_WITHIN_MS: u64 = 3000;

pub(super) fn readiness<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    ready_nodes_answer(history, verdict);
    stalled_nodes_refuse(history, verdict);
    let mut delays_ms = Vec::new();
    for window in history.windows.iter().filter(|window| window.took_effect) {
        for host in &window.nodes {
            if window.fault == Fault::FreezeAll {
                stays_in_rotation(history, window, *host, verdict);
            } else if window.fault.freezes_disk() {
                delays_ms.extend(leaves_rotation(history, window, *host, verdict));
            }
        }
    }
    if let (Some(least), Some(most)) = (delays_ms.iter().min(), delays_ms.iter().max()) {
        let count = delays_ms.len();
        let figure = format!("{count} stalled nodes left rotation after {least} to {most} ms");
        verdict.evidence.push(figure);
    }
}

/// Judges the calls that need no other node. A replica may need a writer to verify a signature.
fn ready_nodes_answer<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    let is_judged = |op: &&Op| {
        op.is_local()
            && (op.is_standing() || history.plan.is_writer(op.node))
            && op.end <= history.end
    };
    let message = format!("a call hung for over {LEAVES_WITHIN_MS} ms while its node was ready");
    for period in history.readiness.iter().filter(|period| period.is_ready()) {
        let is_frozen = |op: &Op| {
            history.windows.iter().any(|window| {
                window.fault.freezes_disk()
                    && window.nodes.contains(&op.node)
                    && window.overlaps(op.start, op.end)
            })
        };
        let calls = history.between(period.start, period.end).iter();
        for op in calls.filter(|op| op.node == period.host).filter(is_judged) {
            let is_slow_machine = || !is_frozen(op) && was_overloaded(history, op.start, op.end);
            verdict.require_or_excuse(
                period.overlap_ns(op.start, op.end) <= LEAVES_WITHIN_MS * MS,
                || is_slow_machine().then_some(Excuse::OverloadedMachine),
                &[op],
                &message,
            );
        }
    }
}

fn stalled_nodes_refuse<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    for period in history.readiness.iter().filter(|period| period.is_stalled()) {
        let is_judged = |op: &&Op| {
            op.node == period.host && matches!(op.f, Add | Read | Check) && op.end <= history.end
        };
        for op in history.between(period.start, period.end).iter().filter(is_judged) {
            let is_late = period.overlap_ns(op.start, op.end) > REFUSES_WITHIN_MS * MS;
            let is_answered = op.is_ok() && op.end <= period.end;
            let was_held_up = || history.stalled_ns(op.start, op.end) > (op.end - op.start) / 2;
            verdict.require_or_excuse(
                !is_late && !is_answered,
                || (!is_answered && was_held_up()).then_some(Excuse::StalledHarness),
                &[op],
                "a node that reported a stall did not refuse a call at once",
            );
        }
    }
}

/// Returns the time from the freeze until the node was certainly out of rotation.
fn leaves_rotation(
    history: &History,
    freeze: &Window,
    host: Host,
    verdict: &mut Verdict<'_>,
) -> Option<u64> {
    let due = freeze.injected.saturating_add(LEAVES_WITHIN_MS * MS);
    let periods = || history.readiness.iter().filter(|period| period.host == host);
    let stayed = periods().any(|it| it.is_ready() && it.overlap_ns(due, freeze.heal) > 0);
    let at_s = freeze.injected / (1000 * MS);
    let message = format!("n{host} was ready {LEAVES_WITHIN_MS} ms after its freeze at {at_s} s");
    verdict.require(!stayed, &[], &message);
    // A node that loses its lease leaves earlier, for that reason.
    let is_during = |period: &&Period| (freeze.inject..freeze.heal).contains(&period.start);
    let left = periods().filter(is_during).find(|it| !it.is_ready() && it.answer != SILENT)?;
    Some(left.start.saturating_sub(freeze.injected) / MS)
}

/// A node with a limit may lose its lease in the freeze, and leave for that reason.
fn stays_in_rotation(history: &History, freeze: &Window, host: Host, verdict: &mut Verdict<'_>) {
    let has_limit = history.plan.limit_ms(host).is_some();
    let is_out = |period: &&Period| {
        period.host == host
            && (freeze.inject..=freeze.healed).contains(&period.start)
            && (period.is_stalled() || !period.is_ready() && !has_limit)
    };
    let out: Vec<&Period> = history.readiness.iter().filter(is_out).collect();
    let is_slow_machine = || {
        out.iter().all(|period| period.answer == SILENT)
            && was_overloaded(history, freeze.inject, freeze.healed)
    };
    verdict.require_or_excuse(
        out.is_empty(),
        || is_slow_machine().then_some(Excuse::OverloadedMachine),
        &[],
        &format!("the short freeze at {} s took n{host} out", freeze.inject / (1000 * MS)),
    );
}

fn was_overloaded(history: &History, start: u64, end: u64) -> bool {
    history.overloaded_ns(start, end).max(history.stalled_ns(start, end)) > (end - start) / 2
}
