//! Explains a decision with the statements behind it: for a typed request, or for a real denial.

use serde_json::{Value, json};

use crate::{
    Call, Failure, Parameters, Request, Response, Result,
    document::{self, highlight},
    iam::{OWNERS, access_request, policy::default_document},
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
            let quotes = quotes(request, &decision, request.fields.get("action").trim());
            page.with("decision", decision).with("quotes", quotes)
        }
        Err(failure) if failure.status == 404 => {
            page.with_failure(&Failure::in_field("principal", failure.message))
        }
        Err(failure) => page.with_failure(&failure),
    })
}

/// Shows the request that an encoded authorization message records, as the node evaluated it.
pub(crate) fn denial(request: &mut Request<'_>) -> Result {
    let page = Response::page("denial.html", json!({}));
    let parameters = &[("EncodedMessage", request.fields.get("message"))];
    let reply =
        request.backend.call(Call::Sts { action: "DecodeAuthorizationMessage", parameters });
    let message: Value = match reply {
        Ok(reply) => serde_json::from_str(text(&reply["DecodedMessage"])).unwrap_or_default(),
        Err(failure) if failure.status == 403 => {
            return Ok(page.with("refusal", failure.to_json()).with("next", next_step(request)));
        }
        Err(_) => {
            return Err(Failure::new(
                400,
                "This link is damaged, too old or from another account.",
            ));
        }
    };
    let denied = &message["context"];
    let keys = items(&denied["conditions"]["items"]).iter().flat_map(|key| {
        items(&key["values"]["items"]).iter().map(|it| (text(&key["key"]), text(&it["value"])))
    });
    let context = &keys.collect::<Vec<_>>();
    let statements = items(&message["matchedStatements"]["items"]).iter().map(|it| {
        let policy = text(&it["policy"]);
        let policy = if policy.starts_with("arn:") {
            policy.replace(' ', "/inline/")
        } else {
            policy.into()
        };
        json!({ "policy": policy, "index": it["statement"], "sid": it["statementId"] })
    });
    let [principal, action, resource] =
        [&denied["principal"]["arn"], &denied["action"], &denied["resource"]].map(text);
    let again = check_again(request, denied, context).unwrap_or_default();
    let cause = text(&again["denial"]).split_once(" because ");
    let decision = json!({
        "verdict": if message["explicitDeny"] == true { "VERDICT_EXPLICIT_DENY" } else { "" },
        "statements": statements.collect::<Value>(),
        "denial": cause.map(|(_, cause)| format!("It was denied because {cause}.")),
        "near_misses": again["near_misses"],
    });
    let asked =
        json!({ "principal": principal, "action": action, "resource": resource, "keys": context });
    let quotes = quotes(request, &decision, action);
    Ok(page.with("asked", asked).with("quotes", quotes).with("decision", decision))
}

/// Returns the groups that would allow the user's own denied request, and the account's help text.
fn next_step(request: &Request<'_>) -> Value {
    let asked = json!({ "denial": request.fields.get("message"), "only_pending": true });
    let own = &request.operation("ListAccessRequests", &asked).unwrap_or_default()["next_step"];
    let mut groups = Vec::from_iter(items(&own["groups"]));
    groups.sort_by_key(|group| group["is_privileged"] == true);
    let groups = groups.into_iter().map(|it| json!([it["name"], access_request::summary(it)]));
    json!({ "groups": groups.collect::<Value>(), "help": own["help"] })
}

/// A check by name adds the layer that allows nothing, and the conditions that would help.
fn check_again(request: &Request<'_>, denied: &Value, keys: Parameters<'_>) -> Result<Value> {
    // With a session's ARN or issue time, the check would assume limits that the console's lack.
    let principal = text(&denied["principal"]["id"]).split(':').next().unwrap_or_default();
    let keys = keys.iter().filter(|(key, _)| !key.eq_ignore_ascii_case("aws:TokenIssueTime"));
    let context = &keys.copied().collect::<Vec<_>>();
    let [action, resource] = [&denied["action"], &denied["resource"]].map(text);
    // The record has every key of the request.
    request.backend.call(Call::Explain { principal, action, resource, context, absent: &["*"] })
}

fn decide(request: &Request<'_>) -> Result<Value> {
    let [principal, action, resource, context] =
        ["principal", "action", "resource", "context"].map(|name| request.fields.get(name).trim());
    let (mut pairs, mut absent) = (Vec::new(), Vec::new());
    for line in context.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if let Some(key) = line.strip_prefix('!') {
            absent.push(key.trim());
            continue;
        }
        let malformed = || Failure::in_field("context", "Write each line as key=value.");
        let (key, value) = line.split_once('=').ok_or_else(malformed)?;
        pairs.push((key.trim(), value.trim()));
    }
    let principal = &arn_of(request, principal).unwrap_or_else(|| principal.to_owned());
    request.backend.call(Call::Explain {
        principal,
        action,
        resource,
        context: &pairs,
        absent: &absent,
    })
}

/// Finds the user, or else the role, that has a name.
fn arn_of(request: &Request<'_>, name: &str) -> Option<String> {
    let kinds = [("GetUser", "UserName", "User"), ("GetRole", "RoleName", "Role")];
    kinds.into_iter().filter(|_| !name.contains(':')).find_map(|(action, key, member)| {
        Some(text(&request.iam(action, &[(key, name)]).ok()?[member]["Arn"]).to_owned())
    })
}

fn quotes(request: &Request<'_>, decision: &Value, action: &str) -> Value {
    let statements = items(&decision["statements"]).iter().take(QUOTED_MAX);
    statements.map(|statement| card(quote(request, statement, action))).collect()
}

/// Returns the lines of a statement, or null if IAM does not store its policy.
fn quote(request: &Request<'_>, statement: &Value, action: &str) -> Result<Value> {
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
    Ok(json!({ "lines": index.and_then(|index| highlight::excerpt(&document, index, action)) }))
}
