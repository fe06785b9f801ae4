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
    CauseId, Member, Race, Selection, describe, doubted, members, obstacles, reject,
    resolve::BATCH_MAX, selection::Outcome, warnings, wholes,
};
use crate::{
    ConflictId, ConflictKind, Listing, Merged, Page,
    merge::{creation, inbox::Subject},
    recycle_bin::{raced::DoubtedStep, twins},
    resolution::{
        caller, consequences, show,
        side::is_secret_known,
        ways::{self, Slot},
    },
    state::{
        entity::Entity,
        field::{ACCESS_KEY, HEAD, NAME, POLICY_VERSION, USER_DISABLED},
    },
};

/// The most parts that the preview of one deletion names.
const PARTS_SHOWN_MAX: usize = 20;

const DISAGREES: &str = "another call changed this item too: resolve this conflict by itself";
const NO_SUCH_SIDE: &str = "the decision does not fit this conflict";
const STAYS_DISABLED: &str = "; the user is disabled, as a concurrent call asked";
const MOVES: &str = "; the restriction moves to the undeleted entity";
const LOSES_CHANGE: &str = "the undelete lacks a concurrent change of the deleted entity, such as \
    a tag: reject it, and undelete again";
pub(super) const NO_WAY: &str = "no resolution can write this value";
const REPEAT_REMOVAL: &str =
    "undoing the rename would lose the removal: repeat the removal, and then keep the rename";

/// An administrator's decision about all selected conflicts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Decision {
    /// The doubted calls take effect.
    Keep,
    /// The doubted calls are undone.
    Reject,
    /// Of calls that are not doubted, the one with this number takes effect. The first is 1.
    Side(usize),
    /// Of calls that are not doubted, the selected one takes effect.
    SelectedSide,
    /// The quarantined entities that the selected calls named are deleted.
    Delete,
}

/// The selected conflicts that a preview covers, with the result of a decision for each.
pub struct Plan<'a> {
    identity: &'a dyn Merged,
    members: Vec<Member<'a>>,
    selection: Selection,
    decision: Decision,
}

/// The value that each slot gets. `None` removes it.
pub(crate) type Results = BTreeMap<Key, Option<Value>>;

impl<'a> Plan<'a> {
    /// Collects the conflicts of one cause that a node showed when it had applied just `previewed`.
    pub fn new(
        identity: &'a dyn Merged,
        (account, cause): (AccountId, CauseId),
        decision: Decision,
        previewed: &VersionVector,
    ) -> Self {
        Self::select(identity, (account, cause.into()), decision, previewed)
    }

    /// Collects the selected conflicts of any number of causes, in one pass over the inbox.
    pub fn select(
        identity: &'a dyn Merged,
        (account, selection): (AccountId, Selection),
        decision: Decision,
        previewed: &VersionVector,
    ) -> Self {
        let selected = members(identity, Some(account))
            .filter_map(|member| selection.select(identity, member, decision));
        let members = selected.filter(|member| member.is_covered(identity, previewed)).collect();
        Self { identity, members, selection, decision }
    }

    /// Describes the selected calls. Returns `None` if none of their conflicts is open.
    pub fn cause(&self) -> Option<v1::ConflictCause> {
        describe(self.identity, &self.members, &self.selection)
    }

    /// Returns the number of conflicts.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// Returns the reason if the decision cannot apply to this kind of cause.
    pub fn misfit(&self) -> Option<String> {
        let first = self.members.first()?;
        let is_quarantine =
            self.identity.inbox().kind_of(first.subject) == Some(ConflictKind::Quarantined);
        match (first.race, self.decision) {
            (Race::Doubt, Decision::Keep | Decision::Reject)
            | (Race::Calls(_), Decision::SelectedSide) => None,
            (Race::Doubt, _) => {
                Some("these calls are doubted: keep or reject them, without a side".to_owned())
            }
            (Race::Other, Decision::Delete) if !is_quarantine => {
                Some("no entity of this cause has lost its name".to_owned())
            }
            (Race::Other, _) => None,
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
        let outcomes = self.outcomes(self.decision);
        let all = self.members.iter().zip(&outcomes).map(|one| (one.0.id.to_string(), one));
        let (Listing { items, next }, results) = (page.cut(all), self.results_of(&outcomes));
        let item = |(member, outcome)| self.item(member, outcome, &results);
        Listing { items: items.into_iter().map(item).collect(), next }
    }

    /// Lists the principals and credentials that return, and the revocations that are undone.
    pub fn warnings(&self) -> v1::PreviewWarnings {
        warnings::of(self.identity, (&self.members, self.decision), &self.results())
    }

    /// Returns the conflicts that have a result, in batches. A batch rarely depends on a later one.
    pub fn batches(&self) -> Vec<Vec<ConflictId>> {
        let mut stages: BTreeMap<_, Vec<ConflictId>> = BTreeMap::new();
        for (member, outcome) in self.members.iter().zip(self.outcomes(self.decision)) {
            if let Some((key, value)) = outcome.iter().flatten().next() {
                // A later cause against one kept call must not withhold the others.
                let call = consequences::kept_call(self.identity, key, value.as_ref());
                stages.entry((Stage::of(key, value.as_ref()), call)).or_default().push(member.id);
            }
        }
        stages.values().flat_map(|ids| ids.chunks(BATCH_MAX).map(<[_]>::to_vec)).collect()
    }

    /// Returns the slots that the decision writes, with the parts of each entity that it deletes.
    pub(crate) fn results(&self) -> Results {
        self.results_of(&self.outcomes(self.decision))
    }

    /// Returns the results of each other decision.
    pub(crate) fn alternatives(&self) -> Vec<Results> {
        let sides = self.members.iter().map(|member| match member.race {
            Race::Calls(sides) => sides.len(),
            Race::Doubt | Race::Other => 0,
        });
        let all = match self.members.first().map(|member| member.race) {
            Some(Race::Doubt) => vec![Decision::Keep, Decision::Reject],
            _ => (1..=sides.max().unwrap_or_default()).map(Decision::Side).collect(),
        };
        let others = all.into_iter().filter(|other| *other != self.decision);
        others.map(|other| self.results_of(&self.outcomes(other))).collect()
    }

    pub(crate) fn identity(&self) -> &'a dyn Merged {
        self.identity
    }

    /// Returns one outcome for each member.
    fn outcomes(&self, decision: Decision) -> Vec<Outcome> {
        let Self { identity, members, selection, decision: _ } = self;
        let mut all =
            Vec::from_iter(members.iter().map(|it| selection.outcome(*identity, it, decision)));
        obstacles::add(*identity, members, &mut all);
        all
    }

    fn results_of(&self, outcomes: &[Outcome]) -> Results {
        let identity = self.identity;
        let mut results: Results = outcomes.iter().flatten().flatten().cloned().collect();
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

    fn item(
        &self,
        member: &Member<'_>,
        outcome: &Outcome,
        results: &Results,
    ) -> v1::PlannedResolution {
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
            match (member.race, outcome) {
                (Race::Doubt, _) => item.obstacle = format!("if it outlasts the others, {calls}"),
                (_, Ok(heads)) => self.add_deletions(heads, &mut item),
                (_, Err(NO_WAY)) => item.obstacle = calls,
                (_, Err(obstacle)) => item.obstacle = (*obstacle).to_owned(),
            }
            return item;
        };
        let slot = Slot::of(key);
        let is_removed = |whole: Key| matches!(results.get(&whole), Some(None));
        let value = match (results.get(key), outcome) {
            _ if wholes(key).any(is_removed) => {
                return v1::PlannedResolution { result: "removed".to_owned(), ..item };
            }
            (Some(value), _) => value.as_ref(),
            (None, Err(obstacle)) => {
                return v1::PlannedResolution { obstacle: (*obstacle).to_owned(), ..item };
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
            self.add_parts(slot.entity, &mut item);
        }
        let mut kept = doubted(identity, key).filter(|(side, _)| side.value.as_ref() == value);
        if let Some((side, _)) = kept.next().filter(|it| is_secret_known(identity, key, it.0)) {
            item.secret_known_to = caller::person(identity, key.account, &side.meta);
        }
        item
    }

    /// Describes the deletion of the entities that lost one name.
    fn add_deletions(&self, heads: &[(Key, Option<Value>)], item: &mut v1::PlannedResolution) {
        let ids = Vec::from_iter(heads.iter().map(|(head, _)| head.id.as_str()));
        item.result = format!("the quarantined {} is deleted", ids.join(" and "));
        for slot in heads.iter().map(|(head, _)| Slot::of(head)) {
            let deletion = ways::way(self.identity, &slot, None);
            item.actions.extend(deletion.into_iter().flat_map(|way| way.actions()));
            self.add_parts(slot.entity, item);
        }
    }

    /// Adds the parts that go with a deleted entity, and their actions. The plan's other conflicts
    /// are items of their own.
    fn add_parts(&self, entity: Entity, item: &mut v1::PlannedResolution) {
        let identity = self.identity;
        // The members are in the order of their ids.
        let is_member = |id| self.members.binary_search_by_key(&id, |member| member.id).is_ok();
        let mut parts = ways::parts(identity, entity);
        parts.retain(|it| {
            !identity.inbox().id_of(&Subject::Slot(it.clone())).is_some_and(is_member)
        });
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
