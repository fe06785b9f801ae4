//! Reads and changes users and groups for a directory, with IAM's authorization and audit.
//!
//! **Must not know:** HTTP, SCIM's syntax.

mod describe;

use std::collections::BTreeSet;

use identity::{
    Command, Ctx, Identity,
    directory::{self, Entry, Kind, Lookup, Memberships, Subject},
    provisioning::member_over_quota,
};
use model::{AccountId, UniqueId};
use serde_json::Value;

use self::describe::Description;
use super::{
    Call, Error,
    call::{Operation, Permission, Written},
};

/// The calls of one authenticated request.
pub(crate) struct DirectoryCalls {
    pub(crate) call: Call,
    /// The audit records' `additionalEventData.protocol`.
    pub(crate) protocol: &'static str,
}

impl DirectoryCalls {
    /// Starts a listing, and records it.
    pub(crate) async fn find(
        &self,
        kind: Kind,
        lookup: &Lookup<'_>,
    ) -> Result<Vec<UniqueId>, Error> {
        let operation = self.operation(|_, _| (format!("List{}s", kind.word()), Value::Null))?;
        let found = self.read(|identity, ctx| directory::find(identity, ctx, kind, lookup));
        self.call.another().read(operation, found).await
    }

    /// Reads a part of the listing that [`Self::find`] started.
    pub(crate) async fn list(
        &self,
        kind: Kind,
        ids: &[UniqueId],
        memberships: Memberships,
    ) -> Result<Vec<Entry>, Error> {
        self.read(|identity, ctx| directory::list(identity, ctx, kind, ids, memberships)).await
    }

    /// Reads an entry, and records the read.
    pub(crate) async fn get(
        &self,
        subject: Subject,
        memberships: Memberships,
    ) -> Result<Entry, Error> {
        let operation =
            self.operation(|it, account| describe::on_subject(it, account, "Get", subject))?;
        let entry = self.read(|identity, ctx| directory::get(identity, ctx, subject, memberships));
        self.call.another().read(operation, entry).await
    }

    /// Records and executes a command. Returns its reply and its consistency token.
    pub(crate) async fn change(&self, command: Command) -> Result<Written, Error> {
        let operation = self.operation(|it, account| describe::command(it, account, &command))?;
        self.call.another().command(operation, command).await
    }

    /// Finds a user of the caller's account, for a command that will authorize the caller.
    pub(crate) fn user_named(&self, name: &str) -> Result<Option<Subject>, Error> {
        let (account, Ok(name)) = (self.call.caller()?.0.account, name.parse()) else {
            return Ok(None);
        };
        let find = |node: &node::Node| identity::iam::user::id_of(node.identity(), account, &name);
        Ok(self.call.guard.cluster.core.peek(find)?.map(|id| Subject { kind: Kind::User, id }))
    }

    /// Returns the id that an entity has now. A directory keeps the id from before an undelete.
    pub(crate) fn current_id(&self, id: &str) -> Result<String, Error> {
        let (account, Ok(old)) = (self.call.caller()?.0.account, id.parse()) else {
            return Ok(id.to_owned());
        };
        let find =
            |node: &node::Node| identity::undelete::current_id(node.identity(), account, old);
        Ok(self.call.guard.cluster.core.peek(find)?.to_string())
    }

    /// Returns those of the users that are disabled and that the caller may read.
    pub(crate) async fn disabled_users(&self, ids: &[&str]) -> Result<Vec<String>, Error> {
        self.read(|identity, ctx| {
            let (kind, skip) = (Kind::User, Memberships::Skip);
            let ids: Vec<_> = ids.iter().filter_map(|id| kind.parse_id(id)).collect();
            let get = |&id| directory::get(identity, ctx, Subject { kind, id }, skip).ok();
            let entries = directory::list(identity, ctx, kind, &ids, skip)
                .unwrap_or_else(|_| ids.iter().filter_map(get).collect());
            Ok(entries.iter().filter(|it| it.disabled).map(|it| it.id.to_string()).collect())
        })
        .await
    }

    /// Chooses the IAM name for a name in the directory.
    pub(crate) async fn iam_name(
        &self,
        kind: Kind,
        name: &str,
        renamed: Option<UniqueId>,
    ) -> Result<String, Error> {
        self.read(|it, ctx| Ok(directory::iam_name(it, ctx.caller.account, kind, name, renamed)))
            .await
    }

    /// Finds the user whose quota made a change of members fail. Returns its id and its name.
    pub(crate) async fn member_over_quota(
        &self,
        group: Option<UniqueId>,
        users: &BTreeSet<UniqueId>,
    ) -> Result<Option<(UniqueId, String)>, Error> {
        self.read(|it, ctx| Ok(member_over_quota(it, ctx.caller.account, group, users))).await
    }

    /// Reads an entry that this request has changed or tried to change. It checks no permission.
    pub(crate) async fn changed(
        &self,
        subject: Subject,
        memberships: Memberships,
    ) -> Result<Entry, Error> {
        self.read(|identity, ctx| directory::changed(identity, ctx, subject, memberships)).await
    }

    async fn read<T>(
        &self,
        read: impl FnOnce(&Identity, &Ctx<'_>) -> Result<T, identity::Error>,
    ) -> Result<T, Error> {
        Ok(self.call.query(|node, ctx| read(node.identity(), ctx)).await?.0)
    }

    /// Describes a call as its IAM counterpart, and records the use of that action.
    fn operation(
        &self,
        describe: impl FnOnce(&Identity, AccountId) -> Description,
    ) -> Result<Operation, Error> {
        let (guard, (caller, request)) = (&self.call.guard, self.call.caller()?);
        let (name, parameters) =
            guard.cluster.core.peek(|node| describe(node.identity(), caller.account))?;
        guard.service_uses.called(caller, &format!("iam:{name}"), &request.region);
        let operation = Operation::new("iam", &name, Permission::InBody, parameters);
        Ok(Operation { protocol: Some(self.protocol), ..operation })
    }
}
