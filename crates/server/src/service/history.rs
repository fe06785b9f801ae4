//! The operation behind `writ export --at` and `writ diff`: an account as of a time, from the
//! archive.
//!
//! **Invariants.** The present state authorizes the caller, before and after the replay. The reply
//! holds nothing that an export of that time lacked, except the authors of changes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cli_common::dump;
use identity::{
    Identity, Page, Reply,
    feed::{CALL, Touched},
    iam::account::{self, Details, GetDetails},
};
use model::{AccountId, Timestamp, UniqueId, UniqueIdKind, time};
use serde_json::{Value, json};
use tokio::{runtime::Handle, sync::oneshot, task::spawn_blocking, time::timeout};
use wire::{transaction::Transaction, v1};

use super::{
    Call, Error,
    call::{Operation, Permission, WRIT},
    iam, transfer,
};
use crate::{
    cluster::archive::{
        self,
        past::{History, Past},
    },
    runtime::clock,
};

const ACTION: &str = "GetAccountAuthorizationDetails";
/// The difference between a caller's clock and this one up to which a time counts as the present.
const SKEW_MS_MAX: u64 = 60_000;
/// The time that a call waits for the replay of another.
const TURN_WITHIN: Duration = Duration::from_secs(60);

/// The times of a request.
#[derive(Clone, Copy)]
pub(crate) struct Times {
    at: Timestamp,
    until: Option<Timestamp>,
    now: Timestamp,
}

/// Records each author's last call of each action on each part of an account's entities.
struct Authors {
    account: AccountId,
    found: BTreeMap<(UniqueId, [String; 4]), v1::PartAuthor>,
}

pub(crate) async fn export(
    call: Call,
    request: v1::ExportHistoryRequest,
) -> Result<v1::ExportHistoryReply, Error> {
    let account = call.caller()?.0.account;
    let permission = Permission::Resource(format!("iam:{ACTION}"), "*".to_owned());
    let shown = |text: &str| format!("{text:.64}");
    let parameters = json!({ "at": shown(&request.at), "until": shown(&request.until) });
    let body = async {
        call.guard.check_writer()?;
        let permits = || call.query(|node, _| Ok(call.permits(node, &permission)));
        permits().await?.0?;
        let times = Times::parse(&request).map_err(Error::invalid)?;
        let reply = at_writer(&call, account, times).await?;
        permits().await?.0.map(|()| reply)
    };
    call.read(Operation::new(WRIT, "ExportHistory", permission.clone(), parameters), body).await
}

/// Replays on a thread of its own, which ends when the caller leaves.
async fn at_writer(
    call: &Call,
    account: AccountId,
    times: Times,
) -> Result<v1::ExportHistoryReply, Error> {
    let cluster = Arc::clone(&call.guard.cluster);
    let off = || Error::precondition("this writer keeps no archive: set `archive.url`");
    let archive = cluster.archive.clone().ok_or_else(off)?;
    let turn = timeout(TURN_WITHIN, Arc::clone(&archive.past_turn).lock_owned()).await;
    let turn = turn.map_err(|_| Error::unavailable("this writer is replaying for another call"))?;
    let (runtime, (mut sender, receiver)) = (Handle::current(), oneshot::channel());
    let replay = async move {
        let history = archive.history(&cluster).await?;
        let mut reply = read(&history, account, times).await?;
        reply.unheard = cluster.core.peek(|own| {
            let others = own.control().writers().map(|it| it.node).filter(|it| *it != own.id());
            others.filter(|node| !own.is_connected(*node)).map(|node| node.0).collect()
        })?;
        let warning =
            |node| format!("writer {node} does not answer, so its last writes are missing");
        reply.warnings.extend(reply.unheard.iter().map(warning));
        Ok(reply)
    };
    spawn_blocking(move || {
        let _turn = turn;
        let reply = runtime.block_on(async {
            tokio::select! {
                () = sender.closed() => None,
                reply = replay => Some(reply),
            }
        });
        let _caller_has_left = reply.map(|reply| sender.send(reply));
    });
    receiver.await.map_err(Error::internal)?.map_err(|error| {
        if matches!(error, archive::Error::Unknown(_) | archive::Error::Denied(_)) {
            Error::precondition(error)
        } else {
            Error::unavailable(format!("cannot read the archive: {error}"))
        }
    })
}

/// Answers from an archive.
pub(crate) async fn read(
    history: &History,
    account: AccountId,
    times: Times,
) -> Result<v1::ExportHistoryReply, archive::Error> {
    let mut past = history.at(times.limit(times.at)).await?;
    let at = pages(&past, account, times.at);
    let mut reply = v1::ExportHistoryReply { at, ..Default::default() };
    if let Some(until) = times.until {
        let mut authors = Authors { account, found: BTreeMap::new() };
        let mut apply = |state: &mut Identity, next: &Transaction| authors.apply(state, next);
        if past.advance(times.limit(until), &mut apply).await?.is_err() {
            drop(past);
            past = history.at(times.limit(until)).await?;
            reply.warnings.push("the logs have a gap, so some authors are unknown".to_owned());
        }
        reply.until = pages(&past, account, until);
        reply.authors = authors.found.into_values().collect();
    }
    Ok(reply)
}

impl Times {
    pub(crate) fn parse(request: &v1::ExportHistoryRequest) -> Result<Self, String> {
        let now = clock::wall();
        let parse = |name: &str, text: &str| match time::parse(text, now) {
            Ok(time) if time.since_ms(now) > SKEW_MS_MAX => Err(format!("{time} is in the future")),
            Ok(time) => Ok(time.min(now)),
            Err(cause) => Err(format!("`{name}`: {cause}")),
        };
        let at = parse("at", &request.at)?;
        let until = (!request.until.is_empty()).then(|| parse("until", &request.until));
        match until.transpose()? {
            Some(until) if until < at => Err(format!("{until} is before {at}")),
            until => Ok(Self { at, until, now }),
        }
    }

    pub(crate) fn last(self) -> Timestamp {
        self.until.unwrap_or(self.at)
    }

    /// The present includes the writes of a writer whose clock is ahead.
    fn limit(self, time: Timestamp) -> Timestamp {
        if time < self.now { time } else { Timestamp::from_ms(u64::MAX) }
    }
}

impl Authors {
    fn apply(&mut self, identity: &mut Identity, transaction: &Transaction) {
        let (account, at) = (self.account, Timestamp::from_ms(transaction.meta.hlc.ms()));
        let parts = |identity: &Identity, id| {
            let page = render(identity, account, account::details_of(identity, account, id, at));
            dump::entities(&page).next().map(|(_, entity)| dump::parts(entity))
        };
        let touched = Touched::before(identity, transaction);
        let before: Vec<_> =
            touched.entities(account).map(|id| (id, parts(identity, id))).collect();
        if identity.apply(transaction).is_err() || before.is_empty() {
            return;
        }
        let events = touched.after(identity, transaction).into_iter().filter_map(|it| it.event);
        let Some(event) = events.into_iter().find(|event| event.cause == CALL) else { return };
        for (id, before) in before {
            let mut changed = match (before, parts(identity, id)) {
                (Some(before), Some(after)) => dump::changed(&before, &after),
                (None, None) => continue,
                (Some(_), None) | (None, Some(_)) => vec![String::new()],
            };
            changed.extend(changed.is_empty().then(|| dump::REPEATED.to_owned()));
            for part in changed {
                let group = part
                    .strip_prefix(dump::GROUPS)
                    .and_then(|name| identity.id_of_name(account, UniqueIdKind::Group, name));
                let principal = transaction.meta.call.author.principal;
                let text = |id: Option<UniqueId>| id.map(|id| id.to_string()).unwrap_or_default();
                let author = v1::PartAuthor {
                    entity_id: id.to_string(),
                    part,
                    author: event.author.clone(),
                    action: event.action.clone(),
                    at_ms: at.ms(),
                    author_id: text((!event.author.is_empty()).then_some(principal)),
                    group_id: text(group),
                };
                let key = [&author.part, &author.group_id, &author.author_id, &author.action];
                self.found.insert((id, key.map(String::clone)), author);
            }
        }
    }
}

fn pages(past: &Past<'_>, account: AccountId, at: Timestamp) -> Vec<v1::ExportEntitiesReply> {
    let (mut pages, mut marker) = (Vec::new(), None);
    loop {
        let page = Page { marker, max_items: transfer::PAGE_ITEMS };
        let query = GetDetails { filter: Vec::new(), page };
        let details = account::details_at(&past.identity, account, &query, at);
        marker = details.next.clone();
        let page = iam::render(ACTION, &Reply::GetAccountAuthorizationDetails(details));
        pages.push(transfer::page(&past.identity, account, page));
        if marker.is_none() {
            return pages;
        }
    }
}

fn render(identity: &Identity, account: AccountId, details: Details) -> Value {
    let mut page = iam::render(ACTION, &Reply::GetAccountAuthorizationDetails(details));
    transfer::mark_disabled_users(identity, account, &mut page);
    page
}
