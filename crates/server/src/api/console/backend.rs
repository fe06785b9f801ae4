//! Makes a page's calls as the signed-in principal, through the code that serves the same calls on
//! the AWS and gRPC listeners.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

use aws_api::Service;
use identity::{
    Caller, Command, Ctx, Identity,
    credentials::login_profile,
    directory::{self, Kind, Memberships, Subject},
    iam::search::search,
};
use rpc::v1::{
    access_server::Access as _, authorization_server::Authorization as _,
    cluster_server::Cluster as _, conflicts_server::Conflicts as _,
};
use serde_json::Value;
use tokio::runtime::Handle;
use tonic::{Code, Status};
use web_console::{Backend, Call, Failure, Parameters, Response};
use wire::v1;

use super::{
    WRITTEN_COOKIE, views,
    visit::{self, Visit, failure},
};
use crate::{
    api::{aws::trail, grpc::in_process::OnBehalfOf},
    runtime::{clock, random},
    service::directory::DirectoryCalls,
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
        let grpc = &self.visit.services.grpc;
        match call {
            Call::Iam { action, parameters } => self.iam(action, parameters),
            Call::Search { action, parameters, text } => self.search(action, parameters, text),
            Call::DisabledUsers { ids } => self.disabled_users(ids),
            Call::DisableUser { name } => self.set_status(name, Command::DisableUser),
            Call::EnableUser { name } => self.set_status(name, Command::EnableUser),
            Call::CheckPassword { user, password } => self.read(|identity, ctx| {
                login_profile::check_for_new_user(identity, ctx, user, password)
                    .map(|()| Value::Null)
            }),
            Call::LookupEvents(lookup) => {
                let Visit { services, context, .. } = self.visit;
                let reader =
                    trail::Reader { cluster: &services.cluster, audit: services.audit.as_deref() };
                wait(reader.lookup_events(self.caller, context, lookup)).map_err(failure)
            }
            Call::GetStatus => {
                let status = grpc.cluster.get_status(self.request(v1::GetStatusRequest {}));
                reply(status).map(views::status)
            }
            Call::Propagation => {
                let token = self.visit.cookie(WRITTEN_COOKIE).unwrap_or_default();
                wait(grpc.progress(self.request(token))).map(views::progress).map_err(refusal)
            }
            Call::ListConflicts { marker } => {
                let list = v1::ListConflictsRequest { marker: marker.into(), ..Default::default() };
                reply(grpc.conflicts.list_conflicts(self.request(list))).map(views::conflicts)
            }
            Call::ShowConflict { id } => {
                let show = v1::ShowConflictRequest { id: id.into(), ..Default::default() };
                let shown = reply(grpc.conflicts.show_conflict(self.request(show)))?;
                Ok(views::conflict(shown.conflict.unwrap_or_default()))
            }
            Call::ResolveConflict { id, choice } => {
                let (id, choice) = (id.into(), choice.into());
                let resolve = v1::ResolveConflictRequest { id, choice, ..Default::default() };
                let resolved = reply(grpc.conflicts.resolve_conflict(self.request(resolve)))?;
                self.written.replace(Some(resolved.consistency_token));
                Ok(Value::Null)
            }
            Call::Explain { principal, action, resource, context } => {
                let check = v1::CheckRequest {
                    principal: principal.into(),
                    action: action.into(),
                    resource: resource.into(),
                    context: context_entries(context),
                    explain: true,
                    ..Default::default()
                };
                reply(grpc.authorization.check(self.request(check))).map(views::decision)
            }
            Call::CompareAccess { policy, document } => {
                let to = Some(v1::version_change::To::Document(document.into()));
                let change = v1::VersionChange { policy: policy.into(), from: String::new(), to };
                let change = Some(v1::compare_access_request::Change::Version(change));
                let compare = v1::CompareAccessRequest { change, ..Default::default() };
                reply(grpc.access.compare_access(self.request(compare))).map(views::differences)
            }
        }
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

    fn iam(&self, action: &str, parameters: Parameters<'_>) -> Result<Value, Failure> {
        let called = wait(self.visit.call(self.caller, Service::Iam, action, parameters))?;
        if !["Get", "List", "Generate"].iter().any(|verb| action.starts_with(verb)) {
            self.written.replace(Some(called.token));
        }
        self.contested.borrow_mut().extend(called.contested);
        Ok(called.result)
    }

    fn search(
        &self,
        action: &str,
        parameters: Parameters<'_>,
        text: &str,
    ) -> Result<Value, Failure> {
        // The plain listing leaves the audit record.
        wait(self.visit.call(self.caller, Service::Iam, action, parameters))?;
        let form = visit::form(Service::Iam, action, parameters)?;
        let Ok(aws_api::Call::Query(query)) = aws_api::parse(Service::Iam, &form) else {
            return Err(Failure::new(500, format!("{action} is not a listing.")));
        };
        let found = self.read(|identity, ctx| search(identity, ctx, &query, text))?;
        Ok(visit::result_of(action, &aws_api::render_json(action, &found, "")))
    }

    fn disabled_users(&self, ids: &[&str]) -> Result<Value, Failure> {
        self.read(|identity, ctx| {
            let (kind, skip) = (Kind::User, Memberships::Skip);
            let ids: Vec<_> = ids.iter().filter_map(|id| kind.parse_id(id)).collect();
            let get = |&id| directory::get(identity, ctx, Subject { kind, id }, skip).ok();
            let entries = directory::list(identity, ctx, kind, &ids, skip)
                .unwrap_or_else(|_| ids.iter().filter_map(get).collect());
            Ok(entries.iter().filter(|it| it.disabled).map(|it| it.id.to_string()).collect())
        })
    }

    fn set_status(
        &self,
        name: &str,
        command: fn(model::UserName) -> Command,
    ) -> Result<Value, Failure> {
        let name = name.parse().map_err(|_| Failure::new(400, "The user name is not valid."))?;
        let (service, request) = (&*self.visit.services.directory, &self.visit.context);
        let calls = DirectoryCalls { service, caller: self.caller, request, protocol: "Console" };
        let (_, token) = wait(calls.change(command(name))).map_err(failure)?;
        self.written.replace(Some(token));
        Ok(Value::Null)
    }

    fn read<T>(
        &self,
        read: impl FnOnce(&Identity, &Ctx<'_>) -> Result<T, identity::Error>,
    ) -> Result<T, Failure> {
        let (caller, request, entropy) = (self.caller, &self.visit.context, &random::entropy());
        let answer = wait(self.visit.services.cluster.core.answer(|node| {
            let (now, keys, accounts) = (clock::wall(), node.keys(), node.accounts());
            read(node.identity(), &Ctx { now, entropy, caller, request, keys, accounts })
        }));
        let (result, _token) = answer.map_err(|error| Failure::new(503, error.to_string()))?;
        result.map_err(|error| failure(aws_api::error_of(&error)))
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        request
            .extensions_mut()
            .insert(OnBehalfOf(self.caller.clone(), self.visit.context.clone()));
        request
    }
}

fn wait<T>(call: impl Future<Output = T>) -> T {
    Handle::current().block_on(call)
}

fn reply<T>(call: impl Future<Output = Result<tonic::Response<T>, Status>>) -> Result<T, Failure> {
    wait(call).map(tonic::Response::into_inner).map_err(refusal)
}

fn refusal(status: Status) -> Failure {
    let known = [
        (Code::InvalidArgument, 400),
        (Code::PermissionDenied, 403),
        (Code::NotFound, 404),
        (Code::FailedPrecondition, 409),
    ];
    let http = known.iter().find(|(code, _)| *code == status.code());
    Failure::new(http.map_or(503, |(_, http)| *http), status.message())
}

fn context_entries(pairs: Parameters<'_>) -> Vec<v1::ContextEntry> {
    let mut entries = BTreeMap::<String, Vec<String>>::new();
    for &(key, value) in pairs {
        entries.entry(key.into()).or_default().push(value.into());
    }
    entries.into_iter().map(|(key, values)| v1::ContextEntry { key, values }).collect()
}
