//! Finds the principals and groups that a document restricts by unique id. An entity that gets a
//! new id escapes such a restriction.
//!
//! **Invariants.** A pattern that matches every id of a type names none, because it also matches
//! the new one.

use model::{UniqueId, UniqueIdKind};

use crate::{
    Document, Effect, Principal,
    analysis::matcher,
    facts::GROUP_IDS,
    pattern::Pattern,
    statement::{Principals, Resources},
};

/// The condition keys whose values begin with a unique id.
const ID_KEYS: [&str; 2] = ["aws:userid", GROUP_IDS];
/// The characters at the start of an id that give its type.
const TYPE_CHARS: usize = 4;

/// The ids that have less access because a document names them.
#[derive(Clone, Debug, Default)]
pub struct RestrictedIds {
    listed: Vec<UniqueId>,
    /// In upper case.
    patterns: Vec<String>,
    /// For each of [`ID_KEYS`], whether a restriction has it as a variable.
    variables: [bool; 2],
}

impl RestrictedIds {
    /// Reads the principals and conditions that take access away from the values that they list.
    pub fn of(document: &Document) -> Self {
        let mut found = Self::default();
        for statement in document.statements() {
            let denies = statement.effect == Effect::Deny;
            if denies == matches!(statement.principals, Principals::Any(_)) {
                let id = |it: &Principal| {
                    if let Principal::UniqueId(id) = it { Some(*id) } else { None }
                };
                found.listed.extend(statement.principals().iter().filter_map(id));
            }
            let resources = match &statement.resources {
                Resources::Any(patterns) if denies => patterns.as_slice(),
                Resources::AllBut(patterns) if !denies => patterns,
                Resources::All | Resources::Any(_) | Resources::AllBut(_) => &[],
            };
            resources.iter().for_each(|pattern| found.add_variables(pattern));
            for condition in statement.conditions.iter().filter(|it| it.negated != denies) {
                for pattern in condition.patterns() {
                    found.add(condition.key(), &pattern.skeleton().to_ascii_uppercase());
                    found.add_variables(pattern);
                }
            }
        }
        found
    }

    /// Returns true if [`Self::contains`] no id.
    pub fn is_empty(&self) -> bool {
        self.listed.is_empty() && self.patterns.is_empty()
    }

    /// Returns the ids that the document spells out.
    pub fn listed(&self) -> &[UniqueId] {
        &self.listed
    }

    /// Returns true if the document restricts this id, and not every other one of its type.
    pub fn contains(&self, id: UniqueId) -> bool {
        let selects = |pattern: &String| {
            let hide = |(at, c)| if at < TYPE_CHARS { c } else { '\u{1}' };
            let other = String::from_iter(id.as_str().chars().enumerate().map(hide));
            let matches = matcher(pattern);
            matches(id.as_str()) && !matches(&other)
        };
        self.listed.contains(&id) || self.patterns.iter().any(selects)
    }

    /// Returns true if a restriction compares the caller's id of this type with a part of the
    /// request, such as a list of blocked users. That data goes on naming the old id.
    pub fn has_variable_for(&self, kind: UniqueIdKind) -> bool {
        let [of_caller, of_groups] = self.variables;
        of_caller && matches!(kind, UniqueIdKind::User | UniqueIdKind::Role)
            || of_groups && kind == UniqueIdKind::Group
    }

    fn add_variables(&mut self, pattern: &Pattern) {
        for (is_read, key) in self.variables.iter_mut().zip(ID_KEYS) {
            *is_read |= pattern.variables().any(|variable| variable == key);
        }
    }

    fn add(&mut self, key: &str, value: &str) {
        use UniqueIdKind::{Group, Role, User};
        let words = value.split(|c: char| !c.is_ascii_alphanumeric());
        let ids = words.filter_map(|word| word.parse::<UniqueId>().ok());
        self.listed.extend(ids.filter(|id| matches!(id.kind(), Some(User | Role | Group))));
        // A session's name follows its role's id.
        let id = value.split_once(':').map_or(value, |(id, _)| id);
        if ID_KEYS.contains(&key) && id.contains(['*', '?']) && id != "*" {
            self.patterns.push(id.to_owned());
        }
    }
}
