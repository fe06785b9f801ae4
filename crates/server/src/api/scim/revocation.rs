//! Handles a refused request that would have taken access away.
//!
//! **Invariants.** The client still gets the refusal. Afterwards the user is deactivated, the
//! members are gone, or the node has raised an alarm.

use std::collections::BTreeSet;

use identity::{
    Command,
    directory::{Kind, Memberships, Subject},
    iam::user_status::UserStatus,
    provisioning::{GroupChange, Provision, UserChange},
};
use scim::{Error, MemberEdit, Revocation, Route, parse_body};

use super::{Exchange, resource::subject, write::MEMBER_CHANGES_MAX};

impl Exchange<'_> {
    /// Applies the revocation in a refused request by itself, and raises an alarm for access
    /// that remains. Returns the error for the client.
    pub(super) async fn rescue_revocation(
        &self,
        route: &Route,
        body: &[u8],
        error: Error,
    ) -> Error {
        let Some((subject, mut revocation)) = requested(route, body) else { return error };
        if let Ok(members) = self.with_current_ids(&revocation.members) {
            revocation.members = members;
        }
        if error.status == 404 {
            // A deletion has already run its command.
            let is_deletion = matches!(route, Route::Delete(..));
            if !is_deletion {
                self.revoke_absent(subject, &revocation).await;
            }
            return error;
        }
        // The error's text can name users, so the log has only its status and keyword.
        let (id, status, scim_type) = (subject.id, error.status, error.scim_type);
        if revocation.deactivates && self.deactivate(subject).await {
            tracing::warn!(%id, status, scim_type, "deactivated a user, but refused the rest");
            let detail =
                format!("{}; the user was deactivated anyway", error.detail.trim_end_matches('.'));
            return Error { detail, ..error };
        }
        let is_update = !matches!(route, Route::Delete(..));
        if is_update && self.remove_members(subject, &revocation).await {
            tracing::warn!(%id, status, scim_type, "removed members, but refused the rest");
            let detail = format!(
                "{}; the members that it removes were removed anyway",
                error.detail.trim_end_matches('.')
            );
            return Error { detail, ..error };
        }
        if self.keeps_access(subject, &revocation).await {
            self.metrics.scim_revocations_refused.inc();
            tracing::error!(%id, status, scim_type, "alarm: refused a directory's revocation");
        }
        error
    }

    /// Runs the revocation although this node lacks its subject, so that it counts as a missed
    /// removal if another node has the subject.
    async fn revoke_absent(&self, subject: Subject, revocation: &Revocation) {
        let ids = |texts: &BTreeSet<String>| -> BTreeSet<_> {
            texts.iter().filter_map(|id| Kind::User.parse_id(id)).take(MEMBER_CHANGES_MAX).collect()
        };
        let MemberEdit { replace, remove, add } = &revocation.members;
        let change = match replace {
            true => GroupChange { replace_with: Some(ids(add)), ..GroupChange::default() },
            false => GroupChange { remove: ids(remove), ..GroupChange::default() },
        };
        if revocation.deactivates {
            self.deactivate(subject).await;
        } else if change != GroupChange::default() {
            let provision = Provision::UpdateGroup(subject.id, None, change);
            let _not_found = self.calls.change(Command::Provision(Box::new(provision))).await;
        }
    }

    /// Returns true if the deactivation succeeds. It is authorized and audited like any other.
    async fn deactivate(&self, user: Subject) -> bool {
        let change = UserChange { profile: None, status: Some(UserStatus::Disabled) };
        let provision = Provision::UpdateUser(user.id, None, change);
        self.calls.change(Command::Provision(Box::new(provision))).await.is_ok()
    }

    /// Returns true if it removes all the members that leave a group, and there are any.
    async fn remove_members(&self, subject: Subject, revocation: &Revocation) -> bool {
        // A list that the node cannot read does not show that its users leave.
        let MemberEdit { replace, add, remove: _ } = &revocation.members;
        let is_unread = add.is_empty() || add.iter().any(|id| Kind::User.parse_id(id).is_none());
        if subject.kind != Kind::Group || *replace && is_unread {
            return false;
        }
        let Ok(group) = self.calls.changed(subject, Memberships::Read).await else { return false };
        let members = group.memberships.iter().map(|(id, _)| *id);
        let remove: BTreeSet<_> = members.filter(|id| revocation.removes(id.as_str())).collect();
        if !(1..=MEMBER_CHANGES_MAX).contains(&remove.len()) {
            return false;
        }
        let change = GroupChange { remove, ..GroupChange::default() };
        let provision = Provision::UpdateGroup(subject.id, None, change);
        self.calls.change(Command::Provision(Box::new(provision))).await.is_ok()
    }

    /// Returns true unless the state shows that the revocation had nothing to take away.
    async fn keeps_access(&self, subject: Subject, revocation: &Revocation) -> bool {
        match self.calls.changed(subject, Memberships::Read).await {
            Ok(user) if revocation.deactivates => !user.disabled,
            Ok(group) => group.memberships.iter().any(|(id, _)| revocation.removes(id.as_str())),
            Err(error) => error.api.status != 404,
        }
    }
}

/// Returns the request's revocation and its subject, if it has one.
fn requested(route: &Route, body: &[u8]) -> Option<(Subject, Revocation)> {
    let (kind, id, revocation) = match route {
        Route::Replace(kind, id) => {
            (kind, id, Revocation::of_replacement(*kind, &parse_body(body).ok()?))
        }
        Route::Patch(kind, id) => (kind, id, Revocation::of_patch(*kind, &parse_body(body).ok()?)),
        Route::Delete(kind, id) => (kind, id, Revocation::of_deletion(*kind)),
        Route::Discover(_)
        | Route::List(_)
        | Route::Search(_)
        | Route::Create(_)
        | Route::Get(..) => {
            return None;
        }
    };
    let MemberEdit { replace, remove, add: _ } = &revocation.members;
    let revokes = revocation.deactivates || *replace || !remove.is_empty();
    Some((subject(*kind, id).ok().filter(|_| revokes)?, revocation))
}
