//! Tags of sessions. AWS: "Pass session tags in AWS STS".
//!
//! **Invariants.** A transitive tag goes on to every session of a chain of roles: no call changes
//! it or leaves it out. Each role's trust policy must let the session have its tags.
//!
//! **Must not know:** what a tag means, who says it.

use std::collections::BTreeSet;

use model::TagKey;
use policy::ContextValue;

use crate::{
    Caller, Error,
    authz::authorize::{Extra, request_tags},
    iam::tag::{self, Tag},
};

/// What [`wire::v1::SessionClaims::parent_key`] begins with in a session that passes tags on.
pub(crate) const TRANSITIVE: &str = "transitive ";

/// Tags that a session is asked for with, or has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionTags {
    /// All of them.
    pub tags: Vec<Tag>,
    /// The keys of those that go on to sessions of the roles that the session assumes.
    pub transitive: Vec<TagKey>,
}

impl SessionTags {
    /// Those that go on.
    fn inherited(&self) -> impl Iterator<Item = &Tag> {
        let keys = folded(self.transitive.iter());
        self.tags.iter().filter(move |tag| keys.contains(&tag.key.fold()))
    }

    /// What conditions see of tags that are passed. Those that go on from the caller's session they
    /// see as the caller's.
    pub(crate) fn told(&self) -> Extra {
        let mut extra = request_tags(&self.tags);
        if !self.transitive.is_empty() {
            let keys = self.transitive.iter().map(ToString::to_string).collect();
            extra.push(("sts:TransitiveTagKeys".to_owned(), ContextValue::Known(keys)));
        }
        extra
    }

    /// Returns the tags of a session that its caller passed, without those that it inherited.
    pub(crate) fn passed_by(&self, caller: &Caller) -> Self {
        let inherited = folded(of(Some(caller)).into_iter().flat_map(|own| &own.transitive));
        let mut passed = self.clone();
        passed.tags.retain(|tag| !inherited.contains(&tag.key.fold()));
        passed.transitive.retain(|key| !inherited.contains(&key.fold()));
        passed
    }

    /// Whether a session has tags that somebody asks for with these.
    pub(crate) fn are_any(&self, caller: Option<&Caller>) -> bool {
        !self.tags.is_empty() || of(caller).is_some_and(|tags| !tags.transitive.is_empty())
    }

    /// All tags of the session that somebody asks for with these.
    ///
    /// # Errors
    /// When one would change what the caller's session passes on, when one is to go on that is not
    /// here, and when there are too many or two with one key.
    pub(crate) fn for_session(&self, caller: Option<&Caller>) -> Result<Self, Error> {
        let mut all = self.clone();
        let passed = folded(self.tags.iter().map(|tag| &tag.key));
        let transitive = folded(self.transitive.iter());
        for tag in of(caller).into_iter().flat_map(Self::inherited) {
            let key = tag.key.fold();
            if passed.contains(&key) || transitive.contains(&key) {
                return Err(Error::InheritedTag);
            }
            all.transitive.push(tag.key.clone());
            all.tags.push(tag.clone());
        }
        if !transitive.is_subset(&passed) {
            return Err(Error::TransitiveTagNotPassed);
        }
        tag::check(&all.tags)?;
        Ok(all)
    }
}

fn of(caller: Option<&Caller>) -> Option<&SessionTags> {
    Some(&caller?.session.as_ref()?.tags)
}

fn folded<'a>(keys: impl Iterator<Item = &'a TagKey>) -> BTreeSet<String> {
    keys.map(TagKey::fold).collect()
}
