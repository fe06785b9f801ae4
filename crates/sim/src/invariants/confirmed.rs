//! What a wait for the stage `confirmed` is told of a name holds: who is told that it is confirmed
//! has it alone, and nobody is told the opposite, anywhere, ever. In the end everybody is told.
//!
//! **Invariants.** Nothing is promised of a name that was given up somewhere.
//!
//! **Must not know:** how names are decided.

use std::{collections::BTreeMap, sync::Arc};

use crdt::{Dot, VersionVector, covers};
use identity::{ConflictKind, Identity, NameKey, NameVerdict, NamesOf};
use model::{Key, UniqueId};
use wire::{Message as _, transaction::Transaction, v1};

use super::Invariant;
use crate::{
    fact::{Fact, View},
    load,
};

#[derive(Default)]
pub(super) struct Confirmed {
    given: Vec<Given>,
    /// What each host had, and knew of names, when it was last asked.
    asked: BTreeMap<usize, (VersionVector, Arc<identity::Names>)>,
}

/// A name that a write gave, and that was not given up.
struct Given {
    dot: Dot,
    name: NameKey,
    id: UniqueId,
    /// The first host that told of it, and whether it said confirmed.
    told: Option<(usize, bool)>,
}

impl Invariant for Confirmed {
    fn name(&self) -> &'static str {
        "a name that is called confirmed is"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        if view.hosts.iter().any(|host| host.damaged) {
            return Ok(());
        }
        if let Fact::Applied { at, transaction } = fact
            && view.hosts[*at].id == transaction.dot.actor
        {
            self.note(transaction);
        }
        if let Fact::Handled { at } = fact
            && let Some(node) = &view.hosts[*at].node
        {
            let has = (node.vector().clone(), Arc::clone(node.control().names()));
            let same = |(vector, names): &(_, _)| *vector == has.0 && Arc::ptr_eq(names, &has.1);
            if !self.asked.get(at).is_some_and(same) {
                self.asked.insert(*at, has);
                self.ask(*at, node.identity())?;
            }
        }
        if let Fact::Healed { .. } = fact {
            for (at, host) in view.present() {
                host.node.iter().try_for_each(|node| self.all_are_told(at, node.identity()))?;
            }
        }
        Ok(())
    }
}

impl Confirmed {
    fn note(&mut self, transaction: &Transaction) {
        let dot = transaction.dot;
        // A crash has taken what had this dot before, and nobody had heard of it.
        self.given.retain(|given| given.dot != dot);
        for (id, name) in transaction.writes.iter().filter_map(name_given) {
            // Who is named anew claims anew.
            self.given.retain(|given| given.id != id);
            if load::names().any(|fought| fought == name) {
                self.given.push(Given { dot, name, id, told: None });
            }
        }
    }

    fn ask(&mut self, at: usize, identity: &Identity) -> Result<(), String> {
        let is_here = |given: &Given| covers(identity.state().vector(), &given.dot);
        let has = |given: &Given| identity.bearers(&given.name).contains_key(&given.id);
        self.given.retain(|given| !is_here(given) || has(given));
        for given in &mut self.given {
            let is_confirmed = match identity.name_verdict(&NamesOf::Write(given.dot)) {
                NameVerdict::Provisional => continue,
                NameVerdict::Confirmed => true,
                NameVerdict::Lost(_) => false,
            };
            let (Given { dot, name, id, .. }, fold) = (&*given, &given.name.fold);
            let holder = identity.holder(name);
            if is_confirmed != (holder == Some(*id)) {
                let told = if is_confirmed { "confirmed" } else { "lost" };
                return Err(format!("host {at}: `{fold}` of {id}, {dot:?}, is {told}: {holder:?}"));
            }
            if let Some((first, _)) = given.told.filter(|(_, told)| *told != is_confirmed) {
                return Err(format!("hosts {first} and {at} tell the opposite of `{fold}`, {id}"));
            }
            given.told.get_or_insert((at, is_confirmed));
        }
        Ok(())
    }

    fn all_are_told(&self, at: usize, identity: &Identity) -> Result<(), String> {
        let here = self.given.iter().filter(|given| covers(identity.state().vector(), &given.dot));
        for Given { dot, name, id, told: _ } in here {
            if identity.name_verdict(&NamesOf::Write(*dot)) == NameVerdict::Provisional {
                return Err(format!("host {at}: `{}` of {id} stays provisional", name.fold));
            }
        }
        Ok(())
    }
}

/// Whom a write gives which name.
fn name_given(write: &crdt::Write) -> Option<(UniqueId, NameKey)> {
    let Key { account, id, field } = Key::from_bytes(&write.key).ok()?;
    if ConflictKind::of(field.tag) != ConflictKind::Name {
        return None;
    }
    let text = v1::Text::decode(write.value.as_deref()?).ok()?.text;
    Some((id, NameKey::new(account, id.kind()?, &text)))
}
