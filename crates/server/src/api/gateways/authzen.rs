//! Serves AuthZEN's evaluations, searches and metadata.
//!
//! **Invariants.** A search stays in the requester's account. It reveals more than a verdict, so
//! it needs the same action as the matching call of the gRPC `Access` service.

use aws_api::ApiError;
use gateways::authzen::{
    self, Endpoint, Evaluations, Freshness, METADATA_PATH, PermissionSearch, SubjectSearch,
};
use http::{header, request::Parts, uri::Authority};
use hyper::body::Incoming;
use identity::{Holder, PRINCIPALS_PER_PAGE_MAX, Page, WhoCan};
use model::{AccountId, UniqueId};
use node::Node;
use serde_json::Value;

use super::{GatewaysHttp, Protocol, invalid, named_check, not_found, verdict};
use crate::{
    api::listener::Client,
    authz::checks::{Check, Detail, Refusal, Requester, Served},
    runtime::clock,
    service::access::{GET_ACCESS, LIST_PRINCIPALS},
};

pub(super) const PREFIX: &str = "/access/v1/";

impl GatewaysHttp {
    pub(super) async fn authzen(
        &self,
        client: &Client,
        parts: &Parts,
        body: Incoming,
    ) -> Result<Value, ApiError> {
        if parts.uri.path() == METADATA_PATH {
            return metadata(client, parts);
        }
        let endpoint = Endpoint::at(parts.uri.path())
            .ok_or_else(|| not_found(&format!("No such path: see {METADATA_PATH}")))?;
        let (requester, held) = self.read_post(Protocol::AuthZen, client, parts, body).await?;
        let account = requester.account().ok_or_else(|| not_found("The caller has no account"))?;
        let (requester, body, id) = (&requester, &held.bytes, &account.to_string());
        Ok(match endpoint {
            Endpoint::Evaluation => {
                let single = Evaluations::parse_single(body, id).map_err(invalid)?;
                self.evaluate(requester, single).await?
            }
            Endpoint::Evaluations => {
                let batch = Evaluations::parse_batch(body, id).map_err(invalid)?;
                self.evaluate(requester, batch).await?
            }
            Endpoint::SearchSubject => {
                let search = SubjectSearch::parse(body, id).map_err(invalid)?;
                self.search_subjects(requester, account, search).await?
            }
            Endpoint::SearchResource => {
                let search = PermissionSearch::parse_resources(body, id).map_err(invalid)?;
                self.search_permissions(requester, search).await?
            }
            Endpoint::SearchAction => {
                let mut search = PermissionSearch::parse_actions(body, id).map_err(invalid)?;
                search.consider(self.proxies.rules.current().actions(), Vec::new());
                self.search_permissions(requester, search).await?
            }
        })
    }

    async fn evaluate(
        &self,
        requester: &Requester,
        Evaluations { questions, form }: Evaluations,
    ) -> Result<Value, Refusal> {
        let checks: Vec<Check> = questions.into_iter().map(named_check).collect();
        let Served { value, consistency_token, staleness_ms } =
            self.checks.decide(requester, &checks).await?;
        let verdicts: Vec<_> = value.iter().map(verdict).collect();
        Ok(form.render(&verdicts, &Freshness { consistency_token, staleness_ms }))
    }

    async fn search_subjects(
        &self,
        requester: &Requester,
        account: AccountId,
        search: SubjectSearch,
    ) -> Result<Value, Refusal> {
        let gateways::Permission { action, resource, context } = search.permission.clone();
        let page = Page { marker: search.page.after.clone(), max_items: PRINCIPALS_PER_PAGE_MAX };
        let question = WhoCan { action, resource, context, page };
        let ownership = self.checks.ownership();
        let read = |node: &Node| {
            identity::who_can_with(node.identity(), clock::wall(), account, &question, ownership)
        };
        let listing = self.checks.read(requester, LIST_PRINCIPALS, read).await?.value;
        let marked = |Holder { arn, unique_id, statements: _ }| {
            // The root user comes first, outside the order of unique ids.
            let is_root = unique_id == UniqueId::root(account);
            (if is_root { String::new() } else { unique_id.to_string() }, arn.to_string())
        };
        Ok(search.render(listing.items.into_iter().map(marked).collect(), listing.next))
    }

    async fn search_permissions(
        &self,
        requester: &Requester,
        mut search: PermissionSearch,
    ) -> Result<Value, Refusal> {
        let read = |node: &Node| {
            let (identity, accounts, name) = (node.identity(), node.accounts(), &search.principal);
            if identity::principal_account(identity, accounts, name) != requester.account() {
                return None;
            }
            identity::what_can(identity, accounts, clock::wall(), name, &[]).ok()
        };
        let access = self.checks.read(requester, GET_ACCESS, read).await?.value;
        for grant in access.into_iter().flat_map(|access| access.services).flat_map(|(_, all)| all)
        {
            search.consider(grant.actions, grant.resources);
        }
        let probe = |question| Check { detail: Detail::Probe, ..named_check(question) };
        let checks: Vec<Check> = search.questions().into_iter().map(probe).collect();
        let answers = self.checks.decide(requester, &checks).await?.value;
        Ok(search.render(&answers.iter().map(verdict).collect::<Vec<_>>()))
    }
}

/// The standard requires the same base URL as the client used, so it comes from the request.
fn metadata(client: &Client, parts: &Parts) -> Result<Value, ApiError> {
    let host = parts.headers.get(header::HOST);
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let host = host.ok_or_else(|| ApiError::invalid_input("`Host` is missing or malformed"))?;
    let scheme = if client.secure { "https" } else { "http" };
    Ok(authzen::metadata(&format!("{scheme}://{host}")))
}
