//! The "Effective access" tab of a user or role: its access by service, with the sources.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Kind, PAGE_ROWS, USER, grant};
use crate::{
    Question, Request, Result,
    document::{self, summary},
    request::{items, text},
};

pub(super) fn read(request: &Request<'_>, kind: &Kind, entity: &Value) -> Result<Value> {
    let (id, skip) = (text(&entity[kind.action("*Id")]), request.skipped());
    let search = &request.fields.get("q").trim().to_lowercase();
    let mut answer =
        request.ask(Question::EffectiveAccess { id, search, skip, count: PAGE_ROWS })?;
    let catalog = document::catalog(request);
    for row in answer["rows"].as_array_mut().into_iter().flatten() {
        let actions: Vec<_> = items(&row["actions"]).iter().map(text).collect();
        let (service, is_negated) = (text(&row["service"]), row["not_action"] == true);
        row["access"] = summary::access(&catalog, service, &actions, is_negated).into();
    }
    answer["page"] = json!({ "skip": skip, "count": PAGE_ROWS, "total": answer["total"] });
    answer["holders"] = json!(holders(request, kind, entity));
    answer["grants"] = grant::by_subject(request);
    Ok(answer)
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
