//! Makes a page's calls as the signed-in principal, through the code that serves the same calls on
//! the AWS and gRPC listeners.

mod operations;
pub(super) mod viewer;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use aws_api::Service;
use identity::{Caller, Command};
use serde_json::{Value, json};
use tokio::runtime::Handle;
use web_console::{Backend, Call, Change, Failure, Parameters, Response};

use super::{WRITTEN_COOKIE, answers, causes, deletions, preview, views, visit::Visit};
use crate::{
    api::edge::check_messages,
    authz::check::{Check, Decided, Detail, Requester, Subject},
    runtime::random,
    service::{Error, catalog, conflicts, directory::DirectoryCalls, iam, status, trail, waits},
};

/// The calls of one request. Use it only on a blocking thread.
pub(super) struct Calls<'a> {
    visit: &'a Visit,
    caller: &'a Caller,
    written: RefCell<Option<String>>,
    contested: RefCell<BTreeSet<String>>,
}

impl Backend for Calls<'_> {
    fn call(&self, call: Call<'_>) -> Result<Value, Failure> {
        Handle::current().block_on(self.run(call))
    }
}

impl<'a> Calls<'a> {
    pub(super) fn new(visit: &'a Visit, caller: &'a Caller) -> Self {
        Self { visit, caller, written: RefCell::default(), contested: RefCell::default() }
    }

    /// Adds the token of the last write, and the conflicts that affect the page's reads.
    pub(super) fn finish(self, response: Response) -> Response {
        let contested: Value = self.contested.into_inner().into_iter().collect();
        Response { written: self.written.into_inner(), ..response.with("contested", contested) }
    }

    async fn run(&self, page_call: Call<'_>) -> Result<Value, Failure> {
        let call = self.visit.start(self.caller);
        Ok(match page_call {
            Call::Iam { action, parameters } => self.api(Service::Iam, action, parameters).await?,
            Call::Sts { action, parameters } => self.api(Service::Sts, action, parameters).await?,
            Call::Organizations { action, parameters } => {
                self.api(Service::Organizations, action, parameters).await?
            }
            Call::Ask(it) => Box::pin(answers::answer(call, it, &self.visit.services)).await?,
            Call::Operation { name, request } => self.operation(name, request).await?,
            Call::Grant(grant) => self.grant(grant).await?,
            Call::RevokeSessions { role, subject } => {
                self.change("RevokeRoleSessions", json!({ "role": role, "subject": subject }))
                    .await?
            }
            Call::CreateAccount { id } => self.create_account(id).await?,
            Call::Seal(secret) => self.sealed(secret, true).await?,
            Call::Unseal(sealed) => self.sealed(sealed, false).await?,
            Call::Search { action, parameters, text } => {
                // The plain listing leaves the audit record.
                self.visit.call(self.caller, Service::Iam, action, parameters).await?;
                iam::search(call, action, parameters, text).await?
            }
            Call::DisabledUsers { ids } => self.directory().disabled_users(ids).await?.into(),
            Call::DisableUser { name } => self.set_status(name, Command::DisableUser).await?,
            Call::EnableUser { name } => self.set_status(name, Command::EnableUser).await?,
            Call::DeleteUser { name } => self.delete_user(name).await?,
            Call::CheckPassword { user, password } => {
                iam::check_password(call, user, password).await.map(|()| Value::Null)?
            }
            Call::LookupEvents(lookup) => trail::lookup(call, lookup).await?,
            Call::ServiceCatalog => catalog::for_lint(&call).await?.0.into(),
            Call::GetStatus => views::status(status::cluster(call).await?),
            Call::Propagation => {
                let token = self.visit.cookie(WRITTEN_COOKIE).unwrap_or_default();
                views::progress(waits::progress(call, &token).await?)
            }
            Call::ListConflicts { marker } => {
                views::conflicts(conflicts::list(call, 0, marker, "").await?.0)
            }
            Call::ShowConflict { id } => views::conflict(conflicts::show(call, id, "").await?.0),
            Call::ResolveConflict { id, choice } => {
                self.change("ResolveConflict", json!({ "id": id, "choice": choice })).await?
            }
            Call::ListConflictCauses => causes::list(call).await?,
            Call::PreviewConflictCause(decision, marker) => {
                Box::pin(causes::preview(call, decision, marker)).await?
            }
            Call::ResolveConflictCause(decision) => {
                let (outcome, token) = causes::resolve(call, decision).await?;
                self.wrote(token);
                outcome
            }
            Call::Explain { principal, action, resource, context, absent } => {
                self.explain([principal, action, resource], context, absent).await?
            }
            Call::CompareAccess { policy, document } => {
                preview::effects(call, Change::Document { policy, document }).await?
            }
            Call::Preview(change) => preview::effects(call, change).await?,
            Call::AcceptFinding { id, reason, seconds } => {
                let request = json!({ "id": id, "reason": reason, "duration_seconds": seconds });
                self.change("AcceptFinding", request).await?
            }
            Call::Undelete(it) => Box::pin(deletions::apply(call, it, |it| self.wrote(it))).await?,
            Call::ReopenFinding { id } => self.change("ReopenFinding", json!({ "id": id })).await?,
        })
    }

    /// Makes later pages wait for a write, and returns its consistency token.
    fn wrote(&self, token: String) -> Value {
        self.written.replace(Some(token.clone()));
        token.into()
    }

    async fn api(
        &self,
        service: Service,
        action: &str,
        parameters: Parameters<'_>,
    ) -> Result<Value, Failure> {
        let called = self.visit.call(self.caller, service, action, parameters).await?;
        if !iam::is_query(service, action, parameters) {
            self.wrote(called.token);
        }
        self.contested.borrow_mut().extend(called.contested);
        Ok(called.result)
    }

    async fn sealed(&self, text: &str, seals: bool) -> Result<Value, Error> {
        let result = self.visit.services.sign_in.read(|node| {
            let session = self.visit.session.as_ref()?;
            match seals {
                true => session.seal_input(node.keys(), &random::entropy(), text).ok(),
                false => session.open_input(node.keys(), text),
            }
        });
        Ok(result.await?.map(|text| text.expose().clone()).into())
    }

    async fn set_status(
        &self,
        name: &str,
        command: fn(model::UserName) -> Command,
    ) -> Result<Value, Failure> {
        let name = name.parse().map_err(|_| Failure::new(400, "The user name is not valid."))?;
        Ok(self.wrote(self.directory().change(command(name)).await?.1))
    }

    /// Deletes a user as a directory does, which also ends the role sessions that it started.
    async fn delete_user(&self, name: &str) -> Result<Value, Failure> {
        let directory = self.directory();
        let Some(user) = directory.user_named(name)? else {
            // IAM's own action authorizes the caller before it reports the bad name.
            return self.api(Service::Iam, "DeleteUser", &[("UserName", name)]).await;
        };
        Ok(self.wrote(directory.change(Command::Deprovision(user)).await?.1))
    }

    async fn explain(
        &self,
        [principal, action, resource]: [&str; 3],
        context: Parameters<'_>,
        absent: &[&str],
    ) -> Result<Value, Error> {
        let absent_keys = absent.iter().map(|&key| key.to_owned()).collect();
        let check = Check::new(Subject::Named(principal.into()), action.into(), resource.into());
        let check =
            Check { context: grouped(context), absent_keys, detail: Detail::Explanation, ..check };
        let requester =
            Requester::Caller(Box::new(self.caller.clone()), self.visit.context.clone());
        let decided = self.visit.services.checks.decide(&requester, std::slice::from_ref(&check));
        let answer =
            decided.await?.value.pop().ok_or_else(|| Error::internal("a check has one answer"))?;
        if let Decided::Unidentified(error) = answer.decided {
            return Err((*error).into());
        }
        Ok(views::decision(check_messages::reply(&check, answer)))
    }

    fn directory(&self) -> DirectoryCalls {
        DirectoryCalls { call: self.visit.start(self.caller), protocol: "Console" }
    }
}

fn grouped(pairs: Parameters<'_>) -> Vec<(String, Vec<String>)> {
    let mut entries = BTreeMap::<String, Vec<String>>::new();
    for &(key, value) in pairs {
        entries.entry(key.into()).or_default().push(value.into());
    }
    entries.into_iter().collect()
}
