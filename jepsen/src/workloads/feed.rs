//! Consumers of the change feed. Each follows the whole run with one chain of cursors, and asks a
//! random node for every batch.
//!
//! After a `reset`, or when every writer refuses its cursor, a consumer lists the users again.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, ensure};
use futures_util::future::{join_all, try_join_all};
use serde::Deserialize;
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};

use super::Workloads;
use crate::{
    client::{Failure, Request},
    history::{Function, Host, Status, Value},
    system::retry,
};

/// Each consumer's name and its pause. The slow one resumes far behind a node's newest change.
const CONSUMERS: [(&str, Duration); 2] =
    [("fast", Duration::from_millis(100)), ("slow", Duration::from_millis(1000))];
/// A small limit ends a batch between concurrent changes, which nodes order differently.
const LIMITS: [u32; 4] = [1, 10, 100, 1000];
/// A paused node must not hold a consumer until the fault heals.
const POLL_WITHIN: Duration = Duration::from_secs(5);
/// After this refusal a consumer asks the next node without a pause, as the client libraries do.
const EXPIRED: &str = "CursorExpired";

pub(super) struct Consumer {
    name: &'static str,
    pause: Duration,
    position: Mutex<Position>,
}

#[derive(Default)]
struct Position {
    cursor: Option<String>,
    /// The nodes that refused this cursor as expired.
    expired_at: BTreeSet<Host>,
}

impl Position {
    /// Returns the nodes to ask next, or none if the cursor is lost. After a refusal only writers
    /// count: a replica that is cut off with a removed writer accepts a cursor with lost writes.
    fn candidates(&self, hosts: Vec<Host>, mut writers: Vec<Host>) -> Vec<Host> {
        writers.retain(|host| !self.expired_at.contains(host));
        if self.expired_at.is_empty() { hosts } else { writers }
    }
}

#[derive(Deserialize)]
struct Batch {
    events: Vec<Change>,
    cursor: String,
}

#[derive(Deserialize)]
struct Change {
    cause: String,
    arn: String,
    action: String,
    token: String,
}

impl Workloads<'_> {
    /// Gives each consumer its first cursor.
    pub(super) async fn prepare_feed(&mut self) -> Result<()> {
        for (name, pause) in CONSUMERS {
            let consumer = Consumer { name, pause, position: Mutex::default() };
            retry("a cursor", async || Ok(self.poll(Function::Poll, &consumer, 1, 0).await?))
                .await?;
            self.consumers.push(consumer);
        }
        Ok(())
    }

    pub(super) async fn consume(&self) {
        join_all(self.consumers.iter().map(async |consumer| {
            while !*self.stopped.borrow() {
                let limit = LIMITS[fastrand::usize(..LIMITS.len())];
                let polled = self.poll(Function::Poll, consumer, limit, 200).await;
                if !polled.is_err_and(|failure| failure.reason == EXPIRED) {
                    sleep(consumer.pause).await;
                }
            }
        }))
        .await;
    }

    /// Reads the rest of the feed. The nodes must have converged.
    pub(super) async fn drain_feed(&self) -> Result<()> {
        let drain = async |consumer| {
            let step = async || {
                let is_at_end = self.poll(Function::FinalPoll, consumer, 1000, 0).await?;
                ensure!(is_at_end, "the feed goes on");
                Ok(())
            };
            retry("the end of the feed", step).await
        };
        try_join_all(self.consumers.iter().map(drain)).await.map(drop)
    }

    /// Reads one batch. Returns whether the node had nothing to add to the cursor.
    async fn poll(
        &self,
        f: Function,
        consumer: &Consumer,
        limit: u32,
        wait_ms: u32,
    ) -> Result<bool, Failure> {
        let (mut position, cluster) = (consumer.position.lock().await, &self.run.cluster);
        let untried = position.candidates(cluster.hosts(), cluster.writers());
        let is_lost = untried.is_empty();
        let host = fastrand::choice(untried).unwrap_or_else(|| self.any_host());
        let perform = async |value: &mut Value| {
            let (limit, wait_ms) = (limit.to_string(), wait_ms.to_string());
            let mut parameters = vec![("limit", limit.as_str()), ("wait_ms", &wait_ms)];
            let after = position.cursor.as_deref().filter(|_| !is_lost);
            parameters.extend(after.map(|cursor| ("after", cursor)));
            let Some(Batch { events, cursor }) = self.fetch(host, &parameters).await? else {
                position.expired_at.insert(host);
                return Err(Failure { status: Status::Fail, reason: EXPIRED.to_owned() });
            };
            let reset = events.iter().rfind(|event| event.cause == "reset");
            if is_lost || reset.is_some() {
                let token = reset.map_or("", |event| &event.token);
                value.listed = self.list_users(host, token).await?;
                value.text = if is_lost { "expired" } else { "reset" }.to_owned();
            }
            value.keys = events.iter().filter_map(Change::key).collect();
            value.result = Some(events.is_empty() && after == Some(&cursor));
            *position = Position { cursor: Some(cursor), expired_at: BTreeSet::new() };
            Ok(())
        };
        let value = Value { key: consumer.name.to_owned(), ..Value::default() };
        let (value, ()) = Box::pin(self.run.record(host, f, value, perform)).await?;
        Ok(value.result == Some(true))
    }

    /// Returns `None` if the cursor is too old for this node.
    async fn fetch(
        &self,
        host: Host,
        parameters: &[(&str, &str)],
    ) -> Result<Option<Batch>, Failure> {
        let mut request = Request::get("/v1/changes", parameters);
        request.api_key.clone_from(&self.api_key);
        let reply = timeout(POLL_WITHIN, self.run.cluster.send(host, &request)).await;
        let reply = reply.map_err(Failure::indeterminate)??;
        if reply.status == http::StatusCode::GONE {
            return Ok(None);
        }
        serde_json::from_str(&reply.success()?.body).map(Some).map_err(Failure::indeterminate)
    }

    async fn list_users(&self, host: Host, token: &str) -> Result<Vec<String>, Failure> {
        let (mut users, mut marker) = (Vec::new(), String::new());
        loop {
            let mut parameters = vec![("MaxItems", "1000")];
            parameters.extend((!marker.is_empty()).then_some(("Marker", marker.as_str())));
            let mut request = Request::iam("ListUsers", &parameters);
            token.clone_into(&mut request.token);
            let page = self.run.send(host, &request).await?;
            users.extend(page.elements("UserName").into_iter().map(str::to_owned));
            marker = page.element("Marker").to_owned();
            if marker.is_empty() {
                return Ok(users);
            }
        }
    }
}

impl Change {
    /// Returns `ACTION:USER` for a call that changed a user.
    fn key(&self) -> Option<String> {
        let (_, user) = self.arn.split_once(":user/").filter(|_| self.cause == "call")?;
        Some(format!("{}:{user}", self.action))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_lost_when_every_writer_refuses_it() {
        let candidates = |expired_at: &[Host]| {
            let position =
                Position { cursor: None, expired_at: expired_at.iter().copied().collect() };
            position.candidates(vec![1, 3, 4, 5], vec![1, 3])
        };
        assert_eq!(candidates(&[]), [1, 3, 4, 5]);
        assert_eq!(candidates(&[4]), [1, 3]);
        assert_eq!(candidates(&[3, 4]), [1]);
        assert!(candidates(&[1, 3]).is_empty());
    }
}
