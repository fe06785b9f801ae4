//! Turns one decision about a cause into the value that each of its slots gets.
//!
//! **Invariants.** A decision chooses only between the calls of its cause and the state without
//! them. It leaves a conflict open if another call disagrees too, except that a deletion that is
//! beyond doubt stays.

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Sibling, Value, VersionVector};
use model::{AccountId, Key};
use wire::{transaction::Meta, v1};

use super::{
    CauseId, Member, Race, author, describe, doubted, members, reject, resolve::BATCH_MAX,
};
use crate::{
    ConflictId, ConflictKind, Listing, Merged, Page,
    credentials::reencrypt::holds_secret,
    merge::{creation, inbox::Subject},
    recycle_bin::{raced::DoubtedStep, twins},
    resolution::{
        consequences, show,
        ways::{self, Slot},
    },
    state::{
        entity::Entity,
        field::{ACCESS_KEY, HEAD, NAME, POLICY_VERSION, USER_DISABLED},
    },
};

/// The most parts that the preview of one deletion names.
const PARTS_SHOWN_MAX: usize = 20;

const DISAGREES: &str = "another call changed this item too";
const NO_SUCH_SIDE: &str = "the decision does not fit this conflict";
const STAYS_DISABLED: &str = "; the user is disabled, as a concurrent call asked";
const MOVES: &str = "; the restriction moves to the undeleted entity";
const LOSES_CHANGE: &str = "the undelete lacks a concurrent change of the deleted entity, such as \
    a tag: reject it, and undelete again";
const NO_WAY: &str = "no resolution can write this value";
const REPEAT_REMOVAL: &str =
    "undoing the rename would lose the removal: repeat the removal, and then keep the rename";

/// An administrator's decision about all conflicts of one cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// The doubted calls take effect.
    Keep,
    /// The doubted calls are undone.
    Reject,
    /// Of calls that are not doubted, the one with this number takes effect. The first is 1.
    Side(usize),
}

/// The open conflicts of one cause that a preview covers, with the result of a decision for each.
pub struct Plan<'a> {
    identity: &'a dyn Merged,
    members: Vec<Member<'a>>,
    decision: Decision,
}

/// The value that each slot gets. `None` removes it.
pub(crate) type Results = BTreeMap<Key, Option<Value>>;

impl<'a> Plan<'a> {
    /// Collects the conflicts that a node showed when it had applied just `previewed`.
    pub fn new(
        identity: &'a dyn Merged,
        (account, cause): (AccountId, CauseId),
        decision: Decision,
        previewed: &VersionVector,
    ) -> Self {
        let is_own =
            |member: &Member<'_>| member.cause == cause && member.is_covered(identity, previewed);
        Self {
            identity,
            members: members(identity, Some(account)).filter(is_own).collect(),
            decision,
        }
    }

    /// Describes the cause. Returns `None` if none of its conflicts is open.
    pub fn cause(&self) -> Option<v1::ConflictCause> {
        describe(self.identity, &self.members)
    }

    /// Returns the number of conflicts.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// Returns the reason if the decision cannot apply to this kind of cause.
    pub fn misfit(&self) -> Option<String> {
        match (self.members.first()?.race, self.decision) {
            (Race::Doubt, Decision::Keep | Decision::Reject) | (Race::Other, _) => None,
            (Race::Doubt, Decision::Side(_)) => {
                Some("these calls are doubted: keep or reject them, without a side".to_owned())
            }
            (Race::Calls(sides), Decision::Side(number)) if (1..=sides.len()).contains(&number) => {
                None
            }
            (Race::Calls(sides), _) => Some(format!(
                "none of these calls is doubted: keep one side, from 1 to {}",
                sides.len()
            )),
        }
    }

    /// Describes one page of the conflicts, by id.
    pub fn items(&self, page: &Page) -> Listing<v1::PlannedResolution> {
        let all = self.members.iter().map(|member| (member.id.to_string(), member));
        let (Listing { items, next }, results) = (page.cut(all), self.results());
        Listing { items: items.into_iter().map(|one| self.item(one, &results)).collect(), next }
    }

    /// Returns the conflicts that have a result, in batches. A batch rarely depends on a later one.
    pub fn batches(&self) -> Vec<Vec<ConflictId>> {
        let mut stages: BTreeMap<_, Vec<ConflictId>> = BTreeMap::new();
        for member in &self.members {
            if let Ok((key, value)) = member.result(self.identity, self.decision) {
                // A later cause against one kept call must not withhold the others.
                let call = consequences::kept_call(self.identity, key, value.as_ref());
                stages.entry((Stage::of(key, value.as_ref()), call)).or_default().push(member.id);
            }
        }
        stages.values().flat_map(|ids| ids.chunks(BATCH_MAX).map(<[_]>::to_vec)).collect()
    }

    /// Returns the slots that the decision writes, with the parts of each entity that it deletes.
    pub(crate) fn results(&self) -> Results {
        self.results_of(self.decision)
    }

    /// Returns the results of each other decision.
    pub(crate) fn alternatives(&self) -> Vec<Results> {
        let all = match self.members.first().map(|member| member.race) {
            Some(Race::Doubt) => vec![Decision::Keep, Decision::Reject],
            Some(Race::Calls(sides)) => (1..=sides.len()).map(Decision::Side).collect(),
            Some(Race::Other) | None => Vec::new(),
        };
        let others = all.into_iter().filter(|other| *other != self.decision);
        others.map(|other| self.results_of(other)).collect()
    }

    pub(crate) fn identity(&self) -> &'a dyn Merged {
        self.identity
    }

    fn results_of(&self, decision: Decision) -> Results {
        let identity = self.identity;
        let chosen = self.members.iter().filter_map(|one| one.result(identity, decision).ok());
        // A value without a way can still be written together with its entity.
        let is_possible = |(key, value): &(&Key, Option<Value>)| {
            !creation::is_whole(key.field.tag)
                || ways::way(identity, &Slot::of(key), value.as_deref()).is_some()
        };
        let mut results: Results =
            chosen.filter(is_possible).map(|(key, value)| (key.clone(), value)).collect();
        let deleted = results.iter().filter(|(key, value)| is_deletion(key, value.as_ref()));
        let parts = deleted.flat_map(|(key, _)| ways::parts(identity, Slot::of(key).entity));
        let parts: Vec<Key> = parts.collect();
        results.extend(parts.into_iter().map(|part| (part, None)));
        let added =
            results.iter().flat_map(|(key, it)| consequences::of(identity, key, it.as_ref()));
        for (key, value) in Vec::from_iter(added) {
            // These replace a kept value. A removal stays, unless it enables a user.
            if key.field.tag == USER_DISABLED.tag() || results.get(&key) != Some(&None) {
                results.insert(key, Some(value));
            }
        }
        results
    }

    fn item(&self, member: &Member<'_>, results: &Results) -> v1::PlannedResolution {
        let (identity, shown) =
            (self.identity, show::conflict(self.identity, member.id, member.subject));
        let mut item = v1::PlannedResolution {
            id: member.id.to_string(),
            kind: shown.kind.word().to_owned(),
            noun: shown.entity.noun.to_owned(),
            name: shown.entity.name,
            arn: shown.entity.arn,
            field: shown.field,
            ..Default::default()
        };
        let Subject::Slot(key) = member.subject else {
            let actions: Vec<_> = shown.ways_out.into_iter().flat_map(|way| way.actions).collect();
            let calls = format!("call one of: {}", actions.join(", "));
            item.obstacle = match member.race {
                Race::Doubt => format!("if it outlasts the others, {calls}"),
                Race::Calls(_) | Race::Other => calls,
            };
            return item;
        };
        let slot = Slot::of(key);
        let is_removed = |whole: Key| matches!(results.get(&whole), Some(None));
        let value = match (results.get(key), member.result(identity, self.decision)) {
            _ if creation::wholes(key).any(is_removed) => {
                return v1::PlannedResolution { result: "removed".to_owned(), ..item };
            }
            (Some(value), _) => value.as_ref(),
            (None, Err(obstacle)) => {
                return v1::PlannedResolution { obstacle: obstacle.to_owned(), ..item };
            }
            (None, Ok(_)) => return v1::PlannedResolution { obstacle: NO_WAY.to_owned(), ..item },
        };
        match ways::way(identity, &slot, value.map(|value| &**value)) {
            _ if value.is_some() && creation::comes_with_whole(identity, key, results) => {}
            Some(way) => item.actions = way.actions(),
            None => return v1::PlannedResolution { obstacle: NO_WAY.to_owned(), ..item },
        }
        (item.result, item.document) = show::value(identity, &slot, value.map(|value| &**value));
        if !consequences::of(identity, key, value).is_empty() {
            item.result += if value.is_some() { STAYS_DISABLED } else { MOVES };
        }
        if is_deletion(key, value) {
            add_parts(identity, slot.entity, &mut item);
        }
        let mut kept = doubted(identity, key).filter(|(side, _)| side.value.as_ref() == value);
        if value.is_some()
            && is_credential(key)
            && !sound(identity, key).any(|side| side.value.as_ref() == value)
            && let Some((side, _)) = kept.next()
        {
            item.secret_known_to = author(identity, key.account, &side.meta);
        }
        item
    }
}

impl<'a> Member<'a> {
    /// Returns the conflict's slot and the value that a decision gives it, or the obstacle.
    pub(super) fn result(
        &self,
        identity: &dyn Merged,
        decision: Decision,
    ) -> Result<(&'a Key, Option<Value>), &'static str> {
        let Subject::Slot(key) = self.subject else { return Err(NO_WAY) };
        let value = match (self.race, decision) {
            (Race::Calls(sides), Decision::Side(number)) => {
                let side = number.checked_sub(1).and_then(|index| sides.get(index));
                side.ok_or(NO_SUCH_SIDE)?.value.clone()
            }
            (Race::Doubt, Decision::Reject) if is_missed_rename(identity, key) => {
                return Err(REPEAT_REMOVAL);
            }
            (Race::Doubt, Decision::Reject) => reject::value(identity, key)?,
            (Race::Doubt, Decision::Keep) if twins::newer_head(identity, key).is_some() => None,
            (Race::Doubt, Decision::Keep) => kept_unless_revoked(identity, key)?,
            (Race::Calls(_) | Race::Doubt | Race::Other, _) => return Err(NO_SUCH_SIDE),
        };
        Ok((key, value))
    }
}

/// The order of the resolutions. Removals free names and quotas, and an item needs its owner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Removals,
    Deletions,
    Entities,
    Credentials,
    Values,
}

impl Stage {
    fn of(key: &Key, value: Option<&Value>) -> Self {
        let tag = key.field.tag;
        match value {
            None if tag == HEAD.tag() => Self::Deletions,
            None => Self::Removals,
            Some(_) if tag == HEAD.tag() => Self::Entities,
            Some(_) if creation::is_whole(tag) || tag == POLICY_VERSION.tag() => Self::Credentials,
            Some(_) => Self::Values,
        }
    }
}

pub(super) fn is_deletion(key: &Key, value: Option<&Value>) -> bool {
    key.field.tag == HEAD.tag() && value.is_none()
}

/// Returns true if a slot holds the new name of an entity, and a removal under it found nothing.
fn is_missed_rename(identity: &dyn Merged, key: &Key) -> bool {
    key.field.tag == NAME.tag()
        && identity.doubts().has_missed_removal(&key.to_bytes())
        && identity.narrow(&HEAD, Slot::of(key).entity).is_some()
}

/// An undelete is kept as if it had followed the concurrent revocations.
fn kept_unless_revoked(identity: &dyn Merged, key: &Key) -> Result<Option<Value>, &'static str> {
    let creation = DoubtedStep::of(identity, &Key::new(key.account, key.id, NAME.tag(), ""));
    if creation.is_some_and(|step| step.loses_change()) {
        return Err(LOSES_CHANGE);
    }
    let (value, step) = (kept(identity, key)?, DoubtedStep::of(identity, key));
    Ok(value.filter(|value| step.is_none_or(|step| !step.is_revoked(key, value))))
}

/// Returns the value that a slot would have if no call were doubted.
fn kept(identity: &dyn Merged, key: &Key) -> Result<Option<Value>, &'static str> {
    let bytes = key.to_bytes();
    let stored = identity.state().get(&bytes);
    let is_stored = |side: &&Sibling<Meta>| {
        stored.iter().any(|one| one.dot == side.dot && one.value.is_some() == side.value.is_some())
    };
    let concurrent = agreed(sound(identity, key).filter(is_stored))?;
    if creation::is_whole(key.field.tag) && concurrent == Some(None) {
        return Ok(None);
    }
    let own = || doubted(identity, key).map(|(side, _)| side);
    // A view hides a stored re-encryption of a doubted secret.
    let newest = || own().max_by_key(|side| side.meta.hlc).map(|side| side.value.clone());
    let value = agreed(identity.slot(&bytes).iter().filter(is_stored))?.or_else(newest);
    value.filter(|value| own().any(|side| side.value == *value)).ok_or(DISAGREES)
}

/// Returns the sides of a slot that are not doubted.
pub(super) fn sound<'a>(
    identity: &'a dyn Merged,
    key: &Key,
) -> impl Iterator<Item = &'a Sibling<Meta>> + use<'a> {
    let key = key.to_bytes();
    identity
        .slot(&key)
        .iter()
        .filter(move |side| identity.doubts().doubter(&key, &side.dot).is_none())
}

/// Returns the value of all these sides, or `None` if there are no sides.
pub(super) fn agreed<'a>(
    mut sides: impl Iterator<Item = &'a Sibling<Meta>>,
) -> Result<Option<Option<Value>>, &'static str> {
    let Some(first) = sides.next() else { return Ok(None) };
    if sides.all(|side| side.value == first.value) {
        Ok(Some(first.value.clone()))
    } else {
        Err(DISAGREES)
    }
}

/// Returns true if the author of a write to this slot may hold a secret that it accepts.
fn is_credential(key: &Key) -> bool {
    let public = [
        ConflictKind::ServiceCredential,
        ConflictKind::LoginProfile,
        ConflictKind::SshPublicKey,
        ConflictKind::SigningCertificate,
        ConflictKind::InstanceRegistration,
        ConflictKind::InstanceKey,
    ];
    let kind = ConflictKind::of(key.field.tag);
    // The node generates a token key, and shows it to no caller.
    public.contains(&kind) || holds_secret(&key.to_bytes()) && kind != ConflictKind::TokenKey
}

/// Adds the parts that go with a deleted entity, and their actions. Parts that are in conflict are
/// items of their own.
fn add_parts(identity: &dyn Merged, entity: Entity, item: &mut v1::PlannedResolution) {
    let mut parts = ways::parts(identity, entity);
    parts.retain(|part| identity.inbox().id_of(&Subject::Slot(part.clone())).is_none());
    let ways = parts.iter().filter_map(|part| ways::way(identity, &Slot::of(part), None));
    item.actions.extend(ways.flat_map(|way| way.actions()).collect::<BTreeSet<_>>());
    for part in parts.iter().take(PARTS_SHOWN_MAX) {
        let slot = Slot::of(part);
        let owner = show::entity(identity, slot.entity);
        item.also_removes.push(match part.field.tag == ACCESS_KEY.tag() {
            true => format!("access key {}", owner.name),
            false => format!("{} {}: {}", owner.noun, owner.name, show::field(identity, &slot)),
        });
    }
    let more = parts.len().saturating_sub(PARTS_SHOWN_MAX);
    item.also_removes.extend((more > 0).then(|| format!("{more} more")));
}
