//! Decides whether one answer was stale, and finds the write that it missed.
//!
//! **Invariants.** An answer is reported only if a copy without the missed writes repeats it, and a
//! copy with them does not. The exception is a write that conflicts with a missed one, or whose
//! name a missed one has passed to another entity.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use crdt::{VersionVector, advance, covers, dominates};
use identity::{Identity, reports::user_identity::account_of_key, resolution::Change};
use model::{AccountId, Credential, Key, UniqueId};
use node::{ControlState, Tokens};
use server::{
    commands::dev_support::{
        Copier, Failure, NodeCopy,
        orders::{NodeState, Vector},
    },
    config::{Config, Role},
};

use super::{
    Call, Class, Replied,
    answer::{Answer, Kind, is_failed_wait, shorten},
    entities::Named,
    history::{Collector, Entry, History},
    polls::Polls,
    remedy::{self, Missed, Remedy},
    report::{Event, Finding, Report},
};
use crate::{Place, child, layout::Layout, nodes::Nodes};

/// The copies that stay for further reads and checks.
const COPIES_MAX: usize = 8;

pub(super) struct Judge {
    pub(super) report: Report,
    pub(super) polls: Polls,
    nodes: Arc<Nodes>,
    collector: Arc<Collector>,
    history: History,
    /// The calls that may have written, by request id.
    writes: BTreeMap<String, Written>,
    /// A recent state of each node, by its number.
    states: BTreeMap<u32, Identity>,
    copier: Option<Copier>,
    copies: Vec<(VersionVector, NodeCopy)>,
}

struct Written {
    event: Event,
    replied: Instant,
    missed: Missed,
}

/// A call, and the state of its node before it.
struct Case<'a> {
    call: &'a Call,
    event: &'a Event,
    answer: &'a Answer,
    before: VersionVector,
    control: ControlState,
}

/// The effect of a missed write.
#[derive(Clone, Copy)]
enum Effect<'a> {
    /// The call, or one check of its batch, gets this answer.
    Answer(&'a Answer, Option<usize>),
    /// The call gets any answer but this error code.
    EndOfError(&'a str),
    /// The call's own transaction opens a conflict.
    Conflict(&'a Entry),
    /// A name in the call of this account stands for this entity.
    Holder(&'a Named, AccountId, UniqueId),
}

impl Judge {
    pub(super) fn new(nodes: Arc<Nodes>, collector: Arc<Collector>) -> Self {
        let report = Report::new(nodes.layout.places());
        let (polls, history, writes, states, copies) = Default::default();
        Self { report, polls, nodes, collector, history, writes, states, copier: None, copies }
    }

    pub(super) async fn update_history(&mut self, moment: Instant) {
        self.history.update(&self.collector, moment).await;
    }

    pub(super) async fn judge(&mut self, call: &Call, place: Place, reply: Option<Replied>) {
        let event = self.report.add_call(call, place);
        let mut may_poll_unseen = self.polls.add_call(call);
        let Some(reply) = reply else { return };
        if matches!(call.class, Class::Write | Class::Sts) && !reply.request_id.is_empty() {
            let missed =
                if is_failed_wait(&reply.body) { Missed::FailedWait } else { Missed::AwsWrite };
            let written = Written { event: event.clone(), replied: reply.at, missed };
            self.writes.insert(reply.request_id.clone(), written);
        }
        let answer = Answer::read(call, reply.status, &reply.body);
        let Some(answer) = answer.filter(|_| !call.is_ordered) else { return };
        self.update_history(reply.at).await;
        match self.compare(call, &event, reply, &answer).await {
            Ok(None) => {
                let excused = self.polls.add_current(call, &answer);
                excused.into_iter().for_each(|id| self.report.excuse(id));
            }
            Ok(Some(mut finding)) => {
                self.report.add_finding(&mut finding);
                may_poll_unseen |= self.polls.add_stale(call, answer, &finding);
            }
            Err(cause) => {
                self.report.add_gap(&event.action, cause.to_string());
                may_poll_unseen = true;
            }
        }
        if may_poll_unseen {
            self.nodes.start_timing(self.nodes.layout.places()).await;
        }
    }

    /// Delivers the writes that the earlier attempts of a poll have missed.
    pub(super) async fn end_lag_for(&self, fingerprint: u64) {
        if let Some(needed) = self.polls.due(fingerprint)
            && let Err(error) = self.nodes.deliver(needed).await
        {
            tracing::warn!(%error, "a poll may get another stale answer");
        }
    }

    pub(super) async fn stop(self) {
        if let Some(copier) = self.copier
            && let Err(error) = copier.stop().await
        {
            tracing::warn!(%error, "cannot close the store of the copies");
        }
    }

    async fn compare(
        &mut self,
        call: &Call,
        event: &Event,
        reply: Replied,
        answer: &Answer,
    ) -> Result<Option<Finding>, Failure> {
        let NodeState { vector, control, passed } =
            reply.before.ok_or("the node did not tell its state")?;
        passed.into_iter().for_each(|passed| self.note_lag(call, event, passed));
        let before = VersionVector::from(vector);
        let mut pending = self.history.after(&before);
        let is_own =
            |it: &&Arc<Entry>| !it.request_id.is_empty() && it.request_id == reply.request_id;
        let own = pending.iter().find(is_own).cloned();
        pending.retain(|entry| self.precedes(entry, call));
        if pending.is_empty() {
            return Ok(None);
        }
        let control = ControlState::decode(&control)?;
        let tokens = Tokens::new(control.cluster_id(), &control.key_ring().token_mac_key);
        let exact = own.as_ref().map(|entry| entry.transaction.deps.clone());
        let last = exact.or_else(|| tokens.open(&reply.token).ok()).or(reply.after);
        let case = Case { call, event, answer, before: before.clone(), control };
        // A transaction can arrive during the call, and then only its answer shows the state.
        let mut is_affected = false;
        for seen in last.filter(|last| *last != before).into_iter().chain([before]) {
            let mut missed = pending.clone();
            missed.retain(|entry| !covers(&seen, &entry.transaction.dot));
            let current = self.ask(&case, with(&seen, &missed)).await?;
            if current == *answer {
                let Some(own) = own.filter(|own| own.transaction.deps == seen) else {
                    return Ok(None);
                };
                if answer.is_success()
                    && let Some(finding) = self.find_passed_name(&case, &seen, &missed).await?
                {
                    return Ok(Some(finding));
                }
                return self.find_conflict(&case, &own, &missed).await;
            }
            let repeated = self.ask(&case, seen.clone()).await?;
            is_affected |= repeated != current;
            if repeated == *answer && !missed.is_empty() {
                return self.find_other_answer(&case, &seen, &missed, current).await.map(Some);
            }
        }
        if is_affected { Err("a copy of the node answers differently".into()) } else { Ok(None) }
    }

    /// Records the first call whose node has a client's write only because time has passed.
    fn note_lag(&mut self, call: &Call, event: &Event, passed: [Vector; 2]) {
        let [awaited, ran_out] = passed.map(VersionVector::from);
        let has_run_out =
            |it: &Arc<Entry>| covers(&ran_out, &it.transaction.dot) && self.precedes(it, call);
        if self.report.lag_ran_out_before.is_none()
            && !dominates(&awaited, &ran_out)
            && self.history.after(&awaited).iter().any(has_run_out)
        {
            self.report.lag_ran_out_before = Some(event.clone());
        }
    }

    /// Reports a call that would have got the `current` answer with the missed writes.
    async fn find_other_answer(
        &mut self,
        case: &Case<'_>,
        seen: &VersionVector,
        missed: &[Arc<Entry>],
        current: Answer,
    ) -> Result<Finding, Failure> {
        let check = case.answer.worst_check(&current);
        let (answer, current) = (case.answer.clone().only(check), current.only(check));
        // Each missed write can end another error, and a poll on AWS can get any of them.
        let ended = answer.error().filter(|_| answer.error() != current.error());
        let effect = ended.map_or(Effect::Answer(&current, check), Effect::EndOfError);
        let at = self.deciding(case, seen, missed, effect).await?;
        let mut finding =
            self.finding(case, answer.kind(&current, case.call), missed, at, &current);
        finding.answer = answer.describe(&current);
        finding.current_answer = current.describe(&answer);
        if let Some(index) = check {
            finding.call.subject = case.call.subject_of_check(index);
        }
        Ok(finding)
    }

    /// Reports a write that got the current answer, but acted on a name's earlier holder.
    async fn find_passed_name(
        &mut self,
        case: &Case<'_>,
        seen: &VersionVector,
        missed: &[Arc<Entry>],
    ) -> Result<Option<Finding>, Failure> {
        let earlier = self.state(case, seen)?;
        let Some(account) = signer(&earlier, case.call) else { return Ok(None) };
        let current = self.history.state(earlier.clone(), &with(seen, missed))?;
        let passed = case.call.named.iter().find_map(|named| {
            let (old, new) = (named.id(&earlier, account)?, named.id(&current, account)?);
            (old != new).then_some((named, old, new))
        });
        let Some((named, old, new)) = passed else { return Ok(None) };
        let at = self.deciding(case, seen, missed, Effect::Holder(named, account, new)).await?;
        let name = shorten(&named.name);
        let [answer, current_answer] = [("earlier", old), ("current", new)]
            .map(|(age, id)| format!("a write for the {age} `{name}`, {id}"));
        let finding = self.finding(case, Kind::of_write(case.call), missed, at, case.answer);
        Ok(Some(Finding { answer, current_answer, ..finding }))
    }

    /// Reports a write that got the current answer, but lacks its effect.
    async fn find_conflict(
        &mut self,
        case: &Case<'_>,
        own: &Entry,
        missed: &[Arc<Entry>],
    ) -> Result<Option<Finding>, Failure> {
        let (seen, effect) = (&own.transaction.deps, Effect::Conflict(own));
        if !self.has(case, with(seen, missed), effect).await?
            || self.has(case, seen.clone(), effect).await?
        {
            return Ok(None);
        }
        let at = self.deciding(case, seen, missed, effect).await?;
        Ok(Some(Finding {
            answer: "a write that opens a conflict".to_owned(),
            current_answer: "a write without a conflict".to_owned(),
            ..self.finding(case, Kind::of_write(case.call), missed, at, case.answer)
        }))
    }

    /// Returns a finding without the texts of its answers. The write at `at` has decided.
    fn finding(
        &self,
        case: &Case<'_>,
        kind: Kind,
        missed: &[Arc<Entry>],
        at: usize,
        current: &Answer,
    ) -> Finding {
        let (write, missed_write) = (&missed[at], self.describe(&missed[at]));
        let written = write.transaction.writes.iter().filter_map(|it| Key::account_of(&it.key));
        let signer = self.states.get(&case.event.node).and_then(|state| signer(state, case.call));
        let way = self.writes.get(&write.request_id).map_or(Missed::Other, |it| it.missed);
        let on_aws = remedy::on_aws(kind, case.call, [case.answer, current], &missed_write.action);
        Finding {
            id: 0,
            kind,
            count: 1,
            polled: 0,
            call: case.event.clone(),
            answer: String::new(),
            current_answer: String::new(),
            missed_write,
            missed_writes: missed.len(),
            needed: with(&VersionVector::new(), &missed[..=at]),
            account_ids: written.chain(signer).map(|id| id.to_string()).collect(),
            remedy: Remedy::new(kind, case.call, way, on_aws),
        }
    }

    /// Returns true if a client's write was acknowledged before the call began.
    fn precedes(&self, Entry { transaction, request_id }: &Entry, call: &Call) -> bool {
        if let Some(Written { replied, .. }) = self.writes.get(request_id) {
            return *replied <= call.began;
        }
        // The reply did not pass an endpoint with a request id, so the write's own time counts.
        let made = &transaction.meta.call;
        let is_upkeep = matches!(made.author.credential, Credential::Node(_))
            && &*made.action != "CreateAccount";
        !is_upkeep && transaction.meta.hlc.ms() < call.began_ms
    }

    /// Bisects the missed writes, and returns the position at which the effect sets in.
    async fn deciding(
        &mut self,
        case: &Case<'_>,
        seen: &VersionVector,
        missed: &[Arc<Entry>],
        effect: Effect<'_>,
    ) -> Result<usize, Failure> {
        let (mut too_few, mut enough) = (0, missed.len());
        while enough - too_few > 1 {
            let count = too_few.midpoint(enough);
            match self.has(case, with(seen, &missed[..count]), effect).await? {
                true => enough = count,
                false => too_few = count,
            }
        }
        Ok(missed.get(too_few).map(|_| too_few).ok_or("no write was missed")?)
    }

    async fn has(
        &mut self,
        case: &Case<'_>,
        vector: VersionVector,
        effect: Effect<'_>,
    ) -> Result<bool, Failure> {
        match effect {
            Effect::Answer(current, check) => {
                Ok(self.ask(case, vector).await?.only(check) == *current)
            }
            Effect::EndOfError(code) => Ok(self.ask(case, vector).await?.error() != Some(code)),
            Effect::Conflict(own) => {
                let events = self.state(case, &vector)?.apply(&own.transaction)?;
                Ok(events.iter().any(|event| event.change == Change::Appeared))
            }
            Effect::Holder(named, account, id) => {
                Ok(named.id(&self.state(case, &vector)?, account) == Some(id))
            }
        }
    }

    /// Returns the state of the call's node with exactly these transactions.
    fn state(&self, case: &Case<'_>, vector: &VersionVector) -> Result<Identity, Failure> {
        self.history.state(self.states.get(&case.event.node).cloned().unwrap_or_default(), vector)
    }

    /// Returns the answer of a node that has exactly these transactions.
    async fn ask(&mut self, case: &Case<'_>, vector: VersionVector) -> Result<Answer, Failure> {
        let copy = match self.copies.iter().position(|(known, _)| *known == vector) {
            Some(index) => self.copies.remove(index).1,
            None => self.copy(case, &vector).await?,
        };
        let (status, body) = copy.ask(&case.call.request).await?;
        let answer = Answer::read(case.call, status, &body).ok_or("a copy does not answer")?;
        if matches!(case.call.class, Class::Read | Class::Check) {
            self.copies.truncate(COPIES_MAX - 1);
            self.copies.insert(0, (vector, copy));
        }
        Ok(answer)
    }

    async fn copy(&mut self, case: &Case<'_>, vector: &VersionVector) -> Result<NodeCopy, Failure> {
        let layout = &self.nodes.layout;
        let copier = match &mut self.copier {
            Some(copier) => copier,
            none => none.insert(Copier::start(config(layout)?, layout.home(&Place::FIRST)?).await?),
        };
        let state = self.states.entry(case.event.node).or_default();
        if *state.state().vector() != case.before {
            // A node collects the state's garbage, which keeps the copies small.
            let moved = self.history.state(std::mem::take(state), &case.before)?;
            *state = copier.node(moved, &case.control)?.into_identity();
        }
        Ok(copier.serve(copier.node(self.history.state(state.clone(), vector)?, &case.control)?))
    }

    fn describe(&self, Entry { transaction, request_id }: &Entry) -> Event {
        let node = transaction.dot.actor.0;
        match self.writes.get(request_id) {
            Some(Written { event, .. }) => Event { node, ..event.clone() },
            None => Event {
                action: transaction.meta.call.action.to_string(),
                subject: String::new(),
                node,
                at_ms: transaction.meta.hlc.ms().saturating_sub(self.report.began_ms),
                test: None,
            },
        }
    }
}

/// Returns the account of the call's access key.
fn signer(identity: &Identity, call: &Call) -> Option<AccountId> {
    account_of_key(identity, call.access_key_id.as_ref()?)
}

/// Adds transactions and their causes to a vector.
fn with(vector: &VersionVector, entries: &[Arc<Entry>]) -> VersionVector {
    let mut all = vector.clone();
    for Entry { transaction, .. } in entries.iter().map(Arc::as_ref) {
        let dots = transaction.deps.clone().into_iter().chain([transaction.dot]);
        dots.for_each(|dot| advance(&mut all, dot));
    }
    all
}

/// Returns the settings that the nodes inherit, for a writer with a directory of its own.
fn config(layout: &Layout) -> Result<Config, Failure> {
    let mut config = Config::load(child::inherited_flags(layout.config.clone()))?;
    config.data_dir = layout.directory().join("copies");
    config.node.role = Role::Writer;
    config.kek_file = Some(layout.kek_file());
    config.decision_log.file = None;
    Ok(config)
}
