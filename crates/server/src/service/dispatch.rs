//! One call of the AWS API, from an authenticated caller's form to XML: for the HTTP listener and
//! for gRPC's `Reads.Query`.
//!
//! **Invariants.** An answer is durable, and carries the token of the state it is from. What was
//! written and has not propagated in time is told as exactly that.
//!
//! **Must not know:** HTTP, signatures, what a command means.

mod instance;
mod passwords;
mod until;
mod withdraw;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use aws_api::{
    ApiError, Call, Fault, Service,
    protocol::{form::Form, json::Format},
    sigv4::AuthError,
};
use identity::{
    Caller, Command, ConflictId, Ctx, MfaRefusal, Query, Reply, RequestContext,
    reports::credential_report::{Generated, Report},
};
use model::AccountId;
use node::{Refusal, Scope, WaitOutcome};
use tracing::Instrument as _;
use wire::v1::ControlRefusal;

use self::passwords::{guess, hash_passwords, too_many};
use crate::{
    audit::{self, Audit, call::Outcome},
    authn::{
        federation::{self, Federation, NoSession},
        instance::UsedProofs,
        outbound_federation,
        throttle::Throttle,
    },
    cluster::{
        Cluster,
        control::{self, CommandError},
        raft::ProposeError,
        read_barrier,
    },
    engine::handle::{Core, Execute, Executed, NoAnswer, NotReached, Stopping},
    runtime::{clock, random},
    usage::{
        credential_reports::{NoReport, ReportCache},
        service_uses::ServiceUses,
    },
};

/// How long a request waits for the state that its token asks for.
pub const REACH_WITHIN: Duration = Duration::from_secs(5);

/// The state that the execution of calls needs.
pub struct Dispatcher {
    pub(crate) cluster: Arc<Cluster>,
    audit: Option<Arc<Audit>>,
    service_uses: Arc<ServiceUses>,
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
        Self { cluster, audit, service_uses, federation, throttle, used_proofs, reports }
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
}

/// A reply, the token of the state that it is from, and the conflicts about what it shows.
struct Done {
    reply: Reply,
    token: String,
    contested: Vec<ConflictId>,
    fenced: Vec<crdt::NodeId>,
}

impl From<(Reply, String)> for Done {
    fn from((reply, token): (Reply, String)) -> Self {
        Self { reply, token, contested: Vec::new(), fenced: Vec::new() }
    }
}

/// A refusal, and the token of what was done all the same.
struct Refused {
    error: ApiError,
    token: Option<String>,
}

impl From<ApiError> for Refused {
    fn from(error: ApiError) -> Self {
        Self { error, token: None }
    }
}

impl From<NoAnswer> for Refused {
    fn from(error: NoAnswer) -> Self {
        ApiError::service_unavailable(error.to_string()).into()
    }
}

impl From<Stopping> for Refused {
    fn from(error: Stopping) -> Self {
        ApiError::service_unavailable(error.to_string()).into()
    }
}

/// Carries a call out, also if who asked goes away meanwhile: its record tells how it ended. What
/// the request takes up of what all share is held until then.
pub async fn call(
    dispatcher: &Arc<Dispatcher>,
    request: Request,
    held: impl Send + 'static,
) -> Answer {
    let service = request.form.service().unwrap_or(Service::Iam);
    let (request_id, format) = (request.request_id.clone(), request.format);
    let carried_out =
        tokio::spawn(recorded(Arc::clone(dispatcher), request, held).in_current_span());
    match carried_out.await {
        Ok(answer) => answer,
        Err(_) => {
            refuse(dispatcher, service, format, &Refused::from(Stopping).error, &request_id).await
        }
    }
}

async fn recorded(dispatcher: Arc<Dispatcher>, request: Request, _held: impl Send) -> Answer {
    let dispatcher = &dispatcher;
    let service = request.form.service().unwrap_or(Service::Iam);
    let (request_id, format) = (request.request_id.clone(), request.format);
    let parsed = aws_api::parse(service, &request.form);
    let action = parsed.as_ref().ok().and_then(|_| aws_api::action(service, &request.form));
    let action = action.unwrap_or("Unknown");
    if let (Ok(_), Some(caller)) = (&parsed, &request.caller) {
        let used = format!("{}:{action}", service.name());
        dispatcher.service_uses.called(caller, &used, &request.context.region);
    }
    let (audit, caller) = (dispatcher.audit.as_deref(), request.caller.as_ref());
    let Request { context, form, .. } = &request;
    let audited = audit::call::Request { caller, context, request_id: &request_id, form };
    let core = &dispatcher.cluster.core;
    let (begun, parsed) = if let Ok(Call::Instance(proof)) = parsed {
        Box::pin(instance::admit(dispatcher, &audited, proof)).await
    } else {
        (audit::call::begin(audit, core, &audited, parsed.as_ref().ok()).await, parsed)
    };
    let recording = match begun {
        Ok(recording) => recording,
        Err(error) => {
            let error = ApiError::service_unavailable(error.to_string());
            return refused(dispatcher, service, format, action, &error, None, &request_id).await;
        }
    };
    let result = match parsed {
        Ok(parsed) => carry_out(dispatcher, Box::new(request), parsed).await,
        Err(error) => Err(error.into()),
    };
    // The audit record is always read from the service's own encoding.
    let converted = result.as_ref().ok().filter(|_| format.converts(service));
    let converted = converted.map(|done| aws_api::render_json(action, &done.reply, &request_id));
    let (answer, error) = match result {
        Ok(Done { reply, token, contested, fenced }) => {
            let body = aws_api::render(service, action, &reply, &request_id);
            let (content_type, status) = (format.content_type(service), 200);
            let code = "ok";
            (Answer { body, content_type, status, token, action, code, contested, fenced }, None)
        }
        Err(Refused { error, token }) => (
            refused(dispatcher, service, format, action, &error, token, &request_id).await,
            Some(error),
        ),
    };
    if let Some(recording) = recording {
        let outcome = error.as_ref().map_or(Outcome::Done(&answer.body), Outcome::Refused);
        audit::call::end(audit, recording, outcome, &answer.token).await;
    }
    Answer { body: converted.unwrap_or(answer.body), ..answer }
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
        None => {
            dispatcher.cluster.core.read(|_| ()).await.map(|((), token)| token).unwrap_or_default()
        }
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
    }
}

async fn carry_out(
    dispatcher: &Dispatcher,
    request: Box<Request>,
    call: Call,
) -> Result<Done, Refused> {
    if let Some(token) = &request.token {
        reached(&dispatcher.cluster.core, token).await?;
    }
    // INVARIANT: who is nobody yet does not make this node ask others.
    if request.until.latest && request.caller.is_some() {
        let reached = Box::pin(read_barrier::reached(&dispatcher.cluster, REACH_WITHIN)).await;
        reached.map_err(|why| ApiError::service_unavailable(why.to_string()))?;
    }
    let caller = || {
        let missing = || ApiError::from(AuthError::MissingAuthenticationToken);
        request.caller.clone().ok_or_else(missing)
    };
    // A task is made and moved for each call, and has room for whatever could be done in it. Most
    // calls read: what others need is put elsewhere.
    match call {
        Call::Federated(call) => {
            let answer = federation::answer(
                &dispatcher.cluster.core,
                &dispatcher.federation,
                &request.context,
                &call,
            );
            Box::pin(answer).await.map(Done::from).map_err(no_session)
        }
        Call::Instance(proof) => Box::pin(instance::issue(dispatcher, *request, *proof)).await,
        Call::Query(mut query) => {
            let caller = caller()?;
            if let Query::GenerateCredentialReport(generate) = &mut query {
                generate.kept = dispatcher.reports.has(caller.account, clock::wall());
            }
            let answered = answer(dispatcher, &request, &caller, &query).await;
            if request.until.propagated {
                Box::pin(until::everywhere(&dispatcher.cluster, &caller, answered)).await
            } else {
                answered
            }
        }
        Call::Command(command) => {
            let caller = caller()?;
            Box::pin(write_and_wait(dispatcher, *request, caller, command)).await
        }
    }
}

/// Makes a write, then waits as the path prefix asks.
async fn write_and_wait(
    dispatcher: &Dispatcher,
    request: Request,
    caller: Caller,
    command: Command,
) -> Result<Done, Refused> {
    let cluster = &dispatcher.cluster;
    let Until { latest: _, visible, confirmed, propagated: _ } = request.until.clone();
    visible.iter().try_for_each(|scope| until::can_propagate(cluster, scope))?;
    let call = (caller.clone(), request.context.clone(), request.request_id.clone());
    let (mut reply, token) = write(dispatcher, request, caller, command).await?;
    if let Reply::RegisterInstance(new) = &mut reply {
        new.token.consistency_token.clone_from(&token);
    }
    let mut fenced = Vec::new();
    let waited = async {
        if let Some(scope) = visible {
            fenced = until::propagated(cluster, scope, &token).await?;
        }
        if confirmed { until::confirmed(cluster, &token).await } else { Ok(()) }
    };
    if let Err(mut refused) = waited.await {
        withdraw::withdraw(cluster, call, &reply, &mut refused).await;
        return Err(refused);
    }
    Ok(Done { reply, token, contested: Vec::new(), fenced })
}

/// Waits until this node has what a token stands for.
///
/// # Errors
/// When the token is none, or that takes too long.
pub async fn reached(core: &Core, token: &str) -> Result<(), ApiError> {
    core.reached(token, REACH_WITHIN).await.map_err(not_reached)
}

fn not_reached(error: NotReached) -> ApiError {
    match error {
        NotReached::Token(error) => ApiError::invalid_input(error.to_string()),
        behind @ NotReached::Behind { .. } => ApiError::service_unavailable(behind.to_string()),
        NotReached::Stopping(error) => ApiError::service_unavailable(error.to_string()),
    }
}

fn no_session(why: NoSession) -> Refused {
    match why {
        NoSession::Refused(refusal) => aws_api::error_of(&refusal).into(),
        NoSession::NoAnswer(error) => error.into(),
    }
}

async fn answer(
    dispatcher: &Dispatcher,
    request: &Request,
    caller: &Caller,
    query: &Query,
) -> Result<Done, Refused> {
    let entropy = random::entropy();
    let read = dispatcher.cluster.core.answer(|node| {
        let ctx = Ctx {
            now: clock::wall(),
            entropy: &entropy,
            caller,
            request: &request.context,
            keys: node.keys(),
            accounts: node.accounts(),
        };
        let result = identity::query(node.identity(), &ctx, query);
        let contested = |reply| node.identity().contested_in(caller.account, query, reply);
        let contested = result.as_ref().map(contested).unwrap_or_default();
        (result, contested)
    });
    let ((result, contested), token) = read.await?;
    let reply = result.map_err(|error| aws_api::error_of(&error));
    let reply =
        reply.and_then(|reply| with_report(dispatcher, caller.account, reply)).and_then(signed);
    match reply {
        Ok(reply) => Ok(Done { reply, token, contested, fenced: Vec::new() }),
        Err(error) => Err(Refused { error, token: Some(token) }),
    }
}

/// Keeps a credential report that was made, and puts that which is kept into the answer that is to
/// have it.
fn with_report(
    dispatcher: &Dispatcher,
    account: AccountId,
    reply: Reply,
) -> Result<Reply, ApiError> {
    if let Reply::GenerateCredentialReport(Generated::New(report)) = &reply
        && !dispatcher.reports.keep(account, report.clone())
    {
        return Ok(Reply::GenerateCredentialReport(Generated::Kept));
    }
    if let Reply::GetCredentialReport(Report::Allowed) = &reply {
        let report = dispatcher.reports.get(account, clock::wall()).map_err(no_report)?;
        return Ok(Reply::GetCredentialReport(Report::Kept(report)));
    }
    Ok(reply)
}

/// Signs the token that an answer is to have.
fn signed(reply: Reply) -> Result<Reply, ApiError> {
    let Reply::GetWebIdentityToken(token) = reply else { return Ok(reply) };
    let signed = outbound_federation::signed(token);
    let failed = |_| ApiError::service_failure(Service::Sts, "The token's signing key is invalid");
    signed.map(Reply::GetWebIdentityToken).map_err(failed)
}

fn no_report(why: NoReport) -> ApiError {
    match why {
        NoReport::NotPresent => ApiError::report_not_present(
            "No report is present. Use GenerateCredentialReport to make one at this node.",
        ),
        NoReport::Expired => ApiError::report_expired(
            "The report is older than four hours. Use GenerateCredentialReport to make a new one.",
        ),
    }
}

async fn write(
    dispatcher: &Dispatcher,
    request: Request,
    caller: Caller,
    command: Command,
) -> Result<(Reply, String), Refused> {
    let Request { context, request_id, .. } = request;
    let scheme = if context.secure_transport { "https" } else { "http" };
    let tries = guess(&command).map(|guess| (caller.account, caller.unique_id(), guess));
    if let Some(who @ (_, _, guess)) = tries {
        dispatcher.throttle.begin(who, Instant::now()).map_err(|wait| too_many(guess, wait))?;
    }
    let command = hash_passwords(dispatcher, &caller, &context, command).await?;
    let (core, issuer_url) =
        (&dispatcher.cluster.core, dispatcher.federation.issuer_url.as_deref());
    let command =
        outbound_federation::prepare(core, issuer_url, &caller, &context, command).await?;
    if core.is_closing() {
        // The reply might not leave in time, and the client would repeat the write.
        return Err(Stopping.into());
    }
    let execute = Execute { caller, request: context, request_id, command };
    let executed = dispatcher.cluster.core.execute(execute).await?.map_err(|refusal| {
        use identity::Error as E;
        let wrong = [E::Mfa(MfaRefusal::Code), E::WrongPassword].map(Refusal::Identity);
        if !wrong.contains(&refusal) {
            tries.into_iter().for_each(|who| dispatcher.throttle.was_none(who));
        }
        refusal_error(&refusal, scheme)
    })?;
    match executed {
        Executed::Done(node::Answer { reply, token, lsn: _ }) => {
            tries.into_iter().for_each(|who| dispatcher.throttle.succeeded(who));
            Ok((reply, token))
        }
        Executed::Propose { change, reply } => {
            let command = control::change_command(&change);
            control::propose(&dispatcher.cluster.control, command)
                .await
                .map_err(|error| command_error(&error, &change))?;
            let ((), token) = dispatcher.cluster.core.read(|_| ()).await?;
            Ok((reply, token))
        }
    }
}

pub(super) fn refusal_error(refusal: &Refusal, scheme: &str) -> ApiError {
    match refusal {
        Refusal::Identity(error) => aws_api::error_of(error),
        Refusal::NotAWriter { writer } => {
            let writer =
                writer.as_ref().map(|writer| format!(": ask {scheme}://{}", writer.aws_address));
            let message = format!("{refusal}{}", writer.unwrap_or_default());
            // Of the sender: a client that tried again here would be refused again.
            ApiError {
                code: "NotAWriter",
                status: 400,
                fault: Fault::Sender,
                message,
                encoded_message: None,
            }
        }
        Refusal::NotReady
        | Refusal::Leaving
        | Refusal::Removed
        | Refusal::CutOff
        | Refusal::FeatureLevel => ApiError::service_unavailable(refusal.to_string()),
        Refusal::TooLarge => ApiError::limit_exceeded(refusal.to_string()),
        Refusal::NoAccount(_) => ApiError::no_such_entity(refusal.to_string()),
        Refusal::AccountInUse(_) => ApiError::entity_already_exists(refusal.to_string()),
    }
}

fn command_error(error: &CommandError, change: &identity::ControlChange) -> ApiError {
    use identity::ControlChange::{RemoveAlias, SetAlias};
    let (SetAlias { alias, .. } | RemoveAlias { alias, .. }) = change;
    let (noun, name) = (identity::EntityType::AccountAlias, alias.to_string());
    match error {
        CommandError::Refused(ControlRefusal::AliasTaken) => {
            aws_api::error_of(&identity::Error::EntityAlreadyExists { noun, name })
        }
        CommandError::Refused(ControlRefusal::AliasUnknown) => {
            aws_api::error_of(&identity::Error::NoSuchEntity { noun, name })
        }
        CommandError::Refused(_) => ApiError::invalid_input(error.to_string()),
        CommandError::Unanswered(
            ProposeError::NoLeader
            | ProposeError::Unknown
            | ProposeError::Stopped
            | ProposeError::Forbidden
            | ProposeError::TooLarge { .. },
        ) => ApiError::service_unavailable(error.to_string()),
    }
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
        let size = size(|dispatcher, request| recorded(dispatcher, request, ()));
        assert!(size <= 6 << 10, "{size}");
    }
}
