//! Names a stored call and its caller as an administrator knows them.

use model::{AccountId, Credential, SessionHolder, UniqueId};
use wire::transaction::Meta;

use super::show::{cut, known_arn};
use crate::{
    COMMANDS, Merged, Organization,
    call::rules::Demands,
    console::link,
    recycle_bin::entries::Bin,
    state::{entity::Entity, index::call_kind::NOT_FOUND},
};

/// Returns the call behind a transaction's action.
pub(super) fn call(meta: &Meta) -> String {
    let stored = &*meta.call.action;
    let (action, end) = stored.strip_suffix(NOT_FOUND).map_or((stored, ""), |it| (it, NOT_FOUND));
    let words = match action {
        "Provision" => "SCIM write".to_owned(),
        "Deprovision" => "SCIM or console deletion".to_owned(),
        "ImportEntity" => "writ import".to_owned(),
        "Undelete" => "writ undelete".to_owned(),
        "ResolveConflict" => "writ conflicts resolve".to_owned(),
        "ResolveConflicts" => "decision on a cause".to_owned(),
        "Issue" => "issue of a session or token".to_owned(),
        _ => match COMMANDS.iter().find(|row| row.name == action) {
            Some(row) if matches!(row.demands, Demands::Organizations(_)) => row.policy_action(),
            Some(_) | None => cut(action),
        },
    };
    words + end
}

/// Describes a call's author, with its session's name and the principal behind that session.
pub(super) fn person(identity: &dyn Merged, account: AccountId, meta: &Meta) -> String {
    if let Some(holder) = link::holder(&meta.call.action) {
        return holder;
    }
    let describe = |id| match last_arn(identity, locate(identity, account, id)) {
        Some(arn) => format!("{arn} (deleted, {id})"),
        None => principal(identity, account, id),
    };
    let own = describe(meta.call.author.principal);
    let Some(SessionHolder { name, assumed_by }) = holder(meta) else { return own };
    let name = if name.is_empty() { String::new() } else { format!(" `{}`", cut(name)) };
    let origin = assumed_by.map(|id| format!(" of {}", describe(id))).unwrap_or_default();
    format!("{own} (session{name}{origin})")
}

/// Returns the ARN of a call's author, or its unique id if it was deleted.
pub(super) fn author(identity: &dyn Merged, account: AccountId, meta: &Meta) -> String {
    link::holder(&meta.call.action)
        .unwrap_or_else(|| principal(identity, account, meta.call.author.principal))
}

/// Returns a principal's ARN, or its unique id if it was deleted.
pub(super) fn principal(identity: &dyn Merged, account: AccountId, id: UniqueId) -> String {
    known_arn(identity, locate(identity, account, id)).unwrap_or_else(|| id.to_string())
}

pub(super) fn holder(meta: &Meta) -> Option<&SessionHolder> {
    let Credential::Session { holder, .. } = &meta.call.author.credential else { return None };
    holder.as_deref()
}

/// Returns a call's author and the principal behind its session. The use of a link has neither.
pub(super) fn principals(meta: &Meta) -> impl Iterator<Item = UniqueId> + use<'_> {
    let all = [Some(meta.call.author.principal), holder(meta).and_then(|it| it.assumed_by)];
    all.into_iter().flatten().filter(|_| link::holder(&meta.call.action).is_none())
}

/// Finds the account of a principal that acted in `account`.
pub(super) fn locate(identity: &dyn Merged, account: AccountId, id: UniqueId) -> Entity {
    // Another account's root user can assume a role here, or change an SCP.
    let mut accounts = identity.organization().into_iter().flat_map(Organization::accounts);
    let of_root = accounts.find(|it| UniqueId::root(**it) == id).copied();
    Entity { account: of_root.or_else(|| identity.index().account_of(id)).unwrap_or(account), id }
}

/// Returns the ARN that a deleted entity had, while the bin keeps it.
pub(super) fn last_arn(identity: &dyn Merged, Entity { account, id }: Entity) -> Option<String> {
    Some(cut(&Bin::new(identity, account).deletion(id)?.stored.arn))
}
