//! Records the earlier calls that made a call possible, where the writes alone do not show them.
//!
//! **Invariants.** These qualifiers of [`RELIED_ON`] need feature level 3. Below it, a call writes
//! none of them. They use only markers that every level derives, or that a qualifier declares.

use crdt::Write;
use model::{KeyRef, UniqueId, UniqueIdKind};
use wire::{Message as _, v1};

use crate::{
    Identity,
    console::SELF_SERVICE_LEVEL,
    iam::timed::is_grant,
    state::{
        Writes,
        entity::Entity,
        field::{self, BOUNDARY, INSTANCE_PROFILE_ROLE, MFA_OWNER, NAME, RELIED_ON},
        read::read,
    },
};

const FEATURE_LEVEL: u32 = 3;

/// Precedes a name: the call depends on the deletion or renaming that freed it.
pub(crate) const VACATED: &str = "vacated ";
/// Precedes a value that only one call may use, such as a certificate's fingerprint. Concurrent
/// claims doubt each other.
pub(crate) const CLAIMS: &str = "claims ";
/// Precedes a claimed value that the call frees. The next claim depends on the call.
pub(crate) const RELEASES: &str = "releases ";
/// Precedes a value: the call depends on the calls that released it, but claims nothing.
pub(crate) const FOLLOWS: &str = "follows ";
/// Precedes a value: the call doubts each concurrent call that [`FOLLOWS`] it, and depends on none.
/// From feature level 4.
pub(crate) const OVERRULES: &str = "overrules ";
/// The value that a reset of all of a user's MFA devices overrules.
pub(crate) const NEW_DEVICES: &str = "new devices";
/// Precedes the hash of an item that a removal did not find. From feature level 4.
pub(crate) const MISSES: &str = "misses ";
/// Precedes the hash of an item that the call gives: a concurrent [`MISSES`] doubts the call.
pub(crate) const UNLESS_MISSED: &str = "unless missed ";
/// Precedes the id of a member that a missed replacement lists, and so does not remove.
pub(crate) const SPARES: &str = "spares ";
/// Precedes the hash of a group's new members. Equal replacements do not doubt each other. From
/// feature level 4.
pub(crate) const LISTS: &str = "lists ";
/// The call removes an obstacle to the entity's deletion. The deletion depends on the call.
pub(crate) const CLEARS: &str = "clears";
/// The call replaces the entity's parts, so it races with every concurrent addition to them.
pub(crate) const REPLACES: &str = "replaces";
/// The call enables an MFA device for the user.
pub(crate) const ADDS_MFA: &str = "adds mfa";
/// Precedes a user's id: a concurrent [`ADDS_MFA`] for that user would have refused the call.
pub(crate) const NO_NEW_MFA: &str = "no new mfa of ";

/// Adds a qualifier, unless the cluster has nodes of an earlier level.
pub(crate) fn declare(identity: &Identity, writes: &mut Writes, id: UniqueId, qualifier: &str) {
    if identity.feature_level() >= FEATURE_LEVEL {
        writes.remove_of(&RELIED_ON, id, qualifier);
    }
}

/// Adds the qualifiers that follow from a call's sorted writes.
pub(super) fn add(identity: &Identity, writes: &mut Vec<Write>) {
    if identity.feature_level() < FEATURE_LEVEL {
        return;
    }
    let keys: Vec<_> = writes.iter().flat_map(|write| implied_by(identity, write)).collect();
    for key in keys {
        if let Err(at) = writes.binary_search_by(|write| write.key.cmp(&key)) {
            writes.insert(at, Write { key, value: None });
        }
    }
}

fn implied_by(identity: &Identity, Write { key, value }: &Write) -> Vec<Box<[u8]>> {
    let Ok(KeyRef { account, id, tag, qualifier }) = KeyRef::from_bytes(key) else {
        return Vec::new();
    };
    let entity = Entity { account, id };
    let text = || Some(v1::Text::decode(value.as_deref()?).ok()?.text);
    let clears = |id: &str| Some(RELIED_ON.key_of(account, id.parse().ok()?, CLEARS));
    // The rule for the names of identity providers needs no qualifier.
    let is_provider =
        || matches!(id.kind(), Some(UniqueIdKind::OidcProvider | UniqueIdKind::SamlProvider));
    if tag == NAME.tag() && !is_provider() {
        // Policies grant access by name, and the previous holder may turn out to have kept it.
        let name = text().filter(|name| identity.doubts().was_vacated(entity, name));
        name.iter().map(|name| RELIED_ON.key_of(account, id, &format!("{VACATED}{name}"))).collect()
    } else if tag == BOUNDARY.tag() {
        let (before, after) = (identity.read(&BOUNDARY, entity), text());
        let replaced = before.may().filter(|policy| Some(&policy.text) != after.as_ref());
        replaced.filter_map(|policy| clears(&policy.text)).collect()
    } else if tag == MFA_OWNER.tag() {
        let owner = text().and_then(|id| id.parse().ok());
        let has_resets = identity.feature_level() >= SELF_SERVICE_LEVEL;
        let follows = has_resets.then(|| [FOLLOWS, NEW_DEVICES].concat());
        let qualifiers = follows.as_deref().into_iter().chain([ADDS_MFA]);
        qualifiers.filter_map(|it| Some(RELIED_ON.key_of(account, owner?, it))).collect()
    } else if tag == INSTANCE_PROFILE_ROLE.tag() && value.is_none() {
        [id.as_str(), qualifier].into_iter().filter_map(clears).collect()
    } else if field::rules(tag).can_end() {
        // If the grant turns out not to have been removed, this call would have kept its end.
        let grant = format!("grant {qualifier}");
        let prefix = if value.is_some() {
            identity.doubts().was_released(id, &grant).then_some(FOLLOWS)
        } else {
            is_grant(&read(identity.slot(key))).then_some(RELEASES)
        };
        prefix.iter().map(|it| RELIED_ON.key_of(account, id, &format!("{it}{grant}"))).collect()
    } else {
        Vec::new()
    }
}
