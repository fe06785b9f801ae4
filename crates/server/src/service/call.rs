//! The path of every call that is not a check: begin the audit record, reach the consistency token,
//! record the usage, authorize, execute, and end the record.
//!
//! An operation passes its body to [`Call::read`] or [`Call::change`]. Reads that the trail omits,
//! such as the cluster's status, start with [`Call::authorize`]. Calls of the AWS API can be
//! unsigned, so `dispatch` takes the same steps directly from [`Guard`].
//!
//! **Invariants.** The start of a change's record is on disk before the change is authorized. A
//! change runs to its end even if the client disconnects. No result or refusal leaves before the
//! state behind it is durable.

use std::{sync::Arc, time::Duration};

use aws_api::ApiError;
use identity::{Caller, Command, ControlChange, Ctx, Issue, Reply, RequestContext};
use node::{Node, Refusal, Scope, Stage};
use serde_json::Value;
use tracing::Instrument as _;
use wire::v1::ControlRefusal;

use super::{Error, admin::members::REMOVE_NODE, dispatch::REACH_WITHIN};
use crate::{
    audit::{
        Audit, Recording,
        record::{Action, Actor, Effect, Record},
    },
    authz::{self, check::Requester},
    cluster::{
        Cluster,
        control::{self, CommandError},
    },
    config::Role,
    engine::handle::{Execute, Executed, Stopping, WaitRequest},
    runtime::{clock, random},
    usage::service_uses::ServiceUses,
};

/// The event source of Writ's own operations.
pub(crate) const WRIT: &str = "writ";

/// How long the reply to a missed removal waits for the connected writers.
const TOMBSTONE_WITHIN: Duration = Duration::from_secs(1);

/// Authorizes, records and executes the calls of every protocol.
pub struct Guard {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) audit: Option<Arc<Audit>>,
    pub(crate) service_uses: Arc<ServiceUses>,
    pub(super) waiting: super::waiting::WaitingCalls,
}

/// One call by an authenticated requester.
#[derive(Clone)]
pub(crate) struct Call {
    pub(super) guard: Arc<Guard>,
    pub(super) requester: Requester,
    pub(super) request_id: String,
    pub(super) protocol: Protocol,
}

/// The listener of a call to one of Writ's own operations.
#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Grpc,
    Http,
}

/// The permission that a call needs. The operator, with the writer's certificate, needs no policy.
#[derive(Clone)]
pub(super) enum Permission {
    /// A `writ:` action on the caller's own account. The operator has none, and is refused.
    Account(&'static str),
    /// A `writ:` action that callers of every account may be given.
    Shared(&'static str),
    /// A `writ:` action on the whole cluster. Only the first account's callers may be given it.
    Cluster(&'static str),
    /// An action and its resource.
    Resource(String, String),
    /// The body authorizes the caller, usually through a command or query of `identity`.
    InBody,
}

/// The description of a recorded call.
pub(super) struct Operation {
    /// The record's event source, without its domain.
    pub(super) service: &'static str,
    pub(super) name: String,
    /// The record's `requestParameters`. They must hold no secret.
    pub(super) parameters: Value,
    pub(super) permission: Permission,
    /// The consistency token to reach first; may be empty.
    pub(super) token: String,
    /// The record's `additionalEventData.protocol`.
    pub(super) protocol: Option<&'static str>,
    /// False for a read that the node still serves when it cannot write records.
    pub(super) needs_record: bool,
}

/// A command's reply and consistency token.
pub(crate) type Written = (Reply, String);

impl Operation {
    pub(super) fn new(
        service: &'static str,
        name: &str,
        permission: Permission,
        parameters: Value,
    ) -> Self {
        let (name, token) = (name.to_owned(), String::new());
        Self { service, name, parameters, permission, token, protocol: None, needs_record: true }
    }
}

impl Call {
    pub(crate) fn new(guard: &Arc<Guard>, requester: Requester) -> Self {
        let (request_id, protocol) = (random::uuid(), Protocol::Grpc);
        Self { guard: Arc::clone(guard), requester, request_id, protocol }
    }

    pub(crate) fn by(guard: &Arc<Guard>, caller: &Caller, request: &RequestContext) -> Self {
        Self::new(guard, Requester::Caller(Box::new(caller.clone()), request.clone()))
    }

    /// Returns the caller's account. The operator has none.
    pub(crate) fn account(&self) -> Option<model::AccountId> {
        self.requester.account()
    }

    /// Uses the id that the protocol sends to the client.
    pub(crate) fn with_id(self, request_id: &str) -> Self {
        Self { request_id: request_id.to_owned(), ..self }
    }

    pub(crate) fn over(self, protocol: Protocol) -> Self {
        Self { protocol, ..self }
    }

    /// Returns another call by the same requester, with an id of its own.
    pub(crate) fn another(&self) -> Self {
        Self::new(&self.guard, self.requester.clone()).over(self.protocol)
    }

    /// Records and authorizes a read, then awaits `body`.
    pub(super) async fn read<T>(
        &self,
        operation: Operation,
        body: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let begun = self.begin(operation, Effect::Read).await?;
        let result = body.await;
        self.end(begun, result.as_ref().err()).await;
        result
    }

    /// Records and authorizes a change, then runs `body`.
    pub(super) async fn change<T, F>(
        self,
        operation: Operation,
        body: impl FnOnce(Self) -> F + Send + 'static,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        detached(async move {
            let begun = self.begin(operation, Effect::Change).await?;
            let result = body(self.clone()).await;
            self.end(begun, result.as_ref().err()).await;
            result
        })
        .await?
    }

    /// Makes a change that is one command, and adds its result to the record.
    pub(super) async fn command(
        self,
        operation: Operation,
        command: Command,
    ) -> Result<Written, Error> {
        detached(async move {
            let mut begun = self.begin(operation, Effect::Change).await?;
            let removed = self.belongings(&command);
            let result = match self.execute(command).await {
                Ok(Err(refusal)) if begun.service == WRIT => Err(self.refused(&refusal)),
                Ok(Err(refusal)) => Err(Error::for_http(&refusal, self.caller()?.1)),
                Ok(Ok(written)) => Ok(written),
                Err(error) => Err(error),
            };
            if let (Some(recording), Ok((reply, token))) = (&mut begun.recording, &result) {
                recording.event().add("consistencyToken", token.as_str());
                if let Some(removed) = removed {
                    recording.event().add("removed", removed);
                }
                if let Reply::GetSessionToken(issued) = reply {
                    recording.event().add("issuedAccessKeyId", issued.access_key_id.as_str());
                }
                if let Reply::AccessRequest(request) = reply {
                    recording.event().add("accessRequestId", request.id.as_str());
                }
                if let Reply::ResolveConflicts(progress) = reply {
                    let ids: Vec<_> = progress.resolved.iter().map(ToString::to_string).collect();
                    recording.event().add("resolvedConflictIds", ids);
                }
            }
            self.end(begun, result.as_ref().err()).await;
            result
        })
        .await?
    }

    /// Reaches `token`, which may be empty, then records the usage and checks the permission.
    pub(super) async fn authorize(
        &self,
        permission: &Permission,
        token: &str,
    ) -> Result<(), Error> {
        let core = &self.guard.cluster.core;
        // The token may cover the grant or the revocation of this permission.
        if !token.is_empty() {
            core.reached(token, REACH_WITHIN).await?;
        }
        let Some(action) = permission.action() else { return Ok(()) };
        if let Requester::Caller(caller, request) = &self.requester {
            self.guard.service_uses.called(caller, action, &request.region);
        }
        let permits = |node: &Node| {
            self.permits(node, permission)?;
            // Operators need the other calls most when the node does not serve.
            if matches!(permission, Permission::Account(_)) {
                core.check_serving(node)?;
            }
            Ok(())
        };
        core.read(permits).await?.0
    }

    /// Checks a permission against one state.
    pub(super) fn permits(&self, node: &Node, permission: &Permission) -> Result<(), Error> {
        let is_operator = matches!(self.requester, Requester::Own);
        if is_operator && !matches!(permission, Permission::Account(_)) {
            return Ok(());
        }
        let (caller, request) = self.caller()?;
        let (action, resource) = match permission {
            Permission::Cluster(_) if node.control().first_account() != Some(caller.account) => {
                return Err(Error::denied(
                    "only callers of the cluster's first account may be given this action",
                ));
            }
            Permission::Account(action)
            | Permission::Shared(action)
            | Permission::Cluster(action) => (*action, self.guard.cluster.cluster_arn()),
            Permission::Resource(action, resource) => (action.as_str(), resource.clone()),
            Permission::InBody => return Ok(()),
        };
        Ok(authz::authorize(node, caller, request, action, &resource, clock::wall())?)
    }

    /// Reads durable state at a serving node. Also returns that state's consistency token.
    pub(super) async fn query<T>(
        &self,
        read: impl FnOnce(&Node, &Ctx<'_>) -> Result<T, identity::Error>,
    ) -> Result<(T, String), Error> {
        let (caller, request) = self.caller()?;
        let answer = self.guard.cluster.core.answer(with_ctx(caller, request, read));
        let (result, token) = answer.await?;
        Ok((result?, token))
    }

    /// Executes a command as the caller. See [`Guard::execute`].
    pub(super) async fn execute(
        &self,
        command: Command,
    ) -> Result<Result<Written, Refusal>, Error> {
        let (caller, request) = self.caller()?;
        let (caller, request, request_id) =
            (caller.clone(), request.clone(), self.request_id.clone());
        self.guard.execute(Execute { caller, request, request_id, command }).await
    }

    /// Records the issue of a credential that needs an action on a resource. Returns the encoded
    /// authority to store with it. The operator's credentials rest on none.
    pub(super) async fn issue(&self, action: &str, resource: String) -> Result<Vec<u8>, Error> {
        if matches!(self.requester, Requester::Own) {
            return Ok(Vec::new());
        }
        let action = action.to_owned();
        let command = Command::Issue(Box::new(Issue::Permission { action, resource }));
        let written = self.execute(command).await?.map_err(|refusal| self.refused(&refusal))?;
        let (Reply::Issued(authority), _) = written else {
            return Err(Error::internal("the node did not record the credential's issue"));
        };
        Ok(authority)
    }

    /// Returns the principal, or refuses the operator.
    pub(super) fn caller(&self) -> Result<(&Caller, &RequestContext), Error> {
        match &self.requester {
            Requester::Caller(caller, request) => Ok((caller, request)),
            Requester::Own => {
                Err(Error::unauthenticated("this call must be signed with an access key"))
            }
        }
    }

    /// Converts the node's refusal. A replica names a writer's address for the call's protocol.
    pub(super) fn refused(&self, refusal: &Refusal) -> Error {
        match (self.protocol, &self.requester) {
            (Protocol::Http, Requester::Caller(_, request)) => Error::for_http(refusal, request),
            (Protocol::Grpc, _) | (_, Requester::Own) => Error::for_grpc(refusal),
        }
    }

    /// Names the parts that go with a user or group, if the command deletes them all at once.
    fn belongings(&self, command: &Command) -> Option<Value> {
        let Command::Deprovision(subject) = command else { return None };
        let account = self.caller().ok()?.0.account;
        let read =
            |node: &Node| identity::directory::belongings(node.identity(), account, *subject);
        self.guard.cluster.core.peek(read).ok().map(Value::from_iter)
    }

    /// Begins the record and authorizes the call. A refusal ends the record.
    async fn begin(&self, operation: Operation, effect: Effect) -> Result<Begun, Error> {
        let Operation { service, name, parameters, permission, token, protocol, needs_record } =
            operation;
        let unknown = RequestContext::default();
        let (actor, request) = match &self.requester {
            Requester::Caller(caller, request) => (Actor::Caller(caller), request),
            Requester::Own => (Actor::Operator, &unknown),
        };
        let action = Action::Named { service, name: &name, parameters, protocol };
        let record = Record { actor, action, request, request_id: &self.request_id };
        let recording = match self.guard.begin(record, effect).await {
            Err(_) if !needs_record => None,
            recording => recording?,
        };
        let begun = Begun { service, recording };
        let authorized = self.authorize(&permission, &token).await;
        if let Err(error) = authorized.and_then(|()| self.check_floor(&permission, effect)) {
            self.end(begun, Some(&error)).await;
            return Err(error);
        }
        Ok(begun)
    }

    /// Below the floor, the only change is the removal of a node, by which the level can rise.
    fn check_floor(&self, permission: &Permission, effect: Effect) -> Result<(), Error> {
        if matches!(effect, Effect::Read) || permission.action() == Some(REMOVE_NODE) {
            return Ok(());
        }
        self.guard.cluster.rules().0.check_floor().map_err(Error::unavailable)
    }

    async fn end(&self, Begun { service, recording }: Begun, error: Option<&Error>) {
        let error = error.map(|Error { kind, api }| {
            let code = if service == WRIT { kind.name() } else { api.code };
            ApiError { code, ..api.clone() }
        });
        self.guard.end(recording, error.as_ref()).await;
    }
}

/// An authorized call whose record is open.
struct Begun {
    service: &'static str,
    recording: Option<Recording>,
}

impl Protocol {
    /// Returns the name in audit records.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Grpc => "gRPC",
            Self::Http => "HTTP",
        }
    }
}

impl Permission {
    fn action(&self) -> Option<&str> {
        match self {
            Self::Account(action) | Self::Shared(action) | Self::Cluster(action) => Some(action),
            Self::Resource(action, _) => Some(action),
            Self::InBody => None,
        }
    }
}

impl Guard {
    /// Returns a guard. `audit` is `None` if the audit trail is turned off.
    pub fn new(
        cluster: Arc<Cluster>,
        audit: Option<Arc<Audit>>,
        service_uses: Arc<ServiceUses>,
    ) -> Self {
        let waiting = super::waiting::WaitingCalls::new(
            crate::runtime::descriptors::client_connections(),
            cluster.core.metrics(),
        );
        Self { cluster, audit, service_uses, waiting }
    }

    /// Records a request whose credential the node refused.
    pub(crate) async fn record_refusal(&self, record: Record<'_>, error: &ApiError) {
        record.refuse(self.audit.as_deref(), &self.cluster.core, error).await;
    }

    /// Refuses a call at a read replica.
    pub(crate) fn check_writer(&self) -> Result<(), Error> {
        match self.cluster.local.role {
            Role::Writer => Ok(()),
            Role::Replica => Err(Error::not_a_writer("only a writer answers this call")),
        }
    }

    /// Begins a record. Returns `None` if the call belongs in no trail.
    pub(super) async fn begin(
        &self,
        record: Record<'_>,
        effect: Effect,
    ) -> Result<Option<Recording>, Error> {
        Ok(record.begin(self.audit.as_deref(), &self.cluster.core, effect).await?)
    }

    pub(super) async fn end(&self, recording: Option<Recording>, error: Option<&ApiError>) {
        let (Some(audit), Some(mut recording)) = (&self.audit, recording) else { return };
        let at = clock::wall();
        match error {
            None => recording.event().done(at),
            Some(error) => recording.event().refused(at, error),
        }
        audit.end(recording, at).await;
    }

    /// Executes a command and waits until it is durable. The inner error is the node's refusal.
    pub(super) async fn execute(
        &self,
        execute: Execute,
    ) -> Result<Result<Written, Refusal>, Error> {
        let core = &self.cluster.core;
        if core.is_closing() {
            // The reply might not leave in time, and the client would repeat the write.
            return Err(Stopping.into());
        }
        let is_removal = execute.command.is_removal();
        Ok(match core.execute(execute).await? {
            Ok(Executed::Done(answer)) => Ok((answer.reply, answer.token)),
            Ok(Executed::Propose { change, reply }) => {
                let command = control::change_command(&change);
                let proposed = Box::pin(control::propose(&self.cluster.control, command)).await;
                proposed.map_err(|error| alias_error(error, &change))?;
                Ok((reply, core.read(|_| ()).await?.1))
            }
            Err(refusal) => {
                if is_removal && matches!(&refusal, Refusal::Identity(it) if it.is_not_found()) {
                    Box::pin(self.spread_tombstone()).await?;
                }
                Err(refusal)
            }
        })
    }

    /// Gives the connected writers a moment to receive this node's transactions. A script that
    /// deletes an absent item and then creates it at another node would otherwise race itself.
    async fn spread_tombstone(&self) -> Result<(), Stopping> {
        let core = &self.cluster.core;
        let (writers, mut token) =
            core.peek(|node| (node.connected_writers(), node.vector().clone()))?;
        if writers.is_empty() {
            return Ok(());
        }
        token.dots.retain(|node, _| node.0 == self.cluster.local.node);
        let (scope, stage) = (Scope::Nodes(writers), Stage::Received);
        let wait =
            core.wait(WaitRequest { token, scope, stage, timeout: TOMBSTONE_WITHIN }).await?;
        // The refusal stands however the wait ends.
        let _outcome = core.unless_closing(wait.outcome).await;
        Ok(())
    }
}

/// Turns a read that needs a caller's [`Ctx`] into a read of the node.
pub(crate) fn with_ctx<T>(
    caller: &Caller,
    request: &RequestContext,
    read: impl FnOnce(&Node, &Ctx<'_>) -> T,
) -> impl FnOnce(&Node) -> T {
    let entropy = random::entropy();
    move |node| {
        let (now, keys, accounts) = (clock::wall(), node.keys(), node.accounts());
        read(node, &Ctx { now, entropy: &entropy, caller, request, keys, accounts })
    }
}

/// Runs `work` in a task of its own, so that dropping the returned future does not cancel it.
pub async fn detached<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Stopping> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // One boxed type compiles tokio's task code once for all operations.
    let task: futures_util::future::BoxFuture<'static, ()> =
        Box::pin(async move { drop(sender.send(work.await)) });
    tokio::spawn(task.in_current_span());
    receiver.await.map_err(|_| Stopping)
}

fn alias_error(error: CommandError, change: &ControlChange) -> Error {
    let (ControlChange::SetAlias { alias, .. } | ControlChange::RemoveAlias { alias, .. }) = change;
    let (noun, name) = (identity::EntityType::AccountAlias, alias.to_string());
    match error {
        CommandError::Refused(ControlRefusal::AliasTaken) => {
            identity::Error::EntityAlreadyExists { noun, name }.into()
        }
        CommandError::Refused(ControlRefusal::AliasUnknown) => {
            identity::Error::NoSuchEntity { noun, name }.into()
        }
        CommandError::Refused(_) => Error::invalid(error),
        CommandError::Unanswered(_) => error.into(),
    }
}
