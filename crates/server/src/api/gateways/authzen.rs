//! Serves AuthZEN's evaluations, searches and metadata.
//!
//! **Invariants.** A search stays in the requester's account. It reveals more than a verdict, so
//! it needs the same action as the matching call of the gRPC `Access` service.

use aws_api::ApiError;
use gateways::authzen::{
    self, Alias, Batch, Endpoint, Evaluation, Freshness, METADATA_PATH, Names, Outcome,
    PermissionSearch, SubjectSearch,
};
use http::{header, request::Parts, uri::Authority};
use hyper::body::Incoming;
use identity::{
    Holder, Identity, PRINCIPALS_PER_PAGE_MAX, Page, WhoCan,
    directory::{UserKey, arn_by_name, user_arn},
    iam::service_catalog,
};
use model::{AccountId, UniqueId, UniqueIdKind};
use node::Node;
use policy::Grant;
use serde_json::Value;

use super::{GatewaysHttp, Protocol, invalid, named_check, not_found, verdict};
use crate::{
    api::listener::Client,
    authz::checks::{Answer, CHECK, Check, Decided, Detail, Refusal, Requester, Served},
    runtime::clock,
    service::{
        access::{GET_ACCESS, LIST_PRINCIPALS},
        catalog,
    },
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
        check_content_type(parts)?;
        let account = requester.account().ok_or_else(|| not_found("The caller has no account"))?;
        let (requester, body, id) = (&requester, &held.bytes, &account.to_string());
        Ok(match endpoint {
            Endpoint::Evaluation => {
                let single = Batch::parse_single(body, id).map_err(invalid)?;
                self.evaluate(requester, account, single).await?
            }
            Endpoint::Evaluations => {
                let batch = Batch::parse_batch(body, id).map_err(invalid)?;
                self.evaluate(requester, account, batch).await?
            }
            Endpoint::SearchSubject => {
                let search = SubjectSearch::parse(body, id).map_err(invalid)?;
                self.search_subjects(requester, account, search).await?
            }
            Endpoint::SearchResource => {
                let search = PermissionSearch::parse_resources(body, id).map_err(invalid)?;
                self.search_permissions(requester, account, search).await?
            }
            Endpoint::SearchAction => {
                let mut search = PermissionSearch::parse_actions(body, id).map_err(invalid)?;
                search.consider(self.proxies.rules.current().router.actions(), Vec::new());
                self.search_permissions(requester, account, search).await?
            }
        })
    }

    async fn evaluate(
        &self,
        requester: &Requester,
        account: AccountId,
        Batch { mut items, form }: Batch,
    ) -> Result<Value, Refusal> {
        let resolve = |node: &Node| {
            for Evaluation { question, alias, .. } in items.iter_mut().flatten() {
                resolve(node.identity(), account, alias.as_ref(), &mut question.principal);
            }
        };
        self.checks.read(requester, CHECK, resolve).await?;
        let (mut checks, mut invalid) = (Vec::new(), Vec::new());
        for item in items {
            invalid.push(item.as_ref().err().cloned().map(Outcome::Invalid));
            checks.extend(item.map(|Evaluation { question, unknown_keys, alias: _ }| Check {
                unreadable_keys: unknown_keys,
                ..named_check(question)
            }));
        }
        let Served { value, consistency_token, staleness_ms } =
            self.checks.decide(requester, &checks).await?;
        let mut decided = value.into_iter().map(outcome);
        let outcomes: Vec<_> =
            invalid.into_iter().filter_map(|item| item.or_else(|| decided.next())).collect();
        Ok(form.reply(&outcomes, &Freshness { consistency_token, staleness_ms }))
    }

    async fn search_subjects(
        &self,
        requester: &Requester,
        account: AccountId,
        search: SubjectSearch,
    ) -> Result<Value, Refusal> {
        let mut permission = search.permission.clone();
        let absent_keys = permission.take_absent_keys();
        let gateways::Permission { action, resource, context } = permission;
        let page = Page { marker: search.page.after.clone(), max_items: PRINCIPALS_PER_PAGE_MAX };
        let question = WhoCan { action, resource, context, absent_keys, page };
        let read =
            |node: &Node| identity::who_can(node.identity(), clock::wall(), account, &question);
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
        account: AccountId,
        mut search: PermissionSearch,
    ) -> Result<Value, Refusal> {
        let read = |node: &Node| {
            resolve(node.identity(), account, search.alias.as_ref(), &mut search.principal);
            let (identity, accounts, name) = (node.identity(), node.accounts(), &search.principal);
            if identity::principal_account(identity, accounts, name) != requester.account() {
                return None;
            }
            let access = identity::what_can(identity, accounts, clock::wall(), name, &[]).ok()?;
            let texts = search.seeks_actions().then(|| service_catalog::texts(identity, account));
            Some((access.services, texts.unwrap_or_default()))
        };
        let read = self.checks.read(requester, GET_ACCESS, read).await?.value;
        let (services, texts) = read.unwrap_or_default();
        let grants: Vec<_> = services.into_iter().flat_map(|(_, grants)| grants).collect();
        let known = catalog::action_names(texts).await?;
        if !known.is_empty() {
            let names =
                |it: &Grant| Names { listed: it.actions.clone(), all_but: it.all_actions_but };
            search.consider_known(&grants.iter().map(names).collect::<Vec<_>>(), known);
        }
        for grant in grants {
            search.consider_statement(
                Names { listed: grant.actions, all_but: grant.all_actions_but },
                Names { listed: grant.resources, all_but: grant.all_resources_but },
            );
        }
        let probe = |question| Check { detail: Detail::Probe, ..named_check(question) };
        let checks: Vec<Check> = search.questions().into_iter().map(probe).collect();
        let answers = self.checks.decide(requester, &checks).await?.value;
        Ok(search.render(&answers.iter().map(verdict).collect::<Vec<_>>()))
    }
}

/// Replaces `principal` with the ARN behind an alias, if the account has one.
fn resolve(identity: &Identity, account: AccountId, alias: Option<&Alias>, principal: &mut String) {
    let in_directory = |key| user_arn(identity, account, &key);
    let arn = alias.and_then(|alias| match alias {
        Alias::User(name) => in_directory(UserKey::Name(name.clone()))
            .or_else(|| arn_by_name(identity, account, UniqueIdKind::User, name)),
        Alias::Role(name) => arn_by_name(identity, account, UniqueIdKind::Role, name),
        Alias::ExternalId(id) => in_directory(UserKey::ExternalId(id.clone())),
    });
    if let Some(arn) = arn {
        *principal = arn.to_string();
    }
}

fn outcome(answer: Answer) -> Outcome {
    let is_unknown = matches!(answer.decided, Decided::Unidentified(_));
    if is_unknown {
        Outcome::UnknownSubject
    } else {
        Outcome::Decided(verdict(&answer), answer.lacked_keys)
    }
}

/// The standard requires JSON. curl and Python's urllib label any body as a form by default.
fn check_content_type(parts: &Parts) -> Result<(), ApiError> {
    let Some(value) = parts.headers.get(header::CONTENT_TYPE) else { return Ok(()) };
    let media_type = value.to_str().unwrap_or_default().split(';').next().unwrap_or_default();
    let accepted = ["application/json", "application/x-www-form-urlencoded"];
    if accepted.iter().any(|known| known.eq_ignore_ascii_case(media_type.trim())) {
        return Ok(());
    }
    Err(ApiError::invalid_input("`Content-Type` must be application/json"))
}

/// The standard requires the same base URL as the client used, so it comes from the request.
fn metadata(client: &Client, parts: &Parts) -> Result<Value, ApiError> {
    let host = parts.headers.get(header::HOST);
    let host = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let host = host.ok_or_else(|| ApiError::invalid_input("`Host` is missing or malformed"))?;
    let scheme = if client.secure { "https" } else { "http" };
    Ok(authzen::metadata(&format!("{scheme}://{host}")))
}
