//! The credential report, as a table and as a download.
//!
//! **Invariants.** Each request reads the current state, so all nodes give the same answer. The
//! report that a node caches for IAM's API is neither read nor changed.

use csv::{ReaderBuilder, StringRecord};
use serde_json::{Value, json};

use crate::{Question, Request, Response, Result, iam::PAGE_ROWS, request::text, spreadsheet};

/// Returns up to `users` rows as objects by column, and the next page's marker.
pub(crate) fn read(
    request: &Request<'_>,
    search: &str,
    marker: &str,
    users: usize,
) -> Result<Value> {
    let part = request.ask(Question::CredentialReport { search, marker, users })?;
    let mut records = records(&part);
    let columns = records.next().unwrap_or_default();
    let rows = records.map(|record| columns.iter().zip(&record).collect::<Value>());
    Ok(json!({ "rows": rows.collect::<Value>(), "marker": part["marker"] }))
}

pub(crate) fn show(request: &mut Request<'_>) -> Result {
    let (search, marker) = (request.fields.get("q").trim(), request.fields.get("Marker"));
    Ok(Response::page("report.html", read(request, search, marker, PAGE_ROWS)?))
}

pub(crate) fn download(request: &mut Request<'_>) -> Result {
    let all = Question::CredentialReport { search: "", marker: "", users: usize::MAX };
    let content: String = records(&request.ask(all)?).map(|it| spreadsheet::line(&it)).collect();
    Ok(Response::file("text/csv; charset=utf-8", content))
}

fn records(part: &Value) -> impl Iterator<Item = StringRecord> {
    let reader =
        ReaderBuilder::new().has_headers(false).from_reader(text(&part["text"]).as_bytes());
    reader.into_records().flatten()
}
