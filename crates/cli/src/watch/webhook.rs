//! Posts events to a receiver, in the format of Standard Webhooks.
//!
//! **Invariants.** A delivery ends only with a 2xx or a 410, so no later event overtakes it. A
//! message names only the receiver's origin, because a path or a query often holds a secret.

use std::{
    path::Path,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::{
    StatusCode,
    header::{CONTENT_TYPE, RETRY_AFTER},
};
use model::Timestamp;
use reqwest::{Response, Url};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tonic::Status;
use wire::v1::ChangeEvent;

use super::{event, note, pauses, signature::Secrets};
use crate::{Output, exit::Error, http_client};

const PAUSE_MAX: Duration = Duration::from_secs(60);
/// One wrong header must not stop the delivery for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

pub(super) struct Webhook {
    url: Url,
    client: reqwest::Client,
    secrets: Secrets,
}

impl Webhook {
    pub(super) fn new(url: &str, secrets: Secrets, ca_file: Option<&Path>) -> Result<Self, Error> {
        let url = Url::parse(url).ok().filter(|url| {
            matches!(url.scheme(), "http" | "https")
                && url.username().is_empty()
                && url.password().is_none()
        });
        let expected = "--post needs an http or https URL without a user or a password";
        let url = url.ok_or_else(|| Error::Usage(expected.to_owned()))?;
        Ok(Self { client: http_client::for_url(url.as_str(), ca_file)?, url, secrets })
    }

    /// Posts the event until the receiver accepts it. Fails if the receiver wants no more events.
    pub(super) async fn deliver(
        &self,
        event: &ChangeEvent,
        output: &mut Output<'_>,
    ) -> Result<(), Error> {
        let (id, body) = (message_id(event), payload(event));
        let origin = self.url.origin().ascii_serialization();
        let mut pauses = pauses(PAUSE_MAX);
        loop {
            let (failure, asked) = match self.post(&id, &body).await {
                Ok(response) if response.status().is_success() => return Ok(()),
                Ok(response) if response.status() == StatusCode::GONE => {
                    let message = format!("{origin} answered 410 Gone, which ends the delivery");
                    return Err(Error::Refused(Status::aborted(message)));
                }
                Ok(response) => {
                    let header = response.headers().get(RETRY_AFTER);
                    let asked = header.and_then(|value| value.to_str().ok());
                    let asked = asked.and_then(|text| retry_after(text, SystemTime::now()));
                    (format!("status {}", response.status().as_u16()), asked)
                }
                Err(error) => (https::root_cause(&error.without_url()).to_string(), None),
            };
            let pause = pauses.next().unwrap_or(PAUSE_MAX).max(asked.unwrap_or_default());
            note(
                output,
                &format!("cannot post {id} to {origin}: {failure}; next try in {pause:.1?}"),
            );
            tokio::time::sleep(pause).await;
        }
    }

    /// Signs each attempt anew, because a receiver refuses an old timestamp.
    async fn post(&self, id: &str, body: &str) -> reqwest::Result<Response> {
        let timestamp_s = now().secs();
        self.client
            .post(self.url.clone())
            .header(CONTENT_TYPE, "application/json")
            .header("webhook-id", id)
            .header("webhook-timestamp", timestamp_s)
            .header("webhook-signature", self.secrets.sign(id, timestamp_s, body))
            .body(body.to_owned())
            .send()
            .await
    }
}

/// Hashes the event's id, which is opaque. A full stop in it would make the signed text ambiguous.
fn message_id(event: &ChangeEvent) -> String {
    format!("msg_{}", URL_SAFE_NO_PAD.encode(&Sha256::digest(&event.id)[..18]))
}

fn payload(event: &ChangeEvent) -> String {
    let time = if event.time_ms == 0 { now() } else { Timestamp::from_ms(event.time_ms) };
    let kind = format!("writ.change.{}", event.cause);
    json!({"type": kind, "timestamp": time.to_string(), "data": event::value(event)}).to_string()
}

/// Reads a number of seconds, or an HTTP date.
fn retry_after(text: &str, now: SystemTime) -> Option<Duration> {
    let from_date = || httpdate::parse_http_date(text).ok()?.duration_since(now).ok();
    let pause = text.parse().ok().map(Duration::from_secs).or_else(from_date)?;
    Some(pause.min(RETRY_AFTER_MAX))
}

fn now() -> Timestamp {
    Timestamp::from_secs(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_takes_seconds_or_a_date_up_to_an_hour() {
        let now = UNIX_EPOCH + Duration::from_secs(60);
        for (text, seconds) in [
            ("7", Some(7)),
            ("3600", Some(3600)),
            ("3601", Some(3600)),
            ("Thu, 01 Jan 1970 00:01:30 GMT", Some(30)),
            ("Thu, 01 Jan 1970 00:00:30 GMT", None),
            ("-1", None),
            ("soon", None),
        ] {
            assert_eq!(retry_after(text, now), seconds.map(Duration::from_secs), "{text}");
        }
    }
}
