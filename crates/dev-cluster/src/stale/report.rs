//! The report of a run, as data and as text.

use std::{collections::BTreeSet, fmt, time::Instant};

use crdt::VersionVector;
use serde::Serialize;
use server::{config::Role, runtime::clock};

use super::{Call, Class, Kind, remedy::Remedy};
use crate::Place;

/// The calls that the timeline shows besides the stale ones.
const MARKS_MAX: usize = 5_000;
/// The findings that the text shows. The JSON has all.
const SHOWN_MAX: usize = 50;
const NOTES_MAX: usize = 50;

#[derive(Clone, Serialize)]
pub(crate) struct Report {
    calls: u64,
    /// By kind, and then by time.
    pub(super) stale_answers: Vec<Finding>,
    not_compared: Vec<Gap>,
    /// The first call at a node that had a write for which no client had waited or polled.
    pub(super) lag_ran_out_before: Option<Event>,
    notes: BTreeSet<String>,
    pub(super) faults: Vec<Fault>,
    /// The names that `writ dev mark` gave.
    #[serde(skip)]
    pub(super) tests: Vec<Fault>,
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
    /// The name that `writ dev mark` gave last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) test: Option<String>,
}

#[derive(Clone, Serialize)]
pub(super) struct Finding {
    /// The number of findings that the report had before.
    #[serde(skip)]
    pub(super) id: usize,
    pub(super) kind: Kind,
    /// The number of equal calls that missed this write. `call` is the first.
    pub(super) count: u64,
    /// The number of these calls that the client repeated until the answer was current.
    pub(super) polled: u64,
    pub(super) call: Event,
    pub(super) answer: String,
    pub(super) current_answer: String,
    pub(super) missed_write: Event,
    /// The number of all acknowledged writes that the node lacked.
    pub(super) missed_writes: usize,
    /// The transactions with which the answer is current.
    #[serde(skip)]
    pub(super) needed: VersionVector,
    /// The accounts of the missed write and of the call's access key.
    pub(super) account_ids: BTreeSet<String>,
    pub(super) remedy: Remedy,
}

#[derive(Clone, Serialize)]
pub(super) struct Fault {
    pub(super) at_ms: u64,
    pub(super) text: String,
    /// False for a mark, and for a release without a hold.
    #[serde(skip)]
    pub(super) is_fault: bool,
}

/// Calls whose answers may or may not have been stale.
#[derive(Clone, Serialize)]
struct Gap {
    action: String,
    cause: String,
    count: u64,
}

impl Report {
    pub(super) fn new(places: &[Place]) -> Self {
        let (stale_answers, not_compared, faults, marks) = Default::default();
        let (places, began, began_ms) = (places.to_vec(), Instant::now(), clock::wall().ms());
        Self {
            calls: 0,
            stale_answers,
            not_compared,
            lag_ran_out_before: None,
            notes: BTreeSet::new(),
            faults,
            tests: Vec::new(),
            marks,
            places,
            is_of_one_account: false,
            began,
            began_ms,
        }
    }

    /// Returns the kinds of the stale answers, apart from those of polls.
    pub(crate) fn kinds(&self) -> impl Iterator<Item = Kind> {
        self.stale_answers.iter().filter(|finding| !finding.is_poll()).map(|finding| finding.kind)
    }

    /// Returns true if the report fails a run that names this kind. A poll excuses no stale allow,
    /// because the revoked caller got its access.
    pub(crate) fn has(&self, kind: Kind) -> bool {
        let counts = |it: &Finding| kind == Kind::StaleAllow || !it.is_poll();
        self.stale_answers.iter().any(|it| it.kind == kind && counts(it))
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
        let (at_ms, test) = (self.ms(call.began), self.tests.last().map(|it| it.text.clone()));
        let event = Event { action, subject, node: place.number, at_ms, test };
        self.calls += 1;
        if self.marks.len() < MARKS_MAX {
            self.marks.push((call.class, event.clone()));
        }
        event
    }

    pub(super) fn add_command(&mut self, at: Instant, text: String, is_fault: bool) {
        self.faults.push(Fault { at_ms: self.ms(at), text, is_fault });
    }

    pub(super) fn add_mark(&mut self, at: Instant, text: String) {
        self.tests.push(Fault { at_ms: self.ms(at), text, is_fault: false });
    }

    pub(super) fn add_note(&mut self, text: String) {
        if self.notes.len() < NOTES_MAX {
            self.notes.insert(text);
        }
    }

    /// Records that one of a finding's calls was an attempt of a poll.
    pub(super) fn excuse(&mut self, id: usize) {
        self.stale_answers.iter_mut().filter(|it| it.id == id).for_each(|it| it.polled += 1);
    }

    /// Adds a finding, or counts it with an equal one. It gets the id of the listed one.
    pub(super) fn add_finding(&mut self, new: &mut Finding) {
        new.id = self.stale_answers.len();
        let repeats = |it: &&mut Finding| {
            (it.kind, &it.missed_write, &it.call.action, &it.call.subject)
                == (new.kind, &new.missed_write, &new.call.action, &new.call.subject)
        };
        match self.stale_answers.iter_mut().rfind(repeats) {
            Some(known) => (new.id, known.count) = (known.id, known.count + 1),
            None => {
                let index = self.stale_answers.partition_point(|it| it.kind <= new.kind);
                self.stale_answers.insert(index, new.clone());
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
        let polled = self.stale_answers.iter().map(|it| it.polled).sum();
        if polled > 0 {
            let attempts = counted(polled, "stale answer");
            lines.push(format!(
                "{attempts} went to calls that polled, which only --fail-on stale-allow can count"
            ));
        }
        if let Some(call) = &self.lag_ran_out_before {
            lines.push(format!(
                "the lag ran out before {call}, so a race there or later may be missing; \
                 it stays endless without --lag, a lease, gRPC calls and unseen polls"
            ));
        }
        lines.extend(self.notes.iter().cloned());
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
    pub(super) fn is_poll(&self) -> bool {
        self.polled == self.count
    }

    /// Returns the labelled lines below the finding's title.
    pub(super) fn details(&self) -> Vec<(&'static str, String)> {
        let Self { call, missed_write: write, count, .. } = self;
        let times = if *count > 1 { format!(", {count} times") } else { String::new() };
        let earlier_ms = call.at_ms.saturating_sub(write.at_ms);
        let mut lines = Vec::from_iter(call.test.clone().map(|name| ("test", name)));
        lines.extend([
            ("answer", format!("{} (node {}{times})", self.answer, call.node)),
            ("current", self.current_answer.clone()),
            ("missed", format!("{write} (node {}, {earlier_ms} ms earlier)", write.node)),
        ]);
        if self.kind == Kind::StaleRead && self.missed_writes > 1 {
            lines.push(("lacked", format!("{} writes in all", self.missed_writes)));
        }
        lines.push(match self.is_poll() {
            true => ("polled", "until the answer was current".to_owned()),
            false => ("remedy", self.remedy.text.clone()),
        });
        lines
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
        self.summary().iter().try_for_each(|line| writeln!(f, "{line}"))?;
        let races = self.stale_answers.iter().take(SHOWN_MAX).filter(|it| !it.is_poll());
        let (mut remedies, mut shown) = (races.map(|it| &it.remedy.on_aws), BTreeSet::new());
        remedies
            .try_for_each(|it| if shown.insert(it) { writeln!(f, "on AWS: {it}") } else { Ok(()) })
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
