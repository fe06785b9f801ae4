//! The `Access` service: decodes questions about access, and encodes their answers.

use std::sync::Arc;

use identity::{
    CompareAccess, Holder, NewVersion, PRINCIPALS_PER_PAGE_MAX, Page, PolicyChange,
    PrincipalAccess, WhoCan, authz::question::Ownership,
};
use rpc::v1::access_server::Access;
use tonic::Request;
use wire::v1::{self, compare_access_request::Change, version_change::To};

use super::{Guard, Reply, authorization::question_limits, serve, too_long};
use crate::{
    api::edge::check_messages,
    service::{Call, Error, access},
};

/// Policies that a group may get or lose in one question.
const POLICIES_MAX: usize = 100;
/// The longest marker, in bytes.
const MARKER_BYTES_MAX: usize = 128;

/// The service.
pub struct AccessQuestions {
    guard: Arc<Guard>,
    ownership: Ownership,
}

impl AccessQuestions {
    /// Returns the service.
    pub fn new(guard: Arc<Guard>) -> Self {
        Self { guard, ownership: Ownership::Ignored }
    }

    pub(super) fn with_ownership(self, ownership: Ownership) -> Self {
        Self { ownership, ..self }
    }
}

#[tonic::async_trait]
impl Access for AccessQuestions {
    async fn who_can(&self, request: Request<v1::WhoCanRequest>) -> Reply<v1::WhoCanReply> {
        serve(&self.guard, "WhoCan", request, |call, message| {
            holders(call, message, self.ownership)
        })
        .await
    }

    async fn what_can(&self, request: Request<v1::WhatCanRequest>) -> Reply<v1::WhatCanReply> {
        serve(&self.guard, "WhatCan", request, grants).await
    }

    async fn compare_access(
        &self,
        request: Request<v1::CompareAccessRequest>,
    ) -> Reply<v1::CompareAccessReply> {
        serve(&self.guard, "CompareAccess", request, differences).await
    }
}

async fn holders(
    call: Call,
    message: v1::WhoCanRequest,
    ownership: Ownership,
) -> Result<v1::WhoCanReply, Error> {
    let v1::WhoCanRequest { action, resource, context, max_items, marker, consistency_token } =
        message;
    question_limits("", &action, &resource, &context)?;
    let (context, page) = (pairs(context), page(max_items, marker)?);
    let question = WhoCan { action, resource, context, page };
    let (listing, consistency_token) =
        access::who_can(call, &question, ownership, &consistency_token).await?;
    let holder = |Holder { arn, unique_id, statements }| v1::AccessHolder {
        principal: arn.to_string(),
        unique_id: unique_id.to_string(),
        statements: statements.into_iter().map(check_messages::statement).collect(),
    };
    Ok(v1::WhoCanReply {
        holders: listing.items.into_iter().map(holder).collect(),
        marker: listing.next.unwrap_or_default(),
        consistency_token,
    })
}

async fn grants(call: Call, message: v1::WhatCanRequest) -> Result<v1::WhatCanReply, Error> {
    let v1::WhatCanRequest { principal, context, consistency_token } = message;
    question_limits(&principal, "", "", &context)?;
    let (PrincipalAccess { arn, root, services }, consistency_token) =
        access::what_can(call, &principal, &pairs(context), &consistency_token).await?;
    let service = |(service, grants): (String, Vec<policy::Grant>)| v1::ServiceAccess {
        service,
        grants: grants.into_iter().map(grant).collect(),
    };
    Ok(v1::WhatCanReply {
        principal: arn.to_string(),
        root,
        services: services.into_iter().map(service).collect(),
        consistency_token,
    })
}

async fn differences(
    call: Call,
    message: v1::CompareAccessRequest,
) -> Result<v1::CompareAccessReply, Error> {
    let v1::CompareAccessRequest { change, context, max_items, marker, consistency_token } =
        message;
    question_limits("", "", "", &context)?;
    let change = policy_change(change)?;
    let (context, page) = (pairs(context), page(max_items, marker)?);
    let question = CompareAccess { change, context, page };
    let (listing, consistency_token) = access::compare(call, &question, &consistency_token).await?;
    let difference = |one: identity::AccessChange| v1::AccessDifference {
        principal: one.principal.to_string(),
        action: one.action,
        resource: one.resource,
        before: check_messages::verdict(one.before).into(),
        after: check_messages::verdict(one.after).into(),
    };
    Ok(v1::CompareAccessReply {
        differences: listing.items.into_iter().map(difference).collect(),
        marker: listing.next.unwrap_or_default(),
        consistency_token,
    })
}

fn pairs(context: Vec<v1::ContextEntry>) -> Vec<(String, Vec<String>)> {
    context.into_iter().map(|entry| (entry.key, entry.values)).collect()
}

fn page(max_items: u32, marker: String) -> Result<Page, Error> {
    if marker.len() > MARKER_BYTES_MAX {
        return Err(Error::invalid(too_long("marker", MARKER_BYTES_MAX)));
    }
    let max_items = match max_items {
        0 => PRINCIPALS_PER_PAGE_MAX,
        max => usize::try_from(max).unwrap_or(usize::MAX),
    };
    Ok(Page { marker: Some(marker).filter(|marker| !marker.is_empty()), max_items })
}

fn policy_change(change: Option<Change>) -> Result<PolicyChange, Error> {
    fn read<T: std::str::FromStr>(field: &str, text: &str) -> Result<T, Error> {
        text.parse()
            .map_err(|_| Error::invalid(format!("`{field}` is not a valid ARN of that type")))
    }
    match change {
        Some(Change::Version(v1::VersionChange { policy, from, to })) => {
            let to = match to {
                Some(To::Version(version)) => NewVersion::Stored(version),
                Some(To::Document(text)) => NewVersion::Text(text),
                None => return Err(Error::invalid("`version.to` is missing")),
            };
            let (policy, from) = (read("version.policy", &policy)?, Some(from));
            Ok(PolicyChange::Version { policy, from: from.filter(|from| !from.is_empty()), to })
        }
        Some(Change::Group(v1::GroupChange { group, attach, detach })) => {
            if attach.len() + detach.len() > POLICIES_MAX {
                let message = format!("`group` is over its limit of {POLICIES_MAX} policies");
                return Err(Error::invalid(message));
            }
            let all = |field: &str, arns: Vec<String>| {
                arns.iter().map(|arn| read(field, arn)).collect::<Result<Vec<_>, Error>>()
            };
            Ok(PolicyChange::Group {
                group: read("group.group", &group)?,
                attach: all("group.attach", attach)?,
                detach: all("group.detach", detach)?,
            })
        }
        None => Err(Error::invalid("`change` is missing")),
    }
}

fn grant(grant: policy::Grant) -> v1::AccessGrant {
    let policy::Grant {
        actions,
        all_actions_but,
        resources,
        all_resources_but,
        condition_keys,
        statement,
        certain,
        verdict,
        denials,
    } = grant;
    v1::AccessGrant {
        actions,
        all_actions_but,
        resources,
        all_resources_but,
        condition_keys,
        statement: Some(check_messages::statement(statement)),
        contested: !certain,
        verdict: check_messages::verdict(verdict).into(),
        denials: denials.into_iter().map(check_messages::statement).collect(),
    }
}
