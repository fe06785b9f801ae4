//! Events for entities whose access depends on another entity of the same name.

use std::collections::{BTreeMap, BTreeSet};

use model::{AccountId, KeyRef, Timestamp};
use wire::v1;

use super::{
    NAME, Source, hash, id_of,
    subjects::{Subject, arns},
};
use crate::{
    Identity, NameKey,
    reader::names::Contenders,
    state::{entity::Entity, field},
};

/// The decisions about the contested names of one account, as events.
///
/// No transaction marks a decision, so a cursor holds [`Self::hash`] in place of a position.
#[derive(Debug, Default)]
pub struct NameDecisions {
    /// The moment of the state that the events are from.
    read_at: Option<u64>,
    /// The id and the ARN of each event.
    events: BTreeSet<(String, String)>,
}

impl NameDecisions {
    /// Reads the decisions again, unless the state is unchanged. `account` must stay the same.
    pub fn refresh(&mut self, identity: &Identity, account: AccountId) {
        let now = identity.changes().now();
        if self.read_at.replace(now) == Some(now) {
            return;
        }
        let decisions = identity.names().decisions.iter();
        let lost = decisions.filter(|(_, it)| !it.lost.is_empty()).map(|(name, _)| name);
        self.events.clear();
        for name in identity.index().crowded().iter().chain(lost) {
            if name.account == account
                && let Contenders::Quarantined { holder, lost } = identity.contenders(name)
            {
                let ids: BTreeSet<_> = lost.iter().map(|it| it.id.as_str()).collect();
                let ids = holder.iter().map(model::UniqueId::as_str).chain(ids);
                let stem = format!("{NAME}-{:016x}", hash(&ids.collect::<String>()));
                let all = holder.map(|id| Entity { account, id }).into_iter().chain(lost);
                let arns = all.flat_map(|entity| arns(identity, entity));
                self.events.extend(arns.map(|arn| (id_of(&stem, &arn), arn)));
            }
        }
    }

    /// Returns a value that changes with the events. It is 0 if there are none.
    pub fn hash(&self) -> u64 {
        self.events.iter().fold(0, |sum, (id, _)| sum.wrapping_add(hash(id)))
    }

    /// Returns the events, without tokens.
    pub fn events(&self, now: Timestamp) -> impl Iterator<Item = v1::ChangeEvent> {
        self.events.iter().map(move |(id, arn)| event(id.clone(), arn.clone(), now.ms()))
    }
}

/// Adds events for the other entities with a name that the transaction may have taken or given up.
pub(super) fn report_namesakes<'a>(
    identity: &Identity,
    source: &Source,
    subjects: &BTreeMap<Subject, Vec<String>>,
    keys: impl Iterator<Item = &'a [u8]>,
    changes: &mut Vec<v1::AddressedChange>,
) {
    let keys = keys.filter(|key| field::of(key).claims_name());
    for KeyRef { account, id, .. } in keys.filter_map(|key| KeyRef::from_bytes(key).ok()) {
        let entity = Entity { account, id };
        let Some(former) = subjects.get(&Subject::Entity(entity)) else { continue };
        let own: BTreeSet<_> = former.iter().cloned().chain(arns(identity, entity)).collect();
        for other in own.iter().flat_map(|arn| namesakes(identity, entity, arn)) {
            // The transaction's own events already name an equal ARN.
            for arn in arns(identity, other).into_iter().filter(|arn| !own.contains(arn)) {
                let id = id_of(&format!("{NAME}-{}", source.stem()), &arn);
                changes.push(v1::AddressedChange {
                    event: Some(event(id, arn, source.time_ms)),
                    account: Some(account.number()),
                    except: None,
                    entity: other.id.to_string(),
                });
            }
        }
    }
}

/// Returns the other entities that may exist and have the name in `arn`.
pub(super) fn namesakes(identity: &Identity, entity: Entity, arn: &str) -> Vec<Entity> {
    let (Some(kind), Some((_, name))) = (entity.id.kind(), arn.rsplit_once('/')) else {
        return Vec::new();
    };
    let (account, name) = (entity.account, NameKey::new(entity.account, kind, name));
    let all = identity.index().living(&name).map(|id| Entity { account, id });
    all.filter(|other| *other != entity && identity.may_exist(*other)).collect()
}

fn event(id: String, arn: String, time_ms: u64) -> v1::ChangeEvent {
    v1::ChangeEvent { id, cause: NAME.to_owned(), arn, time_ms, ..v1::ChangeEvent::default() }
}
