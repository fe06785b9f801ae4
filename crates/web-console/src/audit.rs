//! Searches the audit trails of all nodes.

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
    // The page shows unsearched nodes in a warning, not as an event.
    let events = items(&found["Events"]).iter();
    let events = events.filter(|event| event["Resources"][0]["ResourceType"] != "Writ::Node");
    let rows = events.map(|event| {
        let record = text(&event["CloudTrailEvent"]);
        let parsed: Value = serde_json::from_str(record).unwrap_or_default();
        let failure = parsed.get("errorCode").or(parsed.get("errorMessage"));
        let (node, record) = (&parsed["additionalEventData"]["node"], document::indent(record));
        json!({ "event": event, "failure": failure, "node": node, "record": record })
    });
    let data = json!({
        "rows": rows.collect::<Value>(),
        "marker": found["NextToken"],
        "unsearched": found["UnsearchedNodes"],
    });
    Ok(Response::page("audit.html", data))
}
