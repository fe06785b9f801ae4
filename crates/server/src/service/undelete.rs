//! Lists deleted entities, and previews and executes the steps that bring them back.
//!
//! **Invariants.** Each step has its own transaction and audit record. No step runs after a refused
//! one, because a later step may need the restrictions of an earlier one.

pub(crate) mod retention;

use std::collections::BTreeMap;

use identity::{
    Command, Page, Reply,
    undelete::{self, Planner, Undelete},
};
use serde_json::{Value, json};
use wire::v1;

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT, with_ctx},
    dispatch::REACH_WITHIN,
    error::Kind,
    grants::removal::named,
    transfer::entity_error,
};
use crate::cluster::read_barrier;

/// The most steps of one call.
pub(crate) const STEPS_MAX: usize = rpc::limits::UNDELETE_STEPS_MAX;
/// The most entities of a filter, and of one page.
const ENTITIES_MAX: usize = rpc::limits::DELETED_ENTITIES_MAX;

pub(crate) async fn list(
    call: Call,
    v1::ListDeletedRequest { filter, marker }: v1::ListDeletedRequest,
) -> Result<v1::ListDeletedReply, Error> {
    let (filter, page) = (filter.unwrap_or_default(), Page { marker, max_items: ENTITIES_MAX });
    let read = call.query(|node, ctx| undelete::list(node.identity(), ctx, &filter, &page));
    let (listing, _token) = call.read(operation("ListDeleted", parameters(&filter)?), read).await?;
    Ok(v1::ListDeletedReply { entities: listing.items, marker: listing.next })
}

pub(crate) async fn preview(
    call: Call,
    v1::PreviewUndeleteRequest { filter, force }: v1::PreviewUndeleteRequest,
) -> Result<v1::PreviewUndeleteReply, Error> {
    let filter = filter.unwrap_or_default();
    let operation = operation("PreviewUndelete", parameters(&filter)?);
    call.read(operation, Box::pin(plan(&call, &filter, force))).await
}

pub(crate) async fn apply(
    call: Call,
    v1::UndeleteRequest { steps, force, without_all_writers }: v1::UndeleteRequest,
) -> Result<v1::UndeleteReply, Error> {
    if steps.len() > STEPS_MAX {
        return Err(Error::invalid(format!("`steps` is over its limit of {STEPS_MAX}")));
    }
    call.caller()?;
    let commands = steps.iter().map(|step| command(step, force)).collect::<Result<Vec<_>, _>>()?;
    let parameters =
        json!({ "steps": steps.len(), "force": force, "withoutAllWriters": without_all_writers });
    let admit = move |call: Call| async move {
        call.guard.check_writer()?;
        match read_barrier::reached(&call.guard.cluster, REACH_WITHIN).await {
            Err(cause) if !without_all_writers => Err(Error::precondition(format!(
                "{cause}; try again, or choose to proceed without all writers"
            ))),
            Ok(()) | Err(_) => Ok(()),
        }
    };
    call.clone().change(operation("Undelete", parameters), admit).await?;
    let mut steps = Vec::<v1::UndeleteStep>::new();
    for command in commands {
        if steps.last().is_none_or(|step| step.refusal.is_empty()) {
            steps.push(Box::pin(execute(call.another(), command)).await?);
        }
    }
    let ((), consistency_token) = call.guard.cluster.core.read(|_| ()).await?;
    Ok(v1::UndeleteReply { steps, consistency_token })
}

/// Returns true for a previewed step that changes something.
pub(crate) fn is_due(step: &v1::UndeleteStep) -> bool {
    step.refusal.is_empty() && step.change != "none"
}

/// Reads the parameters of the planned call `writ:Undelete`. The step is forced, so a preview of
/// access shows the most that it can give.
pub(super) fn planned(parameters: &[(&str, &str)]) -> Result<Command, Error> {
    let [("Id", id), ("LinkedIds", linked)] = parameters else {
        return Err(Error::invalid("a planned undelete takes Id and LinkedIds"));
    };
    let linked_ids = linked.split_terminator(',').map(str::to_owned).collect();
    let step = v1::UndeleteStep { id: (*id).to_owned(), linked_ids, ..Default::default() };
    let mut command = command(&step, true)?;
    command.fingerprint = None;
    Ok(Command::Undelete(Box::new(command)))
}

async fn plan(
    call: &Call,
    filter: &v1::DeletionFilter,
    force: bool,
) -> Result<v1::PreviewUndeleteReply, Error> {
    let (cluster, (caller, request)) = (&call.guard.cluster, call.caller()?);
    if filter.entities.is_empty() && (filter.author.is_empty() || filter.since_ms == 0) {
        return Err(Error::invalid("name the entities, or an author and a time"));
    }
    let behind = read_barrier::reached(cluster, REACH_WITHIN).await.err();
    let (mut planner, _token) =
        call.query(|node, ctx| Planner::new(node.identity(), ctx, filter, force)).await?;
    if let Some(name) = planner.unmatched().first() {
        return Err(Error::not_found(format!(
            "no recent deletion matches `{name:.200}`; an IAM name has the form user/ada, and \
             a deletion in `writ conflicts causes` needs its decision first"
        )));
    }
    while cluster
        .core
        .peek(with_ctx(caller, request, |node, ctx| planner.advance(node.identity(), ctx)))?
    {
        tokio::task::yield_now().await;
    }
    // The steps may have read writes that were not yet durable.
    cluster.core.read(|_| ()).await?;
    let steps = planner.finish(|error| Error::from(error).api.message);
    let all: String = steps.iter().filter(|it| is_due(it)).map(|it| &*it.fingerprint).collect();
    let plan = format!("{:.16}", rpc::peer::sha256_hex(all.as_bytes()));
    let warning = behind.map(|cause| cause.to_string()).unwrap_or_default();
    Ok(v1::PreviewUndeleteReply { steps, plan, warning })
}

/// The fingerprint ensures that the record's parameters describe the change that is made.
async fn execute(call: Call, command: Undelete) -> Result<v1::UndeleteStep, Error> {
    let (expected, _token) =
        call.query(|node, ctx| undelete::rehearse(node.identity(), ctx, &command)).await?;
    let mut linked = BTreeMap::<_, Vec<_>>::new();
    for (parameter, name) in expected.linked_arns.iter().map(|arn| named(arn)) {
        linked.entry(parameter).or_default().push(name);
    }
    let (parameter, name) = named(&expected.arn);
    let parameters = json!({
        parameter: name, "formerId": expected.id, "change": expected.change,
        "restores": expected.restores, "linked": linked, "force": command.force,
    });
    let operation = Operation::new(WRIT, "UndeleteEntity", Permission::InBody, parameters);
    let written = call.change(operation, |call| async move {
        match call.execute(Command::Undelete(Box::new(command))).await? {
            Ok((Reply::Undelete(step), _)) if step.refusal.is_empty() => Ok(*step),
            Ok((Reply::Undelete(step), _)) => Err(Error::invalid(step.refusal)),
            Ok(_) => Err(Error::internal("the undelete has an unexpected reply")),
            Err(refusal) => Err(entity_error(&refusal)),
        }
    });
    match written.await {
        Err(Error { kind: Kind::Invalid | Kind::Denied, api }) => {
            Ok(v1::UndeleteStep { refusal: api.message, ..expected })
        }
        other => other,
    }
}

fn command(step: &v1::UndeleteStep, force: bool) -> Result<Undelete, Error> {
    let id = |text: &String| text.parse().map_err(|_| Error::invalid("a step has an invalid id"));
    let mut command = Undelete::new(id(&step.id)?);
    command.linked = step.linked_ids.iter().map(id).collect::<Result<_, _>>()?;
    (command.force, command.fingerprint) = (force, Some(step.fingerprint.clone()));
    Ok(command)
}

fn operation(name: &str, parameters: Value) -> Operation {
    let permission = Permission::Resource("iam:GetAccountAuthorizationDetails".into(), "*".into());
    Operation::new(WRIT, name, permission, parameters)
}

fn parameters(filter: &v1::DeletionFilter) -> Result<Value, Error> {
    let v1::DeletionFilter { entities, author, since_ms } = filter;
    if entities.len() > ENTITIES_MAX {
        return Err(Error::invalid(format!("`entities` is over its limit of {ENTITIES_MAX}")));
    }
    Ok(json!({ "entities": entities, "author": author, "sinceMs": since_ms }))
}
