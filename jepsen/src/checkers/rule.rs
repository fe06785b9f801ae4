//! The freshness rule, as the manual states it, applied to the faults of a history.
//!
//! A fault begins and ends at uncertain moments. A node therefore *must serve* only if it certainly
//! reached enough writers, and *must refuse* only if it certainly did not. Between the two, either
//! answer is right.

use std::collections::BTreeSet;

use super::Excuse;
use crate::{
    history::{Fault, History, Host, MS, Window},
    run::{Freshness, Plan, TradeOff},
};

/// Allows for a message that reached a node's socket before the cut and was read after it.
pub(crate) const FRESHNESS_GRACE_MS: u64 = 500;
/// The time for a stream to return after a recovery. A node redials at least every 3 seconds.
pub(crate) const RECONNECT_MS: u64 = 5000;
/// libfaketime applies a jump up to 2 seconds late, and the node then needs one more probe.
const JUMP_MS: u64 = 3000;

/// Returns the reason why a node may refuse a call in this span, or `None` if it must serve.
pub(crate) fn may_refuse(history: &History, host: Host, start: u64, end: u64) -> Option<Excuse> {
    let plan = &history.plan;
    let own = || history.windows.iter().filter(|window| window.nodes.contains(&host));
    let stops = |window: &Window| {
        let is_back = window.fault == Fault::RestartReplica && window.injected < start;
        window.fault.stops_target()
            && window.overlaps(start, end)
            && !(is_back && plan.is_static(host))
    };
    if own().any(stops) {
        let is_writer = plan.is_writer(host);
        return Some(if is_writer { Excuse::StoppedWriter } else { Excuse::StoppedReplica });
    }
    // A node renews several times in each lease, so it serves at least a third of one after a cut.
    let renewal = end.saturating_sub(plan.limit_ms(host)? * MS / 3);
    if !certainly_renews(history, host, start.min(renewal), renewal) {
        return Some(Excuse::TooFewWriters);
    }
    let jumps = own().filter(|window| window.fault == Fault::ClockJump);
    jumps
        .flat_map(|jump| [jump.inject, jump.heal])
        .any(|time| time <= end && start <= time.saturating_add(JUMP_MS * MS))
        .then_some(Excuse::ClockJump)
}

/// Whether a node's limit had certainly passed for the whole span.
pub(super) fn must_refuse(history: &History, host: Host, start: u64, end: u64) -> bool {
    history
        .plan
        .limit_ms(host)
        .is_some_and(|limit_ms| !may_renew(history, host, earlier(start, limit_ms), end))
}

/// Whether the faults in force let a writer serve for as long as they last.
pub(crate) fn can_keep_serving(history: &History, writer: Host, time: u64) -> bool {
    !is_down(history, writer, time, time)
        && (history.plan.limit_ms(writer).is_none() || may_renew(history, writer, time, time))
}

/// Whether half of the writers may have confirmed a node's state within `age_ms` before a call. A
/// writer passes on the writes and the ages of the writers that it reaches.
pub(super) fn may_prove(history: &History, host: Host, age_ms: u64, start: u64, end: u64) -> bool {
    let (writers, since) = (history.plan.writers, earlier(start, age_ms));
    let (mut reached, mut unvisited) = (BTreeSet::new(), vec![host]);
    while let Some(via) = unvisited.pop() {
        let linked = (1..=writers).filter(|writer| may_reach(history, via, *writer, since, end));
        unvisited.extend(linked.filter(|writer| reached.insert(*writer)));
    }
    reached.len() * 2 >= usize::from(writers)
}

/// Whether a node's process certainly did not run during the span.
pub(crate) fn is_down(history: &History, host: Host, start: u64, end: u64) -> bool {
    history.windows.iter().any(|window| {
        window.covers(start, end) && window.fault.halts_target() && window.nodes.contains(&host)
    })
}

fn certainly_renews(history: &History, host: Host, start: u64, end: u64) -> bool {
    let (plan, since) = (&history.plan, start.saturating_sub(RECONNECT_MS * MS));
    let reaches = |writer: Host| {
        !history.windows.iter().filter(|window| window.overlaps(since, end)).any(|window| {
            let has_end = window.nodes.contains(&writer) || window.nodes.contains(&host);
            window.cuts(host, writer)
                || matches!(window.fault, Fault::PacketLoss | Fault::FreezeAll)
                || (window.fault.stops_target() || window.fault.clogs_link()) && has_end
        })
    };
    let counts = |writer: Host| {
        plan.is_writer(host)
            || plan.limit_ms(writer).is_none()
            || certainly_renews(history, writer, start, end)
    };
    has_enough_writers(plan, |writer| writer == host || reaches(writer) && counts(writer))
}

fn may_renew(history: &History, host: Host, start: u64, end: u64) -> bool {
    has_enough_writers(&history.plan, |writer| {
        may_reach(history, host, writer, start, end)
            && (history.plan.is_writer(host) || !must_refuse(history, writer, start, end))
    })
}

fn may_reach(history: &History, host: Host, writer: Host, start: u64, end: u64) -> bool {
    let cuts = |window: &Window| window.covers(start, end) && window.cuts(host, writer);
    !history.windows.iter().any(cuts) && !is_down(history, writer, start, end)
}

fn has_enough_writers(plan: &Plan, counts: impl Fn(Host) -> bool) -> bool {
    let needed = if plan.trade_off == Some(TradeOff::Deadline) {
        plan.writers / 2 + 1
    } else if let Freshness::MaxStalenessMs(_) = plan.freshness {
        plan.writers.div_ceil(2)
    } else {
        1
    };
    (1..=plan.writers).filter(|writer| counts(*writer)).count() >= needed.into()
}

/// The earliest moment of a contact that has this age at `time`.
fn earlier(time: u64, age_ms: u64) -> u64 {
    time.saturating_sub(age_ms.saturating_add(FRESHNESS_GRACE_MS).saturating_mul(MS))
}
