//! Lists, watches and resolves conflicts.
//!
//! **Invariants.** A caller sees only its own account's conflicts. A watch is authorized again for
//! every event, and a slow watcher learns how many events it missed.

pub(crate) mod causes;
mod decision;
pub(crate) mod messages;

use identity::{
    Command, ConflictEvent, ConflictId, Listing, Page,
    resolution::{Choice, Conflict, Resolve},
};
use serde_json::json;
use tokio::sync::broadcast::{Receiver, error::RecvError};

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
};
use crate::engine::handle::{NoAnswer, Stopping};

const LIST: Permission = Permission::Account("writ:ListConflicts");
/// The caller also needs permission for the IAM calls that the resolution stands for.
const RESOLVE: Permission = Permission::Account("writ:ResolveConflict");
/// The most conflicts in one page.
const ITEMS_MAX: u32 = 1000;
/// The default size of a page.
const ITEMS: u32 = 100;

/// Returns a page and its consistency token. A `max_items` of 0 selects the default.
pub(crate) async fn list(
    call: Call,
    max_items: u32,
    marker: &str,
    token: &str,
) -> Result<(Listing<Conflict>, String), Error> {
    let page = page(max_items, marker)?;
    call.authorize(&LIST, token).await?;
    call.query(|node, ctx| Ok(node.identity().conflicts(ctx.caller.account, &page))).await
}

pub(crate) async fn show(call: Call, id: &str, token: &str) -> Result<(Conflict, String), Error> {
    let id = conflict_id(id)?;
    call.authorize(&LIST, token).await?;
    call.query(|node, ctx| node.identity().conflict(ctx.caller.account, id)).await
}

/// Returns the consistency token of the resolution.
pub(crate) async fn resolve(
    call: Call,
    id: &str,
    choice: &str,
    token: String,
) -> Result<String, Error> {
    let resolve = resolution(id, choice)?;
    let parameters = json!({ "conflictId": id, "choice": resolve.choice.to_string() });
    let operation =
        Operation { token, ..Operation::new(WRIT, "ResolveConflict", RESOLVE, parameters) };
    Ok(call.command(operation, Command::ResolveConflict(resolve)).await?.1)
}

pub(crate) fn resolution(id: &str, choice: &str) -> Result<Resolve, Error> {
    Ok(Resolve { id: conflict_id(id)?, choice: parse_choice(choice)? })
}

/// A subscription to the conflicts of the caller's account.
pub(crate) struct Watch {
    call: Call,
    events: Receiver<ConflictEvent>,
}

pub(crate) enum Watched {
    Changed(ConflictEvent),
    Missed(u64),
}

impl Watch {
    pub(crate) async fn start(call: Call) -> Result<Self, Error> {
        // Subscribing first keeps the events that occur during authorization.
        let events = call.guard.cluster.core.conflicts();
        call.authorize(&LIST, "").await?;
        Ok(Self { call, events })
    }

    /// Waits for the next event. An error ends the watch.
    pub(crate) async fn next(&mut self) -> Result<Watched, Error> {
        let core = &self.call.guard.cluster.core;
        let watched = loop {
            let received = tokio::select! {
                received = self.events.recv() => received,
                // The watcher would take silence to mean that there are no conflicts.
                Ok(()) = core.until(|node| core.check_serving(node).is_err()) => {
                    return Err(NoAnswer::NotServing.into());
                }
            };
            match received {
                Ok(event) if Some(event.account) != self.call.requester.account() => {}
                Ok(event) => break Watched::Changed(event),
                Err(RecvError::Lagged(missed)) => break Watched::Missed(missed),
                Err(RecvError::Closed) => return Err(Stopping.into()),
            }
        };
        core.peek(|node| self.call.permits(node, &LIST))?.map(|()| watched)
    }
}

fn page(max_items: u32, marker: &str) -> Result<Page, Error> {
    if max_items > ITEMS_MAX {
        let message = format!("`max_items` is over its limit of {ITEMS_MAX}");
        return Err(Error::invalid(message));
    }
    let marker = match marker {
        "" => None,
        marker => Some(conflict_id(marker)?.to_string()),
    };
    let max_items = if max_items == 0 { ITEMS } else { max_items };
    Ok(Page { marker, max_items: usize::try_from(max_items).unwrap_or(1) })
}

fn conflict_id(text: &str) -> Result<ConflictId, Error> {
    text.parse().map_err(Error::invalid)
}

fn parse_choice(text: &str) -> Result<Choice, Error> {
    if text == "remove" {
        return Ok(Choice::Remove);
    }
    let number = text.parse().map(Choice::Side);
    number.map_err(|_| Error::invalid("`choice` is a side's number, or remove"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_request_brings_is_checked() {
        let items = |max_items| page(max_items, "").map(|page| page.max_items).ok();
        assert_eq!(items(0), Some(100));
        assert_eq!(items(ITEMS_MAX), Some(1000));
        assert_eq!(items(ITEMS_MAX + 1), None);
        assert!(page(0, "not an id").is_err() && page(0, "00ff10203040506070a0").is_ok());
        for (text, good) in [("1", true), ("remove", true), ("", false), ("-1", false)] {
            assert_eq!(parse_choice(text).is_ok(), good, "{text}");
        }
    }
}
