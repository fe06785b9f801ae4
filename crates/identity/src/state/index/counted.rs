//! The things that the index counts toward a quota.

use crdt::Sibling;
use model::{AccountId, KeyRef, UniqueId};
use wire::transaction::Meta;

use crate::{
    Quota,
    state::field::{
        self, ACCESS_KEY, FULL_ACCESS_DETACHED, GUARD_RAIL_EDGE, INLINE_POLICY, MFA_OWNER,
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
        let is_limited = counted.is_slots() && !field::rules(tag).quotas().is_empty();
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
    pub(crate) fn limit(&self) -> Option<(Quota, &'static str)> {
        let kind = self.owner.kind();
        let mut limits = field::rules(self.tag).quotas().iter();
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
}
