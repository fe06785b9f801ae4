//! Groups the open conflicts by the race behind them.
//!
//! **Invariants.** Each conflict has one cause. Its id depends only on the applied transactions, so
//! it is the same at every node. A preview is a version vector: it covers a conflict only if the
//! node that made it had all of the conflict's sides and doubters.

mod plan;
mod reject;
mod resolve;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use crdt::{Dot, Doubter, Sibling, VersionVector, covers};
use model::{AccountId, Key, UniqueId};
use wire::{transaction::Meta, v1};

pub(crate) use self::resolve::resolve;
pub use self::{
    plan::{Decision, Plan},
    resolve::ResolveConflicts,
};
use super::{show, withheld::withholds_access};
pub use crate::call::outcome::Progress;
use crate::{
    Identity, Listing, Merged, Page,
    merge::{
        inbox::{Hash, Subject},
        over_limit,
    },
    reader::names::Contenders,
    recycle_bin::twins,
    state::{
        conflict::{ConflictId, NotAConflictId},
        entity::Entity,
        field::{self, HEAD},
        index::differ,
    },
};

/// The most pairs of an author and an action that the description of a cause lists.
const CALLS_MAX: usize = 100;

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
        Listing { items: items.iter().filter_map(|group| describe(self, group)).collect(), next }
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
    sides.iter().filter_map(move |side| Some((side, identity.doubts().doubter(&key, &side.dot)?)))
}

fn name(dot: &Dot) -> crdt::Name {
    (dot.actor, dot.counter)
}

/// Describes the conflicts of one cause. Returns `None` if there are none.
fn describe(identity: &dyn Merged, group: &[Member<'_>]) -> Option<v1::ConflictCause> {
    let first = group.first()?;
    let call = |dot: &Dot, meta: &Meta| call(identity, first.account, dot, meta);
    let changes = match first.race {
        Race::Doubt => {
            let all = group.iter().flat_map(|member| changes(identity, member.subject));
            let all = BTreeMap::from_iter(all.map(|change| (name(&change.dot), change)));
            all.values().take(CALLS_MAX).map(|it| call(&it.dot, &it.meta)).collect()
        }
        Race::Calls(sides) => sides.iter().map(|side| call(&side.dot, &side.meta)).collect(),
        Race::Other => {
            let keys = slots(identity, first.subject);
            let keys = keys.iter().filter(|key| key.field.tag != HEAD.tag());
            let sides = keys.flat_map(|key| identity.slot(&key.to_bytes()));
            sides.take(CALLS_MAX).map(|side| call(&side.dot, &side.meta)).collect()
        }
    };
    let (mut seen, mut calls) = (BTreeSet::new(), BTreeMap::new());
    let keys = group.iter().flat_map(|member| slots(identity, member.subject));
    for (side, _) in keys.flat_map(|key| doubted(identity, &key)) {
        if seen.insert(name(&side.dot)) {
            let made = &side.meta.call;
            let like = (made.author.principal, &*made.action, side.dot.actor);
            let known = calls
                .entry(like)
                .or_insert_with(|| v1::CauseCall { count: 0, ..call(&side.dot, &side.meta) });
            (known.count, known.at_ms) = (known.count + 1, known.at_ms.min(side.meta.hlc.ms()));
        }
    }
    let kinds = group.iter().filter_map(|member| identity.inbox().kind_of(member.subject));
    Some(v1::ConflictCause {
        id: first.cause.to_string(),
        account_id: first.account.to_string(),
        kind: first.race.word().to_owned(),
        changes,
        doubted_calls: calls.into_values().take(CALLS_MAX).collect(),
        doubted_call_count: count(seen.len()),
        conflict_count: count(group.len()),
        withholding_count: count(kinds.filter(|kind| withholds_access(*kind)).count()),
    })
}

fn call(identity: &dyn Merged, account: AccountId, dot: &Dot, meta: &Meta) -> v1::CauseCall {
    v1::CauseCall {
        node: dot.actor.0,
        author: author(identity, account, meta),
        action: show::cut(&meta.call.action),
        at_ms: meta.hlc.ms(),
        count: 1,
    }
}

/// Returns the ARN of a call's author, or its unique id if it was deleted.
fn author(identity: &dyn Merged, account: AccountId, meta: &Meta) -> String {
    if let Some(holder) = crate::console::link::holder(&meta.call.action) {
        return holder;
    }
    let id = meta.call.author.principal;
    // The root user of the management account can doubt the writes of a member account.
    let manager = identity.organization().map(crate::Organization::management);
    let manager = manager.filter(|manager| UniqueId::root(*manager) == id);
    let account = manager.or_else(|| identity.index().account_of(id)).unwrap_or(account);
    show::known_arn(identity, Entity { account, id }).unwrap_or_else(|| id.to_string())
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
