//! The backtracking search over a formula.
//!
//! The search keeps one *candidate*: a value for each dimension that meets all atoms assumed so
//! far. It branches only on a disjunction that the candidate makes false, so most statements of a
//! policy never cause a branch.
//!
//! **Invariants.** The search fails a branch only on a proof. If a dimension is open, the search
//! goes on with its old value. The result is then open unless a later conflict closes the branch.

use super::{
    Dimension, Formula, Literal, Solution, Test, Value, dimension::Constraint, formula::Node,
    variables::Group,
};
use crate::budget::Budget;

/// The most candidates that may satisfy the assumptions and still be refused.
const REFUSALS_MAX: usize = 32;

/// Returns the first result of `accept` on values that satisfy `goal`. `initial` has the preferred
/// value of each dimension.
pub(crate) fn search<T>(
    formula: &Formula<'_>,
    goal: Literal,
    initial: &[Value],
    accept: &dyn Fn(&[Value]) -> Option<T>,
) -> Solution<T> {
    let budget = formula.budget;
    budget.spend(formula.nodes.len() + 16 * initial.len());
    let mut search = Search {
        formula,
        budget,
        assumed: vec![None; formula.nodes.len()],
        cache: vec![None; formula.nodes.len()],
        values: initial.to_vec(),
        versions: vec![Version { number: 0, is_stale: false }; initial.len()],
        last_version: 0,
        constraints: vec![Vec::new(); initial.len()],
        links: Vec::new(),
        disjunctions: Vec::new(),
        trail: Vec::new(),
    };
    let (mut branches, mut refusals) = (Vec::new(), 0);
    let mut is_consistent = search.assume(goal);
    while budget.spend(1) && refusals <= REFUSALS_MAX {
        if !is_consistent && !search.backtrack(&mut branches) {
            let is_proof = refusals == 0 && !budget.is_exhausted();
            return if is_proof { Solution::Impossible } else { Solution::Open };
        }
        is_consistent = match search.next() {
            Next::Forced(literal) => search.assume(literal),
            Next::Conflict => false,
            Next::Branch(mut options) => {
                options.reverse();
                branches.push(Branch { mark: search.trail.len(), options, failed: None });
                false
            }
            Next::Satisfied => {
                let values = Some(&search.values).filter(|values| formula.holds(goal, values));
                if let Some(found) = values.and_then(|values| accept(values)) {
                    return Solution::Found(found);
                }
                refusals += 1;
                false
            }
        };
    }
    Solution::Open
}

struct Search<'a> {
    formula: &'a Formula<'a>,
    budget: &'a Budget,
    /// The assumed truth of each node.
    assumed: Vec<Option<bool>>,
    /// The truth of each atom, with the version of the value that it was computed for.
    cache: Vec<Option<(usize, bool)>>,
    values: Vec<Value>,
    versions: Vec<Version>,
    last_version: usize,
    constraints: Vec<Vec<Constraint>>,
    links: Vec<(Dimension, Dimension)>,
    /// The assumed disjunctions, each as the negated parts of a conjunction.
    disjunctions: Vec<&'a [Literal]>,
    trail: Vec<Change>,
}

#[derive(Clone, Copy)]
struct Version {
    number: usize,
    /// The value may break a constraint, because the dimension is open.
    is_stale: bool,
}

/// A change that backtracking takes back.
enum Change {
    Assumed(usize),
    Disjunction,
    Constraint(Dimension),
    Link,
    Value(Dimension, Value, Version),
}

enum Next {
    Satisfied,
    Conflict,
    Forced(Literal),
    Branch(Vec<Literal>),
}

struct Branch {
    mark: usize,
    /// The options that remain, the next one last.
    options: Vec<Literal>,
    failed: Option<Literal>,
}

impl Search<'_> {
    /// Looks at the disjunctions that the candidate makes false. One with no option, or with only
    /// one, comes first.
    fn next(&mut self) -> Next {
        let mut oldest = None;
        for parts in self.disjunctions.clone() {
            let options = parts.iter().map(|part| !*part);
            if options.clone().any(|option| self.holds(option)) {
                continue;
            }
            let mut options = options.skip_while(|option| !self.is_possible(*option));
            let Some(first) = options.next() else { return Next::Conflict };
            let later: Vec<Literal> = options.collect();
            let mut later = later.into_iter().skip_while(|option| !self.is_possible(*option));
            let Some(second) = later.next() else { return Next::Forced(first) };
            oldest.get_or_insert_with(|| [first, second].into_iter().chain(later).collect());
        }
        oldest.map_or(Next::Satisfied, Next::Branch)
    }

    /// Assumes the next option of the latest branch that has one. Returns false if none has.
    fn backtrack(&mut self, branches: &mut Vec<Branch>) -> bool {
        while let Some(branch) = branches.last_mut().filter(|_| !self.budget.is_exhausted()) {
            self.undo(branch.mark);
            // The later options need not cover the requests of a failed one again.
            let nodes = &self.formula.nodes;
            let is_atom = |one: &Literal| matches!(nodes.get(one.node), Some(Node::Atom(..)));
            let failed = branch.failed.filter(is_atom);
            let option =
                branch.options.pop().filter(|_| failed.is_none_or(|one| self.assume(!one)));
            let Some(option) = option else {
                branches.pop();
                continue;
            };
            (branch.mark, branch.failed) = (self.trail.len(), Some(option));
            if self.assume(option) {
                return true;
            }
        }
        false
    }

    fn is_possible(&mut self, literal: Literal) -> bool {
        let mark = self.trail.len();
        let is_possible = self.assume(literal);
        self.undo(mark);
        is_possible
    }

    fn assumption(&self, literal: Literal) -> Option<bool> {
        self.assumed.get(literal.node).copied().flatten().map(|truth| truth != literal.is_negated)
    }

    /// Returns false if the literal contradicts the assumptions.
    fn assume(&mut self, literal: Literal) -> bool {
        if !self.budget.spend(4) {
            return false;
        }
        if let Some(truth) = self.assumption(literal) {
            return truth;
        }
        let Some(node) = self.formula.nodes.get(literal.node) else { return false };
        let is_met = matches!(node, Node::Atom(..)) && self.holds(literal);
        set(&mut self.assumed, literal.node, Some(!literal.is_negated));
        self.trail.push(Change::Assumed(literal.node));
        match node {
            Node::All(parts) if literal.is_negated => {
                self.disjunctions.push(parts);
                self.trail.push(Change::Disjunction);
                self.budget.spend(parts.len());
                parts.iter().any(|part| self.assumption(*part) != Some(true))
            }
            Node::All(parts) => {
                self.budget.spend(parts.len());
                parts.iter().all(|part| self.assumption(*part) != Some(false))
                    && parts.iter().all(|part| self.assume(*part))
            }
            Node::Atom(dimension, test) => {
                self.constrain(*dimension, test, !literal.is_negated);
                let is_stale = self.versions.get(*dimension).is_some_and(|own| own.is_stale);
                (is_met && !is_stale) || self.repair(*dimension)
            }
        }
    }

    fn constrain(&mut self, dimension: Dimension, test: &Test, holds: bool) {
        if let Some(own) = self.constraints.get_mut(dimension) {
            own.push(Constraint { test: test.clone(), holds });
            self.trail.push(Change::Constraint(dimension));
        }
        for variable in test.variables() {
            self.links.push((dimension, *variable));
            self.trail.push(Change::Link);
        }
    }

    /// Gives the dimension a value that meets its constraints. Returns false if there is none.
    fn repair(&mut self, dimension: Dimension) -> bool {
        let state = (self.constraints.as_slice(), self.values.as_slice());
        let (values, is_stale) = match Group::of(dimension, &self.links, state, self.budget).solve()
        {
            Solution::Impossible => return false,
            Solution::Found(values) => (values.into_iter().collect(), false),
            Solution::Open => (
                Vec::from_iter(self.values.get(dimension).map(|old| (dimension, old.clone()))),
                true,
            ),
        };
        for (dimension, value) in values {
            self.last_version += 1;
            let version = Version { number: self.last_version, is_stale };
            let old = set(&mut self.values, dimension, value);
            let old = old.zip(set(&mut self.versions, dimension, version));
            self.trail.extend(old.map(|(value, version)| Change::Value(dimension, value, version)));
        }
        true
    }

    /// Evaluates a formula on the candidate. An assumption counts as its value.
    fn holds(&mut self, literal: Literal) -> bool {
        if !self.budget.spend(3) {
            return true;
        }
        if let Some(truth) = self.assumption(literal) {
            return truth;
        }
        let holds = match self.formula.nodes.get(literal.node) {
            Some(Node::All(parts)) => parts.iter().all(|part| self.holds(*part)),
            Some(Node::Atom(dimension, test)) => {
                let version = self.versions.get(*dimension).map_or(0, |own| own.number);
                match self.cache.get(literal.node).copied().flatten() {
                    Some((known, truth)) if known == version && test.variables().is_empty() => {
                        truth
                    }
                    Some(_) | None => {
                        let atom = Literal { is_negated: false, ..literal };
                        let truth = self.formula.holds(atom, &self.values);
                        set(&mut self.cache, literal.node, Some((version, truth)));
                        truth
                    }
                }
            }
            None => false,
        };
        holds != literal.is_negated
    }

    fn undo(&mut self, mark: usize) {
        while self.trail.len() > mark {
            match self.trail.pop() {
                Some(Change::Assumed(node)) => drop(set(&mut self.assumed, node, None)),
                Some(Change::Disjunction) => drop(self.disjunctions.pop()),
                Some(Change::Constraint(own)) => drop(self.constraints.get_mut(own).map(Vec::pop)),
                Some(Change::Link) => drop(self.links.pop()),
                Some(Change::Value(dimension, value, version)) => {
                    set(&mut self.values, dimension, value);
                    set(&mut self.versions, dimension, version);
                }
                None => return,
            }
        }
    }
}

/// Replaces an item, and returns the old one.
fn set<T>(items: &mut [T], index: usize, item: T) -> Option<T> {
    items.get_mut(index).map(|old| std::mem::replace(old, item))
}
