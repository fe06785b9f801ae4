//! The access that a decision about a group of conflicts gives and takes.
//!
//! An open conflict already withholds every access that is in question, so a comparison with the
//! present shows only gains. The losses are the access that another decision would give.
//!
//! **Invariants.** The comparison runs on a copy of the concerned principals and their policies,
//! and changes nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
    sync::Arc,
};

use crdt::{Value, Write};
use model::{AccountId, Arn, Key, Timestamp, UniqueId};
use policy::analysis::{Analyzer, Differences, Rest};

use super::{
    impact::{Impact, changed},
    preview::{Effect, Effects, Preview, PrincipalEffect, STEPS_PER_PAGE_MAX},
    privileges::Privileges,
};
use crate::{Identity, Reader, replicated::Draft, resolution::cause::Plan, state::entity::Entity};

/// The most principals that one preview compares.
const COMPARED_MAX: usize = 200;

type Results = BTreeMap<Key, Option<Value>>;

/// A copy of the state that one decision concerns.
#[derive(Debug)]
pub struct DecisionPreview {
    draft: Draft,
    impact: Impact,
    /// The first principal that the copy leaves out.
    omitted: Option<UniqueId>,
    results: Results,
    /// The present and then each other decision, with the privileges that differ from it.
    others: Vec<(Results, Option<Privileges>)>,
}

impl DecisionPreview {
    /// Copies the principals that a plan concerns.
    pub fn read(plan: &Plan<'_>, asked @ (account, _): (AccountId, Timestamp)) -> Self {
        let (identity, results, alternatives) =
            (plan.identity(), plan.results(), plan.alternatives());
        let changed =
            changed(account, alternatives.iter().chain([&results]).flat_map(BTreeMap::keys));
        let mut draft = Draft::of(identity, asked);
        draft.copy(identity, changed.iter().copied());
        let mut impact = Impact::of(identity, [identity, resolved(&mut draft, &results)], &changed);
        let omitted = impact.principals.iter().nth(COMPARED_MAX).copied();
        impact.principals.retain(|id| omitted.is_none_or(|first| *id < first));
        let principals = impact.principals.iter().map(|&id| Entity { account, id });
        draft.copy(identity, principals.chain(impact.trusting.iter().copied()));
        let after = resolved(&mut draft, &results).clone();
        let mut others = Vec::new();
        for other in iter::once(Results::new()).chain(alternatives) {
            let states: [&dyn Reader; 2] = [resolved(&mut draft, &other), &after];
            let privileges = Privileges::of(identity, states, (account, &impact.principals));
            draft.copy(identity, privileges.iter().flat_map(Privileges::entities));
            others.push((other, privileges));
        }
        Self { draft, impact, omitted, results, others }
    }

    /// Lists up to `max` gains and `max` losses for each principal. `next` is set if the list is
    /// incomplete.
    pub fn answer(self, analyzer: &Analyzer, max: usize) -> Effects {
        let Self { mut draft, impact, omitted, results, others } = self;
        let (mut next, mut found) = (omitted.map(|id| id.to_string()), BTreeMap::new());
        let (asked, after) =
            ((draft.operator.account, draft.now), resolved(&mut draft, &results).clone());
        for (index, (other, privileges)) in others.into_iter().enumerate() {
            if analyzer.steps() >= 2 * STEPS_PER_PAGE_MAX {
                next = impact.principals.first().map(UniqueId::to_string);
                break;
            }
            let before = resolved(&mut draft, &other);
            let mut preview = Preview::between([before, &after], asked, &[], &impact);
            if let Some(privileges) = privileges {
                preview = preview.with_privileges(privileges, [before.clone(), after.clone()]);
            }
            let (effects, toggled) =
                (preview.answer(analyzer, max), toggled([before, &after], asked.0, &impact));
            next = next.or(effects.next);
            for PrincipalEffect { principal, effect } in effects.principals {
                let mut own = if index == 0 { &effect.gained } else { &effect.lost }.clone();
                if toggled.contains(&principal) {
                    keep_own_policies(&mut own);
                }
                let all = found.entry(principal).or_insert_with(Effect::nothing);
                match index {
                    0 => all.gained.append(own, max),
                    _ => all.lost.append_unlisted(own, max, |_| {}),
                }
            }
        }
        let entry = |(principal, effect): (Arn, Effect)| {
            (!effect.is_proved_empty())
                .then(|| PrincipalEffect { principal, effect: Arc::new(effect) })
        };
        let principals = found.into_iter().filter_map(entry).collect();
        Effects { own: None, principals, compared: impact.principals.len(), next }
    }
}

/// Returns the principals that can act in only one of two states.
fn toggled(states: [&dyn Reader; 2], account: AccountId, impact: &Impact) -> BTreeSet<Arn> {
    let all = impact.principals.iter().map(|&id| Entity { account, id });
    let toggled =
        all.filter(|it| states[0].can_authenticate(*it) != states[1].can_authenticate(*it));
    toggled.flat_map(|it| states.map(|state| state.face(it).arn)).collect()
}

/// Drops the requests that need another policy. For a principal that starts or stops acting, they
/// are all requests, whichever policies it has.
fn keep_own_policies(all: &mut Differences) {
    let before = all.found.len();
    all.found.retain(|one| !one.needs_another_policy);
    // They come last, so the list of the others is complete.
    if all.found.len() < before && matches!(all.rest, Rest::More) {
        all.rest = Rest::Nothing;
    }
}

/// Returns the draft's state with only these slots resolved.
fn resolved<'a>(draft: &'a mut Draft, results: &Results) -> &'a Identity {
    let write =
        |(key, value): (&Key, &Option<Value>)| Write { key: key.to_bytes(), value: value.clone() };
    draft.load();
    draft.write(results.iter().map(write).collect());
    &draft.identity
}
