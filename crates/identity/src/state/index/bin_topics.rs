//! The keys under which the index lists the entries of the bin.

use std::collections::BTreeSet;

use model::{AccountId, UniqueId, UniqueIdKind, fold};
use wire::{
    Message as _,
    v1::{self, BinCause},
};

use crate::facts::marker::Marker;

/// The role in which an entry names an entity.
#[derive(Clone, Copy)]
pub(crate) enum Topic {
    /// The entity had the part.
    Holder,
    /// The part led to the entity.
    Target,
    /// The entity was deleted, renamed or brought back. A deletion is also listed by its names.
    Life,
    /// An entity had this name before a rename.
    Renamed,
    /// The entity is the successor of a deleted one.
    Successor,
}

impl Topic {
    /// Returns the key in the index, which is also the marker for doubts.
    pub(crate) fn marker(self, account: AccountId, address: &str) -> UniqueId {
        let word = match self {
            Self::Holder => "holder",
            Self::Target => "target",
            Self::Life => "life",
            Self::Renamed => "renamed",
            Self::Successor => "successor",
        };
        Marker::Bin(account, word, address).id().expect("21 capitals and digits are an id")
    }
}

/// Returns the keys under which the index lists an entry.
pub(crate) fn topics(account: AccountId, value: &[u8]) -> BTreeSet<UniqueId> {
    let entry = v1::BinEntry::decode(value).unwrap_or_default();
    let kind = entry.entity.parse().ok().and_then(|id: UniqueId| id.kind());
    let deleted = kind.filter(|_| is_deletion(entry.cause())).map(|it| by_name(it, &entry.arn));
    let parts = entry.parts.iter();
    let named = parts.flat_map(|it| [(Topic::Holder, &it.holder), (Topic::Target, &it.target)]);
    let topic = |id: &String| {
        let has_part = entry.parts.iter().any(|it| it.holder == *id);
        let is_target = || entry.parts.iter().any(|it| it.target == *id);
        has_part.then_some(Topic::Holder).or_else(|| is_target().then_some(Topic::Target))
    };
    let lost = entry.names.iter().filter(|it| it.id == entry.entity);
    let way = if deleted.is_some() { Topic::Life } else { Topic::Renamed };
    let named = named
        .chain(entry.names.iter().filter_map(|it| Some((topic(&it.id)?, &it.name))))
        .chain(lost.map(|it| (way, &it.name)))
        .chain([(Topic::Life, &entry.entity), (Topic::Successor, &entry.successor)])
        .chain(deleted.iter().map(|name| (Topic::Life, name)))
        .filter(|(_, it)| !it.is_empty());
    named.map(|(topic, address)| topic.marker(account, address)).collect()
}

/// Returns the address of an entity for a node that has only its name or ARN.
pub(crate) fn by_name(kind: UniqueIdKind, name: &str) -> String {
    format!("{} {}", kind.prefix(), fold(name_in(name)))
}

/// Returns the address of a user or group by the id that its directory gave it.
pub(crate) fn by_external_id(kind: UniqueIdKind, id: &str) -> String {
    format!("{}={}", kind.prefix(), fold(id))
}

pub(crate) fn is_deletion(cause: BinCause) -> bool {
    matches!(cause, BinCause::Deletion | BinCause::DeletionWithParts)
}

pub(crate) fn name_in(arn: &str) -> &str {
    arn.rsplit('/').next().unwrap_or(arn)
}
