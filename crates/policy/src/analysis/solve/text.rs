//! Finds one text that the globs of some sets match, and those of other sets do not.
//!
//! **Invariants.** Without variables the search is exact. With variables, `None` is a proof for all
//! their values, and a text is only a hint.

use super::{Glob, Mode, Set, automata::walk};
use crate::budget::Budget;

/// The words that fill wildcards before the search walks the automata.
const WORDS: [&str; 3] = ["example", "other", ""];
/// The most sets that one text must be in. It limits the recursion.
const REQUIRED_MAX: usize = 200;

/// The sets that a text must be in, and those that it must avoid.
#[derive(Clone, Default)]
pub(super) struct Wanted<'a> {
    pub(super) inside: Vec<&'a Set>,
    pub(super) outside: Vec<&'a Set>,
}

impl Wanted<'_> {
    pub(super) fn sets(&self) -> impl Iterator<Item = &Set> {
        self.inside.iter().chain(&self.outside).copied()
    }

    /// Searches by the globs alone.
    pub(super) fn find_text(&self, budget: &Budget) -> Option<String> {
        if self.inside.len() > REQUIRED_MAX {
            budget.exhaust();
            return None;
        }
        let everything = Set::of([Glob::starting_with("")]);
        let mut inside = self.inside.clone();
        inside.extend(inside.is_empty().then_some(&everything));
        inside.sort_by_key(|set| set.len());
        let is_exact = !self.sets().any(Set::has_variables);
        Choice { wanted: self, is_exact, budget }.extend(&inside, &mut Vec::new(), "")
    }
}

/// A search that chooses one glob from each required set.
struct Choice<'a> {
    wanted: &'a Wanted<'a>,
    is_exact: bool,
    budget: &'a Budget,
}

impl Choice<'_> {
    /// `prefix` is the longest literal prefix among the chosen globs.
    fn extend(&self, sets: &[&Set], chosen: &mut Vec<Glob>, prefix: &str) -> Option<String> {
        let budget = self.budget;
        let Some((set, later)) = sets.split_first() else { return self.intersect(chosen, prefix) };
        if chosen.iter().any(|glob| set.covers(glob, budget)) {
            return self.extend(later, chosen, prefix);
        }
        for glob in set.near(prefix, budget) {
            budget.spend(1).then_some(())?;
            if self.wanted.outside.iter().any(|avoided| avoided.covers(glob, budget)) {
                continue;
            }
            if self.is_exact {
                let words = WORDS.iter().take(if glob.rest.is_empty() { 1 } else { WORDS.len() });
                budget.spend(16 + glob.prefix.len() + glob.rest.len());
                let mut texts = words.map(|word| glob.filled(word));
                if let Some(text) = texts.find(|text| self.accepts(text)) {
                    return Some(text);
                }
                if glob.as_literal().is_some() {
                    continue;
                }
            }
            let is_longer = glob.mode != Mode::Folded && glob.prefix.starts_with(prefix);
            chosen.push(glob.clone());
            let found = self.extend(later, chosen, if is_longer { &glob.prefix } else { prefix });
            chosen.pop();
            if found.is_some() {
                return found;
            }
        }
        None
    }

    fn accepts(&self, text: &str) -> bool {
        let Wanted { inside, outside } = self.wanted;
        inside.iter().all(|set| set.matches(text, self.budget))
            && !outside.iter().any(|set| set.matches(text, self.budget))
    }

    fn intersect(&self, chosen: &[Glob], prefix: &str) -> Option<String> {
        let budget = self.budget;
        let near = self.wanted.outside.iter().flat_map(|set| set.near(prefix, budget));
        let (templates, plain): (Vec<&Glob>, Vec<&Glob>) =
            near.take_while(|_| budget.spend(1)).partition(|glob| glob.has_variables());
        let widened: Vec<Glob> = chosen.iter().map(Glob::widened).collect();
        let text = walk(&Vec::from_iter(&widened), &plain, budget)?;
        let leads = chosen.iter().filter(|glob| glob.has_variables()).filter_map(Glob::symbolic);
        for lead in leads {
            let symbolic: Vec<Glob> = templates.iter().filter_map(|glob| glob.symbolic()).collect();
            let required: Vec<&Glob> = [&lead].into_iter().chain(&widened).collect();
            let avoided: Vec<&Glob> = plain.iter().copied().chain(&symbolic).collect();
            walk(&required, &avoided, budget)?;
        }
        Some(text)
    }
}
