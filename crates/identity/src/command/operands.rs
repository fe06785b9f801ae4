//! The entities that a command names, so that a preview can copy them before it runs the command.

use model::{AccountId, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind, Principal};

use crate::{
    EntityName, Merged, NameKey, Rename,
    authz::authorize::find_arn,
    iam::{
        attachment::Edge, group::Membership, policy::PolicyArn, role::CreateRole, timed::Subject,
        user::CreateUser,
    },
    state::entity::Entity,
};

/// An entity as a command names it.
pub(crate) enum Operand<'a> {
    Name(UniqueIdKind, String),
    Policy(&'a PolicyArn),
    Id(UniqueId),
    /// A former id, with all that the bin has about it.
    Deleted(UniqueId),
    /// The principals of this trust policy.
    Trusted(&'a str),
}

impl Operand<'_> {
    /// Returns the entities that it may stand for.
    pub(crate) fn find(&self, identity: &dyn Merged, account: AccountId) -> Vec<Entity> {
        let (index, own) = (identity.index(), |id| Entity { account, id });
        match self {
            Self::Name(kind, name) => {
                let named = index.named(&NameKey::new(account, *kind, name)).map(own);
                named.chain(identity.find(account, *kind, name)).collect()
            }
            Self::Policy(arn) => {
                Vec::from_iter(arn.may_find(identity, account).map(|it| own(it.id())))
            }
            Self::Id(id) => vec![own(*id)],
            Self::Deleted(id) => crate::undelete::operands::of(identity, account, *id),
            Self::Trusted(text) => {
                let find = |principal: &Principal| {
                    if let Principal::UniqueId(id) = *principal {
                        return Some(Entity { account: index.account_of(id)?, id });
                    }
                    Some(find_arn(identity, &principal.bindable_arn()?.parse().ok()?)?.0)
                };
                let document = Document::parse(text, DocumentKind::Trust);
                document.iter().flat_map(Document::principals).filter_map(find).collect()
            }
        }
    }
}

pub(super) fn name<N: EntityName>(name: &N) -> Operand<'_> {
    Operand::Name(N::KIND, name.to_string())
}

pub(super) fn edge<N: EntityName>(Edge { owner, policy }: &Edge<N>) -> Vec<Operand<'_>> {
    vec![name(owner), Operand::Policy(policy)]
}

pub(super) fn membership(Membership { group, user }: &Membership) -> Vec<Operand<'_>> {
    vec![name(group), name(user)]
}

pub(super) fn grant(subject: &Subject) -> Vec<Operand<'_>> {
    match subject {
        Subject::Membership(it) => membership(it),
        Subject::UserPolicy(it) => edge(it),
        Subject::GroupPolicy(it) => edge(it),
        Subject::RolePolicy(it) => edge(it),
    }
}

pub(super) fn new_user(it: &CreateUser) -> Vec<Operand<'_>> {
    it.boundary.iter().map(Operand::Policy).chain([name(&it.name)]).collect()
}

pub(super) fn new_role(it: &CreateRole) -> Vec<Operand<'_>> {
    let own = [name(&it.name), Operand::Trusted(&it.trust_policy)];
    it.boundary.iter().map(Operand::Policy).chain(own).collect()
}

pub(super) fn renamed<N: EntityName>(it: &Rename<N>) -> Vec<Operand<'_>> {
    it.new_name.iter().chain([&it.name]).map(name).collect()
}
