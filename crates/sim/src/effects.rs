//! What a host carries out for its node: records are written in groups and read again, answers wait
//! until what they rest on is on the disk.
//!
//! **Invariants.** Effects are carried out in their order. One flush is under way at a time; nobody
//! hears of what it writes before it is over.
//!
//! **Must not know:** what must hold; the invariants are told what happened.

use crdt::NodeId;
use node::{Effect, Input, WaitOutcome};
use wire::{repair, snapshot, transaction};

use crate::{
    fact::Fact,
    world::{Event, World},
};

/// Bytes of one read of the log are as the node asks, records at most so many.
const READ_RECORDS_MAX: usize = 1_024;

impl World {
    pub(crate) fn perform(&mut self, at: usize, effect: Effect) {
        self.note(at, &effect);
        match effect {
            Effect::Persist { lsn, bytes } => {
                self.tell(&Fact::Logged { at, lsn });
                self.tell_record(at, &bytes);
                self.hosts[at].unsynced.push_back(bytes);
            }
            Effect::Reply { ticket, result } => {
                let told = result.as_ref().ok().map(|answer| (answer.lsn, answer.token.as_str()));
                self.answer(at, ticket, told);
            }
            Effect::RootKeyReply { ticket, result } => {
                let told = result.as_ref().ok().map(|answer| (answer.lsn, answer.token.as_str()));
                self.answer(at, ticket, told);
            }
            Effect::Control { .. } | Effect::Conflicts { .. } => {}
            Effect::Send { peer, session, frame } => self.send(at, peer, session, frame),
            Effect::ReadLog { peer, session, from_lsn, max_bytes } => {
                let run = self.hosts[at].run;
                let read = Event::Read { at, run, peer, session, from_lsn, max_bytes };
                self.later(1, read);
            }
            Effect::ReadSnapshot { .. }
            | Effect::WriteSnapshot { .. }
            | Effect::FinishSnapshot { .. }
            | Effect::KeepFetched { .. }
            | Effect::TrimLog { .. } => self.perform_later(at, effect),
            Effect::CloseStream { peer, session, .. } => self.close(at, peer, session),
            Effect::WaitProgress { ticket, .. } => self.tell(&Fact::Progress { at, ticket }),
            Effect::WaitOutcome { ticket, outcome } => self.wait_ended(at, ticket, &outcome),
            Effect::Fence { .. } => self.hosts[at].retired = true,
            Effect::Alarm { what } => self.tell(&Fact::Alarm { at, what: &what }),
        }
    }

    fn tell_record(&mut self, at: usize, bytes: &[u8]) {
        self.counts.applied += 1;
        if let Some(hash) = snapshot::decode_join(bytes) {
            let covers = self.hosts[at].disk.covers(&hash);
            self.tell(&Fact::Joins { at, covers: &covers });
        } else if !repair::is_note(bytes) {
            let transaction = transaction::decode(bytes).expect("a node wrote it");
            self.tell(&Fact::Applied { at, transaction: &transaction });
        }
    }

    /// The answer to a call, with its lsn and token unless it is a refusal.
    fn answer(&mut self, at: usize, ticket: u64, told: Option<(u64, &str)>) {
        self.tell(&Fact::Answered { at, ticket, token: told.map(|(_, token)| token) });
        let Some((lsn, token)) = told else { return };
        let host = &mut self.hosts[at];
        let covers = host.node.as_ref().and_then(|node| node.open_token(token).ok());
        host.held.extend(covers.map(|covers| (lsn, covers)));
        self.release(at);
    }

    fn release(&mut self, at: usize) {
        let lsn = self.hosts[at].disk.last_lsn();
        let held = std::mem::take(&mut self.hosts[at].held);
        let (released, held): (Vec<_>, Vec<_>) = held.into_iter().partition(|held| held.0 <= lsn);
        self.hosts[at].held = held;
        for (_, covers) in released {
            self.counts.acknowledged += 1;
            self.tell(&Fact::Acknowledged { at, covers: &covers });
        }
    }

    fn wait_ended(&mut self, at: usize, ticket: u64, outcome: &WaitOutcome) {
        self.tell(&Fact::Answered { at, ticket, token: None });
        let Some(wait) = self.waits.remove(&ticket) else { return };
        self.counts.propagated += u64::from(*outcome == WaitOutcome::Propagated);
        self.counts.fenced += outcome.fenced().len() as u64;
        let clock_ms = self.hosts[at].clock(self.now_ms).ms();
        self.tell(&Fact::WaitEnded { wait: &wait, clock_ms, outcome });
    }

    pub(crate) fn begin_flush(&mut self, at: usize) {
        let slow = self.hosts[at].slow_until_ms.saturating_sub(self.now_ms);
        let flush_ms = slow + self.rng.between(self.setting.flush_ms.0, self.setting.flush_ms.1);
        let host = &mut self.hosts[at];
        if host.flushing > 0 || host.unsynced.is_empty() {
            return;
        }
        host.begin_flush();
        let run = host.run;
        self.later(flush_ms, Event::Flushed { at, run });
    }

    pub(crate) fn flushed(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        host.flushed();
        let lsn = host.disk.last_lsn();
        self.release(at);
        self.handle(at, Input::Persisted { lsn });
    }

    pub(crate) fn read(
        &mut self,
        at: usize,
        (peer, session): (NodeId, u64),
        from_lsn: u64,
        max_bytes: usize,
    ) {
        let items = self.hosts[at].disk.read(from_lsn, READ_RECORDS_MAX, max_bytes);
        self.handle(at, Input::LogRead { peer, session, items });
    }

    /// Takes what was done into the trace.
    fn note(&mut self, at: usize, effect: &Effect) {
        let kind = match effect {
            Effect::Persist { lsn, .. } => *lsn,
            Effect::Send { peer, .. } => u64::from(peer.0) << 32,
            Effect::Reply { ticket, .. } | Effect::RootKeyReply { ticket, .. } => ticket << 8,
            Effect::WaitOutcome { ticket, .. } => ticket << 16,
            Effect::Control { .. }
            | Effect::ReadLog { .. }
            | Effect::ReadSnapshot { .. }
            | Effect::WriteSnapshot { .. }
            | Effect::FinishSnapshot { .. }
            | Effect::KeepFetched { .. }
            | Effect::TrimLog { .. }
            | Effect::CloseStream { .. }
            | Effect::WaitProgress { .. }
            | Effect::Fence { .. }
            | Effect::Conflicts { .. }
            | Effect::Alarm { .. } => 1 << 60,
        };
        for number in [self.now_ms, at as u64, kind] {
            self.trace = (self.trace ^ number).wrapping_mul(0x0100_0000_01b3);
        }
    }
}
