//! Shows the open conflicts, and resolves them.
//!
//! A conflict is a slot whose siblings differ, a name that several entities have, or a count that
//! a merge brought over its quota. No call opens or closes one: it is open while the state has it.
//!
//! **Invariants.** A conflict has the same id at every node: the hash of its subject and its
//! siblings. So a caller that resolves it by its id has seen those siblings. A choice needs the
//! permissions and the preconditions of the IAM call that would write it. No secret is shown.
//!
//! **Must not know:** the watchers of conflicts.

mod answered;
mod caller;
pub mod cause;
mod consequences;
mod show;
mod side;
mod survival;
mod ways;
mod withheld;

use std::{collections::BTreeMap, fmt};

use crdt::{NodeId, Value};
use model::{AccountId, Key, Timestamp, UniqueId};
use wire::transaction::Transaction;

use self::ways::Slot;
pub use self::{
    answered::CONTESTED_TOLD_MAX,
    survival::{Fate, Survival, Written},
};
pub use crate::merge::inbox::Change;
use crate::{
    ConflictKind, Ctx, EntityType, Error, Identity, Listing, Merged, Outcome, Page, Reply,
    authz::authorize::demand_on_any,
    credentials::api_key::{ID_PREFIX, REVOKE, service_key},
    merge::{creation, inbox::Subject},
    state::{
        conflict::ConflictId,
        entity::Entity,
        field::{self, ACCESS_KEY, HEAD},
    },
};

/// A conflict as it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// Its id.
    pub id: ConflictId,
    /// The race behind it.
    pub cause: cause::CauseId,
    /// What it is about.
    pub kind: ConflictKind,
    /// Whose field it is; of rivals the first, of who lost a name the first of them.
    pub entity: ConflictEntity,
    /// The field in words: which attachment, which tag.
    pub field: String,
    /// What was written concurrently, by ascending dot.
    pub sides: Vec<Side>,
    /// What does not count until it is settled.
    pub withheld: &'static str,
    /// How it can be settled.
    pub ways_out: Vec<ResolutionOption>,
}

/// What a conflict is a conflict of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConflictEntity {
    /// What it is, such as `user`.
    pub noun: &'static str,
    /// Its name.
    pub name: String,
    /// Its ARN; an access key has its owner's.
    pub arn: String,
    /// Its unique id.
    pub id: UniqueId,
}

/// What one transaction wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Side {
    /// The node that took the call.
    pub node: NodeId,
    /// The transaction's number there.
    pub seq: u64,
    /// Who made the call.
    pub author: UniqueId,
    /// Its ARN, if it may exist.
    pub author_arn: Option<String>,
    /// The author in words, with its session's name and the principal behind that session.
    pub person: String,
    /// What it proved itself with, in words.
    pub credential: String,
    /// When, by the node's clock.
    pub at: Timestamp,
    /// The action that the transaction stores.
    pub action: String,
    /// The call as its caller made it.
    pub call: String,
    /// What it says, in words.
    pub value: String,
    /// The text of a policy document.
    pub document: Option<String>,
    /// The reason for which the write is doubted.
    pub doubt: Option<String>,
    /// True if it leaves the slot empty.
    pub is_removal: bool,
    /// True if it is the item's absence before the doubted calls. The call is then their doubter.
    pub is_before: bool,
    /// True if a doubted call created this credential, so that its author may know the secret.
    pub is_secret_known: bool,
}

/// A transaction in words, for people to decide whether what it did shall be done again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Review {
    /// Who made the call.
    pub author: UniqueId,
    /// Its ARN, if it may exist.
    pub author_arn: Option<String>,
    /// What it proved itself with, in words.
    pub credential: String,
    /// When, by the node's clock.
    pub at: Timestamp,
    /// The call.
    pub action: String,
    /// What it wrote.
    pub writes: Vec<ReviewedWrite>,
}

/// A write in words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReviewedWrite {
    /// To whom.
    pub entity: ConflictEntity,
    /// Which field, in words.
    pub field: String,
    /// What it says, in words.
    pub value: String,
    /// The text of a policy document.
    pub document: Option<String>,
}

/// A way to settle a conflict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolutionOption {
    /// What [`Resolve`] takes for it; `None` if it takes a call of one's own.
    pub choice: Option<Choice>,
    /// The actions whose rights it needs; any of them if it is a call of one's own.
    pub actions: Vec<String>,
}

/// What shall hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// A side, from 1 as they are listed.
    Side(usize),
    /// None of them: what is contested is removed.
    Remove,
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Side(number) => number.fmt(f),
            Self::Remove => f.write_str("remove"),
        }
    }
}

/// Settles a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resolve {
    /// Which.
    pub id: ConflictId,
    /// How.
    pub choice: Choice,
}

impl Identity {
    /// An account's open conflicts, by id, without the texts of documents.
    pub fn conflicts(&self, account: AccountId, page: &Page) -> Listing<Conflict> {
        let open = self.inbox().of(account).map(|(id, subject)| (id.to_string(), (id, subject)));
        let Listing { items, next } = page.cut(open);
        let brief = |(id, subject)| {
            let mut conflict = show::conflict(self, id, subject);
            conflict.sides.iter_mut().for_each(|side| side.document = None);
            conflict
        };
        Listing { items: items.into_iter().map(brief).collect(), next }
    }

    /// An open conflict of an account.
    ///
    /// # Errors
    /// [`Error::NoSuchConflict`].
    pub fn conflict(&self, account: AccountId, id: ConflictId) -> Result<Conflict, Error> {
        let subject = self.inbox().find(account, id).ok_or(Error::NoSuchConflict { id })?;
        Ok(show::conflict(self, id, subject))
    }

    /// What a transaction says, with the names that this state knows. A write that this version
    /// cannot place is left out.
    pub fn review(&self, transaction: &Transaction) -> Review {
        show::review(self, transaction)
    }

    /// How many conflicts are open, by kind.
    pub fn conflict_counts(&self) -> BTreeMap<ConflictKind, u64> {
        self.inbox().count()
    }
}

/// Writes the chosen side, as it is, in a transaction that has seen all of them. Whoever calls has
/// been authorized to settle conflicts; the right to write this one is asked for here.
pub(crate) fn resolve(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    Resolve { id, choice }: &Resolve,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let subject = identity.inbox().find(account, *id).ok_or(Error::NoSuchConflict { id: *id })?;
    let Subject::Slot(key) = subject else { return Err(no_choice(identity, subject)) };
    let mut writes = write(identity, ctx, key, chosen(identity, key, *choice)?)?;
    consequences::add(identity, ctx.now, &mut writes);
    Ok(Outcome::Write { writes, reply: Reply::Done })
}

/// Authorizes one value of a contested slot, and returns the writes that leave only that value.
fn write(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    key: &Key,
    value: Option<Value>,
) -> Result<Vec<crdt::Write>, Error> {
    let is_kept = value.is_some();
    let writes = match ways::way(identity, &Slot::of(key), value.as_deref()) {
        Some(way) => ways::writes(identity, ctx, key, way, value),
        None => Err(no_choice(identity, &Subject::Slot(key.clone()))),
    };
    match writes {
        Err(error @ (Error::ConcurrentModification { .. } | Error::NotSettledByChoice { .. }))
            if is_kept =>
        {
            Err(doubted_owner(identity, key).map_or(error, |id| Error::ResolveFirst { id }))
        }
        writes => writes,
    }
}

fn no_choice(identity: &dyn Merged, subject: &Subject) -> Error {
    let actions = show::ways_out(identity, subject).into_iter().flat_map(|way| way.actions);
    Error::NotSettledByChoice { actions: actions.collect() }
}

/// Returns the conflict on the existence of a credential or entity that a slot needs, if a caller
/// can resolve that conflict by keeping it.
fn doubted_owner(identity: &dyn Merged, key: &Key) -> Option<ConflictId> {
    let mut doubted = (owners(identity, key).into_iter().chain(creation::wholes(key)))
        .filter(|it| creation::may_stay(identity, &it.to_bytes()));
    doubted.find_map(|whole| identity.inbox().id_of(&Subject::Slot(whole)))
}

/// Returns the heads of the other entities that a slot needs: its key's user, or its link's target.
fn owners(identity: &dyn Merged, key: &Key) -> Vec<Key> {
    let slot = Slot::of(key);
    let record = identity.read(&ACCESS_KEY, slot.entity);
    let user = record.may().find_map(|record| record.owner.parse().ok());
    let others = user.into_iter().chain(slot.target().map(|target| target.id));
    others.map(|id| Key::new(key.account, id, HEAD.tag(), "")).collect()
}

/// Returns a conflict's slot, and the bytes that a choice would leave in it. Returns `None` for a
/// conflict that is not about one slot.
pub(crate) fn outcome(
    identity: &dyn Merged,
    account: AccountId,
    Resolve { id, choice }: &Resolve,
) -> Result<Option<(Key, Option<Value>)>, Error> {
    match identity.inbox().find(account, *id).ok_or(Error::NoSuchConflict { id: *id })? {
        Subject::Slot(key) => Ok(Some((key.clone(), chosen(identity, key, *choice)?))),
        Subject::Rivals(_) | Subject::Limit(_) => Ok(None),
    }
}

/// The bytes that a choice leaves in a slot.
fn chosen(identity: &dyn Merged, key: &Key, choice: Choice) -> Result<Option<Value>, Error> {
    let siblings = identity.slot(&key.to_bytes());
    match choice {
        Choice::Remove => Ok(None),
        Choice::Side(number) => {
            let side = number.checked_sub(1).and_then(|index| siblings.get(index));
            let missing = Error::NoSuchSide { number, sides: siblings.len() };
            side.map(|side| side.value.clone()).ok_or(missing)
        }
    }
}

/// Returns the actions that a caller needs to give a slot a value.
pub(crate) fn actions(
    identity: &dyn Merged,
    key: &Key,
    value: Option<&[u8]>,
) -> Option<Vec<String>> {
    Some(ways::way(identity, &Slot::of(key), value)?.actions())
}

/// Runs the IAM call that empties a slot, with its authorization, and returns its writes.
pub(crate) fn removal(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    key: &model::Key,
) -> Result<Vec<crdt::Write>, Error> {
    let slot = Slot::of(key);
    let way = ways::way(identity, &slot, None).ok_or_else(|| identity.contested(slot.entity))?;
    match ways::writes(identity, ctx, key, way, None) {
        // The slot exists, so a name in conflict has led the call to another entity.
        Err(Error::NoSuchEntity { .. }) => Err(identity.contested(slot.entity)),
        result => result,
    }
}

/// Deletes an API key by its id alone.
pub(crate) fn revoke_api_key(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    id: &UniqueId,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let mut owners = identity.index().sources(account, *id).map(|id| Entity { account, id });
    let Some(owner) = owners.find(|_| id.as_str().starts_with(ID_PREFIX)) else {
        demand_on_any(identity, ctx, REVOKE, &service_key())?;
        return Err(Error::NoSuchEntity {
            noun: EntityType::ServiceCredential,
            name: id.to_string(),
        });
    };
    let slot = Key::new(account, owner.id, field::SERVICE_CREDENTIAL.tag(), id.as_str());
    Ok(Outcome::Write { writes: removal(identity, ctx, &slot)?, reply: Reply::Done })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::conflict::NotAConflictId;

    #[test]
    fn an_id_is_twenty_hexadecimal_digits() {
        let text = "00ff10203040506070a0";
        assert_eq!(text.parse::<ConflictId>().map(|id| id.to_string()), Ok(text.to_owned()));
        for bad in
            ["", "00", "00ff10203040506070a", "00ff10203040506070a00", "+0ff10203040506070a0"]
        {
            assert_eq!(bad.parse::<ConflictId>(), Err(NotAConflictId), "{bad}");
        }
        assert_eq!("00ff1020304050607ä0".parse::<ConflictId>(), Err(NotAConflictId));
    }

    #[test]
    fn words_of_kinds_differ() {
        let words: std::collections::BTreeSet<_> = ConflictKind::ALL.map(ConflictKind::word).into();
        assert_eq!(words.len(), ConflictKind::ALL.len());
    }
}
