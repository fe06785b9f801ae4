//! Takes the entities of an export apart, so that a node and `writ diff` name the same parts.
//!
//! **Invariants.** Every member of an entity is a part, unless it is derived from others. So a new
//! member of the export needs no change here. A grant and its end are one part, so no undoing can
//! take one without the other.

use std::collections::{BTreeMap, BTreeSet};

use model::Timestamp;
use serde_json::{Map, Value, json};

/// The lists of an export.
pub const LISTS: [&str; 4] = ["UserDetailList", "GroupDetailList", "RoleDetailList", "Policies"];
/// The members that hold an entity's unique id.
pub const IDS: [&str; 4] = ["UserId", "GroupId", "RoleId", "PolicyId"];
/// The start of the parts that are a user's groups.
pub const GROUPS: &str = "GroupList/";
/// The member that has the end of a grant, in its part and in the items of `WritGrants`.
pub const UNTIL: &str = "Until";
/// The list of an entity's grants.
const GRANTS: &str = "WritGrants";
/// The start of the parts that can be grants, each with the member that names the target.
const LINKS: [(&str, &str); 2] = [(GROUPS, "GroupName"), ("AttachedManagedPolicies/", "PolicyArn")];
/// Stands for the part of a call that changed none. `writ diff` of 0.5 and earlier relies on it.
pub const REPEATED: &str = "Repeated";
/// The members that name an item of a list. The first one that the item has counts.
const ITEM_NAMES: [&str; 5] =
    ["PolicyArn", "PolicyName", "Key", "VersionId", "InstanceProfileName"];
/// The members that no caller sets.
const DERIVED: [&str; 7] = [
    "AttachmentCount",
    "CreateDate",
    "IsDefaultVersion",
    "PermissionsBoundaryUsageCount",
    "RoleLastUsed",
    "Roles",
    "UpdateDate",
];

/// An entity's members by name, and the items of its lists by `MEMBER/ITEM`.
pub type Parts = BTreeMap<String, Value>;

/// Returns the entities of an export or of one of its pages, each with the name of its list.
pub fn entities(page: &Value) -> impl Iterator<Item = (&'static str, &Value)> {
    let of_list = |list| page[list].as_array().into_iter().flatten().map(move |it| (list, it));
    LISTS.into_iter().flat_map(of_list)
}

/// Returns an entity's unique id.
pub fn id(entity: &Value) -> Option<&str> {
    IDS.iter().find_map(|member| entity[member].as_str())
}

/// Takes an entity apart.
pub fn parts(entity: &Value) -> Parts {
    let mut parts = Parts::new();
    for (member, value) in own_members(entity).filter(|(member, _)| member != GRANTS) {
        let Value::Array(items) = value else {
            parts.insert(member, value);
            continue;
        };
        for item in items {
            let name = item.as_str().or_else(|| ITEM_NAMES.iter().find_map(|it| item[it].as_str()));
            let name = format!("{member}/{}", name.map_or_else(|| item.to_string(), str::to_owned));
            parts.insert(name, if item.is_object() { own_members(&item).collect() } else { item });
        }
    }
    for grant in entity[GRANTS].as_array().into_iter().flatten() {
        for (start, member) in LINKS {
            let Some(name) = grant[member].as_str() else { continue };
            match parts.get_mut(&format!("{start}{name}")) {
                Some(Value::Object(link)) => drop(link.insert(UNTIL.into(), grant[UNTIL].clone())),
                Some(group) => *group = json!({ UNTIL: grant[UNTIL] }),
                None => {}
            }
        }
    }
    parts
}

/// Returns the end of a part that is a grant.
pub fn end(value: &Value) -> Option<Timestamp> {
    model::time::parse_instant(value.get(UNTIL)?.as_str()?).ok()
}

/// The inverse of [`parts`], without the derived members and the empty lists.
pub fn join(parts: Parts) -> Value {
    let mut entity = Map::new();
    let mut grants = Vec::new();
    for (name, mut value) in parts {
        for (start, member) in LINKS {
            let Some(target) = name.strip_prefix(start) else { continue };
            let until = value.as_object_mut().and_then(|link| link.remove(UNTIL));
            grants.extend(until.map(|until| json!({ member: target, UNTIL: until })));
            if start == GROUPS {
                value = target.into();
            }
        }
        let Some((member, _)) = name.split_once('/') else {
            entity.insert(name, value);
            continue;
        };
        if let Value::Array(items) = entity.entry(member).or_insert(Value::Array(Vec::new())) {
            items.push(value);
        }
    }
    if !grants.is_empty() {
        entity.insert(GRANTS.to_owned(), grants.into());
    }
    Value::Object(entity)
}

/// Returns the names of the parts that differ.
pub fn changed(before: &Parts, after: &Parts) -> Vec<String> {
    let names: BTreeSet<_> = before.keys().chain(after.keys()).collect();
    names.into_iter().filter(|name| before.get(*name) != after.get(*name)).cloned().collect()
}

fn own_members(object: &Value) -> impl Iterator<Item = (String, Value)> {
    let members = object.as_object().into_iter().flatten();
    let own = members.filter(|(name, value)| !DERIVED.contains(&name.as_str()) && !value.is_null());
    own.map(|(name, value)| (name.clone(), value.clone()))
}
