//! The questions that compare one user or role before and after a change.
//!
//! **Invariants.** Each side has its own tags, name and groups. A key is free on both sides or on
//! neither. The questions cover the sessions that may still be valid.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::Timestamp;
use policy::{
    Context, ContextValue, Document, Layers, Privilege, SourceLabel,
    analysis::{Analyzer, Callers, Difference, Naming, Policies, Requests, ResourcePolicy, Texts},
    facts::{GROUP_IDS, GROUPS},
};

use super::{
    federated::{self, FEDERATED},
    impact::Relabeled,
    phases::{GRANT_ENDED, Phases},
    preview::{Effect, STEPS_PER_PAGE_MAX},
    probe::{BOUNDARY_KEY, limit_to},
    subject::{Subject, TAGS, caller, documents, fix_resource_keys},
};
use crate::{
    Reader,
    authz::{
        effective::{insert_groups, layers_with},
        privileged,
    },
    iam::boundary,
    state::{
        entity::Entity,
        field::{NAME, TRUST_POLICY},
    },
    usage::service_access,
};

/// The longest role session, and an hour for clocks.
const ROLE_SESSION_MS: u64 = 13 * 3_600_000;
/// The longest federated session, and the lag of usage records.
const FEDERATED_SESSION_MS: u64 = 41 * 3_600_000;
/// The most changed tags whose combinations with session tags a comparison tries.
const CHANGED_TAGS_MAX: usize = 4;

/// One principal, before and after.
#[derive(Debug)]
pub(super) struct Compared {
    pub(super) sides: [Subject; 2],
    phases: Phases,
    groups: [Context; 2],
    /// Its groups differ now, or after the end of a grant.
    is_regrouped: bool,
    /// It is disabled after the change.
    is_disabled: bool,
    /// It has federated sessions on record.
    has_federated: bool,
    /// A session from an earlier trust policy may be valid, and may have any tags.
    had_other_trust: bool,
}

/// The inputs that all principals of a page share.
pub(super) struct Comparison<'a> {
    pub(super) analyzer: &'a Analyzer,
    pub(super) scope: &'a Requests,
    pub(super) relabeled: &'a [Relabeled],
    pub(super) trusting: &'a [[Subject; 2]],
    pub(super) max: usize,
}

type Shape<'a> = (usize, [Option<usize>; 2], Vec<(&'a SourceLabel, bool, Vec<*const Document>)>);
/// The effects so far, by the policies and keys that they depend on.
type Known<'a> = BTreeMap<(Vec<(Timestamp, [Shape<'a>; 2])>, String), Arc<Effect>>;

impl Compared {
    pub(super) fn read(
        states @ [before, after]: [&dyn Reader; 2],
        entity: Entity,
        now: Timestamp,
    ) -> Option<Self> {
        let caller = caller(entity)?;
        // A principal that cannot act on either side counts as if it could.
        let is_dormant = states.iter().all(|it| !it.can_authenticate(entity));
        let counts =
            |it: &dyn Reader| it.may_exist(entity) && (is_dormant || it.can_authenticate(entity));
        let phases = Phases::read(now, states, &|identity, grants| match counts(identity) {
            true => layers_with(identity, &caller, grants),
            // No resource policy passes an empty layer of service control policies.
            false => Some(Layers {
                guard_rails: (identity.may_exist(entity) || std::ptr::eq(identity, after))
                    .then(Vec::new),
                ..Layers::default()
            }),
        })?;
        let subject = |identity| {
            let holder = [identity, before, after].into_iter().find(|it| it.may_exist(entity))?;
            let mut subject = Subject::copy(holder, entity, now)?;
            subject.trust.take_if(|_| !counts(identity));
            Some(subject)
        };
        let groups_at = |time| {
            states.map(|identity| {
                let mut keys = Context::new();
                insert_groups(&mut keys, identity, &caller, time);
                keys
            })
        };
        let is_regrouped =
            phases.all().map(|(from, _)| groups_at(from)).any(|[old, new]| old != new);
        let groups = groups_at(now);
        let creation = before.slot(&NAME.key(entity.account, entity.id));
        let had_other_trust =
            before.slot(&TRUST_POLICY.key(entity.account, entity.id)).iter().any(|side| {
                let is_recent = now.ms().saturating_sub(side.meta.hlc.ms()) < ROLE_SESSION_MS;
                is_recent && creation.iter().all(|first| first.dot != side.dot)
            });
        let uses = service_access::of(before, entity);
        let last = uses.get("sts").and_then(|actions| actions.get("getfederationtoken"));
        let has_federated = last.is_some_and(|(_, it)| now.since_ms(it.at) < FEDERATED_SESSION_MS);
        let sides = [subject(before)?, subject(after)?];
        let is_disabled = is_dormant && after.is_disabled(entity);
        Some(Self {
            sides,
            phases,
            groups,
            is_regrouped,
            is_disabled,
            has_federated,
            had_other_trust,
        })
    }
}

impl Comparison<'_> {
    pub(super) fn effect<'a>(&self, one: &'a Compared, known: &mut Known<'a>) -> Arc<Effect> {
        let Compared { sides, phases, .. } = one;
        // A later phase has no further policy.
        let statements = phases.now.iter().flat_map(documents).flat_map(Document::statements);
        let mut read: BTreeSet<&str> = statements.flat_map(|it| it.read_keys()).collect();
        read.extend(Privilege::ACCOUNT_KEYS.map(|(_, own)| own));
        let Some(variants) = self.variants(one, &read) else {
            return Arc::new(Effect::undecided());
        };
        let shapes = phases.all().map(|(from, layers)| (from, layers.each_ref().map(shape)));
        let class = (shapes.collect(), format!("{variants:?}"));
        let mut effect = Arc::clone(known.entry(class).or_insert_with(|| {
            Arc::new(phases.effect(self.max, |from, layers| self.of_phase(&variants, from, layers)))
        }));
        let is_relabeled = self.relabeled.iter().any(|it| it.entity == sides[0].entity);
        let roles = self.trusting.iter().filter(|_| is_relabeled);
        for more in roles.map(|role| self.of_assuming(one, role)).chain(self.of_trust(sides)) {
            let Effect { gained, lost } = Arc::make_mut(&mut effect);
            gained.append(more.gained, self.max);
            lost.append(more.lost, self.max);
        }
        if one.is_disabled {
            let Effect { gained, lost } = Arc::make_mut(&mut effect);
            let all = gained.found.iter_mut().chain(&mut lost.found);
            all.for_each(|one| one.example.assumptions.push("the user is enabled again"));
        }
        effect
    }

    pub(super) fn of_policies(
        &self,
        [before, after]: &[Policies; 2],
        [old, new]: &[Requests; 2],
    ) -> Effect {
        if self.is_spent() {
            return Effect::undecided();
        }
        Effect::of([(before, old), (after, new)], |[new, old]| {
            self.analyzer.differences_across([new.0, old.0], [new.1, old.1], self.max)
        })
    }

    fn is_spent(&self) -> bool {
        self.analyzer.steps() >= 8 * STEPS_PER_PAGE_MAX
    }

    /// Returns the requests of each kind of session, and whether it is a federated one. Returns
    /// `None` if the search cannot cover them.
    fn variants(
        &self,
        one: &Compared,
        read: &BTreeSet<&str>,
    ) -> Option<Vec<([Requests; 2], bool)>> {
        let Compared { sides, phases, groups, .. } = one;
        let is_read = |key: &str| read.contains(key);
        let is_free = one.had_other_trust || sides.iter().any(|it| it.has_free_tags(self.analyzer));
        let mut all = vec![(
            sides.each_ref().map(|it| it.requests_with(self.scope, &is_read, is_free)),
            false,
        )];
        if read.iter().any(|key| federated::differs_in(key)) {
            let layers = phases.all().flat_map(|(_, layers)| sides.iter().zip(layers));
            let may = layers.filter_map(|(it, layers)| it.federates(self.analyzer, layers));
            all.extend(may.chain(one.has_federated.then_some(true)).max().map(|is_free| {
                (sides.each_ref().map(|it| it.federated_with(self.scope, &is_read, is_free)), true)
            }));
        }
        let tags = read.iter().filter(|key| key.starts_with(TAGS));
        let changed =
            Vec::from_iter(tags.filter(|key| sides[0].keys.get(key) != sides[1].keys.get(key)));
        for key in &changed {
            // A session that can have tags of its own may also keep this one of its principal.
            let is_open =
                |it: &&([Requests; 2], bool)| !it.0[0].closed_prefixes.iter().any(|it| it == TAGS);
            let mut kept = Vec::from_iter(all.iter().filter(is_open).cloned());
            let is_prefix = read.iter().any(|other| other != *key && other.starts_with(**key));
            (kept.is_empty() || !is_prefix && changed.len() <= CHANGED_TAGS_MAX).then_some(())?;
            kept.iter_mut()
                .for_each(|(pair, _)| fix(pair, key, sides.each_ref().map(|it| it.keys.get(key))));
            all.splice(0..0, kept);
        }
        if one.is_regrouped && (is_read(GROUPS) || is_read(GROUP_IDS)) {
            let is_known = groups.iter().all(|it| it.get(GROUPS) != Some(&ContextValue::Unknown));
            (is_known && phases.all().count() == 1).then_some(())?;
            // Only checks know the groups.
            let mut in_calls = all.clone();
            for key in [GROUPS, GROUP_IDS] {
                all.iter_mut()
                    .for_each(|(pair, _)| fix(pair, key, groups.each_ref().map(|it| it.get(key))));
                in_calls
                    .iter_mut()
                    .for_each(|(pair, _)| fix(pair, key, [Some(&ContextValue::Unknown); 2]));
            }
            all.append(&mut in_calls);
        }
        all.sort_by_key(|(_, is_federated)| *is_federated);
        Some(all)
    }

    fn of_phase(
        &self,
        variants: &[([Requests; 2], bool)],
        from: Timestamp,
        layers: &[Layers; 2],
    ) -> Effect {
        let mut effect = Effect::nothing();
        let is_read =
            |it: &&Relabeled| layers.iter().flat_map(documents).any(|own| it.is_resource_in(own));
        for (pair, is_federated) in variants {
            let pair = pair.clone().map(|it| Requests { not_before: Some(from), ..it });
            if *is_federated {
                let more = self.of_layers(&layers.each_ref().map(federated::limited), &pair);
                effect.add(more, self.max, |one| one.example.assumptions.push(FEDERATED));
                continue;
            }
            effect.add(self.of_layers(layers, &pair), self.max, |_| {});
            for entity in self.relabeled.iter().filter(is_read) {
                let later = |one: &mut Difference| one.example.assumptions.push(GRANT_ENDED);
                for calls in calls_on(entity, &pair) {
                    let more = self.of_layers(layers, &calls);
                    effect.add(more, self.max, if entity.is_later { later } else { |_| {} });
                }
            }
        }
        effect
    }

    pub(super) fn of_layers(&self, layers: &[Layers; 2], pair: &[Requests; 2]) -> Effect {
        if self.is_spent() {
            return Effect::undecided();
        }
        let mut effect = Effect::of_layers(self.analyzer, layers, pair, self.max);
        if pair[1].resources != Texts::All {
            for list in [&mut effect.gained.found, &mut effect.lost.found] {
                list.iter_mut().for_each(|one| one.resources.clone_from(&one.example.resource));
            }
        }
        effect
    }

    /// Compares a principal's requests to a role whose trust policy reads its tags or name.
    fn of_assuming(&self, one: &Compared, role: &[Subject; 2]) -> Effect {
        let [Some(old), Some(new)] = role.each_ref().map(|it| it.trust.as_ref()) else {
            return Effect::nothing();
        };
        let trusts = [old, new].into_iter().flat_map(|it| &it.policy.source.alternatives);
        let all = one.phases.now.iter().flat_map(documents).chain(trusts.map(|it| &**it));
        let read = all.flat_map(Document::statements).flat_map(|it| it.read_keys()).collect();
        let Some(variants) = self.variants(one, &read) else { return Effect::undecided() };
        one.phases.effect(self.max, |_, [before, after]| {
            let sides = [(&one.sides[0], old, before), (&one.sides[1], new, after)].map(
                |(it, trust, layers)| {
                    Policies::Assumption(policy::analysis::Assumption {
                        layers: layers.clone(),
                        ..it.assumption(trust)
                    })
                },
            );
            let mut effect = Effect::nothing();
            for (pair, _) in variants.iter().filter(|(_, is_federated)| !is_federated) {
                effect.add(
                    self.of_policies(&sides, &on_role(pair.clone(), role)),
                    self.max,
                    |_| {},
                );
            }
            effect
        })
    }

    /// Compares the callers that a role admits. Returns `None` if they depend on nothing changed.
    fn of_trust(&self, role: &[Subject; 2]) -> Option<Effect> {
        let [mut old, new] = role.each_ref().map(|it| it.trust.clone());
        if let Some((old, new)) = old.as_mut().zip(new.as_ref())
            && !old.note_rebound(new)
        {
            return Some(Effect::undecided());
        }
        let trusts = [&old, &new].map(|it| it.as_ref().map(|it| &it.policy));
        let is_retagged = role[0].is_role() && role[0].resource_keys != role[1].resource_keys;
        (trusts[0] != trusts[1] || is_retagged).then_some(())?;
        let list = |naming, callers| {
            let named =
                |it: &ResourcePolicy| Policies::Resource(ResourcePolicy { naming, ..it.clone() });
            let pair = [(); 2].map(|()| Requests { callers, ..self.scope.clone() });
            self.of_policies(
                &trusts.map(|it| it.map_or_else(Policies::nothing, named)),
                &on_role(pair, role),
            )
        };
        let mut effect = list(Naming::Any, Callers::All);
        let direct = list(Naming::Direct, Callers::Within(role[0].entity.account));
        for (all, mut direct) in
            [(&mut effect.gained, direct.gained), (&mut effect.lost, direct.lost)]
        {
            let entry = |one: &Difference| (one.example.caller.clone(), one.actions.clone());
            let listed: BTreeSet<_> = all.found.iter().map(entry).collect();
            direct.found.retain(|one| !listed.contains(&entry(one)));
            let callers = direct.found.iter_mut().filter_map(|one| one.example.caller.as_mut());
            callers.for_each(|caller| *caller += ", without a permission of its own");
            all.append(direct, self.max);
        }
        Some(effect)
    }
}

/// Gives a key a value, or none, on each side.
fn fix(pair: &mut [Requests; 2], key: &str, values: [Option<&ContextValue>; 2]) {
    for (requests, value) in pair.iter_mut().zip(values) {
        requests.closed_prefixes.push(key.to_owned());
        value.into_iter().for_each(|value| requests.fixed.insert_value(key, value.clone()));
    }
}

fn on_role(mut pair: [Requests; 2], role: &[Subject; 2]) -> [Requests; 2] {
    for (requests, role) in pair.iter_mut().zip(role) {
        role.limit(requests);
        fix_resource_keys(requests);
    }
    pair
}

/// Returns the calls on an entity: those that read its boundary, and all with any boundary.
fn calls_on(entity: &Relabeled, pair: &[Requests; 2]) -> Vec<[Requests; 2]> {
    let with = |actions: Texts, has_boundary: bool| {
        let mut pair = pair.clone();
        for (requests, (arn, keys)) in pair.iter_mut().zip(&entity.sides) {
            let is_kept = |key: &str| has_boundary || !key.eq_ignore_ascii_case(BOUNDARY_KEY);
            let keys = keys.iter().filter(|(key, _)| is_kept(key)).cloned().collect();
            limit_to(requests, arn.as_str(), &keys);
            fix_resource_keys(requests);
            requests.closed_prefixes.retain(|key| is_kept(key));
            requests.actions = actions.clone();
        }
        pair
    };
    if entity.keys.contains(privileged::KEY) {
        return vec![with(Texts::Exactly(crate::ACTIONS.guarded.clone()), false)];
    }
    let bounded = entity
        .keys
        .contains(BOUNDARY_KEY)
        .then(|| with(Texts::Exactly(boundary::actions(entity.entity)), true));
    let has_more = entity.is_renamed() || entity.keys.iter().any(|key| key != BOUNDARY_KEY);
    let all = || with(Texts::Matching(vec!["iam:*".to_owned(), "sts:*".to_owned()]), false);
    bounded.into_iter().chain(has_more.then(all)).collect()
}

/// Returns a value that is equal only for equal layers of one account's principals.
fn shape(layers: &Layers) -> Shape<'_> {
    let sources = layers.sources().map(|source| {
        (&source.label, source.certain, source.alternatives.iter().map(Arc::as_ptr).collect())
    });
    let limits =
        [layers.boundary.as_ref().map(Vec::len), layers.guard_rails.as_ref().map(Vec::len)];
    (layers.identity.len(), limits, sources.collect())
}
