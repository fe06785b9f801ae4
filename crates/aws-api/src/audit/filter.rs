//! Writ's own lookup attribute, which combines several conditions. CloudTrail takes only one.
//!
//! The attribute's value is a JSON object of strings. An event must meet every member.

use std::collections::BTreeMap;

use serde_json::Value;

pub(super) const KEY: &str = "WritFilter";
const BYTES_MAX: usize = 2_000;
const MEMBERS: [&str; 8] = [
    "EventName",
    "Username",
    "ResourceName",
    "ResourceType",
    "AccessKeyId",
    "SourceIp",
    "ReadOnly",
    "Outcome",
];

/// The error names the cause.
pub(super) fn check(filter: &str) -> Result<(), String> {
    if filter.len() > BYTES_MAX {
        return Err(format!("The filter is over its limit of {BYTES_MAX} bytes"));
    }
    for (name, value) in parse(filter).ok_or("The filter must be a JSON object of strings")? {
        if !MEMBERS.contains(&name.as_str()) {
            return Err(format!("The members of a filter are {}", MEMBERS.join(", ")));
        }
        if name == "Outcome" && !["denied", "failed"].contains(&value.as_str()) {
            return Err("The filter's Outcome must be denied or failed".to_owned());
        }
    }
    Ok(())
}

/// `event` is the entry of `LookupEvents` for `record`.
pub(super) fn matches(filter: &str, event: &Value, record: &Value) -> bool {
    let Some(members) = parse(filter) else { return false };
    let text = |value: &Value, name: &str| {
        value.get(name).and_then(Value::as_str).unwrap_or_default().to_lowercase()
    };
    let is_wanted = |resource: &Value| {
        let (kind, name) = (text(resource, "ResourceType"), text(resource, "ResourceName"));
        let is_named = |wanted: &String| {
            let wanted = wanted.to_lowercase();
            // A call names a policy or role by its name or by its ARN.
            name == wanted || (name.starts_with("arn:") && name.ends_with(&format!("/{wanted}")))
        };
        members.get("ResourceName").is_none_or(is_named)
            && members.get("ResourceType").is_none_or(|wanted| wanted.eq_ignore_ascii_case(&kind))
    };
    members.iter().all(|(name, wanted)| match (name.as_str(), wanted.to_lowercase().as_str()) {
        ("EventName", part) => text(event, name).contains(part),
        ("ResourceName" | "ResourceType", _) => {
            let resources = event.get("Resources").and_then(Value::as_array);
            resources.is_some_and(|all| all.iter().any(is_wanted))
        }
        ("SourceIp", address) => text(record, "sourceIPAddress") == address,
        ("Outcome", "denied") => text(record, "errorCode").contains("denied"),
        ("Outcome", _) => record.get("errorCode").or(record.get("errorMessage")).is_some(),
        (_, wanted) => text(event, name) == wanted,
    })
}

fn parse(filter: &str) -> Option<BTreeMap<String, String>> {
    serde_json::from_str(filter).ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_event_must_meet_every_member() {
        let resource = json!({
            "ResourceType": "AWS::IAM::Policy",
            "ResourceName": "arn:aws:iam::123456789012:policy/team/reports",
        });
        let event =
            json!({ "EventName": "DeletePolicy", "Username": "ada", "Resources": [resource] });
        let record = json!({ "errorCode": "AccessDenied" });
        let finds = |filter: Value| matches(&filter.to_string(), &event, &record);
        assert!(finds(
            json!({ "EventName": "delete", "ResourceName": "Reports", "Outcome": "denied" })
        ));
        assert!(!finds(json!({ "EventName": "delete", "Username": "ad" })));
        assert!(!finds(json!({ "ResourceName": "ports" })));
        assert!(!finds(json!({ "ResourceName": "reports", "ResourceType": "AWS::IAM::User" })));
        assert!(!matches(r#"{"Outcome":"failed"}"#, &event, &json!({})));
    }

    #[test]
    fn an_unknown_member_or_outcome_is_refused() {
        assert_eq!(check(r#"{"Outcome":"denied","Username":"ada"}"#), Ok(()));
        let long = check(&format!(r#"{{"Username":"{}"}}"#, "a".repeat(3000)));
        assert_eq!(long.unwrap_err(), "The filter is over its limit of 2000 bytes");
        for filter in [r#"{"User":"ada"}"#, r#"{"Outcome":"odd"}"#, r#"{"Username":1}"#, "[]"] {
            assert!(check(filter).is_err(), "{filter}");
        }
    }
}
