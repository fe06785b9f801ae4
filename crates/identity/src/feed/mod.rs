//! Describes changes as events of the change feed (`docs/design/change-feed.md`).
//!
//! **Invariants.** An event holds ARNs, an action and a time, never the value of a field. It holds
//! no name from another account. Every node names the same entities for a transaction.
//!
//! **Must not know:** journals, cursors, consumers.

mod expiries;
mod names;
mod subjects;

use std::collections::{BTreeMap, BTreeSet};

use crdt::{Dot, VersionVector};
use model::{AccountId, Arn, Author, Credential, Key, UniqueId};
use twox_hash::XxHash3_128;
use wire::{
    transaction::{Meta, Transaction},
    v1,
};

use self::subjects::Subject;
pub use self::{expiries::expiries, names::NameDecisions};
use crate::{Identity, credentials::reencrypt::is_reencryption, state::entity::Entity};

/// The cause of an event that a transaction's own writes produce.
pub const CALL: &str = "call";
/// The cause of an event for a write that became doubted.
pub const DOUBT: &str = "doubt";
/// The cause of an event for an entity whose name another entity has too.
pub const NAME: &str = "name";
/// The cause of an event for a grant or an API key that reached its end.
pub const EXPIRY: &str = "expiry";
/// The cause of an event after which anything in the account may have changed.
pub const RESET: &str = "reset";

/// The facts about a transaction that only the state before it shows.
#[derive(Debug)]
pub struct Touched {
    /// Each subject, with the ARNs that it had.
    subjects: BTreeMap<Subject, Vec<String>>,
    expiries: Vec<v1::AddressedChange>,
}

/// The transaction that some events report.
struct Source {
    cause: &'static str,
    dot: Dot,
    account: AccountId,
    action: String,
    author: String,
    time_ms: u64,
}

impl Touched {
    /// Reads the state before `transaction` is applied.
    pub fn before(identity: &Identity, transaction: &Transaction) -> Self {
        let Transaction { deps, writes, .. } = transaction;
        let mut subjects = BTreeSet::new();
        for write in writes.iter().filter(|_| !is_reencryption(&transaction.meta)) {
            subjects::add(&mut subjects, identity, &write.key, write.value.as_deref(), deps);
        }
        let with_arns = |subject: Subject| {
            let arns = subject.former_arns(identity, deps);
            (subject, arns)
        };
        let subjects = subjects.into_iter().map(with_arns).collect();
        Self { subjects, expiries: expiries::removed_by(identity, transaction) }
    }

    /// Returns the entities of an account that the transaction writes to.
    pub fn entities(&self, account: AccountId) -> impl Iterator<Item = UniqueId> {
        self.subjects.keys().filter_map(move |subject| {
            let Subject::Entity(entity) = subject else { return None };
            (entity.account == account).then_some(entity.id)
        })
    }

    /// Returns the events, causes first. Call it right after `transaction` is applied.
    pub fn after(self, identity: &Identity, transaction: &Transaction) -> Vec<v1::AddressedChange> {
        let Transaction { dot, meta, writes, .. } = transaction;
        let Self { subjects, expiries: mut changes } = self;
        let account = writes.first().and_then(|write| Key::account_of(&write.key));
        if let Some(account) = account.filter(|_| !subjects.is_empty()) {
            let source = Source::new(identity, CALL, (*dot, meta), account);
            for (subject, arns) in &subjects {
                subject.report(identity, &source, arns, &mut changes);
            }
            let keys = writes.iter().map(|write| &*write.key);
            names::report_namesakes(identity, &source, &subjects, keys, &mut changes);
        }
        for (dot, meta) in identity.doubts().newly_doubted() {
            report_doubt(identity, (dot, meta), &mut changes);
        }
        if changes.len() < 2 {
            return changes;
        }
        let mut ids = BTreeSet::new();
        changes.retain(|it| ids.insert((it.account, it.event.as_ref().map(|it| it.id.clone()))));
        changes
    }
}

/// Returns a reset for every account. Equal `reasons` give equal ids.
pub fn reset(reason: &str, time_ms: u64) -> v1::AddressedChange {
    let event = v1::ChangeEvent {
        id: format!("{RESET}-{:016x}", hash(reason)),
        cause: RESET.to_owned(),
        time_ms,
        ..v1::ChangeEvent::default()
    };
    v1::AddressedChange { event: Some(event), ..v1::AddressedChange::default() }
}

/// Returns the ARN of an account's root.
pub fn root_arn(account: AccountId) -> String {
    Arn::iam(account, "root").to_string()
}

/// Repeats an event for each other ARN that its entity, or an entity of the same name, has now.
/// A consumer needs them if it saw a rename that this node applied only after the event.
pub fn under_current_arns(
    identity: &Identity,
    account: AccountId,
    (event, entity): (&v1::ChangeEvent, &str),
) -> Vec<v1::ChangeEvent> {
    let (Ok(id), Some((stem, _))) = (entity.parse(), event.id.rsplit_once('-')) else {
        return Vec::new();
    };
    let entity = Entity { account, id };
    let entities = names::namesakes(identity, entity, &event.arn).into_iter().chain([entity]);
    let arns: BTreeSet<_> = entities.flat_map(|it| subjects::arns(identity, it)).collect();
    let repeat = |arn: String| v1::ChangeEvent { id: id_of(stem, &arn), arn, ..event.clone() };
    arns.into_iter().filter(|arn| *arn != event.arn).map(repeat).collect()
}

fn report_doubt(
    identity: &Identity,
    (dot, meta): (Dot, &Meta),
    changes: &mut Vec<v1::AddressedChange>,
) {
    if is_reencryption(meta) {
        return;
    }
    let keys = || identity.doubts().keys(&dot).into_iter().flatten();
    let Some(account) = keys().next().and_then(Key::account_of) else { return };
    let (mut subjects, nothing) = (BTreeSet::new(), VersionVector::new());
    for key in keys() {
        let written = identity.doubts().written(key, identity.state().get(key), &dot);
        let value = written.and_then(|sibling| sibling.value.as_deref());
        subjects::add(&mut subjects, identity, key, value, &nothing);
    }
    let source = Source::new(identity, DOUBT, (dot, meta), account);
    for subject in &subjects {
        subject.report(identity, &source, &[], changes);
    }
    let subjects = subjects.into_iter().map(|subject| (subject, Vec::new())).collect();
    names::report_namesakes(identity, &source, &subjects, keys(), changes);
}

impl Source {
    fn new(
        identity: &Identity,
        cause: &'static str,
        (dot, meta): (Dot, &Meta),
        account: AccountId,
    ) -> Self {
        let author = author_arn(identity, account, &meta.call.author).unwrap_or_default();
        let action = api_action(
            meta.call.action.trim_end_matches(crate::state::index::call_kind::NOT_FOUND),
        );
        let time_ms = meta.hlc.ms();
        Self { cause, dot, account, action, author, time_ms }
    }

    /// Returns the part of an id that all events of this source share.
    fn stem(&self) -> String {
        format!("{}-{}.{}", self.cause, self.dot.actor, self.dot.counter)
    }

    /// Returns an event for the transaction's own account.
    fn change(&self, arn: String) -> v1::AddressedChange {
        let event = v1::ChangeEvent {
            id: id_of(&self.stem(), &arn),
            cause: self.cause.to_owned(),
            arn,
            action: self.action.clone(),
            author: self.author.clone(),
            token: String::new(),
            time_ms: self.time_ms,
        };
        let account = Some(self.account.number());
        v1::AddressedChange { event: Some(event), account, ..v1::AddressedChange::default() }
    }

    /// Like [`Self::change`], without the author, for another account or for all others.
    fn change_for(&self, account: Option<AccountId>, arn: String) -> v1::AddressedChange {
        let mut change = self.change(arn);
        change.event.iter_mut().for_each(|event| event.author.clear());
        self.address(account, change)
    }

    fn address(&self, to: Option<AccountId>, change: v1::AddressedChange) -> v1::AddressedChange {
        let except = to.is_none().then(|| self.account.number());
        v1::AddressedChange { account: to.map(AccountId::number), except, ..change }
    }
}

/// Transactions store the calls of AWS Organizations under names that differ from IAM's.
fn api_action(stored: &str) -> String {
    match stored.strip_suffix("GuardRail") {
        Some(verb @ ("Tag" | "Untag")) => format!("{verb}Resource"),
        Some(verb) => format!("{verb}Policy"),
        None => stored.to_owned(),
    }
}

/// Returns `None` for a node's own write, and for a caller from another account.
fn author_arn(identity: &Identity, account: AccountId, author: &Author) -> Option<String> {
    if author.principal == UniqueId::root(account) {
        return (!matches!(author.credential, Credential::Node(_))).then(|| root_arn(account));
    }
    subjects::arns(identity, Entity { account, id: author.principal }).into_iter().next()
}

fn id_of(stem: &str, arn: &str) -> String {
    format!("{stem}-{:016x}", hash(arn))
}

fn hash(text: &str) -> u64 {
    (XxHash3_128::oneshot(text.as_bytes()) >> 64) as u64
}
