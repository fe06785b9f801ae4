//! Names the exported parts to which a transaction gives a value, even the one that they had.
//!
//! **Must not know:** the format of an export.

use crdt::Write;
use model::{KeyRef, UniqueId, UniqueIdKind};
use wire::{Message as _, transaction::Transaction, v1};

use crate::{
    Reader,
    authz::effective::PolicyRef,
    state::{
        entity::Entity,
        field::{
            self, ATTACHMENT, BOUNDARY, DEFAULT_VERSION, INLINE_POLICY, MEMBERSHIP, POLICY_VERSION,
            TAG, TRUST_POLICY,
        },
        index::call_kind::NOT_FOUND,
    },
};

/// A part of a user, group, role or policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// A role's trust policy.
    TrustPolicy,
    /// A user's or role's permissions boundary.
    Boundary,
    /// A policy's choice of its default version.
    DefaultVersion,
    /// A user's group, by its name.
    Group(String),
    /// An attached policy, by its ARN.
    AttachedPolicy(String),
    /// An inline policy, by its name.
    InlinePolicy(String),
    /// A policy's version, by its id.
    Version(String),
    /// A tag, by its key.
    Tag(String),
}

/// Returns each part with the id of its entity. Call it right after `transaction` is applied.
pub fn parts(identity: &dyn Reader, transaction: &Transaction) -> Vec<(UniqueId, Part)> {
    let writes = &transaction.writes;
    let mut all = Vec::from_iter(writes.iter().filter_map(|write| part(identity, write)));
    // The deletion of a version writes the default only to detect a race, and names no version.
    if !all.iter().any(|(_, part)| matches!(part, Part::Version(_))) {
        all.retain(|(_, part)| *part != Part::DefaultVersion);
    }
    all
}

/// Returns true if the transaction removes an exported part, or records a removal that found
/// nothing. If no export changes, such a call has changed nothing.
pub fn is_removal(Transaction { meta, writes, .. }: &Transaction) -> bool {
    let is_exported = |KeyRef { id, tag, .. }: KeyRef<'_>| {
        use UniqueIdKind::{Group, Role, User};
        matches!(id.kind(), Some(User | Group | Role)) && field::rules(tag).is_bin_part()
    };
    let mut removed = writes.iter().filter(|write| write.value.is_none());
    meta.call.action.ends_with(NOT_FOUND)
        || removed.any(|write| KeyRef::from_bytes(&write.key).is_ok_and(is_exported))
}

fn part(identity: &dyn Reader, write: &Write) -> Option<(UniqueId, Part)> {
    let KeyRef { account, id, tag, qualifier } = KeyRef::from_bytes(&write.key).ok()?;
    let value: &[u8] = write.value.as_deref()?;
    let target = || Some(Entity { account, id: qualifier.parse().ok()? });
    let part = match tag {
        _ if tag == TRUST_POLICY.tag() => Part::TrustPolicy,
        _ if tag == BOUNDARY.tag() => Part::Boundary,
        _ if tag == DEFAULT_VERSION.tag() => Part::DefaultVersion,
        _ if tag == MEMBERSHIP.tag() => Part::Group(identity.face(target()?).name),
        _ if tag == ATTACHMENT.tag() => {
            Part::AttachedPolicy(PolicyRef::of(target()?).arn(identity))
        }
        _ if tag == INLINE_POLICY.tag() => {
            Part::InlinePolicy(v1::Document::decode(value).ok()?.name)
        }
        _ if tag == POLICY_VERSION.tag() => Part::Version(qualifier.to_owned()),
        _ if tag == TAG.tag() => Part::Tag(v1::Tag::decode(value).ok()?.key),
        _ => return None,
    };
    Some((id, part))
}
