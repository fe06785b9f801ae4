//! Users and groups as an external directory sees them: by unique id, with a profile.
//!
//! **Invariants.** A change is one transaction. It needs the permissions of the IAM calls that it
//! stands for, and merges as those calls would. No policy reads a profile; only [`find_user`] does,
//! to tell which user a name or an external id means.
//!
//! **Must not know:** SCIM's syntax, the meaning of a profile's attributes.

mod belongings;
mod lookup;
pub(crate) mod names;
pub(crate) mod profile;
mod read;
pub(crate) mod released;

pub(crate) use self::lookup::external_ids;
pub use belongings::belongings;
pub use lookup::{UserKey, arn_by_name, find_user, user_arn};
pub(crate) use lookup::{has_key_at_end, indexed, keys_of, may_name_user};

use model::{UniqueId, UniqueIdKind};

use crate::{
    Ctx, EntityType, Error, Reader,
    authz::authorize::{demand, demand_entity},
    state::entity::{Entity, arn},
};
pub use names::{group_name, iam_name};
pub use read::{Entry, Lookup, Memberships, changed, find, get, list, name_of};

/// The kinds of entity that a directory manages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A user.
    User,
    /// A group.
    Group,
}

impl Kind {
    /// Returns the word in the names of IAM actions.
    pub fn word(self) -> &'static str {
        match self {
            Self::User => "User",
            Self::Group => "Group",
        }
    }

    /// Parses a unique id of this kind.
    pub fn parse_id(self, text: &str) -> Option<UniqueId> {
        text.parse().ok().filter(|id: &UniqueId| id.kind() == Some(self.id_kind()))
    }

    fn id_kind(self) -> UniqueIdKind {
        match self {
            Self::User => UniqueIdKind::User,
            Self::Group => UniqueIdKind::Group,
        }
    }

    fn noun(self) -> EntityType {
        match self {
            Self::User => EntityType::User,
            Self::Group => EntityType::Group,
        }
    }
}

/// One user or group of the caller's account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subject {
    /// Its kind.
    pub kind: Kind,
    /// Its unique id.
    pub id: UniqueId,
}

impl Subject {
    pub(crate) fn find(self, identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<Entity, Error> {
        let entity = Entity { account: ctx.caller.account, id: self.id };
        if self.id.kind() == Some(self.kind.id_kind()) && identity.may_exist(entity) {
            return Ok(entity);
        }
        Err(Error::NoSuchEntity { noun: self.kind.noun(), name: self.id.to_string() })
    }

    /// Authorizes an action on the entity, and only then reports that it is missing.
    pub(crate) fn demand(
        self,
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        action: &str,
    ) -> Result<Entity, Error> {
        let found = self.find(identity, ctx);
        if let Ok(entity) = found {
            demand_entity(identity, ctx, action, entity, Vec::new())?;
        } else {
            let arn = arn(ctx.caller.account, self.kind.id_kind(), "/", self.id.as_str());
            demand(identity, ctx, action, arn.as_str(), &Vec::new())?;
        }
        found
    }
}
