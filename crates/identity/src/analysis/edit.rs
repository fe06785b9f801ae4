//! The changes that a caller can preview, and the principals that each one concerns.

use std::{collections::BTreeSet, sync::Arc};

use model::{AccountId, Arn, Key, Timestamp, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind};
use wire::{Message as _, v1};

use super::subject::Trust;
use crate::{
    ConflictKind, EntityType, Error, Identity, NewVersion, Obstacle, PolicyChange,
    authz::{effective::PolicyRef, overlay::Overlay},
    iam::{policy::PolicyArn, timed::Link},
    merge::conflict::{self, Choice, Resolve},
    state::{
        entity::{Entity, arn_word},
        field::{AWS_POLICY, DEFAULT_VERSION, INLINE_POLICY, POLICY_VERSION, TRUST_POLICY},
    },
    sts::trust_policy::TrustPolicy,
};

/// A user, group or role, by its name or ARN.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant is the entity type")]
pub enum Owner {
    User(String),
    Group(String),
    Role(String),
}

/// A change that is not saved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Edit {
    /// A managed policy goes from one version, or else from its default, to another.
    Version { policy: PolicyArn, from: Option<String>, to: NewVersion },
    /// An owner gains and loses managed policies.
    Attachments { owner: Owner, attach: Vec<PolicyArn>, detach: Vec<PolicyArn> },
    /// An owner's inline policy gets this text, or is deleted.
    Inline { owner: Owner, name: String, document: Option<String> },
    /// A user joins or leaves a group.
    Membership { user: String, group: String, is_member: bool },
    /// A user or role gets this permissions boundary, or loses its own.
    Boundary { owner: Owner, policy: Option<PolicyArn> },
    /// A role gets this trust policy.
    Trust { role: String, document: String },
    /// A conflict is resolved. See [`ConflictKind::has_preview`].
    Resolution(Resolve),
}

/// An edit in terms of the state.
pub(super) enum Plan {
    Policies {
        before: Overlay,
        after: Overlay,
        /// The managed policy, user, group or role that changes.
        changed: Entity,
    },
    Trust {
        role: Entity,
        after: Option<Trust>,
    },
}

impl From<PolicyChange> for Edit {
    fn from(change: PolicyChange) -> Self {
        match change {
            PolicyChange::Version { policy, from, to } => Self::Version { policy, from, to },
            PolicyChange::Group { group, attach, detach } => {
                Self::Attachments { owner: Owner::Group(group.to_string()), attach, detach }
            }
        }
    }
}

impl ConflictKind {
    /// Returns true if the conflict is about the policies that apply to a principal, so that a
    /// preview of a resolution shows the access that the conflict withholds.
    pub fn has_preview(self) -> bool {
        [
            Self::InlinePolicy,
            Self::Attachment,
            Self::Membership,
            Self::Boundary,
            Self::TrustPolicy,
            Self::PolicyVersion,
            Self::DefaultVersion,
            Self::AwsPolicy,
        ]
        .contains(&self)
    }
}

impl Owner {
    fn find(&self, identity: &Identity, account: AccountId) -> Result<Entity, Error> {
        let (kind, noun, text) = match self {
            Self::User(text) => (UniqueIdKind::User, EntityType::User, text),
            Self::Group(text) => (UniqueIdKind::Group, EntityType::Group, text),
            Self::Role(text) => (UniqueIdKind::Role, EntityType::Role, text),
        };
        let found = match text.parse::<Arn>() {
            Ok(arn) => (arn.resource().strip_prefix(arn_word(kind))).and_then(|rest| {
                identity.find_by_arn(account, kind, rest.rsplit('/').next()?, &arn)
            }),
            Err(_) => identity.find(account, kind, text),
        };
        found.ok_or_else(|| missing(noun, text))
    }
}

impl Plan {
    pub(super) fn of(
        identity: &Identity,
        (account, now): (AccountId, Timestamp),
        edit: &Edit,
    ) -> Result<Self, Error> {
        let tenure = |holder, target| Link { holder, target }.repeated(identity, now);
        let find = |arn: &PolicyArn| {
            arn.may_find(identity, account).ok_or_else(|| missing(EntityType::Policy, arn))
        };
        let find_all = |arns: &[PolicyArn]| arns.iter().map(find).collect::<Result<Vec<_>, _>>();
        let parse = |text: &str, kind| Document::parse(text, kind).map(Arc::new);
        let (changed, after) = match edit {
            Edit::Version { policy, from, to } => {
                let policy = Entity { account, id: find(policy)?.id() };
                return Self::of_versions(identity, policy, from.as_deref(), to);
            }
            Edit::Attachments { owner, attach, detach } => {
                let (owner, attach) = (owner.find(identity, account)?, find_all(attach)?);
                let attach = attach.into_iter().map(|it| (it, tenure(owner, it.id()))).collect();
                let detach = find_all(detach)?.iter().map(PolicyRef::id).collect();
                (owner, Overlay::Attachments { owner: owner.id, attach, detach })
            }
            Edit::Inline { owner, name, document } => {
                let (owner, name) = (owner.find(identity, account)?, name.clone());
                let document = document.as_ref().map(|text| parse(text, DocumentKind::Identity));
                (owner, Overlay::Inline { owner: owner.id, name, document: document.transpose()? })
            }
            Edit::Membership { user, group, is_member } => {
                let user = Owner::User(user.clone()).find(identity, account)?;
                let group = Owner::Group(group.clone()).find(identity, account)?.id;
                let tenure = is_member.then(|| tenure(user, group));
                (user, Overlay::Membership { user: user.id, group, tenure })
            }
            Edit::Boundary { owner, policy } => {
                let owner = owner.find(identity, account)?;
                let policy = policy.as_ref().map(find).transpose()?;
                (owner, Overlay::Boundary { owner: owner.id, policy })
            }
            Edit::Trust { role, document } => {
                let role = Owner::Role(role.clone()).find(identity, account)?;
                let after = Some(Trust::unsaved(parse(document, DocumentKind::Trust)?));
                return Ok(Self::Trust { role, after });
            }
            Edit::Resolution(resolve) => return Self::of_resolution(identity, account, resolve),
        };
        Ok(Self::Policies { before: Overlay::None, after, changed })
    }

    fn of_versions(
        identity: &Identity,
        policy: Entity,
        from: Option<&str>,
        to: &NewVersion,
    ) -> Result<Self, Error> {
        let overlay = |document| Overlay::Document { policy: policy.id, document };
        let stored = |version: &str| match identity.document(&POLICY_VERSION, policy, version) {
            [Some(stored)] => Ok(overlay(Arc::clone(&stored.document))),
            _ => Err(missing(EntityType::PolicyVersion, &version)),
        };
        let after = match to {
            NewVersion::Stored(version) => stored(version)?,
            NewVersion::Text(text) => overlay(Arc::new(Document::parse_managed(text)?)),
        };
        Ok(Self::Policies {
            before: from.map_or(Ok(Overlay::None), stored)?,
            after,
            changed: policy,
        })
    }

    fn of_resolution(
        identity: &Identity,
        account: AccountId,
        resolve: &Resolve,
    ) -> Result<Self, Error> {
        let outcome = conflict::outcome(identity, account, resolve)?;
        let outcome = outcome.filter(|(key, _)| ConflictKind::of(key.field.tag).has_preview());
        let (key, value) = outcome.ok_or(Error::NoSuchConflict { id: resolve.id })?;
        let (owner, kind) = (Entity { account, id: key.id }, ConflictKind::of(key.field.tag));
        let stored = stored_side(identity, &key, resolve.choice);
        if kind == ConflictKind::TrustPolicy {
            let after = stored.map(|side| Trust::new(identity, TrustPolicy::of_sides(&[side])));
            return Ok(Self::Trust { role: owner, after });
        }
        let document = stored.map(|side| Arc::clone(&side.document));
        let text = value.as_deref().and_then(|bytes| v1::Text::decode(bytes).ok());
        let (text, qualifier) = (text.map(|text| text.text), &*key.field.qualifier);
        let policy = |id: &str| Some(PolicyRef::of(Entity { account, id: id.parse().ok()? }));
        let is_default =
            || identity.read(&DEFAULT_VERSION, owner).may().all(|one| one.text == qualifier);
        let with_document = |document| Overlay::Document { policy: owner.id, document };
        let tenure = value.as_deref().map(|bytes| v1::Tenure::decode(bytes).unwrap_or_default());
        let after = if kind == ConflictKind::InlinePolicy {
            Some(Overlay::Inline { owner: owner.id, name: qualifier.to_owned(), document })
        } else if kind == ConflictKind::Attachment {
            policy(qualifier).map(|policy| {
                let attach = Vec::from_iter(tenure.map(|tenure| (policy, tenure)));
                Overlay::Attachments { owner: owner.id, attach, detach: vec![policy.id()] }
            })
        } else if kind == ConflictKind::Membership {
            qualifier.parse().ok().map(|group| Overlay::Membership {
                user: owner.id,
                group,
                tenure,
            })
        } else if kind == ConflictKind::Boundary {
            Some(Overlay::Boundary { owner: owner.id, policy: text.and_then(|id| policy(&id)) })
        } else if kind == ConflictKind::DefaultVersion {
            let obstacle = Obstacle::DefaultVersion;
            let to = NewVersion::Stored(text.ok_or(Error::DeleteConflict { obstacle })?);
            return Self::of_versions(identity, owner, None, &to);
        } else if kind == ConflictKind::AwsPolicy || is_default() {
            document.map(with_document)
        } else {
            None
        };
        let after = after.unwrap_or(Overlay::None);
        Ok(Self::Policies { before: Overlay::None, after, changed: owner })
    }
}

/// Returns the users and roles whose layers depend on an entity.
pub(super) fn concerned(identity: &Identity, Entity { account, id }: Entity) -> BTreeSet<UniqueId> {
    let sources = identity.index().sources(account, id);
    match id.kind() {
        Some(UniqueIdKind::User | UniqueIdKind::Role) => BTreeSet::from([id]),
        Some(UniqueIdKind::Group) => sources.collect(),
        Some(_) | None => {
            let attached = sources.flat_map(|id| concerned(identity, Entity { account, id }));
            attached.chain(identity.index().bounded(account, id)).collect()
        }
    }
}

/// Returns the chosen side of a conflict between documents, unless that side removes the document.
fn stored_side<'a>(
    identity: &'a Identity,
    key: &Key,
    choice: Choice,
) -> Option<&'a Arc<crate::state::index::StoredDocument>> {
    let Choice::Side(number) = choice else { return None };
    let fields = [&INLINE_POLICY, &POLICY_VERSION, &TRUST_POLICY, &AWS_POLICY];
    let field = fields.into_iter().find(|field| field.tag() == key.field.tag)?;
    let owner = Entity { account: key.account, id: key.id };
    identity.document(field, owner, &key.field.qualifier).get(number.checked_sub(1)?)?.as_ref()
}

fn missing(noun: EntityType, name: &impl ToString) -> Error {
    Error::NoSuchEntity { noun, name: name.to_string() }
}
