//! The services that every catalog has, as tables.
//!
//! **Invariants.** The tables list every action that Writ authorizes, and tests compare them with
//! the code. A table that omits actions of AWS is marked incomplete. It still lists each action of
//! AWS that could pass for a misspelling of a served one.

mod iam;
mod others;

use super::{AccessLevel, Action, ConditionKey, ResourceType, Service};

const TABLES: [Table; 8] = [
    iam::IAM,
    others::STS,
    others::S3,
    others::WRIT,
    others::ORGANIZATIONS,
    others::CLOUDTRAIL,
    others::ACCESS_ANALYZER,
    others::KUBERNETES,
];

/// The start of an action's name, and the access level that it implies. Other actions write.
const VERBS: [(&str, AccessLevel); 16] = [
    ("check", AccessLevel::Read),
    ("compare", AccessLevel::Read),
    ("describe", AccessLevel::Read),
    ("generate", AccessLevel::Read),
    ("get", AccessLevel::Read),
    ("head", AccessLevel::Read),
    ("list", AccessLevel::List),
    ("lookup", AccessLevel::Read),
    ("options", AccessLevel::Read),
    ("plan", AccessLevel::Read),
    ("simulate", AccessLevel::Read),
    ("tag", AccessLevel::Tagging),
    ("untag", AccessLevel::Tagging),
    ("validate", AccessLevel::Read),
    ("wait", AccessLevel::Read),
    ("watch", AccessLevel::List),
];

/// One service. White space separates the names in each text.
struct Table {
    name: &'static str,
    is_complete: bool,
    /// A name, an ARN format and condition keys.
    resource_types: &'static [(&'static str, &'static str, &'static str)],
    /// A type and its keys. The linter does not check the operators of the other keys.
    key_types: &'static [(&'static str, &'static str)],
    permissions_management: &'static str,
    groups: &'static [Group],
    /// Actions of AWS that Writ never authorizes.
    others: &'static str,
}

/// Actions with the same resource types and condition keys.
struct Group {
    resources: &'static str,
    keys: &'static str,
    actions: &'static str,
}

/// The resource type of the actions in [`Table::others`]. It has no ARN format, so the linter
/// accepts any resource for them.
const UNSPECIFIED: &str = "unspecified";

pub(super) fn services() -> impl Iterator<Item = Service> {
    TABLES.iter().map(Table::service)
}

pub(super) fn actions() -> impl Iterator<Item = (&'static str, &'static str)> {
    TABLES.iter().flat_map(|table| {
        let lists = table.groups.iter().map(|group| group.actions).chain([table.others]);
        lists.flat_map(str::split_whitespace).map(|action| (table.name, action))
    })
}

impl Table {
    fn service(&self) -> Service {
        let mut service = Service { is_complete: self.is_complete, ..Service::new(self.name) };
        let others = Group { resources: UNSPECIFIED, keys: "", actions: self.others };
        for Group { resources, keys, actions } in self.groups.iter().chain([&others]) {
            for name in words(actions) {
                service.add_action(Action {
                    access_level: self.access_level(&name),
                    name,
                    resource_types: words(resources),
                    condition_keys: words(keys),
                });
            }
        }
        for (name, format, keys) in self.resource_types {
            let (name, arn_formats) = ((*name).to_owned(), words(format));
            service.add_resource_type(ResourceType {
                name,
                arn_formats,
                condition_keys: words(keys),
            });
        }
        let of_actions = self.groups.iter().map(|group| ("", group.keys));
        let of_resources = self.resource_types.iter().map(|(_, _, keys)| ("", *keys));
        for (kind, keys) in of_actions.chain(of_resources).chain(self.key_types.iter().copied()) {
            for name in words(keys) {
                service.add_condition_key(ConditionKey { name, types: words(kind) });
            }
        }
        service
    }

    fn access_level(&self, action: &str) -> AccessLevel {
        if self.permissions_management.split_whitespace().any(|name| name == action) {
            return AccessLevel::PermissionsManagement;
        }
        let folded = action.to_ascii_lowercase();
        let by_verb = VERBS.iter().find(|(verb, _)| folded.starts_with(verb));
        let change =
            if action.ends_with("Tagging") { AccessLevel::Tagging } else { AccessLevel::Write };
        by_verb.map_or(change, |(_, level)| *level)
    }
}

fn words(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{Catalog, built_in_actions};

    #[test]
    fn tables_name_each_action_once_and_only_their_own_resource_types() {
        let catalog = Catalog::built_in();
        let distinct: usize = catalog.services().map(|service| service.actions().len()).sum();
        assert_eq!(built_in_actions().count(), distinct);
        for table in &TABLES {
            let service = catalog.service(table.name).unwrap();
            for name in table.groups.iter().flat_map(|group| words(group.resources)) {
                assert!(service.resource_type(&name).is_some(), "{name}");
            }
            for name in words(table.permissions_management) {
                assert!(service.action(&name).is_some(), "{name}");
            }
        }
    }
}
