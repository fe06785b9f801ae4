//! Boolean formulas over tests of dimensions.
//!
//! **Invariants.** Equal parts share one node. So the search sees at once that a statement which
//! two policies have in common cannot tell them apart.

use std::{collections::BTreeMap, ops::Not, rc::Rc};

use super::{Dimension, Test, Value};
use crate::budget::Budget;

/// The steps that a new node costs, which also bounds the memory.
const STEPS_PER_NODE: usize = 64;

/// A node, or its negation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Literal {
    pub(super) node: usize,
    pub(super) is_negated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Node {
    /// A conjunction. Its negation serves as the disjunction.
    All(Rc<[Literal]>),
    Atom(Dimension, Test),
}

/// The nodes of any number of formulas.
pub(crate) struct Formula<'a> {
    pub(super) nodes: Vec<Node>,
    known: BTreeMap<Node, usize>,
    pub(super) budget: &'a Budget,
}

impl Literal {
    pub(crate) const TRUE: Self = Self { node: 0, is_negated: false };
    pub(crate) const FALSE: Self = Self { node: 0, is_negated: true };

    /// Negates it if `negate` is true.
    pub(crate) fn xor(self, negate: bool) -> Self {
        Self { is_negated: self.is_negated != negate, ..self }
    }
}

impl Not for Literal {
    type Output = Self;

    fn not(self) -> Self {
        self.xor(true)
    }
}

impl From<bool> for Literal {
    fn from(value: bool) -> Self {
        Self::FALSE.xor(value)
    }
}

impl<'a> Formula<'a> {
    pub(crate) fn new(budget: &'a Budget) -> Self {
        let mut formula = Self { nodes: Vec::new(), known: BTreeMap::new(), budget };
        formula.intern(Node::All(Rc::new([])));
        formula
    }

    pub(crate) fn atom(&mut self, dimension: Dimension, test: Test) -> Literal {
        self.intern(Node::Atom(dimension, test))
    }

    pub(crate) fn all(&mut self, parts: &[Literal]) -> Literal {
        let mut flat = Vec::with_capacity(parts.len());
        for part in parts {
            match self.nodes.get(part.node) {
                _ if *part == Literal::FALSE => return Literal::FALSE,
                Some(Node::All(inner)) if !part.is_negated => flat.extend_from_slice(inner),
                Some(Node::All(_) | Node::Atom(..)) | None => flat.push(*part),
            }
        }
        // The result is arbitrary once the budget is exhausted, and then counts for nothing.
        if !self.budget.spend(8 * (1 + flat.len())) {
            return Literal::FALSE;
        }
        flat.sort_unstable();
        flat.dedup();
        match flat[..] {
            [only] => only,
            _ if flat.windows(2).any(|pair| matches!(pair, [a, b] if *a == !*b)) => Literal::FALSE,
            _ => self.intern(Node::All(flat.into())),
        }
    }

    pub(crate) fn any(&mut self, parts: &[Literal]) -> Literal {
        let negated: Vec<Literal> = parts.iter().map(|part| !*part).collect();
        !self.all(&negated)
    }

    /// Evaluates a formula. `values` has a value for every dimension.
    pub(crate) fn holds(&self, literal: Literal, values: &[Value]) -> bool {
        let holds = self.budget.spend(2)
            && match self.nodes.get(literal.node) {
                Some(Node::All(parts)) => parts.iter().all(|part| self.holds(*part, values)),
                Some(Node::Atom(dimension, test)) => values
                    .get(*dimension)
                    .is_some_and(|value| test.holds(value, &|one| values.get(one), self.budget)),
                None => false,
            };
        holds != literal.is_negated
    }

    fn intern(&mut self, node: Node) -> Literal {
        self.budget.spend(STEPS_PER_NODE);
        let index = *self.known.entry(node).or_insert_with_key(|node| {
            self.nodes.push(node.clone());
            self.nodes.len() - 1
        });
        Literal { node: index, is_negated: false }
    }
}
