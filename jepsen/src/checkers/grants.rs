//! The checker of grants that end by themselves. Its times are true times, from the harness.

use std::collections::BTreeMap;

use super::{Excuse, Verdict};
use crate::history::{Fault, Function, Function::*, History, MS, Op, name};

/// libfaketime reads a node's offset once in each whole second, so a change can come this late.
const CLOCK_CACHE: u64 = 2000 * MS;
/// Covers the rounding of a reported end to the history's clock.
const ROUNDING: u64 = 5 * MS;
const PROBES: [Function; 2] = [Check, UseSession];

pub(super) fn grants<'h>(history: &'h History, verdict: &mut Verdict<'h>) {
    // Denials by a node that had allowed the same probe, and the part of them that was cut off.
    let mut denials: BTreeMap<Function, (usize, usize)> = PROBES.map(|f| (f, (0, 0))).into();
    for grant in history.ok(GrantFor) {
        let user = &grant.value.key;
        for change in [grant].into_iter().chain(history.ok_on(Extend, user)) {
            ends_as_requested(history, change, verdict);
        }
        for probe in PROBES.iter().flat_map(|f| history.ok_on(*f, user)) {
            let (setter, end) = latest_end(history, grant, probe);
            if probe.start < end {
                continue;
            }
            let was_slow = || {
                let slow = |offset: i64| offset < 0 && probe.start < end + offset.unsigned_abs();
                clock_offsets(history, probe).any(slow).then_some(Excuse::SlowClock)
            };
            let message = format!("a node allowed after a grant's end (`{}`)", name(probe.f));
            verdict.require_or_excuse(!probe.is_true(), was_slow, &[setter, probe], &message);
            let allowed = |op: &Op| op.node == probe.node && op.is_true() && op.end < probe.start;
            if !probe.is_true() && history.ok_on(probe.f, user).any(allowed) {
                let (all, cut_off) = denials.entry(probe.f).or_default();
                *all += 1;
                *cut_off += usize::from(was_cut_off(history, probe, end));
            }
        }
    }
    let plans_cut = history.plan.faults.iter().any(|fault| fault.isolates_any_node());
    let has_cut =
        plans_cut || history.windows.iter().any(|window| window.fault.isolates_any_node());
    for (f, (all, cut_off)) in denials {
        let f = name(f);
        verdict
            .evidence
            .push(format!("`{f}` went from allow to deny {all} times, {cut_off} cut off"));
        if all == 0 {
            verdict.gap =
                Some(format!("no node allowed a `{f}` before an end and denied it after"));
        } else if has_cut && cut_off == 0 {
            verdict.gap = Some(format!("no cut-off node answered a `{f}` after an end"));
        }
    }
}

/// The other cases trust the reported end, so it must not be later than the caller asked for.
fn ends_as_requested<'h>(history: &'h History, change: &'h Op, verdict: &mut Verdict<'h>) {
    let latest = change.end + change.value.duration_ms * MS + ROUNDING;
    let excess = (change.value.ends_ms * MS).saturating_sub(latest);
    let was_fast = || {
        let fast = |offset: i64| offset > 0 && excess <= offset.unsigned_abs();
        clock_offsets(history, change).any(fast).then_some(Excuse::FastClock)
    };
    verdict.require_or_excuse(
        excess == 0,
        was_fast,
        &[change],
        "a grant ends later than requested",
    );
}

/// Returns the latest end that the probe's node can have known, and the call that set it.
fn latest_end<'h>(history: &'h History, grant: &'h Op, probe: &Op) -> (&'h Op, u64) {
    let mut latest = (grant, grant.value.ends_ms * MS);
    for extend in history.on(Extend, &grant.value.key).filter(|op| op.start < probe.end) {
        // A writer extends only a grant that has not ended, which bounds a call without a reply.
        let unknown = latest.1 + extend.value.duration_ms * MS;
        let end = if extend.is_ok() { extend.value.ends_ms * MS } else { unknown };
        if end > latest.1 {
            latest = (extend, end);
        }
    }
    latest
}

/// The errors, in nanoseconds, that the node's clock may have had during the operation.
fn clock_offsets<'h>(history: &'h History, op: &'h Op) -> impl Iterator<Item = i64> {
    let jumps = history.windows.iter().filter(|window| {
        window.fault == Fault::ClockJump
            && window.nodes.contains(&op.node)
            && window.inject <= op.end
            && op.start <= window.heal.saturating_add(CLOCK_CACHE)
    });
    let seconds = jumps.filter_map(|jump| jump.detail.trim_end_matches([' ', 's']).parse().ok());
    seconds.map(|seconds: i64| seconds.saturating_mul(1_000_000_000))
}

/// Whether the node heard from no other node between the grant's end and its answer.
fn was_cut_off(history: &History, probe: &Op, end: u64) -> bool {
    history.windows.iter().any(|cut| {
        cut.fault.isolates_targets()
            && cut.nodes == [probe.node]
            && cut.injected < end
            && probe.end < cut.heal
    })
}
