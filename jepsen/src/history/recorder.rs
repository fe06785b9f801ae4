//! Writes `history.jsonl` and `history.edn` during a run.
//!
//! As in Jepsen, a process has one operation in progress at most, and retires after an `info`.

use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
    time::{Duration, Instant, UNIX_EPOCH},
};

use serde_json::Value as Json;

use super::{Event, Function, History, Host, Process, Status, Value};
use crate::run::Plan;

pub(crate) struct Recorder {
    pub(crate) start: Instant,
    json: BufWriter<File>,
    edn: BufWriter<File>,
    failure: Option<io::Error>,
    next_index: u64,
    next_process: u64,
    idle: Vec<Process>,
    /// The number of operations of the load that clients have begun.
    pub(crate) invoked: usize,
    /// The nemesis's events so far, without the clients' operations.
    pub(crate) faults: History,
}

impl Recorder {
    pub(crate) fn create(directory: &Path, plan: &Plan) -> io::Result<Self> {
        Ok(Self {
            start: Instant::now(),
            json: BufWriter::new(File::create(directory.join("history.jsonl"))?),
            edn: BufWriter::new(File::create(directory.join("history.edn"))?),
            failure: None,
            next_index: 0,
            next_process: 0,
            idle: Vec::new(),
            invoked: 0,
            faults: History::new(plan.clone()),
        })
    }

    /// Records an invocation. The caller adds the outcome and passes the event to `complete`.
    pub(crate) fn invoke(&mut self, node: Host, f: Function, value: Value) -> Event {
        let process = self.idle.pop().unwrap_or_else(|| {
            self.next_process += 1;
            Process::Client(self.next_process - 1)
        });
        self.invoked += usize::from(f.is_load(&value.key));
        let status = Status::Invoke;
        self.append(Event { index: 0, status, process, f, value, time: 0, node, error: None })
    }

    pub(crate) fn complete(&mut self, event: Event) -> Value {
        if event.status != Status::Info {
            self.idle.push(event.process);
        }
        self.append(event).value
    }

    pub(crate) fn nemesis(&mut self, f: Function, value: Value) {
        let (status, process) = (Status::Info, Process::Nemesis);
        let event = Event { index: 0, status, process, f, value, time: 0, node: 0, error: None };
        let event = self.append(event);
        self.faults.push(event).expect("the nemesis records a fault's injection first");
    }

    /// Reads the history's clock.
    pub(crate) fn now(&self) -> u64 {
        self.start.elapsed().as_nanos() as u64
    }

    /// Converts a true time since 1970 to the history's clock, and rounds it up.
    pub(crate) fn since_start_ms(&self, unix_ms: u64) -> u64 {
        // The harness can lose the CPU between two readings, which only makes a result later.
        let convert = |_| {
            let now = UNIX_EPOCH.elapsed().unwrap_or_default();
            (Duration::from_millis(unix_ms) + self.start.elapsed()).saturating_sub(now)
        };
        (0..3).map(convert).min().unwrap_or_default().as_nanos().div_ceil(1_000_000) as u64
    }

    /// Flushes both files, and fails if any earlier event could not be written.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.failure.take().map_or(Ok(()), Err)?;
        self.json.flush()?;
        self.edn.flush()
    }

    fn append(&mut self, event: Event) -> Event {
        let event = Event { index: self.next_index, time: self.now(), ..event };
        self.next_index += 1;
        if let Err(error) = self.write(&event) {
            self.failure = Some(error);
        }
        event
    }

    fn write(&mut self, event: &Event) -> io::Result<()> {
        serde_json::to_writer(&mut self.json, event)?;
        writeln!(self.json)?;
        write_edn(&mut self.edn, &serde_json::to_value(event)?)?;
        writeln!(self.edn)
    }
}

/// EDN treats commas as white space, so an event's scalars and flat arrays keep their JSON form.
fn write_edn(out: &mut impl Write, json: &Json) -> io::Result<()> {
    let Json::Object(fields) = json else { return write!(out, "{json}") };
    write!(out, "{{")?;
    for (position, (key, value)) in fields.iter().enumerate() {
        write!(out, "{}:{key} ", if position == 0 { "" } else { ", " })?;
        match (key.as_str(), value.as_str()) {
            ("type" | "f" | "process" | "fault", Some(keyword)) => write!(out, ":{keyword}")?,
            _ => write_edn(out, value)?,
        }
    }
    write!(out, "}}")
}

#[cfg(test)]
mod tests {
    #[test]
    fn edn_has_keywords_where_jepsen_expects_them() {
        let event = serde_json::json!({"f": "heal", "value": {"nodes": [1, 2], "text": "a\"b"}});
        let mut edn = Vec::new();
        super::write_edn(&mut edn, &event).unwrap();
        assert_eq!(edn, br#"{:f :heal, :value {:nodes [1,2], :text "a\"b"}}"#);
    }
}
