//! Which conflicts are behind an answer: AWS's shapes have room for one side of a value, and who
//! writes back what was shown settles the contest by it, unaware.
//!
//! **Must not know:** how the caller is told.

use model::{AccountId, Key, UniqueId};

use super::{ConflictId, inbox::Subject};
use crate::{Identity, Query, Reply, effective::PolicyRef, entity::Entity, field::GUARD_RAIL};

/// Conflicts that one answer names, at most.
pub const CONTESTED_TOLD_MAX: usize = 20;

impl Identity {
    /// The open conflicts about fields of the one user, role, instance profile or policy that a
    /// reply shows, or of whose policy documents it shows some. Other replies have none.
    pub fn contested_in(
        &self,
        account: AccountId,
        query: &Query,
        reply: &Reply,
    ) -> Vec<ConflictId> {
        if !self.index().has_conflicts() {
            return Vec::new();
        }
        let Some(prefix) = self.shown_keys(account, query, reply) else { return Vec::new() };
        let keys = self.index().contested(&prefix).filter_map(|key| Key::from_bytes(key).ok());
        let ids = keys.filter_map(|key| self.inbox().id_of(&Subject::Slot(key)));
        ids.take(CONTESTED_TOLD_MAX).collect()
    }

    /// What the keys of the slots that a reply shows begin with.
    fn shown_keys(&self, account: AccountId, query: &Query, reply: &Reply) -> Option<Vec<u8>> {
        if let Query::DescribeGuardRail(asked) = query {
            let Entity { account, id } = self.organization()?.entity();
            return Some(GUARD_RAIL.key_of(account, id, &asked.id).into());
        }
        let id = reply.entity().or_else(|| self.documents_owner(account, query))?;
        Some(Key::entity_prefix(account, id))
    }

    /// Whose policy documents a query asks for.
    fn documents_owner(&self, account: AccountId, query: &Query) -> Option<UniqueId> {
        let of_policy = |found| match found? {
            PolicyRef::Customer(entity) => Some(entity),
            PolicyRef::Managed(_) => None,
        };
        let owner = if let Query::GetUserPolicy(asked) = query {
            self.may_find(account, &asked.owner).ok()
        } else if let Query::GetGroupPolicy(asked) = query {
            self.may_find(account, &asked.owner).ok()
        } else if let Query::GetRolePolicy(asked) = query {
            self.may_find(account, &asked.owner).ok()
        } else if let Query::GetPolicyVersion(asked) = query {
            of_policy(asked.arn.may_find(self, account))
        } else if let Query::ListPolicyVersions(asked) = query {
            of_policy(asked.arn.may_find(self, account))
        } else {
            None
        };
        owner.map(|owner| owner.id)
    }
}
