//! The counts and timings in `results.json` and at the top of the report.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::history::{Fault, Function, History, Layer, NEVER, Op, Status, Window};

#[derive(Serialize)]
pub(super) struct Statistics {
    pub(super) duration_s: f64,
    pub(super) operations: usize,
    pub(super) acknowledged_writes: usize,
    /// Successful waits.
    pub(super) waits: usize,
    /// Answered authorization checks.
    pub(super) checks: usize,
    /// Checks that got an error or no reply.
    pub(super) refused_checks: usize,
    /// The greatest age that a node reported with a check.
    staleness_ms_max: Option<u64>,
    /// The faults that took effect.
    pub(super) faults: BTreeMap<Fault, usize>,
    pub(super) outcomes: BTreeMap<Function, Outcomes>,
    /// Operations that began and succeeded while a fault was in force.
    pub(super) ok_per_s_during_faults: Option<u64>,
    /// The time from healing a step of network faults alone to convergence.
    convergence_after_network_faults_ms: Option<Spread>,
    /// The same for the other steps, including the time to restart or replace nodes.
    convergence_after_other_faults_ms: Option<Spread>,
}

#[derive(Default, Serialize)]
pub(super) struct Outcomes {
    pub(super) ok: usize,
    pub(super) fail: usize,
    pub(super) info: usize,
}

#[derive(Serialize)]
struct Spread {
    count: usize,
    median: u64,
    max: u64,
}

impl Statistics {
    pub(super) fn of(history: &History) -> Self {
        let count = |select: fn(&Op) -> bool| {
            history.ops.iter().filter(|op| op.is_ok() && select(op)).count()
        };
        let mut outcomes: BTreeMap<Function, Outcomes> = BTreeMap::new();
        for op in &history.ops {
            let outcomes = outcomes.entry(op.f).or_default();
            match op.status {
                Status::Ok => outcomes.ok += 1,
                Status::Fail => outcomes.fail += 1,
                Status::Info | Status::Invoke => outcomes.info += 1,
            }
        }
        let mut faults = BTreeMap::new();
        for window in history.windows.iter().filter(|window| window.took_effect) {
            *faults.entry(window.fault).or_default() += 1;
        }
        let (mut successes, mut faulty_ns, mut network, mut other) = (0, 0, Vec::new(), Vec::new());
        // The first fault of a step encloses the others.
        let steps = history.windows.chunk_by(|outer, inner| inner.inject < outer.heal);
        for step in steps.filter(|step| step[0].heal != NEVER) {
            let Window { injected, heal, .. } = step[0];
            let during = history.between(injected, heal).iter();
            successes += during.filter(|op| op.is_ok() && op.end < heal).count() as u64;
            faulty_ns += heal.saturating_sub(injected);
            let is_network = step.iter().all(|window| window.fault.layer() == Layer::Network);
            let times = if is_network { &mut network } else { &mut other };
            times.extend(convergence_ms(history, &step[0]));
        }
        Self {
            duration_s: (history.end / 1_000_000) as f64 / 1e3,
            operations: history.ops.len(),
            acknowledged_writes: count(|op| op.f.is_write()),
            waits: count(|op| op.is_wait() && op.value.result != Some(false)),
            checks: count(|op| matches!(op.f, Function::Check | Function::FinalCheck)),
            refused_checks: outcomes.get(&Function::Check).map_or(0, |it| it.fail + it.info),
            staleness_ms_max: history.ops.iter().filter_map(|op| op.value.staleness_ms).max(),
            faults,
            outcomes,
            ok_per_s_during_faults: (successes * 1_000_000_000).checked_div(faulty_ns),
            convergence_after_network_faults_ms: Spread::of(network),
            convergence_after_other_faults_ms: Spread::of(other),
        }
    }
}

impl Spread {
    fn of(mut values: Vec<u64>) -> Option<Self> {
        values.sort_unstable();
        Some(Self { count: values.len(), max: *values.last()?, median: values[values.len() / 2] })
    }
}

/// The time from the start of healing until every node had the writers' data.
pub(super) fn convergence_ms(history: &History, window: &Window) -> Option<u64> {
    let mut after = history.between(window.heal, window.healed).iter();
    let converged = after.find(|op| op.f == Function::Converge && op.is_ok())?;
    Some((converged.end - window.heal) / 1_000_000)
}
