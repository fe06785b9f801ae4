//! Lists the causes of conflicts, and previews and applies one decision about a group.
//!
//! **Invariants.** A signed caller reaches only its own account. The operator reaches every
//! account, and acts there as the node. Each transaction has an audit record of its own, and is
//! authorized again.

use std::collections::BTreeMap;

use crdt::VersionVector;
use identity::{
    Command, ConflictId, Listing, Page, Reply, RequestContext,
    analysis::{DecisionPreview, Effects, PrincipalEffect},
    resolution::cause::ResolveConflicts,
};
use model::AccountId;
use node::Node;
use wire::v1;

use super::{ITEMS, LIST, RESOLVE, decision::Group, page};
use crate::{
    authz::check::Requester,
    runtime::clock,
    service::{
        Call, Error,
        access::{COMPARE_ACCESS, differences},
        analysis,
        call::{Operation, Permission, WRIT},
    },
};

/// The most gains, and the most losses, that a preview lists for one principal.
const DIFFERENCES_MAX: usize = 10;
/// A page ends with the item that brings it over this size, so that a gRPC client accepts it.
const PAGE_BYTES_MAX: usize = 1 << 20;

pub(crate) async fn list(
    call: Call,
    request: v1::ListConflictCausesRequest,
) -> Result<v1::ListConflictCausesReply, Error> {
    let page = page(request.max_items, &request.marker)?;
    call.authorize(&unless_operator(&call, LIST), &request.consistency_token).await?;
    let read = |node: &Node| node.identity().conflict_causes(call.requester.account(), &page);
    let (listing, consistency_token) = call.guard.cluster.core.answer(read).await?;
    let (causes, marker) = within_size(listing, |cause| &cause.id);
    Ok(v1::ListConflictCausesReply { causes, marker, consistency_token })
}

pub(crate) async fn preview(
    call: Call,
    request: v1::PreviewConflictCauseRequest,
) -> Result<v1::PreviewConflictCauseReply, Error> {
    let (mut reply, effects) = preview_with_effects(call, request).await?;
    match effects {
        Some(Ok(Effects { principals, compared, next, own: _ })) => {
            for PrincipalEffect { principal, effect } in principals {
                let own = |one| v1::AccessDifference { principal: principal.to_string(), ..one };
                reply.access.extend(differences::of(&effect).into_iter().map(own));
            }
            if next.is_some() {
                reply.access_gap = format!("the search stopped within {compared} principals");
            }
        }
        Some(Err(error)) => reply.access_gap = error.api.message,
        None => {}
    }
    Ok(reply)
}

/// Returns a preview without its access, and that access if the page is the first.
pub(crate) async fn preview_with_effects(
    call: Call,
    request: v1::PreviewConflictCauseRequest,
) -> Result<(v1::PreviewConflictCauseReply, Option<Result<Effects, Error>>), Error> {
    let mut group = Group::parse(&request.id, &request.decision, request.selection.clone())?;
    let page = page(request.max_items, &request.marker)?;
    let earlier = Some(&request.preview_token).filter(|token| !token.is_empty());
    let earlier = earlier.map(|token| group.open(token)).transpose()?;
    let token = earlier.unwrap_or(&request.consistency_token);
    call.authorize(&unless_operator(&call, LIST), token).await?;
    let compare = unless_operator(&call, Permission::Account(COMPARE_ACCESS));
    let may_compare = match page.marker {
        None => Some(call.authorize(&compare, "").await),
        Some(_) => None,
    };
    let read = |node: &Node| -> Result<_, Error> {
        let previewed = match earlier {
            Some(token) => node.open_token(token).map_err(Error::invalid)?,
            None => node.identity().state().vector().clone(),
        };
        let account = group.account(node, &call)?.ok_or_else(|| group.missing())?;
        group.find_author(node, account)?;
        let plan = group.plan(node, account, &previewed)?;
        let cause = plan.cause().ok_or_else(|| group.missing())?;
        let copy = |()| DecisionPreview::read(&plan, (account, clock::wall()));
        let warnings = page.marker.is_none().then(|| plan.warnings());
        Ok((cause, plan.items(&page), warnings, may_compare.map(|allowed| allowed.map(copy))))
    };
    let (read, token) = call.guard.cluster.core.answer(read).await?;
    let (cause, items, warnings, copy) = read?;
    let effects = match copy {
        Some(Ok(copy)) => Some(analysis::run(|it| copy.answer(it, DIFFERENCES_MAX)).await),
        Some(Err(refusal)) => Some(Err(refusal)),
        None => None,
    };
    let (items, marker) = within_size(items, |item| &item.id);
    let reply = v1::PreviewConflictCauseReply {
        cause: Some(cause),
        items,
        marker,
        preview_token: group.seal(earlier.unwrap_or(&token)),
        warnings,
        selection: request.selection,
        ..Default::default()
    };
    Ok((reply, effects))
}

pub(crate) async fn resolve(
    call: Call,
    request: v1::ResolveConflictCauseRequest,
) -> Result<v1::ResolveConflictCauseReply, Error> {
    let v1::ResolveConflictCauseRequest { id, decision, preview_token, selection } = request;
    let mut group = Group::parse(&id, &decision, selection)?;
    // `apply` refuses a wrong token, once the caller is authorized.
    let token = group.open(&preview_token).unwrap_or_default().to_owned();
    let permission = unless_operator(&call, RESOLVE);
    let operation = Operation::new(WRIT, "ResolveConflictCause", permission, group.parameters());
    call.change(Operation { token, ..operation }, move |call| apply(call, group, preview_token))
        .await
}

/// Runs the plan's batches, and repeats that while it resolves any conflict.
async fn apply(
    call: Call,
    mut group: Group,
    preview_token: String,
) -> Result<v1::ResolveConflictCauseReply, Error> {
    if preview_token.is_empty() {
        return Err(Error::invalid("`preview_token` is missing: preview the decision first"));
    }
    let (core, token) = (&call.guard.cluster.core, group.open(&preview_token)?);
    let start = |node: &Node| (node.open_token(token), group.account(node, &call));
    let ((previewed, account), consistency_token) = core.answer(start).await?;
    let previewed = previewed.map_err(Error::invalid)?;
    let Some(account) = account? else {
        return Ok(v1::ResolveConflictCauseReply { consistency_token, ..Default::default() });
    };
    let (mut at_first, mut at_last, mut refusals) = (None, usize::MAX, BTreeMap::new());
    loop {
        let read = |node: &Node| {
            let plan = group.plan(node, account, &previewed)?;
            Ok::<_, Error>((plan.count(), plan.batches()))
        };
        let (count, batches) = core.answer(read).await?.0?;
        at_first.get_or_insert(count);
        // The count falls in each further round, so the loop ends.
        if count >= std::mem::replace(&mut at_last, count) {
            break;
        }
        refusals.clear();
        for batch in batches {
            refusals.extend(run(&call, account, &group, &previewed, batch).await?);
        }
    }
    let first = Page { marker: None, max_items: ITEMS as usize };
    let read = |node: &Node| {
        let plan = group.plan(node, account, &previewed)?;
        Ok::<_, Error>((plan.count(), plan.items(&first).items))
    };
    let (left, consistency_token) = core.answer(read).await?;
    let (count, mut open) = left?;
    for item in &mut open {
        item.document = None;
        if let Some(refusal) = refusals.remove(&item.id).filter(|_| item.obstacle.is_empty()) {
            item.obstacle = refusal;
        }
    }
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    Ok(v1::ResolveConflictCauseReply {
        resolved_count: number(at_first.unwrap_or_default().saturating_sub(count)),
        open_count: number(count),
        open,
        consistency_token,
    })
}

/// Resolves one batch, and returns the refusals by the conflict's id.
async fn run(
    call: &Call,
    account: AccountId,
    group: &Group,
    previewed: &VersionVector,
    mut batch: Vec<ConflictId>,
) -> Result<Vec<(String, String)>, Error> {
    let cluster = &call.guard.cluster;
    // An earlier batch closes the parts of each entity that it keeps or deletes.
    cluster.core.peek(|node| batch.retain(|id| node.identity().is_in_conflict(account, *id)))?;
    if batch.is_empty() {
        return Ok(Vec::new());
    }
    let mut parameters = group.parameters();
    parameters["conflictIds"] = batch.iter().map(ToString::to_string).collect();
    let operation =
        Operation::new(WRIT, "ResolveConflicts", unless_operator(call, RESOLVE), parameters);
    let author = match call.requester {
        Requester::Caller(..) => call.another(),
        Requester::Own => {
            Call::by(&call.guard, &cluster.as_node(account), &RequestContext::default())
        }
    };
    let command =
        ResolveConflicts::new(group.selection.clone(), group.decision, previewed.clone(), batch);
    let (reply, _) =
        author.command(operation, Command::ResolveConflicts(Box::new(command))).await?;
    let Reply::ResolveConflicts(progress) = reply else {
        return Err(Error::internal("the node did not report on the conflicts"));
    };
    let refusal =
        |(id, error): &(ConflictId, _)| (id.to_string(), aws_api::error_of(error).message);
    Ok(progress.refused.iter().map(refusal).collect())
}

/// The operator's certificate needs no policy.
fn unless_operator(call: &Call, permission: Permission) -> Permission {
    match call.requester {
        Requester::Caller(..) => permission,
        Requester::Own => Permission::InBody,
    }
}

/// Returns the items of a page that fit into one reply, and the marker of the rest.
fn within_size<T: wire::Message>(
    Listing { mut items, next }: Listing<T>,
    id: impl Fn(&T) -> &String,
) -> (Vec<T>, String) {
    let mut bytes = 0;
    let last = items.iter().position(|item| {
        bytes += item.encoded_len();
        bytes > PAGE_BYTES_MAX
    });
    let Some(last) = last.filter(|last| last + 1 < items.len()) else {
        return (items, next.unwrap_or_default());
    };
    items.truncate(last + 1);
    let marker = items.last().map(|item| id(item).clone());
    (items, marker.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_documents_end_a_page_early() {
        let cut = |count: usize| {
            let item = |number: usize| v1::PlannedResolution {
                id: number.to_string(),
                document: Some("x".repeat(PAGE_BYTES_MAX / 2)),
                ..Default::default()
            };
            let listing = Listing { items: (0..count).map(item).collect(), next: None };
            let (items, marker) = within_size(listing, |item| &item.id);
            (items.len(), marker)
        };
        assert_eq!([cut(2), cut(3)], [(2, String::new()), (2, "1".to_owned())]);
    }
}
