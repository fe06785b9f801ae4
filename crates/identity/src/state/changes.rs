//! Which entities and names changed since a moment, so that what was derived of them can be kept.
//!
//! **Invariants.** A change is never missed; that something changed which did not is possible.
//!
//! **Must not know:** what is derived, what changed.

use std::{collections::VecDeque, fmt};

use model::{Key, KeyRef, UniqueId, UniqueIdKind};

use super::{
    entity::Entity,
    field::{self, ACCESS_KEY, AWS_POLICY, ISSUED},
};
use crate::NameKey;

/// The size of the table in a state with few changes. Tests copy such states very often.
const BUCKETS_MIN: usize = 1 << 12;
/// The size after [`BUCKETS_MIN`] changes. Fewer entities then share a bucket, so a write
/// invalidates fewer cache entries.
const BUCKETS_MAX: usize = 1 << 18;
/// The number of recent access key changes that are listed by id.
const ACCESS_KEYS_MAX: usize = 4096;

/// A place among [`Changes`]; several entities and names share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Bucket(u32);

/// Changes when an issue becomes doubted, or a role's sessions are revoked. Both are rare.
pub(crate) const ENDED_SESSIONS: Bucket = Bucket(1);
/// Changes when a group or policy comes or goes. It may be the twin of one in conflict.
pub(crate) const SHARED_HEADS: Bucket = Bucket(3);

/// A point in the sequence of one state's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChangePosition(pub(crate) u64);

/// When each bucket last changed.
#[derive(Clone)]
pub(crate) struct Changes {
    pub(crate) now: u64,
    last: Box<[u64]>,
    /// Everything before is forgotten.
    pub(crate) since: u64,
    /// The last change of anything but a user, a role or an access key.
    pub(crate) last_shared: u64,
    /// The latest changes of access keys, each with its moment, oldest first.
    access_keys: VecDeque<(u64, UniqueId)>,
}

impl Default for Changes {
    fn default() -> Self {
        let last = vec![0; BUCKETS_MIN].into();
        Self { now: 0, last, since: 0, last_shared: 0, access_keys: VecDeque::new() }
    }
}

/// Blank: how a state came about is not what it is.
impl fmt::Debug for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Changes")
    }
}

impl Changes {
    /// That of another state which replaces one with these: nothing that was derived stands.
    pub(crate) fn renewed(&self) -> Self {
        let now = self.now + 1;
        Self { now, since: now, ..Self::default() }
    }

    /// The moment.
    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    /// Notes that a slot changed.
    pub(crate) fn note_slot(&mut self, key: &[u8]) {
        let Some(entity) = Key::entity_part(key) else { return };
        let row = field::of(key);
        if row.is_cached() {
            self.note(of_entity_prefix(entity));
            let own = [UniqueIdKind::User, UniqueIdKind::Role, UniqueIdKind::AccessKey];
            if !is_of_kind(id_in(entity), &own) {
                if row.kind == field::Kind::Head {
                    self.note(SHARED_HEADS);
                }
                self.last_shared = self.now;
            }
        }
        if row.ends_role_sessions() {
            self.note(ENDED_SESSIONS);
        }
        if Key::tag_of(key) == Some(AWS_POLICY.tag())
            && let Ok(KeyRef { id, .. }) = KeyRef::from_bytes(key)
        {
            self.note(of_aws_policy(id));
        }
        if Key::tag_of(key) == Some(ACCESS_KEY.tag())
            && let Ok(KeyRef { id, .. }) = KeyRef::from_bytes(key)
        {
            if self.access_keys.len() == ACCESS_KEYS_MAX {
                self.access_keys.pop_front();
            }
            self.access_keys.push_back((self.now, id));
        }
    }

    /// Notes that a write to a slot may have become doubted.
    pub(crate) fn note_view(&mut self, key: &[u8]) {
        if Key::tag_of(key) == Some(ISSUED.tag()) {
            self.note(ENDED_SESSIONS);
        }
    }

    /// Notes that a brief issue may have become doubted.
    pub(crate) fn note_brief_issue(&mut self) {
        self.note(ENDED_SESSIONS);
    }

    /// The last moment at which an access key may have changed.
    pub(crate) fn access_key_position(&self) -> u64 {
        self.access_keys.back().map_or(self.since, |(moment, _)| *moment)
    }

    /// The access keys that changed after `moment`, or `None` if some may be forgotten.
    pub(crate) fn access_keys_after(&self, moment: u64) -> Option<Vec<UniqueId>> {
        let newer = self.access_keys.iter().rev().take_while(|(at, _)| *at > moment);
        let ids: Vec<UniqueId> = newer.map(|(_, id)| *id).collect();
        (moment >= self.since && ids.len() < ACCESS_KEYS_MAX).then_some(ids)
    }

    /// Notes that who has a name, or what is decided about it, changed.
    pub(crate) fn note_name(&mut self, name: &NameKey) {
        self.note(of_name(name));
    }

    /// Whether any of these changed after a moment.
    pub(crate) fn any_after(&self, moment: u64, buckets: &[Bucket]) -> bool {
        let changed =
            |bucket: &Bucket| self.last.get(self.place(*bucket)).is_none_or(|last| *last > moment);
        moment < self.since || (moment != self.now && buckets.iter().any(changed))
    }

    fn note(&mut self, bucket: Bucket) {
        self.now += 1;
        if self.now > BUCKETS_MIN as u64 && self.last.len() == BUCKETS_MIN {
            // Each new bucket inherits the last change of the bucket that it splits from.
            self.last = self.last.repeat(BUCKETS_MAX / BUCKETS_MIN).into();
        }
        if let Some(last) = self.last.get_mut(self.place(bucket)) {
            *last = self.now;
        }
    }

    fn place(&self, bucket: Bucket) -> usize {
        bucket.0 as usize & (self.last.len() - 1)
    }
}

/// Where changes of an entity are noted.
pub(crate) fn of_entity(entity: Entity) -> Bucket {
    of_entity_prefix(&Key::entity_prefix(entity.account, entity.id))
}

/// Returns the bucket of an AWS managed policy, which is the same for all accounts.
pub(crate) fn of_aws_policy(id: UniqueId) -> Bucket {
    let id = id.as_str().as_bytes();
    bucket(id, &[id])
}

fn of_entity_prefix(prefix: &[u8]) -> Bucket {
    bucket(id_in(prefix), &[prefix])
}

/// The unique id follows the account number.
fn id_in(prefix: &[u8]) -> &[u8] {
    prefix.get(size_of::<u64>()..).unwrap_or_default()
}

fn is_of_kind(id: &[u8], kinds: &[UniqueIdKind]) -> bool {
    kinds.iter().any(|kind| id.starts_with(kind.prefix().as_bytes()))
}

/// Where changes of a name are noted.
pub(crate) fn of_name(NameKey { account, kind, fold }: &NameKey) -> Bucket {
    let kind = kind.prefix().as_bytes();
    bucket(kind, &[&Key::account_prefix(*account), kind, fold.as_bytes()])
}

/// Hashes `parts` with FNV's multiplier. A collision only causes a cache miss.
///
/// Groups and policies get the odd buckets. Many principals depend on each of them, so the more
/// frequent writes to users, roles and keys must not touch those buckets.
fn bucket(id: &[u8], parts: &[&[u8]]) -> Bucket {
    let shared = is_of_kind(id, &[UniqueIdKind::Group, UniqueIdKind::Policy]);
    let mix = |hash: u64, word: u64| {
        let mixed = (hash ^ word).wrapping_mul(0x0100_0000_01b3);
        mixed ^ (mixed >> 32)
    };
    let mut hash = 0xcbf2_9ce4_8422_2325;
    for part in parts {
        let (words, rest) = part.as_chunks();
        hash = words.iter().map(|word| u64::from_le_bytes(*word)).fold(hash, mix);
        hash = mix(hash, rest.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
    }
    Bucket((mix(hash, 0) as u32) << 1 | u32::from(shared))
}

#[cfg(test)]
mod tests {
    use model::{Entropy, UniqueId, UniqueIdKind};

    use super::*;
    use crate::state::field::{ACCOUNT_ACCESS, KEY_USE, SERVICE_ACCESS};

    fn entity(seed: u8) -> Entity {
        let account = "000000000042".parse().unwrap();
        let id = UniqueId::generate(UniqueIdKind::User, &Entropy::new([seed; 32]), "");
        Entity { account, id }
    }

    #[test]
    fn a_change_is_seen_by_what_was_derived_before_it_alone() {
        let mut changes = Changes::default();
        let (one, other) = (entity(1), entity(2));
        let key = |entity: Entity| Key::new(entity.account, entity.id, 7, "x").to_bytes();
        let before = changes.now();
        changes.note_slot(&key(one));
        assert!(changes.any_after(before, &[of_entity(other), of_entity(one)]));
        assert!(!changes.any_after(before, &[of_entity(other)]));
        assert!(!changes.any_after(changes.now(), &[of_entity(one)]));
        changes.note_slot(b"short");
        let use_of = Key::new(other.account, other.id, SERVICE_ACCESS.tag(), "s3");
        changes.note_slot(&use_of.to_bytes());
        assert!(!changes.any_after(before, &[of_entity(other)]));
    }

    #[test]
    fn a_usage_record_is_no_change() {
        let (mut changes, Entity { account, id }) = (Changes::default(), entity(1));
        changes.note_slot(&ACCOUNT_ACCESS.key_of(account, UniqueId::root(account), "s3"));
        changes.note_slot(&KEY_USE.key_of(account, id, "key"));
        assert_eq!((changes.now(), changes.last_shared), (0, 0));
    }

    #[test]
    fn a_change_stays_visible_when_the_table_grows() {
        let mut changes = Changes::default();
        changes.note(of_entity(entity(1)));
        (0..BUCKETS_MIN).for_each(|_| changes.note(of_entity(entity(2))));
        assert_eq!(changes.last.len(), BUCKETS_MAX);
        assert!(changes.any_after(0, &[of_entity(entity(1))]));
        assert!(!changes.any_after(1, &[of_entity(entity(1))]));
    }

    #[test]
    fn names_are_told_apart_by_account_kind_and_text() {
        let name = |account: &str, kind, fold: &str| NameKey {
            account: account.parse().unwrap(),
            kind,
            fold: fold.into(),
        };
        let bob = name("000000000042", UniqueIdKind::User, "bob");
        let others = [
            name("000000000043", UniqueIdKind::User, "bob"),
            name("000000000042", UniqueIdKind::Group, "bob"),
            name("000000000042", UniqueIdKind::User, "eve"),
        ];
        let mut changes = Changes::default();
        changes.note_name(&bob);
        assert!(changes.any_after(0, &[of_name(&bob)]));
        assert!(!changes.any_after(0, &others.map(|name| of_name(&name))));
    }

    #[test]
    fn nothing_that_was_derived_of_a_replaced_state_stands() {
        let changes = Changes::default();
        let renewed = changes.renewed();
        assert!(renewed.any_after(changes.now(), &[]));
        assert!(!renewed.any_after(renewed.now(), &[]));
    }
}
