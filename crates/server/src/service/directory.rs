//! Reads and changes users and groups for a directory, with IAM's authorization and audit.
//!
//! **Invariants.** A change runs only after the start of its audit record is on disk. Callers run
//! it in a task of its own, so that a client's disconnection cannot leave the record unfinished.
//!
//! **Must not know:** HTTP, SCIM's syntax.

mod describe;

use std::sync::Arc;

use aws_api::{
    ApiError,
    audit::event::{Asked, Event, Who},
};
use identity::{
    Caller, Command, Ctx, Identity, Reply, RequestContext,
    directory::{self, Entry, Kind, Lookup, Memberships, Subject},
    reports::user_identity::UserIdentity,
};
use model::UniqueId;
use serde_json::Value;

use self::describe::Description;
use super::dispatch::refusal_error;
use crate::{
    audit::{Audit, Recording},
    cluster::Cluster,
    engine::handle::{Execute, Executed, Stopping},
    runtime::{clock, random},
    usage::service_uses::ServiceUses,
};

/// The directory service.
pub(crate) struct Directory {
    pub(crate) cluster: Arc<Cluster>,
    /// `None` if the audit trail is turned off.
    pub(crate) audit: Option<Arc<Audit>>,
    pub(crate) service_uses: Arc<ServiceUses>,
}

/// The calls of one authenticated request.
pub(crate) struct DirectoryCalls<'a> {
    pub(crate) service: &'a Directory,
    pub(crate) caller: &'a Caller,
    pub(crate) request: &'a RequestContext,
    /// The audit records' `additionalEventData.protocol`.
    pub(crate) protocol: &'static str,
}

impl DirectoryCalls<'_> {
    /// Starts a listing, and records it.
    pub(crate) async fn find(
        &self,
        kind: Kind,
        lookup: &Lookup<'_>,
    ) -> Result<Vec<UniqueId>, ApiError> {
        let describe = |_: &Identity| (format!("List{}s", kind.word()), Value::Null);
        let recording = self.begin(&random::uuid(), None, describe).await?;
        let found = self.read(|identity, ctx| directory::find(identity, ctx, kind, lookup)).await;
        self.end(recording, found).await
    }

    /// Reads a part of the listing that [`Self::find`] started.
    pub(crate) async fn list(
        &self,
        kind: Kind,
        ids: &[UniqueId],
        memberships: Memberships,
    ) -> Result<Vec<Entry>, ApiError> {
        self.read(|identity, ctx| directory::list(identity, ctx, kind, ids, memberships)).await
    }

    /// Reads an entry, and records the read.
    pub(crate) async fn get(
        &self,
        subject: Subject,
        memberships: Memberships,
    ) -> Result<Entry, ApiError> {
        let describe =
            |it: &Identity| describe::on_subject(it, self.caller.account, "Get", subject);
        let recording = self.begin(&random::uuid(), None, describe).await?;
        let entry =
            self.read(|identity, ctx| directory::get(identity, ctx, subject, memberships)).await;
        self.end(recording, entry).await
    }

    /// Records and executes a command. Returns its reply and its consistency token.
    pub(crate) async fn change(&self, command: Command) -> Result<(Reply, String), ApiError> {
        let id = random::uuid();
        let lsn = self.service.cluster.core.peek(node::Node::applied_lsn).map_err(unavailable)?;
        let describe = |it: &Identity| describe::command(it, self.caller.account, &command);
        let mut recording = self.begin(&id, Some(lsn), describe).await?;
        let result = self.execute(id, command).await;
        if let (Some(recording), Ok((_, token))) = (&mut recording, &result) {
            recording.event().add("consistencyToken", token.as_str());
        }
        self.end(recording, result).await
    }

    /// Reads an entry that this request has created, or has read and then changed.
    pub(crate) async fn changed(
        &self,
        subject: Subject,
        memberships: Memberships,
    ) -> Result<Entry, ApiError> {
        self.read(|identity, ctx| directory::changed(identity, ctx, subject, memberships)).await
    }

    async fn read<T>(
        &self,
        read: impl FnOnce(&Identity, &Ctx<'_>) -> Result<T, identity::Error>,
    ) -> Result<T, ApiError> {
        let (caller, request, entropy) = (self.caller, self.request, &random::entropy());
        let answer = self.service.cluster.core.answer(|node| {
            let (now, keys, accounts) = (clock::wall(), node.keys(), node.accounts());
            read(node.identity(), &Ctx { now, entropy, caller, request, keys, accounts })
        });
        answer.await.map_err(unavailable)?.0.map_err(|error| aws_api::error_of(&error))
    }

    async fn execute(
        &self,
        request_id: String,
        command: Command,
    ) -> Result<(Reply, String), ApiError> {
        let core = &self.service.cluster.core;
        if core.is_closing() {
            return Err(unavailable(Stopping));
        }
        let scheme = if self.request.secure_transport { "https" } else { "http" };
        let (caller, request) = (self.caller.clone(), self.request.clone());
        let executed = core.execute(Execute { caller, request, request_id, command }).await;
        match executed.map_err(unavailable)?.map_err(|refusal| refusal_error(&refusal, scheme))? {
            Executed::Done(answer) => Ok((answer.reply, answer.token)),
            Executed::Propose { .. } => unreachable!("users and groups are in the data plane"),
        }
    }

    async fn begin(
        &self,
        request_id: &str,
        writes_after: Option<u64>,
        describe: impl FnOnce(&Identity) -> Description,
    ) -> Result<Option<Recording>, ApiError> {
        let Self { service, caller, request, protocol } = *self;
        let described = service
            .cluster
            .core
            .peek(|node| (describe(node.identity()), UserIdentity::of(node.identity(), caller)));
        let ((action, parameters), user) = described.map_err(unavailable)?;
        service.service_uses.called(caller, &format!("iam:{action}"), &request.region);
        let Some(audit) = &service.audit else { return Ok(None) };
        let (account, who) = (caller.account, &Who::Caller(Box::new(user)));
        let (event_id, region, at) = (&random::uuid(), &audit.names.region, clock::wall());
        let asked = Asked { event_id, request_id, account, region, who, request, at };
        let mut event = Event::new(&asked, "iam", &action, parameters);
        event.add("node", audit.names.node);
        event.add("protocol", protocol);
        audit.begin(event, account, writes_after).await.map(Some).map_err(unavailable)
    }

    async fn end<T>(
        &self,
        recording: Option<Recording>,
        result: Result<T, ApiError>,
    ) -> Result<T, ApiError> {
        if let (Some(audit), Some(mut recording)) = (&self.service.audit, recording) {
            let at = clock::wall();
            match &result {
                Ok(_) => recording.event().done(at),
                Err(error) => recording.event().refused(at, error),
            }
            audit.end(recording, at).await;
        }
        result
    }
}

fn unavailable(cause: impl ToString) -> ApiError {
    ApiError::service_unavailable(cause.to_string())
}
