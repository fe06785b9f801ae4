//! The specification of doubt: a function from a set of transactions to the doubted writes.
//!
//! Start at [`Model::doubts`]. `markers.rs` says which markers a transaction needs and changes, and
//! `recheck.rs` evaluates its authorization record, as `removals.rs` does for a missed removal. The
//! model has no index, garbage collection or snapshot. It shares only encodings and policy
//! evaluation with the product, and not its table of fields. `compare.rs` loads a history, and
//! checks a node against the model.

mod compare;
#[path = "../../src/facts/fact.rs"]
mod fact;
#[expect(dead_code, reason = "the model has no index")]
#[path = "../../src/facts/marker.rs"]
mod marker;
mod markers;
mod recheck;
mod removals;
mod stored_forms;

use std::collections::{BTreeMap, BTreeSet};

use crdt::Value;
use model::{Author, Key, UniqueId};
use wire::v1::AuthorizationRecord;

pub(crate) use self::compare::assert_agrees;
use self::{
    compare::{field, members, organization},
    fact::Fact,
    marker::Marker,
};

/// Transactions, one bit for each.
type Set = u128;

struct Model {
    all: Vec<Tx>,
    /// The transactions that are concurrent with any other. Only these can cause a doubt.
    racing: Set,
    results: compare::Results,
}

#[derive(Default)]
struct Tx {
    bit: Set,
    /// The transactions that it had seen, those of its own node among them, and the concurrent ones.
    past: Set,
    own_past: Set,
    concurrent: Set,
    /// The transactions whose values it may have copied.
    copied: Set,
    /// The calls that it keeps, and all transactions of the nodes whose causes it forgives.
    kept: Set,
    forgiven: Set,
    author: Option<Author>,
    is_missed_removal: bool,
    is_reencryption: bool,
    /// True for an IAM call that adds a member or attaches a policy.
    is_addition: bool,
    writes: BTreeMap<Key, Option<Value>>,
    facts: Vec<Key>,
    record: Option<AuthorizationRecord>,
    needs: BTreeSet<UniqueId>,
    /// Each changed marker, with true if the change may take a right away.
    changes: BTreeMap<UniqueId, bool>,
}

impl Model {
    /// Returns true if the transactions `by` are enough to doubt all of `tx`.
    fn doubts(&self, by: Set, tx: &Tx) -> bool {
        self.cached(by, tx, None, || {
            let refuses = |other: &Tx| {
                takes(other, tx)
                    || replaces(other, tx)
                    || replaces(tx, other)
                    || self.missed(by, other, tx).contains(&None)
            };
            // A node that already knew of a doubt did not rely on the doubted transaction.
            let passes_on = |earlier: &Tx| {
                relies_on(tx, earlier)
                    && !self.doubts(tx.past, earlier)
                    && (self.doubts(by, earlier) || self.rivals(by & !tx.past, earlier) != 0)
            };
            self.each(by & tx.concurrent).any(refuses)
                || self.each(tx.past).any(passes_on)
                || recheck::refuses(self, by, tx)
                || self.is_unforgiven(by, tx)
        })
    }

    /// Returns true if a decision keeps a call against which `by` has a cause that it had not seen.
    /// The next change of a forgiven cause's node counts as one, unless that node had the call.
    fn is_unforgiven(&self, by: Set, tx: &Tx) -> bool {
        let unseen = |kept: &Tx| {
            let causes = self.causes(by | tx.past, |set| self.doubts(set, kept));
            causes.iter().any(|cause| cause & !by == 0 && cause & !tx.past != 0)
        };
        let is_change = |it: &Tx| it.changes.contains_key(&marker::anything());
        let is_next = |it: &Tx| is_change(it) && !self.each(it.own_past & !tx.past).any(is_change);
        self.each(tx.kept).any(unseen)
            || self
                .each(by & tx.forgiven & !tx.past)
                .any(|it| is_next(it) && tx.kept & !it.past != 0)
    }

    /// The same for one write. An unchanged value counts as a copy, and shares the original's doubt.
    fn doubts_write(&self, by: Set, tx: &Tx, key: &Key) -> bool {
        let removes = |other: &Tx| self.missed(0, other, tx).contains(&Some(key.clone()));
        let is_doubted_original = |old: &Tx| {
            old.writes[key] == tx.writes[key]
                && self.doubts_write(by, old, key)
                && !self.doubts_write(tx.past, old, key)
                && self.stands(tx.past, old, key)
        };
        self.cached(by, tx, Some(key), || {
            self.doubts(by, tx)
                || self.each(by & tx.concurrent).any(removes)
                || !markers::restates(tx, key)
                    && self.writers(tx.past, key).any(is_doubted_original)
        })
    }

    /// Returns the writers of the values that a node with the transactions `has` reads in a slot.
    fn seen(&self, has: Set, key: &Key) -> Vec<&Tx> {
        self.writers(has, key).filter(|tx| self.stands(has, tx, key)).collect()
    }

    /// A doubted write overwrites nothing.
    fn stands(&self, has: Set, tx: &Tx, key: &Key) -> bool {
        self.writers(has, key).all(|it| it.past & tx.bit == 0 || self.doubts_write(has, it, key))
    }

    /// Returns the rivals of `tx` in a set. A rival doubts only the calls that relied on `tx`.
    fn rivals(&self, among: Set, tx: &Tx) -> Set {
        let is_rival = |other: &&Tx| {
            markers::collide(tx, other) || self.missed(0, other, tx).iter().any(Option::is_some)
        };
        self.each(among & tx.concurrent).filter(is_rival).map(|other| other.bit).sum()
    }

    /// Returns the slots that a missed removal would have emptied, had it come after `giver`.
    /// `None` stands for the whole transaction, which is doubted if the removal needs any of `by`.
    fn missed(&self, by: Set, removal: &Tx, giver: &Tx) -> Vec<Option<Key>> {
        let reached = |(owner, fact): (&Key, _)| {
            let Fact::UnlessMissed(item) = fact else { return None };
            let words = Vec::from_iter(item.splitn(4, ' '));
            let counts = |by| removals::may_follow(self, by, (removal, giver), owner);
            if !claims(removal, words[0], (giver, owner)) || !counts(by) {
                return None;
            }
            let [_, id, tag, qualifier] = words[..] else { return Some(None) };
            let slot = Key::new(owner.account, id.parse().ok()?, tag.parse().ok()?, qualifier);
            (!removal.declares(Fact::Spares(slot.id))).then(|| counts(0).then_some(slot))
        };
        giver.facts().filter_map(reached).collect()
    }

    /// Returns the least subsets of `by` for which a condition holds. An earlier transaction of a
    /// node makes its later one needless, unless only the later cause has a missed removal.
    fn causes(&self, by: Set, holds: impl Fn(Set) -> bool) -> Vec<Set> {
        let (by, mut least) = (by & self.racing, Vec::<Set>::new());
        let next = |set: &Set| (*set != by).then(|| set.wrapping_sub(by) & by);
        for set in std::iter::successors(holds(by).then_some(0), next) {
            least.extend((least.iter().all(|it| it & !set != 0) && holds(set)).then_some(set));
        }
        let upto = |set| self.each(set).fold(set, |all, tx| all | tx.own_past);
        let hides = |one: Set, other: Set| {
            upto(one) != upto(other)
                && one & !upto(other) == 0
                && self.has_missed(one) >= self.has_missed(other)
        };
        least.iter().copied().filter(|it| !least.iter().any(|one| hides(*one, *it))).collect()
    }

    fn has_missed(&self, set: Set) -> bool {
        self.each(set).any(|tx| tx.is_missed_removal)
    }

    fn each(&self, set: Set) -> impl Iterator<Item = &Tx> {
        members(set).map(|at| &self.all[at])
    }

    fn writers(&self, set: Set, key: &Key) -> impl Iterator<Item = &Tx> {
        self.each(set).filter(move |tx| tx.writes.contains_key(key))
    }
}

/// Returns true if a removal names an item, and found none of the entities that its giver changes.
fn claims(removal: &Tx, hash: &str, (giver, owner): (&Tx, &Key)) -> bool {
    let ids = removal.facts().filter_map(|(_, fact)| {
        let Fact::Misses(item) = fact else { return None };
        Some(item.strip_prefix(hash)?.trim())
    });
    let is_changed = |id: &str| {
        let is_link = |key| compare::is(key, "MEMBERSHIP ATTACHMENT INSTANCE_PROFILE_ROLE");
        let mut keys = giver.writes.keys();
        owner.id.as_str() == id
            || keys.any(|it| it.id.as_str() == id || is_link(it) && *it.field.qualifier == *id)
    };
    let ids = Vec::from_iter(ids);
    !ids.is_empty() && !ids.into_iter().any(is_changed)
}

/// Returns true for two imports that give one entity the same parts.
fn import_alike(one: &Tx, other: &Tx) -> bool {
    let mut lists = one.facts().filter(|(_, fact)| matches!(fact, Fact::Lists(_)));
    other.declares(Fact::Replaces) && lists.any(|(key, _)| other.facts.contains(key))
}

fn is_hold(tx: &Tx) -> bool {
    tx.declares(Fact::Timed) && tx.writes.keys().any(|it| field(it) == "INLINE_POLICY")
}

/// Returns true if `other` may take away a marker that `tx` needs.
fn takes(other: &Tx, tx: &Tx) -> bool {
    // Two replacements of a group's members by the same list agree.
    let agrees = |marker| {
        tx.facts().any(|(key, fact)| {
            matches!(fact, Fact::Lists(_))
                && other.facts.contains(key)
                && Marker::Members(key.id).id() == Some(marker)
        })
    };
    let suits = |marker| {
        tx.record.is_some()
            && tx.facts().any(|(key, fact)| key.id == marker && fact == Fact::Replaces)
            && (is_hold(other) || import_alike(tx, other))
    };
    let written = || other.writes.keys();
    let is_harmless = |fact| match fact {
        // The recheck covers new policies.
        Fact::Untrusted => !written().any(|it| {
            field(it) == "TRUST_POLICY" || field(it) == "NAME" && it.id.as_str().starts_with("AIDA")
        }),
        Fact::Restricted(ids) => {
            written().any(|it| (field(it), &*it.field.qualifier) == ("BIN_ENTRY", "allows"))
                && !written().any(|it| ids.split_whitespace().any(|id| *id == *it.field.qualifier))
        }
        _ => false,
    };
    let spares = |marker| {
        let mut facts = tx.facts().filter(|(key, _)| key.id == marker).peekable();
        facts.peek().is_some() && facts.all(|(_, fact)| is_harmless(fact))
    };
    shared_markers(tx, other)
        .any(|it| other.changes[&it] && !agrees(it) && !suits(it) && !spares(it))
}

/// Returns true if an earlier transaction may have made `tx` possible.
fn relies_on(tx: &Tx, earlier: &Tx) -> bool {
    tx.copied & earlier.bit != 0
        || shared_markers(tx, earlier).any(|it| !marker::is_missed(it) && it != marker::anything())
}

/// SCPs do not bind the account that changes them.
fn shared_markers(tx: &Tx, other: &Tx) -> impl Iterator<Item = UniqueId> {
    let is_member = |id: &UniqueId| {
        id.kind() == organization().kind()
            && ![organization(), UniqueId::root(other.account())].contains(id)
    };
    let shared = tx.needs.iter().copied().filter(|marker| other.changes.contains_key(marker));
    shared.filter(move |marker| *marker != organization() || tx.needs.iter().any(is_member))
}

/// Returns true if an import would have removed a part that `other` adds.
fn replaces(import: &Tx, other: &Tx) -> bool {
    const PARTS: [&str; 8] = [
        "ATTACHMENT",
        "BOUNDARY",
        "INLINE_POLICY",
        "INSTANCE_PROFILE_ROLE",
        "MAX_SESSION_DURATION",
        "MEMBERSHIP",
        "POLICY_VERSION",
        "TAG",
    ];
    import.facts().filter(|(_, fact)| *fact == Fact::Replaces).any(|(&Key { id, .. }, _)| {
        let markers = [id, Marker::ProfileRole(id).id().unwrap()];
        let mut parts = other.writes.keys().filter(|it| it.id == id && PARTS.contains(&field(it)));
        markers.iter().any(|it| other.changes.contains_key(it))
            && !other.declares(Fact::Timed)
            && !import_alike(import, other)
            && parts.any(|key| !import.writes.contains_key(key))
    })
}
