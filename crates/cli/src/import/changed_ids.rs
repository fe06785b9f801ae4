//! Finds the statements that mean something else under this cluster's account and organization ids.
//!
//! The import maps an account id where it names an account, but the names of resources stay. So
//! `logs-${aws:PrincipalAccount}` comes to name another bucket. The organization's id always
//! changes, and a dump does not say which id was its own.
//!
//! **Invariants.** The check reads the policies before their account ids are mapped. An entity
//! fails if a restriction in its policies may stop applying.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::{
    item::{Item, Key, Kind},
    translate::{ACCOUNT_DIGITS, RESOURCE_FIELD, account_positions, arn_field, without_variables},
};

/// A condition key with one of these words holds an account id, or a tag that the import maps.
const ACCOUNT_KEY_WORDS: [&str; 6] = ["account", "arn", "owner", "principal", "tag/", "userid"];
const REMEDY: &str = "edit the policy, keep the account id, or pass --accept-changed-ids";

/// The consequence of a finding for its entity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Warning,
    Failure,
}

type Finding = (Severity, String);

/// The ids that differ between the dump and the cluster.
pub(super) struct ChangedIds<'a> {
    /// Each account id that changes, with its replacement.
    accounts: Vec<(&'a str, &'a str)>,
    /// Whether the id of the dump's own account changes.
    moves: bool,
    /// The keys of the tags whose values have such an id, in lower case.
    tags: BTreeSet<String>,
    /// The cluster's `o-…/r-…/`.
    organization_path: &'a str,
}

/// One element or condition of a statement.
struct Test<'a> {
    /// The element's name or the condition key, in lower case.
    key: String,
    values: Vec<&'a str>,
    /// Whether the statement is a `Deny`.
    denies: bool,
    /// Whether a request has less access if it matches a value.
    restricts: bool,
}

impl<'a> ChangedIds<'a> {
    pub(super) fn new(
        items: &[Item],
        map: &'a BTreeMap<String, String>,
        source: &str,
        organization_path: &'a str,
    ) -> Self {
        let pairs = map.iter().map(|(from, to)| (from.as_str(), to.as_str()));
        let accounts: Vec<_> = pairs.filter(|(from, to)| from != to).collect();
        let moves = accounts.iter().any(|(from, _)| *from == source);
        let unaware = Self { accounts, moves, tags: BTreeSet::new(), organization_path };
        let tags = items.iter().flat_map(|item| &item.entity.tags);
        let mapped = tags.filter(|tag| unaware.mapped_positions(&tag.text).next().is_some());
        Self { tags: mapped.map(|tag| tag.name.to_lowercase()).collect(), ..unaware }
    }

    /// Adds faults and warnings. `weakening` is the severity of a restriction that may stop
    /// applying. An AWS managed policy serves all accounts, so the entities that use it fail.
    pub(super) fn check(&self, items: &mut [Item], weakening: Severity) {
        let mut shared = BTreeMap::<Key, String>::new();
        for item in items {
            let mut findings = self.in_entity(item);
            if item.kind == Kind::AwsPolicy {
                let worst = findings.pop_last().filter(|(it, _)| *it == Severity::Failure);
                shared.extend(worst.map(|(_, cause)| (item.key(), cause)));
                continue;
            }
            for (key, arn) in item.dependencies() {
                let cause = shared.get(&key).map(|cause| format!("in {arn}, {cause}"));
                findings.extend(cause.map(|cause| (Severity::Failure, cause)));
            }
            for (severity, cause) in findings {
                match severity.min(weakening) {
                    Severity::Warning => item.warnings.push(cause),
                    Severity::Failure => {
                        item.fault.get_or_insert(format!(
                            "a restriction would weaken: {cause}; {REMEDY}"
                        ));
                    }
                }
            }
        }
    }

    fn in_entity(&self, Item { entity, .. }: &Item) -> BTreeSet<Finding> {
        let texts = entity.documents.iter().map(|document| &document.text);
        let mut findings = BTreeSet::new();
        for text in texts.chain([&entity.trust_policy]) {
            let document: Value = serde_json::from_str(text).unwrap_or_default();
            for test in list(&document["Statement"]).iter().flat_map(tests) {
                findings.extend(self.foreign_organization(&test));
                for value in &test.values {
                    findings.extend(self.moved_variables(&test, value));
                    findings.extend(self.mapped_name(&test, value));
                    findings.extend(self.partial_account(&test, value));
                    findings.extend(self.organization_resource(&test, value));
                }
            }
        }
        findings
    }

    /// Finds a condition on the organization that this cluster's organization does not satisfy.
    fn foreign_organization(&self, test: &Test<'_>) -> Option<Finding> {
        let own = match &test.key {
            key if key.ends_with("orgid") => self.organization_id(),
            key if key.ends_with("orgpaths") => self.organization_path,
            _ => return None,
        };
        let first = test.values.first()?;
        let is_own = test.values.iter().any(|value| matches(&without_variables(value), own));
        let cause = format!("a condition names the organization `{first:.100}`, not `{own}`");
        (!is_own).then(|| (severity(test.restricts), cause))
    }

    /// Finds the variables that put a changed id into a name.
    fn moved_variables(&self, test: &Test<'_>, value: &str) -> Vec<Finding> {
        let finding = |(start, _)| {
            let (before, rest) = value.split_at(start);
            let (variable, after) = rest.strip_prefix("${")?.split_once('}')?;
            let variable = variable.split(',').next()?.trim().to_lowercase();
            // A `Deny` that lists exceptions would exempt the new name.
            let weakens = test.restricts || test.denies;
            let (id, weakens) = if self.holds_account(&variable) {
                let sample = format!("{before}{}{after}", "0".repeat(ACCOUNT_DIGITS));
                let is_whole_arn = before.is_empty() && variable.ends_with("arn");
                let is_mapped = is_whole_arn || is_account(&test.key, &sample, start);
                (!is_mapped).then_some(("account id", weakens))?
            } else if variable.ends_with("orgid") {
                let is_compared = test.key.ends_with("orgid") || test.key.ends_with("orgpaths");
                (!is_compared).then_some(("organization id", weakens))?
            } else {
                // No resource is named after a new unique id yet.
                (variable == "aws:userid").then_some(("unique id", test.restricts))?
            };
            Some((severity(weakens), format!("`{value:.200}` changes its meaning with the {id}")))
        };
        value.match_indices("${").filter_map(finding).collect()
    }

    /// Finds an id that the import maps although it may be part of a name.
    fn mapped_name(&self, test: &Test<'_>, value: &str) -> Option<Finding> {
        self.mapped_positions(value).find(|start| !is_account(&test.key, value, *start))?;
        let cause = format!("the account id in `{value:.200}` changes, but may be part of a name");
        Some((severity(test.restricts), cause))
    }

    /// Finds a pattern of account ids that matches only one of an old id and its replacement.
    fn partial_account(&self, test: &Test<'_>, value: &str) -> Option<Finding> {
        let plain = without_variables(value);
        let pattern = match plain.starts_with("arn:") {
            true => plain.split(':').nth(RESOURCE_FIELD - 1)?,
            false => test.key.contains("account").then_some(plain.as_str())?,
        };
        if !pattern.contains(['*', '?']) || !account_positions(pattern).is_empty() {
            return None;
        }
        let outcomes =
            self.accounts.iter().map(|(from, to)| [from, to].map(|id| matches(pattern, id)));
        let weakens =
            outcomes.filter(|[old, new]| old != new).map(|[old, _]| old == test.restricts);
        let cause = format!("`{value:.200}` does not match the old and the new account id alike");
        Some((severity(weakens.max()?), cause))
    }

    /// Finds an ARN of Organizations, whose resource part has organization and account ids.
    fn organization_resource(&self, test: &Test<'_>, value: &str) -> Option<Finding> {
        let resource = value.strip_prefix("arn:aws:organizations:")?.splitn(3, ':').nth(2)?;
        let is_stale = |part: &str| {
            (part.starts_with("o-") && !matches(part, self.organization_id()))
                || self.accounts.iter().any(|(from, _)| *from == part)
        };
        let cause = format!("`{value:.200}` names a resource of the dump's organization");
        resource.split('/').any(is_stale).then(|| (severity(test.restricts), cause))
    }

    /// Returns true if the variable's value has an account id that changes.
    fn holds_account(&self, variable: &str) -> bool {
        if let Some((_, tag)) = variable.split_once("tag/") {
            return self.tags.contains(tag);
        }
        let changes = if variable.starts_with("aws:principal") {
            self.moves
        } else {
            !self.accounts.is_empty()
        };
        changes && ["account", "arn", "owner"].iter().any(|word| variable.ends_with(word))
    }

    fn mapped_positions(&self, text: &str) -> impl Iterator<Item = usize> {
        let changes = move |start: &usize| {
            self.accounts.iter().any(|(from, _)| text[*start..].starts_with(from))
        };
        account_positions(text).into_iter().filter(changes)
    }

    fn organization_id(&self) -> &'a str {
        self.organization_path.split('/').next().unwrap_or_default()
    }
}

fn severity(weakens: bool) -> Severity {
    if weakens { Severity::Failure } else { Severity::Warning }
}

/// Returns true if the 12 digits at `start` name an account, and cannot be part of a name.
fn is_account(key: &str, value: &str, start: usize) -> bool {
    let (before, after) = (&value[..start], &value[start + ACCOUNT_DIGITS..]);
    let is_certain = match arn_field(before) {
        // A wildcard can span the fields up to the resource's name.
        Some(_) => !before.ends_with('*') || after.starts_with(':'),
        None => ACCOUNT_KEY_WORDS.iter().any(|word| key.contains(word)),
    };
    is_certain && account_positions(value).contains(&start)
}

fn tests(statement: &Value) -> Vec<Test<'_>> {
    let denies = statement["Effect"] == "Deny";
    let test = |key: &str, values, is_negated: bool| Test {
        key: key.to_lowercase(),
        values: texts(values),
        denies,
        restricts: denies != is_negated,
    };
    let elements = ["Resource", "NotResource", "Principal", "NotPrincipal"];
    let mut found: Vec<_> =
        elements.map(|name| test(name, &statement[name], name.starts_with("Not"))).into();
    let operators = statement["Condition"].as_object().into_iter().flatten();
    for (operator, keys) in operators.filter(|(operator, _)| *operator != "Null") {
        let keys = keys.as_object().into_iter().flatten();
        found.extend(keys.map(|(key, values)| test(key, values, operator.contains("Not"))));
    }
    found
}

/// Returns the strings of a value, a list or a `Principal` object.
fn texts(value: &Value) -> Vec<&str> {
    match value.as_object() {
        Some(members) => members.values().flat_map(list).filter_map(Value::as_str).collect(),
        None => list(value).iter().filter_map(Value::as_str).collect(),
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Matches an ASCII id against a pattern with `*` and `?`.
fn matches(pattern: &str, id: &str) -> bool {
    // The lengths of the id's prefixes that the pattern has matched so far.
    let mut lengths = BTreeSet::from([0]);
    for byte in pattern.bytes() {
        let Some(&least) = lengths.first() else { return false };
        let fits = |length: &usize| {
            id.as_bytes().get(*length).is_some_and(|next| [*next, b'?'].contains(&byte))
        };
        lengths = match byte {
            b'*' => (least..=id.len()).collect(),
            _ => lengths.into_iter().filter(fits).map(|length| length + 1).collect(),
        };
    }
    lengths.contains(&id.len())
}
