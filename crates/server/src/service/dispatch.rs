//! One call of the AWS API, from an authenticated caller's form to XML: for the HTTP listener and
//! for gRPC's `Reads.Query`.
//!
//! **Invariants.** An answer is durable, and carries the token of the state it is from. What was
//! written and has not propagated in time is told as exactly that.
//!
//! **Must not know:** HTTP, signatures, what a command means.

mod absence;
mod instance;
mod passwords;
mod query;
mod strict;
mod until;
mod withdraw;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use aws_api::{
    ApiError, Call, Service,
    protocol::{form::Form, json::Format},
    sigv4::AuthError,
};
use identity::{Caller, Command, ConflictId, Issue, MfaRefusal, Query, Reply, RequestContext};
use node::{Refusal, Scope, WaitOutcome};
use tracing::Instrument as _;

pub(crate) use self::strict::{Announced, finish_wait};
pub(super) use self::until::read_everywhere;
use self::{
    passwords::{guess, hash_passwords, too_many},
    query::answer,
};
use super::{
    Error,
    call::{Guard, Written, with_ctx},
    replies::{Layer, Read, Replies},
};
use crate::{
    audit::{
        self, Audit,
        call::Outcome,
        record::{Action, Forwarder, Record},
    },
    authn::{
        federation::{self, Federation},
        instance::UsedProofs,
        outbound_federation,
        throttle::Throttle,
    },
    cluster::{Cluster, read_barrier},
    engine::handle::{Core, Execute, Stopping},
    runtime::clock,
    usage::{credential_reports::ReportCache, service_uses::ServiceUses},
};

/// How long a request waits for the state that its token asks for.
pub const REACH_WITHIN: Duration = Duration::from_secs(5);

/// The state that the execution of calls needs.
pub struct Dispatcher {
    pub(crate) guard: Arc<Guard>,
    pub(crate) replies: Replies,
    pub(super) federation: Federation,
    throttle: Throttle,
    used_proofs: UsedProofs,
    reports: ReportCache,
}

impl Dispatcher {
    /// Returns a dispatcher. `audit` is `None` if the audit trail is turned off.
    pub fn new(
        cluster: Arc<Cluster>,
        audit: Option<Arc<Audit>>,
        service_uses: Arc<ServiceUses>,
        federation: Federation,
    ) -> Self {
        let (throttle, reports) = (Throttle::default(), ReportCache::default());
        let used_proofs = UsedProofs::default();
        let replies = Replies::new(cluster.core.metrics());
        let guard = Arc::new(Guard::new(cluster, audit, service_uses));
        Self { guard, replies, federation, throttle, used_proofs, reports }
    }
}

/// One call.
pub struct Request {
    /// Who asks; `None` if nobody signed it.
    pub caller: Option<Caller>,
    /// From where, how.
    pub context: RequestContext,
    /// Its id.
    pub request_id: String,
    /// What.
    pub form: Form,
    /// The state to answer from, at least: consistency tokens.
    pub token: Option<String>,
    /// What must be so before anybody is told anything.
    pub until: Until,
    /// The encoding of the reply.
    pub format: Format,
}

/// What must be so before a call is answered, besides that what it tells is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Until {
    /// Whether this node must have all that any writer has answered with, before it looks at the
    /// call.
    pub latest: bool,
    /// Who must have what the call wrote.
    pub visible: Option<Scope>,
    /// Whether the name that it gave must be confirmed.
    pub confirmed: bool,
    /// Whether answers to reads, too, tell only what every serving node has.
    pub propagated: bool,
}

/// Whether a call came through `/~strict/`, which replaces its [`Until`].
#[derive(Clone, Default)]
pub(crate) enum Mode {
    #[default]
    AsAsked,
    Strict(Option<Arc<Announced>>),
}

/// The way by which a call reached this node.
#[derive(Clone, Default)]
pub(crate) struct Route {
    pub(crate) mode: Mode,
    pub(crate) forwarder: Option<Forwarder>,
}

/// What a call comes to.
pub struct Answer {
    /// The body: XML, or JSON from a service that answers so.
    pub body: String,
    /// Which of the two it is.
    pub content_type: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// The token of the state that it is from; empty if there is none.
    pub token: String,
    /// The action, if it is one.
    pub action: &'static str,
    /// `ok` or the error's code.
    pub code: &'static str,
    /// Open conflicts about what it shows: of a contested value it has one side.
    pub contested: Vec<ConflictId>,
    /// The read replicas that the call's wait reported as fenced.
    pub fenced: Vec<crdt::NodeId>,
    /// Whether the call had no effect, so that a listener may still refuse it.
    pub is_read: bool,
}

/// A reply, the token of the state that it is from, and the conflicts about what it shows.
struct Done {
    reply: Reply,
    token: String,
    contested: Vec<ConflictId>,
    fenced: Vec<crdt::NodeId>,
    /// A long read keeps its turn until its reply is rendered.
    turn: Option<tokio::sync::OwnedSemaphorePermit>,
}

impl From<(Reply, String)> for Done {
    fn from((reply, token): (Reply, String)) -> Self {
        Self { reply, token, contested: Vec::new(), fenced: Vec::new(), turn: None }
    }
}

/// A refusal, and the token of what was done all the same.
struct Refused {
    error: ApiError,
    token: Option<String>,
}

impl<E: Into<Error>> From<E> for Refused {
    fn from(error: E) -> Self {
        Self { error: error.into().api, token: None }
    }
}

/// Runs a call to its end, even if the client disconnects. It keeps `held`, the request's share of
/// the listener's capacity, until then.
pub async fn call(
    dispatcher: &Arc<Dispatcher>,
    request: Request,
    held: impl Send + 'static,
) -> Answer {
    run(dispatcher, request, held).await.0
}

/// As [`call`], for any route. Only the sequencer and read replicas run strict calls.
pub(crate) async fn call_by(
    route: Route,
    dispatcher: &Arc<Dispatcher>,
    request: Box<Request>,
    held: impl Send + 'static,
) -> Answer {
    run_in(route, dispatcher, request, Box::new(held)).await.0
}

/// As [`call`], and also returns the error that the answer encodes.
pub(super) async fn run(
    dispatcher: &Arc<Dispatcher>,
    request: Request,
    held: impl Send + 'static,
) -> (Answer, Option<ApiError>) {
    run_in(Route::default(), dispatcher, Box::new(request), Box::new(held)).await
}

async fn run_in(
    route: Route,
    dispatcher: &Arc<Dispatcher>,
    request: Box<Request>,
    held: Box<dyn Send>,
) -> (Answer, Option<ApiError>) {
    let service = request.form.service().unwrap_or(Service::Iam);
    let (request_id, format) = (request.request_id.clone(), request.format);
    // Spawning moves a future several times, so it gets only a pointer.
    let task = Box::pin(recorded(route, Arc::clone(dispatcher), request, held));
    match tokio::spawn(task.in_current_span()).await {
        Ok(answer) => answer,
        Err(_) => {
            let error = Error::from(Stopping).api;
            (Box::pin(refuse(dispatcher, service, format, &error, &request_id)).await, Some(error))
        }
    }
}

async fn recorded(
    route: Route,
    dispatcher: Arc<Dispatcher>,
    request: Box<Request>,
    _held: Box<dyn Send>,
) -> (Answer, Option<ApiError>) {
    let (dispatcher, guard) = (&dispatcher, &dispatcher.guard);
    let service = request.form.service().unwrap_or(Service::Iam);
    let (request_id, format) = (request.request_id.clone(), request.format);
    let parsed = aws_api::parse(service, &request.form);
    let action = parsed.as_ref().ok().and_then(|_| aws_api::action(service, &request.form));
    let action = action.unwrap_or("Unknown");
    if let (Ok(_), Some(caller)) = (&parsed, &request.caller) {
        let used = [service.name(), action].join(":");
        guard.service_uses.called(caller, &used, &request.context.region);
    }
    let caller = request.caller.as_ref();
    let Request { context, form, .. } = &*request;
    let audited = audit::call::Request { caller, context, request_id: &request_id, form };
    let (begun, parsed) = if let Ok(Call::Instance(proof)) = parsed {
        Box::pin(instance::admit(dispatcher, &audited, route.forwarder, proof)).await
    } else {
        let (record, effect) = audited.record(parsed.as_ref().ok());
        let record = Record { action: Action::aws(form, route.forwarder), ..record };
        (guard.begin(record, effect).await, parsed)
    };
    let (recording, parsed) = match begun {
        Ok(recording) => (recording, parsed),
        Err(error) => (None, Err(error.api)),
    };
    let read = caller.filter(|_| matches!(&parsed, Ok(Call::Query(query)) if !query.issues()));
    let read = read.map(|caller| Read(caller.account, Layer::Aws, action));
    let may_wait = request.until != Until::default() || matches!(route.mode, Mode::Strict(_));
    let account = caller.filter(|_| may_wait).map(|caller| caller.account);
    let (_place, parsed) = match account.map(|account| guard.waiting.admit(account)).transpose() {
        Ok(place) => (place, parsed),
        Err(error) => (None, Err(error)),
    };
    let result = match (parsed, route.mode) {
        (Ok(parsed), Mode::AsAsked) => carry_out(dispatcher, request, parsed).await,
        (Ok(parsed), Mode::Strict(announced)) => {
            Box::pin(strict::carry_out(dispatcher, request, parsed, announced)).await
        }
        (Err(error), _) => Err(error.into()),
    };
    // The audit record is always read from the service's own encoding.
    let converted = result.as_ref().ok().filter(|_| format.converts(service));
    let converted = converted.map(|done| aws_api::render_json(action, &done.reply, &request_id));
    let (answer, error) = match result {
        Ok(done) => {
            (rendered(dispatcher, (service, action, format), done, read, &request_id), None)
        }
        Err(Refused { error, token }) => (
            refused(dispatcher, service, format, action, &error, token, &request_id).await,
            Some(error),
        ),
    };
    if let Some(recording) = recording {
        let outcome = error.as_ref().map_or(Outcome::Done(&answer.body), Outcome::Refused);
        audit::call::end(guard.audit.as_deref(), recording, outcome, &answer.token).await;
    }
    (Answer { body: converted.unwrap_or(answer.body), ..answer }, error)
}

fn rendered(
    dispatcher: &Dispatcher,
    (service, action, format): (Service, &'static str, Format),
    Done { reply, token, contested, fenced, turn: _turn }: Done,
    read: Option<Read>,
    request_id: &str,
) -> Answer {
    let body = aws_api::render(service, action, &reply, request_id);
    read.inspect(|read| dispatcher.replies.built(*read, body.len()));
    let (content_type, is_read) = (format.content_type(service), read.is_some());
    Answer {
        body,
        content_type,
        status: 200,
        token,
        action,
        code: "ok",
        contested,
        fenced,
        is_read,
    }
}

/// The answer to what is refused before anybody is known to ask.
pub async fn refuse(
    dispatcher: &Dispatcher,
    service: Service,
    format: Format,
    error: &ApiError,
    request_id: &str,
) -> Answer {
    refused(dispatcher, service, format, "Unknown", error, None, request_id).await
}

async fn refused(
    dispatcher: &Dispatcher,
    service: Service,
    format: Format,
    action: &'static str,
    error: &ApiError,
    token: Option<String>,
    request_id: &str,
) -> Answer {
    let token = match token {
        Some(token) => token,
        None => dispatcher
            .guard
            .cluster
            .core
            .read(|_| ())
            .await
            .map(|((), token)| token)
            .unwrap_or_default(),
    };
    let body = format.error_response(service, error, request_id);
    let content_type = format.content_type(service);
    let (status, code) = (error.status, error.code);
    Answer {
        body,
        content_type,
        status,
        token,
        action,
        code,
        contested: Vec::new(),
        fenced: Vec::new(),
        is_read: false,
    }
}

async fn carry_out(
    dispatcher: &Dispatcher,
    request: Box<Request>,
    call: Call,
) -> Result<Done, Refused> {
    if let Some(token) = &request.token {
        Box::pin(reached(&dispatcher.guard.cluster.core, token)).await?;
    }
    // INVARIANT: who is nobody yet does not make this node ask others.
    if request.until.latest && request.caller.is_some() {
        let reached =
            Box::pin(read_barrier::reached(&dispatcher.guard.cluster, REACH_WITHIN)).await;
        reached.map_err(Error::unavailable)?;
    }
    perform(dispatcher, request, call, None).await
}

/// Runs a call once this node has the state that it needs.
async fn perform(
    dispatcher: &Dispatcher,
    request: Box<Request>,
    call: Call,
    announced: Option<&Announced>,
) -> Result<Done, Refused> {
    let caller = || {
        let missing = || ApiError::from(AuthError::MissingAuthenticationToken);
        request.caller.as_ref().ok_or_else(missing)
    };
    // A task is made and moved for each call, and has room for whatever could be done in it. Most
    // calls read: what others need is put elsewhere.
    match call {
        Call::Federated(call) => {
            let answer = federation::answer_with_id(
                &dispatcher.guard.cluster.core,
                &dispatcher.federation,
                (&request.context, request.request_id.clone()),
                &call,
            );
            Ok(Box::pin(answer).await?.into())
        }
        Call::Instance(proof) => Box::pin(instance::issue(dispatcher, *request, *proof)).await,
        Call::Query(mut query) => {
            let caller = caller()?;
            if let Query::GenerateCredentialReport(generate) = &mut query {
                generate.kept = dispatcher.reports.has(caller.account, clock::wall());
            }
            let answered = if query.issues() {
                Box::pin(issue(dispatcher, &request, caller, query)).await
            } else if request.until.propagated {
                Box::pin(absence::read(dispatcher, &request, caller, &query)).await
            } else {
                answer(dispatcher, &request, caller, &query).await
            };
            if request.until.propagated {
                Box::pin(until::everywhere(&dispatcher.guard.cluster, caller, answered)).await
            } else {
                answered
            }
        }
        Call::Command(command) => {
            let caller = caller()?;
            Box::pin(write_and_wait(dispatcher, &request, (caller, command), announced)).await
        }
    }
}

/// Issues a session. Like a read, it waits for no scope: the session works at other nodes at once.
async fn issue(
    dispatcher: &Dispatcher,
    Request { context, request_id, .. }: &Request,
    caller: &Caller,
    query: Query,
) -> Result<Done, Refused> {
    let command = Command::Issue(Box::new(Issue::Signed(Box::new(query))));
    let (caller, request, request_id) = (caller.clone(), context.clone(), request_id.clone());
    let written =
        dispatcher.guard.execute(Execute { caller, request, request_id, command }).await?;
    Ok(written.map_err(|refusal| Error::for_http(&refusal, context))?.into())
}

/// Makes a write, then waits as the path prefix asks.
async fn write_and_wait(
    dispatcher: &Dispatcher,
    request: &Request,
    (caller, command): (&Caller, Command),
    announced: Option<&Announced>,
) -> Result<Done, Refused> {
    let cluster = &dispatcher.guard.cluster;
    let Until { latest: _, visible, confirmed, propagated: _ } = request.until.clone();
    visible.iter().try_for_each(|scope| until::can_propagate(cluster, scope))?;
    let (mut reply, token) = match &visible {
        Some(scope) => {
            Box::pin(absence::write_in(dispatcher, request, (caller, command), scope)).await?
        }
        None => write(dispatcher, request, caller, command).await?,
    };
    if let Reply::RegisterInstance(new) = &mut reply {
        new.token.consistency_token.clone_from(&token);
    }
    let mut fenced = Vec::new();
    let waited = async {
        // Only this node can withdraw a secret.
        if let Some(announced) = announced.filter(|_| !withdraw::has_secret(&reply)) {
            announced.leave_wait();
        } else if let Some(scope) = visible {
            fenced = Box::pin(until::propagated(cluster, scope, &token)).await?;
        }
        if confirmed { Box::pin(until::confirmed(cluster, &token)).await } else { Ok(()) }
    };
    if let Err(mut refused) = waited.await {
        let call = (caller.clone(), request.context.clone(), request.request_id.clone());
        Box::pin(withdraw::withdraw(&dispatcher.guard, call, &reply, &mut refused)).await;
        return Err(refused);
    }
    Ok(Done { fenced, ..(reply, token).into() })
}

/// Waits until this node has what a token stands for.
///
/// # Errors
/// When the token is none, or that takes too long.
pub async fn reached(core: &Core, token: &str) -> Result<(), ApiError> {
    core.reached(token, REACH_WITHIN).await.map_err(|error| Error::from(error).api)
}

async fn write(
    dispatcher: &Dispatcher,
    request: &Request,
    caller: &Caller,
    command: Command,
) -> Result<Written, Refused> {
    let written = try_write(dispatcher, request, caller, command).await?;
    Ok(written.map_err(|refusal| Error::for_http(&refusal, &request.context))?)
}

/// The inner error is the node's refusal.
async fn try_write(
    dispatcher: &Dispatcher,
    Request { context, request_id, .. }: &Request,
    caller: &Caller,
    mut command: Command,
) -> Result<Result<Written, Refusal>, Refused> {
    let tries = guess(&command).map(|guess| (caller.account, caller.unique_id(), guess));
    if let Some(who @ (_, _, guess)) = tries {
        dispatcher.throttle.begin(who, Instant::now()).map_err(|wait| too_many(guess, wait))?;
    }
    if !command.passwords().is_empty() {
        command = Box::pin(hash_passwords(dispatcher, caller, context, command)).await?;
    }
    if matches!(command, Command::EnableOutboundWebIdentityFederation(_)) {
        let (core, url) =
            (&dispatcher.guard.cluster.core, dispatcher.federation.issuer_url.as_deref());
        command =
            Box::pin(outbound_federation::prepare(core, url, caller, context, command)).await?;
    }
    let (caller, request, request_id) = (caller.clone(), context.clone(), request_id.clone());
    let execute = Execute { caller, request, request_id, command };
    let written = dispatcher.guard.execute(execute).await?.inspect_err(|refusal| {
        use identity::Error as E;
        let wrong = [E::Mfa(MfaRefusal::Code), E::WrongPassword].map(Refusal::Identity);
        if !wrong.contains(refusal) {
            tries.into_iter().for_each(|who| dispatcher.throttle.was_none(who));
        }
    });
    if written.is_ok() {
        tries.into_iter().for_each(|guesser| dispatcher.throttle.succeeded(guesser));
    }
    Ok(written)
}

/// How a wait ended, as metrics name it.
pub fn outcome_name(outcome: &WaitOutcome) -> &'static str {
    match outcome {
        WaitOutcome::Propagated => "propagated",
        WaitOutcome::PropagatedWithFenced { .. } => "propagated_with_fenced",
        WaitOutcome::TimedOut { .. } => "timed_out",
        WaitOutcome::Unsatisfiable { .. } => "unsatisfiable",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_task_of_a_call_is_small() {
        fn size<F>(_: impl FnOnce(Arc<Dispatcher>, Request) -> F) -> usize {
            size_of::<F>()
        }
        let size = size(|dispatcher, request| {
            recorded(Route::default(), dispatcher, Box::new(request), Box::new(()))
        });
        assert!(size <= 6 << 10, "{size}");
    }
}
