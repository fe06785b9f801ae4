//! Selects the conflicts of a decision by their cause, and by the author and node of their calls.
//!
//! **Invariants.** A decision about some doubted calls never keeps or rejects another doubted
//! call's write to the same slot. That conflict stays open.

use std::collections::BTreeSet;

use crdt::{NodeId, Sibling, Value};
use model::{AccountId, Key, UniqueId};
use wire::transaction::Meta;

use super::{
    CauseId, Decision, Member, Race, doubted,
    plan::{agreed, sound},
    slots,
};
use crate::{
    Identity, Merged,
    merge::inbox::Subject,
    reader::names::Contenders,
    resolution::caller,
    state::{
        entity::Entity,
        field::{self, HEAD, NAME},
    },
};

const OTHER_CALLER: &str = "a doubted call outside the selection changed this item too: decide on \
    its whole cause, or resolve this conflict by itself";
const TWO_DECISIONS: &str = "decisions at two nodes disagree on this item: choose one with \
    `writ conflicts keep --races --node NODE`";
const RENAMED: &str = "it lost the name in a rename, so it is no duplicate: rename it again";

/// The calls that a decision is about. A call must match every field that is set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The cause of the calls' conflicts.
    pub cause: Option<CauseId>,
    /// The author, or the principal behind the author's session.
    pub author: Option<UniqueId>,
    /// The name of the author's session.
    pub session_name: Option<String>,
    /// The node that accepted the calls.
    pub node: Option<NodeId>,
}

/// The slots that a decision writes to resolve one conflict, or the obstacle.
pub(super) type Outcome = Result<Vec<(Key, Option<Value>)>, &'static str>;

impl From<CauseId> for Selection {
    fn from(cause: CauseId) -> Self {
        Self { cause: Some(cause), ..Self::default() }
    }
}

impl Identity {
    /// Returns the callers in an account's open conflicts that have this name, ARN, resource part
    /// of an ARN or unique id. A deleted caller has its last ARN.
    pub fn callers_in_conflicts(&self, account: AccountId, text: &str) -> Vec<UniqueId> {
        let keys = self.inbox().of(account).flat_map(|(_, subject)| slots(self, subject));
        let sides = keys.flat_map(|key| self.slot(&key.to_bytes()));
        let all = BTreeSet::from_iter(sides.flat_map(|side| caller::principals(&side.meta)));
        let is_named = |id: &UniqueId| {
            let last = caller::last_arn(self, caller::locate(self, account, *id));
            let arn = last.unwrap_or_else(|| caller::principal(self, account, *id));
            let ends = [arn.splitn(6, ':').nth(5), arn.rsplit('/').next()];
            id.as_str() == text || arn == text || ends.contains(&Some(text))
        };
        all.into_iter().filter(is_named).collect()
    }
}

impl Selection {
    /// Returns true if a selected call made this write.
    pub(super) fn has(&self, side: &Sibling<Meta>) -> bool {
        let Self { cause: _, author, session_name, node } = self;
        let name = caller::holder(&side.meta).map(|holder| &*holder.name);
        node.is_none_or(|node| node == side.dot.actor)
            && author.is_none_or(|author| caller::principals(&side.meta).any(|id| id == author))
            && session_name.as_deref().is_none_or(|wanted| name == Some(wanted))
    }

    /// Returns the conflict as a decision treats it, if the decision is about it.
    pub(super) fn select<'a>(
        &self,
        identity: &'a dyn Merged,
        mut member: Member<'a>,
        decision: Decision,
    ) -> Option<Member<'a>> {
        if decision == Decision::SelectedSide
            && let Some(sides) = raced_decisions(identity, member.subject)
        {
            member.race = Race::Calls(sides);
        }
        self.covers(identity, &member, decision).then_some(member)
    }

    /// A named cause is covered even if the decision does not fit it, so that the plan can say so.
    fn covers(&self, identity: &dyn Merged, member: &Member<'_>, decision: Decision) -> bool {
        if let Some(cause) = self.cause
            && (cause != member.cause || *self == cause.into())
        {
            return cause == member.cause;
        }
        match (member.race, decision) {
            (Race::Doubt, Decision::Keep | Decision::Reject) => {
                doubted_writes(identity, member).any(|side| self.has(side))
            }
            (Race::Calls(sides), Decision::SelectedSide) => sides.iter().any(|side| self.has(side)),
            (Race::Other, Decision::Delete) => !self.losers(identity, member.subject).is_empty(),
            (Race::Doubt | Race::Calls(_) | Race::Other, _) => self.cause.is_some(),
        }
    }

    /// Returns the outcome of a decision for a conflict that it covers.
    pub(super) fn outcome(
        &self,
        identity: &dyn Merged,
        member: &Member<'_>,
        decision: Decision,
    ) -> Outcome {
        match (member.race, member.subject, decision) {
            (Race::Other, subject, Decision::Delete) => {
                let delete = |own @ Entity { account, id }| {
                    let mut names = identity.slot(&NAME.key_array(own)).iter();
                    match names.any(|side| side.meta.call.action.starts_with("Update")) {
                        true => Err(RENAMED),
                        false => Ok((Key::new(account, id, HEAD.tag(), ""), None)),
                    }
                };
                self.losers(identity, subject).into_iter().map(delete).collect()
            }
            (Race::Calls(sides), Subject::Slot(key), Decision::SelectedSide) => {
                let value = agreed(sides.iter().filter(|side| self.has(side)))?;
                Ok(Vec::from_iter(value.map(|value| (key.clone(), value))))
            }
            (Race::Doubt, ..) if !doubted_writes(identity, member).all(|side| self.has(side)) => {
                Err(raced_decisions(identity, member.subject)
                    .map_or(OTHER_CALLER, |_| TWO_DECISIONS))
            }
            _ => match member.result(identity, decision) {
                Ok((key, value)) => Ok(vec![(key.clone(), value)]),
                Err(_) if raced_decisions(identity, member.subject).is_some() => Err(TWO_DECISIONS),
                Err(obstacle) => Err(obstacle),
            },
        }
    }

    /// Returns the quarantined entities that a selected call gave their name.
    fn losers(&self, identity: &dyn Merged, subject: &Subject) -> Vec<Entity> {
        let Subject::Rivals(name) = subject else { return Vec::new() };
        let Contenders::Quarantined { mut lost, holder: _ } = identity.contenders(name) else {
            return Vec::new();
        };
        lost.retain(|it| identity.slot(&NAME.key_array(*it)).iter().all(|side| self.has(side)));
        lost
    }
}

/// Returns the doubted writes to a slot, without those that only re-assert an entity's existence or
/// ARN, as each change of its parts does.
pub(super) fn own_writes<'a>(identity: &'a dyn Merged, key: &Key) -> Vec<&'a Sibling<Meta>> {
    let mut sides = Vec::from_iter(doubted(identity, key).map(|(side, _)| side));
    if field::rules(key.field.tag).identifies() {
        let mut values =
            BTreeSet::from_iter(sound(identity, key).map(|side| side.value.as_deref()));
        let mut own = sides.clone();
        own.sort_by_key(|side| side.meta.hlc);
        own.retain(|side| side.value.is_none() || values.insert(side.value.as_deref()));
        // A re-assertion alone can keep a deleted entity in conflict.
        sides = if own.is_empty() { sides } else { own };
    }
    sides
}

/// Returns a slot's last writes if all are decisions of valid callers, and only other decisions
/// doubt them. A kept part doubts the deletion of its entity, but the two are still a race.
fn raced_decisions<'a>(identity: &'a dyn Merged, subject: &Subject) -> Option<&'a [Sibling<Meta>]> {
    let Subject::Slot(key) = subject else { return None };
    let (bytes, doubts) = (key.to_bytes(), identity.doubts());
    let is_decision = |meta: &Meta| meta.call.action.starts_with("ResolveConflict");
    let stored = identity.state().get(&bytes);
    let mut doubted =
        stored.iter().filter(|it| doubts.doubter(&bytes, &it.dot).is_some()).peekable();
    let is_race = stored.iter().all(|side| is_decision(&side.meta))
        && doubted.peek().is_some()
        && doubted.all(|side| {
            doubts.doubters(&bytes, &side.dot).all(|it| is_decision(&it.meta))
                && doubts.is_authorized(identity.contents(), &side.dot)
        });
    is_race.then_some(stored)
}

fn doubted_writes<'a>(
    identity: &'a dyn Merged,
    member: &Member<'_>,
) -> impl Iterator<Item = &'a Sibling<Meta>> + use<'a> {
    slots(identity, member.subject).into_iter().flat_map(move |key| own_writes(identity, &key))
}
