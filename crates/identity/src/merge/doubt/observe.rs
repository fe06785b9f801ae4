//! Lets the tests' model of doubt decode stored values, and read a node's doubts.
//!
//! **Invariants.** No function here tells the model whether one transaction doubts another.

use std::sync::Arc;

use crdt::{Dot, Value};
use model::{AccountId, UniqueId};
use policy::{Document, DocumentKind};
use wire::v1;

pub use super::{pinned::serves_as, trust::admits};
use crate::{
    Merged,
    facts::record::RecordedKeys,
    iam::policy::aws::AwsPolicy,
    state::{entity, field, index::parse_document},
};
pub use crate::{
    authz::privileged::{Probe, trusted},
    merge::reencrypted::comparable,
};

/// Returns true if the node doubts a transaction's write to a slot.
pub fn doubts_write(identity: &dyn Merged, key: &[u8], dot: &Dot) -> bool {
    identity.doubts().doubter(key, dot).is_some()
}

/// Returns true if the node doubts a brief issue.
pub fn doubts_brief_issue(identity: &dyn Merged, dot: &Dot) -> bool {
    !identity.doubts().is_unraced(dot)
}

/// Returns the name and the tag of each field.
pub fn fields() -> impl Iterator<Item = (&'static str, u16)> {
    field::rows().map(|row| (row.name, row.tag))
}

/// Parses a stored identity policy.
pub fn document(tag: u16, value: &Value) -> Arc<Document> {
    parse_document(DocumentKind::Identity, tag, value).document
}

/// For an AWS managed policy, returns its built-in document if it has one.
pub fn aws_policy(id: UniqueId) -> Option<Option<Arc<Document>>> {
    AwsPolicy::of(id).map(|policy| policy.built_in().map(|it| Arc::clone(&it.parsed)))
}

/// Returns an entity's ARN.
pub fn arn(account: AccountId, id: UniqueId, path: &str, name: &str) -> Option<String> {
    Some(entity::arn(account, id.kind()?, path, name).to_string())
}

/// Returns the values of a condition key, unless the record lacks it.
pub fn recorded(decision: &v1::authorization_record::Decision, key: &str) -> Option<Vec<String>> {
    let keys = RecordedKeys::read(decision.common_keys.clone(), decision.keys.clone())?;
    Some(keys.get(key)?.into_iter().map(str::to_owned).collect())
}
