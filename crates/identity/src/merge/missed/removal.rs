//! Describes the items that a command takes away. The table of commands names these functions.
//!
//! **Must not know:** the state.

use model::{Arn, Key, RoleName, UniqueId, UniqueIdKind, UserName};
use wire::v1::{ImportMode, ImportedEntity};

use super::marker::Item;
use crate::{
    EntityName,
    authority::revocation::RevokeRoleSessions,
    authz::authorize::Extra,
    credentials::{access_key::Status, api_key},
    directory::Subject,
    iam::{
        access_request::{Decision, GRANT, REQUEST},
        attachment::Edge,
        group::Membership,
        inline::OneOf,
        instance_profile::RoleInProfile,
        policy::{PolicyArn, VersionOf},
        tag::RemoveTags,
        timed,
    },
    organizations::scp,
    state::{
        entity::Entity,
        field::{
            ACCESS_REQUEST, ATTACHMENT, DELEGATION_DECISION, Field, GUARD_RAIL, GUARD_RAIL_TAG,
            INLINE_POLICY, INSTANCE_PROFILE_ROLE, LOGIN_PROFILE, MEMBERSHIP, POLICY_VERSION,
            SERVICE_CREDENTIAL, TAG,
        },
    },
};

/// The meaning of a command that takes something away.
pub(crate) struct Removal {
    /// The action that the command demands on the owner, if that is not its own.
    pub(super) action: Option<String>,
    pub(crate) owner: Owner,
    pub(crate) parts: Vec<Part>,
    /// The effect on a user that was just deleted, in case it returns.
    pub(super) offboards: Option<Offboarding>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Offboarding {
    Disables,
    Deletes,
}

/// The resource on which a removal is authorized.
pub(crate) enum Owner {
    Account,
    /// The calling user or root user.
    Caller,
    Named(UniqueIdKind, String),
    Arn(UniqueIdKind, String),
    Id(UniqueId),
    Scp(String),
    /// The call names only the item. The caller needs the action, with these keys, on any entity.
    Unnamed(Extra),
    /// The users behind the caller, which need no `Allow`.
    Requester,
}

/// One thing that a removal takes away.
pub(crate) enum Part {
    /// A field of the owner, whose qualifier is the item's name.
    Slot(Item),
    /// An item whose tombstone could remove more than the caller may. For example, the slot of an
    /// access key does not show that the key is this user's.
    Marked(Item),
    Link(Target),
    /// The link, if it has an end.
    Grant(Target),
    /// The sessions of a role, or those of one subject.
    Sessions {
        role: RoleName,
        subject: Option<String>,
    },
    MemberById(UniqueId),
    /// All permanent members of a group, except these.
    MembersBut(Vec<UniqueId>),
    ScpEdge {
        id: String,
        target: String,
    },
    /// The access that an attached SCP takes away.
    ScpLimit(scp::ScpEdge),
    OutboundFederation,
}

/// The entity to which a link leads from the owner.
pub(crate) enum Target {
    Policy(PolicyArn),
    Member(UserName),
    Role(RoleName),
}

impl Target {
    pub(super) fn entity(&self) -> Owner {
        match self {
            Self::Policy(arn) => policy(arn),
            Self::Member(name) => named(name),
            Self::Role(name) => named(name),
        }
    }

    /// Returns the slot of the link between the owner and the target's entity.
    pub(super) fn slot(&self, owner: Entity, other: UniqueId) -> Key {
        let is_member = matches!(self, Self::Member(_));
        let (holder, target) = if is_member { (other, owner.id) } else { (owner.id, other) };
        Key::new(owner.account, holder, self.item().tag, target.as_str())
    }

    pub(super) fn item(&self) -> Item {
        match self {
            Self::Policy(arn) => Item::new(&ATTACHMENT, arn),
            Self::Member(name) => Item::new(&MEMBERSHIP, name.fold()),
            Self::Role(name) => Item::new(&INSTANCE_PROFILE_ROLE, name.fold()),
        }
    }
}

impl Removal {
    pub(crate) fn of(owner: Owner, parts: impl IntoIterator<Item = Part>) -> Option<Self> {
        Some(Self { action: None, owner, parts: parts.into_iter().collect(), offboards: None })
    }

    pub(crate) fn demanding(self, action: &str) -> Option<Self> {
        Some(Self { action: Some(action.to_owned()), ..self })
    }
}

pub(crate) fn entity(owner: Owner) -> Option<Removal> {
    marked(owner, Item::entity())
}

pub(crate) fn offboarded(owner: Owner) -> Option<Removal> {
    Some(Removal { offboards: Some(Offboarding::Deletes), ..entity(owner)? })
}

pub(crate) fn disabled_user(name: &UserName) -> Option<Removal> {
    disabled(named(name))
}

/// An update replaces all parts of the entity that has its name.
pub(crate) fn imported(entity: &ImportedEntity, mode: ImportMode) -> Option<Removal> {
    let arn: Arn = entity.arn.parse().ok().filter(|_| mode == ImportMode::Update)?;
    let (word, name) = (arn.resource().split_once('/')?.0, arn.resource().rsplit_once('/')?.1);
    let (kind, action) = match word {
        "user" => (UniqueIdKind::User, "iam:DetachUserPolicy"),
        "group" => (UniqueIdKind::Group, "iam:DetachGroupPolicy"),
        // No other kind can be renamed.
        _ => return None,
    };
    Removal::of(Owner::Named(kind, name.to_owned()), [])?.demanding(action)
}

pub(crate) fn linked_role(name: &RoleName) -> Option<Removal> {
    marked(named(name), Item::linked_role())
}

pub(crate) fn role_sessions(it: &RevokeRoleSessions) -> Option<Removal> {
    let sessions = Part::Sessions { role: it.role.clone(), subject: it.subject.clone() };
    Removal::of(named(&it.role), [sessions])?.demanding("iam:PutRolePolicy")
}

pub(crate) fn revoked_api_key(id: &UniqueId) -> Option<Removal> {
    marked(Owner::Unnamed(api_key::service_key()), Item::new(&SERVICE_CREDENTIAL, id))?
        .demanding(api_key::REVOKE)
}

pub(crate) fn denied_request(decision: &Decision) -> Option<Removal> {
    marked(Owner::Unnamed(timed::duration_key(1)), request(decision)?)?.demanding(GRANT)
}

pub(crate) fn cancelled_request(decision: &Decision) -> Option<Removal> {
    marked(Owner::Requester, request(decision)?)?.demanding(REQUEST)
}

pub(crate) fn slot<M>(owner: Owner, field: &Field<M>, qualifier: &str) -> Option<Removal> {
    Removal::of(owner, [Part::Slot(Item::new(field, qualifier))])
}

pub(crate) fn inline_policy<N: EntityName>(OneOf { owner, name }: &OneOf<N>) -> Option<Removal> {
    slot(named(owner), &INLINE_POLICY, &name.fold())
}

pub(crate) fn tags<N>(owner: Owner, it: &RemoveTags<N>) -> Option<Removal> {
    Removal::of(owner, it.keys.iter().map(|key| Part::Slot(Item::new(&TAG, key.fold()))))
}

/// A version's tombstone would use up its number.
pub(crate) fn version(it: &VersionOf) -> Option<Removal> {
    marked(policy(&it.arn), Item::new(&POLICY_VERSION, it.version.as_str()))
}

pub(crate) fn detach<N: EntityName>(edge: &Edge<N>) -> Option<Removal> {
    link(attachment(edge))
}

pub(crate) fn member(it: &Membership) -> Option<Removal> {
    link(membership(it))
}

pub(crate) fn profile_role(it: &RoleInProfile) -> Option<Removal> {
    link((named(&it.profile), Target::Role(it.role.clone())))
}

pub(crate) fn ended_grant(subject: &timed::Subject) -> Option<Removal> {
    let (action, (owner, target)) = match subject {
        timed::Subject::Membership(it) => ("iam:RemoveUserFromGroup", membership(it)),
        timed::Subject::UserPolicy(it) => ("iam:DetachUserPolicy", attachment(it)),
        timed::Subject::GroupPolicy(it) => ("iam:DetachGroupPolicy", attachment(it)),
        timed::Subject::RolePolicy(it) => ("iam:DetachRolePolicy", attachment(it)),
    };
    Removal::of(owner, [Part::Grant(target)])?.demanding(action)
}

pub(crate) fn credential<M>(
    user: Option<&UserName>,
    field: &Field<M>,
    id: &str,
) -> Option<Removal> {
    marked(user_or_caller(user), Item::new(field, id))
}

pub(crate) fn password(user: &UserName) -> Option<Removal> {
    slot(named(user), &LOGIN_PROFILE, "")?.demanding("iam:UpdateLoginProfile")
}

pub(crate) fn inactive<M>(
    status: Status,
    user: Option<&UserName>,
    field: &Field<M>,
    id: &str,
) -> Option<Removal> {
    credential(user, field, id).filter(|_| status == Status::Inactive)
}

pub(crate) fn outbound_federation() -> Option<Removal> {
    Removal::of(Owner::Account, [Part::OutboundFederation])
}

pub(crate) fn delegation_decision(id: &str) -> Option<Removal> {
    let id = id.parse::<UniqueId>().ok();
    let id = id.filter(|id| id.kind() == Some(UniqueIdKind::DelegationRequest))?;
    marked(Owner::Id(id), Item::new(&DELEGATION_DECISION, ""))
}

pub(crate) fn deprovisioned(Subject { kind, id }: &Subject) -> Option<Removal> {
    kind.parse_id(id.as_str())?;
    offboarded(Owner::Id(*id))?.demanding(&format!("iam:Delete{}", kind.word()))
}

pub(crate) fn deleted_scp(scp::OneScp { id }: &scp::OneScp) -> Option<Removal> {
    slot(Owner::Scp(id.clone()), &GUARD_RAIL, id)
}

pub(crate) fn scp_edge(scp::ScpEdge { id, target }: &scp::ScpEdge) -> Option<Removal> {
    Removal::of(Owner::Scp(id.clone()), [Part::ScpEdge { id: id.clone(), target: target.clone() }])
}

pub(crate) fn scp_tags(RemoveTags { owner: id, keys }: &RemoveTags<String>) -> Option<Removal> {
    let names = keys.iter().map(|key| scp::tag_qualifier(id, &key.fold()));
    let tags = names.map(|name| Part::Slot(Item::new(&GUARD_RAIL_TAG, name)));
    Removal::of(Owner::Scp(id.clone()), tags)
}

pub(crate) fn user_or_caller(user: Option<&UserName>) -> Owner {
    user.map_or(Owner::Caller, named)
}

pub(crate) fn named<N: EntityName>(name: &N) -> Owner {
    Owner::Named(N::KIND, name.to_string())
}

pub(crate) fn policy(arn: &PolicyArn) -> Owner {
    Owner::Arn(UniqueIdKind::Policy, arn.to_string())
}

pub(crate) fn oidc(arn: &impl ToString) -> Owner {
    Owner::Arn(UniqueIdKind::OidcProvider, arn.to_string())
}

pub(crate) fn saml(arn: &impl ToString) -> Owner {
    Owner::Arn(UniqueIdKind::SamlProvider, arn.to_string())
}

pub(crate) fn device(serial: &str) -> Owner {
    Owner::Arn(UniqueIdKind::MfaDevice, serial.to_owned())
}

pub(crate) fn disabled(owner: Owner) -> Option<Removal> {
    Removal { offboards: Some(Offboarding::Disables), ..entity(owner)? }.demanding("iam:UpdateUser")
}

/// Returns the item of an access request, by its id or ARN.
fn request(decision: &Decision) -> Option<Item> {
    let id = decision.id.rsplit('/').next().filter(|id| u64::from_str_radix(id, 16).is_ok())?;
    Some(Item::new(&ACCESS_REQUEST, id))
}

fn attachment<N: EntityName>(Edge { owner, policy }: &Edge<N>) -> (Owner, Target) {
    (named(owner), Target::Policy(policy.clone()))
}

fn membership(Membership { group, user }: &Membership) -> (Owner, Target) {
    (named(group), Target::Member(user.clone()))
}

fn link((owner, target): (Owner, Target)) -> Option<Removal> {
    Removal::of(owner, [Part::Link(target)])
}

fn marked(owner: Owner, item: Item) -> Option<Removal> {
    Removal::of(owner, [Part::Marked(item)])
}
