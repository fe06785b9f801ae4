//! The `Access` service: decodes questions about access, and encodes their answers.

mod compare;
mod findings;

use std::sync::Arc;

use identity::{
    Holder, PRINCIPALS_PER_PAGE_MAX, Page, PrincipalAccess, WhoCan,
    analysis::{Gaps, Path, Step},
    authz::question::Ownership,
};
use rpc::v1::access_server::Access;
use tonic::Request;
use wire::v1;

use super::{Guard, Reply, authorization::question_limits, events::Events, serve, too_long};
use crate::{
    api::edge::check_messages,
    service::{Call, Error, access},
};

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
    type ListFindingsStream = Events<v1::ListFindingsReply>;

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
        serve(&self.guard, "CompareAccess", request, compare::differences).await
    }

    async fn list_findings(
        &self,
        request: Request<v1::ListFindingsRequest>,
    ) -> Reply<Self::ListFindingsStream> {
        serve(&self.guard, "ListFindings", request, findings::list).await
    }
}

async fn holders(
    call: Call,
    message: v1::WhoCanRequest,
    ownership: Ownership,
) -> Result<v1::WhoCanReply, Error> {
    let v1::WhoCanRequest {
        action,
        resource,
        context,
        max_items,
        marker,
        consistency_token: token,
        with_paths,
    } = message;
    question_limits("", &action, &resource, &context)?;
    let (context, page) = (pairs(context), page(max_items, marker)?);
    let question = WhoCan { action, resource, context, page };
    let (listing, paths, gaps, consistency_token) = if with_paths {
        let (listing, paths, token) =
            access::who_can_with_paths(&call, &question, ownership, &token).await?;
        (listing, paths.found, Some(gaps(paths.gaps)), token)
    } else {
        let (listing, token) = access::who_can(&call, &question, ownership, &token).await?;
        (listing, Vec::new(), None, token)
    };
    let path = |Path { principal, unique_id, steps }| v1::AccessPath {
        principal: principal.to_string(),
        unique_id: unique_id.to_string(),
        steps: steps.into_iter().map(step).collect(),
    };
    let holder = |Holder { arn, unique_id, statements }| v1::AccessHolder {
        principal: arn.to_string(),
        unique_id: unique_id.to_string(),
        statements: statements.into_iter().map(check_messages::statement).collect(),
    };
    Ok(v1::WhoCanReply {
        holders: listing.items.into_iter().map(holder).collect(),
        paths: paths.into_iter().map(path).collect(),
        gaps,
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

fn step(Step { principal, action, resource, conditions, statements }: Step) -> v1::AccessStep {
    let statements = statements.into_iter().map(check_messages::statement).collect();
    v1::AccessStep { principal, action, resource, conditions, statements }
}

fn gaps(Gaps { undecided, is_cut_short, has_longer_paths }: Gaps) -> v1::SearchGaps {
    let each = |(principal, cause)| v1::UndecidedPrincipal { principal, cause };
    let undecided = undecided.into_iter().map(each).collect();
    v1::SearchGaps { undecided, cut_short: is_cut_short, longer_paths: has_longer_paths }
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
