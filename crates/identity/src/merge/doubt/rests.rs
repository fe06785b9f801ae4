//! The markers that a transaction depends on.
//!
//! **Invariants.** They follow from the transaction and from the state that its origin had seen.

use crdt::{State, VersionVector, Write};
use model::{AccountId, Author, Credential, Key, KeyRef, UniqueId, UniqueIdKind};
use wire::{
    Message as _,
    transaction::{Meta, Transaction},
    v1,
};

use super::{Doubts, change, declared::meaning, facts, owner, standing};
use crate::{
    facts::{fact::Fact, marker::Marker, record::Record},
    organizations::organization::whole,
    state::{
        field::{ACCESS_KEY, ATTACHMENT, BOUNDARY, DELEGATION_DECISION, MEMBERSHIP, MFA_OWNER},
        index::Index,
    },
};

impl Doubts {
    /// Returns the markers that a transaction depends on. Without a record, those are all of its
    /// author's credentials, groups and policies. A node's own write depends on none of them.
    pub(super) fn rests(
        &self,
        state: &State<Meta>,
        index: &Index,
        (transaction, record): (&Transaction, Option<&Record>),
        account: Option<AccountId>,
    ) -> Vec<UniqueId> {
        let Transaction { deps, meta, writes, .. } = transaction;
        let Author { principal, credential } = &meta.call.author;
        let Some(account) = account else { return Vec::new() };
        let mut rests = freed_devices(writes);
        rests.extend(writes.iter().filter_map(|w| change::taken_over(&w.key, w.value.as_deref())));
        for (about, fact) in facts(writes) {
            rests.extend(meaning(about, fact).needs.into_iter().flatten());
            if let Fact::RightsOf(account, id) = fact {
                rests.push(UniqueId::root(account));
                rests.extend(Marker::RootAccess(account).id());
                rests.extend(self.held_by(state, index, (account, id), deps));
                rests.extend(self.rights(state, (account, id), deps));
            }
        }
        if let Some(record) = record {
            rests.extend(
                standing::of_author(&meta.call.author).chain(record.markers.iter().copied()),
            );
            rests.sort_unstable();
            rests.dedup();
            return rests;
        }
        match credential {
            Credential::AccessKey(key) | Credential::ApiKey { key, .. } => rests.push(*key),
            // A session of a user ends with the access key that it was made with, has its second
            // factor of an MFA device, and may be a delegate's: the token alone tells.
            Credential::Session { .. } => {
                rests.extend(self.held_by(state, index, (account, *principal), deps));
            }
            Credential::Certificate(_) => {}
            Credential::Node(_) => {
                // INVARIANT: `resting` finds the transactions that an SCP binds by their root
                // users, and `changing` by `whole()`. Both must find the same ones.
                if rests.iter().any(|id| id.kind() == Some(UniqueIdKind::Root)) {
                    rests.push(whole());
                }
                return rests;
            }
        }
        // Guard rails bind root users as well.
        rests.extend([UniqueId::root(account), whole()]);
        if principal.kind() != Some(UniqueIdKind::Root) {
            rests.extend(self.rights(state, (account, *principal), deps));
        }
        rests.sort_unstable();
        rests.dedup();
        rests
    }

    /// What the right of a user or role rests on: itself, its groups, and all their policies, as
    /// whoever had applied just `deps` found them.
    fn rights(
        &self,
        state: &State<Meta>,
        (account, principal): (AccountId, UniqueId),
        deps: &VersionVector,
    ) -> Vec<UniqueId> {
        let others = |tag: u16, id: UniqueId| {
            let prefix = Key::field_prefix(account, id, tag);
            let slots = state.range(&prefix).filter(|(key, siblings)| {
                let mut seen = self.past.seen(key, siblings, deps);
                seen.any(|sibling| sibling.value.is_some())
            });
            let other = |key: &[u8]| KeyRef::from_bytes(key).ok()?.qualifier.parse().ok();
            slots.filter_map(|(key, _)| other(&key)).collect::<Vec<UniqueId>>()
        };
        let mut owners = vec![principal];
        owners.extend(others(MEMBERSHIP.tag(), principal));
        let mut rests = Vec::new();
        for owner in owners {
            rests.push(owner);
            rests.extend(others(ATTACHMENT.tag(), owner));
        }
        let boundary = BOUNDARY.key(account, principal);
        let texts = self
            .past
            .seen(&boundary, state.get(&boundary), deps)
            .filter_map(|sibling| v1::Text::decode(sibling.value.as_deref()?).ok());
        rests.extend(texts.filter_map(|text| text.text.parse::<UniqueId>().ok()));
        rests
    }

    /// The access keys and MFA devices that an owner had for who had applied just `deps`, and the
    /// delegation requests that it had approved.
    fn held_by(
        &self,
        state: &State<Meta>,
        index: &Index,
        (account, owner): (AccountId, UniqueId),
        deps: &VersionVector,
    ) -> Vec<UniqueId> {
        let held = index.sources(account, owner).chain(index.devices(account, owner));
        let held = held.chain(index.approved(account, owner));
        let held = held.map(|id| match id.kind() {
            Some(UniqueIdKind::MfaDevice) => MFA_OWNER.key(account, id),
            Some(UniqueIdKind::DelegationRequest) => DELEGATION_DECISION.key(account, id),
            _ => ACCESS_KEY.key(account, id),
        });
        // What was taken from the owner meanwhile is not in the index any more.
        let had = self.had.get(&owner).into_iter().flatten().cloned();
        let is_owners = |key: &[u8]| {
            let mut seen = self.past.seen(key, state.get(key), deps);
            seen.any(|sibling| owner::owner(key, sibling) == Some(owner))
        };
        let keys = held.chain(had).filter(|key| is_owners(key));
        keys.filter_map(|key| Some(KeyRef::from_bytes(&key).ok()?.id)).collect()
    }
}

/// Returns the markers of the calls that freed the MFA devices which these writes enable.
fn freed_devices(writes: &[Write]) -> Vec<UniqueId> {
    let given = writes.iter().filter(|write| write.value.is_some());
    let owners = given.filter(|write| Key::tag_of(&write.key) == Some(MFA_OWNER.tag()));
    owners
        .filter_map(|write| KeyRef::from_bytes(&write.key).ok())
        .filter_map(|key| Marker::Cleared(key.id).id())
        .collect()
}
