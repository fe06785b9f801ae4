//! Models of Writ's protocols, which stateright checks in every reachable state.
//!
//! `docs/design/models.md` states their properties, bounds and omissions. Each [`Rule`] can be
//! switched off, and its model must then give a counterexample.
//!
//! **Invariants.** A model may allow more than the code does, but never less, within its bounds.
//!
//! **Must not know:** the code. Mutations in `xtask` and plans in `sim` tie each rule to it.

mod barrier;
mod copies;
mod first_only;
mod leases;
mod rule;
mod set;

use std::{fmt::Debug, hash::Hash};

use stateright::{Checker, Expectation, Model};

pub use rule::{Rule, Scenario};

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// Every property holds in this number of states.
    Holds(usize),
    /// A shortest sequence of steps that violates a property, followed by that property.
    Violated(String),
    /// No state reaches this goal, so the other properties prove nothing.
    Vacuous(&'static str),
}

/// Searches the states of a scenario, with all rules or without one.
pub fn check(scenario: Scenario, without: Option<Rule>) -> Verdict {
    match leases::Leases::of(scenario, without) {
        Some(model) => search(model, without),
        None if scenario == Scenario::CopiedReplica => search(copies::Copies { without }, without),
        None => {
            let has_replica = scenario == Scenario::AbsentReplica;
            search(barrier::Collection { without, has_replica }, without)
        }
    }
}

fn search<M>(model: M, without: Option<Rule>) -> Verdict
where
    M: Model + Send + Sync + 'static,
    M::State: Clone + PartialEq + Hash + Send + Sync,
    M::Action: Clone + PartialEq + Debug,
{
    let properties = model.properties();
    let end = match without {
        Some(_) => stateright::HasDiscoveries::AnyFailures,
        None => stateright::HasDiscoveries::All,
    };
    let checker = first_only::FirstOnly::new(model).checker().finish_when(end).spawn_bfs().join();
    let mut verdict = Verdict::Holds(checker.unique_state_count());
    for property in properties {
        let is_goal = property.expectation == Expectation::Sometimes;
        match checker.discovery(property.name) {
            Some(path) if !is_goal => {
                let steps = path.into_actions();
                return Verdict::Violated(format!("{steps:?} violates: {}", property.name));
            }
            None if is_goal => verdict = Verdict::Vacuous(property.name),
            Some(_) | None => {}
        }
    }
    verdict
}
