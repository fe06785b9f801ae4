//! Every order of a history's operations that respects what each had seen, on one node.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher as _},
};

use crdt::Write;
use identity::{Error, Identity, credentials::instance::InstanceRefusal};
use model::UniqueId;

use super::{
    answers::{Bits, Subjects},
    nodes::{Holders, Operation, Race},
    words::{Names, Word, made},
    world::{BEFORE, World},
};

/// What comes of all orders.
pub(crate) struct Serial {
    /// The questions that every order allows.
    pub(crate) by_all: Bits,
    /// What each state that some order ends in allows of what those before it did, with one of its
    /// orders.
    ends: Vec<(Bits, Vec<Done>)>,
    /// Whether some order does not count for another reason than who has a name.
    left_out: bool,
}

/// An operation, and whether it was refused.
type Done = (usize, bool);

impl Serial {
    /// Whether any order counts: else they allow everything.
    pub(crate) fn counts(&self) -> bool {
        !self.ends.is_empty()
    }

    /// Whether there is no order at all in which those get the names that have them.
    pub(crate) fn is_impossible(&self) -> bool {
        !self.counts() && !self.left_out
    }

    /// An order that refuses one of these questions.
    pub(crate) fn example(&self, race: &Race, bits: Bits) -> String {
        let refused = self.ends.iter().find(|(allowed, _)| bits & !allowed != 0);
        let order = refused.map(|(_, order)| order.as_slice()).unwrap_or_default();
        let text = |(at, is_refused): &Done| {
            let refused = if *is_refused { " (refused)" } else { "" };
            format!("{}{refused}", race.operations[*at].text)
        };
        order.iter().map(text).collect::<Vec<_>>().join("; ")
    }
}

/// The hashes of all values that differ from those before, without who wrote them when. Equal
/// values lead to equal futures, in whichever order they were written.
type Content = u64;

/// What comes of an operation in a state.
#[derive(Clone, Copy)]
enum Next {
    Done(Content),
    Refused,
    /// Somebody else has the name that it gives.
    NameTaken,
    /// The order does not count.
    LeftOut,
}

struct State {
    identity: Identity,
    names: Names,
    /// What comes of each operation that was tried.
    next: BTreeMap<usize, Next>,
    /// The questions that were asked, and those of them that it allows.
    asked: Bits,
    allowed: Bits,
}

impl State {
    fn new(identity: Identity, names: Names) -> Self {
        Self { identity, names, next: BTreeMap::new(), asked: 0, allowed: 0 }
    }
}

/// The orders of a history, and the states that they lead to.
pub(crate) struct Orders<'a> {
    world: &'a World,
    race: &'a Race,
    subjects: &'a Subjects,
    states: BTreeMap<Content, State>,
}

struct Search<'a> {
    holders: &'a Holders,
    /// Which operations were done or refused, and what state that led to.
    reached: BTreeSet<(u64, Content)>,
    order: Vec<Done>,
    found: Serial,
}

impl<'a> Orders<'a> {
    pub(crate) fn new(world: &'a World, race: &'a Race, subjects: &'a Subjects) -> Self {
        let before = State::new(race.before.clone(), race.names.clone());
        Self { world, race, subjects, states: BTreeMap::from([(0, before)]) }
    }

    /// Does all operations in every order, but for those that refuse to name a holder.
    pub(crate) fn every(&mut self, holders: &Holders) -> Serial {
        let found = Serial { by_all: self.subjects.all(), ends: Vec::new(), left_out: false };
        let (reached, order) = (BTreeSet::new(), Vec::new());
        let mut search = Search { holders, reached, order, found };
        self.go(&mut search, 0, 0);
        search.found
    }

    fn go(&mut self, search: &mut Search<'_>, done: u64, content: Content) {
        if !search.reached.insert((done, content)) {
            return;
        }
        let operations = &self.race.operations;
        if done.count_ones() as usize == operations.len() {
            search.found.by_all = self.allowed(content, search.found.by_all);
            search.found.ends.push((search.found.by_all, search.order.clone()));
            return;
        }
        if search.found.by_all == 0 {
            return;
        }
        for (at, operation) in operations.iter().enumerate() {
            if done >> at & 1 == 1 || operation.seen & !done != 0 {
                continue;
            }
            let (is_refused, then) = match self.next(content, at) {
                Next::LeftOut => {
                    search.found.left_out = true;
                    continue;
                }
                Next::NameTaken if operation.names(search.holders) => continue,
                Next::NameTaken | Next::Refused => (true, content),
                Next::Done(then) => (false, then),
            };
            search.order.push((at, is_refused));
            self.go(search, done | 1 << at, then);
            search.order.pop();
        }
    }

    /// The questions of these bits that the last writer's word, were it law, allows.
    pub(crate) fn last_writer_allows(&mut self, bits: Bits) -> Bits {
        let writes = self.race.last_writer.iter();
        let writes = writes.map(|(key, value)| Write { key: key.clone(), value: value.clone() });
        let (writes, mut identity) = (writes.collect::<Vec<_>>(), self.race.before.clone());
        let content = content_after(0, &identity, &writes);
        if self.states.contains_key(&content) {
            return self.allowed(content, bits);
        }
        let transaction = self.world.transaction(&identity, BEFORE, &self.world.root, writes);
        identity.apply(&transaction).unwrap();
        self.subjects.answers(self.world, &identity, bits)
    }

    /// The questions of these bits that a state allows.
    fn allowed(&mut self, content: Content, bits: Bits) -> Bits {
        let state = self.states.get_mut(&content).unwrap();
        let new = bits & !state.asked;
        state.allowed |= self.subjects.answers(self.world, &state.identity, new);
        state.asked |= new;
        state.allowed & bits
    }

    fn next(&mut self, content: Content, at: usize) -> Next {
        let state = &self.states[&content];
        if let Some(next) = state.next.get(&at) {
            return *next;
        }
        let operation = &self.race.operations[at];
        let State { identity, names, .. } = state;
        let call = (&operation.caller, operation.words.as_slice());
        let next = match self.world.attempt(identity, names, call, operation.moment) {
            Ok(attempt) => {
                let then = content_after(content, identity, &attempt.writes);
                if !self.states.contains_key(&then) {
                    let (mut identity, mut names) = (identity.clone(), names.clone());
                    self.world.commit(&mut identity, &mut names, call, attempt);
                    self.states.insert(then, State::new(identity, names));
                }
                Next::Done(then)
            }
            Err(error) => self.refused((identity, names), operation, &error),
        };
        self.states.get_mut(&content).unwrap().next.insert(at, next);
        next
    }

    fn refused(
        &self,
        (identity, names): (&Identity, &Names),
        operation: &Operation,
        error: &Error,
    ) -> Next {
        let operations = &self.race.operations;
        match error {
            // Limits bound what is stored, not who may do what: a merge keeps what is over one.
            Error::LimitExceeded { .. } => Next::LeftOut,
            // The agent repeats such an enrolment, so the order in which it comes later counts.
            Error::Instance(InstanceRefusal::NoRole | InstanceRefusal::NotTrusted)
                if operation.text.contains("EnrolInstance") =>
            {
                Next::LeftOut
            }
            // A document says where they were whom it trusts, be they called otherwise by then. Who
            // was not made in this order has a namesake.
            Error::MalformedPolicyDocument { .. } if !self.trusts_nobody(names, operation) => {
                Next::LeftOut
            }
            _ if self.world.refused_by_no_rival(identity, (operation, error), operations) => {
                Next::LeftOut
            }
            Error::EntityAlreadyExists { .. } => Next::NameTaken,
            _ => Next::Refused,
        }
    }

    fn trusts_nobody(&self, names: &Names, operation: &Operation) -> bool {
        let has_namesake = |id: &UniqueId| {
            let mut operations = self.race.operations.iter();
            let maker = operations.find(|other| made(&other.reply) == Some(*id));
            maker.is_some_and(|maker| match maker.words.get(1) {
                Some(Word::Text(name)) => names.values().any(|other| other == name),
                _ => false,
            })
        };
        operation.words.iter().any(|word| match word {
            Word::Named { prefix: "trusts:", id } => !names.contains_key(id) && !has_namesake(id),
            _ => false,
        })
    }
}

/// What a state holds that held `content` before these writes.
fn content_after(content: Content, identity: &Identity, writes: &[Write]) -> Content {
    writes.iter().fold(content, |content, Write { key, value }| {
        let sides = identity.state().get(key).iter();
        let before = sides.map(|side| hash((key, &side.value))).fold(0, u64::wrapping_add);
        content.wrapping_sub(before).wrapping_add(hash((key, value)))
    })
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
