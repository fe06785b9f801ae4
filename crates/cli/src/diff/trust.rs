//! Follows the principals of trust policies from one export to a later one.
//!
//! **Invariants.** A principal reads as a node shows it: by its later ARN, or by its unique id once
//! it is deleted. So neither event is a change of the role, and no undoing trusts a namesake.

use std::collections::{BTreeMap, BTreeSet};

use cli_common::dump;
use model::UniqueId;
use serde_json::Value;

use super::changes::arn;

/// The users and roles of both exports.
#[derive(Default)]
pub(super) struct Principals<'a> {
    /// The later ARN or the unique id, by the earlier ARN.
    later: BTreeMap<String, &'a str>,
    /// The ARNs of the later export.
    taken: BTreeSet<String>,
}

impl<'a> Principals<'a> {
    pub(super) fn add(&mut self, [before, after]: [Option<&'a Value>; 2]) {
        self.taken.extend(
            after.into_iter().flat_map(|it| [Some(arn(it).into()), sessions(it)]).flatten(),
        );
        let Some(before) = before else { return };
        if let Some(after) = after {
            self.later.insert(arn(before).to_owned(), arn(after));
        } else if let Some(id) = dump::id(before) {
            self.later.insert(arn(before).to_owned(), id);
            self.later.extend(sessions(before).map(|stem| (stem, id)));
        }
    }

    /// Gives the principals of the earlier policy their later names. Any other ARN is plain text.
    pub(super) fn follow(&self, before: &mut Value, after: Option<&Value>) {
        let kept = after.map(named).unwrap_or_default();
        for principal in values(before) {
            let Some(text) = principal.as_str() else { continue };
            let session = text.rsplit_once('/').filter(|_| text.contains(":assumed-role/"));
            let key = session.map_or(text, |(stem, _)| stem);
            // A free ARN that the later policy still has is unbound, or is from an earlier release.
            let is_unbound = kept.contains(text) && !self.taken.contains(key);
            if let Some(later) = self.later.get(key).filter(|_| !is_unbound) {
                *principal = (*later).into();
            }
        }
    }
}

/// Whether a principal of another account may have been renamed or deleted in between. No export
/// of this account tells, and its earlier ARN may belong to a namesake.
pub(super) fn may_have_moved_abroad(role: &str, before: &Value, after: &Value) -> bool {
    let (before, after) = (named(before), named(after));
    let mut gone = before.difference(&after).filter(|it| it.contains('/'));
    gone.any(|old| {
        let replaces =
            |new: &String| new.parse::<UniqueId>().is_ok() || account(new) == account(old);
        account(old) != account(role) && after.difference(&before).any(replaces)
    })
}

/// Returns the ARN of a role's sessions, without a session's name.
fn sessions(role: &Value) -> Option<String> {
    let name = role["RoleName"].as_str()?;
    Some(format!("arn:aws:sts::{}:assumed-role/{name}", account(arn(role))?))
}

fn account(arn: &str) -> Option<&str> {
    arn.split(':').nth(4)
}

fn named(policy: &Value) -> BTreeSet<String> {
    values(&mut policy.clone()).filter_map(|it| it.as_str().map(str::to_owned)).collect()
}

fn values(policy: &mut Value) -> impl Iterator<Item = &mut Value> {
    let statements = policy.get_mut("Statement").into_iter().flat_map(one_or_many);
    statements.filter_map(|it| it.pointer_mut("/Principal/AWS")).flat_map(one_or_many)
}

fn one_or_many(value: &mut Value) -> &mut [Value] {
    if let Value::Array(items) = value { items } else { std::slice::from_mut(value) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const OLD: &str = "AROAQ3EGRIM6LD2W5YX7A";
    const BUILD: &str = "arn:aws:iam::1:role/ci/build";
    const SESSION: &str = "arn:aws:sts::1:assumed-role/build/nightly";

    #[test]
    fn a_deleted_principal_reads_as_its_id_unless_its_free_arn_is_still_there() {
        let role = |id: &str| json!({ "Arn": BUILD, "RoleName": "build", "RoleId": id });
        let (old, new) = (role(OLD), role("AROANEW"));
        let mut principals = Principals::default();
        principals.add([Some(&old), None]);
        for named in [BUILD, SESSION] {
            assert_eq!(follow(&principals, named, OLD), trusting(OLD));
            assert_eq!(follow(&principals, named, named), trusting(named));
        }
        principals.add([None, Some(&new)]);
        for named in [BUILD, SESSION] {
            assert_eq!(follow(&principals, named, named), trusting(OLD));
        }
    }

    #[test]
    fn a_foreign_principal_may_have_moved_only_to_an_id_or_within_its_account() {
        let moved = |before, after| {
            may_have_moved_abroad("arn:aws:iam::1:role/r", &trusting(before), &trusting(after))
        };
        let foreign = "arn:aws:iam::2:user/ada";
        assert!(moved(foreign, OLD) && moved(foreign, "arn:aws:iam::2:user/renamed"));
        assert!(!moved(foreign, "arn:aws:iam::3:user/ada") && !moved(foreign, "*"));
        assert!(!moved(BUILD, OLD) && !moved("arn:aws:iam::2:root", OLD));
    }

    fn follow(principals: &Principals<'_>, before: &str, after: &str) -> Value {
        let mut policy = trusting(before);
        principals.follow(&mut policy, Some(&trusting(after)));
        policy
    }

    fn trusting(principal: &str) -> Value {
        json!({ "Statement": [{ "Principal": { "AWS": [principal] } }] })
    }
}
