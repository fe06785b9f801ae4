//! Solves dimensions that policy variables link.
//!
//! It chooses a value for one variable after the other. Before each choice, it tries to prove that
//! no values of the remaining variables can succeed.
//!
//! **Invariants.** Failed choices are a proof only if they were all the values that the variable
//! can have. Otherwise the result is open.

use std::{cell::Cell, collections::BTreeMap};

use super::{
    Dimension, Glob, Set, Solution, Step, Value,
    dimension::{Constraint, Problem, breaks},
    text::Wanted,
};
use crate::budget::Budget;

/// The most choices for one group of dimensions. It also limits the recursion.
const CHOICES_MAX: usize = 150;
/// The most parts of one text that are tried as a variable's value.
const CAPTURES_MAX: usize = 6;
/// Values that avoid patterns for which most values fail.
const ODD_VALUES: [&str; 4] = ["", "x", ":", "/"];

type Values = BTreeMap<Dimension, Value>;

/// A dimension with all that its constraints link it to.
pub(super) struct Group<'a> {
    constraints: &'a [Vec<Constraint>],
    current: &'a [Value],
    members: Vec<Dimension>,
    variables: Vec<Dimension>,
    choices: Cell<usize>,
    budget: &'a Budget,
}

impl<'a> Group<'a> {
    /// Each link is a dimension and a variable in one of its constraints.
    pub(super) fn of(
        dimension: Dimension,
        links: &[(Dimension, Dimension)],
        (constraints, current): (&'a [Vec<Constraint>], &'a [Value]),
        budget: &'a Budget,
    ) -> Self {
        let (mut members, mut variables, mut next) = (vec![dimension], Vec::new(), 0);
        while let Some(&member) = members.get(next).filter(|_| budget.spend(links.len())) {
            for &(owner, variable) in links.iter().filter(|(a, b)| *a == member || *b == member) {
                for (list, new) in
                    [(&mut members, [owner, variable]), (&mut variables, [variable; 2])]
                {
                    new.into_iter().for_each(|one| add(list, one));
                }
            }
            next += 1;
        }
        Self { constraints, current, members, variables, choices: Cell::new(0), budget }
    }

    /// Returns new values for the members.
    pub(super) fn solve(mut self) -> Solution<Values> {
        if let [only] = self.members[..]
            && self.variables.is_empty()
        {
            let solved = Problem::new(self.own(only), &|_| None, self.budget).solve();
            return solved.map(|value| Values::from([(only, value)]));
        }
        if let Solution::Found(values) = self.complete(&self.repaired()) {
            return Solution::Found(values);
        }
        let mut variables = self.variables.clone();
        variables.sort_by_cached_key(|variable| {
            let depends = self.own(*variable).iter().any(|one| !one.test.variables().is_empty());
            (self.finite(*variable).is_none(), depends, !self.is_required(*variable))
        });
        self.variables = variables;
        self.extend(&mut Values::new())
    }

    fn own(&self, dimension: Dimension) -> &'a [Constraint] {
        self.constraints.get(dimension).map_or(&[], Vec::as_slice)
    }

    /// Returns the variables' current values, with a new one for each that breaks a constraint.
    fn repaired(&self) -> Values {
        let current = |dimension: Dimension| self.current.get(dimension);
        let repair = |&variable: &Dimension| {
            let (own, value) = (self.own(variable), current(variable)?);
            if breaks(value, own, &current, self.budget)
                && let Solution::Found(new) = Problem::new(own, &current, self.budget).solve()
            {
                return Some((variable, new));
            }
            Some((variable, value.clone()))
        };
        self.variables.iter().filter_map(repair).collect()
    }

    fn extend(&self, bound: &mut Values) -> Solution<Values> {
        self.choices.set(self.choices.get() + 1);
        if self.choices.get() > CHOICES_MAX || self.budget.is_exhausted() {
            return Solution::Open;
        }
        let completed = self.complete(bound);
        let Some(&next) = self.variables.get(bound.len()) else { return completed };
        let hints = match completed {
            Solution::Found(hints) => hints,
            Solution::Impossible => return Solution::Impossible,
            Solution::Open => Values::new(),
        };
        let (candidates, mut result) = match self.finite(next) {
            Some(all) => (all, Solution::Impossible),
            None => (self.candidates(next, bound, &hints), Solution::Open),
        };
        for value in candidates {
            result = result.or(|| {
                bound.insert(next, value);
                let result = self.extend(bound);
                bound.remove(&next);
                result
            });
        }
        result
    }

    /// Adds a value for each member that has none. They are hints while a variable is unbound.
    fn complete(&self, bound: &Values) -> Solution<Values> {
        let bindings = |variable: Dimension| bound.get(&variable);
        let (mut values, mut is_open) = (bound.clone(), false);
        let is_exact = bound.len() == self.variables.len();
        for &member in &self.members {
            let own = self.own(member);
            let kept = bound.get(&member).or(self.current.get(member).filter(|_| is_exact));
            if kept.is_some_and(|value| !breaks(value, own, &bindings, self.budget)) {
                continue;
            }
            if bound.contains_key(&member) {
                return Solution::Impossible;
            }
            let problem = Problem::new(own, &bindings, self.budget);
            match problem.solve() {
                Solution::Impossible => return Solution::Impossible,
                _ if !is_exact && self.contradicts_its_equal(member, &problem, bound) => {
                    return Solution::Impossible;
                }
                Solution::Found(value) => drop(values.insert(member, value)),
                Solution::Open => is_open = true,
            }
        }
        if is_open { Solution::Open } else { Solution::Found(values) }
    }

    /// Returns true if a single text must equal a variable, and none meets the constraints of both.
    fn contradicts_its_equal(&self, member: Dimension, own: &Problem<'_>, bound: &Values) -> bool {
        let is_equal = |variable: &&Dimension| {
            let equal = Set::of([Glob::new([Step::Variable(**variable)])]);
            **variable != member && own.as_single().inside.contains(&&equal)
        };
        self.variables.iter().filter(is_equal).any(|&variable| {
            let other = Problem::new(self.own(variable), &|one| bound.get(&one), self.budget);
            own.single(other.as_single()) == Solution::Impossible
                && own.other_than_single() == Solution::Impossible
        })
    }

    /// Returns all values of a variable that can make a difference, if they are few.
    fn finite(&self, variable: Dimension) -> Option<Vec<Value>> {
        let own = self.own(variable);
        let problem = Problem::new(own, &|_| None, self.budget);
        // No glob with this variable matches unless it has a single text.
        let other = match problem.other_than_single() {
            Solution::Impossible => None,
            Solution::Found(value) if own.iter().all(|one| one.test.variables().is_empty()) => {
                Some(value)
            }
            Solution::Found(_) | Solution::Open => return None,
        };
        if problem.single(Wanted::default()) == Solution::Impossible {
            return Some(Vec::from_iter(other));
        }
        let literals = |set: &&Set| -> Option<Vec<Value>> {
            let texts = set.globs().map(|glob| glob.as_literal().map(Value::text));
            texts.collect::<Option<_>>().filter(|_| set.typed.is_empty())
        };
        let singles = problem.as_single().inside.iter().find_map(literals)?;
        Some(other.into_iter().chain(singles).collect())
    }

    /// Returns the globs with this variable that a member's text may have to match.
    fn required(&self, variable: Dimension) -> impl Iterator<Item = (Dimension, &Glob)> {
        self.members.iter().flat_map(move |&member| {
            let is_inside =
                |one: &&Constraint| matches!(one.test, super::Test::Inside(_)) == one.holds;
            let sets = self.own(member).iter().filter(is_inside).filter_map(|one| one.test.set());
            let globs =
                sets.filter(move |set| set.variables.contains(&variable)).flat_map(Set::globs);
            globs
                .filter(move |glob| glob.variables().any(|one| one == variable))
                .map(move |glob| (member, glob))
        })
    }

    fn is_required(&self, variable: Dimension) -> bool {
        self.required(variable).next().is_some()
    }

    fn candidates(&self, variable: Dimension, bound: &Values, hints: &Values) -> Vec<Value> {
        let bindings = |one: Dimension| bound.get(&one);
        let problem = Problem::new(self.own(variable), &bindings, self.budget);
        let taken = Set::of(bound.values().flat_map(Value::texts).map(|text| Glob::literal(text)));
        let fresh = problem.single(Wanted { inside: Vec::new(), outside: vec![&taken] });
        let mut candidates = Vec::new();
        for solution in [problem.solve(), fresh.map(Value::text), problem.other_than_single()] {
            if let Solution::Found(value) = solution {
                add(&mut candidates, value);
            }
        }
        for (member, glob) in self.required(variable) {
            let Some(glob) = glob.bind(&bindings) else { continue };
            for text in hints.get(&member).map_or(&[][..], Value::texts) {
                for part in captures(&glob, variable, text, self.budget) {
                    add(&mut candidates, Value::text(part));
                }
            }
        }
        ODD_VALUES.into_iter().for_each(|text| add(&mut candidates, Value::text(text)));
        candidates
    }
}

fn add<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

/// Returns parts of `text` that the first use of a variable can stand for.
fn captures<'t>(glob: &Glob, variable: Dimension, text: &'t str, budget: &Budget) -> Vec<&'t str> {
    let is_before = |step: &Step| *step != Step::Variable(variable);
    let part = |steps: Vec<Step>| Glob { mode: glob.mode, ..Glob::new(steps) }.widened();
    let before = part(glob.steps().take_while(is_before).collect());
    let after = part(glob.steps().skip_while(is_before).skip(1).collect());
    let cuts = (0..=text.len()).filter_map(|at| text.split_at_checked(at));
    let starts = cuts.clone().filter(|(head, _)| before.matches(head, budget));
    let ends: Vec<usize> =
        cuts.filter(|(_, tail)| after.matches(tail, budget)).map(|(head, _)| head.len()).collect();
    let ends = &ends;
    let parts =
        starts.flat_map(|(head, _)| ends.iter().filter_map(|end| text.get(head.len()..*end)));
    let mut parts: Vec<&str> = parts.take(CAPTURES_MAX).collect();
    parts.sort_by_key(|part| part.is_empty());
    parts
}
