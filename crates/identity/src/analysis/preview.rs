//! The access that principals gain and lose by a change that is not saved.
//!
//! **Invariants.** An effect without entries and without a rest is a proof that nothing changes.
//! That includes the time after each grant's end. Principals with the same policies and keys share
//! one search.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::{AccountId, Arn, Timestamp};
use policy::{
    Context, Document, Layers, Privilege, SourceLabel,
    analysis::{
        ANALYSIS_STEPS_MAX, Analyzer, Callers, Difference, Differences, Naming, Policies, Requests,
        ResourcePolicy, Rest, Undecided,
    },
    facts::{GROUP_IDS, GROUPS},
};

use super::{
    edit::{Edit, Plan, concerned},
    federated::{self, FEDERATED},
    phases::Phases,
    subject::{Subject, Trust, caller, scope},
};
use crate::{
    CHANGES_PER_PAGE_MAX, Error, Identity, Page,
    authz::{
        access::some_of,
        effective::{PolicyRef, group_layers_with, insert_groups, layers_with},
        overlay::Overlay,
    },
    state::entity::Entity,
    sts::trust_policy::TrustPolicy,
};

/// A page ends with the principal that brings its steps over this.
pub(super) const STEPS_PER_PAGE_MAX: u64 = 2 * ANALYSIS_STEPS_MAX;

/// A copy of the policies that one page of a preview compares.
#[derive(Debug)]
pub struct Preview {
    scope: Requests,
    own: Option<(Arn, Own)>,
    /// Each principal with its layers before and after.
    principals: Vec<(Subject, Phases)>,
    /// The users that join or leave a group.
    regrouped: Vec<model::UniqueId>,
    next: Option<String>,
}

/// The changed entity on its own, before and after.
#[derive(Debug)]
enum Own {
    Document([Arc<Document>; 2]),
    Group(Box<Phases>),
    Trust(AccountId, Box<[Option<Trust>; 2]>),
}

/// One page of a preview.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effects {
    /// On the first page: the effect on a managed policy or a group, apart from any principal.
    pub own: Option<PrincipalEffect>,
    /// The principals whose access changes, or may change. A changed trust policy lists its role.
    pub principals: Vec<PrincipalEffect>,
    /// The number of principals that the page compared.
    pub compared: usize,
    /// The marker of the next page.
    pub next: Option<String>,
}

/// The effect on one entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PrincipalEffect {
    /// The entity's ARN.
    pub principal: Arn,
    /// The effect, which principals with the same policies share.
    pub effect: Arc<Effect>,
}

/// The requests whose verdict changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    /// The requests that become allowed.
    pub gained: Differences,
    /// The requests that stop being allowed.
    pub lost: Differences,
}

impl Effect {
    /// Returns true if no request changes.
    pub fn is_proved_empty(&self) -> bool {
        self.gained.is_proved_empty() && self.lost.is_proved_empty()
    }

    /// A search gives both sides the same keys, so it misses the effect of a key that changes.
    fn leave_open(&mut self) {
        for side in [&mut self.gained, &mut self.lost] {
            side.rest = Rest::Undecided(Undecided::Unsupported);
        }
    }

    /// `list` gets the side that allows and the side that does not.
    fn of<T>([before, after]: [&T; 2], list: impl Fn(&T, &T) -> Differences) -> Self {
        Self { gained: list(after, before), lost: list(before, after) }
    }

    fn of_layers(
        analyzer: &Analyzer,
        layers: &[Layers; 2],
        requests: &Requests,
        max: usize,
    ) -> Self {
        let [before, after] = layers;
        let gained = analyzer.principal_widenings(after, before, requests, max);
        let mut lost = analyzer.principal_widenings(before, after, requests, max);
        // Beside a real loss, one that needs another policy is only noise.
        if lost.found.iter().any(|one| !one.needs_another_policy) {
            lost.found.retain(|one| !one.needs_another_policy);
        }
        Self { gained, lost }
    }

    fn add_federated(
        &mut self,
        analyzer: &Analyzer,
        layers: &[Layers; 2],
        requests: &Requests,
        max: usize,
    ) {
        let layers = layers.each_ref().map(federated::limited);
        let Self { gained, lost } = Self::of_layers(analyzer, &layers, requests, max);
        let mark = |one: &mut Difference| one.example.assumptions.push(FEDERATED);
        self.gained.append_unlisted(gained, max, mark);
        self.lost.append_unlisted(lost, max, mark);
    }
}

impl Preview {
    /// Copies one page of the principals that an edit concerns. `given` fixes condition keys.
    ///
    /// # Errors
    /// When the edit names a missing entity, version or conflict, or has a malformed document.
    pub fn read(
        identity: &Identity,
        (account, now): (AccountId, Timestamp),
        edit: &Edit,
        given: &[(String, Vec<String>)],
        page: &Page,
    ) -> Result<Self, Error> {
        let (before, after, changed) = match Plan::of(identity, (account, now), edit)? {
            Plan::Policies { before, after, changed } => (before, after, changed),
            Plan::Trust { role, after } => {
                let before = TrustPolicy::of(identity, role).map(|own| Trust::new(identity, own));
                let arn = identity.face(role).arn;
                let scope = scope(identity, (account, now), given, Some(arn.as_str()));
                let own = Some((arn, Own::Trust(account, Box::new([before, after]))));
                return Ok(Self::of_own(scope, own));
            }
        };
        let overlays = [&before, &after];
        let is_later = |id: &model::UniqueId| page.marker.as_deref() < Some(id.as_str());
        let later = concerned(identity, changed).into_iter().filter(is_later);
        let (ids, next) = some_of(later, page.max_items);
        let read = |id| {
            let entity = Entity { account, id };
            let caller = caller(entity)?;
            let phases = Phases::read(now, overlays, &|overlay, grants| {
                layers_with(identity, &caller, overlay, grants)
            });
            Some((Subject::read(identity, entity, now)?, phases?))
        };
        let member = |overlay: &Overlay| {
            if let Overlay::Membership { user, .. } = overlay { Some(*user) } else { None }
        };
        let own = || Own::read(identity, (changed, now), overlays);
        Ok(Self {
            scope: scope(identity, (account, now), given, None),
            own: page.marker.is_none().then(own).flatten(),
            principals: ids.into_iter().filter_map(read).collect(),
            regrouped: overlays.into_iter().filter_map(member).collect(),
            next,
        })
    }

    /// Compares principals in two states: first their own access, then each role's trust policy.
    /// A principal has no access in a state in which it cannot act.
    pub(super) fn between(
        states: [&Identity; 2],
        (account, now): (AccountId, Timestamp),
        principals: &[Entity],
    ) -> Vec<Self> {
        let [before, after] = states;
        let read = |entity: &Entity| {
            let caller = caller(*entity)?;
            let phases = Phases::read(now, states, &|identity: &Identity, grants| match caller
                .check_can_act(identity)
            {
                Ok(()) => layers_with(identity, &caller, &Overlay::None, grants),
                Err(_) => Some(Layers::default()),
            });
            let subject = |identity| Subject::read(identity, *entity, now);
            Some((subject(after).or_else(|| subject(before))?, phases?))
        };
        let principals: Vec<_> = principals.iter().filter_map(read).collect();
        let trust = |(role, _): &(Subject, Phases)| {
            let sides = states.map(|identity| Subject::read(identity, role.entity, now)?.trust);
            let scope = scope(after, (account, now), &[], Some(role.arn.as_str()));
            let own = Some((role.arn.clone(), Own::Trust(account, Box::new(sides))));
            Self::of_own(scope, own)
        };
        let trusts: Vec<Self> = principals.iter().filter(|it| it.0.is_role()).map(trust).collect();
        let scope = scope(after, (account, now), &[], None);
        let is_regrouped = |user: &Entity| {
            let [before, after] = states.map(|identity| {
                let mut keys = Context::new();
                insert_groups(&mut keys, identity, &caller(*user)?, now);
                Some(keys)
            });
            before != after
        };
        let users = principals.iter().map(|(subject, _)| subject.entity);
        let regrouped = users.filter(is_regrouped).map(|user| user.id).collect();
        [Self { scope, own: None, principals, regrouped, next: None }]
            .into_iter()
            .chain(trusts)
            .collect()
    }

    fn of_own(scope: Requests, own: Option<(Arn, Own)>) -> Self {
        Self { scope, own, principals: Vec::new(), regrouped: Vec::new(), next: None }
    }

    /// Lists up to `max` gains and `max` losses for each principal.
    pub fn answer(self, analyzer: &Analyzer, max: usize) -> Effects {
        let Self { scope, own, principals, regrouped, next } = self;
        let mut effects = Effects { own: None, principals: Vec::new(), compared: 0, next };
        if let Some((principal, own)) = own {
            let effect = Arc::new(own.effect(&principal, analyzer, &scope, max));
            if !matches!(own, Own::Trust(..)) {
                effects.own = Some(PrincipalEffect { principal, effect });
            } else {
                effects.compared = 1;
                let changes = !effect.is_proved_empty();
                effects.principals.extend(changes.then_some(PrincipalEffect { principal, effect }));
            }
        }
        let (mut known, mut keys, mut entries) = (BTreeMap::new(), KeyCache::default(), 0);
        for (index, (subject, phases)) in principals.iter().enumerate() {
            // A later phase has no further policy.
            let documents = keys.of(&phases.now);
            let is_read = |key: &str| {
                Privilege::ACCOUNT_KEYS.iter().any(|(_, own)| *own == key)
                    || documents.iter().any(|keys| keys.contains(key))
            };
            let requests = subject.requests(analyzer, &scope, &is_read);
            let shapes = phases.all().map(|(from, layers)| (from, layers.each_ref().map(shape)));
            let class = (shapes.collect::<Vec<_>>(), format!("{requests:?}"));
            let search = || {
                Arc::new(phases.effect(max, |from, layers| {
                    let later = |requests: &Requests| Requests {
                        not_before: Some(from),
                        ..requests.clone()
                    };
                    let mut effect = Effect::of_layers(analyzer, layers, &later(&requests), max);
                    let mut read = documents.iter().flat_map(|keys| keys.iter());
                    if read.any(|key| federated::differs_in(key))
                        && let Some(requests) = subject.federated_requests(analyzer, &scope, layers)
                    {
                        effect.add_federated(analyzer, layers, &later(&requests), max);
                    }
                    effect
                }))
            };
            let mut effect = Arc::clone(known.entry(class).or_insert_with(search));
            if [GROUPS, GROUP_IDS].into_iter().any(is_read)
                && regrouped.contains(&subject.entity.id)
            {
                Arc::make_mut(&mut effect).leave_open();
            }
            effects.compared += 1;
            if !effect.is_proved_empty() {
                entries += 1.max(effect.gained.found.len() + effect.lost.found.len());
                effects.principals.push(PrincipalEffect { principal: subject.arn.clone(), effect });
            }
            let is_full = entries >= CHANGES_PER_PAGE_MAX || analyzer.steps() >= STEPS_PER_PAGE_MAX;
            if is_full && index + 1 < principals.len() {
                effects.next = Some(subject.entity.id.to_string());
                break;
            }
        }
        effects
    }
}

impl Own {
    fn read(
        identity: &Identity,
        (changed, now): (Entity, Timestamp),
        overlays: [&Overlay; 2],
    ) -> Option<(Arn, Self)> {
        if changed.id.kind() == Some(model::UniqueIdKind::Group) {
            let phases = Phases::read(now, overlays, &|overlay, grants| {
                Some(group_layers_with(identity, changed, overlay, grants))
            });
            return Some((identity.face(changed).arn, Self::Group(Box::new(phases?))));
        }
        let [before, after] = overlays.map(|overlay| overlay.document_of(changed.id).cloned());
        let (after, policy) = (after?, PolicyRef::of(changed));
        let [before] =
            before.map_or_else(|| policy.documents(identity), |own| vec![own]).try_into().ok()?;
        Some((policy.arn(identity).parse().ok()?, Self::Document([before, after])))
    }

    fn effect(&self, arn: &Arn, analyzer: &Analyzer, scope: &Requests, max: usize) -> Effect {
        match self {
            Self::Document(sides) => Effect::of(sides.each_ref(), |new, old| {
                let mut listed = analyzer.widenings(new, old, scope, max);
                for one in &mut listed.found {
                    for statement in one.refusal.statements.iter_mut().chain([&mut one.statement]) {
                        statement.label = SourceLabel::Managed { arn: arn.to_string() };
                    }
                }
                listed
            }),
            Self::Group(phases) => phases.effect(max, |from, layers| {
                let scope = Requests { not_before: Some(from), ..scope.clone() };
                Effect::of_layers(analyzer, layers, &scope, max)
            }),
            Self::Trust(account, sides) => {
                let within = Requests { callers: Callers::Within(*account), ..scope.clone() };
                Effect::of(sides.each_ref(), |new, old| {
                    let list = |naming, requests| {
                        let [new, old] = [new, old].map(|own| trusting(own.as_ref(), naming));
                        analyzer.differences(&new, &old, requests, max)
                    };
                    let mut direct = list(Naming::Direct, &within);
                    let note = ", without a permission of its own";
                    let mut all = list(Naming::Any, scope);
                    let entry =
                        |one: &Difference| (one.example.caller.clone(), one.actions.clone());
                    let listed: BTreeSet<_> = all.found.iter().map(entry).collect();
                    direct.found.retain(|one| !listed.contains(&entry(one)));
                    let callers =
                        direct.found.iter_mut().filter_map(|one| one.example.caller.as_mut());
                    callers.for_each(|caller| *caller += note);
                    all.append(direct, max);
                    all
                })
            }
        }
    }
}

fn trusting(trust: Option<&Trust>, naming: Naming) -> Policies {
    let policies =
        |own: &Trust| Policies::Resource(ResourcePolicy { naming, ..own.policy.clone() });
    trust.map_or_else(Policies::nothing, policies)
}

/// The condition keys of each document, by its address.
#[derive(Default)]
struct KeyCache(BTreeMap<*const Document, Arc<BTreeSet<String>>>);

impl KeyCache {
    fn of(&mut self, layers: &[Layers; 2]) -> Vec<Arc<BTreeSet<String>>> {
        let documents = layers.iter().flat_map(Layers::sources).flat_map(|one| &one.alternatives);
        let keys = |document: &Arc<Document>| {
            let read = || Arc::new(document.context_keys().into_keys().collect());
            Arc::clone(self.0.entry(Arc::as_ptr(document)).or_insert_with(read))
        };
        documents.map(keys).collect()
    }
}

type Shape<'a> = (usize, Option<usize>, Vec<(&'a SourceLabel, bool, Vec<*const Document>)>);

/// Returns a value that is equal only for equal layers of one account's principals.
fn shape(layers: &Layers) -> Shape<'_> {
    let sources = layers.sources().map(|source| {
        (&source.label, source.certain, source.alternatives.iter().map(Arc::as_ptr).collect())
    });
    (layers.identity.len(), layers.boundary.as_ref().map(Vec::len), sources.collect())
}
