//! Walks the automata of several globs together, to find a text that matches some and avoids the
//! others.
//!
//! **Invariants.** Each state tries one character of every kind that can lead to another result: a
//! character that a required glob expects, one that ends a wildcard of an avoided glob, and one
//! that no glob mentions. Any other character only keeps more avoided globs alive.

use std::collections::{BTreeSet, VecDeque};

use super::{
    Class, Glob, Mode, Step,
    glob::{advance, enter, is_final_for_good},
};
use crate::budget::Budget;

/// The characters whose lower case begins with a letter that has another upper case.
const OTHER_CAPITALS: &str = "\u{130}\u{1c5}\u{1c8}\u{1cb}\u{1f2}\u{3f4}\u{1e9e}\
    \u{1f88}\u{1f89}\u{1f8a}\u{1f8b}\u{1f8c}\u{1f8d}\u{1f8e}\u{1f8f}\
    \u{1f98}\u{1f99}\u{1f9a}\u{1f9b}\u{1f9c}\u{1f9d}\u{1f9e}\u{1f9f}\
    \u{1fa8}\u{1fa9}\u{1faa}\u{1fab}\u{1fac}\u{1fad}\u{1fae}\u{1faf}\
    \u{1fbc}\u{1fcc}\u{1ffc}\u{2126}\u{212a}\u{212b}";

/// The cost of one transition of one automaton.
const STEPS_PER_AUTOMATON: usize = 48;
/// The cost of finding a state among those that the walk has seen. It also bounds the memory.
const STEPS_PER_LOOKUP: usize = 500;

struct Automaton {
    steps: Vec<Step>,
    is_folded: bool,
    is_required: bool,
}

/// The automata that are still alive, each with its states.
type State = Vec<(usize, Vec<usize>)>;

struct Walk<'a> {
    automata: Vec<Automaton>,
    budget: &'a Budget,
}

/// Returns a shortest text that matches all of `required` and none of `avoided`.
///
/// Of the required globs only the first may have variables. Each is then an opaque symbol, and the
/// result serves only as a proof if it is `None`.
pub(super) fn walk(required: &[&Glob], avoided: &[&Glob], budget: &Budget) -> Option<String> {
    let roles = [(required, true), (avoided, false)];
    let mut automata = Vec::new();
    for (glob, is_required) in roles.iter().flat_map(|(globs, is)| globs.iter().map(|g| (g, *is))) {
        budget.spend(STEPS_PER_AUTOMATON + glob.prefix.len() + glob.rest.len()).then_some(())?;
        let (steps, is_folded) = (glob.steps().collect(), glob.mode == Mode::Folded);
        automata.push(Automaton { steps, is_folded, is_required });
    }
    Walk { automata, budget }.run()
}

impl Walk<'_> {
    fn run(&self) -> Option<String> {
        let initial = |(index, automaton): (usize, &Automaton)| {
            let mut states = Vec::new();
            enter(&automaton.steps, 0, &mut states);
            (index, states)
        };
        let start: State = self.automata.iter().enumerate().map(initial).collect();
        let mut seen = BTreeSet::from([start.clone()]);
        // Each entry of `inputs` is the entry before it and one more input.
        let mut inputs: Vec<(Option<usize>, Step)> = Vec::new();
        let mut queue = VecDeque::from([(start, None)]);
        while let Some((state, last)) = queue.pop_front() {
            let accepts = |(one, states): (&Automaton, &[usize])| {
                (states.last() == Some(&one.steps.len())) == one.is_required
            };
            if self.alive(&state).all(accepts) {
                return Some(spelled(&inputs, last));
            }
            let size: usize =
                state.iter().map(|(_, own)| STEPS_PER_AUTOMATON + 4 * own.len()).sum();
            for input in self.inputs(&state) {
                self.budget.spend(size).then_some(())?;
                if let Some(next) = self.after(&state, input)
                    && self.budget.spend(STEPS_PER_LOOKUP)
                    && !seen.contains(&next)
                {
                    seen.insert(next.clone());
                    queue.push_back((next, Some(inputs.len())));
                    inputs.push((last, input));
                }
            }
        }
        None
    }

    fn alive<'s>(&'s self, state: &'s State) -> impl Iterator<Item = (&'s Automaton, &'s [usize])> {
        state.iter().filter_map(|(index, own)| Some((self.automata.get(*index)?, own.as_slice())))
    }

    fn inputs(&self, state: &State) -> Vec<Step> {
        let (mut inputs, mut mentioned) = (Vec::new(), BTreeSet::new());
        for (automaton, states) in self.alive(state) {
            let mut add = |c: char, is_tried: bool| {
                mentioned.insert(c);
                if is_tried {
                    inputs.push(Step::Char(c));
                    inputs.extend(automaton.is_folded.then(|| capitals(c)).into_iter().flatten());
                }
            };
            let mut symbols = Vec::new();
            for step in states.iter().filter_map(|state| automaton.steps.get(*state)) {
                match *step {
                    Step::Char(c) => add(c, automaton.is_required),
                    Step::One(class) | Step::Many(class) => match class {
                        Class::Any => {}
                        Class::Except(one, other) => {
                            [one, other].into_iter().for_each(|c| add(c, !automaton.is_required));
                        }
                        Class::Digit => ('0'..='9').for_each(|c| add(c, true)),
                    },
                    Step::Variable(_) => symbols.extend(automaton.is_required.then_some(*step)),
                }
            }
            inputs.extend(symbols);
        }
        // These characters are their own lower case.
        let mut fresh = ('a'..='z').cycle().skip(23).take(26).chain('\u{4e00}'..='\u{9fff}');
        let Some(fresh) = fresh.find(|c| !mentioned.contains(c)) else {
            self.budget.exhaust();
            return Vec::new();
        };
        inputs.sort_unstable();
        inputs.dedup();
        inputs.insert(0, Step::Char(fresh));
        inputs
    }

    /// Returns the next state, unless no continuation can succeed.
    fn after(&self, state: &State, input: Step) -> Option<State> {
        let mut next = Vec::new();
        for (index, states) in state {
            let automaton = self.automata.get(*index)?;
            let states = self.step(*index, automaton, states, input);
            match (automaton.is_required, states.is_empty()) {
                (true, true) => return None,
                (false, true) => {}
                (false, false) if is_final_for_good(&automaton.steps, &states) => return None,
                (_, false) => next.push((*index, states)),
            }
        }
        Some(next)
    }

    fn step(&self, index: usize, own: &Automaton, states: &[usize], input: Step) -> Vec<usize> {
        let (mut states, mut next) = (states.to_vec(), Vec::new());
        let is_symbol = |state: &usize| matches!(own.steps.get(*state), Some(Step::Variable(_)));
        match input {
            Step::Char(c) if own.is_folded => {
                for lower in c.to_lowercase() {
                    advance(&own.steps, &states, Step::Char(lower), &mut next);
                    states.clone_from(&next);
                }
                return states;
            }
            Step::Variable(_) if index == 0 => states.retain(is_symbol),
            // The symbol can stand for any text, so it can take a required glob to any later state.
            Step::Variable(_) if own.is_required => {
                return states.first().map_or(next, |first| (*first..=own.steps.len()).collect());
            }
            // A folded glob's symbol stands for the value in any case, and an exact one's does not.
            Step::Variable(_) if !own.is_folded && self.leads_folded() => {
                states.retain(|state| !is_symbol(state));
            }
            Step::Char(_) | Step::One(_) | Step::Many(_) | Step::Variable(_) => {}
        }
        advance(&own.steps, &states, input, &mut next);
        next
    }

    fn leads_folded(&self) -> bool {
        self.automata.first().is_some_and(|lead| lead.is_folded)
    }
}

fn spelled(inputs: &[(Option<usize>, Step)], mut last: Option<usize>) -> String {
    let mut reversed = Vec::new();
    while let Some((before, input)) = last.and_then(|last| inputs.get(last)) {
        if let Step::Char(c) = input {
            reversed.push(*c);
        }
        last = *before;
    }
    reversed.into_iter().rev().collect()
}

/// Returns the other characters whose lower case begins with `lower`.
fn capitals(lower: char) -> impl Iterator<Item = Step> {
    let all = lower.to_uppercase().chain(OTHER_CAPITALS.chars());
    all.filter(move |c| *c != lower && c.to_lowercase().next() == Some(lower)).map(Step::Char)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capitals_include_every_character_that_folds_to_another() {
        for c in char::MIN..='\u{1ffff}' {
            let lower = c.to_lowercase().next().unwrap();
            assert!(lower == c || capitals(lower).any(|one| one == Step::Char(c)), "{c:?}");
        }
    }
}
