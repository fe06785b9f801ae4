//! `Propagation`: when a change is where it should be.
//!
//! **Invariants.** The last event of a stream is its outcome. Who goes away cancels its wait.
//!
//! **Must not know:** how it is known.

use std::{
    cmp::Ordering,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use crdt::{Dot, VersionVector, covers};
use identity::{
    NameVerdict, NamesOf,
    merge::conflict::{Fate, Survival, Written},
};
use model::AccountId;
use node::{Node, NodeWait, Stage, WaitOutcome};
use rpc::v1::propagation_server::Propagation;
use tokio::{sync::mpsc, task::JoinSet};
use tokio_stream::Stream;
use tonic::{Request, Response, Status};
use wire::v1::{
    self, compare_tokens_reply::Order as WireOrder, wait_event::Event,
    wait_outcome::Result as WireResult,
};

use super::{Concern, Guard, Requester, authorize, counted, not_reached, stopping, who};
use crate::{
    cluster::name_claims,
    engine::handle::{Stopping, Wait, WaitRequest},
    observability::metrics,
    service::dispatch::{REACH_WITHIN, outcome_name},
};

/// Who may wait, and compare tokens.
pub(super) const WAIT: &str = "writ:WaitForPropagation";
/// The longest wait.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
/// What a wait lasts that does not say.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Lost names that an outcome tells, at most.
const LOST_SHOWN_MAX: usize = 20;
/// Events that wait for a client.
const EVENTS_MAX: usize = 4;

/// The service.
pub struct Propagations {
    guard: Arc<Guard>,
}

impl Propagations {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>) -> Self {
        Self { guard }
    }

    /// Refuses who may not wait. The right to may be part of what the tokens stand for; who has it
    /// already hears of progress at once, however far behind this node is.
    async fn authorize_wait(&self, who: &Requester, tokens: &str) -> Result<(), Status> {
        let authorized = authorize(&self.guard, who, WAIT, Concern::Account).await;
        if authorized.is_ok() || tokens.is_empty() {
            return authorized;
        }
        self.guard.cluster.core.reached(tokens, REACH_WITHIN).await.map_err(not_reached)?;
        authorize(&self.guard, who, WAIT, Concern::Account).await
    }

    /// Runs a wait without progress events, for the HTTP API.
    pub(crate) async fn wait(
        &self,
        requester: &Requester,
        request: &v1::WaitRequest,
    ) -> Result<v1::WaitOutcome, Status> {
        self.authorize_wait(requester, &request.consistency_token).await?;
        let begun = self.begin(request, requester).await?;
        let (closed, _) = mpsc::channel(1);
        let ended = self.guard.cluster.core.unless_closing(outcome(&self.guard, begun, &closed));
        ended.await.flatten().map_err(stopping)
    }

    async fn begin(&self, request: &v1::WaitRequest, who: &Requester) -> Result<Begun, Status> {
        let scope = node::parse_scope(&request.scope)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let stage = stage(request.stage());
        let timeout = match request.timeout_ms {
            0 => TIMEOUT,
            ms => Duration::from_millis(u64::from(ms)).min(TIMEOUT_MAX),
        };
        let token = self.token(&request.consistency_token).await?;
        let account = match who {
            Requester::Caller(caller, _) => Some(caller.account),
            Requester::Own => None,
        };
        let names = (request.stage() == v1::Stage::Confirmed)
            .then(|| NamesOf::Account { account, upto: token.clone() });
        let writes = Write::of(&self.guard, &request.consistency_token, account)?;
        let request = WaitRequest { token, scope, stage, timeout };
        let wait = self.guard.cluster.core.wait(request).await.map_err(stopping)?;
        Ok(Begun { wait, names, writes, deadline: Instant::now() + timeout })
    }

    /// What tokens cover; without any, what this node has.
    async fn token(&self, text: &str) -> Result<VersionVector, Status> {
        let opened = self.guard.cluster.core.read(|node| {
            if text.is_empty() { Ok(node.vector().clone()) } else { node.open_token(text) }
        });
        let (opened, _token) = opened.await.map_err(stopping)?;
        opened.map_err(|error| Status::invalid_argument(error.to_string()))
    }
}

/// How far the nodes must be; names are waited for after that.
fn stage(asked: v1::Stage) -> Stage {
    match asked {
        v1::Stage::Received => Stage::Received,
        v1::Stage::Durable => Stage::Durable,
        v1::Stage::Stable => Stage::Stable,
        v1::Stage::Visible | v1::Stage::Confirmed | v1::Stage::Unspecified => Stage::Visible,
    }
}

/// A wait that began.
struct Begun {
    wait: Wait,
    /// Names that must be confirmed as well.
    names: Option<NamesOf>,
    /// The writes whose answers carried the tokens.
    writes: Vec<Write>,
    deadline: Instant,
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
    fn of(guard: &Guard, tokens: &str, account: Option<AccountId>) -> Result<Vec<Self>, Status> {
        if tokens.is_empty() {
            return Ok(Vec::new());
        }
        let writes = guard.cluster.core.peek(|node| {
            // That they open is known.
            let dots = node.writes_of(tokens).unwrap_or_default().into_iter();
            dots.map(|dot| Self { dot, written: node.identity().written(&dot), account }).collect()
        });
        writes.map_err(stopping)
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
        let author = side.author_arn.clone().unwrap_or_else(|| side.author.to_string());
        format!("{} by {author} at node {}: {}", side.action, side.node, side.value)
    });
    let what = format!("{} {}, {field}", entity.noun, entity.name);
    v1::survival::Fate { state: state.into(), what, by: by.collect() }
}

/// A wait's events. The task that tells them ends with the wait, or with this.
pub struct Events {
    events: mpsc::Receiver<Result<v1::WaitEvent, Status>>,
    _reporter: JoinSet<()>,
}

impl Stream for Events {
    type Item = Result<v1::WaitEvent, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.events.poll_recv(context)
    }
}

#[tonic::async_trait]
impl Propagation for Propagations {
    type WaitForPropagationStream = Events;

    async fn wait_for_propagation(
        &self,
        request: Request<v1::WaitRequest>,
    ) -> Result<Response<Events>, Status> {
        counted(&self.guard, "WaitForPropagation", async {
            let who = who(&self.guard, &request)?;
            self.authorize_wait(&who, &request.get_ref().consistency_token).await?;
            let wait = self.begin(request.get_ref(), &who).await?;
            let (events, receiver) = mpsc::channel(EVENTS_MAX);
            let mut reporter = JoinSet::new();
            reporter.spawn(report(Arc::clone(&self.guard), wait, events));
            Ok(Events { events: receiver, _reporter: reporter })
        })
        .await
    }

    async fn compare_tokens(
        &self,
        request: Request<v1::CompareTokensRequest>,
    ) -> Result<Response<v1::CompareTokensReply>, Status> {
        counted(&self.guard, "CompareTokens", async {
            let who = who(&self.guard, &request)?;
            authorize(&self.guard, &who, WAIT, Concern::Account).await?;
            let v1::CompareTokensRequest { one, other } = request.get_ref();
            let order = self.guard.cluster.core.peek(|node| node.tokens().compare(one, other));
            let order = order.map_err(stopping)?;
            let order = order.map_err(|error| Status::invalid_argument(error.to_string()))?;
            Ok(v1::CompareTokensReply { order: wire_order(order).into() })
        })
        .await
    }
}

fn wire_order(order: Option<Ordering>) -> WireOrder {
    match order {
        Some(Ordering::Equal) => WireOrder::Equal,
        Some(Ordering::Less) => WireOrder::Before,
        Some(Ordering::Greater) => WireOrder::After,
        None => WireOrder::Concurrent,
    }
}

type EventSender = mpsc::Sender<Result<v1::WaitEvent, Status>>;

async fn report(guard: Arc<Guard>, begun: Begun, events: EventSender) {
    let outcome = guard.cluster.core.unless_closing(outcome(&guard, begun, &events));
    let last = tokio::select! {
        outcome = outcome => outcome.flatten().map_err(stopping),
        () = events.closed() => return,
    };
    let _gone = events.send(last.map(|outcome| event(Event::Outcome(outcome)))).await;
}

/// All that is told at a wait's end.
async fn outcome(
    guard: &Guard,
    begun: Begun,
    events: &EventSender,
) -> Result<v1::WaitOutcome, Stopping> {
    let Begun { wait, names, mut writes, deadline } = begun;
    let started = Instant::now();
    let (outcome, reason) = tokio::select! {
        ended = end(guard, wait, names, deadline, events) => ended?,
        Err(stopping) = Write::arrive(guard, &mut writes) => return Err(stopping),
    };
    let metrics = guard.cluster.core.metrics();
    let result = outcome_name(&outcome);
    metrics.waits.get_or_create(&metrics::Outcome { result }).inc();
    if outcome.is_success() {
        metrics.propagation.observe(started.elapsed().as_secs_f64());
    }
    let mut outcome = wire_outcome(outcome);
    outcome.node = guard.cluster.local.node;
    outcome.writers = guard.cluster.core.peek(writers)?;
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

/// Tells of progress until the scope is there and the names are decided, or that cannot be had.
async fn end(
    guard: &Guard,
    mut wait: Wait,
    names: Option<NamesOf>,
    deadline: Instant,
    events: &EventSender,
) -> Result<(WaitOutcome, String), Stopping> {
    let outcome = loop {
        tokio::select! {
            biased;
            outcome = &mut wait.outcome => break outcome.map_err(|_| Stopping)?,
            Ok(()) = wait.progress.changed() => {
                let nodes = wait.progress.borrow_and_update().iter().map(node_wait).collect();
                let progress = event(Event::Progress(v1::WaitProgress { nodes }));
                let _gone = events.send(Ok(progress)).await;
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

fn event(event: Event) -> v1::WaitEvent {
    v1::WaitEvent { event: Some(event) }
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
