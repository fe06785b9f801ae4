//! The changes of a marker that do not doubt a concurrent transaction which depends on it.
//!
//! **Invariants.** The result depends only on the keys of the two transactions. A change here is a
//! new merge rule.

use model::{KeyRef, UniqueId, UniqueIdKind};

use super::Unsettled;
use crate::{
    facts::{fact::Fact, keys::fact_in, marker::Marker},
    recycle_bin::entries::ONLY_ALLOWS,
    state::field::{BIN_ENTRY, NAME, TRUST_POLICY},
};

impl Unsettled {
    /// Returns true if this transaction's change of `marker` cannot refuse the one with these keys.
    pub(super) fn spares<'a>(
        &self,
        marker: UniqueId,
        keys: impl Iterator<Item = &'a [u8]>,
    ) -> bool {
        let own = || self.keys.iter().filter_map(|key| KeyRef::from_bytes(key).ok());
        let (keys, mut spares) = (Vec::from_iter(keys), false);
        if self.suits_import(marker, &keys) {
            return true;
        }
        for (key, (about, fact)) in keys.into_iter().filter_map(|key| Some((key, fact_in(key)?))) {
            if matches!(fact, Fact::Lists(_)) && Marker::Members(about.id).id() == Some(marker) {
                // Both give the group the same members.
                spares |= self.keys.iter().any(|own| own == key);
            } else if about.id == marker {
                spares = if let Fact::Restricted(targets) = fact {
                    let is_named = |id: &str| targets.split_whitespace().any(|it| it == id);
                    own().any(|it| (it.tag, it.qualifier) == (BIN_ENTRY.tag(), ONLY_ALLOWS))
                        && !own().any(|it| is_named(it.qualifier))
                } else {
                    fact == Fact::Untrusted && !own().any(gains_without_policy)
                };
                if !spares {
                    return false;
                }
            }
        }
        spares
    }
}

/// The recheck finds every other way in which a principal can become privileged.
fn gains_without_policy(KeyRef { id, tag, .. }: KeyRef<'_>) -> bool {
    tag == TRUST_POLICY.tag() || tag == NAME.tag() && id.kind() == Some(UniqueIdKind::User)
}
