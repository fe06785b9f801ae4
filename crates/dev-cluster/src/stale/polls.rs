//! Tells a call that polls from a call that races.
//!
//! A caller polls if it repeats a call until the answer is current. Its third attempt ends an
//! endless lag, so no verdict depends on the time between calls.
//!
//! **Invariants.** Only a later, current answer to the same call excuses a stale one. An answer
//! that changed something or gave a credential is never excused. Nor is a stale allow, if the
//! caller has changed something meanwhile.

use std::collections::BTreeMap;

use crdt::VersionVector;

use super::{Call, Class, Kind, answer::Answer, report::Finding};

/// The stale answers that a poll gets.
pub(super) const ATTEMPTS: usize = 2;
/// After each so many equal calls, a caller may be polling for something that no copy compares.
const REPEATS_MAX: u32 = 10;

#[derive(Default)]
pub(super) struct Polls {
    /// By the calls' fingerprint.
    open: BTreeMap<u64, Poll>,
    /// The number of each call since the last write.
    repeats: BTreeMap<u64, u32>,
    /// The number of stale answers that missed each set of transactions.
    misses: BTreeMap<Vec<(u32, u64)>, u32>,
    /// The number of calls and commands so far.
    events: u64,
}

/// Equal calls whose answers were stale.
struct Poll {
    /// The finding of each answer.
    findings: Vec<usize>,
    answer: Answer,
    kind: Kind,
    needed: VersionVector,
    last_event: u64,
    is_excusable: bool,
}

impl Polls {
    /// Counts a call. Returns true if the lag must run out, because the caller may poll unseen.
    pub(super) fn add_call(&mut self, call: &Call) -> bool {
        self.events += 1;
        if call.class == Class::Write {
            self.repeats.retain(|fingerprint, _| *fingerprint == call.fingerprint);
            let allows = self.open.values_mut().filter(|poll| poll.kind == Kind::StaleAllow);
            allows.for_each(|poll| poll.is_excusable = false);
        }
        is_often(self.repeats.entry(call.fingerprint).or_default())
    }

    pub(super) fn add_command(&mut self) {
        self.events += 1;
    }

    /// Records a stale answer of the last call. The result is as for [`Self::add_call`].
    pub(super) fn add_stale(&mut self, call: &Call, answer: Answer, finding: &Finding) -> bool {
        let earlier = self.open.remove(&call.fingerprint);
        let (mut findings, mut is_excusable) =
            earlier.map_or((Vec::new(), true), |poll| (poll.findings, poll.is_excusable));
        findings.push(finding.id);
        is_excusable &= call.is_harmless() || !answer.is_success();
        let (kind, needed, last_event) = (finding.kind, finding.needed.clone(), self.events);
        let missed = needed.iter().map(|dot| (dot.actor.0, dot.counter)).collect();
        let poll = Poll { findings, answer, kind, needed, last_event, is_excusable };
        self.open.insert(call.fingerprint, poll);
        is_often(self.misses.entry(missed).or_default())
    }

    /// Records a current answer of the last call. Returns the findings that it excuses.
    pub(super) fn add_current(&mut self, call: &Call, answer: &Answer) -> Vec<usize> {
        let is_ended = |poll: &Poll| {
            // After one stale answer, an equal call is a retry only if nothing came between.
            let is_repeated = poll.findings.len() >= ATTEMPTS || poll.last_event + 1 == self.events;
            poll.is_excusable && is_repeated && poll.answer != *answer
        };
        let poll = self.open.remove(&call.fingerprint).filter(is_ended);
        poll.map(|poll| poll.findings).unwrap_or_default()
    }

    /// Returns the transactions that the next call with this fingerprint must see.
    pub(super) fn due(&self, fingerprint: u64) -> Option<&VersionVector> {
        let poll = self.open.get(&fingerprint).filter(|poll| poll.findings.len() >= ATTEMPTS);
        poll.map(|poll| &poll.needed)
    }
}

fn is_often(count: &mut u32) -> bool {
    *count += 1;
    count.is_multiple_of(REPEATS_MAX)
}
