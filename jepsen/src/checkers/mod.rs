//! The checkers: pure functions from a history to a verdict, one for each promise.
//!
//! One operation precedes another only if it completed before the other was invoked. An `info`
//! operation may or may not have happened. A checker that found no case to examine says `unknown`.

mod access;
mod age;
mod archive;
mod availability;
mod control;
mod decisions;
mod excuse;
mod feed;
mod grants;
mod linearizability;
mod liveness;
mod models;
mod readiness;
mod removals;
pub(crate) mod rule;
mod state;
#[cfg(test)]
mod tests;
mod visibility;
mod work;

use std::{collections::BTreeMap, fmt, process::ExitCode};

pub(crate) use self::{
    availability::{LAPSE_MS_MAX, judge_checks},
    excuse::Excuse,
    liveness::{OPS_PER_FAULT_MIN, SUCCESSES_PER_FAULT_MIN, catch_up_ms_max},
    readiness::LEAVES_WITHIN_MS,
};
use crate::history::{Fault, History, Op};

/// The number of anomalies per checker that a report shows.
const EXAMPLES_MAX: usize = 20;

pub(crate) struct Checker {
    pub(crate) name: &'static str,
    pub(crate) promise: &'static str,
    check: Check,
}

type Check = for<'h> fn(&'h History, &mut Verdict<'h>);

const CHECKERS: &[Checker] = &[
    checker("durability", "No acknowledged write is lost", state::durability),
    checker("archive", "A restore has every archived write and revocation", archive::archive),
    checker("convergence", "All nodes end with the same data", state::convergence),
    checker("waits", "After a wait, its scope has the write", visibility::waits),
    checker("tokens", "A read sees the writes that its token covers", visibility::tokens),
    checker("causal", "No node shows an effect without its cause", visibility::causal),
    checker("models", "Each prefix keeps its consistency model", models::models),
    checker("revocation", "No node allows after an awaited revocation", access::revocation),
    checker("races", "No race with a revocation widens access", access::races),
    checker("removals", "No revocation is lost to `NoSuchEntity`", removals::removals),
    checker("decisions", "A revocation survives every decision", decisions::decisions),
    checker("work", "A harmless race costs no access", work::work),
    checker("offboarding", "A disabled user keeps no access", access::offboarding),
    checker("grants", "No node allows after a grant's end", grants::grants),
    checker("feed", "A consumer sees every change, and causes first", feed::feed),
    checker("freshness", "A cut-off node stops answering in time", access::freshness),
    checker("age", "A node that allows revoked access reports its age", age::age),
    checker("names", "A confirmed name has one owner", control::names),
    checker("linearizable", "Changes through Raft are linearizable", control::linearizable),
    checker("availability", "A node that may serve does serve", availability::availability),
    checker("readiness", "A ready node answers, and a stalled one refuses", readiness::readiness),
    checker("progress", "A node behind a narrow link catches up", liveness::progress),
    checker("recovery", "The cluster recovers from every fault", liveness::recovery),
    checker("coverage", "The faults took effect under load", liveness::coverage),
];

const fn checker(name: &'static str, promise: &'static str, check: Check) -> Checker {
    Checker { name, promise, check }
}

pub(crate) type Verdicts<'h> = [(&'static Checker, Verdict<'h>)];

pub(crate) fn check(history: &History) -> Vec<(&'static Checker, Verdict<'_>)> {
    let applicable = CHECKERS.iter().filter(|checker| match checker.name {
        "convergence" | "recovery" | "coverage" => true,
        "archive" => history.plan.has_archive(),
        _ if history.plan.has_archive() => false,
        "readiness" => !history.readiness.is_empty(),
        "progress" => history.plan.faults.iter().any(|fault| fault.narrows_link()),
        "grants" => history.plan.has_grants,
        "feed" => history.plan.has_feed,
        "decisions" => history.plan.has_decisions,
        "removals" => history.plan.has_removals,
        "models" => history.plan.has_models,
        "work" => history.plan.has_work,
        _ => true,
    });
    let run = |checker: &'static Checker| {
        let mut verdict = Verdict::default();
        (checker.check)(history, &mut verdict);
        (checker, verdict)
    };
    // Other faults give `freshness` a case only with some targets and trade-offs.
    let plans_expiry = [Fault::IsolateReplica, Fault::KillWriters]
        .iter()
        .any(|fault| history.plan.faults.contains(fault));
    let mut verdicts: Vec<_> = applicable.map(run).collect();
    verdicts.retain(|(checker, verdict)| match checker.name {
        "freshness" => plans_expiry || verdict.examined > 0,
        "age" => age::has_cases(history) || verdict.examined > 0,
        _ => true,
    });
    verdicts
}

pub(crate) fn overall(verdicts: &Verdicts<'_>) -> Validity {
    verdicts.iter().map(|(_, verdict)| verdict.validity()).max().unwrap_or(Validity::Unknown)
}

#[derive(Default)]
pub(crate) struct Verdict<'h> {
    /// The number of cases in which the promise applied.
    pub(crate) examined: usize,
    /// The number of apparent violations that each excuse explains.
    pub(crate) excuses: BTreeMap<Excuse, usize>,
    pub(crate) anomalies: usize,
    pub(crate) examples: Vec<Anomaly<'h>>,
    /// The reason why the history cannot show that the promise held.
    gap: Option<String>,
    /// Figures that show that the examined cases were hard ones.
    evidence: Vec<String>,
}

pub(crate) struct Anomaly<'h> {
    pub(crate) message: String,
    /// The operations that prove it. The last one observed it.
    pub(crate) ops: Vec<&'h Op>,
}

impl<'h> Verdict<'h> {
    pub(crate) fn validity(&self) -> Validity {
        if self.anomalies > 0 {
            Validity::Invalid
        } else if self.examined == 0 || self.gap.is_some() {
            Validity::Unknown
        } else {
            Validity::Valid
        }
    }

    pub(crate) fn summary(&self) -> String {
        let Self { examined, excuses, anomalies, examples, gap, evidence } = self;
        let mut summary = match (examples.first(), gap) {
            (Some(first), _) => format!("{anomalies} of {examined} failed: {}", first.message),
            (None, Some(gap)) => gap.clone(),
            (None, None) => format!("{examined} examined"),
        };
        summary
            .extend(excuses.iter().map(|(excuse, count)| format!(", {count} excused by {excuse}")));
        summary.extend(evidence.iter().map(|figure| format!("; {figure}")));
        summary
    }

    /// Counts one case, which is an anomaly unless it `holds`.
    fn require(&mut self, holds: bool, ops: &[&'h Op], message: &str) {
        self.examined += 1;
        self.anomalies += usize::from(!holds);
        if !holds && self.examples.len() < EXAMPLES_MAX {
            self.examples.push(Anomaly { message: message.to_owned(), ops: ops.to_vec() });
        }
    }

    /// Like `require`, but counts an excused violation separately.
    fn require_or_excuse(
        &mut self,
        holds: bool,
        excuse: impl FnOnce() -> Option<Excuse>,
        ops: &[&'h Op],
        message: &str,
    ) {
        if !holds && let Some(excuse) = excuse() {
            *self.excuses.entry(excuse).or_default() += 1;
        } else {
            self.require(holds, ops, message);
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Validity {
    Valid,
    Unknown,
    Invalid,
}

impl Validity {
    pub(crate) fn exit_code(self) -> ExitCode {
        ExitCode::from(match self {
            Self::Valid => 0,
            Self::Invalid => 1,
            Self::Unknown => 3,
        })
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Valid => "valid",
            Self::Unknown => "unknown",
            Self::Invalid => "invalid",
        })
    }
}
