//! The markers of the changes that end a principal's access whatever its policies say.
//!
//! A transaction with an authorization record depends on these, not on the whole principal.
//!
//! **Invariants.** The markers follow from a transaction's keys and other markers, so a node can
//! add them to a snapshot of an earlier release.

use model::{Author, Credential, KeyRef, UniqueId, UniqueIdKind};

use super::change::Change;
use crate::{
    facts::marker::Marker,
    state::field::{self, SESSIONS_REVOKED},
};

/// Returns the markers of an entity's existence and of its other fields, such as "disabled".
pub(crate) fn of(id: UniqueId) -> impl Iterator<Item = UniqueId> {
    marker(id)
        .into_iter()
        .flat_map(move |marker| Marker::Existence(id).id().into_iter().chain([marker]))
}

/// Returns the markers of an author's principal and key.
pub(crate) fn of_author(author: &Author) -> impl Iterator<Item = UniqueId> + use<> {
    let key = match author.credential {
        Credential::AccessKey(key) | Credential::ApiKey { key, .. } => Some(key),
        Credential::Session { .. } | Credential::Certificate(_) | Credential::Node(_) => None,
    };
    of(author.principal).chain(key)
}

/// Adds the markers that a transaction changes to its sorted changes.
pub(super) fn add<'a>(keys: impl Iterator<Item = &'a [u8]>, changes: &mut Vec<(UniqueId, Change)>) {
    let counts = |tag: u16| tag == SESSIONS_REVOKED.tag() || field::rules(tag).is_standing();
    let keys = keys.filter(|key| model::Key::tag_of(key).is_some_and(counts));
    for KeyRef { id, tag, qualifier, .. } in keys.filter_map(|key| KeyRef::from_bytes(key).ok()) {
        let (id, marker) = if tag == SESSIONS_REVOKED.tag() {
            (
                qualifier.split(' ').next().and_then(|role| role.parse().ok()),
                Marker::Revocation(qualifier).id(),
            )
        } else {
            (Some(id), marker(id))
        };
        let change = changes.iter().find(|(changed, _)| Some(*changed) == id).copied();
        if let (Some((_, change)), Some(marker)) = (change, marker)
            && let Err(at) = changes.binary_search_by_key(&marker, |(id, _)| *id)
        {
            changes.insert(at, (marker, change));
        }
    }
}

fn marker(id: UniqueId) -> Option<UniqueId> {
    use UniqueIdKind::{Instance, OidcProvider, Role, SamlProvider, User};
    id.kind().filter(|kind| [User, Role, OidcProvider, SamlProvider, Instance].contains(kind))?;
    Marker::Standing(id).id()
}
