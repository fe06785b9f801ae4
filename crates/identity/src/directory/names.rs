//! Maps the names in a directory, which can be any text, to IAM names.
//!
//! **Invariants.** Each directory name has at most two possible IAM names, so the index of IAM
//! names serves its lookups. The profile holds the directory name if the two differ.

use data_encoding::HEXLOWER;
use model::{AccountId, GroupName, UniqueId, UserName, fold};
use sha2::{Digest as _, Sha256};

use super::{Kind, profile::current_name};
use crate::{NameKey, Reader, iam::user::NEW_NAME_CHARS_MAX, state::entity::Entity};

/// Returns the preferred IAM name for a group's name in a directory. Spaces become hyphens. A name
/// that is still invalid keeps its ASCII words and gains a hash, which keeps different names apart.
pub fn group_name(display_name: &str) -> GroupName {
    display_name.replace(' ', "-").parse().unwrap_or_else(|_| {
        hashed(Kind::Group, display_name).parse().expect("the name is short and alphanumeric")
    })
}

/// Chooses the IAM name for a new entity, or for the entity `renamed`. If another entity has this
/// directory name, the result is that entity's IAM name, so that the write is refused.
pub fn iam_name(
    identity: &dyn Reader,
    account: AccountId,
    kind: Kind,
    name: &str,
    renamed: Option<UniqueId>,
) -> String {
    let holders = |candidate: &str| -> Vec<Entity> {
        let key = NameKey::new(account, kind.id_kind(), candidate);
        let others = identity.index().living(&key).filter(|id| Some(*id) != renamed);
        others.map(|id| Entity { account, id }).filter(|it| identity.may_exist(*it)).collect()
    };
    let is_namesake = |other: &Entity| fold(&directory_name(identity, *other)) == fold(name);
    let [preferred, fallback] = candidates(kind, name);
    let (first, second) = (holders(&preferred), holders(&fallback));
    let falls_back =
        second.iter().any(is_namesake) || !(first.is_empty() || first.iter().any(is_namesake));
    if falls_back { fallback } else { preferred }
}

/// Returns the IAM names that an entity with this directory name can have, the preferred one first.
pub(super) fn candidates(kind: Kind, name: &str) -> [String; 2] {
    let fallback = hashed(kind, name);
    let preferred = match kind {
        Kind::Group => group_name(name).to_string(),
        Kind::User if name.len() <= NEW_NAME_CHARS_MAX && name.parse::<UserName>().is_ok() => {
            name.to_owned()
        }
        Kind::User => fallback.clone(),
    };
    [preferred, fallback]
}

/// Returns an entity's name in the directory. The profile's name counts until an IAM call renames
/// the entity.
pub(crate) fn directory_name(identity: &dyn Reader, entity: Entity) -> String {
    let name = identity.face(entity).name;
    current_name(identity, entity, &name).unwrap_or(name)
}

/// Returns true if a stored directory name belongs to this IAM name of the entity.
pub(super) fn is_current(entity: Entity, stored: &str, iam_name: &str) -> bool {
    let is_group = entity.id.kind() == Some(Kind::Group.id_kind());
    let kind = if is_group { Kind::Group } else { Kind::User };
    !stored.is_empty() && candidates(kind, stored).iter().any(|it| it == iam_name)
}

fn hashed(kind: Kind, name: &str) -> String {
    const HASH_DIGITS: usize = 12;
    let start_chars = match kind {
        Kind::User => NEW_NAME_CHARS_MAX - HASH_DIGITS,
        Kind::Group => 100,
    };
    let words = name.split(|c: char| !c.is_ascii_alphanumeric());
    let start: String = words.filter(|it| !it.is_empty()).flat_map(|it| [it, "-"]).collect();
    let hash = HEXLOWER.encode(&Sha256::digest(fold(name)));
    format!("{start:.start_chars$}{hash:.HASH_DIGITS$}")
}
