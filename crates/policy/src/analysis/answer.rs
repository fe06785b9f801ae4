//! The answers of an [`Analyzer`](super::Analyzer), and their text.

use std::fmt;

use super::ANALYSIS_STEPS_MAX;
use crate::{Context, ContextValue, Decision, MatchedStatement};

/// The answer to "is there such a request?"
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// There is none. This is a proof.
    No,
    /// There is one, which the evaluator confirmed.
    Yes(Box<Difference>),
    /// There may be one. A caller must not treat this as [`Answer::No`].
    Undecided(Undecided),
}

/// The cause of an undecided answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum Undecided {
    /// The search found neither a proof nor an example.
    #[error(
        "the search found neither a proof nor an example; the usual causes are policy variables \
         that depend on each other, and operators of several types on one key"
    )]
    Unsupported,
    /// See [`ANALYSIS_STEPS_MAX`].
    #[error("the search is over its limit of {ANALYSIS_STEPS_MAX} steps")]
    TooManySteps,
}

/// A list of differences. It is a proof that there is none only if [`Self::is_proved_empty`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Differences {
    /// The entries, in the order of the statements that cause them.
    pub found: Vec<Difference>,
    /// The differences that no entry stands for.
    pub rest: Rest,
}

/// The differences that a list omits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rest {
    /// Every differing request matches the patterns of an entry.
    Nothing,
    /// There may be more.
    Undecided(Undecided),
    /// There are more.
    More,
}

/// One kind of request that one side allows and the other does not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The narrowest action pattern in the policies that matches the example, as it is written.
    /// The sides differ on some of its actions, not always on all.
    pub actions: String,
    /// The narrowest resource pattern, in the same way.
    pub resources: String,
    /// One request of this kind.
    pub example: Example,
    /// The statement that allows the example. It is one that the other side lacks, if possible.
    pub statement: MatchedStatement,
    /// True if a `Deny` or a boundary was lifted, and the example also needs another policy to
    /// allow it. `statement` and `grant` then describe an imagined policy.
    pub needs_another_policy: bool,
    /// The allowing side's decision on the example.
    pub grant: Decision,
    /// The other side's decision.
    pub refusal: Decision,
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Example {
    /// For a trust or resource policy: the caller's ARN, service or identity provider.
    pub caller: Option<String>,
    /// `service:Action`.
    pub action: String,
    /// The resource's ARN, or `*`.
    pub resource: String,
    /// The resource, or a pattern for it if a service control policy gave it its name.
    pub shown_resource: String,
    /// The keys that matter, as the policies spell them. `None` is an absent key. The list omits
    /// the keys that the question fixed, and values that a service control policy gave.
    pub conditions: Vec<(String, Option<ContextValue>)>,
    /// Its other circumstances, as phrases.
    pub assumptions: Vec<&'static str>,
    /// All of its keys.
    pub context: Context,
}

impl Differences {
    /// Returns true if there is no difference at all.
    pub fn is_proved_empty(&self) -> bool {
        self.found.is_empty() && self.rest == Rest::Nothing
    }

    /// Adds the entries of a comparison under other circumstances, except for listed patterns.
    /// `mark` records the circumstances in each one.
    pub fn append_unlisted(&mut self, mut other: Self, max: usize, mark: fn(&mut Difference)) {
        let is_listed = |one: &Difference| {
            self.found
                .iter()
                .any(|own| (&own.actions, &own.resources) == (&one.actions, &one.resources))
        };
        other.found.retain(|one| !is_listed(one));
        other.found.iter_mut().for_each(mark);
        self.append(other, max);
    }

    /// Adds the entries of another list, up to `max` in all.
    pub fn append(&mut self, other: Self, max: usize) {
        self.found.extend(other.found);
        self.rest = if self.found.len() > max { Rest::More } else { self.rest.max(other.rest) };
        self.found.truncate(max);
    }
}

impl Example {
    /// Returns one phrase for each condition, such as `aws:SourceIp is 203.0.113.7`.
    pub fn condition_phrases(&self) -> Vec<String> {
        let phrase = |(key, value): &(String, Option<ContextValue>)| match value {
            None => format!("{key} is absent"),
            Some(ContextValue::Unknown) => format!("{key} is unknown"),
            Some(ContextValue::Known(values)) => match values.as_slice() {
                [one] if !one.is_empty() && one.chars().all(|c| c.is_ascii_graphic()) => {
                    format!("{key} is {one}")
                }
                [one] => format!("{key} is {one:?}"),
                several => format!("{key} is {several:?}"),
            },
        };
        let assumptions = self.assumptions.iter().map(|&phrase| phrase.to_owned());
        self.conditions.iter().map(phrase).chain(assumptions).collect()
    }
}

impl fmt::Display for Example {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = format!("{} on {}", self.action, self.shown_resource);
        text.extend(self.caller.iter().map(|caller| format!(" by {caller}")));
        let phrases = self.condition_phrases().join(" and ");
        text.extend((!phrases.is_empty()).then(|| format!(" when {phrases}")));
        // A policy's text cannot add a line to a report.
        f.write_str(&text.replace(char::is_control, "\u{fffd}"))
    }
}
