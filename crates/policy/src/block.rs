//! A document prepared once for all principals that it applies to (DESIGN §7): its statements taken
//! apart into one entry for each service that they speak of, and that into one row for each of
//! their resource patterns, with the texts, patterns and conditions that these refer to.
//!
//! **Invariants.** `and` and `or` of [`Truth`] distribute, so that a statement may be taken apart.
//! A mark only rules out: a beginning and a pattern are compared in full before anything counts.
//!
//! **Must not know:** layers, other documents, who is asking.

use std::ops::Range;

use crate::{
    Effect,
    budget::Scope,
    condition::Prepared,
    fingerprint::Mark,
    index::Asked,
    matcher::{Matcher, Tail, stars},
    name::hash,
    pattern::Pattern,
    statement::{Actions, Resources, Statement},
    truth::Truth,
};

/// Up to so many resource patterns a statement is taken apart by resource.
const RESOURCES_SPLIT_MAX: usize = 4;

/// The text must end here.
const NOTHING: u32 = 0;
/// The text may go on as it likes.
const ANYTHING: u32 = 1;
/// The first number of a test.
const TESTS: u32 = 2;

/// A document's statements, prepared.
#[derive(Debug)]
pub(crate) struct Block {
    rows: Box<[Row]>,
    actions: Box<[Action]>,
    /// The literal beginnings of actions and resources.
    texts: Box<[u8]>,
    tests: Box<[Test]>,
    conditions: Box<[Prepared]>,
    entries: Box<[Entry]>,
    /// Of the rows.
    marks: Box<[Mark]>,
}

/// What a statement says of one service.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The statement's place in the document.
    pub(crate) statement: u32,
    pub(crate) effect: Effect,
    /// The service's number; nothing for patterns of any service.
    pub(crate) service: Option<u32>,
    pub(crate) verbs: Verbs,
    /// Its rows: one for each resource pattern, or one for all.
    rows: Range<u32>,
}

/// Some actions on one resource pattern, or on all of a statement, with its conditions.
#[derive(Clone, Debug)]
struct Row {
    resource: Beginning,
    /// Actions that are named in full, in order of their numbers.
    named: Range<u32>,
    /// Where the patterns end that follow them.
    patterns_end: u32,
    conditions: Range<u32>,
}

/// An action, or a pattern of actions.
#[derive(Clone, Copy, Debug)]
struct Action {
    /// The number of one that is named in full, or the first bytes of a pattern's name.
    number: u32,
    /// Which bits of that a pattern says.
    known: u32,
    beginning: Beginning,
}

/// What the names of actions begin with, as numbers below fifteen: a bit for each that may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Verbs(pub(crate) u16);

impl Verbs {
    const ALL: Self = Self(0x7fff);

    /// That of a name by its first bytes, of which three count.
    #[inline]
    pub(crate) fn of(first: u32) -> Self {
        let mixed = (first & 0x00ff_ffff).wrapping_mul(0x9e37_79b1) >> 16;
        Self(1 << ((mixed * 15) >> 16))
    }
}

/// A literal beginning and what is asked of the text after it.
#[derive(Clone, Copy, Debug)]
struct Beginning {
    text: u32,
    length: u32,
    after: u32,
}

impl Beginning {
    fn is_anything(self) -> bool {
        self.length == 0 && self.after == ANYTHING
    }
}

/// The first four bytes of a name, filled up with zeros.
#[inline]
pub(crate) fn first_bytes(name: &[u8]) -> u32 {
    match name.first_chunk::<4>() {
        Some(bytes) => u32::from_le_bytes(*bytes),
        None => name.iter().rev().fold(0, |bytes, byte| bytes << 8 | u32::from(*byte)),
    }
}

/// What is asked of an action or resource after its literal beginning.
#[derive(Clone, Debug)]
enum Test {
    Goes(Tail),
    Any(Box<[Matcher]>),
    AllBut(Box<[Matcher]>),
}

impl Test {
    /// `text` is valid UTF-8: the end of a text after a beginning that is.
    fn holds(&self, text: &[u8], scope: Scope<'_>) -> Truth {
        if let Self::Goes(Tail::Stars(pattern)) = self {
            return stars(pattern.as_bytes(), text, scope.budget);
        }
        // What is no text, which would be a bug here, is unknown: the narrow answer.
        let Ok(text) = std::str::from_utf8(text) else { return Truth::Unknown };
        let any =
            |matchers: &[Matcher]| Truth::any(matchers.iter().map(|m| m.matches(text, scope)));
        match self {
            Self::Goes(tail) => tail.matches(text, scope),
            Self::Any(matchers) => any(matchers),
            Self::AllBut(matchers) => {
                let open = || matchers.iter().any(|one| one.leaves_open(text, scope));
                any(matchers).not().unless(open)
            }
        }
    }
}

impl Block {
    pub(crate) fn new(statements: &[Statement]) -> Self {
        let mut draft = Draft::default();
        for (number, statement) in statements.iter().enumerate() {
            draft.add(number, statement);
        }
        let Draft { rows, actions, texts, tests, conditions, entries, marks } = draft;
        Self {
            rows: rows.into(),
            actions: actions.into(),
            texts: texts.into(),
            tests: tests.into(),
            conditions: conditions.into(),
            entries: entries.into(),
            marks: marks.into(),
        }
    }

    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// The places of an entry's rows, and their marks.
    pub(crate) fn rows(&self, entry: &Entry) -> impl Iterator<Item = (u32, Mark)> + Clone {
        let Range { start, end } = entry.rows;
        let marks = self.marks.get(start as usize..end as usize).unwrap_or_default();
        (start..end).zip(marks.iter().copied())
    }

    /// Returns the position in the document of the statement that a row belongs to.
    pub(crate) fn statement_of(&self, row: u32) -> Option<u32> {
        let at = self.entries.partition_point(|entry| entry.rows.end <= row);
        self.entries.get(at).map(|entry| entry.statement)
    }

    /// Whether a row is about all actions on all resources, whatever else a request says.
    pub(crate) fn is_everything(&self, row: u32) -> bool {
        let Some(row) = self.rows.get(row as usize) else { return false };
        let patterns = self.actions.get(row.named.end as usize..row.patterns_end as usize);
        let mut patterns = patterns.unwrap_or_default().iter();
        row.conditions.is_empty()
            && row.resource.is_anything()
            && patterns.any(|one| one.beginning.is_anything())
    }

    /// Whether a row's actions and resource fit, and its conditions hold, at least as truly as
    /// asked.
    pub(crate) fn applies(&self, row: u32, asked: &Asked<'_>, least: Truth) -> bool {
        // A place that is not there would be a bug here; unknown is the narrow answer.
        let Some(row) = self.rows.get(row as usize) else { return least <= Truth::Unknown };
        // All of these must be as true as that, so that the first which is not ends it.
        self.names(row, asked, least)
            && self.holds(row.resource, asked.request.resource.as_bytes(), asked.scope) >= least
            && self.conditions_hold(&row.conditions, asked.scope, least)
    }

    /// Whether the action is one of a row's.
    fn names(&self, row: &Row, asked: &Asked<'_>, least: Truth) -> bool {
        let Range { start, end } = row.named;
        let named = self.actions.get(start as usize..end as usize).unwrap_or_default();
        let from = named.partition_point(|one| one.number < asked.number);
        let mut named = named.iter().skip(from).take_while(|one| one.number == asked.number);
        let holds = |one: &Action| self.holds(one.beginning, asked.action, asked.scope) >= least;
        if named.any(holds) {
            return true;
        }
        let patterns = self.actions.get(end as usize..row.patterns_end as usize);
        let mut patterns = patterns.unwrap_or_default().iter();
        patterns.any(|one| (asked.first ^ one.number) & one.known == 0 && holds(one))
    }

    /// Whether a text begins so, and goes on as it must.
    fn holds(&self, beginning: Beginning, text: &[u8], scope: Scope<'_>) -> Truth {
        let Beginning { text: at, length, after } = beginning;
        let (at, length) = (at as usize, length as usize);
        // A place that is not there would be a bug here; unknown is the narrow answer.
        let Some(literal) = self.texts.get(at..at + length) else { return Truth::Unknown };
        if !scope.budget.spend(1 + length) {
            return Truth::Unknown;
        }
        let Some(rest) = text.strip_prefix(literal) else { return Truth::False };
        match after {
            NOTHING => rest.is_empty().into(),
            ANYTHING => Truth::True,
            test => {
                let test = self.tests.get((test - TESTS) as usize);
                test.map_or(Truth::Unknown, |test| test.holds(rest, scope))
            }
        }
    }

    /// Whether all of them hold at least as truly as asked.
    fn conditions_hold(&self, places: &Range<u32>, scope: Scope<'_>, least: Truth) -> bool {
        if places.is_empty() {
            return true;
        }
        // A place that is not there would be a bug here; unknown is the narrow answer.
        let own = self.conditions.get(places.start as usize..places.end as usize);
        own.map_or(least <= Truth::Unknown, |own| own.iter().all(|one| one.holds(scope) >= least))
    }

    /// The bytes it takes beside what its patterns' variables take.
    pub(crate) fn bytes(&self) -> usize {
        let Self { rows, actions, texts, tests, conditions, entries, marks } = self;
        size_of_val(&**rows)
            + size_of_val(&**actions)
            + size_of_val(&**texts)
            + size_of_val(&**tests)
            + size_of_val(&**conditions)
            + size_of_val(&**entries)
            + size_of_val(&**marks)
    }
}

/// The mark of what begins with a literal and goes on like this.
fn mark(literal: &str, tail: &Tail) -> Mark {
    let stars = match tail {
        Tail::Stars(pattern) => &**pattern,
        Tail::Nothing | Tail::Anything | Tail::Pattern(_) => "",
    };
    Mark::new([literal].into_iter().chain(stars.split('*')))
}

/// An action pattern of a statement.
struct Said {
    /// The number of its service, if it is of one.
    service: Option<u32>,
    verbs: Verbs,
    action: Action,
}

/// A block in the making.
#[derive(Default)]
struct Draft {
    rows: Vec<Row>,
    actions: Vec<Action>,
    texts: Vec<u8>,
    tests: Vec<Test>,
    conditions: Vec<Prepared>,
    entries: Vec<Entry>,
    marks: Vec<Mark>,
}

impl Draft {
    fn add(&mut self, number: usize, statement: &Statement) {
        let first = count(self.conditions.len());
        self.conditions.extend(Prepared::all(&statement.conditions));
        let conditions = first..count(self.conditions.len());
        let resources = self.resources(&statement.resources);
        let mut actions: Vec<Said> = match &statement.actions {
            Actions::Any(patterns) => patterns.iter().map(|one| self.action(one)).collect(),
            Actions::AllBut(patterns) => {
                let after = self.push(Test::AllBut(matchers(patterns)));
                let beginning = Beginning { text: 0, length: 0, after };
                let action = Action { number: 0, known: 0, beginning };
                vec![Said { service: None, verbs: Verbs::ALL, action }]
            }
        };
        let is_pattern = |said: &Said| said.action.beginning.after != NOTHING;
        actions.sort_by_key(|said| (said.service, is_pattern(said), said.action.number));
        for same in actions.chunk_by(|one, other| one.service == other.service) {
            let Some(Said { service, .. }) = same.first() else { continue };
            let start = count(self.actions.len());
            self.actions.extend(same.iter().map(|said| said.action));
            let named = same.iter().take_while(|said| !is_pattern(said));
            let named = start..start + count(named.count());
            let patterns_end = count(self.actions.len());
            let first = count(self.rows.len());
            self.marks.extend(resources.iter().map(|(mark, _)| *mark));
            self.rows.extend(resources.iter().map(|(_, resource)| Row {
                resource: *resource,
                named: named.clone(),
                patterns_end,
                conditions: conditions.clone(),
            }));
            self.entries.push(Entry {
                statement: count(number),
                effect: statement.effect,
                service: *service,
                verbs: Verbs(same.iter().fold(0, |all, said| all | said.verbs.0)),
                rows: first..count(self.rows.len()),
            });
        }
    }

    /// One resource pattern after the other, or all at once.
    fn resources(&mut self, resources: &Resources) -> Vec<(Mark, Beginning)> {
        let all = |after| (Mark::NONE, Beginning { text: 0, length: 0, after });
        match resources {
            Resources::All => vec![all(ANYTHING)],
            Resources::Any(patterns) if patterns.len() <= RESOURCES_SPLIT_MAX => {
                let each = |pattern| {
                    let (literal, tail) = Matcher::new(pattern).into_parts();
                    let mark = mark(&literal, &tail);
                    (mark, self.beginning(&literal, tail))
                };
                patterns.iter().map(each).collect()
            }
            Resources::Any(patterns) => {
                let after = self.push(Test::Any(matchers(patterns)));
                vec![all(after)]
            }
            Resources::AllBut(patterns) => {
                let after = self.push(Test::AllBut(matchers(patterns)));
                vec![all(after)]
            }
        }
    }

    fn beginning(&mut self, literal: &str, tail: Tail) -> Beginning {
        let (text, length) = (self.text(literal), count(literal.len()));
        Beginning { text, length, after: self.after(tail) }
    }

    fn action(&mut self, pattern: &Pattern) -> Said {
        let (literal, tail) = Matcher::new(pattern).into_parts();
        let (service, name) = literal.split_once(':').unzip();
        let name = name.unwrap_or_default().as_bytes();
        let first = first_bytes(name);
        let (number, known, verbs) = match tail {
            Tail::Nothing => (hash(literal.as_bytes()), u32::MAX, Verbs::of(first)),
            Tail::Anything | Tail::Stars(_) | Tail::Pattern(_) => {
                let unknown = u32::BITS.saturating_sub(8 * count(name.len()));
                let verbs = if unknown > 8 { Verbs::ALL } else { Verbs::of(first) };
                (first, u32::MAX.checked_shr(unknown).unwrap_or_default(), verbs)
            }
        };
        let service = service.map(|service| hash(service.as_bytes()));
        let beginning = self.beginning(&literal, tail);
        Said { service, verbs, action: Action { number, known, beginning } }
    }

    /// The number of what follows a literal beginning.
    fn after(&mut self, tail: Tail) -> u32 {
        match tail {
            Tail::Nothing => NOTHING,
            Tail::Anything => ANYTHING,
            Tail::Stars(_) | Tail::Pattern(_) => self.push(Test::Goes(tail)),
        }
    }

    fn push(&mut self, test: Test) -> u32 {
        self.tests.push(test);
        count(self.tests.len() - 1) + TESTS
    }

    fn text(&mut self, text: &str) -> u32 {
        self.texts.extend_from_slice(text.as_bytes());
        count(self.texts.len() - text.len())
    }
}

fn matchers(patterns: &[Pattern]) -> Box<[Matcher]> {
    patterns.iter().map(Matcher::new).collect()
}

pub(crate) fn count(count: usize) -> u32 {
    u32::try_from(count).expect("documents are bounded, and so many do not fit in memory")
}
