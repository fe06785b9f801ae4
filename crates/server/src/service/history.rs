//! The operation behind `writ export --at` and `writ diff`: an account as of a time, from the
//! archive.
//!
//! **Invariants.** The present state authorizes the caller, before and after the replay. The reply
//! holds nothing that an export of that time lacked, except the authors and actions of calls.

mod authors;

use std::{sync::Arc, time::Duration};

use identity::{
    Identity, Page, Reply,
    iam::account::{self, GetDetails},
};
use model::{AccountId, Timestamp, time};
use serde_json::json;
use tokio::{runtime::Handle, sync::oneshot, task::spawn_blocking, time::timeout};
use wire::{transaction::Transaction, v1};

use self::authors::Authors;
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
        let _caller_has_left = reply.is_none_or(|reply| sender.send(reply).is_err());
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
        let mut authors = Authors::new(account);
        let mut apply = |state: &mut Identity, next: &Transaction| authors.apply(state, next);
        if past.advance(times.limit(until), &mut apply).await?.is_err() {
            drop(past);
            past = history.at(times.limit(until)).await?;
            reply.warnings.push("the logs have a gap, so some authors are unknown".to_owned());
        }
        reply.until = pages(&past, account, until);
        (reply.authors, reply.other_calls) = authors.finish();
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
