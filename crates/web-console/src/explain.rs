//! "Why was this denied?": a decision, with the deciding statements marked in their policies.

use serde_json::{Value, json};

use crate::{
    Call, Failure, Request, Response, Result, document,
    iam::{OWNERS, policy::default_document},
    request::{card, items, text},
};

/// The most statements whose policies the page reads.
const QUOTED_MAX: usize = 10;

pub(crate) fn explain(request: &mut Request<'_>) -> Result {
    for (name, default) in [("principal", request.me["arn"].clone()), ("resource", json!("*"))] {
        if !request.fields.has(name) {
            request.prefill(name, default);
        }
    }
    let page = Response::page("explain.html", json!({}));
    if !request.fields.has("action") {
        return Ok(page);
    }
    Ok(match decide(request) {
        Ok(decision) => {
            let statements = items(&decision["statements"]).iter().take(QUOTED_MAX);
            let quotes: Value =
                statements.map(|statement| card(quote(request, statement))).collect();
            page.with("decision", decision).with("quotes", quotes)
        }
        Err(failure) if failure.status == 404 => {
            page.with_failure(&Failure::in_field("principal", failure.message))
        }
        Err(failure) => page.with_failure(&failure),
    })
}

fn decide(request: &Request<'_>) -> Result<Value> {
    let [principal, action, resource, context] =
        ["principal", "action", "resource", "context"].map(|name| request.fields.get(name).trim());
    let mut pairs = Vec::new();
    for line in context.lines().filter(|line| !line.trim().is_empty()) {
        let malformed = || Failure::in_field("context", "Write each line as key=value.");
        let (key, value) = line.split_once('=').ok_or_else(malformed)?;
        pairs.push((key.trim(), value.trim()));
    }
    request.backend.call(Call::Explain { principal, action, resource, context: &pairs })
}

/// Returns a statement within its policy, or null if IAM does not store that policy.
fn quote(request: &Request<'_>, statement: &Value) -> Result<Value> {
    let label = text(&statement["policy"]);
    let resource = label.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(':'));
    let noun = resource.and_then(|(_, resource)| resource.split('/').next());
    let kind = OWNERS.into_iter().find(|kind| Some(kind.noun) == noun);
    let document = if let Some((kind, (owner, name))) = kind.zip(label.rsplit_once("/inline/")) {
        let owner = owner.rsplit('/').next().unwrap_or_default();
        let policy =
            request.iam(&kind.action("Get*Policy"), &[(kind.key, owner), ("PolicyName", name)])?;
        document::decode(&policy["PolicyDocument"])
    } else if noun == Some("policy") {
        default_document(request, label)?
    } else {
        return Ok(Value::Null);
    };
    let index = statement["index"].as_u64().and_then(|index| index.try_into().ok());
    Ok(json!({ "parts": index.and_then(|index| document::split_at_statement(&document, index)) }))
}
