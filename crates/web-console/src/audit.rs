//! Searches the serving node's audit trail.

use serde_json::{Value, json};

use crate::{
    Call, Request, Response, Result, document,
    request::{items, text},
};

pub(crate) fn search(request: &mut Request<'_>) -> Result {
    let fields = &request.fields;
    // Without a search, the page lists changes. The console's own reads would bury them.
    let (key, value) = match fields.get("q").trim() {
        "" => ("ReadOnly", "false"),
        value => (fields.get("by"), value),
    };
    let hours = fields.get("hours").parse::<u32>().ok();
    let lookup = json!({
        "LookupAttributes": [{ "AttributeKey": key, "AttributeValue": value }],
        "StartTime": hours.map(|hours| request.now.secs().saturating_sub(u64::from(hours) * 3600)),
        "NextToken": fields.has("Marker").then(|| fields.get("Marker")),
    });
    let found = request.backend.call(Call::LookupEvents(&lookup))?;
    let rows = items(&found["Events"]).iter().map(|event| {
        let record = text(&event["CloudTrailEvent"]);
        let parsed: Value = serde_json::from_str(record).unwrap_or_default();
        let failure = parsed.get("errorCode").or(parsed.get("errorMessage"));
        json!({ "event": event, "failure": failure, "record": document::indent(record) })
    });
    let data = json!({ "rows": rows.collect::<Value>(), "marker": found["NextToken"] });
    Ok(Response::page("audit.html", data))
}
