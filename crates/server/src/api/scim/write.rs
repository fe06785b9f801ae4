//! SCIM's writes. Each request becomes one command.
//!
//! **Invariants.** A node runs one update of a resource at a time, so parallel PATCH requests do
//! not overwrite each other. Updates at different nodes become a conflict.

use std::{
    collections::BTreeSet,
    hash::{BuildHasher as _, RandomState},
};

use identity::{
    Command, Reply,
    directory::{
        Entry, GroupChange, Kind, Memberships, Provision, Subject, UserChange, group_name,
    },
    iam::user_status::UserStatus,
};
use model::{UniqueId, UserName};
use scim::{Edit, Error, MemberEdit, Object, ResourceType};
use serde_json::Value;
use tokio::sync::{Mutex, MutexGuard};
use wire::v1;

use super::{
    Answer, Exchange, refusal,
    resource::{attributes, entity_kind, location, render, subject},
};

/// The most members that one request adds and removes. They fit into one transaction.
const MEMBER_CHANGES_MAX: usize = 3000;
/// IAM's limit for a new name. `UserName` admits longer ones, for lookups.
const USER_NAME_CHARS_MAX: usize = 64;
/// The longest `displayName` of a group. Every member's resource repeats it.
const DISPLAY_NAME_CHARS_MAX: usize = 256;

/// Locks by resource. Several resources share each lock.
#[derive(Default)]
pub(super) struct UpdateLocks {
    hasher: RandomState,
    locks: [Mutex<()>; 32],
}

impl UpdateLocks {
    async fn lock(&self, id: UniqueId) -> MutexGuard<'_, ()> {
        self.locks[self.hasher.hash_one(id.as_str()) as usize % self.locks.len()].lock().await
    }
}

impl Exchange<'_> {
    pub(super) async fn create(&self, kind: ResourceType, body: &Object) -> Result<Answer, Error> {
        let (reply, token) =
            self.provision(command(kind, None, &Edit::replace(kind, body)?)?).await?;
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
        let token = self.update(kind, subject, |_| Edit::replace(kind, body)).await?;
        self.written(kind, subject, token).await
    }

    pub(super) async fn patch(
        &self,
        kind: ResourceType,
        id: &str,
        body: &Object,
    ) -> Result<Answer, Error> {
        let subject = subject(kind, id)?;
        let token = self
            .update(kind, subject, |old| Edit::patch(kind, attributes(kind, old), body))
            .await?;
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
        edit: impl FnOnce(&Entry) -> Result<Edit, Error>,
    ) -> Result<String, Error> {
        let _turn = self.locks.lock(subject.id).await;
        let mut old = self.calls.get(subject, Memberships::Skip).await.map_err(refusal)?;
        let edit = edit(&old)?;
        if edit.members.replace {
            let whole = self.calls.get(subject, Memberships::Read).await.map_err(refusal)?;
            old.memberships = whole.memberships;
        }
        Ok(self.provision(command(kind, Some(&old), &edit)?).await?.1)
    }

    async fn provision(&self, provision: Provision) -> Result<(Reply, String), Error> {
        let has_members =
            matches!(provision, Provision::CreateGroup(..) | Provision::UpdateGroup(..));
        let result = self.calls.change(Command::Provision(Box::new(provision))).await;
        result.map_err(|error| match error.api.status {
            // The missing entity is a member. A 404 would say that the group is gone.
            404 if has_members => Error::invalid_value(error.api.message),
            _ => refusal(error),
        })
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

/// Returns the command that creates the entry, or changes `old`. An unchanged name or profile is
/// left out, so that it needs no permission and causes no conflict.
fn command(kind: ResourceType, old: Option<&Entry>, edit: &Edit) -> Result<Provision, Error> {
    let profile = Some(profile(kind, edit)).filter(|new| old.is_none_or(|old| old.profile != *new));
    let is_renamed = old.is_some_and(|old| old.name != edit.name);
    if kind == ResourceType::User {
        let name = edit.name.parse::<UserName>().ok();
        let name =
            name.filter(|name| name.as_str().len() <= USER_NAME_CHARS_MAX).ok_or_else(|| {
                Error::invalid_value(
                    "`userName` must have 1 to 64 ASCII letters, digits or `_+=,.@-`",
                )
            });
        let status =
            edit.active.map(|on| if on { UserStatus::Enabled } else { UserStatus::Disabled });
        let change = UserChange { profile, status };
        return Ok(match old {
            None => Provision::CreateUser(name?, change),
            // A directory may lengthen a leaver's name. That must not block the deactivation.
            Some(old) if name.is_err() && edit.active == Some(false) => {
                Provision::UpdateUser(old.id, None, change)
            }
            Some(old) => Provision::UpdateUser(old.id, is_renamed.then_some(name?), change),
        });
    }
    if edit.name.chars().count() > DISPLAY_NAME_CHARS_MAX {
        let detail =
            format!("`displayName` is over the limit of {DISPLAY_NAME_CHARS_MAX} characters");
        return Err(Error::invalid_value(detail));
    }
    let (name, change) =
        (group_name(&edit.name), GroupChange { profile, ..members(old, &edit.members)? });
    Ok(match old {
        None => Provision::CreateGroup(name, change),
        Some(old) => Provision::UpdateGroup(old.id, is_renamed.then_some(name), change),
    })
}

fn profile(
    kind: ResourceType,
    Edit { name, external_id, attributes, .. }: &Edit,
) -> v1::DirectoryProfile {
    let mut profile =
        v1::DirectoryProfile { external_id: external_id.clone(), ..Default::default() };
    if kind == ResourceType::Group && group_name(name).as_str() != name {
        profile.display_name.clone_from(name);
    }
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
    if edit.replace {
        let present = old.iter().flat_map(|old| &old.memberships).map(|(id, _)| *id);
        remove.extend(present.filter(|id| !add.remove(id)));
    }
    if add.len() + remove.len() > MEMBER_CHANGES_MAX {
        let detail =
            format!("the request is over the limit of {MEMBER_CHANGES_MAX} member changes");
        return Err(Error::invalid_value(detail));
    }
    Ok(GroupChange { profile: None, add, remove })
}
