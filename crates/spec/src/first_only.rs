//! Keeps the first counterexample of a breadth-first search, which is a shortest one.
//!
//! stateright replaces a property's counterexample with each later one that it finds.

use std::sync::atomic::{AtomicBool, Ordering};

use stateright::{Expectation, Model, Property};

/// A model in which only the first state that violates an invariant counts as a violation.
pub(crate) struct FirstOnly<M: Model> {
    model: M,
    /// Each property, and whether a state has violated it.
    properties: Vec<(Property<M>, AtomicBool)>,
}

impl<M: Model> FirstOnly<M> {
    pub(crate) fn new(model: M) -> Self {
        let properties = model.properties().into_iter();
        Self { properties: properties.map(|it| (it, AtomicBool::new(false))).collect(), model }
    }

    fn holds<const INDEX: usize>(&self, state: &M::State) -> bool {
        let (property, is_violated) = &self.properties[INDEX];
        (property.condition)(&self.model, state)
            || (property.expectation == Expectation::Always
                && is_violated.swap(true, Ordering::Relaxed))
    }
}

impl<M: Model> Model for FirstOnly<M> {
    type State = M::State;
    type Action = M::Action;

    fn init_states(&self) -> Vec<M::State> {
        self.model.init_states()
    }

    fn actions(&self, state: &M::State, actions: &mut Vec<M::Action>) {
        self.model.actions(state, actions);
    }

    fn next_state(&self, state: &M::State, action: M::Action) -> Option<M::State> {
        self.model.next_state(state, action)
    }

    fn within_boundary(&self, state: &M::State) -> bool {
        self.model.within_boundary(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        // A condition is a function pointer, so it cannot capture its index.
        let conditions: [fn(&Self, &M::State) -> bool; _] = [
            Self::holds::<0>,
            Self::holds::<1>,
            Self::holds::<2>,
            Self::holds::<3>,
            Self::holds::<4>,
            Self::holds::<5>,
            Self::holds::<6>,
            Self::holds::<7>,
        ];
        assert!(self.properties.len() <= conditions.len(), "list a condition for each property");
        let pairs = self.properties.iter().zip(conditions);
        pairs
            .map(|((Property { expectation, name, .. }, _), condition)| Property {
                expectation: expectation.clone(),
                name,
                condition,
            })
            .collect()
    }
}
