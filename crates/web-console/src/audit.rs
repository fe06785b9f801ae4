//! Searches the audit trails of all nodes, for the audit page and for an entity's history.

use model::Timestamp;
use serde_json::{Map, Value, json};

use crate::{
    Call, Failure, Fields, Request, Response, Result, document,
    request::{items, text},
};

/// The page's filters that are members of the attribute `WritFilter`, under the same names.
const FILTERS: [&str; 5] = ["EventName", "Username", "ResourceName", "AccessKeyId", "SourceIp"];

pub(crate) fn search(request: &mut Request<'_>) -> Result {
    Ok(match lookup(&request.fields, request.now).and_then(|lookup| events(request, lookup)) {
        Ok(found) => Response::page("audit.html", found),
        Err(failure) => Response::page("audit.html", json!({})).with_failure(&failure),
    })
}

/// Returns the JSON request of `LookupEvents` for the audit page's filters.
///
/// # Errors
/// When a date is invalid, or the dates make no range.
pub fn lookup(fields: &Fields, now: Timestamp) -> Result<Value> {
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
        ("", 0, _) => None,
        ("", 1, true) => Some(("ReadOnly", "false".to_owned())),
        ("", ..) => Some(("WritFilter", Value::from(filter).to_string())),
        (value, ..) => Some((fields.get("by"), value.to_owned())),
    };
    in_period(fields, now, attribute)
}

/// Describes a record whose event name alone says too little. It is empty for other records.
pub fn summary(record: &Value) -> &'static str {
    let parameters = &record["requestParameters"];
    match (text(&record["eventName"]), parameters["active"].as_bool()) {
        ("UpdateUser", Some(false)) => "Disable (off-board) the user",
        ("UpdateUser", Some(true)) => "Enable the user",
        ("CreateUser", Some(false)) => "Create a disabled user",
        ("CreateSignInLink", _) if parameters["resetMfa"] == true => "Reset the password and MFA",
        ("CreateSignInLink", _) => "Invite the user, or reset the password",
        ("UseSignInLink", _) => "Set the password through a link",
        _ => "",
    }
}

/// Returns the changes that name an entity. `word` is its type, such as `User`.
pub(crate) fn history(request: &Request<'_>, word: &str, name: &str) -> Result<Value> {
    let kind = format!("AWS::IAM::{word}");
    let filter = json!({ "ResourceType": kind, "ResourceName": name, "ReadOnly": "false" });
    let attribute = Some(("WritFilter", filter.to_string()));
    events(request, in_period(&request.fields, request.now, attribute)?)
}

/// A date is a whole day in UTC. A link may also have any other form of a time.
fn in_period(fields: &Fields, now: Timestamp, attribute: Option<(&str, String)>) -> Result<Value> {
    let date = |name, time| {
        let given = fields.get(name).trim();
        let at = model::time::parse_instant(&format!("{given}T{time}Z"))
            .or_else(|_| model::time::parse(given, now));
        let invalid = |_| Failure::in_field(name, "Enter a date from 1970 on, as YYYY-MM-DD.");
        fields.has(name).then(|| at.map(Timestamp::secs).map_err(invalid)).transpose()
    };
    let (from, to) = (date("from", "00:00:00")?, date("to", "23:59:59")?);
    if to.is_some() && from > to {
        return Err(Failure::in_field("to", "The last day is before the first day."));
    }
    let hours = fields.get("hours").parse::<u32>().ok();
    if hours.is_some() && from.or(to).is_some() {
        return Err(Failure::in_field("hours", "Choose a period or dates, not both."));
    }
    let attributes = attribute
        .iter()
        .map(|(key, value)| json!({ "AttributeKey": key, "AttributeValue": value }));
    Ok(json!({
        "LookupAttributes": attributes.collect::<Value>(),
        "StartTime": from.or(hours.map(|hours| now.secs().saturating_sub(u64::from(hours) * 3600))),
        "EndTime": to,
    }))
}

fn events(request: &Request<'_>, mut lookup: Value) -> Result<Value> {
    lookup["NextToken"] = request.fields.has("Marker").then(|| request.fields.get("Marker")).into();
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
        "summary": summary(&parsed),
        "failure": parsed.get("errorCode").or(parsed.get("errorMessage")),
        "denied": Failure::new(403, text(&parsed["errorMessage"])).to_json(),
        "principal": parsed["userIdentity"]["arn"],
        "address": parsed["sourceIPAddress"],
        "node": parsed["additionalEventData"]["node"],
        "record": document::indent(record),
    })
}
