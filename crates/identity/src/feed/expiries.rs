//! Events for grants and API keys that reach their end.

use crdt::Write;
use model::{AccountId, KeyRef, Timestamp};
use wire::{transaction::Transaction, v1};

use super::EXPIRY;
use crate::{
    Identity,
    iam::timed::{Ending, endings_between},
    state::{field, read::read},
};

/// The action of the transaction that removes an ended grant.
const REMOVAL: &str = "ExpireGrant";

/// Returns an account's expiries after `after` and up to `upto`, in the order of time.
pub fn expiries(
    identity: &Identity,
    account: AccountId,
    after: Timestamp,
    upto: Timestamp,
) -> Vec<v1::ChangeEvent> {
    let endings = endings_between(identity, after, upto).into_iter();
    endings.filter(|ending| ending.account == account).map(event).collect()
}

/// Returns the expiries that `transaction` is about to remove from the state. The journal keeps
/// them for the consumers that were away.
pub(super) fn removed_by(
    identity: &Identity,
    transaction: &Transaction,
) -> Vec<v1::AddressedChange> {
    let mut changes = Vec::new();
    let is_removal = &*transaction.meta.call.action == REMOVAL;
    for Write { key, .. } in transaction.writes.iter().filter(|_| is_removal) {
        let Ok(KeyRef { account, id, tag, qualifier }) = KeyRef::from_bytes(key) else { continue };
        if !field::rules(tag).can_end() {
            continue;
        }
        let link = format!("-{id}-{qualifier}-");
        for tenure in read::<v1::Tenure, _>(identity.slot(key)).may() {
            let [before, at] = [tenure.ends_ms.saturating_sub(1), tenure.ends_ms];
            let all =
                expiries(identity, account, Timestamp::from_ms(before), Timestamp::from_ms(at));
            changes.extend(all.into_iter().filter(|it| it.id.contains(&link)).map(|event| {
                let (event, account) = (Some(event), Some(account.number()));
                v1::AddressedChange { event, account, ..v1::AddressedChange::default() }
            }));
        }
    }
    changes
}

fn event(Ending { at, account: _, arn, id }: Ending) -> v1::ChangeEvent {
    let (cause, time_ms) = (EXPIRY.to_owned(), at.ms());
    v1::ChangeEvent { id, cause, arn, time_ms, ..v1::ChangeEvent::default() }
}
