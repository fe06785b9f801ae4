//! Records the periods in which the harness ran late. The measurement involves no node, so a slow
//! node cannot produce its own excuse.

use std::{cell::RefCell, convert::Infallible, time::Duration};

use tokio::time::{Instant, sleep_until};

use crate::history::{Function, Recorder, Value};

const PROBE_EVERY: Duration = Duration::from_millis(50);
/// A request passes through the scheduler only a few times, so shorter delays cannot add up to a
/// node's 10-second limit.
const STALL_MIN: Duration = Duration::from_millis(100);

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

/// The time from `due` until a new task has run. That task queues behind the connections' tasks,
/// and so measures their backlog.
pub(crate) async fn lateness(due: Instant) -> Duration {
    let _ = tokio::spawn(async {}).await;
    due.elapsed()
}
