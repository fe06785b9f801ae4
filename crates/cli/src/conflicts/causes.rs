//! `writ conflicts causes`, and one decision for the conflicts of a cause, an author or a node.
//!
//! **Invariants.** Nothing changes without `--yes` or `--confirm`, and then only the conflicts of
//! one preview do.

use rpc::{json::to_value, v1::conflicts_client::ConflictsClient};
use serde_json::json;
use wire::v1;

use super::report;
use crate::{
    Admin, Environment, Error, Exit, Output,
    admin::{Caller, caller},
    arguments::DecideCause,
    options::Format,
    session::{CALL_WITHIN, request},
};

const PAGE_ITEMS: u32 = 1000;
/// The node goes on after this many times the usual limit, but the command stops waiting.
const RESOLVE_WITHIN_CALLS: u32 = 20;

pub(super) async fn list(
    admin: &Admin,
    format: Format,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<(), Error> {
    let mut client = ConflictsClient::new(caller(admin, environment, None).await?);
    let mut all = v1::ListConflictCausesReply::default();
    loop {
        let v1::ListConflictCausesReply { mut causes, marker, consistency_token } = all;
        let message =
            v1::ListConflictCausesRequest { max_items: PAGE_ITEMS, marker, consistency_token };
        let page = client.list_conflict_causes(request(message)).await.map_err(Error::Refused)?;
        let page = page.into_inner();
        causes.extend(page.causes);
        all = v1::ListConflictCausesReply { causes, ..page };
        if all.marker.is_empty() {
            break;
        }
    }
    output.show(format, report::causes(&all.causes), || to_value(&all))?;
    if all.causes.len() > 1 && format == Format::Table {
        output.progress(
            "to decide on several causes at once, give --author or --node to writ conflicts keep, \
             keep --races, reject or delete-quarantined\n",
        )?;
    }
    Ok(())
}

pub(super) async fn decide(
    options: DecideCause,
    decision: String,
    environment: &Environment,
    output: &mut Output<'_>,
) -> Result<Exit, Error> {
    let DecideCause { cause, author, session, node, account, yes, confirm, output: format, admin } =
        options;
    let mut client = ConflictsClient::new(caller(&admin, environment, None).await?);
    let [id, author, session_name, account_id] =
        [cause, author, session, account].map(Option::unwrap_or_default);
    let selection = Some(v1::CallSelection { author, session_name, node, account_id })
        .filter(|it| *it != v1::CallSelection::default());
    let mut report = json!({ "preview": null, "outcome": null });
    let preview_token = match confirm {
        Some(token) => token,
        None => {
            let preview = preview(&mut client, &id, &decision, selection.as_ref()).await?;
            report["preview"] = to_value(&preview);
            if format == Format::Table {
                output.result(&report::preview(&preview))?;
            }
            preview.preview_token
        }
    };
    if !yes && !report["preview"].is_null() {
        output.progress(&format!(
            "nothing has changed; to apply this preview, repeat the command with\n  \
             --confirm {preview_token}\n"
        ))?;
        return output.show(format, "", || report).map(|()| Exit::Ok);
    }
    let mut message =
        request(v1::ResolveConflictCauseRequest { id, decision, preview_token, selection });
    message.set_timeout(RESOLVE_WITHIN_CALLS * CALL_WITHIN);
    let outcome = client.resolve_conflict_cause(message).await.map_err(Error::Refused)?;
    let outcome = outcome.into_inner();
    report["outcome"] = to_value(&outcome);
    output.show(format, report::outcome(&outcome), || report)?;
    Ok(if outcome.open_count == 0 { Exit::Ok } else { Exit::Error })
}

/// Reads all pages, and sorts the items by their entity.
async fn preview(
    client: &mut ConflictsClient<Caller>,
    id: &str,
    decision: &str,
    selection: Option<&v1::CallSelection>,
) -> Result<v1::PreviewConflictCauseReply, Error> {
    let mut message = v1::PreviewConflictCauseRequest {
        id: id.to_owned(),
        decision: decision.to_owned(),
        max_items: PAGE_ITEMS,
        selection: selection.cloned(),
        ..Default::default()
    };
    let mut ask = async |message| {
        let mut message = request(message);
        message.set_timeout(4 * CALL_WITHIN);
        let reply = client.preview_conflict_cause(message).await;
        reply.map(tonic::Response::into_inner).map_err(Error::Refused)
    };
    let mut all = ask(message.clone()).await?;
    if all.selection != message.selection {
        let cause = "this node cannot select by author or node: upgrade it, or name another one";
        return Err(Error::Refused(tonic::Status::unimplemented(cause)));
    }
    message.preview_token.clone_from(&all.preview_token);
    while !all.marker.is_empty() {
        message.marker = all.marker;
        let page = ask(message.clone()).await?;
        all.items.extend(page.items);
        all.marker = page.marker;
    }
    all.items.sort_by_cached_key(|item| {
        (item.arn.clone(), item.noun == "access key", item.name.clone(), item.kind != "existence")
    });
    Ok(all)
}
