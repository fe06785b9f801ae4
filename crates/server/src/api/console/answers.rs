//! Answers a page's read-only questions that have no counterpart in the AWS API.

use identity::{
    Page,
    iam::{
        overview::{self, Order, Row, Standing},
        policy::Scope,
    },
};
use model::{Timestamp, UniqueId, UniqueIdKind};
use serde_json::{Value, json};
use web_console::{List, Question};
use wire::v1;

use super::{
    Services, analysis,
    backend::viewer,
    deletions,
    views::{self, list},
};
use crate::service::{Call, Error, access, grants, offboarding, overview as lists, waits};

/// The most pages of grants that a page reads.
const GRANT_PAGES_MAX: usize = 10;

pub(super) async fn answer(
    call: Call,
    question: Question<'_>,
    services: &Services,
) -> Result<Value, Error> {
    let limits = &services.sign_in.limits;
    let page = |marker: &str, max_items| Page {
        marker: (!marker.is_empty()).then(|| marker.to_owned()),
        max_items,
    };
    Ok(match question {
        Question::List(asked) => entities(call, asked).await?,
        Question::Identify { name, id } => match id.parse() {
            Ok(id) => lists::identify(call, name, id).await?.map(standing).into(),
            Err(_) => Value::Null,
        },
        Question::CredentialReport { search, marker, users } => {
            let (text, marker) = lists::report(call, limits, search, page(marker, users)).await?;
            json!({ "text": text, "marker": marker })
        }
        Question::ApiKeyUses { user } => {
            let user = user.map(str::parse).transpose();
            let user = user.map_err(|_| Error::invalid("the user name is not valid"))?;
            let uses = lists::api_key_uses(call, user).await?.into_iter();
            uses.map(|(id, at)| (String::from(id), at.secs())).collect()
        }
        Question::AttachedRivals { id } => {
            let rivals = lists::attached_rivals(call, unique_id(id)?).await?;
            list(&rivals, |(arn, id)| json!({ "arn": arn, "id": id.as_str() }))
        }
        Question::EffectiveAccess { id, search, skip, count } => {
            let request = v1::WhatCanRequest {
                principal: unique_id(id)?.to_string(),
                search: search.into(),
                skip: skip.try_into().unwrap_or(u32::MAX),
                max_items: count.try_into().unwrap_or(u32::MAX),
                even_if_inactive: true,
                ..Default::default()
            };
            effective(&access::questions::what_can(call, request).await?)
        }
        Question::WhoCan { action, resource, marker } => {
            analysis::who_can(call, [action, resource, marker]).await?
        }
        Question::Permission(need) => viewer::permission(&call, need)?,
        Question::UserStates(users) => viewer::user_states(&call, limits, users)?,
        Question::Findings => analysis::list_findings(call).await?,
        Question::Deleted { marker } => deletions::list(call, marker).await?,
        Question::Undelete(chosen) => deletions::preview(call, chosen).await?,
        Question::Grants => all_grants(call).await?,
        Question::CreatedCredentials { user } => {
            let request = v1::UserRequest { user: user.into() };
            let reply = offboarding::created_credentials(call, request).await?;
            let found = list(&reply.credentials, |it| {
                let v1::CreatedCredential { kind, id, owner, created_ms } = it;
                json!({ "kind": kind, "id": id, "owner": owner, "created": created_ms / 1000 })
            });
            json!({ "credentials": found, "partial": reply.truncated })
        }
        Question::Progress { token, and_now } => progress(call, token, and_now).await?,
    })
}

pub(super) fn grant(grant: &v1::TimedGrant) -> Value {
    let v1::TimedGrant { holder, access, ends_ms, reason, granted_by, status } = grant;
    json!({
        "holder": holder, "access": access, "ends": ends_ms / 1000, "reason": reason,
        "granted_by": granted_by, "status": status,
    })
}

async fn entities(call: Call, asked: List<'_>) -> Result<Value, Error> {
    let List { noun, search, scope, sort, is_descending, skip, count } = asked;
    let kind = match noun {
        "user" => UniqueIdKind::User,
        "group" => UniqueIdKind::Group,
        "role" => UniqueIdKind::Role,
        _ => UniqueIdKind::Policy,
    };
    let scope = match scope {
        "Local" => Scope::Local,
        "AWS" => Scope::Aws,
        _ => Scope::All,
    };
    let order = match sort {
        "created" => Order::Created,
        "last_active" => Order::LastActive,
        "oldest_key" => Order::OldestKey,
        "has_mfa" => Order::HasMfa,
        "groups" => Order::Groups,
        "policies" => Order::Policies,
        "holders" => Order::Holders,
        _ => Order::Name,
    };
    let question = overview::Question { kind, search, scope, order, is_descending, skip, count };
    let found = lists::list(call, &question).await?;
    Ok(json!({
        "rows": list(&found.rows, row),
        "total": found.total,
        "is_sortable": found.total <= overview::SORTED_MAX,
        "has_details": found.has_details,
        "has_credentials": found.has_credentials,
    }))
}

fn row(row: &Row) -> Value {
    json!({
        "id": row.id, "name": row.name, "arn": row.arn, "created": row.created.secs(),
        "description": row.description, "trust_policy": row.trust_policy,
        "standing": standing(row.standing), "is_disabled": row.is_disabled,
        "groups": row.groups, "policies": row.policies, "holders": row.holders,
        "has_password": row.has_password, "has_mfa": row.has_mfa,
        "last_active": row.last_active.map(Timestamp::secs),
        "oldest_key": row.oldest_key.map(Timestamp::secs),
    })
}

fn standing(Standing { in_conflict, is_quarantined, needs_id }: Standing) -> Value {
    json!({ "in_conflict": in_conflict, "is_quarantined": is_quarantined, "needs_id": needs_id })
}

fn effective(reply: &v1::WhatCanReply) -> Value {
    let row = |service: &str, grant: &v1::AccessGrant| {
        let share = grant.share().as_str_name().trim_start_matches("SHARE_").to_lowercase();
        json!({
            "service": service, "share": share,
            "actions": grant.actions, "not_action": grant.all_actions_but,
            "resources": grant.resources, "not_resource": grant.all_resources_but,
            "conditions": grant.condition_keys,
            "statement": grant.statement.as_ref().map(views::statement),
            "is_certain": !grant.contested,
            "denials": list(&grant.denials, views::statement),
        })
    };
    let rows = reply.services.iter().flat_map(|v1::ServiceAccess { service, grants }| {
        grants.iter().map(|grant| row(service, grant))
    });
    json!({ "rows": rows.collect::<Value>(), "total": reply.total, "can_act": !reply.inactive })
}

async fn progress(call: Call, token: &str, and_now: bool) -> Result<Value, Error> {
    let now = if and_now { lists::token_of_now(&call).await? } else { String::new() };
    let tokens: Vec<_> = [token, &now].into_iter().filter(|token| !token.is_empty()).collect();
    let token = tokens.join(",");
    let mut progress = views::progress(waits::progress(call, &token).await?);
    progress["token"] = token.into();
    Ok(progress)
}

fn unique_id(text: &str) -> Result<UniqueId, Error> {
    text.parse().map_err(|_| Error::invalid("the unique id is not valid"))
}

async fn all_grants(call: Call) -> Result<Value, Error> {
    let (mut found, mut marker) = (Vec::new(), None);
    for _ in 0..GRANT_PAGES_MAX {
        let reply = grants::list(call.another(), v1::ListGrantsRequest { marker }).await?;
        found.extend(reply.grants.iter().map(grant));
        marker = reply.marker;
        if marker.is_none() {
            break;
        }
    }
    Ok(json!({ "grants": found, "partial": marker.is_some() }))
}
