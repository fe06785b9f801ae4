//! What an owner has more of than it may. Each call keeps to the limits; concurrent ones may pass
//! them together, and then all that they gave is kept, and reported.
//!
//! A limit that the node's [`Quotas`](crate::quotas::Quotas) raise is left out. So are the counts
//! per account or organization, a user's groups and attached policies. A value that is written as a
//! whole, such as a list of thumbprints, is refused as a whole.
//!
//! **Invariants.** Nodes with the same state and the same quotas report the same excess.
//!
//! **Must not know:** when it is counted.

use std::collections::BTreeMap;

use model::Key;

use crate::{
    Merged,
    state::{
        entity::Entity,
        field::{self, Counts, FULL_ACCESS_DETACHED, INLINE_POLICY, SERVICE_CREDENTIAL},
        index::counted::Counted,
    },
};

/// What a slot is counted together with, of all that its owner has of the kind, and as how many.
fn share(identity: &dyn Merged, key: &Key) -> (String, usize) {
    let (entity, qualifier) = (Entity { account: key.account, id: key.id }, &key.field.qualifier);
    match field::rules(key.field.tag).counts() {
        Counts::ByService => {
            let credential = identity.read_of(&SERVICE_CREDENTIAL, entity, qualifier);
            (credential.shown().map(|it| it.service.clone()).unwrap_or_default(), 1)
        }
        Counts::ByScp => (qualifier.split(' ').next().unwrap_or_default().to_owned(), 1),
        Counts::Characters => {
            // The longest version of a policy in conflict counts.
            let sides = identity.document(&INLINE_POLICY, entity, qualifier).iter().flatten();
            (String::new(), sides.map(|side| side.document.chars()).max().unwrap_or_default())
        }
        Counts::Slots | Counts::WithFullAccess | Counts::OwnedKeys | Counts::OwnedDevices => {
            (String::new(), 1)
        }
    }
}

/// The slots of all that may be there; few owners have so many slots that they are looked at.
fn keys(identity: &dyn Merged, counted: &Counted) -> Vec<Key> {
    let Counted { account, owner, tag } = *counted;
    let of_others = |id| Key::new(account, id, tag, "");
    let counts = field::rules(tag).counts();
    if counts == Counts::OwnedKeys {
        return identity.index().sources(account, owner).map(of_others).collect();
    }
    if counts == Counts::OwnedDevices {
        return identity.index().devices(account, owner).map(of_others).collect();
    }
    let prefix = Key::field_prefix(account, owner, tag);
    if identity.state().count(&prefix) <= counted.never_over() {
        return Vec::new();
    }
    let possible = identity.present(Entity { account, id: owner }, tag);
    possible.filter_map(|(key, _)| Key::from_bytes(&key).ok()).collect()
}

/// The slots of what is over the limit; none if nothing is.
pub(crate) fn over(identity: &dyn Merged, counted: &Counted) -> Vec<Key> {
    let keys = keys(identity, counted);
    if keys.len() <= counted.never_over() {
        return Vec::new();
    }
    let limit = counted.limit().filter(|(quota, _)| !identity.quotas().is_raised(*quota));
    let Some((quota, _)) = limit else { return Vec::new() };
    let place = Entity { account: counted.account, id: counted.owner };
    let has_more = field::rules(counted.tag).counts() == Counts::WithFullAccess
        && !identity.narrow(&FULL_ACCESS_DETACHED, place);
    let mut together: BTreeMap<String, (usize, Vec<Key>)> = BTreeMap::new();
    for key in keys {
        let (with, size) = share(identity, &key);
        let (sum, keys) = together.entry(with).or_insert((usize::from(has_more), Vec::new()));
        *sum += size;
        keys.push(key);
    }
    let over = together.into_values().filter(|(sum, _)| *sum > quota.max());
    over.flat_map(|(_, keys)| keys).collect()
}
