//! The records of the writers' restarts. After a rollback of its volume, a writer uses sequence
//! numbers again, and only its start's random id tells the new transactions from the lost ones.
//!
//! **Invariants.** A record is a transaction of its own, and nothing overwrites or removes it. It
//! belongs to no entity.

use crdt::{Dot, Write};
use model::{AccountId, Author, Credential, Key, UniqueId};
use wire::{Message as _, v1};

use crate::{Reader, call::writes::Writes, state::field::WRITER_START};

/// The action of a transaction that records a start.
pub const ACTION: &str = "RecordStart";

/// Every key needs an account. This one need not exist.
const ACCOUNT: AccountId = AccountId::LEAST;

/// Returns the author and the writes of the transaction `dot`, which records the start `id`.
pub fn record(Dot { actor, counter }: Dot, id: u64) -> (Author, Vec<Write>) {
    let (mut writes, qualifier) = (Writes::new(ACCOUNT), format!("{actor}.{counter}"));
    writes.put_of(&WRITER_START, holder(), &qualifier, &v1::Number { number: id });
    let principal = UniqueId::root(ACCOUNT);
    (Author { principal, credential: Credential::Node(actor.0) }, writes.finish())
}

/// Returns the transaction and the id of each recorded start.
pub fn all(identity: &dyn Reader) -> Vec<(Dot, u64)> {
    let prefix = Key::field_prefix(ACCOUNT, holder(), WRITER_START.tag());
    let records = identity.state().range(&prefix).flat_map(|(_, siblings)| siblings);
    records
        .filter_map(|it| Some((it.dot, v1::Number::decode(it.value.as_deref()?).ok()?.number)))
        .collect()
}

/// Returns true if this slot records a start.
pub fn is_record(key: &[u8]) -> bool {
    Key::tag_of(key) == Some(WRITER_START.tag())
}

fn holder() -> UniqueId {
    "WRITERSTARTSAAAAAAAAA".parse().expect("it has the form of a unique id")
}
