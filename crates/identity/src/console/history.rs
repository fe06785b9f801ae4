//! The recent sign-ins that a user can review.
//!
//! **Invariants.** Each writer appends only to its own slot. No decision reads the history.

use std::cmp::Reverse;

use wire::v1;

use crate::{
    Reader,
    call::writes::Writes,
    state::{entity::Entity, field::RECENT_SIGN_INS},
};

const SIGN_INS_MAX: usize = 10;

/// Returns the last sign-ins at all writers, the newest first.
pub(crate) fn of(identity: &dyn Reader, owner: Entity) -> Vec<v1::RecentSignIn> {
    let slots = identity.narrow_all(&RECENT_SIGN_INS, owner);
    let of_nodes = slots.iter().filter(|(node, _)| !node.is_empty());
    newest(of_nodes.flat_map(|(_, sides)| sides).flat_map(|side| &side.sign_ins))
}

pub(super) fn add(
    writes: &mut Writes,
    identity: &dyn Reader,
    (owner, node): (Entity, u32),
    sign_in: &v1::RecentSignIn,
) {
    let node = &node.to_string();
    let before = identity.read_of(&RECENT_SIGN_INS, owner, node);
    let sign_ins = newest(before.may().flat_map(|side| &side.sign_ins).chain([sign_in]));
    writes.put_of(&RECENT_SIGN_INS, owner.id, node, &v1::RecentSignIns { sign_ins });
}

fn newest<'a>(sign_ins: impl Iterator<Item = &'a v1::RecentSignIn>) -> Vec<v1::RecentSignIn> {
    let mut all = Vec::from_iter(sign_ins.cloned());
    all.sort_by_key(|sign_in| Reverse(sign_in.at_ms));
    // The sides of a doubted slot repeat each other.
    all.dedup();
    all.truncate(SIGN_INS_MAX);
    all
}
