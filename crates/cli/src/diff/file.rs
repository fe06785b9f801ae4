//! Reads an export file as one side of a comparison.
//!
//! **Invariants.** The result has each entity once. A file that describes an entity in two ways is
//! refused, because either reading could hide a change.

use std::{collections::BTreeMap, path::Path};

use cli_common::dump::{self, LISTS};
use model::fold;
use serde_json::{Value, json};

use super::changes::{arn, is_of_aws};
use crate::{Error, export::Export, import};

const VERSIONS: &str = "PolicyVersionList";

pub(super) fn read(path: &Path) -> Result<Export, Error> {
    let (text, _) = import::read(path, "read")?;
    parse(&text).map_err(|cause| Error::Usage(format!("cannot read `{}`: {cause}", path.display())))
}

fn parse(text: &str) -> Result<Export, String> {
    let values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let values = values.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
    let pages = |it| if let Value::Array(pages) = it { pages } else { vec![it] };
    let mut lists = BTreeMap::from(LISTS.map(|list| (list, Vec::new())));
    // The places in those lists, by unique id and by ARN. An ARN also has its first page.
    let (mut ids, mut arns) = (BTreeMap::new(), BTreeMap::new());
    for (number, page) in values.into_iter().flat_map(pages).enumerate() {
        for (list, entity) in dump::entities(&Export::of_json(vec![page]).json) {
            let entities = lists.entry(list).or_default();
            let id = dump::id(entity).filter(|_| !is_of_aws(entity));
            let (page, namesake) =
                *arns.entry((list, fold(arn(entity)))).or_insert((number, entities.len()));
            // One export has two entities with one ARN only while their names are in conflict.
            let unknown = if id.is_some() && page == number { entities.len() } else { namesake };
            let place =
                id.map_or(unknown, |id| *ids.entry((list, id.to_owned())).or_insert(unknown));
            match entities.get_mut(place) {
                Some(known) => join(known, entity)?,
                None => entities.push(entity.clone()),
            }
        }
    }
    Ok(Export { json: json!(lists), has_conflicts: false, contested_ids: Vec::new() })
}

/// Pages may overlap, and may split the versions of a policy.
fn join(known: &mut Value, again: &Value) -> Result<(), String> {
    let [old, new] = [&*known, again].map(dump::parts);
    let is_split = |part: &String| {
        part.starts_with(VERSIONS) && old.contains_key(part) != new.contains_key(part)
    };
    if !dump::changed(&old, &new).iter().all(is_split) {
        return Err(format!("{}: {}", arn(again).escape_debug(), import::LISTED_TWICE));
    }
    if let Some(versions) = known.get_mut(VERSIONS).and_then(Value::as_array_mut) {
        let added = new.iter().filter(|(part, _)| !old.contains_key(*part));
        versions.extend(added.map(|(_, version)| version.clone()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entity_with_two_descriptions_is_refused() {
        let ada = user("ada", "1", &["staff"]);
        for other in
            [user("ada", "1", &[]), user("ada", "2", &["staff"]), user("bo", "1", &["staff"])]
        {
            let pages = [&ada, &other].map(|it| json!({ "UserDetailList": [it] }));
            for text in [format!("{}\n{}", pages[0], pages[1]), json!(pages).to_string()] {
                assert!(count(&text).unwrap_err().ends_with(import::LISTED_TWICE), "{text}");
            }
        }
        let page = json!({ "UserDetailList": [ada, user("ada", "1", &[])] });
        assert!(count(&page.to_string()).is_err());
    }

    #[test]
    fn pages_may_overlap_and_a_page_may_have_names_in_conflict() {
        let page =
            json!({ "UserDetailList": [user("ada", "1", &["staff"]), user("ada", "2", &[])] });
        assert_eq!(count(&format!("{page}{page}")), Ok(2));
    }

    #[test]
    fn the_versions_of_a_policy_join_unless_one_differs() {
        let page = |id: &str, document: Value| {
            let versions = [json!({ "VersionId": id, "Document": document })];
            json!({ "Policies": [{ "Arn": "arn:aws:iam::1:policy/p", VERSIONS: versions }] })
        };
        let first = page("v1", json!({}));
        let pages = json!([first, page("v1", json!("%7B%7D")), page("v2", json!({}))]);
        let joined = parse(&pages.to_string()).unwrap().json;
        assert_eq!(joined["Policies"][0][VERSIONS].as_array().unwrap().len(), 2);
        assert!(count(&json!([first, page("v1", json!({ "Id": "a" }))]).to_string()).is_err());
    }

    fn user(name: &str, id: &str, groups: &[&str]) -> Value {
        json!({ "Arn": format!("arn:aws:iam::1:user/{name}"), "UserId": id, "GroupList": groups })
    }

    fn count(text: &str) -> Result<usize, String> {
        parse(text).map(|export| dump::entities(&export.json).count())
    }
}
