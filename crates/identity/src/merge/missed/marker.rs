//! Names an item without its slot, so that a removal and a concurrent grant agree on it.
//!
//! **Invariants.** Transactions store the hash of a marker's text, so that text never changes.

use model::{AccountId, UniqueId, UniqueIdKind};
use twox_hash::XxHash3_128;

use crate::state::field::{Field, HEAD, MEMBERSHIP};

/// The way in which a call names the entity on which it is authorized.
#[derive(Clone, Debug)]
pub(super) enum Address {
    Id(UniqueId),
    /// A folded name, the ARN for the kinds that calls name by ARN, or `id` and an external id.
    Name(UniqueIdKind, String),
}

/// A thing that an entity has: the tag of its field, and its name in calls.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(in crate::merge) tag: u16,
    pub(in crate::merge) name: String,
}

impl Item {
    pub(super) fn new<M>(field: &Field<M>, name: impl ToString) -> Self {
        Self { tag: field.tag(), name: name.to_string() }
    }

    /// The entity itself, unless it is a service-linked role.
    pub(super) fn entity() -> Self {
        Self::new(&HEAD, "")
    }

    pub(super) fn linked_role() -> Self {
        Self::new(&HEAD, "linked")
    }

    /// The members of a write that adds too many to name each.
    pub(super) fn many_members() -> Self {
        Self::new(&MEMBERSHIP, "*")
    }

    /// The same, if one of them has taken over a name.
    pub(super) fn replaced_members() -> Self {
        Self::new(&MEMBERSHIP, "* replaced")
    }

    /// Each permanent member that a write names.
    pub(super) fn any_member() -> Self {
        Self::new(&MEMBERSHIP, "?")
    }

    /// The same membership or attachment, if it has an end.
    pub(super) fn grant(&self) -> Self {
        Self { tag: self.tag, name: format!("grant {}", self.name) }
    }

    /// A user's grant of a group, under any of the user's names.
    pub(super) fn grant_to(user: UniqueId) -> Self {
        Self::new(&MEMBERSHIP, user).grant()
    }
}

/// Returns the text by which transactions name an item.
pub(super) fn hash(account: AccountId, address: &Address, Item { tag, name }: &Item) -> String {
    let owner = match address {
        Address::Id(id) => id.to_string(),
        Address::Name(kind, owner) => format!("{} {owner}", kind.prefix()),
    };
    let text = format!("{account}\n{owner}\n{tag}\n{name}");
    format!("{:020x}", XxHash3_128::oneshot(text.as_bytes()) >> 48)
}
