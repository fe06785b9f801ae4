//! Removes the bin's entries after 30 days, or sooner if an account has too many.
//!
//! **Invariants.** An entry stays as long as a deletion that it concerns. So a wrong clock can lose
//! a deletion, but not the revocation of one of its parts. An entry also stays while it is
//! unstable or an open conflict needs it, so a late decision allows no more than an early one.

use std::collections::BTreeSet;

use crdt::Write;
use model::{AccountId, Credential, KeyRef, Timestamp, UniqueId, UniqueIdKind};
use wire::{Message as _, v1};

use super::{
    entries::{self, Bin},
    undecided,
};
use crate::{Ctx, Error, Merged, Outcome, Reply, state::index::bin_topics::Topic};

const RETAIN_MS: u64 = 30 * 86_400_000;
/// The room for an account's deletions, with the entries that concern them.
const DELETIONS_BYTES_MAX: usize = 32 << 20;
/// The room for its other removals, which therefore displace no deletion.
const REMOVALS_BYTES_MAX: usize = 8 << 20;
/// An estimate for an entry's key, and for its place in the index.
const OVERHEAD_BYTES: usize = 400;
/// The most entries that one transaction removes.
const BATCH_MAX: usize = 2_000;

/// Some of one account's entries, for a node to remove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiredEntries {
    account: AccountId,
    keys: Vec<Box<[u8]>>,
}

struct Stored {
    key: Box<[u8]>,
    id: UniqueId,
    bytes: usize,
    /// For a deletion, the markers of the entries that concern it.
    related: Option<Vec<UniqueId>>,
    is_stable: bool,
}

/// Returns the next entries to remove, if there are any.
pub fn expired(
    identity: &dyn Merged,
    account: AccountId,
    now: Timestamp,
) -> Option<ExpiredEntries> {
    let (all, bin) = (stored(identity, account), Bin::new(identity, account));
    let is_old = |id| entries::written_ms(id).is_none_or(|at_ms| at_ms + RETAIN_MS < now.ms());
    // Each deletion counts in its own turn, so the older ones of a name displace no newer one.
    let bytes = |id| {
        let entry = all.get(all.binary_search_by_key(&id, |it| it.id).ok()?)?;
        (entry.is_stable && entry.related.is_none()).then_some(entry.bytes)
    };
    let (mut visited, mut needed, mut due) = (BTreeSet::new(), BTreeSet::new(), Vec::new());
    let (mut deletions, mut removals) = (0, 0);
    // An unstable entry displaces none, because a node that lacks it may still rely on older ones.
    let (stable, unstable): (Vec<_>, Vec<_>) = all.iter().rev().partition(|it| it.is_stable);
    for entry in stable.iter().chain(&unstable) {
        let Some(related) = &entry.related else { continue };
        let markers = related.iter().filter(|marker| visited.insert(**marker));
        let ids = markers.flat_map(|marker| identity.index().sources(account, *marker));
        deletions += entry.bytes;
        deletions += ids.filter(|id| needed.insert(*id)).filter_map(bytes).sum::<usize>();
        let is_due = deletions > DELETIONS_BYTES_MAX || is_old(entry.id);
        due.extend((is_due && entry.is_stable).then_some(*entry));
    }
    for entry in stable.iter().filter(|it| it.related.is_none() && !needed.contains(&it.id)) {
        removals += entry.bytes;
        let is_due = removals > REMOVALS_BYTES_MAX || is_old(entry.id);
        due.extend((is_due && !is_alias(bin, entry)).then_some(*entry));
    }
    due.first()?;
    let names = unstable.iter().filter_map(|it| Some(addresses(&it.key)?.1.to_owned()));
    let held = undecided::entries(bin, names.collect());
    let mut keys = Vec::from_iter(due.iter().filter(|it| !held.contains(&it.id)).map(|it| &it.key));
    keys.sort();
    let keys: Vec<_> = keys.into_iter().take(BATCH_MAX).cloned().collect();
    (!keys.is_empty()).then_some(ExpiredEntries { account, keys })
}

/// Only a node may call it.
pub(crate) fn expire(
    _: &dyn Merged,
    ctx: &Ctx<'_>,
    ExpiredEntries { account, keys }: &ExpiredEntries,
) -> Result<Outcome, Error> {
    if !matches!(ctx.caller.credential, Credential::Node(_)) || ctx.caller.account != *account {
        return Err(Error::InvalidClientTokenId);
    }
    let writes = keys.iter().map(|key| Write { key: key.clone(), value: None }).collect();
    Ok(Outcome::Write { writes, reply: Reply::Done })
}

/// Returns true if the entry leads from a former id to an existing user or group. A directory may
/// use that id for as long as the entity exists.
fn is_alias(bin: Bin<'_>, entry: &Stored) -> bool {
    let values = bin.identity.state().get(&entry.key).iter().filter_map(|it| it.value.as_deref());
    let mut successors =
        values.filter_map(|it| v1::BinEntry::decode(it).ok()?.successor.parse().ok());
    successors.any(|id: UniqueId| {
        matches!(id.kind(), Some(UniqueIdKind::User | UniqueIdKind::Group))
            && bin.identity.may_exist(bin.entity(bin.latest(id)))
    })
}

/// Returns the account's entries, the oldest first. It decodes none.
fn stored(identity: &dyn Merged, account: AccountId) -> Vec<Stored> {
    let (prefix, mut all) = (entries::prefix(account), Vec::new());
    for (key, sides) in identity.state().range(&prefix) {
        let side = sides.iter().find_map(|side| Some((side.value.as_deref()?, side.dot)));
        let Some(((value, dot), parsed)) = side.zip(KeyRef::from_bytes(&key).ok()) else {
            continue;
        };
        let related = addresses(&key).map(|(id, name)| {
            let topics = [Topic::Holder, Topic::Target, Topic::Life, Topic::Renamed].into_iter();
            topics.flat_map(|topic| [id, name].map(|it| topic.marker(account, it))).collect()
        });
        let (id, bytes) = (parsed.id, value.len() + OVERHEAD_BYTES);
        all.push(Stored { key, id, bytes, related, is_stable: identity.doubts().is_stable(&dot) });
    }
    all
}

/// Returns the id and the name of the entity that an entry deletes.
fn addresses(key: &[u8]) -> Option<(&str, &str)> {
    KeyRef::from_bytes(key).ok()?.qualifier.split_once(' ')
}
