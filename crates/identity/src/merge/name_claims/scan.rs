//! The undecided claims of a whole state, found while somebody walks through its slots.
//!
//! **Must not know:** what the control plane has decided.

use std::collections::BTreeMap;

use crdt::{NodeId, Sibling};
use model::{AccountId, KeyRef, UniqueId};
use wire::transaction::Meta;

use crate::{
    reader::names::{Undecided, is_name, names},
    state::{
        entity::Entity,
        field::{HEAD, NAME},
    },
};

/// The claims of some entities that follow each other, about whose names nothing is decided.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    /// Who exists, of those whose slots come next.
    head: Option<Entity>,
    found: BTreeMap<NodeId, Vec<(u64, AccountId, UniqueId)>>,
}

impl Claims {
    /// Looks at the slots one after the other, in the order of their keys.
    pub(crate) fn look(&mut self, key: &KeyRef<'_>, siblings: &[Sibling<Meta>]) {
        let KeyRef { account, id, tag, qualifier: _ } = *key;
        let entity = Entity { account, id };
        if tag == HEAD.tag() {
            let exists = siblings.iter().any(|sibling| sibling.value.is_some());
            self.head = exists.then_some(entity);
        } else if tag == NAME.tag() && self.head == Some(entity) {
            let names = names(entity, siblings).into_iter().filter(|(name, _)| is_name(name));
            for dot in names.flat_map(|(_, dots)| dots) {
                self.found.entry(dot.actor).or_default().push((dot.counter, account, id));
            }
        }
    }

    /// All that there are in the shares of a state.
    pub(crate) fn undecided(shares: Vec<Self>) -> Undecided {
        let mut found: BTreeMap<NodeId, Vec<_>> = BTreeMap::new();
        for (node, claims) in shares.into_iter().flat_map(|share| share.found) {
            found.entry(node).or_default().extend(claims);
        }
        let of_nodes = found.into_iter();
        Undecided(of_nodes.map(|(node, claims)| (node, claims.into_iter().collect())).collect())
    }
}
