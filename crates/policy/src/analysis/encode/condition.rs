//! The formula of one condition.

use super::{
    Encoder,
    key::{Key, View},
    pattern::{Guarded, Reading, no_arns},
};
use crate::{
    Privilege,
    analysis::solve::{self, Class, Family, Glob, Literal, Set, Step, Typed},
    condition::{Condition, Quantifier, Test},
    facts,
    pattern::Pattern,
    truth::Bound,
};

impl Encoder<'_> {
    /// Returns the formula for "the truth of all conditions reaches the bound".
    pub(super) fn conditions(&mut self, all: &[Condition], view: View, bound: Bound) -> Literal {
        let each = |condition| self.with_copied_keys(condition, view, bound, 0);
        let parts: Vec<Literal> = all.iter().map(each).collect();
        self.formula.all(&parts)
    }

    /// In an IAM call, a key of the resource has the principal's value if that is present. This
    /// splits the condition on each such key, from the entry `first` on.
    fn with_copied_keys(
        &mut self,
        condition: &Condition,
        view: View,
        bound: Bound,
        first: usize,
    ) -> Literal {
        let mut pairs = Privilege::ACCOUNT_KEYS.into_iter().enumerate().skip(first);
        let next = pairs.find(|(_, (key, _))| view.iam_call.is_some() && reads(condition, key));
        let Some((index, (_, principal_key))) = next else {
            return self.condition(condition, view, bound);
        };
        let principal_key = self.key(principal_key, View::default());
        let is_absent = self.is(&principal_key, solve::Test::Absent);
        let mut copied = view;
        copied.copied.iter_mut().skip(index).take(1).for_each(|is_copied| *is_copied = true);
        let [own, copied] =
            [view, copied].map(|view| self.with_copied_keys(condition, view, bound, index + 1));
        self.choose(is_absent, own, copied)
    }

    fn condition(&mut self, condition: &Condition, view: View, bound: Bound) -> Literal {
        let Condition { quantifier, if_exists, negated, test, .. } = condition;
        let key = self.key(condition.key(), view);
        let is_absent = self.is(&key, solve::Test::Absent);
        let is_unknown = if *quantifier == Quantifier::One && !matches!(test, Test::Null(_)) {
            self.is_unreadable(&key)
        } else {
            let is_unknown = self.is(&key, solve::Test::Unknown);
            self.oddities.extend(matches!(key, Key::Free(_)).then_some(is_unknown));
            is_unknown
        };
        let is_arn = matches!(test, Test::Arn(_));
        let union =
            self.operands(&key, test, Reading { view, is_arn, is_negated: *negated, bound });
        let holds = match (test, quantifier, negated) {
            (Test::Null(wanted), _, _) => {
                let [if_absent, if_present] = [true, false].map(|one| wanted.contains(&one).into());
                self.choose(is_absent, if_absent, if_present)
            }
            (_, Quantifier::One, _) => self.some_inside(&key, union).xor(*negated),
            (_, Quantifier::ForAny, false) => self.some_inside(&key, union),
            (_, Quantifier::ForAny, true) => self.some_outside(&key, union),
            (_, Quantifier::ForAll, false) => !self.some_outside(&key, union),
            (_, Quantifier::ForAll, true) => !self.some_inside(&key, union),
        };
        let holds = if *if_exists { self.formula.any(&[is_absent, holds]) } else { holds };
        let plain = match bound {
            Bound::Certainly => self.formula.all(&[!is_unknown, holds]),
            Bound::Possibly => self.formula.any(&[is_unknown, holds]),
        };
        // The values of a scope's dimension are its words.
        let whole = Some(condition.key()).filter(|key| {
            facts::is_scope(key) && !condition.tests_words() && !matches!(test, Test::Null(_))
        });
        let variables = condition.patterns().iter().flat_map(Pattern::variables);
        let lists = variables.filter(|key| facts::is_list(key)).chain(whole);
        self.unless_several(lists, (condition, view, bound), plain)
    }

    fn operands(&mut self, key: &Key, test: &Test, reading: Reading) -> Guarded {
        let mut union = Guarded::default();
        let (mut globs, mut family) = (Vec::new(), None);
        match test {
            Test::Text(patterns) => return self.patterns(patterns, reading),
            Test::Null(_) => return union,
            Test::Arn(patterns) => {
                self.note_oddity(key, Set::of(no_arns()));
                return self.patterns(patterns, reading);
            }
            Test::Bool(wanted) => {
                let word = |value: &bool| Glob::literal(&value.to_string()).folded();
                globs.extend(wanted.iter().map(word));
                self.note_oddity(key, Set::of(no_truth_values()));
                if reading.match_bound() == Bound::Possibly {
                    globs.extend(no_truth_values());
                }
            }
            // Bytes have only one encoding that the evaluator reads.
            Test::Binary(wanted) => {
                globs.extend(wanted.iter().map(|bytes| Glob::literal(&bytes.to_string())));
                family = Some(Family::Binary);
            }
            Test::Ip(networks) => {
                union.typed.extend(networks.iter().copied().map(Typed::Address));
                family = Some(Family::Address);
            }
            Test::Number(comparison, bounds) => {
                union.typed.extend(bounds.iter().map(|bound| Typed::Number(*comparison, *bound)));
                family = Some(Family::Number);
            }
            Test::Date(comparison, bounds) => {
                union.typed.extend(bounds.iter().map(|bound| Typed::Date(*comparison, *bound)));
                family = Some(Family::Date);
            }
        }
        if let Some(family) = family {
            let unreadable = Typed::Unreadable(family);
            self.note_oddity(key, Set::default().with_typed([unreadable.clone()]));
            union.typed.extend((reading.match_bound() == Bound::Possibly).then_some(unreadable));
            if let Key::Free(dimension) = key {
                self.readings.insert((*dimension, family));
            }
        }
        union.add(Literal::TRUE, globs);
        union
    }

    fn note_oddity(&mut self, key: &Key, unreadable: Set) {
        if let Key::Free(dimension) = key {
            let oddity = self.inside(*dimension, unreadable);
            self.oddities.push(oddity);
        }
    }
}

/// Returns true if the condition tests the key, or has it as a variable.
fn reads(condition: &Condition, key: &str) -> bool {
    let mut variables = condition.patterns().iter().flat_map(Pattern::variables);
    condition.key() == key || variables.any(|own| own == key)
}

/// Returns the globs for the texts other than `true` and `false`.
fn no_truth_values() -> Vec<Glob> {
    let departing = |beginning: &str, class| {
        Glob::new(Step::chars(beginning).chain([Step::One(class), Step::ANYTHING]))
    };
    let mut globs = vec![Glob::literal(""), departing("", Class::Except('t', 'f'))];
    for word in ["true", "false"] {
        for (length, next) in word.char_indices().skip(1) {
            let beginning = word.get(..length).unwrap_or_default();
            globs.extend([
                Glob::literal(beginning),
                departing(beginning, Class::Except(next, next)),
            ]);
        }
        globs.push(departing(word, Class::Any));
    }
    globs.into_iter().map(Glob::folded).collect()
}
