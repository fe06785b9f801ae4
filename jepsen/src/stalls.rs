//! Records the periods in which the harness ran late or the machine was overloaded. The
//! measurements ask no node, so a node that merely refuses cannot produce its own excuse.

use std::{cell::RefCell, convert::Infallible, time::Duration};

use tokio::time::{Instant, sleep, sleep_until};

use crate::history::{Function, Recorder, Value};

const PROBE_EVERY: Duration = Duration::from_millis(50);
/// A request passes through the scheduler only a few times, so shorter delays cannot add up to a
/// node's 10-second limit.
const STALL_MIN: Duration = Duration::from_millis(100);
const PRESSURE_EVERY: Duration = Duration::from_millis(500);
/// Each resource, with the share of time in which tasks wait for it on an overloaded machine.
const PRESSURES: [(&str, f64); 3] = [("cpu", 0.8), ("io", 0.5), ("memory", 0.5)];

/// Must run in the task of the clients, to be delayed whenever they are.
pub(crate) async fn record(recorder: &RefCell<Recorder>) -> Infallible {
    loop {
        let due = Instant::now() + PROBE_EVERY;
        sleep_until(due).await;
        let lateness = lateness(due).await;
        if lateness >= STALL_MIN {
            let value = Value { duration_ms: lateness.as_millis() as u64, ..Value::default() };
            recorder.borrow_mut().nemesis(Function::Stall, value);
        }
    }
}

/// Records nothing on a kernel without pressure stall information.
pub(crate) async fn record_overloads(recorder: &RefCell<Recorder>) -> Infallible {
    loop {
        let (start, before) = (Instant::now(), PRESSURES.map(|(resource, _)| waited(resource)));
        sleep(PRESSURE_EVERY).await;
        let elapsed = start.elapsed();
        let is_overloaded = PRESSURES.iter().zip(before).any(|((resource, share), before)| {
            let totals = before.zip(waited(resource));
            totals.is_some_and(|(before, after)| after >= before + elapsed.mul_f64(*share))
        });
        if is_overloaded {
            let value = Value { duration_ms: elapsed.as_millis() as u64, ..Value::default() };
            recorder.borrow_mut().nemesis(Function::Overload, value);
        }
    }
}

/// The time from `due` until a new task has run. That task queues behind the connections' tasks,
/// and so measures their backlog.
pub(crate) async fn lateness(due: Instant) -> Duration {
    let _ = tokio::spawn(async {}).await;
    due.elapsed()
}

/// The total time in which some task of the machine has waited for a resource.
fn waited(resource: &str) -> Option<Duration> {
    let text = std::fs::read_to_string(format!("/proc/pressure/{resource}")).ok()?;
    text.lines().next()?.split_once("total=")?.1.parse().ok().map(Duration::from_micros)
}
