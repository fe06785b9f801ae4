//! `Access.WhoCan` and `Access.WhatCan`: decodes the questions, and encodes their answers.

use std::time::{Duration, Instant};

use identity::{
    Holder, PRINCIPALS_PER_PAGE_MAX, Page, WhoCan,
    analysis::{EffectiveAccess, Gaps, Path, Share, Step},
    sts::web_identity::bearer::ANONYMOUS,
};
use policy::analysis::ANALYSIS_STEPS_MAX;
use wire::v1;

use super::GET_ACCESS;
use crate::{
    authz::{
        check::Refusal,
        limits,
        statement_messages::{statement, verdict},
    },
    service::{Call, Error, access, analysis, call::Permission, catalog},
};

/// The longest marker, in bytes.
const MARKER_BYTES_MAX: usize = 128;
/// The time after which a search for shares gives up its turn.
const TURN: Duration = Duration::from_millis(250);
/// The steps of all turns of one call.
const SEARCH_STEPS_MAX: u64 = 4 * ANALYSIS_STEPS_MAX;

pub(crate) async fn who_can(
    call: Call,
    message: v1::WhoCanRequest,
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
    check_limits("", &action, &resource, &context)?;
    let (context, page) = (pairs(context), page(max_items, marker)?);
    let question = WhoCan { action, resource, context, absent_keys: Vec::new(), page };
    let ((listing, ends), paths, in_part, gaps, consistency_token) = if with_paths {
        let (listing, paths, token) = access::who_can_with_paths(&call, &question, &token).await?;
        (listing, paths.found, paths.in_part, Some(gaps(paths.gaps)), token)
    } else {
        let (listing, token) = access::who_can(&call, &question, &token).await?;
        (listing, Vec::new(), Default::default(), None, token)
    };
    let path = |Path { principal, unique_id, steps }| v1::AccessPath {
        principal: principal.to_string(),
        unique_id: unique_id.to_string(),
        steps: steps.into_iter().map(step).collect(),
    };
    let holder = |Holder { arn, unique_id, statements }| v1::AccessHolder {
        in_part: in_part.contains(&unique_id),
        ends_ms: ends.get(&unique_id).map(|end| end.ms()),
        principal: arn.to_string(),
        unique_id: unique_id.to_string(),
        statements: statements.into_iter().map(statement).collect(),
    };
    let is_first = question.page.marker.is_none();
    let warnings =
        if is_first { catalog::action_faults(&call, question.action).await? } else { Vec::new() };
    Ok(v1::WhoCanReply {
        warnings,
        holders: listing.items.into_iter().map(holder).collect(),
        paths: paths.into_iter().map(path).collect(),
        gaps,
        marker: listing.next.unwrap_or_default(),
        consistency_token,
    })
}

/// Lists a principal's `Allow`s, each with the exact share that the principal's limits leave.
pub(crate) async fn what_can(
    call: Call,
    request: v1::WhatCanRequest,
) -> Result<v1::WhatCanReply, Error> {
    let v1::WhatCanRequest { principal, context, consistency_token, search, .. } = &request;
    check_limits(principal, search, "", context)?;
    call.authorize(&Permission::Account(GET_ACCESS), consistency_token).await?;
    if let Some(reply) = of_visitors(&call, &request).await? {
        return Ok(reply);
    }
    let read = call.query(|node, ctx| {
        let (identity, accounts, given) =
            (node.identity(), node.accounts(), pairs(context.clone()));
        EffectiveAccess::named(identity, accounts, (ctx.caller.account, ctx.now), principal, &given)
    });
    let ((arn, access), consistency_token) = read.await?;
    let reply = match access {
        None => v1::WhatCanReply { root: true, ..Default::default() },
        Some(access) if !access.can_act && !request.even_if_inactive => {
            v1::WhatCanReply { inactive: true, ..Default::default() }
        }
        Some(access) => rows(access, request).await?,
    };
    Ok(v1::WhatCanReply { principal: arn.to_string(), consistency_token, ..reply })
}

/// Returns `None` unless the question is about visitors, and the account has a rule for them.
async fn of_visitors(
    call: &Call,
    request: &v1::WhatCanRequest,
) -> Result<Option<v1::WhatCanReply>, Error> {
    if request.principal != ANONYMOUS {
        return Ok(None);
    }
    let read = call.query(|node, ctx| {
        let (asked, given) = ((ctx.caller.account, ctx.now), pairs(request.context.clone()));
        Ok(EffectiveAccess::of_visitors(node.identity(), asked, &access::openings(call), &given))
    });
    let (rules, consistency_token) = read.await?;
    let mut all = (!rules.is_empty()).then(|| v1::WhatCanReply {
        principal: ANONYMOUS.to_owned(),
        consistency_token,
        ..Default::default()
    });
    for access in rules {
        let (reply, all) = (rows(access, request.clone()).await?, all.get_or_insert_default());
        all.total += reply.total;
        all.services.extend(reply.services);
    }
    Ok(all)
}

/// A row of the reply. It has no share while it needs a search.
type Row = (String, policy::Grant, Option<Share>);

async fn rows(
    mut access: EffectiveAccess,
    request: v1::WhatCanRequest,
) -> Result<v1::WhatCanReply, Error> {
    let inactive = !access.can_act;
    let listed = tokio::task::spawn_blocking(move || {
        let all = access.rows(&request.search);
        let total = all.len().try_into().unwrap_or(u32::MAX);
        let count = if request.max_items == 0 { usize::MAX } else { request.max_items as usize };
        let rows = all.into_iter().skip(request.skip as usize).take(count).map(|(service, row)| {
            let share = access.plain_share(&service, &row);
            (service, row, share)
        });
        (rows.collect(), total, access)
    });
    let (rows, total, access) = listed.await.map_err(Error::internal)?;
    let mut services: Vec<v1::ServiceAccess> = Vec::new();
    for (service, row, share) in search(access, rows).await? {
        let grant = grant(row, share.unwrap_or(Share::Undecided));
        match services.last_mut().filter(|last| last.service == service) {
            Some(last) => last.grants.push(grant),
            None => services.push(v1::ServiceAccess { service, grants: vec![grant] }),
        }
    }
    Ok(v1::WhatCanReply { services, total, inactive, ..Default::default() })
}

/// Searches for the missing shares in short turns. So other callers get turns in between, and the
/// search ends soon after its caller has left. At a busy node, the remaining rows get no share.
async fn search(mut access: EffectiveAccess, mut rows: Vec<Row>) -> Result<Vec<Row>, Error> {
    let mut steps = 0;
    while steps < SEARCH_STEPS_MAX && rows.iter().any(|(.., share)| share.is_none()) {
        let Ok(turn) = analysis::Turn::wait().await else { break };
        let part = turn.run(move |analyzer| {
            let end = Instant::now() + TURN;
            for (_, row, share) in rows.iter_mut().filter(|(.., share)| share.is_none()) {
                *share = Some(access.share(analyzer, row));
                if Instant::now() >= end {
                    break;
                }
            }
            (access, rows, steps + analyzer.steps())
        });
        (access, rows, steps) = part.await?;
    }
    Ok(rows)
}

pub(super) fn check_limits(
    principal: &str,
    action: &str,
    resource: &str,
    context: &[v1::ContextEntry],
) -> Result<(), Refusal> {
    let context = context.iter().map(|entry| (&entry.key, &entry.values));
    Ok(limits::check_fields(principal, action, resource, context)?)
}

pub(super) fn step(
    Step { principal, action, resource, conditions, statements }: Step,
) -> v1::AccessStep {
    let statements = statements.into_iter().map(statement).collect();
    v1::AccessStep { principal, action, resource, conditions, statements }
}

pub(super) fn gaps(Gaps { undecided, is_cut_short, has_longer_paths }: Gaps) -> v1::SearchGaps {
    let each = |(principal, cause)| v1::UndecidedPrincipal { principal, cause };
    let undecided = undecided.into_iter().map(each).collect();
    v1::SearchGaps { undecided, cut_short: is_cut_short, longer_paths: has_longer_paths }
}

pub(super) fn pairs(context: Vec<v1::ContextEntry>) -> Vec<(String, Vec<String>)> {
    context.into_iter().map(|entry| (entry.key, entry.values)).collect()
}

pub(super) fn page(max_items: u32, marker: String) -> Result<Page, Error> {
    if marker.len() > MARKER_BYTES_MAX {
        return Err(Error::invalid(format!(
            "`marker` is over its limit of {MARKER_BYTES_MAX} bytes"
        )));
    }
    let max_items = match max_items {
        0 => PRINCIPALS_PER_PAGE_MAX,
        max => usize::try_from(max).unwrap_or(usize::MAX),
    };
    Ok(Page { marker: Some(marker).filter(|marker| !marker.is_empty()), max_items })
}

fn grant(grant: policy::Grant, share: Share) -> v1::AccessGrant {
    let policy::Grant {
        actions,
        all_actions_but,
        resources,
        all_resources_but,
        condition_keys,
        statement: source,
        certain,
        verdict: sample,
        denials,
    } = grant;
    v1::AccessGrant {
        actions,
        all_actions_but,
        resources,
        all_resources_but,
        condition_keys,
        statement: Some(statement(source)),
        contested: !certain,
        verdict: verdict(sample).into(),
        share: match share {
            Share::All => v1::Share::All,
            Share::Some => v1::Share::Some,
            Share::Nothing => v1::Share::Nothing,
            Share::Undecided => v1::Share::Undecided,
        }
        .into(),
        denials: denials.into_iter().map(statement).collect(),
    }
}
