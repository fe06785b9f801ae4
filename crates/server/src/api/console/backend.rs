//! Makes a page's calls as the signed-in principal, through the code that serves the same calls on
//! the AWS and gRPC listeners.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use aws_api::Service;
use identity::{Caller, Command};
use serde_json::Value;
use tokio::runtime::Handle;
use web_console::{Backend, Call, Change, Failure, Parameters, Response};

use super::{WRITTEN_COOKIE, preview, views, visit::Visit};
use crate::{
    api::edge::check_messages,
    authz::check::{Check, Decided, Detail, Requester, Subject},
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
            Call::Iam { action, parameters } => self.iam(action, parameters).await?,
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
                self.written
                    .replace(Some(conflicts::resolve(call, id, choice, String::new()).await?));
                Value::Null
            }
            Call::Explain { principal, action, resource, context } => {
                let check =
                    Check::new(Subject::Named(principal.into()), action.into(), resource.into());
                self.explain(Check {
                    context: grouped(context),
                    detail: Detail::Explanation,
                    ..check
                })
                .await?
            }
            Call::CompareAccess { policy, document } => {
                preview::effects(call, Change::Document { policy, document }).await?
            }
            Call::Preview(change) => preview::effects(call, change).await?,
        })
    }

    async fn iam(&self, action: &str, parameters: Parameters<'_>) -> Result<Value, Failure> {
        let called = self.visit.call(self.caller, Service::Iam, action, parameters).await?;
        if !["Get", "List", "Generate"].iter().any(|verb| action.starts_with(verb)) {
            self.written.replace(Some(called.token));
        }
        self.contested.borrow_mut().extend(called.contested);
        Ok(called.result)
    }

    async fn set_status(
        &self,
        name: &str,
        command: fn(model::UserName) -> Command,
    ) -> Result<Value, Failure> {
        let name = name.parse().map_err(|_| Failure::new(400, "The user name is not valid."))?;
        self.written.replace(Some(self.directory().change(command(name)).await?.1));
        Ok(Value::Null)
    }

    /// Deletes a user as a directory does, which also ends the role sessions that it started.
    async fn delete_user(&self, name: &str) -> Result<Value, Failure> {
        let directory = self.directory();
        let Some(user) = directory.user_named(name)? else {
            // IAM's own action authorizes the caller before it reports the bad name.
            return self.iam("DeleteUser", &[("UserName", name)]).await;
        };
        self.written.replace(Some(directory.change(Command::Deprovision(user)).await?.1));
        Ok(Value::Null)
    }

    async fn explain(&self, check: Check) -> Result<Value, Error> {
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
