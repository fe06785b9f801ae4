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

use crdt::Sibling;
use model::{AccountId, Key, KeyRef, UniqueId};
use wire::transaction::Meta;

use crate::{
    Identity, Quota,
    state::{
        entity::Entity,
        field::{
            self, ACCESS_KEY, FULL_ACCESS_DETACHED, GUARD_RAIL_EDGE, GUARD_RAIL_TAG, INLINE_POLICY,
            MFA_OWNER, SERVICE_CREDENTIAL,
        },
    },
};

/// What an owner has of a kind that there is a limit of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Counted {
    pub(crate) account: AccountId,
    pub(crate) owner: UniqueId,
    /// The field that each of them is.
    pub(crate) tag: u16,
}

impl Counted {
    /// What a slot of the owner counts toward, if it may have a value. Access keys and MFA devices
    /// are no slots of their owner: the index knows whose they are.
    pub(crate) fn of(key: &KeyRef<'_>, siblings: &[Sibling<Meta>]) -> Option<Self> {
        let KeyRef { account, id: owner, tag, qualifier: _ } = *key;
        if tag == FULL_ACCESS_DETACHED.tag() {
            // Who has full access has one guard rail more.
            return Some(Self { account, owner, tag: GUARD_RAIL_EDGE.tag() });
        }
        let counted = Self { account, owner, tag };
        let is_limited = counted.is_slots() && !field::rules(tag).limits.is_empty();
        let is_counted = is_limited && siblings.iter().any(|sibling| sibling.value.is_some());
        is_counted.then_some(counted)
    }

    /// The access keys of an owner.
    pub(crate) fn access_keys(account: AccountId, owner: UniqueId) -> Self {
        Self { account, owner, tag: ACCESS_KEY.tag() }
    }

    /// The MFA devices of an owner.
    pub(crate) fn devices(account: AccountId, owner: UniqueId) -> Self {
        Self { account, owner, tag: MFA_OWNER.tag() }
    }

    /// Whether each of them is a slot of the owner.
    pub(crate) fn is_slots(&self) -> bool {
        !field::rules(self.tag).names_owner()
    }

    /// The limit, and what is counted.
    fn limit(&self) -> Option<(Quota, &'static str)> {
        let kind = self.owner.kind();
        let mut limits = field::rules(self.tag).limits.iter();
        let found = limits.find(|(of, ..)| of.is_none() || *of == kind);
        found.map(|(.., quota, what)| (*quota, *what))
    }

    /// So many of them are never over the limit, whatever they are.
    pub(crate) fn never_over(&self) -> usize {
        let max = self.limit().map_or(0, |(quota, _)| quota.max());
        if self.tag == INLINE_POLICY.tag() {
            1
        } else if self.tag == GUARD_RAIL_EDGE.tag() {
            // Full access may be another.
            max - 1
        } else {
            max
        }
    }

    /// What there is too much of, in words.
    pub(crate) fn words(&self) -> String {
        let (quota, what) = self.limit().unwrap_or((Quota::TagsPerEntity, "fields"));
        format!("{what} (at most {})", quota.max())
    }

    /// The slots of all that may be there; few owners have so many slots that they are looked at.
    fn keys(&self, identity: &Identity) -> Vec<Key> {
        let Self { account, owner, tag } = *self;
        let of_others = |id| Key::new(account, id, tag, "");
        if tag == ACCESS_KEY.tag() {
            return identity.index().sources(account, owner).map(of_others).collect();
        }
        if tag == MFA_OWNER.tag() {
            return identity.index().devices(account, owner).map(of_others).collect();
        }
        let prefix = Key::field_prefix(account, owner, tag);
        if identity.state().count(&prefix) <= self.never_over() {
            return Vec::new();
        }
        let possible = identity.present(Entity { account, id: owner }, tag);
        possible.filter_map(|(key, _)| Key::from_bytes(&key).ok()).collect()
    }

    /// The slots of what is over the limit; none if nothing is.
    pub(crate) fn over(&self, identity: &Identity) -> Vec<Key> {
        let keys = self.keys(identity);
        if keys.len() <= self.never_over() {
            return Vec::new();
        }
        let limit = self.limit().filter(|(quota, _)| !identity.quotas().is_raised(*quota));
        let Some((quota, _)) = limit else { return Vec::new() };
        let place = Entity { account: self.account, id: self.owner };
        let has_more = self.tag == GUARD_RAIL_EDGE.tag()
            && !identity.read(&FULL_ACCESS_DETACHED, place).is_possible();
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
}

/// What a slot is counted together with, of all that its owner has of the kind, and as how many.
fn share(identity: &Identity, key: &Key) -> (String, usize) {
    let (entity, qualifier) = (Entity { account: key.account, id: key.id }, &key.field.qualifier);
    if key.field.tag == SERVICE_CREDENTIAL.tag() {
        let credential = identity.read_of(&SERVICE_CREDENTIAL, entity, qualifier);
        let service = credential.may().next().map(|credential| credential.service.clone());
        return (service.unwrap_or_default(), 1);
    }
    if key.field.tag == GUARD_RAIL_TAG.tag() {
        return (qualifier.split(' ').next().unwrap_or_default().to_owned(), 1);
    }
    if key.field.tag == INLINE_POLICY.tag() {
        // Of a contested policy the longest side counts.
        let sides = identity.document(&INLINE_POLICY, entity, qualifier).iter().flatten();
        return (String::new(), sides.map(|side| side.document.chars()).max().unwrap_or_default());
    }
    (String::new(), 1)
}
