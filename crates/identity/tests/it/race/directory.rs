//! The calls of a SCIM directory, as words.
//!
//! | Call | Arguments |
//! |---|---|
//! | `ScimCreateUser`, `ScimCreateGroup` | the name, then changes |
//! | `ScimUpdateUser`, `ScimUpdateGroup` | the name, a new name or `-`, then changes |
//! | `ScimDeleteUser`, `ScimDeleteGroup` | the name |
//!
//! The changes are `active`, `inactive`, `add:USER`, `remove:USER`, and `only:USER`, which replaces
//! all members.

use identity::{
    Command, Error, Identity,
    directory::{GroupChange, Kind, Provision, Subject, UserChange},
    iam::user_status::UserStatus,
};

use super::world::World;
use crate::parse::name;

impl World {
    /// Returns the command for `action`, which lacks its prefix `Scim`.
    pub(super) fn directory_command(
        &self,
        identity: &Identity,
        action: &str,
        words: &[&str],
    ) -> Result<Command, Error> {
        let kind = if action.ends_with("User") { Kind::User } else { Kind::Group };
        let id = || self.must_find(identity, kind.word(), words[0]);
        let new_name = words.get(1).filter(|word| **word != "-");
        let provision = match action {
            "CreateUser" => Provision::CreateUser(name(words[0]), user_change(words)),
            "UpdateUser" => {
                Provision::UpdateUser(id()?, new_name.map(|new| name(new)), user_change(words))
            }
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

fn user_change(words: &[&str]) -> UserChange {
    let status = match words.last() {
        Some(&"active") => Some(UserStatus::Enabled),
        Some(&"inactive") => Some(UserStatus::Disabled),
        _ => None,
    };
    UserChange { status, ..UserChange::default() }
}
