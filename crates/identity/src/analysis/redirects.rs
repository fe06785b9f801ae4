//! The tokens and the proxies' users that a change moves to another principal, because they find
//! their user by a name or an id.
//!
//! **Invariants.** A gain is listed under the new principal, and a loss under the old one. The
//! access of a user that could not act on the other side is in that user's own entry.

use std::collections::BTreeSet;

use model::{AccountId, Arn, Timestamp, UniqueIdKind};
use policy::{
    Layers,
    analysis::{Callers, Requests, TOKEN_ACTIONS, Texts},
    facts,
};

use super::{
    comparison::Comparison,
    phases::Phases,
    preview::Effect,
    probe::Probe,
    subject::{Subject, documents},
};
use crate::{
    Reader,
    authz::{effective::layers_with, ways_in::Opening},
    directory::{UserKey, indexed, keys_of, released},
    state::entity::Entity,
};

/// One caller, and its principal before and after a change.
#[derive(Debug)]
pub(super) struct Redirect {
    caller: String,
    actions: Texts,
    sides: [Option<Side>; 2],
    phases: Phases,
}

#[derive(Debug)]
struct Side {
    subject: Subject,
    /// Its ARN before the change, unless it is new.
    arn: Arn,
    /// It is a user that cannot act on the other side.
    has_own_entry: bool,
}

/// A name or id whose principal a change may alter.
#[derive(Debug, PartialEq)]
pub(super) enum Name {
    Known(UserKey),
    /// One that this user gave up. The state has only its hash.
    Former(Entity),
}

/// Returns the names of the changed users, with the entities to copy for them.
pub(super) fn names(
    original: &dyn Reader,
    states: [&dyn Reader; 2],
    changed: &BTreeSet<Entity>,
    ((account, now), openings): ((AccountId, Timestamp), &[&Opening]),
) -> (Vec<Name>, Vec<Entity>) {
    let (mut names, mut entities) = (Vec::new(), Vec::new());
    let users = changed.iter().filter(|it| it.id.kind() == Some(UniqueIdKind::User));
    for &user in users.filter(|_| !openings.is_empty()) {
        for key in states.into_iter().flat_map(|it| keys_of(it, user)) {
            entities.extend(indexed(original, account, &key));
            let name = Name::Known(key);
            names.extend((!names.contains(&name)).then_some(name));
        }
        names
            .extend(released::is_lifted(original, states, user, now).then_some(Name::Former(user)));
    }
    let roles = openings.iter().filter_map(|it| it.fallback.as_ref().filter(|_| !names.is_empty()));
    entities.extend(roles.filter_map(|it| original.find(account, UniqueIdKind::Role, it.as_str())));
    (names, entities)
}

impl Redirect {
    /// Returns `None` if the caller with this name keeps its principal.
    pub(super) fn read(
        states: [&dyn Reader; 2],
        asked @ (_, now): (AccountId, Timestamp),
        opening: &Opening,
        name: &Name,
    ) -> Option<Self> {
        let [before, after] = states;
        let (caller, pair) = match name {
            Name::Known(key) => {
                let caller = opening.caller_with(key)?;
                (caller, states.map(|it| (it, opening.principal_for(it, asked, key))))
            }
            Name::Former(user) => {
                let (issuer, own) = (&opening.issuer, after.face(*user).name);
                let fallback = opening.principal_for(after, asked, &UserKey::Name(String::new()));
                let caller = format!("a token of {issuer} with a former name or id of {own}");
                (caller, [(before, None), (after, fallback)])
            }
        };
        let [old, new] = pair.each_ref().map(|(_, caller)| caller.as_ref()?.entity());
        (old != new).then_some(())?;
        let phases = Phases::read(now, pair.each_ref(), &|(identity, caller), grants| {
            caller.as_ref().map_or(Some(Layers::default()), |it| layers_with(*identity, it, grants))
        })?;
        let sides = [(old, before, after), (new, after, before)].map(|(entity, own, other)| {
            let entity = entity?;
            let has_own_entry = !(other.may_exist(entity) && other.can_authenticate(entity));
            let arn = if before.may_exist(entity) { before } else { after }.face(entity).arn;
            Some(Side { subject: Subject::copy(own, entity, now)?, arn, has_own_entry })
        });
        let actions =
            Texts::Matching(opening.services.iter().map(|it| format!("{it}:*")).collect());
        Some(Self { caller, actions, sides, phases })
    }

    pub(super) fn effects(&self, comparison: &Comparison<'_>) -> Vec<(Arn, Effect)> {
        let Comparison { analyzer, scope, max, .. } = *comparison;
        let admits = |it: &Subject| {
            let probe = Probe::new(analyzer, scope);
            !it.is_role()
                || !probe.entries(it, Callers::All, &TOKEN_ACTIONS[..1]).is_empty()
                || probe.into_gaps() != Default::default()
        };
        let statements = self.phases.now.iter().flat_map(documents).flat_map(|it| it.statements());
        let reads_groups = statements.flat_map(|it| it.read_keys()).any(facts::is_of_groups);
        let compare = |(is_gain, own, other): (bool, &Option<Side>, &Option<Side>)| {
            let Side { subject: own, arn, .. } =
                own.as_ref().filter(|it| !it.has_own_entry && admits(&it.subject))?;
            let other = other.as_ref().map(|it| &it.subject);
            // The other side counts only if its access is certain: a role may refuse this token.
            let is_sure = !reads_groups && other.is_some_and(|it| !it.is_role());
            let mut effect = self.phases.effect(max, |from, layers| {
                let actions = self.actions.clone();
                let scope = Requests { actions, not_before: Some(from), ..scope.clone() };
                let mut requests =
                    [own, other.unwrap_or(own)].map(|it| it.requests(analyzer, &scope));
                let mut layers = layers.clone();
                if is_gain {
                    requests.reverse();
                }
                if !is_sure {
                    let [old, new] = &mut layers;
                    *(if is_gain { old } else { new }) = Layers::default();
                }
                comparison.of_layers(&layers, &requests)
            });
            let (kept, dropped) = (&mut effect.lost, &mut effect.gained);
            let (kept, dropped) = if is_gain { (dropped, kept) } else { (kept, dropped) };
            *dropped = Effect::nothing().lost;
            kept.found.iter_mut().for_each(|it| it.example.caller = Some(self.caller.clone()));
            Some((arn.clone(), effect))
        };
        let [old, new] = &self.sides;
        [(true, new, old), (false, old, new)].into_iter().filter_map(compare).collect()
    }
}
