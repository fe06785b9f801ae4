//! The third promise: no decision gives back the access that a valid call took away.
//!
//! The oracle reads the calls, their replies and the previews. It takes every call for a possible
//! revocation, and does not ask whether a field allows or limits.
//!
//! A decision may put the calls in any order, and may leave out those that its preview listed. A
//! call is *lost* if the merge allows a request that such an arrangement explains only without the
//! call: in each one, the call has a place from which it refuses the request. A deletion is also
//! lost if its entity has any access.
//!
//! A decision may lose a call in two cases. It overrode the call, which the preview listed as a
//! cause or a side. Or it had the call, whose own caller some order refuses.
//!
//! Some grants refuse a request as a side effect, as a first MFA device does. They are no
//! revocations, so a rejection may undo those that it listed.

use std::collections::BTreeSet;

use identity::resolution::cause::Decision;
use wire::v1::CauseCall;

use super::{
    answers::{Bits, Subjects},
    harmless,
    nodes::Race,
    plan::Plan,
    serial::{Content, Next, Orders, Serial},
    words::Word,
};

/// The calls that give a credential or a grant, and replace none.
const GRANTS: [&str; 3] = ["EnableMFADevice", "RegisterPasskey", "ApproveAccessRequest"];

/// Returns a lost operation, with the questions that it should have refused.
pub(super) fn lost(
    (plan, race, subjects): (&Plan, &Race, &Subjects),
    orders: &mut Orders<'_>,
    serial: &Serial,
    allowed: Bits,
) -> Option<(usize, Bits)> {
    let (excused, listed) = excuses(race, serial);
    // A help desk's link stops at a promotion. Half of a rejected import can end that promotion.
    let is_demoted = plan.to_string().contains("lim!CreateSignInLink")
        && listed & with_word(race, &["ImportUser"]) != 0;
    let allowed = allowed & !if is_demoted { subjects.about("Opens(") } else { 0 };
    let all = race.operations.iter().enumerate().filter(|(at, _)| excused >> at & 1 == 0);
    all.map(|(at, call)| {
        // A call that names a new entity by its id follows the creation.
        let is_named =
            |id: &str| call.words.iter().any(|it| matches!(it, Word::Text(text) if text == id));
        let named = bits(race, |at| {
            race.operations[at].naming.made.is_some_and(|id| is_named(id.as_str()))
        });
        let mut unexplained = |open, optional, is_placed| {
            let mut search =
                Search { race, orders, at, optional, is_placed, open, reached: BTreeSet::new() };
            search.go(0, 0, BTreeSet::new());
            search.open
        };
        let refused = unexplained(allowed & !serial.by_all, excused | listed & !named, true);
        let lost = refused & !unexplained(refused, excused | listed, false);
        let deleted = call
            .naming
            .deleted
            .iter()
            .filter(|_| !call.is_missed && serial.unauthorized >> at & 1 == 0);
        (at, deleted.fold(lost, |lost, id| lost | allowed & subjects.about(id.as_str())))
    })
    .find(|(_, lost)| *lost != 0)
}

/// Returns the operations that the decisions may lose, and those that their previews listed.
fn excuses(race: &Race, serial: &Serial) -> (u64, u64) {
    let (mut excused, mut listed) = (0, 0);
    // A second user with an external id makes that id ambiguous.
    let takes_id = with_word(race, &["ScimCreateUser"]) & with_word(race, &[" id:"]);
    for preview in &race.previews {
        let [changes, doubted] = [&preview.cause.changes, &preview.cause.doubted_calls]
            .map(|it| operations(race, it) & preview.seen);
        // An earlier decision that is a side stands for the calls that it listed.
        let has_decision = preview.cause.changes.iter().any(|it| it.action == "ResolveConflicts");
        let decided = if has_decision { listed & preview.seen } else { 0 };
        let overridden = match preview.decision {
            Decision::Keep => changes,
            Decision::Side(_) => changes | overwritten(race, changes) | decided,
            _ => doubted & (with_word(race, &GRANTS) | takes_id),
        };
        excused |= overridden | serial.unauthorized & preview.seen;
        excused |= doubted & ordered_by_a_client(race, changes);
        listed |= doubted;
    }
    (excused, listed)
}

/// Returns the operations that precede these changes only because a client took a session to
/// another node. For the nodes, they are concurrent.
fn ordered_by_a_client(race: &Race, changes: u64) -> u64 {
    let all = &race.operations;
    let each = |set: u64| (0..all.len()).filter(move |at| set >> at & 1 == 1).map(|at| &all[at]);
    let hidden = each(changes).flat_map(|change| {
        let issues = each(change.seen).chain([change]).filter_map(|it| it.issuer);
        issues.map(|issue| all[issue].seen & !change.seen)
    });
    hidden.fold(0, |all, more| all | more)
}

fn with_word(race: &Race, words: &[&str]) -> u64 {
    bits(race, |at| words.iter().any(|word| race.operations[at].text.contains(word)))
}

/// Returns the operations that these sides had replaced. A side stands for them in a preview.
fn overwritten(race: &Race, sides: u64) -> u64 {
    let all = &race.operations;
    bits(race, |at| {
        let mut later =
            (0..all.len()).filter(|side| sides >> side & all[*side].seen >> at & 1 == 1);
        later.any(|side| harmless::share_an_item(race, &all[side], &all[at]))
    })
}

/// Returns the operations, by bit, with the node and the action of a listed call.
fn operations(race: &Race, calls: &[CauseCall]) -> u64 {
    bits(race, |at| {
        let own = race.logs[0].iter().find(|it| it.dot == race.operations[at].dot);
        own.is_some_and(|own| {
            calls.iter().any(|it| it.node == own.dot.actor.0 && *it.action == *own.meta.call.action)
        })
    })
}

fn bits(race: &Race, counts: impl Fn(usize) -> bool) -> u64 {
    (0..race.operations.len()).filter(|at| counts(*at)).map(|at| 1 << at).sum()
}

/// Tries the arrangements of all operations but the one at `at`.
struct Search<'a, 'b> {
    race: &'a Race,
    orders: &'a mut Orders<'b>,
    at: usize,
    /// The operations that an arrangement may leave out.
    optional: u64,
    /// True if the operation takes each of its places in an arrangement, and false if it takes none.
    is_placed: bool,
    /// The questions that no arrangement so far allows.
    open: Bits,
    reached: BTreeSet<(u64, Content, BTreeSet<Content>)>,
}

impl Search<'_, '_> {
    /// `without` is the state so far without the operation, and `with` has one for each place.
    fn go(&mut self, done: u64, without: Content, mut with: BTreeSet<Content>) {
        let (race, own) = (self.race, 1 << self.at);
        let before = |at: usize| race.operations[at].predecessors();
        let later = bits(race, |at| before(at) & own != 0);
        if self.is_placed && before(self.at) & !done == 0 && later & done == 0 {
            with.extend(self.after(without, self.at));
        }
        if self.open == 0 || !self.reached.insert((done, without, with.clone())) {
            return;
        }
        let left =
            Vec::from_iter((0..race.operations.len()).filter(|at| (done | own) >> at & 1 == 0));
        if left.is_empty() {
            with.extend((!self.is_placed).then_some(without));
            self.open &= !with.iter().fold(self.open, |open, end| self.orders.allowed(*end, open));
        }
        for at in left.into_iter().filter(|at| before(*at) & !(done | own) == 0) {
            // Taking a name revokes nothing. Nor does a membership that makes a grant needless.
            let is_free =
                !matches!(self.orders.next(without, at), Next::NameTaken | Next::Needless);
            let then = with.iter().filter_map(|state| match self.orders.next(*state, at) {
                Next::NameTaken | Next::Needless if is_free => None,
                _ => self.after(*state, at),
            });
            let then = then.collect();
            let plain = self.after(without, at).unwrap_or(without);
            self.go(done | 1 << at, plain, then);
            if self.optional >> at & 1 == 1 {
                self.go(done | 1 << at, without, with.clone());
            }
        }
    }

    /// Returns `None` for an order that does not count.
    fn after(&mut self, state: Content, at: usize) -> Option<Content> {
        match self.orders.next(state, at) {
            Next::Done(then) => Some(then),
            Next::LeftOut => None,
            Next::NameTaken | Next::Needless | Next::Refused | Next::Unauthorized => Some(state),
        }
    }
}
