//! Policies as tables: the access by service, and the parties that a role trusts.

use std::collections::BTreeMap;

use policy::catalog::{AccessLevel, Catalog};
use serde_json::{Value, json, value::RawValue};

use super::{
    matches,
    statement::{self, Conditions, Draft, Statement},
};
use crate::request::name_in;

/// The service name that a row has if its actions belong to any service.
const ANY: &str = "*";

/// Returns the rows of a policy, or null if the table cannot show all of it.
pub(crate) fn of(document: &str, catalog: &Catalog) -> Value {
    let texts = Draft::parse(document).map(|draft| draft.statements);
    let statements: Option<Vec<_>> =
        texts.and_then(|texts| texts.iter().map(|text| Statement::parse(text)).collect());
    statements.map_or(Value::Null, |statements| rows(statements.iter(), catalog))
}

/// Returns one row for each service and set of resources and conditions. Denies come first.
pub(super) fn rows<'a>(
    statements: impl Iterator<Item = &'a Statement>,
    catalog: &Catalog,
) -> Value {
    let mut rows = BTreeMap::<_, Vec<&str>>::new();
    for (index, Statement { denies, actions, resources, conditions, .. }) in statements.enumerate()
    {
        // Two lists of exceptions do not add up to one.
        let exceptions = actions.is_negated.then_some(index);
        for action in &actions.values {
            let prefix = action.split_once(':').filter(|_| !actions.is_negated);
            let service = prefix.map_or(ANY, |(prefix, _)| prefix).to_lowercase();
            rows.entry((!denies, service, resources, conditions, exceptions))
                .or_default()
                .push(action);
        }
    }
    let rows = rows.iter().map(|((allows, service, resources, conditions, exceptions), actions)| {
        json!({
            "allows": allows, "service": service,
            "access": access(catalog, service, actions, exceptions.is_some()), "actions": actions,
            "resources": resources.values, "not_resource": resources.is_negated,
            "conditions": phrases(conditions),
        })
    });
    rows.collect()
}

/// Names the access levels that patterns of one service cover. It is empty for an unknown service.
pub(crate) fn access(
    catalog: &Catalog,
    service: &str,
    patterns: &[&str],
    is_negated: bool,
) -> String {
    let names: Vec<_> = patterns.iter().map(|it| it.rsplit(':').next().unwrap_or(it)).collect();
    if is_negated {
        return "All actions except these".to_owned();
    } else if names.contains(&"*") {
        return "Full access".to_owned();
    }
    let Some(service) = catalog.service(service) else { return String::new() };
    let mut levels = BTreeMap::<AccessLevel, (usize, usize)>::new();
    for action in service.actions() {
        let (covered, all) = levels.entry(action.access_level).or_default();
        *covered += usize::from(names.iter().any(|name| matches(name, &action.name)));
        *all += 1;
    }
    let named = |label: &str, is_full: bool| {
        let own = levels.iter().filter(|(_, (covered, all))| {
            *covered > 0 && (service.is_complete() && covered == all) == is_full
        });
        let own: Vec<_> = own.map(|(level, _)| level_name(*level)).collect();
        (!own.is_empty()).then(|| format!("{label}{}", own.join(", ")))
    };
    // A wildcard can also match actions that an incomplete description lacks.
    let is_unknown = |name: &&str| {
        (!service.is_complete() && name.contains(['*', '?']))
            || !service.actions().any(|action| matches(name, &action.name))
    };
    let unknown = names.iter().any(is_unknown).then(|| "Actions outside the catalog".to_owned());
    let limited = if service.is_complete() { "Limited: " } else { "" };
    let parts = [named("Full: ", true), named(limited, false), unknown];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" · ")
}

pub(super) fn level_name(level: AccessLevel) -> &'static str {
    match level {
        AccessLevel::List => "List",
        AccessLevel::Read => "Read",
        AccessLevel::Tagging => "Tagging",
        AccessLevel::Write => "Write",
        AccessLevel::PermissionsManagement => "Permissions management",
    }
}

/// Returns one row for each principal of a trust policy.
pub(crate) fn trusted(document: &str, account: &str) -> Value {
    let mut rows = Vec::new();
    for text in Draft::parse(document).map(|draft| draft.statements).unwrap_or_default() {
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(&text).unwrap_or_default();
        let texts = |name: &str| members.get(name).and_then(|it| statement::texts(it));
        let conditions = members.get("Condition").and_then(|it| statement::conditions(it));
        let conditions = phrases(&conditions.unwrap_or_default());
        let allows = texts("Effect").is_some_and(|effect| effect == ["Allow"]);
        let named = members.get("Principal").and_then(|it| serde_json::from_str(it.get()).ok());
        let named: BTreeMap<String, &RawValue> = named.unwrap_or_default();
        let mut parties: Vec<_> =
            named.values().flat_map(|it| statement::texts(it)).flatten().collect();
        if parties.is_empty() {
            parties.push(ANY.to_owned());
        }
        rows.extend(parties.iter().map(|party| {
            json!({
                "allows": allows, "party": party_name(party, account), "is_anyone": party == ANY,
                "actions": texts("Action"), "conditions": conditions,
            })
        }));
    }
    rows.into()
}

fn party_name(party: &str, own: &str) -> String {
    let parts: Vec<_> = party.splitn(6, ':').collect();
    let account =
        |id: &str| if id == own { "This account".to_owned() } else { format!("Account {id}") };
    match parts[..] {
        [ANY] => "Anyone".to_owned(),
        ["ec2.amazonaws.com"] => "Instances".to_owned(),
        [id] if id.bytes().all(|byte| byte.is_ascii_digit()) => account(id),
        [.., id, "root"] => account(id),
        [.., resource] if resource.contains("-provider/") => {
            resource.split_once('/').map_or(resource, |(_, name)| name).to_owned()
        }
        [.., id, resource] => {
            let noun = resource.split('/').next().unwrap_or_default();
            let owner = if id == own { String::new() } else { format!(" of account {id}") };
            format!("{noun}/{}{owner}", name_in(resource))
        }
        _ => party.to_owned(),
    }
}

fn phrases(conditions: &Conditions) -> Vec<String> {
    let phrase = |((operator, key), values): (&(String, String), &Vec<String>)| {
        format!("{key} {operator} {}", values.join(", "))
    };
    conditions.iter().map(phrase).collect()
}

#[cfg(test)]
mod tests {
    use policy::catalog::Service;

    use super::*;

    #[test]
    fn access_levels_are_full_only_if_every_action_is_covered() {
        let write = json!({ "Properties": { "IsWrite": true } });
        let shop = json!({ "Name": "shop", "Actions": [
            { "Name": "GetOrder" },
            { "Name": "Refund", "Annotations": write },
            { "Name": "Cancel", "Annotations": write },
        ]});
        let mut catalog = Catalog::built_in();
        catalog.add(Service::parse(&shop.to_string()).unwrap());
        let of = |service, patterns: &[&str]| access(&catalog, service, patterns, false);
        assert_eq!(of("shop", &["shop:Get*", "shop:refund"]), "Full: Read · Limited: Write");
        assert_eq!(of("shop", &["shop:Refnud"]), "Actions outside the catalog");
        assert_eq!(of("s3", &["s3:Get*"]), "Read · Actions outside the catalog");
        assert_eq!([of("ec2", &["ec2:*"]), of("ec2", &["ec2:Run*"])], ["Full access", ""]);
    }

    #[test]
    fn a_trusted_party_is_named_relative_to_the_own_account() {
        let name = |party| party_name(party, "111111111111");
        assert_eq!(name("arn:aws:iam::111111111111:root"), "This account");
        assert_eq!(name("222222222222"), "Account 222222222222");
        assert_eq!(name("arn:aws:iam::222222222222:role/a/b"), "role/b of account 222222222222");
        assert_eq!(name("arn:aws:iam::111111111111:oidc-provider/idp:8443/a"), "idp:8443/a");
    }
}
