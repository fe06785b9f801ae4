//! The authorization record: the decisions that allowed a transaction, so that every node can
//! evaluate them again. `docs/design/doubted-writes.md` explains the rule.
//!
//! The record is the qualifier of one tombstone, so garbage collection drops it.
//!
//! **Invariants.** A transaction whose record is missing or unreadable gets the coarse rule.

mod keys;

use base64::Engine as _;
use model::{AccountId, Entropy, Key, Timestamp, UniqueId, UniqueIdKind};
use wire::{
    Message as _,
    v1::{self, authorization_record as message},
};

pub(crate) use self::keys::{KeyList, RecordedKeys};
use super::{
    fact::Fact,
    keys::{fact_in, fact_key},
    marker,
};
use crate::{
    encoding::UNPADDED,
    state::{
        entity::Entity,
        field::{BOUNDARY, NAME, PATH, TAG},
    },
};

/// The records of so many milliseconds share an id.
const SHARD_MS: u64 = 16;

/// The fields are those of [`v1::AuthorizationRecord`].
pub(crate) struct Record {
    pub(crate) decisions: Vec<Decision>,
    pub(crate) markers: Vec<UniqueId>,
    pub(crate) pinned: Vec<Box<[u8]>>,
    pub(crate) at: Timestamp,
    pub(crate) management: AccountId,
    pub(crate) issues: bool,
    pub(crate) excluded: Vec<UniqueId>,
    pub(crate) trusts: Vec<message::Trust>,
    pub(crate) counts_copied_ends: bool,
}

/// One request that a principal's policies allowed.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(crate) principal: Entity,
    pub(crate) action: String,
    pub(crate) resource: String,
    pub(crate) is_bound: bool,
    pub(crate) is_granted: bool,
    pub(crate) is_optional: bool,
    pub(crate) target: Option<Target>,
    pub(crate) keys: RecordedKeys,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Target {
    pub(crate) entity: Entity,
    pub(crate) is_resource: bool,
}

impl Record {
    /// Returns true if a key holds a record.
    pub(crate) fn is_in(key: &[u8]) -> bool {
        encoded(key).is_some()
    }

    /// Reads the record among a transaction's keys.
    pub(crate) fn among<'a>(mut keys: impl Iterator<Item = &'a [u8]>) -> Option<Self> {
        let bytes = UNPADDED.decode(keys.find_map(encoded)?).ok()?;
        let message = v1::AuthorizationRecord::decode(bytes.as_slice()).ok()?;
        let ids = |texts: &[String]| texts.iter().map(|id| id.parse().ok()).collect::<Option<_>>();
        Some(Self {
            decisions: message.decisions.into_iter().map(Decision::read).collect::<Option<_>>()?,
            markers: ids(&message.markers)?,
            pinned: message.pinned.into_iter().map(Into::into).collect(),
            at: Timestamp::from_ms(message.at_ms),
            management: AccountId::from_number(message.management)?,
            issues: message.issues,
            excluded: ids(&message.excluded)?,
            trusts: message.trusts,
            counts_copied_ends: message.counts_copied_ends,
        })
    }

    /// Returns the key that stores the record in a transaction of `account`.
    pub(crate) fn into_key(self, account: AccountId) -> Box<[u8]> {
        let texts = |ids: &[UniqueId]| ids.iter().map(ToString::to_string).collect();
        let message = v1::AuthorizationRecord {
            decisions: self.decisions.into_iter().map(Decision::into_message).collect(),
            markers: texts(&self.markers),
            pinned: self.pinned.into_iter().map(Into::into).collect(),
            at_ms: self.at.ms(),
            management: self.management.number(),
            issues: self.issues,
            excluded: texts(&self.excluded),
            trusts: self.trusts,
            counts_copied_ends: self.counts_copied_ends,
        };
        let record = UNPADDED.encode(message.encode_to_vec());
        fact_key(account, marker::shard(message.at_ms / SHARD_MS), Fact::Authorized(&record))
    }

    /// Returns the slots outside the principals' policies whose values can change the result.
    pub(crate) fn slots(&self) -> impl Iterator<Item = Box<[u8]>> {
        let mut slots = Vec::with_capacity(self.pinned.len() + 8);
        for decision in &self.decisions {
            decision.keys.stored_names().for_each(|key| slots.extend(decision.slots_of(key)));
            slots.extend(decision.renamable().into_iter().flat_map(arn_slots));
        }
        slots.extend_from_slice(&self.pinned);
        slots.into_iter()
    }
}

impl Decision {
    /// Returns the slots that a condition key's value comes from.
    pub(crate) fn slots_of(&self, key: &str) -> Vec<Box<[u8]>> {
        slots_of(key, Some(self.principal), self.target.map(|target| target.entity))
    }

    /// Returns the resource if a call can change its ARN.
    pub(crate) fn renamable(&self) -> Option<Entity> {
        let target = self.target.filter(|target| target.is_resource)?.entity;
        crate::state::entity::is_renamable(target.id).then_some(target)
    }

    fn read(decision: message::Decision) -> Option<Self> {
        let entity = |account, id: &str| {
            Some(Entity { account: AccountId::from_number(account)?, id: id.parse().ok()? })
        };
        let target = match decision.target {
            Some(message::Target { account, id, is_resource }) => {
                Some(Target { entity: entity(account, &id)?, is_resource })
            }
            None => None,
        };
        Some(Self {
            principal: entity(decision.account, &decision.principal)?,
            action: decision.action,
            resource: decision.resource,
            is_bound: decision.is_bound,
            is_granted: decision.is_granted,
            is_optional: decision.is_optional,
            target,
            keys: RecordedKeys::read(decision.common_keys, decision.keys)?,
        })
    }

    fn into_message(self) -> message::Decision {
        let target = |Target { entity, is_resource }| message::Target {
            account: entity.account.number(),
            id: entity.id.to_string(),
            is_resource,
        };
        message::Decision {
            account: self.principal.account.number(),
            principal: self.principal.id.to_string(),
            action: self.action,
            resource: self.resource,
            is_bound: self.is_bound,
            is_granted: self.is_granted,
            is_optional: self.is_optional,
            target: self.target.map(target),
            keys: self.keys.others,
            common_keys: self.keys.common,
        }
    }
}

fn encoded(key: &[u8]) -> Option<&str> {
    if let (_, Fact::Authorized(record)) = fact_in(key)? { Some(record) } else { None }
}

/// Returns the slots of an entity's name and path.
pub(crate) fn arn_slots(Entity { account, id }: Entity) -> [Box<[u8]>; 2] {
    [NAME.key(account, id), PATH.key(account, id)]
}

/// Returns the tag that a folded condition key reads from the resource.
pub(crate) fn resource_tag(key: &str) -> Option<&str> {
    key.strip_prefix("aws:resourcetag/").or_else(|| key.strip_prefix("iam:resourcetag/"))
}

/// Returns true if a folded condition key's value can come from a slot.
fn is_stored(key: &str) -> bool {
    let id = UniqueId::generate(UniqueIdKind::User, &Entropy::new([0; 32]), "any");
    let user = Some(Entity { account: AccountId::LEAST, id });
    !slots_of(key, user, user).is_empty()
}

/// Returns the slots that a folded condition key's value comes from.
pub(crate) fn slots_of(
    key: &str,
    principal: Option<Entity>,
    target: Option<Entity>,
) -> Vec<Box<[u8]>> {
    let tag_of = |owner: Option<Entity>, tag: &str| {
        owner.iter().map(|owner| TAG.key_of(owner.account, owner.id, tag)).collect()
    };
    if let Some(tag) = key.strip_prefix("aws:principaltag/") {
        tag_of(principal, tag)
    } else if let Some(tag) = resource_tag(key) {
        tag_of(target, tag)
    } else if key == "iam:permissionsboundary" {
        target.iter().map(|owner| BOUNDARY.key(owner.account, owner.id)).collect()
    } else if matches!(key, "aws:principalarn" | "aws:username") {
        let user = principal.filter(|entity| entity.id.kind() == Some(UniqueIdKind::User));
        let is_read =
            |slot: &[u8]| key == "aws:principalarn" || Key::tag_of(slot) == Some(NAME.tag());
        user.into_iter().flat_map(arn_slots).filter(|slot| is_read(slot)).collect()
    } else {
        Vec::new()
    }
}
