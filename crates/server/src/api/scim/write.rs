//! SCIM's writes. Each request becomes one command.
//!
//! **Invariants.** A node runs one update of a resource at a time, so parallel PATCH requests do
//! not overwrite each other. Updates at different nodes become a conflict. A command holds only the
//! attributes that the request named.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
};

use identity::{
    Command, EntityName, Reply,
    directory::{Entry, Kind, Memberships, Subject, group_name},
    iam::user_status::UserStatus,
    provisioning::{GroupChange, ProfileChange, Provision, UserChange},
};
use scim::{Edit, Error, MemberEdit, Object, ResourceType};
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard};
use wire::v1;

use super::{
    Answer, Exchange, refusal,
    resource::{attributes, entity_kind, location, render, subject},
};

/// The most members that one request adds and removes. They fit into one transaction.
pub(super) const MEMBER_CHANGES_MAX: usize = 3000;
/// The longest name of a user or group. It leaves room for the 32 digits that Entra ID puts before
/// a leaver's name, which can have 128 characters at AWS.
const NAME_CHARS_MAX: usize = 256;

/// The attributes that a request sets or removes.
enum Sent {
    /// A POST or PUT.
    All,
    /// A PATCH. The rest of its [`Edit`] repeats stored values.
    Only(BTreeSet<&'static str>),
}

/// Locks by resource. Several resources share each lock.
#[derive(Default)]
pub(super) struct UpdateLocks {
    hasher: RandomState,
    locks: [Mutex<()>; 32],
}

impl UpdateLocks {
    async fn lock(&self, key: &str) -> MutexGuard<'_, ()> {
        self.locks[self.hasher.hash_one(key) as usize % self.locks.len()].lock().await
    }
}

impl Exchange<'_> {
    pub(super) async fn create(&self, kind: ResourceType, body: &Object) -> Result<Answer, Error> {
        let edit = Edit::replace(kind, body)?;
        // Two groups that prefer one IAM name must not both find it free.
        let turn = match kind {
            ResourceType::Group => Some(self.locks.lock(&group_name(&edit.name).fold()).await),
            ResourceType::User => None,
        };
        let (reply, token) = self.provision(kind, None, &edit, &Sent::All).await?;
        drop(turn);
        let (Reply::CreateUser(identity::iam::user::User { id, .. })
        | Reply::CreateGroup(identity::iam::group::Group { id, .. })) = reply
        else {
            unreachable!("a creation replies with its entity")
        };
        let mut answer = self.written(kind, Subject { kind: entity_kind(kind), id }, token).await?;
        answer.headers.push(("location", location(&self.base, kind, id)));
        Ok(Answer { status: 201, ..answer })
    }

    pub(super) async fn replace(
        &self,
        kind: ResourceType,
        id: &str,
        body: &Object,
    ) -> Result<Answer, Error> {
        let subject = subject(kind, id)?;
        let token =
            self.update(kind, subject, |_| Ok((Edit::replace(kind, body)?, Sent::All))).await?;
        self.written(kind, subject, token).await
    }

    pub(super) async fn patch(
        &self,
        kind: ResourceType,
        id: &str,
        body: &Object,
    ) -> Result<Answer, Error> {
        let subject = subject(kind, id)?;
        let edit = |old: &Entry| {
            let (edit, targets) = Edit::patch_with_targets(kind, attributes(kind, old), body)?;
            Ok((edit, Sent::Only(targets)))
        };
        let token = self.update(kind, subject, edit).await?;
        // Returning every member after each small change would make filling a group quadratic.
        if kind == ResourceType::Group && !self.query.has_selection() {
            return Ok(Answer::no_content(token));
        }
        self.written(kind, subject, token).await
    }

    pub(super) async fn delete(&self, kind: ResourceType, id: &str) -> Result<Answer, Error> {
        let deleted = self.calls.change(Command::Deprovision(subject(kind, id)?)).await;
        Ok(Answer::no_content(deleted.map_err(refusal)?.1))
    }

    /// Reads, edits and writes an entry. Returns the consistency token.
    async fn update(
        &self,
        kind: ResourceType,
        subject: Subject,
        edit: impl FnOnce(&Entry) -> Result<(Edit, Sent), Error>,
    ) -> Result<String, Error> {
        let _turn = self.locks.lock(subject.id.as_str()).await;
        let mut old = self.calls.get(subject, Memberships::Skip).await.map_err(refusal)?;
        let (edit, sent) = edit(&old)?;
        if edit.members.replace {
            let whole = self.calls.get(subject, Memberships::Read).await.map_err(refusal)?;
            old.memberships = whole.memberships;
        }
        check_same_person(&old, &edit)?;
        Ok(self.provision(kind, Some(&old), &edit, &sent).await?.1)
    }

    /// Creates the entry, or changes `old`. Returns the reply and the consistency token.
    async fn provision(
        &self,
        kind: ResourceType,
        old: Option<&Entry>,
        edit: &Edit,
        sent: &Sent,
    ) -> Result<(Reply, String), Error> {
        let edit = &Edit { members: self.with_current_ids(&edit.members)?, ..edit.clone() };
        let new_iam_name = self.new_iam_name(kind, old, edit).await?;
        let provision = match old {
            None => creation(kind, edit, new_iam_name.unwrap_or_default())?,
            Some(old) => update(kind, old, (edit, sent), new_iam_name)?,
        };
        let joining = match &provision {
            Provision::CreateGroup(_, change)
            | Provision::UpdateGroup(_, _, change)
            | Provision::PatchGroup(_, _, change, _) => change.add.clone(),
            Provision::CreateUser(..) | Provision::UpdateUser(..) | Provision::PatchUser(..) => {
                BTreeSet::new()
            }
        };
        let error = match self.calls.change(Command::Provision(Box::new(provision))).await {
            Ok(written) => return Ok(written),
            Err(error) => error,
        };
        let message = &error.api.message;
        if error.api.status == 404 && kind == ResourceType::Group {
            // The missing entity is a member. A 404 would say that the group is gone.
            return Err(Error::invalid_value(message));
        }
        if error.api.code == "LimitExceeded"
            && message.contains("GroupsPerUser")
            && let Ok(Some((id, name))) =
                self.calls.member_over_quota(old.map(|old| old.id), &joining).await
        {
            return Err(Error::invalid_value(format!(
                "{message}; the user `{name}` ({id}) is in too many groups; an operator can raise \
                 the quota in the `quotas` setting"
            )));
        }
        Err(refusal(error))
    }

    /// Replaces the former ids of undeleted users. A request that removes a user under one id and
    /// adds it under another only renews the id.
    pub(super) fn with_current_ids(&self, members: &MemberEdit) -> Result<MemberEdit, Error> {
        let current = |ids: &BTreeSet<String>| -> Result<BTreeSet<_>, _> {
            ids.iter().map(|id| self.calls.current_id(id).map_err(refusal)).collect()
        };
        let add = current(&members.add)?;
        Ok(MemberEdit { replace: members.replace, remove: &current(&members.remove)? - &add, add })
    }

    /// Returns the IAM name of a new or renamed entry.
    async fn new_iam_name(
        &self,
        kind: ResourceType,
        old: Option<&Entry>,
        Edit { name, .. }: &Edit,
    ) -> Result<Option<String>, Error> {
        if old.is_some_and(|old| old.name == *name) {
            return Ok(None);
        }
        if name.chars().count() > NAME_CHARS_MAX {
            let attribute = kind.name_attribute();
            let detail = format!("`{attribute}` is over the limit of {NAME_CHARS_MAX} characters");
            return Err(Error::invalid_value(detail));
        }
        let chosen = self.calls.iam_name(entity_kind(kind), name, old.map(|old| old.id)).await;
        chosen.map(Some).map_err(refusal)
    }

    async fn written(
        &self,
        kind: ResourceType,
        subject: Subject,
        token: String,
    ) -> Result<Answer, Error> {
        let entry = self.calls.changed(subject, self.returned_memberships(kind)).await;
        let body = self.query.select(kind, render(&self.base, kind, &entry.map_err(refusal)?));
        Ok(Answer { status: 200, body: Some(body), ..Answer::no_content(token) })
    }
}

/// A directory that finds a leaver under a reused name updates that user. The new person must not
/// get the leaver's credentials and policies, so a disabled user keeps its `externalId`.
fn check_same_person(old: &Entry, edit: &Edit) -> Result<(), Error> {
    let (before, after) = (&old.profile.external_id, &edit.external_id);
    if !old.disabled || before.is_empty() || after.is_empty() || before == after {
        return Ok(());
    }
    Err(Error::uniqueness(
        "this user is deactivated and has another `externalId`; delete or rename it, so that the \
         new person gets a new user",
    ))
}

fn creation(kind: ResourceType, edit: &Edit, iam_name: String) -> Result<Provision, Error> {
    let mut profile = profile(edit);
    if iam_name != edit.name {
        profile.display_name.clone_from(&edit.name);
    }
    let profile = Some(profile);
    Ok(match kind {
        ResourceType::User => {
            Provision::CreateUser(parse(iam_name)?, UserChange { profile, status: status(edit) })
        }
        ResourceType::Group => {
            let change = GroupChange { profile, ..members(None, &edit.members)? };
            Provision::CreateGroup(parse(iam_name)?, change)
        }
    })
}

fn update(
    kind: ResourceType,
    old: &Entry,
    (edit, sent): (&Edit, &Sent),
    new_iam_name: Option<String>,
) -> Result<Provision, Error> {
    let mut whole = profile(edit);
    let stores_name = match &new_iam_name {
        Some(iam_name) => *iam_name != edit.name,
        None => old.profile.display_name == edit.name,
    };
    if stores_name {
        whole.display_name.clone_from(&edit.name);
    }
    let profile = match sent {
        // A request that only changes a group's members must not need `iam:UpdateGroup`.
        _ if kind == ResourceType::Group && whole == old.profile => ProfileChange::default(),
        Sent::All => ProfileChange::from(&whole),
        Sent::Only(targets) => {
            let mut profile = ProfileChange::default();
            for &name in targets {
                if name == kind.name_attribute() {
                    profile.display_name = Some(whole.display_name.clone());
                } else if name == "externalId" {
                    profile.external_id = Some(whole.external_id.clone());
                } else {
                    profile.attributes.insert(name.to_owned(), edit.attributes.get(name).cloned());
                }
            }
            profile
        }
    };
    Ok(match kind {
        ResourceType::User => {
            let change = UserChange { profile: None, status: status(edit) };
            Provision::PatchUser(old.id, new_iam_name.map(parse).transpose()?, change, profile)
        }
        ResourceType::Group => {
            let change = members(Some(old), &edit.members)?;
            Provision::PatchGroup(old.id, new_iam_name.map(parse).transpose()?, change, profile)
        }
    })
}

fn status(edit: &Edit) -> Option<UserStatus> {
    edit.active.map(|on| if on { UserStatus::Enabled } else { UserStatus::Disabled })
}

fn parse<N: EntityName>(iam_name: String) -> Result<N, Error> {
    iam_name.parse().map_err(|cause| Error::invalid_value(format!("invalid IAM name: {cause}")))
}

fn profile(Edit { external_id, attributes, .. }: &Edit) -> v1::DirectoryProfile {
    let mut profile =
        v1::DirectoryProfile { external_id: external_id.clone(), ..Default::default() };
    if !attributes.is_empty() {
        profile.attributes = Value::Object(attributes.clone()).to_string();
    }
    profile
}

fn members(old: Option<&Entry>, edit: &MemberEdit) -> Result<GroupChange, Error> {
    let parse = |id: &String| Kind::User.parse_id(id);
    let invalid = || Error::invalid_value("a member must be a user's id; groups cannot be nested");
    let mut add: BTreeSet<_> =
        edit.add.iter().map(parse).collect::<Option<_>>().ok_or_else(invalid)?;
    let mut remove: BTreeSet<_> = edit.remove.iter().filter_map(parse).collect();
    let replace_with = edit.replace.then(|| add.clone());
    if edit.replace {
        let present = old.iter().flat_map(|old| &old.memberships).map(|(id, _)| *id);
        remove.extend(present.filter(|id| !add.remove(id)));
    }
    if add.len() + remove.len() > MEMBER_CHANGES_MAX {
        let detail =
            format!("the request is over the limit of {MEMBER_CHANGES_MAX} member changes");
        return Err(Error::invalid_value(detail));
    }
    Ok(GroupChange { profile: None, add, remove, replace_with })
}
