//! `GET /v1/changes`: the change feed as a long poll or as server-sent events.

use std::{fmt::Write as _, time::Duration};

use aws_api::ApiError;
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use http::{HeaderValue, Method, Response, header, request::Parts};
use http_body_util::Full;
use serde_json::{Value, json};
use tracing::Instrument as _;
use wire::v1::{ChangeBatch, ChangeEvent};

use crate::{
    api::{
        edge::{
            callers::Callers,
            json_response::{error_body, json_error, json_response},
            observation::Observation,
            request::tokens,
        },
        listener::{Client, StreamedBody},
    },
    audit::record::Action,
    service::{
        call::WRIT,
        changes::{self, EVENTS, EVENTS_MAX, KEEP_ALIVE_EVERY, Watch},
    },
};

pub(super) const PATH: &str = "/v1/changes";
const OP: &str = "WatchChanges";
const EVENT_STREAM: &str = "text/event-stream";
/// The default duration of a long poll.
const WAIT_MS: u64 = 20_000;
/// The longest poll. Many proxies give up on a reply after a minute.
const WAIT_MS_MAX: u64 = 55_000;

#[derive(Debug, PartialEq, Eq)]
struct Query {
    after: Option<String>,
    wait: Duration,
    limit: usize,
}

pub(super) async fn handle(
    callers: &Callers,
    client: &Client,
    parts: &Parts,
) -> Response<Full<Bytes>> {
    let observation = Observation::http(OP, &parts.headers);
    let answer = answer(callers, client, parts).instrument(observation.span()).await;
    observation.finish(callers.metrics(), answer.as_ref().map_or_else(|it| it.code, |_| "ok"));
    let mut response = answer.unwrap_or_else(|error| json_error(&error));
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if let Some(allowed) = headers.get_mut(header::ALLOW) {
        *allowed = HeaderValue::from_static("GET");
    }
    response
}

async fn answer(
    callers: &Callers,
    client: &Client,
    parts: &Parts,
) -> Result<Response<Full<Bytes>>, ApiError> {
    if parts.method != Method::GET {
        let error = ApiError::invalid_input("This path takes GET requests only");
        return Err(ApiError { status: 405, code: "MethodNotAllowed", ..error });
    }
    let query = Query::parse(parts);
    // The cursor may cover the creation of the caller's key.
    let of_cursor = || changes::token_of(&callers.guard, query.as_ref().ok()?.after.as_ref()?);
    let token = || tokens(parts).or_else(of_cursor);
    let action = Action::unread(WRIT, OP, "HTTP");
    let call = callers.admit(callers.authenticate(client, parts, &[], action, &token).await?)?;
    let Query { after, wait, limit } = query?;
    let mut watch =
        Watch::start(call, after.as_deref(), &tokens(parts).unwrap_or_default()).await?;
    if wants_stream(parts) {
        let first = watch.next(limit, Duration::ZERO).await?;
        return Ok(event_stream(watch, &first, after.unwrap_or_default(), limit));
    }
    let ChangeBatch { events, cursor } = watch.next(limit, wait).await?;
    let events: Vec<_> = events.iter().map(event_json).collect();
    Ok(json_response(200, json!({"events": events, "cursor": cursor}).to_string()))
}

impl Query {
    fn parse(parts: &Parts) -> Result<Self, ApiError> {
        let mut query = Self { after: None, wait: Duration::from_millis(WAIT_MS), limit: EVENTS };
        for (name, value) in form_urlencoded::parse(parts.uri.query().unwrap_or("").as_bytes()) {
            let number = |least: u64, most: u64| {
                let number = value.parse().ok().filter(|it| (least..=most).contains(it));
                let message = || format!("`{name}` must be a number from {least} to {most}");
                number.ok_or_else(|| ApiError::invalid_input(message()))
            };
            match &*name {
                "after" => query.after = Some(value.to_string()),
                "wait_ms" => query.wait = Duration::from_millis(number(0, WAIT_MS_MAX)?),
                "limit" => query.limit = number(1, EVENTS_MAX as u64)?.try_into().unwrap_or(EVENTS),
                _ if name.starts_with("X-Amz-") => {}
                // A misspelt `after` would skip events.
                _ => {
                    let message = "The query parameters are `after`, `wait_ms` and `limit`";
                    return Err(ApiError::invalid_input(message));
                }
            }
        }
        // An `EventSource` reconnects to its first URL, so the header is newer than `after`.
        if let Some(id) = parts.headers.get("last-event-id").filter(|id| !id.is_empty()) {
            query.after = Some(String::from_utf8_lossy(id.as_bytes()).into_owned());
        }
        Ok(query)
    }
}

fn wants_stream(parts: &Parts) -> bool {
    let values = parts.headers.get_all(header::ACCEPT).iter().filter_map(|it| it.to_str().ok());
    let mut types = values.flat_map(|it| it.split(',')).filter_map(|it| it.split(';').next());
    types.any(|it| it.trim().eq_ignore_ascii_case(EVENT_STREAM))
}

/// The listener asks for the next batch only when the client has room for it.
fn event_stream(
    watch: Watch,
    first: &ChangeBatch,
    before: String,
    limit: usize,
) -> Response<Full<Bytes>> {
    let rest = stream::unfold(Some((watch, first.cursor.clone())), move |state| async move {
        let (mut watch, before) = state?;
        Some(match watch.next(limit, KEEP_ALIVE_EVERY).await {
            Ok(batch) => (messages(&batch, &before), Some((watch, batch.cursor))),
            Err(error) => {
                let body = error_body(&error.into());
                (
                    [b"event: error\ndata: ", body.as_bytes().trim_ascii_end(), b"\n\n"]
                        .concat()
                        .into(),
                    None,
                )
            }
        })
    });
    let mut response = Response::new(Full::default());
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM));
    // nginx would otherwise hold events back until its buffer is full.
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    StreamedBody::attach(&mut response, stream::iter([messages(first, &before)]).chain(rest));
    response
}

/// Only the last event carries the batch's cursor, so that no `id` skips an event. An empty batch
/// is a keep-alive. A new cursor is also a named event, because some clients ignore an `id`
/// without data.
fn messages(ChangeBatch { events, cursor }: &ChangeBatch, before: &str) -> Bytes {
    let Some((last, others)) = events.split_last() else {
        let event = format!("event: cursor\ndata: {}\n", json!({"cursor": cursor}));
        let event = if cursor == before { "" } else { &event };
        return format!(": keep-alive\nid: {cursor}\n{event}\n").into();
    };
    let mut text = String::new();
    for (event, id) in others.iter().map(|event| (event, before)).chain([(last, &**cursor)]) {
        let _infallible = write!(text, "id: {id}\ndata: {}\n\n", event_json(event));
    }
    text.into()
}

fn event_json(event: &ChangeEvent) -> Value {
    let ChangeEvent { id, cause, arn, action, author, token, time_ms } = event;
    json!({
        "id": id, "cause": cause, "arn": arn, "action": action, "author": author, "token": token,
        "time_ms": time_ms,
    })
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn parameters_have_limits() {
        let parse = |query: &str| {
            let request = Request::get(format!("{PATH}?{query}")).body(()).unwrap();
            Query::parse(&request.into_parts().0).map_err(|error| error.message)
        };
        let most = Query { after: Some("c".into()), wait: Duration::from_secs(55), limit: 1000 };
        assert_eq!(parse("after=c&wait_ms=55000&limit=1000"), Ok(most));
        assert_eq!(parse("limit=0").unwrap_err(), "`limit` must be a number from 1 to 1000");
        for bad in ["limit=1001", "wait_ms=55001", "wait_ms=-1", "wait_ms=2s", "cursor=c"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn only_the_last_event_of_a_batch_moves_the_id() {
        let batch = ChangeBatch { events: vec![ChangeEvent::default(); 3], cursor: "new".into() };
        let text = String::from_utf8(messages(&batch, "old").into()).unwrap();
        let ids: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("id: ")).collect();
        assert_eq!(ids, ["old", "old", "new"]);
    }
}
