//! The change feed: its request, its answer, and a watch that outlasts outages.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};
use serde::{Deserialize, Serialize};

use crate::{Client, Error};

const PAUSE_MAX: Duration = Duration::from_secs(5);
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(250))
    .with_max_delay(PAUSE_MAX)
    .without_max_times();

/// Asks for one batch of changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changes {
    /// The cursor of an earlier batch.
    pub after: String,
    /// The time to wait for a first event, at most 55 s. Zero answers at once.
    pub wait: Duration,
    /// The most events in the batch. `None` is the node's default.
    pub limit: Option<u32>,
}

/// Events in an order that puts causes first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangeBatch {
    /// Empty if the wait ran out.
    pub events: Vec<ChangeEvent>,
    /// Resumes after these events, at any node. Save it once you have handled them.
    pub cursor: String,
}

/// Names an entity to read again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ChangeEvent {
    /// The same at every node, so that a consumer can drop repeats.
    pub id: String,
    /// `call`, `doubt`, `name`, `expiry` or `reset`. After `reset`, anything may have changed.
    pub cause: String,
    /// The entity that changed.
    pub arn: String,
    /// The API action, or empty.
    pub action: String,
    /// The ARN of the action's caller, or empty.
    pub author: String,
    /// A read with this consistency token sees the change.
    pub token: String,
    /// The time of the call or of the expiry, in milliseconds since 1970.
    pub time_ms: u64,
}

/// Follows the feed. [`Client::watch`] returns one.
#[derive(Debug)]
#[must_use = "a watch sends nothing until you call `next`"]
pub struct Watch {
    client: Client,
    cursor: Option<String>,
}

impl Changes {
    /// Returns a request that waits up to 20 s for an event after this cursor.
    pub fn after(cursor: impl Into<String>) -> Self {
        Self { after: cursor.into(), wait: Duration::from_secs(20), limit: None }
    }
}

impl Watch {
    pub(crate) fn new(client: Client, cursor: Option<String>) -> Self {
        Self { client, cursor }
    }

    /// Returns the next batch that has events or a new cursor. It logs an outage or a rate limit,
    /// and tries again. Dropping the future loses no event.
    ///
    /// # Errors
    /// When the cursor has expired, or a node refuses the call.
    pub async fn next(&mut self) -> Result<ChangeBatch, Error> {
        let mut pauses = PAUSES.build();
        loop {
            match self.fetch().await {
                Ok(batch) if batch.events.is_empty() && self.is_at(&batch) => {
                    pauses = PAUSES.build()
                }
                Ok(batch) => {
                    self.cursor = Some(batch.cursor.clone());
                    return Ok(batch);
                }
                Err(error @ (Error::Unavailable { .. } | Error::Refused { status: 429, .. })) => {
                    tracing::warn!(%error, "the watch tries again");
                    tokio::time::sleep(pauses.next().unwrap_or(PAUSE_MAX)).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn fetch(&self) -> Result<ChangeBatch, Error> {
        match &self.cursor {
            Some(cursor) => self.client.changes(&Changes::after(cursor)).await,
            None => Ok(ChangeBatch { events: Vec::new(), cursor: self.client.cursor().await? }),
        }
    }

    fn is_at(&self, batch: &ChangeBatch) -> bool {
        self.cursor.as_ref() == Some(&batch.cursor)
    }
}
