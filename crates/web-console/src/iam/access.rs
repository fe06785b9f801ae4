//! The "Effective access" tab of a user or role: its access by service, and the source of each part.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Kind, PAGE_ROWS, USER, grant};
use crate::{
    Question, Request, Result,
    document::{self, summary},
    request::{items, text},
};

pub(super) fn read(request: &Request<'_>, kind: &Kind, entity: &Value) -> Result<Value> {
    let principal = text(&entity[kind.action("*Id")]);
    let answer = request.ask(Question::EffectiveAccess { principal })?;
    let search = request.fields.get("q").trim().to_lowercase();
    let found: Vec<_> = items(&answer["rows"]).iter().filter(|row| covers(row, &search)).collect();
    let (catalog, skip) = (document::catalog(request), request.skipped());
    let rows = found.iter().skip(skip).take(PAGE_ROWS).map(|&row| {
        let (mut row, actions) = (row.clone(), actions(row));
        let is_negated = row["not_action"] == true;
        row["access"] =
            summary::access(&catalog, text(&row["service"]), &actions, is_negated).into();
        row
    });
    Ok(json!({
        "rows": rows.collect::<Value>(),
        "page": { "skip": skip, "count": PAGE_ROWS, "total": found.len() },
        "holders": holders(request, kind, entity),
        "grants": grant::by_subject(request),
    }))
}

/// The search is a part of a service's name, or an action.
fn covers(row: &Value, search: &str) -> bool {
    if !search.contains(':') {
        return row["service"] == "*" || text(&row["service"]).contains(search);
    }
    let is_named = actions(row).iter().any(|pattern| document::matches(pattern, search));
    is_named != (row["not_action"] == true)
}

fn actions(row: &Value) -> Vec<&str> {
    items(&row["actions"]).iter().map(text).collect()
}

/// Returns, for each managed policy, the ARNs of the entity and of its groups that have it.
fn holders(request: &Request<'_>, kind: &Kind, entity: &Value) -> BTreeMap<String, Vec<String>> {
    let all = |action: &str, owner| request.iam(action, &[owner, ("MaxItems", "1000")]);
    let own = kind.subject(request);
    let groups = (kind == USER).then(|| all("ListGroupsForUser", own).ok()).flatten();
    let groups = groups.unwrap_or_default();
    let groups = items(&groups["Groups"]).iter().map(|group| {
        (all("ListAttachedGroupPolicies", ("GroupName", text(&group["GroupName"]))), group)
    });
    let mut holders = BTreeMap::<String, Vec<String>>::new();
    let direct = (all(&kind.action("ListAttached*Policies"), own), entity);
    for (attached, holder) in [direct].into_iter().chain(groups) {
        for policy in items(&attached.unwrap_or_default()["AttachedPolicies"]) {
            let policy = holders.entry(text(&policy["PolicyArn"]).to_owned()).or_default();
            policy.push(text(&holder["Arn"]).to_owned());
        }
    }
    holders
}
