//! Loads a history into the model, and compares a node's doubts with it. This file has no rule.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    sync::{Arc, LazyLock},
};

use base64::{Engine as _, engine::general_purpose::STANDARD_NO_PAD};
use crdt::{Value, Write, covers};
use identity::{Identity, observe};
use model::{AccountId, Key, UniqueId};
use wire::{Message, transaction::Transaction, v1};

use super::{Model, Set, Tx, fact::Fact, markers};

/// The model tries each subset of the racing transactions.
const RACING_MAX: u32 = 16;

pub(super) type Results = RefCell<BTreeMap<(Set, Set, Option<Key>), bool>>;

static TAGS: LazyLock<BTreeMap<&str, u16>> = LazyLock::new(|| observe::fields().collect());
static NAMES: LazyLock<BTreeMap<u16, &str>> =
    LazyLock::new(|| observe::fields().map(|(name, tag)| (tag, name)).collect());

/// Panics unless the nodes doubt the same writes as the model. Each has applied `log` to `start`,
/// which has no conflict. Returns false if the history is too long for the model.
pub(crate) fn assert_agrees(
    start: &Identity,
    log: &[Arc<Transaction>],
    nodes: &[&Identity],
    history: &dyn Display,
) -> bool {
    let Some(model) = Model::load(start, log) else { return false };
    for (tx, transaction) in model.all[1..].iter().zip(log) {
        let (dot, action) = (&transaction.dot, &transaction.meta.call.action);
        let check = |part: &str, by_model: bool, by_node: bool| {
            let doubter = if by_model { "the model" } else { "a node" };
            assert!(
                by_model == by_node,
                "only {doubter} doubts {part} of {action} {dot:?}: {history}"
            );
        };
        for node in nodes.iter().filter(|_| tx.declares(Fact::BriefIssue)) {
            check("the issue", model.doubts(Set::MAX, tx), observe::doubts_brief_issue(*node, dot));
        }
        for key in tx.writes.keys() {
            let (bytes, by_model) = (key.to_bytes(), model.doubts_write(Set::MAX, tx, key));
            for node in nodes {
                let by_node = observe::doubts_write(*node, &bytes, dot);
                // Garbage collection drops the doubt about a settled write that is overwritten.
                let is_dropped = || {
                    node.written(dot).is_none()
                        && node.state().get(&bytes).iter().all(|it| it.dot != *dot)
                };
                check(field(key), by_model && (by_node || !is_dropped()), by_node);
            }
        }
    }
    true
}

impl Model {
    /// The first transaction stands for all of `start`.
    fn load(start: &Identity, log: &[Arc<Transaction>]) -> Option<Self> {
        (log.len() < Set::BITS as usize).then_some(())?;
        let slots =
            start.state().range(&[]).map(|(key, all)| Write { key, value: all[0].value.clone() });
        let mut all =
            vec![Tx { bit: 1, writes: slots.map(|it| read(&it)).collect(), ..Tx::default() }];
        all.extend(log.iter().map(|own| Tx::load(own, log)));
        let racing = all.iter().fold(0, |set, tx| set | tx.concurrent);
        (racing.count_ones() <= RACING_MAX).then_some(())?;
        let mut model = Self { all, racing, results: Default::default() };
        for at in 1..=log.len() {
            let found = markers::of(&model, &model.all[at]);
            (model.all[at].needs, model.all[at].changes) = (found.needs, found.changes);
        }
        Some(model)
    }

    /// Computes each answer once. The recursion would otherwise take exponential time.
    pub(super) fn cached(
        &self,
        by: Set,
        tx: &Tx,
        key: Option<&Key>,
        rule: impl Fn() -> bool,
    ) -> bool {
        let question = (by & self.racing, tx.bit, key.cloned());
        let known = self.results.borrow().get(&question).copied();
        known.unwrap_or_else(|| {
            let result = question.0 != 0 && rule();
            self.results.borrow_mut().insert(question, result);
            result
        })
    }

    /// Returns the slots of an entity's fields that any transaction wrote.
    pub(super) fn slots(
        &self,
        account: AccountId,
        id: UniqueId,
        fields: &str,
    ) -> impl Iterator<Item = &Key> {
        let range = Key::new(account, id, 0, "")..Key::new(account, id, u16::MAX, "");
        let all = self.all.iter().flat_map(|tx| tx.writes.range(range.clone()));
        BTreeSet::from_iter(all.map(|(key, _)| key).filter(|key| is(key, fields))).into_iter()
    }
}

impl Tx {
    fn load(own: &Transaction, log: &[Arc<Transaction>]) -> Self {
        let set = |counts: &dyn Fn(&Transaction) -> bool| -> Set {
            log.iter().zip(1..).filter(|(it, _)| counts(it)).map(|(_, at)| 1 << at).sum()
        };
        let (facts, writes): (BTreeMap<_, _>, _) =
            own.writes.iter().map(read).partition(|(key, _)| is(key, "RELIED_ON"));
        let (bit, past) = (set(&|it| it.dot == own.dot), set(&|it| covers(&own.deps, &it.dot)) | 1);
        let tx = Self {
            bit,
            past,
            writes,
            own_past: past & set(&|it| it.dot.actor == own.dot.actor),
            concurrent: set(&|it| !covers(&it.deps, &own.dot)) & !past & !bit,
            author: Some(own.meta.call.author.clone()),
            is_missed_removal: own.meta.call.action.ends_with(" (not found)"),
            is_reencryption: &*own.meta.call.action == "ReencryptSecrets",
            is_addition: matches!(
                &*own.meta.call.action,
                "AddUserToGroup" | "AttachUserPolicy" | "AttachGroupPolicy" | "AttachRolePolicy"
            ),
            facts: facts.into_keys().collect(),
            ..Self::default()
        };
        let record = tx.facts().find_map(|(_, fact)| {
            let Fact::Authorized(text) = fact else { return None };
            decode(&Some(STANDARD_NO_PAD.decode(text).unwrap().into()))
        });
        let copied = set(&|it| tx.declares(Fact::Copies(it.dot.actor.0, it.dot.counter)));
        let kept = set(&|it| tx.declares(Fact::Keeps(it.dot.actor.0, it.dot.counter)));
        let forgiven = set(&|it| tx.declares(Fact::Forgives(it.dot.actor.0)));
        Self { record, copied, kept, forgiven, ..tx }
    }

    pub(super) fn facts(&self) -> impl Iterator<Item = (&Key, Fact<'_>)> {
        self.facts.iter().map(|key| (key, Fact::parse(&key.field.qualifier)))
    }

    pub(super) fn declares(&self, fact: Fact) -> bool {
        self.facts().any(|(_, own)| own == fact)
    }

    pub(super) fn account(&self) -> AccountId {
        self.writes.keys().chain(&self.facts).next().unwrap().account
    }
}

/// Two encryptions of one secret become equal values.
fn read(Write { key, value }: &Write) -> (Key, Option<Value>) {
    (Key::from_bytes(key).unwrap(), observe::comparable(key, value.as_ref()))
}

pub(super) fn members(set: Set) -> impl Iterator<Item = usize> {
    (0..Set::BITS - set.leading_zeros()).filter(move |at| set >> at & 1 == 1).map(|at| at as usize)
}

pub(super) fn field(key: &Key) -> &'static str {
    NAMES.get(&key.field.tag).unwrap_or(&"UNKNOWN")
}

/// Returns true if the slot belongs to one of these fields, which spaces separate.
pub(super) fn is(key: &Key, fields: &str) -> bool {
    let own = field(key);
    fields.split_ascii_whitespace().any(|name| name == own)
}

pub(super) fn slot(account: AccountId, id: UniqueId, field: &str, qualifier: &str) -> Key {
    Key::new(account, id, TAGS[field], qualifier)
}

pub(super) fn entity(account: u64, id: &str) -> (AccountId, UniqueId) {
    (AccountId::from_number(account).unwrap(), id.parse().unwrap())
}

pub(super) fn organization() -> UniqueId {
    "ROOTORGANIZATION".parse().unwrap()
}

pub(super) fn decode<M: Message + Default>(value: &Option<Value>) -> Option<M> {
    M::decode(value.as_deref()?).ok()
}

pub(super) fn text(value: &Option<Value>) -> Option<String> {
    decode(value).map(|it: v1::Text| it.text)
}
