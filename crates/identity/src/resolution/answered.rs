//! Which conflicts are behind an answer: AWS's shapes have room for one side of a value, and who
//! writes back what was shown settles the contest by it, unaware.
//!
//! **Invariant.** Nothing is named of a field that the answer does not show: the caller may not
//! have the right to know of it.
//!
//! **Must not know:** how the caller is told.

use std::collections::BTreeSet;

use model::{AccountId, Key, UniqueId};

use crate::{
    Identity, PolicyOwner, Query, Reply,
    authz::effective::PolicyRef,
    iam::inline::OneOf,
    merge::inbox::Subject,
    state::{
        conflict::ConflictId,
        field::{self, DEFAULT_VERSION, DESCRIPTION, GUARD_RAIL, INLINE_POLICY, POLICY_VERSION},
    },
};

/// Conflicts that one answer names, at most.
pub const CONTESTED_TOLD_MAX: usize = 20;

/// Slots that an answer shows: all of an entity's field, or the one with a qualifier.
struct Shown {
    id: UniqueId,
    tag: u16,
    qualifier: Option<String>,
}

impl Shown {
    fn all(id: UniqueId, tag: u16) -> Self {
        Self { id, tag, qualifier: None }
    }

    fn one(id: UniqueId, tag: u16, qualifier: &str) -> Self {
        Self { id, tag, qualifier: Some(qualifier.to_owned()) }
    }
}

impl Identity {
    /// The open conflicts about what a reply shows of one user, role, instance profile or policy,
    /// or of policy documents. Other replies have none.
    pub fn contested_in(
        &self,
        account: AccountId,
        query: &Query,
        reply: &Reply,
    ) -> Vec<ConflictId> {
        if !self.index().has_conflicts() {
            return Vec::new();
        }
        let shown = match reply.entity() {
            Some(id) => {
                let mut rows = Vec::from_iter(field::rows().filter(|row| row.shown.is_some()));
                rows.sort_by_key(|row| row.shown);
                rows.into_iter().map(|row| Shown::all(id, row.tag)).collect()
            }
            None => self.shown_documents(account, query).unwrap_or_default(),
        };
        let keys = shown.iter().flat_map(|shown| self.contested_of(account, shown));
        let ids = keys.filter_map(|key| self.inbox().id_of(&Subject::Slot(key)));
        ids.take(CONTESTED_TOLD_MAX).collect()
    }

    /// Returns the entities that an account's open conflicts are about, with both ends of a link.
    pub fn contested_entities(&self, account: AccountId) -> BTreeSet<UniqueId> {
        let mut ids = BTreeSet::new();
        for (_, subject) in self.inbox().of(account) {
            match subject {
                Subject::Slot(key) => {
                    let slot = super::ways::Slot::of(key);
                    ids.extend(
                        [Some(slot.entity), slot.target()].into_iter().flatten().map(|it| it.id),
                    );
                }
                Subject::Rivals(name) => ids.extend(self.bearers(name).into_keys()),
                Subject::Limit(_) => {}
            }
        }
        ids
    }

    fn contested_of(&self, account: AccountId, shown: &Shown) -> Vec<Key> {
        let Shown { id, tag, qualifier } = shown;
        if let Some(qualifier) = qualifier {
            return vec![Key::new(account, *id, *tag, qualifier)];
        }
        let field = Key::field_prefix(account, *id, *tag);
        self.index().contested(&field).filter_map(|key| Key::from_bytes(key).ok()).collect()
    }

    fn shown_documents(&self, account: AccountId, query: &Query) -> Option<Vec<Shown>> {
        let customers = |found| match found? {
            PolicyRef::Customer(entity) => Some(entity.id),
            PolicyRef::Managed(_) => None,
        };
        if let Query::GetUserPolicy(asked) = query {
            self.shown_inline(account, asked)
        } else if let Query::GetGroupPolicy(asked) = query {
            self.shown_inline(account, asked)
        } else if let Query::GetRolePolicy(asked) = query {
            self.shown_inline(account, asked)
        } else if let Query::GetPolicyVersion(asked) = query {
            let id = customers(asked.arn.may_find(self, account))?;
            let version = Shown::one(id, POLICY_VERSION.tag(), asked.version.as_str());
            Some(vec![version, Shown::all(id, DEFAULT_VERSION.tag())])
        } else if let Query::ListPolicyVersions(asked) = query {
            let id = customers(asked.arn.may_find(self, account))?;
            Some(vec![Shown::all(id, POLICY_VERSION.tag()), Shown::all(id, DEFAULT_VERSION.tag())])
        } else if let Query::DescribeGuardRail(asked) = query {
            // Only the management account is answered, whose fields these are.
            let id = self.organization()?.entity().id;
            let one = |tag| Shown::one(id, tag, &asked.id);
            Some(vec![one(GUARD_RAIL.tag()), one(DESCRIPTION.tag())])
        } else {
            None
        }
    }

    fn shown_inline<N: PolicyOwner>(
        &self,
        account: AccountId,
        OneOf { owner, name }: &OneOf<N>,
    ) -> Option<Vec<Shown>> {
        let id = self.may_find(account, owner).ok()?.id;
        Some(vec![Shown::one(id, INLINE_POLICY.tag(), &name.fold())])
    }
}
