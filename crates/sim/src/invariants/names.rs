//! A confirmed name has one holder, until that gives it up, and at no node two may use one name. In
//! the end every name is decided, everywhere alike, and whoever has one may use it.
//!
//! **Must not know:** who claimed what when.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{VersionVector, covers};
use identity::{Claim, Identity, NameKey};
use model::UniqueId;

use super::Invariant;
use crate::{
    fact::{Fact, View},
    load,
};

#[derive(Default)]
pub(super) struct Names {
    /// Who was confirmed.
    holders: BTreeMap<NameKey, Claim>,
    /// Who of those was somewhere seen to have given its name up. A call that raced that may bring
    /// it back, but not the name.
    given_up: BTreeSet<(NameKey, UniqueId)>,
    /// What each host had when it was last asked for those.
    asked: BTreeMap<usize, VersionVector>,
    /// Each host's start, log position and control version at its last check. Its state changes
    /// only with these, and most inputs are heartbeats.
    checked: BTreeMap<usize, (u64, u64, usize)>,
    seen: Option<Arc<identity::Names>>,
}

impl Invariant for Names {
    fn name(&self) -> &'static str {
        "a name has one holder"
    }

    fn see(&mut self, view: View<'_>, fact: &Fact<'_>) -> Result<(), String> {
        // What a damaged state claims nobody can foresee.
        if view.hosts.iter().any(|host| host.damaged) {
            return Ok(());
        }
        if let Fact::Handled { at } = fact {
            if let Some(node) = &view.hosts[*at].node {
                self.note_given_up(*at, node.identity());
                let state = (view.hosts[*at].run, node.applied_lsn(), view.hosts[*at].version);
                if self.checked.insert(*at, state) != Some(state) {
                    at_most_one_uses(*at, node.identity())?;
                }
            }
            self.decided(view)?;
        }
        if let Fact::Healed { .. } = fact {
            self.decided(view)?;
            healed(view)?;
        }
        Ok(())
    }
}

impl Names {
    fn note_given_up(&mut self, at: usize, identity: &Identity) {
        let vector = identity.state().vector();
        if self.asked.get(&at) == Some(vector) {
            return;
        }
        self.asked.insert(at, vector.clone());
        for (name, Claim { id, dot }) in &self.holders {
            if covers(vector, dot) && !identity.bearers(name).contains_key(id) {
                self.given_up.insert((name.clone(), *id));
            }
        }
    }

    /// Looks at what the control plane has decided since.
    fn decided(&mut self, view: View<'_>) -> Result<(), String> {
        let names = view.control.names();
        if self.seen.as_ref().is_some_and(|seen| Arc::ptr_eq(seen, names)) {
            return Ok(());
        }
        self.seen = Some(Arc::clone(names));
        self.ask_all(view);
        for (name, decision) in &names.decisions {
            let Some(holder) = decision.holder else { continue };
            let before = self.holders.insert(name.clone(), holder);
            let Some(before) = before.filter(|before| before.id != holder.id) else { continue };
            if !self.given_up.contains(&(name.clone(), before.id)) {
                let (fold, was, is) = (&name.fold, before.id, holder.id);
                return Err(format!("`{fold}` went from {was} to {is}, and nobody gave it up"));
            }
            self.given_up.remove(&(name.clone(), holder.id));
        }
        // Who was confirmed just now may have given its name up before.
        self.ask_all(view);
        Ok(())
    }

    fn ask_all(&mut self, View { hosts, control, .. }: View<'_>) {
        self.asked.clear();
        for (at, host) in hosts.iter().enumerate() {
            match &host.node {
                Some(node) => self.note_given_up(at, node.identity()),
                None => {
                    if let Ok(node) = host.restarted(control) {
                        self.note_given_up(at, node.identity());
                    }
                }
            }
        }
    }
}

fn at_most_one_uses(at: usize, identity: &Identity) -> Result<(), String> {
    for name in load::names() {
        let users = users(identity, &name);
        if users.len() > 1 {
            return Err(format!("host {at}: `{}` is used by {users:?}", name.fold));
        }
    }
    Ok(())
}

fn users(identity: &Identity, name: &NameKey) -> BTreeSet<UniqueId> {
    let bearers = identity.bearers(name).into_iter();
    bearers.filter(|(_, usable)| *usable).map(|(id, _)| id).collect()
}

fn healed(view: View<'_>) -> Result<(), String> {
    for name in load::names() {
        let mut holders = BTreeSet::new();
        for (at, host) in view.present() {
            let Some(node) = &host.node else { continue };
            let identity = node.identity();
            let provisional = identity.provisional_names();
            if provisional > 0 {
                return Err(format!("host {at}: nothing is decided about {provisional} names"));
            }
            let holder = identity.holder(&name);
            holders.insert((holder, users(identity, &name)));
        }
        if holders.len() > 1 {
            return Err(format!("`{}` is held and used by {holders:?}", name.fold));
        }
    }
    Ok(())
}
