//! The ends of grants and API keys, in the order of time.

use std::collections::{BTreeMap, BTreeSet};

use crdt::Sibling;
use model::{KeyRef, Timestamp, UniqueId};
use wire::{transaction::Meta, v1};

use super::Index;
use crate::state::{
    entity::Entity,
    field::{self, SERVICE_CREDENTIAL},
    read::read,
};

/// The start of an API key's id.
pub(crate) const API_KEY_PREFIX: &str = "APIK";

/// A holder, and its group, policy or API key.
type Link = (Entity, UniqueId);
type ByTime = BTreeMap<Timestamp, BTreeSet<Link>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Ends {
    grants: ByTime,
    /// An expired key stays until a caller deletes it, so keys are apart from grants.
    api_keys: ByTime,
}

/// The end of one concurrent value. For an API key, the link's target is the key.
#[derive(Clone, Copy)]
pub(super) struct End {
    at: Timestamp,
    link: Link,
    is_api_key: bool,
}

impl Ends {
    pub(super) fn insert(&mut self, end: End) {
        self.of(end).entry(end.at).or_default().insert(end.link);
    }

    pub(super) fn remove(&mut self, end: End) {
        let all = self.of(end);
        if all.get_mut(&end.at).is_some_and(|links| links.remove(&end.link) && links.is_empty()) {
            all.remove(&end.at);
        }
    }

    fn of(&mut self, end: End) -> &mut ByTime {
        if end.is_api_key { &mut self.api_keys } else { &mut self.grants }
    }
}

impl Index {
    /// Returns true if any account has a grant, ended or not.
    pub(crate) fn has_grants(&self) -> bool {
        !self.ends.grants.is_empty()
    }

    /// Returns the ends of grants, from `first` on.
    pub(crate) fn grant_ends(&self, first: Timestamp) -> impl Iterator<Item = (Timestamp, Link)> {
        from(&self.ends.grants, first)
    }

    /// Returns the ends of API keys, from `first` on.
    pub(crate) fn api_key_ends(&self, first: Timestamp) -> impl Iterator<Item = (Timestamp, Link)> {
        from(&self.ends.api_keys, first)
    }
}

/// Passes on the ends that a slot holds.
pub(super) fn of_slot(key: &KeyRef<'_>, siblings: &[Sibling<Meta>], mut each: impl FnMut(End)) {
    let KeyRef { account, id, tag, qualifier } = *key;
    let is_api_key = tag == SERVICE_CREDENTIAL.tag() && qualifier.starts_with(API_KEY_PREFIX);
    let mut add = |ms: u64| {
        if let Some(target) = qualifier.parse().ok().filter(|_| ms > 0) {
            let link = (Entity { account, id }, target);
            each(End { at: Timestamp::from_ms(ms), link, is_api_key });
        }
    };
    let has_content = |side: &Sibling<Meta>| side.value.as_ref().is_some_and(|it| !it.is_empty());
    if is_api_key {
        read::<v1::ServiceCredential, _>(siblings).may().for_each(|key| add(key.expires_ms));
    } else if field::rules(tag).can_end() && siblings.iter().any(has_content) {
        read::<v1::Tenure, _>(siblings).may().for_each(|tenure| add(tenure.ends_ms));
    }
}

fn from(all: &ByTime, first: Timestamp) -> impl Iterator<Item = (Timestamp, Link)> {
    all.range(first..).flat_map(|(at, links)| links.iter().map(|link| (*at, *link)))
}
