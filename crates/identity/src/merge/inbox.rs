//! The open conflicts. Each transaction updates them.
//!
//! **Invariants.** What is open depends on the state alone, however it came to be; a test compares
//! the inbox that was kept up with one that is derived anew. Nothing is open that nobody can reach:
//! fields of what is deleted beyond doubt are not.
//!
//! **Must not know:** how a conflict is shown or settled.

use std::collections::BTreeMap;

use model::{AccountId, Key, UniqueIdKind};
use sha2::{Digest, Sha256};

use super::over_limit;
use crate::{
    Merged, NameKey,
    reader::names::Contenders,
    state::{
        conflict::{ConflictId, ConflictKind},
        entity::Entity,
        field::{ACCESS_KEY, AWS_POLICY, NAME},
        index::{Touch, counted::Counted, differ},
    },
};

/// What a conflict is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// The sides of a slot.
    Slot(Key),
    /// Entities of one name, or one whose name is another's.
    Rivals(NameKey),
    /// A merge brought what an owner has over its limit.
    Limit(Counted),
}

impl Subject {
    pub(crate) fn account(&self) -> AccountId {
        match self {
            Self::Slot(key) => key.account,
            Self::Rivals(name) => name.account,
            Self::Limit(counted) => counted.account,
        }
    }
}

/// All open conflicts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Inbox {
    open: BTreeMap<Subject, (ConflictId, ConflictKind)>,
    ids: BTreeMap<(AccountId, ConflictId), Subject>,
}

impl Inbox {
    /// An account's open conflicts.
    pub(crate) fn of(&self, account: AccountId) -> impl Iterator<Item = (ConflictId, &Subject)> {
        let ends = (account, ConflictId::LEAST)..=(account, ConflictId::GREATEST);
        self.ids.range(ends).map(|((_, id), subject)| (*id, subject))
    }

    /// The open conflicts of all accounts.
    pub(crate) fn all(&self) -> impl Iterator<Item = (ConflictId, &Subject)> {
        self.ids.iter().map(|((_, id), subject)| (*id, subject))
    }

    /// The kind of the conflict about a subject, if one is open.
    pub(crate) fn kind_of(&self, subject: &Subject) -> Option<ConflictKind> {
        self.open.get(subject).map(|(_, kind)| *kind)
    }

    /// What an open conflict of an account is about.
    pub(crate) fn find(&self, account: AccountId, id: ConflictId) -> Option<&Subject> {
        self.ids.get(&(account, id))
    }

    /// The id of the conflict about a subject, if one is open.
    pub(crate) fn id_of(&self, subject: &Subject) -> Option<ConflictId> {
        self.open.get(subject).map(|(id, _)| *id)
    }

    /// How many are open, by kind.
    pub(crate) fn count(&self) -> BTreeMap<ConflictKind, u64> {
        let mut counts = ConflictKind::ALL.map(|kind| (kind, 0)).into_iter().collect();
        for (_, kind) in self.open.values() {
            let count: &mut u64 = BTreeMap::entry(&mut counts, *kind).or_default();
            *count += 1;
        }
        counts
    }

    /// Looks again at what was touched.
    pub(crate) fn keep_up(
        &mut self,
        identity: &dyn Merged,
        touched: Vec<Touch>,
    ) -> Vec<ConflictEvent> {
        let mut events = Vec::new();
        let mut subjects: Vec<Subject> =
            touched.into_iter().flat_map(|touch| subjects(identity, touch)).collect();
        subjects.sort_unstable();
        subjects.dedup();
        for subject in subjects {
            let account = subject.account();
            let after = open(identity, &subject);
            let before = self.open.get(&subject).copied();
            if before == after {
                continue;
            }
            if let Some((id, kind)) = before {
                self.ids.remove(&(account, id));
                self.open.remove(&subject);
                events.push(ConflictEvent { account, id, kind, change: Change::Gone });
            }
            if let Some((id, kind)) = after {
                self.ids.insert((account, id), subject.clone());
                self.open.insert(subject, (id, kind));
                events.push(ConflictEvent { account, id, kind, change: Change::Appeared });
            }
        }
        events
    }
}

fn subjects(identity: &dyn Merged, touch: Touch) -> Vec<Subject> {
    let slot = |key: &[u8]| Key::from_bytes(key).ok().map(Subject::Slot);
    match touch {
        Touch::Slot(key) => slot(&key).into_iter().collect(),
        Touch::Name(name) => vec![Subject::Rivals(name)],
        Touch::Limit(counted) => vec![Subject::Limit(counted)],
        // Nearly all that comes to exist is in no conflict, and mostly nobody is in any.
        Touch::Existence { .. } if !identity.index().has_conflicts() => Vec::new(),
        Touch::Existence { account, id, may: _, must: _ } => {
            let of_entity = Key::entity_prefix(account, id);
            let slots = identity.index().contested(&of_entity).filter_map(slot);
            let index = identity.index();
            let rivals =
                id.kind().filter(|_| !index.crowded().is_empty()).into_iter().flat_map(|kind| {
                    let names = identity.read(&NAME, Entity { account, id });
                    let names = names.may().map(|name| NameKey::new(account, kind, &name.text));
                    let crowded = names.filter(|name| index.is_crowded(name));
                    crowded.map(Subject::Rivals).collect::<Vec<_>>()
                });
            let limits = index.over_limit(account, id).map(Subject::Limit);
            slots.chain(rivals).chain(limits).collect()
        }
    }
}

/// Whether a subject is in conflict, and the conflict's id.
fn open(identity: &dyn Merged, subject: &Subject) -> Option<(ConflictId, ConflictKind)> {
    match subject {
        Subject::Slot(key) => {
            let siblings = identity.slot(&key.to_bytes());
            if !differ(siblings) || !is_reachable(identity, key) {
                return None;
            }
            let mut hash = Hash::new("slot");
            hash.part(&key.to_bytes());
            for sibling in siblings {
                hash.part(&sibling.dot.actor.0.to_be_bytes());
                hash.part(&sibling.dot.counter.to_be_bytes());
            }
            Some((hash.finish(), ConflictKind::of(key.field.tag)))
        }
        Subject::Rivals(name) => {
            let (what, conflict, all) = match identity.contenders(name) {
                Contenders::None => return None,
                Contenders::Rivals(rivals) => ("rivals", ConflictKind::Rivals, rivals),
                Contenders::Quarantined { holder, lost } => {
                    let holder = holder.map(|id| Entity { account: name.account, id });
                    let all = holder.into_iter().chain(lost).collect();
                    ("quarantined", ConflictKind::Quarantined, all)
                }
            };
            let mut hash = Hash::new(what);
            hash.part(name.fold.as_bytes());
            for Entity { account, id } in all {
                hash.part(&NAME.key(account, id));
            }
            Some((hash.finish(), conflict))
        }
        Subject::Limit(counted) => {
            let Counted { account, owner, tag: _ } = *counted;
            let keys = over_limit::over(identity, counted);
            if keys.is_empty() || !exists(identity, Entity { account, id: owner }) {
                return None;
            }
            let mut hash = Hash::new("limit");
            hash.part(&Key::entity_prefix(account, owner));
            for key in keys {
                hash.part(&key.to_bytes());
            }
            Some((hash.finish(), ConflictKind::OverLimit))
        }
    }
}

/// Whether what a slot belongs to may exist, so that somebody can read it or settle it.
fn is_reachable(identity: &dyn Merged, key: &Key) -> bool {
    key.field.tag == AWS_POLICY.tag()
        || exists(identity, Entity { account: key.account, id: key.id })
}

fn exists(identity: &dyn Merged, entity: Entity) -> bool {
    match entity.id.kind() {
        Some(UniqueIdKind::Root) | None => true,
        Some(UniqueIdKind::AccessKey | UniqueIdKind::SessionKey) => {
            identity.read(&ACCESS_KEY, entity).is_possible()
        }
        Some(
            UniqueIdKind::User
            | UniqueIdKind::Group
            | UniqueIdKind::Role
            | UniqueIdKind::Policy
            | UniqueIdKind::InstanceProfile
            | UniqueIdKind::Instance
            | UniqueIdKind::ServerCertificate
            | UniqueIdKind::OidcProvider
            | UniqueIdKind::SamlProvider
            | UniqueIdKind::MfaDevice
            | UniqueIdKind::DelegationRequest,
        ) => identity.may_exist(entity),
    }
}

/// Hashes parts so that no two lists of parts give the same bytes.
pub(crate) struct Hash(Sha256);

impl Hash {
    pub(crate) fn new(what: &str) -> Self {
        let mut hash = Self(Sha256::new());
        hash.part(what.as_bytes());
        hash
    }

    pub(crate) fn part(&mut self, bytes: &[u8]) {
        self.0.update((bytes.len() as u64).to_be_bytes());
        self.0.update(bytes);
    }

    pub(crate) fn finish(self) -> ConflictId {
        ConflictId::from_hash(&self.0.finalize())
    }
}

/// A conflict appeared, or is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConflictEvent {
    /// Whose.
    pub account: AccountId,
    /// Which.
    pub id: ConflictId,
    /// What it is about.
    pub kind: ConflictKind,
    /// What happened.
    pub change: Change,
}

/// What happened to a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// It is open.
    Appeared,
    /// It was settled, or has other sides and with them another id.
    Gone,
}
