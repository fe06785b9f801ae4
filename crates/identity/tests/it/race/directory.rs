//! The calls of a SCIM directory, as words.
//!
//! | Call | Arguments |
//! |---|---|
//! | `ScimCreateUser`, `ScimCreateGroup` | the name, then changes |
//! | `ScimUpdateUser`, `ScimUpdateGroup` | the name, a new name or `-`, then changes |
//! | `ScimDeleteUser`, `ScimDeleteGroup` | the name |
//!
//! The changes are `active`, `inactive`, `add:USER`, `remove:USER`, and `only:USER`, which replaces
//! all members. `id:TEXT` sets a user's external id, and another `NAME:TEXT` sets an attribute.
//! Without a text, they remove it.

use identity::{
    Command, Error, Identity,
    directory::{Kind, Subject, iam_name},
    iam::user_status::UserStatus,
    provisioning::{GroupChange, ProfileChange, Provision, UserChange},
    sts::web_identity::bearer::Mapping,
};
use model::{AccountId, UniqueId};
use wire::v1;

use super::world::World;
use crate::{history::BEGIN_SECS, parse::name};

impl World {
    /// Returns the command for `action`, which lacks its prefix `Scim`.
    pub(super) fn directory_command(
        &self,
        identity: &Identity,
        action: &str,
        words: &[&str],
    ) -> Result<Command, Error> {
        let kind = if action.ends_with("User") { Kind::User } else { Kind::Group };
        let id = || words[0].parse().or_else(|_| self.must_find(identity, kind.word(), words[0]));
        let new_name = words.get(1).filter(|word| **word != "-");
        let provision = match action {
            "CreateUser" => {
                let external_id = profile_change(words).external_id.unwrap_or_default();
                let profile = Some(v1::DirectoryProfile { external_id, ..Default::default() });
                Provision::CreateUser(name(words[0]), UserChange { profile, ..user_change(words) })
            }
            // The server makes this call for a user that it does not find.
            "UpdateUser" if words[0].parse::<UniqueId>().is_ok() => {
                Provision::UpdateUser(id()?, None, user_change(words))
            }
            "UpdateUser" => patch_user(identity, self.root.account, id()?, &words[1..]),
            "CreateGroup" => {
                Provision::CreateGroup(name(words[0]), self.group_change(identity, words))
            }
            "UpdateGroup" => {
                let change = self.group_change(identity, words);
                Provision::UpdateGroup(id()?, new_name.map(|new| name(new)), change)
            }
            "DeleteUser" | "DeleteGroup" => {
                return Ok(Command::Deprovision(Subject { kind, id: id()? }));
            }
            other => panic!("no action: Scim{other}"),
        };
        Ok(Command::Provision(Box::new(provision)))
    }

    /// Leaves out a deleted user, as a directory does when it repeats the refused request.
    fn group_change(&self, identity: &Identity, words: &[&str]) -> GroupChange {
        let mut change = GroupChange::default();
        for (verb, user) in words.iter().filter_map(|word| word.split_once(':')) {
            let users = match verb {
                "add" => &mut change.add,
                "remove" => &mut change.remove,
                "only" => change.replace_with.get_or_insert_default(),
                other => panic!("no change: {other}"),
            };
            users.extend(self.find(identity, "User", user));
        }
        change
    }
}

/// Returns the command for a new name or `-`, followed by changes.
pub(crate) fn patch_user(
    identity: &Identity,
    account: AccountId,
    id: UniqueId,
    words: &[&str],
) -> Provision {
    let mut profile = profile_change(words);
    let new_name = Some(words[0]).filter(|word| *word != "-").map(|new| {
        let chosen = iam_name(identity, account, Kind::User, new, Some(id));
        profile.display_name = Some(if chosen == new { String::new() } else { new.to_owned() });
        name(&chosen)
    });
    Provision::PatchUser(id, new_name, user_change(words), profile)
}

fn profile_change(words: &[&str]) -> ProfileChange {
    let mut change = ProfileChange::default();
    for (part, text) in words.iter().filter_map(|word| word.split_once(':')) {
        match part {
            "id" => change.external_id = Some(text.to_owned()),
            _ => _ = change.attributes.insert(part.into(), (!text.is_empty()).then(|| text.into())),
        }
    }
    change
}

fn user_change(words: &[&str]) -> UserChange {
    let status = match words.last() {
        Some(&"active") => Some(UserStatus::Enabled),
        Some(&"inactive") => Some(UserStatus::Disabled),
        _ => None,
    };
    UserChange { status, ..UserChange::default() }
}

/// A stranger's token gets the fallback role.
#[test]
fn a_leaver_whose_deletion_is_in_conflict_is_no_stranger() {
    let (world, mapping) = (World::new(), Mapping::ExternalId("name".to_owned()));
    let plan = "ScimUpdateUser bob - id:y | a TagUser bob team=x; c ScimDeleteUser bob";
    let merged = world.race(&plan.parse().unwrap()).merged;
    let bearer = |id| world.bearer_since(&merged, &mapping, id, BEGIN_SECS + 1_000);
    assert!(matches!(bearer("y"), Err(Error::AccessDenied { .. })), "{:?}", bearer("y"));
    assert!(matches!(bearer("x"), Err(Error::NoSuchEntity { .. })), "{:?}", bearer("x"));
}
