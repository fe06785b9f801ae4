//! Collects the writes of one transaction.
//!
//! **Invariants.** A transaction writes each key at most once, and in one account.
//!
//! **Must not know:** calls, callers.

use std::collections::BTreeMap;

use crdt::Value;
use model::{AccountId, Key, UniqueId};
use wire::Message;

use crate::{
    Reader,
    facts::{fact::Fact, keys::fact_key},
    state::field::{self, Field, HEAD},
};

/// The writes of one transaction, in the order of their keys.
pub(crate) struct Writes {
    account: AccountId,
    writes: BTreeMap<Box<[u8]>, Option<Value>>,
}

impl Writes {
    pub(crate) fn new(account: AccountId) -> Self {
        Self { account, writes: BTreeMap::new() }
    }

    /// Returns the account whose fields these are.
    pub(crate) fn account(&self) -> AccountId {
        self.account
    }

    /// Returns true if the transaction sets or removes a field that has no qualifier.
    pub(crate) fn has<M>(&self, field: &Field<M>, id: UniqueId) -> bool {
        self.writes.contains_key(&field.key(self.account, id))
    }

    /// Returns the value that the transaction gives a slot, if it writes that slot.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Option<Value>> {
        self.writes.get(key)
    }

    /// Sets a field.
    pub(crate) fn put<M: Message>(&mut self, field: &Field<M>, id: UniqueId, value: &M) {
        self.put_of(field, id, "", value);
    }

    /// Sets a field that has a qualifier.
    pub(crate) fn put_of<M: Message>(
        &mut self,
        field: &Field<M>,
        id: UniqueId,
        qualifier: &str,
        value: &M,
    ) {
        let key = field.key_of(self.account, id, qualifier);
        self.writes.insert(key, Some(value.encode_to_vec().into()));
    }

    /// Removes a field that has a qualifier, in a way that others can see.
    pub(crate) fn remove_of<M>(&mut self, field: &Field<M>, id: UniqueId, qualifier: &str) {
        self.writes.insert(field.key_of(self.account, id, qualifier), None);
    }

    /// Declares a fact about an entity.
    pub(crate) fn declare(&mut self, id: UniqueId, fact: Fact<'_>) {
        self.writes.insert(fact_key(self.account, id, fact), None);
    }

    /// Removes an entity's fields, except those that are [kept](field::Deletion::Kept).
    pub(crate) fn remove_entity(&mut self, identity: &dyn Reader, id: UniqueId) {
        for (key, siblings) in identity.slots(&Key::entity_prefix(self.account, id)) {
            let removed = field::of(&key).deletion != field::Deletion::Kept;
            if removed && siblings.iter().any(|sibling| sibling.value.is_some()) {
                self.writes.insert(key, None);
            }
        }
    }

    /// Writes a field's bytes as they are: this call relies on them, and a concurrent removal must
    /// show as a contest (DESIGN §4). A field that is absent or contested has none to write.
    pub(crate) fn reassert_of<M>(
        &mut self,
        identity: &dyn Reader,
        field: &Field<M>,
        id: UniqueId,
        qualifier: &str,
    ) {
        let key = field.key_of(self.account, id, qualifier);
        let mut values = identity.slot(&key).iter().map(|sibling| sibling.value.clone());
        if let Some(Some(first)) = values.next()
            && values.all(|value| value.as_ref() == Some(&first))
        {
            self.writes.insert(key, Some(first));
        }
    }

    /// Writes a field's bytes as one of its sides has them, or removes it.
    pub(crate) fn put_bytes(&mut self, key: &Key, value: Option<Value>) {
        self.writes.insert(key.to_bytes(), value);
    }

    /// Adds the writes of a nested command.
    pub(crate) fn include(&mut self, writes: Vec<crdt::Write>) {
        self.writes.extend(writes.into_iter().map(|write| (write.key, write.value)));
    }

    /// Re-asserts that an entity exists.
    pub(crate) fn reassert_head(&mut self, identity: &dyn Reader, id: UniqueId) {
        self.reassert_of(identity, &HEAD, id, "");
    }

    /// The finished list.
    pub(crate) fn finish(self) -> Vec<crdt::Write> {
        self.writes.into_iter().map(|(key, value)| crdt::Write { key, value }).collect()
    }
}
