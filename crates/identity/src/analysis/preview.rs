//! The access that principals gain and lose by a change that is not saved.
//!
//! **Invariants.** An effect without entries and without a rest is a proof that nothing changes.
//! That includes the time after each grant's end. Principals with the same policies and keys share
//! one search.

use std::{collections::BTreeSet, sync::Arc};

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind};
use policy::{
    Document, Layers, SourceLabel,
    analysis::{
        ANALYSIS_STEPS_MAX, Analyzer, Difference, Differences, Policies, Requests, Rest, Undecided,
    },
};

use super::{
    comparison::{Compared, Comparison},
    edit::{Edit, Script},
    impact::{Impact, Relabeled, changed, rivals},
    phases::Phases,
    privileges::Privileges,
    redirects::{self, Redirect},
    subject::{Subject, scope},
};
use crate::{
    CHANGES_PER_PAGE_MAX, Error, Identity, Page, Reader,
    authz::{
        access::some_of,
        effective::{PolicyRef, everything, group_layers_with},
        ways_in::{Opening, Proof, WayIn},
    },
    organizations::scp,
    state::{entity::Entity, field},
};

/// The assumptions of a preview's proof.
pub const PREVIEW_ASSUMPTIONS: &str = "no other change races this one; no session policy changes; \
    no policy outside the account reads a changed tag or name; a user has federated sessions only \
    if it may start one or has one on record";

/// Returns [`PREVIEW_ASSUMPTIONS`], and those about the ways in.
pub fn preview_assumptions() -> String {
    [&[PREVIEW_ASSUMPTIONS], &*WayIn::assumptions(Proof::Preview)].concat().join("; ")
}

/// A page ends with the principal that brings its steps over this.
pub(super) const STEPS_PER_PAGE_MAX: u64 = 2 * ANALYSIS_STEPS_MAX;

/// A copy of the policies that one page of a preview compares.
#[derive(Debug)]
pub struct Preview {
    scope: Requests,
    own: Option<(Arn, Own)>,
    principals: Vec<Compared>,
    /// The accounts whose service control policies change, each with them before and after.
    accounts: Vec<(AccountId, [Policies; 2])>,
    relabeled: Vec<Relabeled>,
    trusting: Vec<[Subject; 2]>,
    redirects: Vec<Redirect>,
    /// With the states before and after.
    privileges: Option<Box<(Privileges, [Identity; 2])>>,
    asked: (AccountId, Timestamp),
    next: Option<String>,
}

/// The changed entity on its own, before and after.
#[derive(Debug)]
enum Own {
    Document([Arc<Document>; 2]),
    Group(Box<Phases>),
}

/// One page of a preview.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effects {
    /// On the first page: the effect on a managed policy or a group, apart from any principal.
    pub own: Option<PrincipalEffect>,
    /// The principals whose access changes, or may change. A changed trust policy lists its role. A
    /// changed service control policy lists the root user, for all principals of that account.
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

    pub(super) fn nothing() -> Self {
        Self::of([(); 2], |_| Differences { found: Vec::new(), rest: Rest::Nothing })
    }

    pub(super) fn undecided() -> Self {
        let rest = Rest::Undecided(Undecided::Unsupported);
        Self::of([(); 2], |_| Differences { found: Vec::new(), rest })
    }

    /// `list` gets the side that allows, and then the side that does not.
    pub(super) fn of<T: Copy>(
        [before, after]: [T; 2],
        list: impl Fn([T; 2]) -> Differences,
    ) -> Self {
        Self { gained: list([after, before]), lost: list([before, after]) }
    }

    pub(super) fn of_layers(
        analyzer: &Analyzer,
        [before, after]: &[Layers; 2],
        [old, new]: &[Requests; 2],
        max: usize,
    ) -> Self {
        if (before, old) == (after, new) {
            return Self::nothing();
        }
        let gained = analyzer.principal_widenings([after, before], [new, old], max);
        let mut lost = analyzer.principal_widenings([before, after], [old, new], max);
        // Beside a real loss, one that needs another policy is only noise.
        if lost.found.iter().any(|one| !one.needs_another_policy) {
            lost.found.retain(|one| !one.needs_another_policy);
        }
        Self { gained, lost }
    }

    /// Adds the effect under other circumstances, which `mark` records in each entry.
    pub(super) fn add(&mut self, other: Self, max: usize, mark: fn(&mut Difference)) {
        self.gained.append_unlisted(other.gained, max, mark);
        self.lost.append_unlisted(other.lost, max, mark);
    }
}

impl Preview {
    /// Makes an edit on a copy of one page of the principals that it concerns. `given` fixes
    /// condition keys.
    ///
    /// # Errors
    /// The error that the change itself would get from an authorized caller.
    pub fn read(
        identity: &Identity,
        asked: (AccountId, Timestamp),
        edit: &Edit,
        given: &[(String, Vec<String>)],
        page: &Page,
    ) -> Result<Self, Error> {
        Self::read_with(identity, asked, (edit, given, page), &[])
    }

    /// [`Self::read`], with the ways in that the node's settings open.
    ///
    /// # Errors
    /// As [`Self::read`].
    pub fn read_with(
        identity: &Identity,
        asked @ (account, now): (AccountId, Timestamp),
        (edit, given, page): (&Edit, &[(String, Vec<String>)], &Page),
        openings: &[Opening],
    ) -> Result<Self, Error> {
        let script = Script::of(identity, asked, edit)?;
        let mut draft = script.draft(identity, asked)?;
        // The first run shows which principals the second one needs.
        let (before, keys) = script.run(&mut draft)?;
        let mut changed = changed(account, &keys);
        changed.extend(rivals(identity, account, &keys));
        let mut impact = Impact::of(identity, [&before, &draft.identity], &changed);
        let is_later = |id: &UniqueId| page.marker.as_deref() < Some(id.as_str());
        let (ids, next) = some_of(impact.principals.into_iter().filter(is_later), page.max_items);
        impact.principals = BTreeSet::from_iter(ids);
        let is_named =
            |it: &&Opening| page.marker.is_none() && it.is_in(account) && it.way.goes_by_name();
        let openings = Vec::from_iter(openings.iter().filter(is_named));
        let (names, named) =
            redirects::names(identity, [&before, &draft.identity], &changed, (asked, &openings));
        draft.copy(identity, named);
        let ids = impact.principals.iter().copied();
        draft.copy(identity, ids.map(|id| Entity { account, id }).chain(impact.trusting.clone()));
        let mut before = script.run(&mut draft)?.0;
        let privileges =
            Privileges::of(identity, [&before, &draft.identity], (account, &impact.principals));
        if let Some(privileges) = &privileges {
            draft.copy(identity, privileges.entities());
            before = script.run(&mut draft)?.0;
        }
        let states: [&dyn Reader; 2] = [&before, &draft.identity];
        let mut preview = Self { next, ..Self::between(states, asked, given, &impact) };
        for opening in openings {
            let read = |key| Redirect::read(states, asked, opening, key);
            preview.redirects.extend(names.iter().filter_map(read));
        }
        if page.marker.is_none() {
            let only = changed.first().filter(|_| changed.len() == 1);
            preview.own = only.and_then(|entity| Own::read(states, *entity, now));
            let is_guarding = keys
                .iter()
                .any(|key| field::rules(key.field.tag).preview == field::Preview::Bounds);
            let all = identity.organization().filter(|_| is_guarding).into_iter();
            let members = all.flat_map(|all| all.accounts()).filter(|id| **id != account);
            preview.accounts = members.map(|id| (*id, states.map(|it| ceiling(it, *id)))).collect();
        }
        preview.privileges = privileges.map(|it| Box::new((it, [before, draft.identity])));
        Ok(preview)
    }

    /// Reads the principals of an impact in the states before and after a change.
    pub(super) fn between(
        states @ [before, after]: [&dyn Reader; 2],
        asked @ (account, now): (AccountId, Timestamp),
        given: &[(String, Vec<String>)],
        Impact { principals, relabeled, trusting }: &Impact,
    ) -> Self {
        let read = |&id: &UniqueId| Compared::read(states, Entity { account, id }, now);
        let role =
            |it: &Entity| Some([Subject::read(before, *it, now)?, Subject::read(after, *it, now)?]);
        Self {
            scope: scope(after, asked, given, None),
            own: None,
            principals: principals.iter().filter_map(read).collect(),
            accounts: Vec::new(),
            relabeled: relabeled.clone(),
            trusting: trusting.iter().filter_map(role).collect(),
            redirects: Vec::new(),
            privileges: None,
            asked,
            next: None,
        }
    }

    /// Also compares the principals that test a changed privilege. `states` have their entities.
    pub(super) fn with_privileges(self, privileges: Privileges, states: [Identity; 2]) -> Self {
        Self { privileges: Some(Box::new((privileges, states))), ..self }
    }

    /// Lists up to `max` gains and `max` losses for each principal.
    pub fn answer(self, analyzer: &Analyzer, max: usize) -> Effects {
        let Self {
            scope, own, principals, accounts, trusting, next, asked: (account, now), ..
        } = &self;
        let (mut relabeled, mut readers, mut is_undecided) =
            (self.relabeled.clone(), Vec::new(), false);
        if let Some((privileges, states)) = self.privileges.as_deref() {
            let states = states.each_ref().map(|it| it as &dyn Reader);
            relabeled.extend(privileges.changes(states));
            let all = privileges.readers.iter().filter(|_| relabeled.len() > self.relabeled.len());
            readers.extend(all.filter_map(|it| Compared::read(states, *it, *now)));
            is_undecided = privileges.is_undecided;
        }
        let own = own.as_ref().map(|(arn, own)| PrincipalEffect {
            principal: arn.clone(),
            effect: Arc::new(own.effect(arn, analyzer, scope, max)),
        });
        let mut effects = Effects { own, principals: Vec::new(), compared: 0, next: next.clone() };
        let comparison = Comparison { analyzer, scope, relabeled: &relabeled, trusting, max };
        for (account, sides) in accounts {
            let mut requests = scope.clone();
            requests.fixed.insert("aws:PrincipalAccount", account.to_string());
            let effect = comparison.of_policies(sides, &[requests.clone(), requests]);
            effects.push(Arn::iam(*account, "root"), Arc::new(effect));
        }
        let moved = self.redirects.iter().flat_map(|it| it.effects(&comparison));
        let all = is_undecided.then(|| (Arn::iam(*account, "root"), Effect::undecided()));
        for (principal, effect) in moved.chain(all).filter(|it| !it.1.is_proved_empty()) {
            effects.principals.push(PrincipalEffect { principal, effect: Arc::new(effect) });
        }
        let (mut known, mut entries) = (Default::default(), 0);
        // The next page would not know this page's changes of privilege.
        for reader in &readers {
            effects.push(reader.sides[0].arn.clone(), comparison.effect(reader, &mut known));
        }
        let readers = BTreeSet::from_iter(readers.iter().map(|it| it.sides[0].entity));
        for (index, compared) in principals.iter().enumerate() {
            let [Subject { entity, arn, .. }, _] = &compared.sides;
            if readers.contains(entity) {
                continue;
            }
            entries += effects.push(arn.clone(), comparison.effect(compared, &mut known));
            let is_full = entries >= CHANGES_PER_PAGE_MAX || analyzer.steps() >= STEPS_PER_PAGE_MAX;
            if is_full && index + 1 < principals.len() {
                effects.next = Some(entity.id.to_string());
                break;
            }
        }
        effects
    }
}

impl Effects {
    /// Counts a principal, and returns the number of its entries.
    fn push(&mut self, principal: Arn, effect: Arc<Effect>) -> usize {
        self.compared += 1;
        if effect.is_proved_empty() {
            return 0;
        }
        let entries = effect.gained.found.len() + effect.lost.found.len();
        self.principals.push(PrincipalEffect { principal, effect });
        entries.max(1)
    }
}

/// Returns the most that an account's service control policies let any principal do. The caller
/// may read those, but not the account's own policies.
fn ceiling(identity: &dyn Reader, account: AccountId) -> Policies {
    let mut levels = scp::levels(identity, Some(account)).into_iter().flatten();
    // An example hides the values in the layer of service control policies.
    let identity = levels.next().unwrap_or_else(|| vec![everything()]);
    Policies::Principal(Layers { identity, session: levels.next(), ..Layers::default() })
}

impl Own {
    fn read(
        states @ [_, after]: [&dyn Reader; 2],
        entity: Entity,
        now: Timestamp,
    ) -> Option<(Arn, Self)> {
        if entity.id.kind() == Some(UniqueIdKind::Group) {
            let phases = Phases::read(now, states, &|it, grants| {
                Some(group_layers_with(it, entity, grants))
            });
            return Some((after.face(entity).arn, Self::Group(Box::new(phases?))));
        }
        let policy = PolicyRef::of(entity);
        let [old, new] = states.map(|it| <[_; 1]>::try_from(policy.documents(it)).ok());
        let ([old], [new]) = old.zip(new)?;
        Some((policy.arn(after).parse().ok()?, Self::Document([old, new])))
    }

    fn effect(&self, arn: &Arn, analyzer: &Analyzer, scope: &Requests, max: usize) -> Effect {
        match self {
            Self::Document(sides) => Effect::of(sides.each_ref(), |[new, old]| {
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
                Effect::of_layers(analyzer, layers, &[scope.clone(), scope], max)
            }),
        }
    }
}
