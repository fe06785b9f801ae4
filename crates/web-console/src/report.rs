//! The credential report, as a table and as a download.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use csv::{ReaderBuilder, StringRecord};
use serde_json::{Value, json};

use crate::{Request, Response, Result, iam::PAGE_ROWS, request::text, spreadsheet};

pub(crate) struct Report {
    content: Vec<u8>,
    pub(crate) generated: Value,
}

impl Report {
    /// Reads the node's current report. Fails if the node has none.
    pub(crate) fn get(request: &Request<'_>) -> Result<Self> {
        let reply = request.iam("GetCredentialReport", &[])?;
        let content = STANDARD.decode(text(&reply["Content"])).unwrap_or_default();
        Ok(Self { content, generated: reply["GeneratedTime"].clone() })
    }

    /// Returns the users whose name contains `search`, from the match at `start` on.
    pub(crate) fn users(&self, search: &str, start: usize) -> impl Iterator<Item = Value> {
        let (mut records, search) = (self.records(), search.to_lowercase());
        let columns = records.next().unwrap_or_default();
        records
            .filter(move |record| {
                record.get(0).is_some_and(|name| name.to_lowercase().contains(&search))
            })
            .skip(start)
            .map(move |record| columns.iter().zip(&record).collect())
    }

    fn generate(request: &Request<'_>) -> Result<Self> {
        request.iam("GenerateCredentialReport", &[])?;
        Self::get(request)
    }

    fn records(&self) -> impl Iterator<Item = StringRecord> {
        ReaderBuilder::new().has_headers(false).from_reader(&*self.content).into_records().flatten()
    }
}

pub(crate) fn show(request: &mut Request<'_>) -> Result {
    let report = Report::generate(request)?;
    let start = request.fields.get("Marker").parse().unwrap_or(0);
    let mut users = report.users(request.fields.get("q"), start);
    let rows: Value = users.by_ref().take(PAGE_ROWS).collect();
    let marker = users.next().map(|_| start + PAGE_ROWS);
    let data = json!({ "rows": rows, "marker": marker, "generated": report.generated });
    Ok(Response::page("report.html", data))
}

pub(crate) fn download(request: &mut Request<'_>) -> Result {
    let report = Report::generate(request)?;
    let content: String = report.records().map(|record| spreadsheet::line(&record)).collect();
    Ok(Response::file("text/csv; charset=utf-8", content))
}
