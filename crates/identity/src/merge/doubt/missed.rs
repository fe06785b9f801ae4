//! Makes a missed removal doubt the concurrent call that gave its item.
//!
//! The removal's node lacked the entity, and authorized the call for a guessed ARN without tags.
//! So each node evaluates the removal's record again, for the entity as the other call left it.
//!
//! **Invariants.** The result depends only on the two transactions and on those that they had seen.

use std::collections::BTreeSet;

use crdt::{Dot, Name, State, Value, VersionVector, advance};
use model::{Key, KeyRef, UniqueId};
use wire::{Message, transaction::Meta, v1};

use super::{
    Doubts, Unsettled, documents::Documents, possible::Outlook, recheck::is_refused, when::Cause,
};
use crate::{
    authz::privileged,
    merge::{
        fact::Fact,
        level4::locked_out::is_locked_out,
        marker::{self, Marker},
        record::{Decision, Record},
        reliance::{fact_in, fact_key},
    },
    state::{
        entity::{Entity, arn},
        field::{NAME, PATH, TAG},
    },
};

/// A missed removal, and a concurrent transaction that follows one of its markers.
pub(super) type Race = (Name, Name);

impl Doubts {
    /// Returns the races between a transaction and the unstable ones that are concurrent with it.
    pub(super) fn missed_races(&self, dot: Name, transaction: &Unsettled) -> BTreeSet<Race> {
        let (mut races, deps) = (BTreeSet::new(), &transaction.seen(dot));
        let claims = transaction.changes.iter().map(|(id, _)| (*id, &self.resting, true));
        let follows = transaction.rests.iter().map(|id| (*id, &self.changing, false));
        for (id, others, is_removal) in claims.chain(follows).filter(|it| marker::is_missed(it.0)) {
            let first = |node| deps.get(&node).max(self.stable.get(&node)) + 1;
            let unheard =
                others.nodes(id).flat_map(|node| others.of_node(id, node, first(node)..=u64::MAX));
            for other in unheard.filter(|other| other.0 != dot.0) {
                if self.unsettled.get(&other).is_some_and(|it| it.seen(other).get(&dot.0) < dot.1) {
                    races.insert(if is_removal { (dot, other) } else { (other, dot) });
                }
            }
        }
        races
    }

    /// Doubts the writes that the removal would have undone.
    pub(super) fn doubt_missed(
        &mut self,
        context: (&State<Meta>, &Documents<'_>),
        race @ (removal, giver): Race,
        stale: &mut BTreeSet<Box<[u8]>>,
    ) {
        let both = self.unsettled.get(&removal).cloned().zip(self.unsettled.get(&giver).cloned());
        let Some((claims, follows)) = both else { return };
        let cause = Cause::of(removal, &claims.meta);
        for (owner @ Entity { account, .. }, fact) in follows.keys.iter().filter_map(fact_in) {
            let Fact::UnlessMissed(item) = fact else { continue };
            let mut words = item.splitn(4, ' ');
            let claimed = words.next().and_then(|hash| Marker::Missed(hash).id());
            if !claims.changes.iter().any(|(id, _)| Some(*id) == claimed)
                || self.is_out_of_reach(context, race, owner)
            {
                continue;
            }
            let mut slot = || {
                let (id, tag) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
                Some(Key::new(account, id, tag, words.next()?).to_bytes())
            };
            let Some(slot) = slot() else {
                self.doubt(giver, &cause, stale);
                continue;
            };
            if spares(&claims, &slot) {
                continue;
            }
            if self.past.doubt(&slot, &Dot::new(giver.0, giver.1), &cause) {
                self.newly.dots.push(giver);
                stale.insert(slot);
            }
            self.add_rival(giver, removal, stale);
        }
    }

    /// Returns true if the removal would have been refused right after the other transaction.
    /// Without both records, the node cannot tell.
    fn is_out_of_reach(
        &self,
        (state, documents): (&State<Meta>, &Documents<'_>),
        (removal, giver): Race,
        owner: Entity,
    ) -> bool {
        let (Some(claims), Some(follows)) =
            (self.unsettled.get(&removal), self.unsettled.get(&giver))
        else {
            return false;
        };
        let Some(record) = Record::among(claims.keys.iter()).filter(|_| follows.has_record())
        else {
            return false;
        };
        let deps = &claims.seen(removal);
        let mut before: VersionVector = deps.clone();
        let seen = follows.seen(giver).into_iter().chain([Dot::new(giver.0, giver.1)]);
        seen.for_each(|dot| advance(&mut before, dot));
        let outlook = Outlook {
            doubts: self,
            state,
            own: Some(removal),
            deps,
            before: &before,
            counts_rivals: true,
        };
        let credential = &claims.meta.call.author.credential;
        let has_ended = if claims.keys.iter().filter_map(fact_in).any(|it| it.1 == Fact::WhileValid)
        {
            outlook.ends_credential(claims)
        } else {
            let mut callers = record.decisions.iter().map(|it| (it.principal, credential));
            callers.any(|it| is_locked_out(state, it, |key| least_bytes(outlook, key)))
        };
        let mut requests = record.decisions.iter().filter(|it| it.action != privileged::PROBE);
        has_ended
            || requests
                .any(|it| is_refused(outlook, documents, &record, &about(outlook, it, owner)))
    }
}

/// Returns true if a missed replacement lists the user of a membership's slot.
fn spares(removal: &Unsettled, slot: &[u8]) -> bool {
    KeyRef::from_bytes(slot).is_ok_and(|KeyRef { account, id, .. }| {
        let listed = fact_key(account, UniqueId::root(account), Fact::Spares(id));
        removal.keys.iter().any(|key| *key == *listed)
    })
}

/// Returns a decision with the entity's own ARN and tags.
fn about(outlook: Outlook<'_>, decision: &Decision, Entity { account, id }: Entity) -> Decision {
    let text = |key: Box<[u8]>| Some(least::<v1::Text>(outlook, &key)?.text);
    let own = || {
        Some(arn(account, id.kind()?, &text(PATH.key(account, id))?, &text(NAME.key(account, id))?))
    };
    let mut decision = Decision { target: None, ..decision.clone() };
    decision.resource = own().map_or(decision.resource, |arn| arn.to_string());
    decision.keys.replace_resource_tags(|tag| {
        let tag = least::<v1::Tag>(outlook, &TAG.key_of(account, id, tag));
        tag.map(|tag| tag.value).into_iter().collect()
    });
    decision
}

fn least<M: Message + Default>(outlook: Outlook<'_>, key: &[u8]) -> Option<M> {
    M::decode(&**least_bytes(outlook, key)?).ok()
}

/// Returns the least of the values that the preceding transactions left in a slot.
fn least_bytes<'a>(outlook: Outlook<'a>, key: &[u8]) -> Option<&'a Value> {
    let values = outlook.earlier(key).into_iter().filter(|(_, when)| when.is_always());
    values.filter_map(|(value, _)| value).min_by_key(|value| &***value)
}
