//! Adapts a dump to the account ids and unique ids of this cluster.
//!
//! **Invariants.** An entity fails if a changed id would widen one of its policies.

use std::collections::{BTreeMap, BTreeSet};

use model::{AccountId, UniqueId};
use policy::{Document, DocumentKind, RestrictedIds};

use super::item::{Item, Kind};

pub(super) const ACCOUNT_DIGITS: usize = 12;
/// The index of an ARN's last field, which holds the resource's name.
pub(super) const RESOURCE_FIELD: usize = 5;

/// Returns the account that most entities belong to.
pub(super) fn source_account(items: &[Item]) -> Option<String> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for item in items.iter().filter(|item| item.kind != Kind::AwsPolicy) {
        *counts.entry(item.account()).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(account, _)| account.to_owned())
}

/// Replaces account ids. `map` must send the dump's account to `target`.
pub(super) fn map_accounts(items: &mut [Item], map: &BTreeMap<String, String>, target: &str) {
    for item in items.iter_mut().filter(|item| item.kind != Kind::AwsPolicy) {
        if item.account().parse::<AccountId>().is_err() {
            item.fault = Some("its ARN has no 12-digit account id".to_owned());
            continue;
        }
        if map.get(item.account()).is_none_or(|account| account != target) {
            let account = item.account();
            item.fault = Some(format!(
                "it belongs to another account; pass `--map-account {account}={target}` \
                 to import it"
            ));
            continue;
        }
        let entity = &mut item.entity;
        let texts = entity.documents.iter_mut().chain(&mut entity.tags).map(|one| &mut one.text);
        let arns = entity.attached_policy_arns.iter_mut().chain(&mut entity.boundary_arn);
        let arns = arns.chain(entity.granted_policies.iter_mut().map(|grant| &mut grant.name));
        for text in texts.chain(arns).chain([&mut entity.arn, &mut entity.trust_policy]) {
            for start in account_positions(text) {
                let range = start..start + ACCOUNT_DIGITS;
                if let Some(new) = map.get(&text[range.clone()]) {
                    text.replace_range(range, new);
                } else if text[range] == *target {
                    // The access of a foreign account would pass to the imported principals.
                    item.fault = Some(format!(
                        "it names {target} as another account, but that is the target account; \
                         pass `--map-account {target}=ID`"
                    ));
                }
            }
        }
    }
    for same in items.chunk_by_mut(|one, other| one.key() == other.key()) {
        if same.iter().filter(|item| item.fault.is_none()).count() > 1 {
            let fault = "several of the mapped accounts have an entity with this name";
            same.iter_mut().for_each(|item| item.fault = Some(fault.to_owned()));
        }
    }
}

/// Finds the account ids that are a whole value or a field of an ARN. An id inside the name of a
/// role or bucket stays, because the name stays.
pub(super) fn account_positions(text: &str) -> Vec<usize> {
    let bytes = text.as_bytes();
    let is_account = |(start, digits): &(usize, &[u8])| {
        let before = &bytes[..*start];
        digits.iter().all(u8::is_ascii_digit)
            && before.last().is_none_or(|byte| b":\"[,*".contains(byte))
            && !before.ends_with(b":::")
            && text.get(..*start).and_then(arn_field).is_none_or(|field| field < RESOURCE_FIELD)
            && bytes.get(start + ACCOUNT_DIGITS).is_none_or(|byte| b":\"],}*".contains(byte))
    };
    bytes.windows(ACCOUNT_DIGITS).enumerate().filter(is_account).map(|(start, _)| start).collect()
}

/// Returns the index of the ARN's field in which the text ends, if it ends inside an ARN.
pub(super) fn arn_field(text: &str) -> Option<usize> {
    let value = text.rsplit('"').next()?;
    Some(without_variables(&value[value.rfind("arn:")?..]).matches(':').count())
}

/// Replaces each policy variable with `*`.
pub(super) fn without_variables(value: &str) -> String {
    let mut parts = value.split("${");
    let first = parts.next().unwrap_or_default();
    let rest = parts.flat_map(|part| ["*", part.split_once('}').map_or("", |(_, after)| after)]);
    [first].into_iter().chain(rest).collect()
}

/// Finds the policies that name a principal or group of the dump by unique id, such as in
/// `aws:userid`. The entity gets a new id, so the test stops matching it.
pub(super) fn check_unique_ids(items: &mut [Item]) {
    let ids: BTreeSet<UniqueId> =
        items.iter().filter_map(|item| item.unique_id.as_ref()?.parse().ok()).collect();
    for item in items.iter_mut().filter(|item| item.kind != Kind::AwsPolicy) {
        let texts = item.entity.documents.iter().map(|it| (&it.text, DocumentKind::Identity));
        for (text, kind) in texts.chain([(&item.entity.trust_policy, DocumentKind::Trust)]) {
            let words = text.split(|c: char| !c.is_ascii_alphanumeric());
            if let Some(id) = words.filter_map(|word| word.parse().ok()).find(|id| ids.contains(id))
            {
                item.warnings.push(format!("a policy names the unique id {id}, which changes"));
            }
            // The node refuses a document that does not parse.
            let restricted = Document::parse(text, kind).ok().map(|it| RestrictedIds::of(&it));
            let Some(restricted) = restricted.filter(|it| !it.is_empty()) else { continue };
            if let Some(id) = ids.iter().find(|id| restricted.contains(**id)) {
                item.fault = Some(format!(
                    "a policy restricts the unique id {id}, which changes; test the name instead, \
                     such as with aws:PrincipalArn or writ:PrincipalGroups"
                ));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_ids_in_names_are_not_mapped() {
        let count = |text: &str| account_positions(&text.replace("ID", "111122223333")).len();
        for text in ["ID", "\"ID\"", "[ID]", "arn:aws:iam::ID:role/cdk-ID-eu", "arn:aws:sqs:*:ID*"]
        {
            assert_eq!(count(text), 1, "{text}");
        }
        assert_eq!(count("arn:aws:sqs:${aws:RequestedRegion}:ID:ID"), 1);
        assert_eq!(count("arn:aws:s3:::*ID*"), 0);
        for text in ["ID4", "4ID", "arn:aws:s3:::ID", "arn:aws:s3:::logs/ID/*", "\"ID-logs\""] {
            assert_eq!(count(text), 0, "{text}");
        }
    }
}
