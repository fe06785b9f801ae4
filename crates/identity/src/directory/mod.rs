//! Users and groups as an external directory sees them: by unique id, with a profile.
//!
//! **Invariants.** A change is one transaction. It needs the permissions of the IAM calls that it
//! stands for, and merges as those calls would. No policy reads a profile; only [`find_user`] does,
//! to tell which user a name or an external id means.
//!
//! **Must not know:** SCIM's syntax, the meaning of a profile's attributes.

mod belongings;
pub(crate) mod deprovision;
mod lookup;
mod names;
pub(crate) mod profile;
pub(crate) mod provision;
mod read;
pub(crate) mod released;

pub use belongings::belongings;
pub use lookup::{UserKey, arn_by_name, find_user, user_arn};
pub(crate) use lookup::{has_key_at_end, indexed, keys_of, may_name_user};
use model::{Key, UniqueId, UniqueIdKind};
pub use names::{group_name, iam_name};
pub use profile::ProfileChange;
pub use provision::{GroupChange, Provision, UserChange, member_over_quota};
pub use read::{Entry, Lookup, Memberships, changed, find, get, list, name_of};

use crate::{
    Ctx, EntityType, Error, Identity, Outcome, Reply,
    authz::authorize::{demand, demand_entity},
    merge::reliance,
    state::{
        Writes,
        entity::{Entity, arn},
    },
};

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
    fn find(self, identity: &Identity, ctx: &Ctx<'_>) -> Result<Entity, Error> {
        let entity = Entity { account: ctx.caller.account, id: self.id };
        if self.id.kind() == Some(self.kind.id_kind()) && identity.may_exist(entity) {
            return Ok(entity);
        }
        Err(Error::NoSuchEntity { noun: self.kind.noun(), name: self.id.to_string() })
    }

    /// Authorizes an action on the entity, and only then reports that it is missing.
    fn demand(self, identity: &Identity, ctx: &Ctx<'_>, action: &str) -> Result<Entity, Error> {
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

/// Collects the writes of several authorized steps into one transaction.
struct Batch<'a> {
    identity: &'a Identity,
    ctx: &'a Ctx<'a>,
    writes: Writes,
    /// The actions that the caller needed.
    actions: Vec<&'static str>,
}

impl<'a> Batch<'a> {
    fn new(identity: &'a Identity, ctx: &'a Ctx<'a>) -> Self {
        Self { identity, ctx, writes: Writes::new(ctx.caller.account), actions: Vec::new() }
    }

    fn demand(&mut self, action: &'static str, subject: Subject) -> Result<Entity, Error> {
        self.actions.push(action);
        subject.demand(self.identity, self.ctx, action)
    }

    /// Adds the outcome of an IAM command, and returns its reply.
    fn add(&mut self, outcome: Outcome) -> Reply {
        let Outcome::Write { writes, reply } = outcome else {
            unreachable!("users and groups are in the data plane")
        };
        self.include(writes);
        reply
    }

    fn include(&mut self, writes: Vec<crdt::Write>) {
        for crdt::Write { key, value } in writes {
            self.writes.put_bytes(&Key::from_bytes(&key).expect("a command encoded it"), value);
        }
    }

    fn finish(self, reply: Reply) -> Result<Outcome, Error> {
        let mut writes = self.writes.finish();
        reliance::tell(self.identity, self.ctx, &self.actions, &mut writes)?;
        Ok(Outcome::Write { writes, reply })
    }
}
