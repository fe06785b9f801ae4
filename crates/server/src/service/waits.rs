//! Waits until a change has propagated, and reports whether it is still in effect.
//!
//! **Invariants.** Dropping a wait cancels it.

use std::{
    cmp::Ordering,
    sync::Arc,
    time::{Duration, Instant},
};

use crdt::{Dot, VersionVector, covers};
use identity::{
    NameVerdict, NamesOf,
    resolution::{Fate, Survival, Written},
};
use model::AccountId;
use node::{Node, NodeState, NodeWait, Role, RosterEntry, Stage, TokenError, WaitOutcome};
use wire::v1::{self, wait_outcome::Result as WireResult};

use super::{
    Call, Error,
    call::{Guard, Permission},
    dispatch::outcome_name,
    waiting::Place,
};
use crate::{
    cluster::{Cluster, archive, name_claims},
    engine::handle::{Core, Stopping, Wait, WaitRequest},
    observability::metrics,
};

const WAIT: Permission = Permission::Shared("writ:WaitForPropagation");
/// The longest wait.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// The timeout of a wait that names none.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// A default timeout outlasts the profile's lease by this much, so that the wait can fence a node.
const AFTER_LEASE: Duration = Duration::from_secs(3);
/// Lost names that an outcome tells, at most.
const LOST_SHOWN_MAX: usize = 20;
/// The most removed nodes that an outcome names.
const REMOVED_SHOWN_MAX: usize = 100;

/// Starts a wait. Without a token, the wait covers this node's whole state.
pub(crate) async fn begin(call: Call, request: &v1::WaitRequest) -> Result<Begun, Error> {
    let (core, tokens) = (&call.guard.cluster.core, request.consistency_token.as_str());
    let account = call.requester.account();
    let place = account.map(|account| call.guard.waiting.admit(account)).transpose();
    let place = place.map_err(Error::throttled)?;
    // A caller that is already authorized gets progress at once, however far behind this node is.
    if call.authorize(&WAIT, "").await.is_err() {
        call.authorize(&WAIT, tokens).await?;
    }
    let scope = node::parse_scope(&request.scope).map_err(Error::invalid)?;
    let stage = stage(request.stage());
    let timeout = match request.timeout_ms {
        0 => outlasting_lease(&call.guard.cluster, TIMEOUT),
        ms => Duration::from_millis(u64::from(ms)).min(TIMEOUT_MAX),
    };
    let opened = core.read(|node| {
        if tokens.is_empty() { Ok(node.vector().clone()) } else { node.open_token(tokens) }
    });
    let token = opened.await?.0.map_err(Error::invalid)?;
    let names = (request.stage() == v1::Stage::Confirmed)
        .then(|| NamesOf::Account { account, upto: token.clone() });
    let writes = Write::of(&call.guard, tokens, account)?;
    let wait = core.wait(WaitRequest { token: token.clone(), scope, stage, timeout }).await?;
    let (tokens, is_for_archive) = (tokens.to_owned(), request.stage() == v1::Stage::Archived);
    let deadline = Instant::now() + timeout;
    let guard = call.guard;
    Ok(Begun { guard, tokens, token, wait, names, is_for_archive, writes, deadline, place })
}

/// Lengthens a default timeout if it is too short to fence a node.
pub(super) fn outlasting_lease(cluster: &Cluster, timeout: Duration) -> Duration {
    timeout.max(Duration::from_millis(cluster.rules().0.lease_ms()) + AFTER_LEASE)
}

/// Returns the causal order of two tokens.
pub(crate) async fn compare(
    call: Call,
    v1::CompareTokensRequest { one, other }: v1::CompareTokensRequest,
) -> Result<v1::CompareTokensReply, Error> {
    use v1::compare_tokens_reply::Order;
    call.authorize(&WAIT, "").await?;
    let order = call.guard.cluster.core.peek(|node| node.tokens().compare(&one, &other))?;
    let order = match order.map_err(Error::invalid)? {
        Some(Ordering::Equal) => Order::Equal,
        Some(Ordering::Less) => Order::Before,
        Some(Ordering::Greater) => Order::After,
        None => Order::Concurrent,
    };
    Ok(v1::CompareTokensReply { order: order.into() })
}

/// Returns the progress towards a consistency token of each node that may serve, also if it was
/// removed. It does not wait. The result is empty if the token is invalid.
pub(crate) async fn progress(call: Call, token: &str) -> Result<Vec<v1::NodeWait>, Error> {
    call.authorize(&WAIT, "").await?;
    call.guard.cluster.survey().await?;
    let core = &call.guard.cluster.core;
    let read = core.read(|node| {
        let Ok(written) = node.open_token(token) else { return Vec::new() };
        let members = node.status(core.now()).into_iter();
        let is_departing = |id| node.control().departing().any(|entry| entry.node == id);
        members
            .filter(|it| it.entry.state != NodeState::Removed || is_departing(it.entry.node))
            .map(|member| {
                let lag = crdt::lag(&written, &member.visible);
                let why = if member.entry.state == NodeState::Removed {
                    "removed, and not known to have stopped".to_owned()
                } else {
                    format!("last heard {} s ago", member.heard_ms / 1000)
                };
                v1::NodeWait { node: member.entry.node.0, reached: lag == 0, lag, why }
            })
            .collect()
    });
    Ok(read.await?.0)
}

/// Adds a finished wait to the metrics.
pub(super) fn count(core: &Core, outcome: &WaitOutcome, started: Instant) {
    let result = outcome_name(outcome);
    core.metrics().waits.get_or_create(&metrics::Outcome { result }).inc();
    if outcome.is_success() {
        core.metrics().propagation.observe(started.elapsed().as_secs_f64());
    }
}

/// Returns the stage that the nodes must reach. The waits for names and the archive follow it.
fn stage(asked: v1::Stage) -> Stage {
    match asked {
        v1::Stage::Received => Stage::Received,
        v1::Stage::Durable => Stage::Durable,
        v1::Stage::Stable => Stage::Stable,
        v1::Stage::Visible
        | v1::Stage::Confirmed
        | v1::Stage::Archived
        | v1::Stage::Unspecified => Stage::Visible,
    }
}

/// A wait that began.
pub(crate) struct Begun {
    guard: Arc<Guard>,
    /// The caller's tokens, and the writes that they cover.
    tokens: String,
    token: VersionVector,
    wait: Wait,
    is_for_archive: bool,
    /// Names that must be confirmed as well.
    names: Option<NamesOf>,
    /// The writes whose answers carried the tokens.
    writes: Vec<Write>,
    deadline: Instant,
    /// A node's own wait has none.
    place: Option<Place>,
}

impl Begun {
    /// Waits for the outcome, and passes each change of the nodes' progress to `report`.
    pub(crate) async fn finish<F: Future>(
        self,
        report: impl Fn(v1::WaitProgress) -> F,
    ) -> Result<v1::WaitOutcome, Error> {
        let core = self.guard.cluster.core.clone();
        Ok(core.unless_closing(outcome(self, report)).await??)
    }
}

/// A write that is waited for. What it wrote is taken down as soon as it is here, as it may have
/// become stable when the wait ends.
struct Write {
    dot: Dot,
    written: Option<Written>,
    /// Whose the asker may hear of; of all if the asker is a node.
    account: Option<AccountId>,
}

impl Write {
    fn of(guard: &Guard, tokens: &str, account: Option<AccountId>) -> Result<Vec<Self>, Error> {
        if tokens.is_empty() {
            return Ok(Vec::new());
        }
        let writes = guard.cluster.core.peek(|node| {
            // That they open is known.
            let dots = node.writes_of(tokens).unwrap_or_default().into_iter();
            dots.map(|dot| Self { dot, written: node.identity().written(&dot), account }).collect()
        });
        writes.map_err(Error::from)
    }

    /// Takes down each of them when it arrives; ends when all are here.
    async fn arrive(guard: &Guard, writes: &mut [Self]) -> Result<(), Stopping> {
        let mut awaited: Vec<_> = writes.iter_mut().filter(|one| one.written.is_none()).collect();
        let mut changes = guard.cluster.core.changes();
        while !awaited.is_empty() {
            guard.cluster.core.peek(|node| {
                for write in awaited.extract_if(.., |write| covers(node.vector(), &write.dot)) {
                    write.written = node.identity().written(&write.dot);
                }
            })?;
            changes.changed().await?;
        }
        Ok(())
    }

    /// What became of it, by the time the wait ends.
    async fn fates(self, guard: &Guard) -> Option<Vec<v1::survival::Fate>> {
        let Self { dot, written, account } = self;
        let fates = guard.cluster.core.read(|node| {
            let written = written.or_else(|| node.identity().written(&dot))?;
            node.identity().fates(&written, account)
        });
        let (fates, _token) = fates.await.ok()?;
        Some(fates?.iter().map(fate).collect())
    }
}

fn fate(fate: &Fate) -> v1::survival::Fate {
    let Fate { survival, entity, field, by } = fate;
    let state = match survival {
        Survival::InEffect => v1::survival::fate::State::Unspecified,
        Survival::Superseded => v1::survival::fate::State::Superseded,
        Survival::Contested => v1::survival::fate::State::Contested,
    };
    let by = by.iter().map(|side| {
        format!("{} by {} at node {}: {}", side.call, side.person, side.node, side.label())
    });
    let what = format!("{} {}, {field}", entity.noun, entity.name);
    v1::survival::Fate { state: state.into(), what, by: by.collect() }
}

/// Returns the wait's result, and the fate of each write that it waited for.
async fn outcome<F: Future>(
    begun: Begun,
    report: impl Fn(v1::WaitProgress) -> F,
) -> Result<v1::WaitOutcome, Stopping> {
    let Begun {
        ref guard,
        tokens,
        token,
        wait,
        names,
        is_for_archive,
        mut writes,
        deadline,
        place: _held,
    } = begun;
    let started = Instant::now();
    let (mut outcome, mut reason) = tokio::select! {
        ended = end(guard, wait, names, deadline, report) => ended?,
        Some(lost) = guard.cluster.core.lost(&token) => {
            (WaitOutcome::Unsatisfiable { reason: lost.to_string() }, String::new())
        }
        Err(stopping) = Write::arrive(guard, &mut writes) => return Err(stopping),
    };
    if is_for_archive && outcome.is_success() {
        match archive::wait::anywhere(&guard.cluster, &token, deadline).await {
            Ok(()) => {}
            Err(error @ archive::wait::NotArchived::Off) => {
                outcome = WaitOutcome::Unsatisfiable { reason: error.to_string() };
            }
            Err(late) => {
                (outcome, reason) =
                    (WaitOutcome::TimedOut { missing: Vec::new() }, late.to_string());
            }
        }
    }
    // The writes that arrived may have taken the sequence numbers of lost ones.
    if let Err(lost @ TokenError::RolledBack) =
        guard.cluster.core.peek(|it| it.open_token(&tokens))?
    {
        (outcome, reason) =
            (WaitOutcome::Unsatisfiable { reason: lost.to_string() }, String::new());
    }
    count(&guard.cluster.core, &outcome, started);
    let archived = is_for_archive && outcome.is_success();
    let has_archive = guard.cluster.archive.is_some();
    let mut outcome = v1::WaitOutcome { archived, has_archive, ..wire_outcome(outcome) };
    outcome.node = guard.cluster.local.node;
    outcome.writers = guard.cluster.core.peek(writers)?;
    outcome.may_still_serve =
        guard.cluster.core.peek(|it| may_still_serve(it, &outcome.missing))?;
    if !reason.is_empty() {
        outcome.reason = reason;
    }
    let (mut fates, mut all_known) = (Vec::new(), !writes.is_empty());
    for write in writes {
        let known = write.fates(guard).await;
        all_known &= known.is_some();
        fates.extend(known.into_iter().flatten());
    }
    // Without fates it says that all of them are in effect.
    outcome.survival = (all_known || !fates.is_empty()).then_some(v1::Survival { fates });
    Ok(outcome)
}

/// Reports progress until the scope has the state and the names are decided, or the wait fails.
async fn end<F: Future>(
    guard: &Guard,
    mut wait: Wait,
    names: Option<NamesOf>,
    deadline: Instant,
    report: impl Fn(v1::WaitProgress) -> F,
) -> Result<(WaitOutcome, String), Stopping> {
    let outcome = loop {
        tokio::select! {
            biased;
            outcome = &mut wait.outcome => break outcome.map_err(|_| Stopping)?,
            Ok(()) = wait.progress.changed() => {
                let nodes = wait.progress.borrow_and_update().iter().map(node_wait).collect();
                report(v1::WaitProgress { nodes }).await;
            }
        }
    };
    match (outcome, names) {
        (outcome, Some(names)) if outcome.is_success() => {
            let left = deadline.saturating_duration_since(Instant::now());
            let verdict = name_claims::decided(&guard.cluster, &names, left).await?;
            let (of_names, reason) = names_outcome(verdict);
            Ok((if of_names.is_success() { outcome } else { of_names }, reason))
        }
        (outcome, _) => Ok((outcome, String::new())),
    }
}

/// Returns the missing nodes that were removed, and whose stop an operator must confirm.
fn may_still_serve(node: &Node, missing: &[v1::NodeWait]) -> Vec<v1::NodeWait> {
    let why = |entry: &RosterEntry| match (entry.role, node.control().lease(entry.node).promised_ms)
    {
        _ if entry.predates_restore() => "it is from before the restore, and may not have stopped",
        _ if entry.earlier_of.is_some() => "it is from before a move, and may not have stopped",
        (Role::Writer, _) => "this writer was removed, and has not confirmed its stop",
        (Role::Replica, 0) => "it was removed without a lease, and has not confirmed its stop",
        (Role::Replica, _) => "it was removed, and may renew its lease at a removed writer",
    };
    let is_missing = |entry: &&RosterEntry| missing.iter().any(|it| it.node == entry.node.0);
    let named = node.may_still_serve().filter(is_missing).take(REMOVED_SHOWN_MAX).map(|entry| {
        v1::NodeWait { node: entry.node.0, why: why(entry).to_owned(), ..Default::default() }
    });
    named.collect()
}

fn writers(node: &Node) -> Vec<v1::wait_outcome::Writer> {
    let writers = node.control().writers().map(|entry| v1::wait_outcome::Writer {
        node: entry.node.0,
        grpc_address: entry.grpc_address.clone(),
    });
    writers.collect()
}

/// What was decided about names, as the outcome of a wait; why, if that is short of time.
fn names_outcome(verdict: NameVerdict) -> (WaitOutcome, String) {
    match verdict {
        NameVerdict::Confirmed => (WaitOutcome::Propagated, String::new()),
        NameVerdict::Provisional => {
            let why = "names are not confirmed yet: they stay provisional".to_owned();
            (WaitOutcome::TimedOut { missing: Vec::new() }, why)
        }
        NameVerdict::Lost(lost) => {
            let shown = lost.iter().take(LOST_SHOWN_MAX).map(ToString::to_string);
            let mut reason = shown.collect::<Vec<_>>().join("; ");
            if lost.len() > LOST_SHOWN_MAX {
                reason.push_str("; and more");
            }
            (WaitOutcome::Unsatisfiable { reason }, String::new())
        }
    }
}

fn node_wait(wait: &NodeWait) -> v1::NodeWait {
    let NodeWait { node, reached, lag, why } = wait;
    v1::NodeWait { node: node.0, reached: *reached, lag: *lag, why: why.clone() }
}

fn wire_outcome(outcome: WaitOutcome) -> v1::WaitOutcome {
    let fenced = outcome.fenced().iter().map(node_wait).collect();
    let (result, missing, reason) = match outcome {
        WaitOutcome::Propagated | WaitOutcome::PropagatedWithFenced { .. } => {
            (WireResult::Propagated, Vec::new(), String::new())
        }
        WaitOutcome::TimedOut { missing } => (WireResult::TimedOut, missing, String::new()),
        WaitOutcome::Unsatisfiable { reason } => (WireResult::Unsatisfiable, Vec::new(), reason),
    };
    let missing = missing.iter().map(node_wait).collect();
    v1::WaitOutcome { result: result.into(), missing, reason, fenced, ..v1::WaitOutcome::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_stage_is_taken_for_an_earlier_one() {
        use v1::Stage::{Confirmed, Durable, Received, Stable, Unspecified, Visible};
        let stages = [Unspecified, Received, Durable, Visible, Confirmed, Stable].map(stage);
        assert_eq!(format!("{stages:?}"), "[Visible, Received, Durable, Visible, Visible, Stable]");
    }

    #[test]
    fn names_that_are_not_decided_in_time_are_a_timeout_that_says_so() {
        let (outcome, why) = names_outcome(NameVerdict::Provisional);
        assert_eq!(wire_outcome(outcome).result(), WireResult::TimedOut);
        assert!(why.contains("provisional"), "{why}");
    }
}
