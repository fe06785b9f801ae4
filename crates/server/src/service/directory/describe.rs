//! Describes directory calls as IAM events, so that existing searches and alerts match them.
//!
//! **Invariants.** A description holds no profile attribute, because those are personal data.

use identity::{
    Command, Identity,
    directory::{Kind, Subject, name_of},
    iam::user_status::UserStatus,
    provisioning::{GroupChange, Provision},
};
use model::{AccountId, UniqueId};
use serde_json::{Value, json};

/// An event's name and its `requestParameters`.
pub(super) type Description = (String, Value);

pub(super) fn on_subject(
    identity: &Identity,
    account: AccountId,
    verb: &str,
    Subject { kind, id }: Subject,
) -> Description {
    let key = match kind {
        Kind::User => "userName",
        Kind::Group => "groupName",
    };
    (format!("{verb}{}", kind.word()), json!({ key: name_of(identity, account, id) }))
}

pub(super) fn command(identity: &Identity, account: AccountId, command: &Command) -> Description {
    let (action, mut parameters) = if let Command::Provision(change) = command {
        provision(change, &|id| name_of(identity, account, *id))
    } else if let Command::Deprovision(subject) = command {
        return on_subject(identity, account, "Delete", *subject);
    } else if let Command::DisableUser(name) | Command::EnableUser(name) = command {
        let active = matches!(command, Command::EnableUser(_));
        ("UpdateUser", json!({ "userName": name.as_str(), "active": active }))
    } else {
        (command.action(), Value::Null)
    };
    if let Some(members) = parameters.as_object_mut() {
        members.retain(|_, value| !value.is_null() && !value.as_array().is_some_and(Vec::is_empty));
    }
    (action.to_owned(), parameters)
}

fn provision(change: &Provision, name: &dyn Fn(&UniqueId) -> String) -> (&'static str, Value) {
    let user = |own: &str, new: Option<&str>, status: Option<UserStatus>| {
        let active = status.map(|status| status == UserStatus::Enabled);
        json!({ "userName": own, "newUserName": new, "active": active })
    };
    let group = |own: &str, new: Option<&str>, GroupChange { add, remove, .. }: &GroupChange| {
        let only = add.first().or(remove.first()).filter(|_| add.len() + remove.len() == 1);
        let [add, remove] = [add, remove].map(|ids| ids.iter().map(name).collect::<Value>());
        json!({
            "groupName": own, "newGroupName": new, "userName": only.map(name),
            "addedUsers": add, "removedUsers": remove,
        })
    };
    match change {
        Provision::CreateUser(own, change) => {
            ("CreateUser", user(own.as_str(), None, change.status))
        }
        Provision::UpdateUser(id, new, change) | Provision::PatchUser(id, new, change, _) => {
            ("UpdateUser", user(&name(id), new.as_ref().map(|it| it.as_str()), change.status))
        }
        Provision::CreateGroup(own, change) => ("CreateGroup", group(own.as_str(), None, change)),
        Provision::UpdateGroup(id, new, change) | Provision::PatchGroup(id, new, change, _) => {
            let action = match (change.add.is_empty(), change.remove.is_empty()) {
                (false, _) => "AddUserToGroup",
                (true, false) => "RemoveUserFromGroup",
                (true, true) => "UpdateGroup",
            };
            (action, group(&name(id), new.as_ref().map(|it| it.as_str()), change))
        }
    }
}
