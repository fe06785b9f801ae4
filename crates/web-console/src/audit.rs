//! Searches the audit trails of all nodes, for the audit page and for an entity's history.

use serde_json::{Map, Value, json};

use crate::{
    Call, Failure, Request, Response, Result, document,
    request::{items, text},
};

/// The page's filters that are members of the attribute `WritFilter`, under the same names.
const FILTERS: [&str; 5] = ["EventName", "Username", "ResourceName", "AccessKeyId", "SourceIp"];

pub(crate) fn search(request: &mut Request<'_>) -> Result {
    let fields = &request.fields;
    let typed = FILTERS.into_iter().map(|name| (name, fields.get(name).trim()));
    let typed = typed.filter(|(_, value)| !value.is_empty());
    let mut filter: Map<_, _> = typed.map(|(name, value)| (name.into(), value.into())).collect();
    // By default the page lists changes. The console's own reads would bury them.
    filter.extend(match fields.get("show") {
        "all" => None,
        outcome @ ("denied" | "failed") => Some(("Outcome".into(), outcome.into())),
        _ => Some(("ReadOnly".into(), "false".into())),
    });
    let attribute = match (fields.get("q").trim(), filter.len(), filter.contains_key("ReadOnly")) {
        // Nodes of earlier releases answer these two as well.
        ("", 0, _) => None,
        ("", 1, true) => Some(("ReadOnly", "false".to_owned())),
        ("", ..) => Some(("WritFilter", Value::from(filter).to_string())),
        (value, ..) => Some((fields.get("by"), value.to_owned())),
    };
    Ok(match events(request, attribute) {
        Ok(found) => Response::page("audit.html", found),
        Err(failure) => Response::page("audit.html", json!({})).with_failure(&failure),
    })
}

/// Returns the changes that name an entity. `word` is its type, such as `User`.
pub(crate) fn history(request: &Request<'_>, word: &str, name: &str) -> Result<Value> {
    let kind = format!("AWS::IAM::{word}");
    let filter = json!({ "ResourceType": kind, "ResourceName": name, "ReadOnly": "false" });
    events(request, Some(("WritFilter", filter.to_string())))
}

fn events(request: &Request<'_>, attribute: Option<(&str, String)>) -> Result<Value> {
    let fields = &request.fields;
    let hours = fields.get("hours").parse::<u32>().ok();
    let attributes = attribute
        .iter()
        .map(|(key, value)| json!({ "AttributeKey": key, "AttributeValue": value }));
    let lookup = json!({
        "LookupAttributes": attributes.collect::<Value>(),
        "StartTime": hours.map(|hours| request.now.secs().saturating_sub(u64::from(hours) * 3600)),
        "NextToken": fields.has("Marker").then(|| fields.get("Marker")),
    });
    let found = request.backend.call(Call::LookupEvents(&lookup))?;
    // The page shows unsearched nodes in a warning, not as an event.
    let events = items(&found["Events"]).iter();
    let events = events.filter(|event| event["Resources"][0]["ResourceType"] != "Writ::Node");
    Ok(json!({
        "rows": events.map(row).collect::<Value>(),
        "marker": found["NextToken"],
        "unsearched": found["UnsearchedNodes"],
    }))
}

fn row(event: &Value) -> Value {
    let record = text(&event["CloudTrailEvent"]);
    let parsed: Value = serde_json::from_str(record).unwrap_or_default();
    json!({
        "event": event,
        "failure": parsed.get("errorCode").or(parsed.get("errorMessage")),
        "denied": Failure::new(403, text(&parsed["errorMessage"])).to_json(),
        "principal": parsed["userIdentity"]["arn"],
        "address": parsed["sourceIPAddress"],
        "node": parsed["additionalEventData"]["node"],
        "record": document::indent(record),
    })
}
