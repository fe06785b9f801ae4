//! Tells whether the caller of a missed removal had lost its credential before the item's creation.

use crdt::{State, Value};
use model::{Credential, Key, UniqueId};
use wire::transaction::Meta;

use crate::{
    merge::revocations::access::is_inactive,
    state::{
        entity::Entity,
        field::{ACCESS_KEY, ACCESS_KEY_STATUS, USER_DISABLED},
    },
};

/// Returns true if the caller was disabled, or its access key deactivated or deleted. `least`
/// returns the least value that the preceding transactions left in a slot.
pub(in crate::merge) fn is_locked_out<'a>(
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
