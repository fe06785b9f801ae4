//! The rules that only the data and the tokens of feature levels below the floor need.
//!
//! No node writes such data. But a node replays the logs and archives of every release, and its
//! state keeps their values. Two more readers stand beside the code of their subject: the combined
//! profile in `directory/profile.rs`, and the markers of old snapshots in `doubt/keep.rs`.
//!
//! **Invariants.** This file never changes its results.

use crdt::{State, Value, Write};
use model::{AccountId, Credential, Key, KeyRef, UniqueId, UniqueIdKind};
use wire::{transaction::Meta, v1};

use crate::{
    Reader,
    authority::{pruned, revocation::key},
    credentials::access_key::is_inactive,
    iam::timed::is_grant_write,
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, ACCESS_KEY_STATUS, SESSIONS_REVOKED, USER_DISABLED},
        read::read,
    },
};

/// Returns true if the caller of a missed removal of level 4 was disabled, or its access key
/// deactivated or deleted. `least` returns the least value that the preceding transactions left in
/// a slot.
pub(crate) fn is_locked_out<'a>(
    state: &State<Meta>,
    (Entity { account, id }, credential): (Entity, &Credential),
    least: impl Fn(&[u8]) -> Option<&'a Value>,
) -> bool {
    let is_revoked = |key: UniqueId| {
        least(&ACCESS_KEY.key(account, key)).is_none()
            || least(&ACCESS_KEY_STATUS.key(account, key)).is_some_and(|it| is_inactive(it))
    };
    let disablings = Key::field_prefix(account, id, USER_DISABLED.tag());
    state.range(&disablings).any(|(slot, _)| least(&slot).is_some())
        || matches!(credential, Credential::AccessKey(key) if is_revoked(*key))
}

/// Returns true for a write that the fact `Restates` of level 4 covers.
pub(crate) fn is_restatable(Write { key, value }: &Write) -> bool {
    let Ok(KeyRef { id, tag, .. }) = KeyRef::from_bytes(key) else { return false };
    let value = value.as_deref();
    // An addition copies the end of a grant.
    field::rules(tag).can_restate(value) && !is_grant_write(key, value)
        || value.is_none() && id.kind() == Some(UniqueIdKind::AccessKey)
}

/// Returns true if only a directory has disabled the user in the administrators' slot. Below level
/// 3 both wrote that slot, and the transaction's action tells them apart.
pub(crate) fn is_deactivated_in_shared_slot(identity: &dyn Reader, user: Entity) -> bool {
    let shared = identity.slot(&USER_DISABLED.key(user.account, user.id));
    let mut disables = shared.iter().filter(|side| side.value.is_some()).peekable();
    disables.peek().is_some() && disables.all(|side| &*side.meta.call.action == "Provision")
}

/// Returns true if a mark may end an approval from before feature level 3. Such an approval omits
/// the earlier roles of the approver's chain, so a later mark of any role counts.
pub(crate) fn ends_old_approval(identity: &dyn Reader, approval: &v1::DelegationApproval) -> bool {
    let is_chained = approval.provider.is_empty() && !approval.session_name.is_empty();
    let has_later_mark = |account: &AccountId| {
        let marks = key(&SESSIONS_REVOKED, *account, "");
        pruned::has_role_mark(identity, *account, approval.issued_ms)
            || identity.slots(&marks).any(|(_, sides)| {
                read::<v1::Number, _>(sides).may().any(|at| approval.issued_ms <= at.number)
            })
    };
    approval.authority.is_empty()
        && is_chained
        && identity.organization().is_some_and(|all| all.accounts().iter().any(has_later_mark))
}

/// Returns true if the claims have limits that a node of feature level 1 would ignore. Such claims
/// carry one surplus policy ARN, for which that node rejects the token.
pub(crate) fn has_level_2_limits(claims: &v1::SessionClaims) -> bool {
    !claims.scope_policies.is_empty() || !claims.origin.is_empty()
}
