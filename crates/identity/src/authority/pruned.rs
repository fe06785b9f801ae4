//! Prunes the records that end credentials: marks, sign-outs, used proofs and the tombstones of
//! doubted issues.
//!
//! One writer's clock chooses the records, and that clock may be wrong. The same transaction
//! therefore adds them to a *summary*, which stands for all pruned records of one scope.
//!
//! **Invariants.** A summary ends every credential that its records ended. With correct clocks,
//! those have expired.

use crdt::{VersionVector, advance};
use model::{AccountId, KeyRef};
use wire::{
    transaction::{decode_vector, encode_vector},
    v1,
};

use crate::{
    Reader,
    call::writes::Writes,
    state::{
        field::{
            self, PRUNED, SESSIONS_REVOKED,
            readings::{Greatest, Reading as _},
        },
        read::read,
    },
};

/// The records that one transaction removes.
pub(super) const PRUNED_MAX: usize = 32;

/// The pruned records of one scope.
#[derive(Default)]
pub(super) struct Summary {
    /// Covers the transactions that wrote their values.
    pub(super) written: VersionVector,
    /// The latest of their times.
    pub(super) latest_ms: u64,
}

impl Summary {
    /// Reads the summary that stands for a record's slot. Every concurrent value counts.
    pub(super) fn of(identity: &dyn Reader, record: &[u8]) -> Option<Self> {
        let key @ KeyRef { account, id, .. } = KeyRef::from_bytes(record).ok()?;
        let sides = read::<v1::Pruned, _>(identity.slot(&PRUNED.key_of(account, id, &scope(&key))));
        let mut all = Self::default();
        for v1::Pruned { written, latest_ms } in sides.may() {
            written.iter().flat_map(decode_vector).for_each(|dot| advance(&mut all.written, dot));
            all.latest_ms = all.latest_ms.max(*latest_ms);
        }
        sides.is_possible().then_some(all)
    }
}

/// Returns true if an account's pruned marks of roles include one from `since_ms` or later.
pub(crate) fn has_role_mark(identity: &dyn Reader, account: AccountId, since_ms: u64) -> bool {
    let scopes = format!("{} ", SESSIONS_REVOKED.tag());
    let prefix = PRUNED.key_of(account, model::UniqueId::root(account), &scopes);
    let is_later = |sides| PRUNED.narrow(sides).iter().any(|it| since_ms <= it.latest_ms);
    identity.slots(&prefix).any(|(_, sides)| is_later(sides))
}

/// Returns true if the pruned records of a slot's scope include one from `since_ms` or later.
pub(crate) fn has_since(identity: &dyn Reader, record: &[u8], since_ms: u64) -> bool {
    Summary::of(identity, record).is_some_and(|it| since_ms <= it.latest_ms)
}

/// Prunes some records of one scope whose values are times before `before_ms`.
pub(crate) fn prune_older(
    writes: &mut Writes,
    identity: &dyn Reader,
    prefix: &[u8],
    before_ms: u64,
) {
    let expired = identity.slots(prefix).filter_map(|(key, sides)| {
        let latest_ms = Greatest::narrow(sides)?;
        (latest_ms < before_ms).then_some((key, latest_ms))
    });
    prune(writes, identity, expired);
}

/// Moves some records of one scope, each given by its key and time, into their summary.
pub(super) fn prune(
    writes: &mut Writes,
    identity: &dyn Reader,
    records: impl Iterator<Item = (Box<[u8]>, u64)>,
) {
    let mut summary = None;
    for (record, at_ms) in records.take(PRUNED_MAX) {
        let Ok(key) = KeyRef::from_bytes(&record) else { continue };
        let Summary { written, latest_ms } =
            summary.get_or_insert_with(|| Summary::of(identity, &record).unwrap_or_default());
        let values = identity.slot(&record).iter().filter(|side| side.value.is_some());
        values.for_each(|side| advance(written, side.dot));
        *latest_ms = at_ms.max(*latest_ms);
        let value = v1::Pruned { written: Some(encode_vector(written)), latest_ms: *latest_ms };
        writes.put_of(&PRUNED, key.id, &scope(&key), &value);
        writes.put_bytes(&key.into(), None);
    }
}

/// Returns the start of a mark's qualifier that all marks of its scope share. One unique id in 32
/// has it, which keeps a mass deactivation fast and limits the effect of a wrong clock.
pub(super) fn similar(qualifier: &str) -> &str {
    qualifier.get(..5).unwrap_or_default()
}

/// Returns the qualifier of a record's summary.
fn scope(KeyRef { tag, qualifier, .. }: &KeyRef<'_>) -> String {
    let is_mark = field::rules(*tag).is_mark();
    format!("{tag} {}", if is_mark { similar(qualifier) } else { "" })
}
