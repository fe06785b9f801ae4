//! Every order of a history's operations that respects what each had seen, on one node.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher as _},
};

use crdt::Write;
use identity::{
    Caller, Command, ConflictKind, Error, Identity, MfaRefusal, Reply, SelfServiceFault,
    credentials::instance::InstanceRefusal, iam::timed::GrantFault,
};
use model::{Key, KeyRef, Timestamp, UniqueId, UniqueIdKind};
use wire::v1::ImportMode;

use super::{
    answers::{Bits, Subjects},
    held::Held,
    nodes::{Holders, Operation, Race},
    words::Names,
    world::{Attempt, BEFORE, World},
};
use crate::parse::Call;

/// What comes of all orders.
pub(crate) struct Serial {
    /// The questions that every order allows.
    pub(crate) by_all: Bits,
    /// The operations, by bit, that some order may not accept.
    pub(crate) refused: u64,
    /// Those of them whose callers some order does not authorize.
    pub(super) unauthorized: u64,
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
pub(super) type Content = u64;

/// What comes of an operation in a state.
#[derive(Clone, Copy)]
pub(super) enum Next {
    Done(Content),
    Refused,
    /// Its caller lacks a valid credential or the permission.
    Unauthorized,
    /// Another entity has the name, the public key or the certificate that it gives.
    NameTaken,
    /// It is a grant or a request, and its holder has the access permanently.
    Needless,
    /// The order does not count.
    LeftOut,
}

struct State {
    identity: Identity,
    names: Names,
    /// The sessions that this order issued, by operation.
    sessions: BTreeMap<usize, Held>,
    /// What comes of each operation that was tried.
    next: BTreeMap<usize, Next>,
    /// The questions that were asked, and those of them that it allows.
    asked: Bits,
    allowed: Bits,
}

impl State {
    fn new(identity: Identity, names: Names, sessions: BTreeMap<usize, Held>) -> Self {
        Self { identity, names, sessions, next: BTreeMap::new(), asked: 0, allowed: 0 }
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
        let before = State::new(race.before.clone(), race.names.clone(), BTreeMap::new());
        Self { world, race, subjects, states: BTreeMap::from([(0, before)]) }
    }

    /// Does all operations in every order, but for those that refuse to name a holder.
    pub(crate) fn every(&mut self, holders: &Holders) -> Serial {
        let by_all = self.subjects.all();
        let found =
            Serial { by_all, refused: 0, unauthorized: 0, ends: Vec::new(), left_out: false };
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
            (search.found.refused, search.found.unauthorized) = (u64::MAX, u64::MAX);
            return;
        }
        for (at, operation) in operations.iter().enumerate() {
            if done >> at & 1 == 1 || operation.predecessors() & !done != 0 {
                continue;
            }
            let next = self.next(content, at);
            search.found.refused |= u64::from(!matches!(next, Next::Done(_))) << at;
            search.found.unauthorized |= u64::from(matches!(next, Next::Unauthorized)) << at;
            let (is_refused, then) = match next {
                Next::LeftOut => {
                    search.found.left_out = true;
                    continue;
                }
                Next::NameTaken if operation.names(search.holders) => continue,
                Next::NameTaken | Next::Needless | Next::Refused | Next::Unauthorized => {
                    (true, content)
                }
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
    pub(super) fn allowed(&mut self, content: Content, bits: Bits) -> Bits {
        let state = &self.states[&content];
        let (new, session) = (bits & !state.asked, |at| self.session(state, at));
        let allowed = self.subjects.answers_for(self.world, &state.identity, new, &session);
        let state = self.states.get_mut(&content).unwrap();
        state.allowed |= allowed;
        state.asked |= new;
        state.allowed & bits
    }

    pub(super) fn next(&mut self, content: Content, at: usize) -> Next {
        let state = &self.states[&content];
        if let Some(next) = state.next.get(&at) {
            return *next;
        }
        let operation = &self.race.operations[at];
        let State { identity, names, sessions, .. } = state;
        let attempted = self.caller(state, operation).ok_or(Error::InvalidClientTokenId);
        let attempted = attempted.and_then(|caller| {
            self.world.attempt(identity, names, (&caller, &operation.words), operation.moment)
        });
        let next = match attempted {
            // The machine gets another role, which is not the session that the history uses.
            Ok(attempt) if is_other_session(&attempt, operation) => Next::Refused,
            Ok(_) if self.is_released_hold(at) => Next::Done(content),
            Ok(attempt) => {
                let read = super::undelete::comparable(self.race, &attempt.writes);
                let then = content_after(content, identity, &read).wrapping_add(session_facts(
                    self.world,
                    (content, state),
                    (at, operation),
                    &attempt,
                ));
                if !self.states.contains_key(&then) {
                    let (mut identity, mut names) = (identity.clone(), names.clone());
                    let mut sessions = sessions.clone();
                    sessions
                        .extend(attempt.held.clone().filter(Held::is_derived).map(|it| (at, it)));
                    self.world.commit(&mut identity, &mut names, &operation.caller, attempt);
                    self.states.insert(then, State::new(identity, names, sessions));
                }
                Next::Done(then)
            }
            Err(error) => self.refused(names, operation, &error),
        };
        let state = self.states.get_mut(&content).unwrap();
        state.next.insert(at, next);
        next
    }

    /// Returns the session that an operation issued in this order. If the order refused it, cut it
    /// short with a grant, or limited it to adding an MFA device, returns the one
    /// that its holder could obtain now.
    fn session(&self, state: &State, at: usize) -> Option<Held> {
        let operation = &self.race.operations[at];
        let obtain = || {
            let caller = self.caller(state, operation)?;
            self.world.obtain((&state.identity, &state.names), &caller, operation)
        };
        let ends = |held: &Held| held.ends().map_or(u64::MAX, Timestamp::ms);
        let is_limited_here = |own: &Held| {
            own.must_add_mfa(self.world, &state.identity)
                && operation.held.iter().all(|it| !it.must_add_mfa(self.world, &self.race.merged))
        };
        match (state.sessions.get(&at), operation.issuer) {
            (Some(own), _) if is_limited_here(own) => obtain().or_else(|| Some(own.clone())),
            (Some(own), _) if operation.held.as_ref().is_some_and(|it| ends(own) < ends(it)) => {
                obtain().filter(|new| ends(own) < ends(new)).or_else(|| Some(own.clone()))
            }
            (Some(own), _) => Some(own.clone()),
            // The holder of a narrower copy also has the original.
            (None, Some(original)) if matches!(operation.reply, Reply::GetScopedCredentials(_)) => {
                self.session(state, original)
            }
            (None, _) => obtain(),
        }
    }

    fn caller(&self, state: &State, operation: &Operation) -> Option<Caller> {
        match operation.issuer {
            Some(at) => self.session(state, at)?.caller(self.world, &state.identity),
            None => Some(operation.caller.clone()),
        }
    }

    /// Each exclusion here has its reason in `docs/administer/conflicts.md`.
    fn refused(&self, names: &Names, operation: &Operation, error: &Error) -> Next {
        match error {
            // Limits bound what is stored, not who may do what: a merge keeps what is over one.
            Error::LimitExceeded { .. } => Next::LeftOut,
            // One pending request for each user and group is such a limit.
            Error::SelfService(SelfServiceFault::AlreadyPending(_)) => Next::LeftOut,
            // The agent repeats such an enrolment, so the order in which it comes later counts.
            Error::Instance(InstanceRefusal::NoRole | InstanceRefusal::NotTrusted)
                if operation.text.contains("EnrolInstance") =>
            {
                Next::LeftOut
            }
            // Two nodes accepted the same codes.
            Error::Mfa(MfaRefusal::TwoCodes) if self.repeats_enabling(operation) => Next::LeftOut,
            Error::EntityAlreadyExists { .. } if self.is_resolved_collision(names, operation) => {
                Next::LeftOut
            }
            Error::EntityAlreadyExists { .. } | Error::Key(_) if error.is_already_there() => {
                Next::NameTaken
            }
            Error::AccessDenied { .. } | Error::InvalidClientTokenId | Error::WrongPassword => {
                Next::Unauthorized
            }
            Error::Grant(GrantFault::Permanent(_))
            | Error::SelfService(SelfServiceFault::AlreadyMember) => Next::Needless,
            _ => Next::Refused,
        }
    }

    /// Returns true if a call that this one had not seen enables the same MFA device.
    fn repeats_enabling(&self, operation: &Operation) -> bool {
        let device = |it: &'a Operation| match &it.call {
            Call::Command(Command::EnableMFADevice(codes)) => Some(&codes.serial),
            _ => None,
        };
        let own = self.race.operations.iter().find(|it| it.dot == operation.dot).and_then(device);
        let mut others = self.race.operations.iter().enumerate();
        own.is_some()
            && others.any(|(at, other)| {
                operation.seen >> at & 1 == 0 && other.dot != operation.dot && device(other) == own
            })
    }

    /// Returns true for a hold that its own caller's update has removed. The two are one command.
    fn is_released_hold(&self, at: usize) -> bool {
        let all = &self.race.operations;
        let import = |it: &'a Operation| match &it.call {
            Call::Command(Command::ImportEntity(own)) => {
                Some((own.mode, &own.entity.arn, it.caller.unique_id()))
            }
            _ => None,
        };
        let Some((ImportMode::Hold, arn, author)) = import(&all[at]) else { return false };
        let mut later = all.iter().filter(|it| it.seen >> at & 1 == 1);
        later.any(|it| import(it) == Some((ImportMode::Update, arn, author)))
    }

    /// Returns true if a concurrent call gave the name to its holder, and the history then deletes
    /// the holder or renames either entity. That is how a name conflict is resolved. A rename into a
    /// conflict also frees the old name, whichever entity wins.
    fn is_resolved_collision(&self, names: &Names, refused: &Operation) -> bool {
        let operations = || self.race.operations.iter().enumerate();
        let Some((own, name)) = &refused.naming.given else { return false };
        // Roles trust an identity provider by its name.
        if matches!(own.kind(), Some(UniqueIdKind::OidcProvider | UniqueIdKind::SamlProvider)) {
            return false;
        }
        let is_holder = |(id, its): &(&UniqueId, &String)| id.kind() == own.kind() && *its == name;
        let Some((&holder, _)) = names.iter().find(is_holder) else { return false };
        let namings = |of: UniqueId| {
            operations().filter_map(move |(at, operation)| {
                let (id, given) = operation.naming.given.as_ref()?;
                (*id == of).then_some((at, operation, given == name))
            })
        };
        let is_renamed = |of: UniqueId| {
            let is_last = |at: usize| namings(of).all(|(_, later, _)| later.seen >> at & 1 == 0);
            !namings(of).any(|(at, _, gives_it)| gives_it && is_last(at))
        };
        let is_deleted = operations().any(|(_, other)| other.naming.deleted.contains(&holder));
        let is_seen = |at: usize| refused.seen >> at & 1 == 1;
        // The holder's new name was in conflict, and the caller's node knew that.
        let left_for_conflict = namings(holder).any(|(at, rename, gives_it)| {
            let collides = |(other_at, other): (usize, &Operation)| {
                is_seen(other_at) && rename.seen >> other_at & 1 == 0 && other.collides_with(rename)
            };
            !gives_it && is_seen(at) && operations().any(collides)
        });
        left_for_conflict
            || namings(holder).any(|(at, _, gives_it)| gives_it && !is_seen(at))
                && (is_deleted || is_renamed(holder) || refused.naming.made.is_some_and(is_renamed))
    }
}

fn is_other_session(attempt: &Attempt, operation: &Operation) -> bool {
    match (&attempt.reply, &operation.reply, &operation.held) {
        (Reply::InstanceSession(one), Reply::InstanceSession(other), Some(_)) => {
            one.role.arn != other.role.arn
        }
        _ => false,
    }
}

/// Hashes the facts that decide a session's future and that the values of a state do not show.
fn session_facts(
    world: &World,
    (content, state): (Content, &State),
    (at, operation): (usize, &Operation),
    attempt: &Attempt,
) -> u64 {
    // A mark on the root user ends the sessions that precede it, even if its value stays the same.
    let is_mark = |Write { key, value }: &Write| {
        value.is_some() && KeyRef::from_bytes(key).unwrap().id.kind() == Some(UniqueIdKind::Root)
    };
    match &attempt.held {
        // These copy facts from the state, such as a stamp of the password.
        None if matches!(attempt.reply, Reply::SignInLink(_)) => hash((at, content)),
        Some(Held::Cookie(_)) => hash((at, content)),
        Some(Held::Session(_)) if operation.issuer.is_some() => hash((at, content)),
        Some(held @ (Held::Session(_) | Held::Token(_))) => hash((at, held.needed_grants(world))),
        _ if !state.sessions.is_empty() && attempt.writes.iter().any(is_mark) => {
            hash((at, state.sessions.keys().collect::<Vec<_>>()))
        }
        _ => 0,
    }
}

/// What a state holds that held `content` before these writes.
fn content_after(content: Content, identity: &Identity, writes: &[Write]) -> Content {
    writes.iter().fold(content, |content, Write { key, value }| {
        // No call reads the tombstone of a dependency.
        let is_field = ConflictKind::of(Key::tag_of(key).unwrap()) != ConflictKind::Unknown;
        let of =
            |value: &Option<_>| if is_field || value.is_some() { hash((key, value)) } else { 0 };
        let sides = identity.state().get(key).iter();
        let before = sides.map(|side| of(&side.value)).fold(0, u64::wrapping_add);
        content.wrapping_sub(before).wrapping_add(of(value))
    })
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[test]
fn the_orders_skip_only_a_hold_that_its_own_author_released() {
    let world = World::new();
    for (calls, is_refused) in [
        ("a adm!HoldUser bob", true),
        ("a adm!HoldUser bob; c sub!ImportUser bob doc:allow:s3:*", true),
        ("a adm!HoldUser bob; a adm!ImportUser ann", true),
        ("a adm!HoldUser bob; a adm!ImportUser bob doc:allow:s3:*", false),
    ] {
        let plan = format!("PutUserPolicy bob i allow:s3:* | {calls}");
        let race = world.race(&plan.parse().unwrap());
        let subjects = Subjects::of(&race);
        let serial = Orders::new(&world, &race, &subjects).every(&Holders::new());
        let bob = world.find(&race.merged, "User", "bob").unwrap();
        let question = format!(r#"May({bob}, "s3:GetObject")"#);
        assert_eq!(subjects.name(!serial.by_all).contains(&question), is_refused, "{calls}");
    }
}
