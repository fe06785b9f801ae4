//! Groups the open conflicts by the race behind them.
//!
//! **Invariants.** Each conflict has one cause. Its id depends only on the applied transactions, so
//! it is the same at every node. A preview is a version vector: it covers a conflict only if the
//! node that made it had all of the conflict's sides and doubters.

mod describe;
mod obstacles;
mod plan;
mod reject;
mod resolve;
mod selection;
mod targets;
mod warnings;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use crdt::{Dot, Doubter, Sibling, VersionVector, covers};
use model::{AccountId, Key, UniqueId};
use wire::{transaction::Meta, v1};

use self::describe::describe;
pub(crate) use self::resolve::resolve;
pub use self::{
    plan::{Decision, Plan},
    resolve::ResolveConflicts,
    selection::Selection,
};
use super::withheld::withholds_access;
pub use crate::call::outcome::Progress;
use crate::{
    ConflictKind, Identity, Listing, Merged, Page,
    merge::{
        creation,
        inbox::{Hash, Subject},
        over_limit,
    },
    reader::names::Contenders,
    recycle_bin::twins,
    state::{
        conflict::{ConflictId, NotAConflictId},
        field,
        index::differ,
    },
};

/// Names a group of conflicts: 20 hexadecimal digits, equal at every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CauseId(ConflictId);

impl fmt::Display for CauseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for CauseId {
    type Err = NotAConflictId;

    fn from_str(text: &str) -> Result<Self, NotAConflictId> {
        text.parse().map(Self)
    }
}

/// The race behind a conflict.
#[derive(Clone, Copy)]
enum Race<'a> {
    /// Concurrent [`changes`] doubt a write.
    Doubt,
    /// These calls wrote one slot, and none of them is doubted.
    Calls(&'a [Sibling<Meta>]),
    /// A name or a limit is in conflict, and only an ordinary call resolves that.
    Other,
}

/// An open conflict with its cause.
#[derive(Clone, Copy)]
struct Member<'a> {
    account: AccountId,
    id: ConflictId,
    subject: &'a Subject,
    race: Race<'a>,
    cause: CauseId,
}

impl Identity {
    /// Lists the causes of an account's open conflicts by id, or those of all accounts.
    pub fn conflict_causes(
        &self,
        account: Option<AccountId>,
        page: &Page,
    ) -> Listing<v1::ConflictCause> {
        let mut groups: BTreeMap<CauseId, Vec<Member<'_>>> = BTreeMap::new();
        for member in members(self, account) {
            groups.entry(member.cause).or_default().push(member);
        }
        let Listing { items, next } =
            page.cut(groups.into_iter().map(|(id, members)| (id.to_string(), members)));
        let every_call = Selection::default();
        let items = items.iter().filter_map(|group| describe(self, group, &every_call));
        Listing { items: items.collect(), next }
    }

    /// Returns the account that has open conflicts of this cause.
    pub fn account_of_cause(&self, cause: CauseId) -> Option<AccountId> {
        members(self, None).find(|member| member.cause == cause).map(|member| member.account)
    }

    /// Returns true if a conflict of an account is open.
    pub fn is_in_conflict(&self, account: AccountId, id: ConflictId) -> bool {
        self.inbox().find(account, id).is_some()
    }

    /// Counts the open conflicts of all accounts that withhold access.
    pub fn withholding_conflicts(&self) -> u64 {
        let counts = self.conflict_counts().into_iter();
        counts.filter(|(kind, _)| withholds_access(*kind)).map(|(_, count)| count).sum()
    }
}

impl<'a> Member<'a> {
    fn new(identity: &'a dyn Merged, id: ConflictId, subject: &'a Subject) -> Self {
        let (account, changes) = (subject.account(), first_changes(identity, subject));
        let race = match subject {
            _ if !changes.is_empty() => Race::Doubt,
            Subject::Slot(key) => Race::Calls(identity.slot(&key.to_bytes())),
            Subject::Rivals(_) | Subject::Limit(_) => Race::Other,
        };
        let mut hash = Hash::new(race.word());
        hash.part(&account.number().to_be_bytes());
        let mut add = |dot: &Dot| {
            hash.part(&dot.actor.0.to_be_bytes());
            hash.part(&dot.counter.to_be_bytes());
        };
        match race {
            Race::Doubt => changes.iter().for_each(|&(node, seq)| add(&Dot::new(node, seq))),
            Race::Calls(sides) => sides.iter().for_each(|side| add(&side.dot)),
            Race::Other => hash.part(&id.0),
        }
        Self { account, id, subject, race, cause: CauseId(hash.finish()) }
    }

    /// Returns true if a node that had applied just `previewed` showed this conflict as it is.
    fn is_covered(&self, identity: &dyn Merged, previewed: &VersionVector) -> bool {
        let keys = slots(identity, self.subject);
        let sides = keys.iter().flat_map(|key| identity.slot(&key.to_bytes())).map(|it| it.dot);
        let changes = changes(identity, self.subject).into_iter().map(|change| change.dot);
        sides.chain(changes).all(|dot| covers(previewed, &dot))
    }
}

impl Race<'_> {
    fn word(self) -> &'static str {
        match self {
            Self::Doubt => "doubt",
            Self::Calls(_) => "race",
            Self::Other => "other",
        }
    }
}

/// Returns the cause of an open conflict.
pub(super) fn of(identity: &dyn Merged, id: ConflictId, subject: &Subject) -> CauseId {
    Member::new(identity, id, subject).cause
}

fn members(identity: &dyn Merged, account: Option<AccountId>) -> impl Iterator<Item = Member<'_>> {
    let own = account.into_iter().flat_map(|account| identity.inbox().of(account));
    let all = account.is_none().then(|| identity.inbox().all()).into_iter().flatten();
    own.chain(all).map(|(id, subject)| Member::new(identity, id, subject))
}

/// Returns the slots whose writes make up a conflict.
fn slots(identity: &dyn Merged, subject: &Subject) -> Vec<Key> {
    match subject {
        Subject::Slot(key) => {
            // An undelete can stay only if the deletion does, so one decision covers both.
            let is_sound = |_: &Key| doubted(identity, key).next().is_none();
            twins::newer_head(identity, key)
                .filter(is_sound)
                .into_iter()
                .chain([key.clone()])
                .collect()
        }
        Subject::Limit(counted) => over_limit::over(identity, counted),
        Subject::Rivals(name) => {
            let ids: Vec<UniqueId> = match identity.contenders(name) {
                Contenders::None => Vec::new(),
                Contenders::Rivals(rivals) => rivals.iter().map(|rival| rival.id).collect(),
                Contenders::Quarantined { holder, lost } => {
                    lost.iter().map(|entity| entity.id).chain(holder).collect()
                }
            };
            let keys = |id| {
                field::tags(|row| row.claims_name())
                    .map(move |tag| Key::new(name.account, id, tag, ""))
            };
            ids.into_iter().flat_map(keys).collect()
        }
    }
}

/// Returns the dots of the changes by which the nodes group a conflict with doubted values.
fn first_changes(identity: &dyn Merged, subject: &Subject) -> BTreeSet<crdt::Name> {
    let keys = slots(identity, subject);
    let sides = keys.iter().flat_map(|key| doubted(identity, key).map(move |(it, _)| (key, it)));
    let mut sides = Vec::from_iter(sides);
    sides.sort_by_key(|(_, side)| (side.meta.hlc, name(&side.dot)));
    // Later writes of a value build on the earliest. A name or a limit follows its earliest slot.
    let (is_slot, mut values) = (matches!(subject, Subject::Slot(_)), BTreeSet::new());
    sides.retain(|&(_, side)| values.insert(side.value.as_deref().filter(|_| is_slot)));
    let doubts = identity.doubts();
    let all = sides.iter().flat_map(|(key, it)| doubts.first_doubters(&key.to_bytes(), &it.dot));
    all.map(|change| name(&change.dot)).collect()
}

/// Returns all changes that doubt a conflict's values. Keeping the calls overrides each of them.
fn changes<'a>(identity: &'a dyn Merged, subject: &Subject) -> Vec<&'a Doubter<Meta>> {
    let mut all = Vec::new();
    for key in slots(identity, subject) {
        for (side, _) in doubted(identity, &key) {
            all.extend(identity.doubts().doubters(&key.to_bytes(), &side.dot));
        }
    }
    all
}

/// Returns the doubted sides of a slot whose sides differ, each with its doubter.
fn doubted<'a>(
    identity: &'a dyn Merged,
    key: &Key,
) -> impl Iterator<Item = (&'a Sibling<Meta>, &'a Doubter<Meta>)> + use<'a> {
    let key = key.to_bytes();
    let sides = Some(identity.slot(&key)).filter(|sides| differ(sides)).unwrap_or_default();
    // A view shows the state before all writes as a removal by a doubter, which may be one of them.
    let is_write = |side: &&Sibling<Meta>| {
        side.value.is_some() || sides.iter().all(|it| it.dot != side.dot || it.value.is_none())
    };
    let writes = sides.iter().filter(is_write);
    writes.filter_map(move |side| Some((side, identity.doubts().doubter(&key, &side.dot)?)))
}

/// Returns the slots of the credential, SCP and entity that a slot is a part of.
fn wholes(key: &Key) -> impl Iterator<Item = Key> {
    use ConflictKind::{Description, GuardRailTag};
    let is_scps = matches!(ConflictKind::of(key.field.tag), Description | GuardRailTag);
    // A tag's qualifier starts with the id of its SCP.
    let scp = key.field.qualifier.split(' ').next().filter(|id| is_scps && !id.is_empty());
    let scp = scp.map(|id| Key::new(key.account, key.id, field::GUARD_RAIL.tag(), id));
    scp.into_iter().chain(creation::wholes(key))
}

fn name(dot: &Dot) -> crdt::Name {
    (dot.actor, dot.counter)
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
