//! A change of policies that is not saved. `effective` reads a principal's layers through it.

use std::sync::Arc;

use model::UniqueId;
use policy::Document;
use wire::v1;

use super::effective::PolicyRef;
use crate::Read;

/// One unsaved change.
#[derive(Clone, Debug)]
pub(crate) enum Overlay {
    None,
    /// A managed policy has this document.
    Document {
        policy: UniqueId,
        document: Arc<Document>,
    },
    /// A user, group or role has other managed policies.
    Attachments {
        owner: UniqueId,
        attach: Vec<(PolicyRef, v1::Tenure)>,
        detach: Vec<UniqueId>,
    },
    /// A user, group or role has this inline policy, or none of this name.
    Inline {
        owner: UniqueId,
        name: String,
        document: Option<Arc<Document>>,
    },
    Membership {
        user: UniqueId,
        group: UniqueId,
        /// `None` if the user is no member.
        tenure: Option<v1::Tenure>,
    },
    /// A user or role has this permissions boundary, or none.
    Boundary {
        owner: UniqueId,
        policy: Option<PolicyRef>,
    },
}

impl Overlay {
    pub(crate) fn document_of(&self, own: UniqueId) -> Option<&Arc<Document>> {
        let Self::Document { policy, document } = self else { return None };
        (*policy == own).then_some(document)
    }

    pub(super) fn attaches(&self, own: UniqueId) -> &[(PolicyRef, v1::Tenure)] {
        let Self::Attachments { owner, attach, detach: _ } = self else { return &[] };
        if *owner == own { attach } else { &[] }
    }

    pub(super) fn detaches(&self, own: UniqueId, policy: UniqueId) -> bool {
        let Self::Attachments { owner, attach: _, detach } = self else { return false };
        *owner == own && detach.contains(&policy)
    }

    pub(super) fn inline(&self, own: UniqueId) -> Option<(&str, Option<&Arc<Document>>)> {
        let Self::Inline { owner, name, document } = self else { return None };
        (*owner == own).then_some((name, document.as_ref()))
    }

    /// Changes a user's memberships.
    pub(super) fn memberships(
        &self,
        own: UniqueId,
        stored: impl Iterator<Item = (UniqueId, Read<v1::Tenure>)>,
    ) -> impl Iterator<Item = (UniqueId, Read<v1::Tenure>)> {
        let changed = if let Self::Membership { user, group, tenure } = self {
            (*user == own).then_some((*group, tenure))
        } else {
            None
        };
        let kept = stored.filter(move |(id, _)| changed.is_none_or(|(group, _)| group != *id));
        kept.chain(changed.and_then(|(group, tenure)| Some((group, Read::Known(tenure.clone()?)))))
    }

    pub(super) fn boundaries(&self, own: UniqueId) -> Option<Vec<Option<PolicyRef>>> {
        let Self::Boundary { owner, policy } = self else { return None };
        (*owner == own).then(|| policy.iter().copied().map(Some).collect())
    }
}
