//! One search over users, groups, roles, policies, identity providers and access keys.

use serde_json::{Value, json};

use crate::{
    List, Request, Response, Result, iam,
    request::{card, items, text},
};

/// The matches of each type that the page shows.
const ROWS: usize = 6;

pub(crate) fn show(request: &mut Request<'_>) -> Result {
    let search = request.fields.get("q").trim();
    if search.is_empty() {
        return Ok(Response::page("search.html", json!({})));
    }
    let list = List { search, count: ROWS, ..List::default() };
    let lists = iam::KINDS.map(|kind| card(iam::find(request, kind, list)));
    let providers = [
        ("ListOpenIDConnectProviders", "OpenIDConnectProviderList"),
        ("ListSAMLProviders", "SAMLProviderList"),
    ];
    let providers = providers.into_iter().flat_map(|(action, member)| {
        let reply = request.iam(action, &[]).unwrap_or_default();
        let is_match = |it: &&Value| {
            let name = text(&it["Arn"]).split_once('/').unwrap_or_default().1;
            name.to_lowercase().contains(&search.to_lowercase())
        };
        items(&reply[member]).iter().filter(is_match).take(ROWS).cloned().collect::<Vec<_>>()
    });
    let is_key = search.len() == 20 && search.starts_with("AKIA");
    let key = is_key.then(|| request.iam("GetAccessKeyLastUsed", &[("AccessKeyId", search)]).ok());
    let data = json!({ "lists": lists, "providers": providers.collect::<Value>(), "key": key });
    Ok(Response::page("search.html", data))
}
