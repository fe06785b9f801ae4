//! Finds and reads directory entries.

use std::collections::BTreeSet;

use model::{AccountId, Timestamp, UniqueId};
use wire::v1;

use super::{
    Kind, Subject,
    names::{candidates, directory_name},
    profile,
};
use crate::{
    Ctx, Error, NameKey, Reader,
    authz::authorize::demand,
    iam::group,
    state::{
        entity::{Entity, arn},
        field::HEAD,
    },
};

/// A user or group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its unique id.
    pub id: UniqueId,
    /// Its name in the directory.
    pub name: String,
    /// When it was created.
    pub created: Timestamp,
    /// When a directory last changed it. Some IAM calls also advance this time.
    pub modified: Timestamp,
    /// True for a disabled user.
    pub disabled: bool,
    /// Its profile, which is empty unless a directory has set one.
    pub profile: v1::DirectoryProfile,
    /// The ids and names of a group's members or of a user's groups, if they were read.
    pub memberships: Vec<(UniqueId, String)>,
}

/// Whether a read includes [`Entry::memberships`], of which a group can have many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Memberships {
    /// Includes them. A user's groups need `iam:ListGroupsForUser`, and are left out without it.
    Read,
    /// Leaves them out.
    Skip,
}

/// The index that finds candidates.
#[derive(Clone, Debug)]
pub enum Lookup<'a> {
    /// Every entity of the kind.
    All,
    /// By unique ids.
    Ids(Vec<&'a str>),
    /// By names in the directory, in any letter case.
    Names(Vec<&'a str>),
    /// By the directory's own ids.
    ExternalIds(Vec<&'a str>),
}

/// Returns the candidates' ids in ascending order. The caller tests each one that it reads.
///
/// # Errors
/// Without `iam:ListUsers` or `iam:ListGroups`.
pub fn find(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    kind: Kind,
    lookup: &Lookup<'_>,
) -> Result<Vec<UniqueId>, Error> {
    demand_list(identity, ctx, kind)?;
    let (account, index) = (ctx.caller.account, identity.index());
    let named = |name: String| index.named(&NameKey::new(account, kind.id_kind(), &name));
    let ids: BTreeSet<UniqueId> = match lookup {
        Lookup::All => return Ok(index.heads(account, kind.id_kind()).collect()),
        Lookup::Ids(ids) => ids.iter().filter_map(|id| kind.parse_id(id)).collect(),
        Lookup::Names(names) => {
            names.iter().flat_map(|it| candidates(kind, it)).flat_map(named).collect()
        }
        Lookup::ExternalIds(ids) => {
            ids.iter().flat_map(|id| index.with_external_id(account, id)).collect()
        }
    };
    Ok(ids.into_iter().collect())
}

/// Reads the candidates that exist. An entry has its profile and memberships only if the caller
/// may [`get`] it.
///
/// # Errors
/// As [`find`].
pub fn list(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    kind: Kind,
    ids: &[UniqueId],
    memberships: Memberships,
) -> Result<Vec<Entry>, Error> {
    demand_list(identity, ctx, kind)?;
    let read = |&id: &UniqueId| {
        let subject = Subject { kind, id };
        let entity = subject.find(identity, ctx).ok()?;
        Some(get(identity, ctx, subject, memberships).unwrap_or_else(|_| summary(identity, entity)))
    };
    Ok(ids.iter().filter_map(read).collect())
}

/// Reads one entry.
///
/// # Errors
/// Without `iam:GetUser` or `iam:GetGroup`, or when it does not exist.
pub fn get(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    subject: Subject,
    memberships: Memberships,
) -> Result<Entry, Error> {
    subject.demand(identity, ctx, &format!("iam:Get{}", subject.kind.word()))?;
    changed(identity, ctx, subject, memberships)
}

/// Reads an entry for the reply to the caller's own change. It checks no permission, because the
/// change may have removed that permission and must still be reported as done.
///
/// # Errors
/// When it does not exist.
pub fn changed(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    subject: Subject,
    memberships: Memberships,
) -> Result<Entry, Error> {
    let entity = subject.find(identity, ctx)?;
    let mut others = match (memberships, subject.kind) {
        (Memberships::Skip, _) => Vec::new(),
        (Memberships::Read, Kind::Group) => group::permanent_members(identity, entity).collect(),
        (Memberships::Read, Kind::User) => group::permanent_groups(identity, entity).collect(),
    };
    let has_groups = subject.kind == Kind::User && !others.is_empty();
    if has_groups && subject.demand(identity, ctx, "iam:ListGroupsForUser").is_err() {
        others.clear();
    }
    Ok(Entry {
        profile: profile::shown(identity, entity),
        memberships: others.into_iter().map(|it| (it.id, directory_name(identity, it))).collect(),
        ..summary(identity, entity)
    })
}

/// Returns an entity's IAM name for an audit record, or its id if it has no name.
pub fn name_of(identity: &dyn Reader, account: AccountId, id: UniqueId) -> String {
    identity.face(Entity { account, id }).name
}

fn demand_list(identity: &dyn Reader, ctx: &Ctx<'_>, kind: Kind) -> Result<(), Error> {
    let resource = arn(ctx.caller.account, kind.id_kind(), "/", "");
    demand(identity, ctx, &format!("iam:List{}s", kind.word()), resource.as_str(), &Vec::new())
}

fn summary(identity: &dyn Reader, entity: Entity) -> Entry {
    let created = identity.face(entity).created;
    let heads = identity.slot(&HEAD.key(entity.account, entity.id)).iter();
    Entry {
        id: entity.id,
        name: directory_name(identity, entity),
        created,
        modified: heads.map(|head| Timestamp::from_ms(head.meta.hlc.ms())).fold(created, Ord::max),
        disabled: identity.is_disabled(entity),
        profile: v1::DirectoryProfile::default(),
        memberships: Vec::new(),
    }
}
