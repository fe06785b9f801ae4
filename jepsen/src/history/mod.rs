//! The record of a run: events on disk, paired into operations and fault windows in memory.

mod access;
mod event;
mod fault;
mod readiness;
mod recorder;

use std::{
    collections::{BTreeMap, HashMap},
    fs::File,
    io::{BufRead as _, BufReader},
    ops::Range,
    path::Path,
};

use anyhow::{Context as _, Result, ensure};

pub(crate) use self::{
    access::{ALL_SESSIONS, ARCHIVED, Access},
    event::{Event, Function, Host, Process, Resources, STANDING, Status, Value, name},
    fault::{Fault, Layer},
    readiness::{Period, READY, SILENT},
    recorder::Recorder,
};
use crate::run::Plan;

/// The time of an event that the history lacks.
pub(crate) const NEVER: u64 = u64::MAX;
/// A millisecond on the history's clock.
pub(crate) const MS: u64 = 1_000_000;

/// An invocation and its completion.
#[derive(Debug)]
pub(crate) struct Op {
    /// The index of the invocation.
    pub(crate) index: u64,
    pub(crate) node: Host,
    pub(crate) f: Function,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) status: Status,
    pub(crate) value: Value,
    pub(crate) error: Option<String>,
}

impl Op {
    pub(crate) fn is_ok(&self) -> bool {
        self.status == Status::Ok
    }

    /// Whether the user was found, the access allowed or the alias deleted.
    pub(crate) fn is_true(&self) -> bool {
        self.value.result == Some(true)
    }

    /// Whether the operation needs no node other than its own.
    pub(crate) fn is_local(&self) -> bool {
        matches!(self.f, Function::Add | Function::Read | Function::Check)
            && self.value.prefix.is_empty()
            && self.value.after.is_empty()
    }

    pub(crate) fn is_standing(&self) -> bool {
        self.f == Function::Check && self.value.key == STANDING
    }

    pub(crate) fn is_load(&self) -> bool {
        self.f.is_load(&self.value.key)
    }

    pub(crate) fn is_wait(&self) -> bool {
        !matches!(self.value.prefix.as_str(), "" | "latest")
    }

    pub(crate) fn waits_for_every_node(&self) -> bool {
        matches!(self.value.prefix.as_str(), "all" | "serving" | "propagated")
    }
}

/// One fault. It is possibly in force from `inject` to `healed`, and certainly from `injected` to
/// `heal`.
#[derive(Debug)]
pub(crate) struct Window {
    pub(crate) fault: Fault,
    pub(crate) nodes: Vec<Host>,
    pub(crate) detail: String,
    pub(crate) took_effect: bool,
    pub(crate) inject: u64,
    pub(crate) injected: u64,
    pub(crate) heal: u64,
    pub(crate) healed: u64,
    cut: Vec<(Host, Host)>,
}

impl Window {
    pub(crate) fn overlaps(&self, start: u64, end: u64) -> bool {
        self.inject <= end && start <= self.healed
    }

    /// Whether the fault was certainly in force for the whole span.
    pub(crate) fn covers(&self, start: u64, end: u64) -> bool {
        self.injected <= start && end < self.heal
    }

    /// Whether the fault prevents a round trip between two hosts.
    pub(crate) fn cuts(&self, one: Host, other: Host) -> bool {
        self.fault.isolates_targets() && self.nodes.contains(&one) != self.nodes.contains(&other)
            || self.cut.iter().any(|link| [(one, other), (other, one)].contains(link))
    }
}

#[derive(Default)]
pub(crate) struct History {
    pub(crate) plan: Plan,
    /// In order of invocation.
    pub(crate) ops: Vec<Op>,
    pub(crate) windows: Vec<Window>,
    /// The reason why the cluster did not recover.
    pub(crate) stuck: Option<String>,
    pub(crate) finished: bool,
    /// The time of the last event.
    pub(crate) end: u64,
    /// Each measurement, with its host and time.
    pub(crate) resources: Vec<(Host, u64, Resources)>,
    /// In order of their starts.
    pub(crate) readiness: Vec<Period>,
    /// Each restart of a stranded replica, with its time.
    rejoins: Vec<(Host, u64)>,
    stalls: Vec<Range<u64>>,
    overloads: Vec<Range<u64>>,
    by_key: HashMap<String, Vec<usize>>,
    pending: BTreeMap<Process, usize>,
}

impl History {
    pub(crate) fn new(plan: Plan) -> Self {
        Self { plan, ..Self::default() }
    }

    pub(crate) fn load(directory: &Path) -> Result<Self> {
        let open = |name| {
            let path = directory.join(name);
            File::open(&path).map(BufReader::new).with_context(|| format!("cannot read {path:?}"))
        };
        let mut history =
            Self::new(serde_json::from_reader(open("plan.json")?).context("plan.json")?);
        for (index, line) in (0..).zip(open("history.jsonl")?.lines()) {
            let read = || {
                let event: Event = serde_json::from_str(&line?)?;
                ensure!(event.index == index, "expected index {index}, found {}", event.index);
                history.push(event)
            };
            read().with_context(|| format!("line {} of history.jsonl", index + 1))?;
        }
        Ok(history)
    }

    pub(crate) fn push(&mut self, event: Event) -> Result<()> {
        let Event { index, status, process, f, value, time, node, error } = event;
        ensure!(time >= self.end, "the time goes backwards");
        self.end = time;
        if process == Process::Nemesis {
            return self.push_nemesis(f, value, time);
        }
        if status == Status::Invoke {
            let earlier = self.pending.insert(process, self.ops.len());
            ensure!(earlier.is_none(), "the process already has an operation in progress");
            self.by_key.entry(value.key.clone()).or_default().push(self.ops.len());
            let status = Status::Info;
            self.ops.push(Op { index, node, f, start: time, end: NEVER, status, value, error });
        } else {
            let op = &mut self.ops[self.pending.remove(&process).context("no invocation")?];
            ensure!(op.f == f && op.value.key == value.key, "the invocation does not match");
            (op.end, op.status, op.value, op.error) = (time, status, value, error);
        }
        Ok(())
    }

    /// The successful operations of one function.
    pub(crate) fn ok(&self, f: Function) -> impl Iterator<Item = &Op> {
        self.ops.iter().filter(move |op| op.f == f && op.is_ok())
    }

    /// The operations of one function on one key, with any outcome.
    pub(crate) fn on<'a>(
        &'a self,
        f: Function,
        key: &str,
    ) -> impl Iterator<Item = &'a Op> + use<'a> {
        let positions = self.by_key.get(key).into_iter().flatten();
        positions.map(|position| &self.ops[*position]).filter(move |op| op.f == f)
    }

    pub(crate) fn ok_on<'a>(
        &'a self,
        f: Function,
        key: &str,
    ) -> impl Iterator<Item = &'a Op> + use<'a> {
        self.on(f, key).filter(|op| op.is_ok())
    }

    /// The operations invoked in a span of time.
    pub(crate) fn between(&self, start: u64, end: u64) -> &[Op] {
        let later = &self.ops[self.ops.partition_point(|op| op.start < start)..];
        &later[..later.partition_point(|op| op.start < end)]
    }

    /// The faults that destroyed a node's data in a span of time.
    pub(crate) fn data_losses(&self, start: u64, end: u64) -> impl Iterator<Item = &Window> {
        self.windows
            .iter()
            .filter(move |window| window.fault.destroys_data() && window.overlaps(start, end))
    }

    /// Whether a stranded replica was restarted in a span of time.
    pub(crate) fn rejoined(&self, replica: Host, start: u64, end: u64) -> bool {
        self.rejoins.iter().any(|(host, time)| *host == replica && (start..=end).contains(time))
    }

    /// The part of a span of time in which the harness ran late.
    pub(crate) fn stalled_ns(&self, start: u64, end: u64) -> u64 {
        overlap_ns(&self.stalls, start, end)
    }

    /// The part of a span of time in which the machine was overloaded.
    pub(crate) fn overloaded_ns(&self, start: u64, end: u64) -> u64 {
        overlap_ns(&self.overloads, start, end)
    }

    fn push_nemesis(&mut self, f: Function, value: Value, time: u64) -> Result<()> {
        let Value { fault, nodes, text, result, duration_ms, cut, resources, .. } = value;
        let past = time.saturating_sub(duration_ms.saturating_mul(MS))..time;
        let latest = self.windows.iter_mut().rev().find(|window| Some(window.fault) == fault);
        match (f, fault, latest) {
            (Function::Finish, ..) => self.finished = true,
            (Function::Stuck, ..) => self.stuck = Some(text),
            (Function::Rejoin, ..) => self.rejoins.extend(nodes.iter().map(|host| (*host, time))),
            (Function::Measure, ..) => {
                self.resources
                    .extend(nodes.iter().zip(resources).map(|(host, it)| (*host, time, it)));
            }
            (Function::Readiness, ..) => {
                for host in nodes {
                    if let Some(last) = self.readiness.iter_mut().rfind(|it| it.host == host) {
                        last.end = past.start.max(last.start);
                    }
                    let answer = text.clone();
                    self.readiness.push(Period { host, answer, start: time, end: NEVER });
                }
            }
            (Function::Stall, ..) => self.stalls.push(past),
            (Function::Overload, ..) => self.overloads.push(past),
            (Function::Inject, Some(fault), _) => self.windows.push(Window {
                fault,
                nodes,
                detail: text,
                took_effect: false,
                inject: time,
                injected: NEVER,
                heal: NEVER,
                healed: NEVER,
                cut,
            }),
            (Function::Injected, _, Some(window)) => {
                (window.injected, window.detail) = (time, text)
            }
            (Function::Heal, _, Some(window)) => {
                (window.heal, window.took_effect) = (time, result == Some(true));
                window.detail = text;
            }
            (Function::Healed, _, Some(window)) => window.healed = time,
            _ => anyhow::bail!("the nemesis event belongs to no fault"),
        }
        Ok(())
    }
}

fn overlap_ns(periods: &[Range<u64>], start: u64, end: u64) -> u64 {
    let overlap = |period: &Range<u64>| period.end.min(end).saturating_sub(period.start.max(start));
    periods.iter().map(overlap).fold(0, u64::saturating_add)
}
