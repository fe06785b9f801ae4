//! The report of a run, as data and as text.

use std::{collections::BTreeSet, fmt, time::Instant};

use serde::Serialize;

use super::{Call, Class, Kind};
use crate::{commands::dev::Place, config::Role, runtime::clock};

/// The calls that the timeline shows besides the stale ones.
const MARKS_MAX: usize = 5_000;
/// The findings that the text shows. The JSON has all.
const SHOWN_MAX: usize = 50;

#[derive(Clone, Serialize)]
pub(crate) struct Report {
    calls: u64,
    /// By kind, and then by time.
    pub(super) stale_answers: Vec<Finding>,
    not_compared: Vec<Gap>,
    pub(super) faults: Vec<Fault>,
    #[serde(skip)]
    pub(super) marks: Vec<(Class, Event)>,
    #[serde(skip)]
    pub(super) places: Vec<Place>,
    /// True if the stale answers are those of one account. The calls are those of all.
    #[serde(skip)]
    is_of_one_account: bool,
    #[serde(skip)]
    began: Instant,
    #[serde(skip)]
    pub(super) began_ms: u64,
}

/// A call at a node.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub(super) struct Event {
    pub(super) action: String,
    pub(super) subject: String,
    pub(super) node: u32,
    /// The time since the start of the run.
    pub(super) at_ms: u64,
}

#[derive(Clone, Serialize)]
pub(super) struct Finding {
    pub(super) kind: Kind,
    /// The number of equal calls that missed this write. `call` is the first.
    pub(super) count: u64,
    pub(super) call: Event,
    pub(super) answer: String,
    pub(super) current_answer: String,
    pub(super) missed_write: Event,
    /// The accounts of the missed write and of the call's access key.
    pub(super) account_ids: BTreeSet<String>,
    pub(super) remedy: Remedy,
}

#[derive(Clone, Serialize)]
pub(super) struct Remedy {
    /// The path to append to the endpoint, if that is enough.
    prefix: Option<&'static str>,
    text: String,
}

/// The way in which a client made the missed write.
#[derive(Clone, Copy)]
pub(super) enum Missed {
    AwsWrite,
    /// An AWS call with a prefix, whose wait failed.
    FailedWait,
    /// A `writ` command, SCIM or the console.
    Other,
}

#[derive(Clone, Serialize)]
pub(super) struct Fault {
    pub(super) at_ms: u64,
    pub(super) text: String,
}

/// Calls whose answers may or may not have been stale.
#[derive(Clone, Serialize)]
struct Gap {
    action: String,
    cause: String,
    count: u64,
}

impl Remedy {
    pub(super) fn new(kind: Kind, call: &Call, missed: Missed) -> Self {
        let is_about_state =
            matches!(kind, Kind::MissedRemoval | Kind::StaleWrite | Kind::StaleRead);
        let (prefix, wait) = match missed {
            _ if is_about_state && call.class != Class::Check => {
                (Some("/~strict/"), "append /~strict/ to the endpoint")
            }
            Missed::AwsWrite => (Some("/~all/"), "append /~all/ to the write's endpoint"),
            Missed::FailedWait => {
                (None, "after the write's PropagationTimeout, repeat `writ wait` until it succeeds")
            }
            Missed::Other => (None, "run `writ wait` after the write"),
        };
        let token = call.takes_token().then_some(", or send the write's consistency token");
        Self { prefix, text: format!("{wait}{}", token.unwrap_or_default()) }
    }
}

impl Report {
    pub(super) fn new(places: &[Place]) -> Self {
        let (stale_answers, not_compared, faults, marks) = Default::default();
        let (places, began, began_ms) = (places.to_vec(), Instant::now(), clock::wall().ms());
        Self {
            calls: 0,
            stale_answers,
            not_compared,
            faults,
            marks,
            places,
            is_of_one_account: false,
            began,
            began_ms,
        }
    }

    pub(crate) fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.stale_answers.iter().map(|finding| finding.kind)
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.not_compared.is_empty()
    }

    pub(crate) fn keep_account(&mut self, account: &str) {
        self.stale_answers.retain(|finding| finding.account_ids.contains(account));
        self.is_of_one_account = true;
    }

    pub(super) fn add_call(&mut self, call: &Call, place: Place) -> Event {
        let (action, subject) = (call.action.clone(), call.subject.clone());
        let event = Event { action, subject, node: place.number, at_ms: self.ms(call.began) };
        self.calls += 1;
        if self.marks.len() < MARKS_MAX {
            self.marks.push((call.class, event.clone()));
        }
        event
    }

    pub(super) fn add_fault(&mut self, at: Instant, text: String) {
        self.faults.push(Fault { at_ms: self.ms(at), text });
    }

    pub(super) fn add_finding(&mut self, new: Finding) {
        let repeats = |it: &&mut Finding| {
            (it.kind, &it.missed_write, &it.call.action, &it.call.subject)
                == (new.kind, &new.missed_write, &new.call.action, &new.call.subject)
        };
        match self.stale_answers.iter_mut().rfind(repeats) {
            Some(known) => known.count += 1,
            None => {
                let index = self.stale_answers.partition_point(|it| it.kind <= new.kind);
                self.stale_answers.insert(index, new);
            }
        }
    }

    pub(super) fn add_gap(&mut self, action: &str, cause: String) {
        match self.not_compared.iter_mut().find(|it| it.action == action && it.cause == cause) {
            Some(known) => known.count += 1,
            None => self.not_compared.push(Gap { action: action.to_owned(), cause, count: 1 }),
        }
    }

    /// Returns the totals, and a line for each gap.
    pub(super) fn summary(&self) -> Vec<String> {
        let stale = counted(self.stale_answers.iter().map(|it| it.count).sum(), "stale answer");
        let calls = counted(self.calls, "call");
        let mut lines = vec![match self.is_of_one_account {
            true => format!("{stale} of this account, in {calls} of all accounts"),
            false => format!("{stale} in {calls}"),
        }];
        if self.calls == 0 {
            lines.push("no call reached the endpoint in AWS_ENDPOINT_URL".to_owned());
        }
        if self.places.iter().filter(|place| place.role == Role::Writer).count() == 1 {
            lines.push("with one writer, only checks can lag".to_owned());
        }
        for Gap { action, cause, count } in &self.not_compared {
            lines.push(format!("not compared: {} of {action}: {cause}", counted(*count, "call")));
        }
        lines
    }

    fn ms(&self, at: Instant) -> u64 {
        at.duration_since(self.began).as_millis().try_into().unwrap_or(u64::MAX)
    }
}

impl Finding {
    /// Returns the labelled lines below the finding's title.
    pub(super) fn details(&self) -> [(&'static str, String); 4] {
        let Self { call, missed_write: write, count, .. } = self;
        let times = if *count > 1 { format!(", {count} times") } else { String::new() };
        let earlier_ms = call.at_ms.saturating_sub(write.at_ms);
        [
            ("answer", format!("{} (node {}{times})", self.answer, call.node)),
            ("current", self.current_answer.clone()),
            ("missed", format!("{write} (node {}, {earlier_ms} ms earlier)", write.node)),
            ("remedy", self.remedy.text.clone()),
        ]
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(format!("{} {}", self.action, self.subject).trim_end())
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for finding in self.stale_answers.iter().take(SHOWN_MAX) {
            writeln!(f, "{}: {}", finding.kind.name(), finding.call)?;
            for (label, text) in finding.details() {
                writeln!(f, "  {label:8} {text}")?;
            }
            writeln!(f)?;
        }
        if self.stale_answers.len() > SHOWN_MAX {
            writeln!(f, "the JSON report has {} more", self.stale_answers.len() - SHOWN_MAX)?;
        }
        self.summary().iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
