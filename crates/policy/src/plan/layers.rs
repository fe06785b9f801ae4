//! Combines the statements of all layers into one filter. It mirrors
//! [`evaluate`](crate::evaluate), with the rules of `privilege`, `kubernetes` and `exception`.
//!
//! **Invariants.** An `Allow` contributes the rows for which it certainly applies, and only from a
//! certain source in which every alternative allows. A `Deny` removes the rows for which it
//! possibly applies.

use std::{cell::LazyCell, collections::BTreeSet, slice};

use super::{
    Bound, Filter, PlanError, Planner, Rows,
    matching::{Atom, atoms, glob},
};
use crate::{
    Context, DECISION_STEPS_MAX, Effect, Layers, Privilege, Request, Source, Statement,
    budget::Budget,
    kubernetes::{self, Members},
    needs_resource_policy,
    pattern::Pattern,
    privilege,
    statement::Resources,
};

/// Returns the rows on which `layers` allow `action`. `context` holds the keys that are equal for
/// all rows. A resource layer must have no policy.
///
/// # Errors
/// When no filter within the limits is exact.
pub fn plan(
    layers: &Layers,
    action: &str,
    rows: &Rows,
    context: &Context,
) -> Result<Filter, PlanError> {
    let budget = Budget::new(DECISION_STEPS_MAX);
    let planner = Planner { rows, context, budget: &budget, chosen: None, counts: &[] };
    let question = Question { planner, action, resource: &atoms(&rows.resource) };
    let filter = match &layers.resource {
        None => question.allowed(layers),
        Some(layer) if !layer.sources.is_empty() => return Err(PlanError::ResourcePolicy),
        Some(layer) if layer.is_foreign() => Filter::None,
        Some(_) => question.needs_no_resource_policy().and(|| question.allowed(layers)),
    };
    if budget.is_exhausted() { Err(PlanError::TooManySteps) } else { filter.checked() }
}

/// Returns the unknown keys, in lower case, whose values could gain `action` on some row. They
/// are those of each `Deny` that may apply, and of each `Allow` that may apply in a layer which
/// does not allow every row yet. A `Deny` that certainly covers every row leaves none.
pub fn lacked_keys(
    layers: &Layers,
    action: &str,
    rows: &Rows,
    context: &Context,
) -> BTreeSet<String> {
    let budget = Budget::new(DECISION_STEPS_MAX);
    let planner = Planner { rows, context, budget: &budget, chosen: None, counts: &[] };
    let resource = LazyCell::new(|| atoms(&rows.resource));
    let question = || Question { planner, action, resource: &resource };
    let open_keys = |sources, effect| {
        let mut all = BTreeSet::new();
        for statement in statements(sources, effect) {
            let mut keys = statement.read_keys().filter(|key| context.is_unknown(key)).peekable();
            if keys.peek().is_some()
                && question().applies(statement, Bound::Possibly) != Filter::None
            {
                all.extend(keys.map(str::to_owned));
            }
        }
        all
    };
    let Layers { identity, boundary, session, guard_rails, resource: of_resource } = layers;
    let own = [identity.as_slice()]
        .into_iter()
        .chain(boundary.iter().flatten().map(slice::from_ref))
        .chain(session.as_deref())
        .chain(guard_rails.iter().flatten().map(Vec::as_slice));
    let covers_all = |sources, effect| {
        statements(sources, effect)
            .any(|it| question().applies(it, Bound::Certainly) == Filter::All)
    };
    let mut all = BTreeSet::new();
    for sources in own.clone() {
        let of_allows = open_keys(sources, Effect::Allow);
        if !of_allows.is_empty() && !covers_all(sources, Effect::Allow) {
            all.extend(of_allows);
        }
        all.extend(open_keys(sources, Effect::Deny));
    }
    // A statement of the resource's policy may be about another principal, so it settles nothing.
    if let Some(layer) = of_resource {
        all.extend(
            [Effect::Allow, Effect::Deny].into_iter().flat_map(|it| open_keys(&layer.sources, it)),
        );
    }
    if !all.is_empty() && own.into_iter().any(|sources| covers_all(sources, Effect::Deny)) {
        all.clear();
    }
    all
}

/// An action on all rows.
#[derive(Clone, Copy)]
struct Question<'a> {
    planner: Planner<'a>,
    action: &'a str,
    resource: &'a [Atom<'a>],
}

impl Question<'_> {
    fn allowed(self, layers: &Layers) -> Filter {
        let Layers { identity, boundary, session, guard_rails, resource: _ } = layers;
        // A layer that is present and empty allows nothing.
        if boundary.as_ref().is_some_and(Vec::is_empty)
            || guard_rails.as_ref().is_some_and(Vec::is_empty)
        {
            return Filter::None;
        }
        let required = [identity.as_slice()]
            .into_iter()
            .chain(boundary.iter().flatten().map(slice::from_ref))
            .chain(session.as_deref())
            .chain(guard_rails.iter().flatten().map(Vec::as_slice));
        Filter::all(required.map(|sources| self.allows(sources))).and(|| !self.denies(layers))
    }

    fn needs_no_resource_policy(self) -> Filter {
        let rows = self.planner.rows;
        if rows.has_fixed_resource() {
            return (!needs_resource_policy(self.action, rows.prefix())).into();
        }
        let kinds = [("arn:aws:kms:::", "key/"), ("arn:aws:iam:::", "role/")].into_iter();
        let needs =
            |head: &str, kind: &str| needs_resource_policy(self.action, &format!("{head}{kind}"));
        let mut kinds = kinds.filter(|(head, kind)| needs(head, kind));
        let Some((_, kind)) = kinds.next() else { return Filter::All };
        if !rows.has_fixed_fields() {
            return Filter::Inexact(PlanError::VariableAccount);
        }
        let head: String = rows.prefix().split_inclusive(':').take(5).collect();
        let pattern = head.chars().chain(kind.chars()).map(Atom::Char).chain([Atom::Many]);
        let is_of_kind = || glob(self.resource, &Vec::from_iter(pattern), self.planner.budget);
        !Filter::from(needs(&head, kind)).and(is_of_kind)
    }

    /// Returns the rows on which one of a layer's policies allows the action.
    fn allows(self, layer: &[Source]) -> Filter {
        let rows = self.planner.rows;
        let is_fixed = rows.has_fixed_resource() || kubernetes::fixes_sensitivity(rows.prefix());
        if is_fixed {
            return self.allows_as(layer, Privilege::of(self.action, rows.prefix()));
        }
        let [ordinary, sensitive] = kubernetes::EXAMPLES.map(|arn| Privilege::of(self.action, arn));
        let on_all = self.allows_as(layer, sensitive);
        if ordinary == sensitive {
            return on_all;
        }
        let on_ordinary = self.allows_as(layer, ordinary);
        if on_ordinary == on_all {
            return on_all;
        }
        on_all
            .or(|| on_ordinary.and(|| Filter::Inexact(PlanError::Kubernetes("sensitive objects"))))
    }

    fn allows_as(self, layer: &[Source], privilege: Privilege) -> Filter {
        let Self { planner, action, resource } = self;
        let iam_call = LazyCell::new(|| privilege::iam_context(planner.context, privilege));
        let may_hold_for_iam = |statement: &Statement| {
            conditions(Planner { context: &iam_call, ..planner }, statement, Bound::Possibly)
        };
        let is_privileged = privilege != Privilege::Ordinary;
        let withholding = statements(layer, Effect::Deny)
            .filter(|statement| is_privileged && statement.withheld.contains(privilege));
        let is_denied = Filter::any(withholding.map(|statement| {
            conditions(planner, statement, Bound::Possibly).or(|| may_hold_for_iam(statement))
        }));
        let counts = |statement: &Statement| {
            if !is_privileged || privilege::names_in_action(statement, action, planner.scope()) {
                return Filter::All;
            }
            let naming = privilege::naming_resources(statement, action);
            let names = naming.map(|one| planner.matches(one, resource, Bound::Certainly));
            Filter::any(names).or(|| {
                let is_unconditional = !statement.withheld.is_conditional;
                Filter::from(!statement.withheld.contains(privilege))
                    .and(|| Filter::from(is_unconditional).or(|| may_hold_for_iam(statement)))
                    .and(|| !is_denied.copy_within(planner.budget))
            })
        };
        let allows = |statement: &Statement| {
            self.applies(statement, Bound::Certainly).and(|| counts(statement))
        };
        let sources = layer.iter().filter(|one| one.certain && !one.alternatives.is_empty());
        Filter::any(sources.map(|source| {
            Filter::all(source.alternatives.iter().map(|document| {
                let own = document.statements().iter().filter(|one| one.effect == Effect::Allow);
                Filter::from(document.kind().allows_its_owner())
                    .and(|| Filter::any(own.map(allows)))
            }))
        }))
    }

    fn denies(self, layers: &Layers) -> Filter {
        let denies = || statements(layers.sources(), Effect::Deny);
        Filter::any(denies().map(|statement| self.applies(statement, Bound::Possibly)))
            .or(|| self.protects_members(denies()))
    }

    /// Returns the rows that are Kubernetes collections with a member that a `Deny` protects.
    fn protects_members<'a>(self, denies: impl Iterator<Item = &'a Statement>) -> Filter {
        let Self { planner, action, .. } = self;
        let Planner { rows, context, .. } = planner;
        if !kubernetes::is_on_collection(action) || !kubernetes::may_begin_with(rows.prefix()) {
            return Filter::None;
        }
        let inexact = || Filter::Inexact(PlanError::Kubernetes("a collection's members"));
        let denies = denies.filter(|one| kubernetes::denies_members(one, action, planner.scope()));
        if !rows.has_fixed_resource() {
            let context = &kubernetes::any_member_context(context);
            let may_hold = |one| conditions(Planner { context, ..planner }, one, Bound::Possibly);
            return Filter::any(denies.map(may_hold)).and(inexact);
        }
        let request = Request { action, resource: rows.prefix(), context };
        let Some(members) = Members::of(&request) else { return Filter::None };
        let planner = Planner { context: &members.context, ..planner };
        Filter::any(denies.map(|statement| {
            let named = match &statement.resources {
                Resources::Any(patterns) | Resources::AllBut(patterns)
                    if patterns.iter().any(|pattern| planner.varies(pattern)) =>
                {
                    inexact()
                }
                Resources::All | Resources::Any(_) | Resources::AllBut(_) => {
                    members.may_be_named_by(statement, planner.scope()).into()
                }
            };
            named.and(|| conditions(planner, statement, Bound::Possibly))
        }))
    }

    fn applies(self, statement: &Statement, bound: Bound) -> Filter {
        self.fits(statement, bound).and(|| conditions(self.planner, statement, bound))
    }

    /// Returns the rows that a statement names, if it names the action.
    fn fits(self, statement: &Statement, bound: Bound) -> Filter {
        let Self { planner, action, resource } = self;
        let patterns = resources(statement);
        let names_resource = |planner: Planner<'_>| {
            let any = |bound| {
                Filter::any(patterns.iter().map(|one| planner.matches(one, resource, bound)))
            };
            match &statement.resources {
                Resources::All => Filter::All,
                Resources::Any(_) => any(bound),
                Resources::AllBut(_) => planner.negated(patterns, resource, bound, any),
            }
        };
        bound
            .of(statement.names_action(action, planner.scope()))
            .and(|| planner.by_count(patterns, &names_resource))
    }
}

fn resources(statement: &Statement) -> &[Pattern] {
    match &statement.resources {
        Resources::All => &[],
        Resources::Any(patterns) | Resources::AllBut(patterns) => patterns,
    }
}

fn conditions(planner: Planner<'_>, statement: &Statement, bound: Bound) -> Filter {
    Filter::all(statement.conditions.iter().map(|condition| planner.holds(condition, bound)))
}

/// Returns the statements with an effect in all alternatives of `sources`.
fn statements<'a>(
    sources: impl IntoIterator<Item = &'a Source>,
    effect: Effect,
) -> impl Iterator<Item = &'a Statement> {
    let documents = sources.into_iter().flat_map(|source| &source.alternatives);
    documents.flat_map(|document| document.statements()).filter(move |one| one.effect == effect)
}
