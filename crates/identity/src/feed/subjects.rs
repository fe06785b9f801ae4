//! Decides which entities a write to a slot changes, and which accounts may learn of it.

use std::collections::BTreeSet;

use crdt::{Sibling, VersionVector};
use model::{AccountId, Key, KeyRef, UniqueId, UniqueIdKind};
use wire::{Message as _, transaction::Meta, v1};

use super::{Source, reset, root_arn};
use crate::{
    Identity,
    iam::{access_request, policy::aws::AwsPolicy},
    organizations::{organization::whole, scp},
    state::{
        entity::{Entity, arn},
        field::{
            self, ACCESS_KEY, ACCESS_REQUEST, AWS_POLICY_DETAILS, GUARD_RAIL, GUARD_RAIL_EDGE,
            MFA_OWNER, NAME, PATH,
        },
    },
};

/// The start of every root user's unique id. The account id follows it.
const ROOT_PREFIX: &str = "ROOTAAAAA";

/// The thing that an event names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Entity(Entity),
    /// The settings of the transaction's account.
    Account,
    /// An access request, by its id.
    AccessRequest(String),
    /// Every account can read these.
    AwsPolicy(AwsPolicy),
    /// A service control policy, by its id.
    Scp(String),
    /// The accounts that have this SCP attached.
    BoundBy(String),
    /// The account, or the whole organization, at which this SCP was attached or detached.
    ScpTarget(UniqueId, String),
}

/// Adds the subjects of one write. `deps` is the state that its author saw.
pub(super) fn add(
    subjects: &mut BTreeSet<Subject>,
    identity: &Identity,
    key: &[u8],
    value: Option<&[u8]>,
    deps: &VersionVector,
) {
    let row = field::of(key);
    if !row.has_event(value) {
        return;
    }
    let Ok(KeyRef { account, id, tag, qualifier }) = KeyRef::from_bytes(key) else { return };
    let subject = |id: UniqueId| match id.kind() {
        Some(UniqueIdKind::Root) => Subject::Account,
        _ => Subject::Entity(Entity { account, id }),
    };
    let first_word = qualifier.split(' ').next().unwrap_or_default();
    let other = first_word.parse::<UniqueId>().ok();
    if row.ends_sessions() {
        subjects.insert(other.map_or(Subject::Account, subject));
    } else if tag == ACCESS_REQUEST.tag() {
        subjects.insert(Subject::AccessRequest(qualifier.to_owned()));
    } else if tag == AWS_POLICY_DETAILS.tag() {
        subjects.extend(other.and_then(AwsPolicy::of).map(Subject::AwsPolicy));
    } else if let Some(policy) = AwsPolicy::of(id) {
        subjects.insert(Subject::AwsPolicy(policy));
    } else if row.places_scp() {
        let scp = if qualifier.is_empty() { scp::FULL_ACCESS } else { qualifier };
        subjects.extend([Subject::Scp(scp.to_owned()), Subject::ScpTarget(id, scp.to_owned())]);
    } else if id == whole() {
        subjects.insert(Subject::Scp(first_word.to_owned()));
        subjects.extend((tag == GUARD_RAIL.tag()).then(|| Subject::BoundBy(qualifier.to_owned())));
    } else if id.kind() == Some(UniqueIdKind::AccessKey) {
        let slot = ACCESS_KEY.key(account, id);
        let values = every_value(identity, &slot, deps).chain(value.filter(|_| *slot == *key));
        let owners = values.filter_map(|it| v1::AccessKey::decode(it).ok()?.owner.parse().ok());
        subjects.extend(owners.map(subject));
    } else {
        subjects.insert(subject(id));
        if row.is_link() {
            subjects.extend(other.filter(|id| AwsPolicy::of(*id).is_none()).map(subject));
        } else if tag == MFA_OWNER.tag() {
            let owners = every_value(identity, key, deps).chain(value).filter_map(text);
            subjects.extend(owners.filter_map(|owner| owner.parse().ok()).map(subject));
        }
    }
}

/// Returns every ARN that an entity may have. It has none before its creation.
pub(super) fn arns(identity: &Identity, entity: Entity) -> Vec<String> {
    let is_nameless = entity.id.kind() == Some(UniqueIdKind::DelegationRequest);
    let names = identity.slot(&NAME.key_array(entity));
    if !is_nameless && names.is_empty() {
        return Vec::new();
    }
    identity.arns_by_names(entity, names).into_iter().map(String::from).collect()
}

impl Subject {
    /// Returns the ARNs that the author saw, and those that this node sees.
    pub(super) fn former_arns(&self, identity: &Identity, deps: &VersionVector) -> Vec<String> {
        match self {
            Self::Entity(entity @ Entity { account, id }) => {
                let mut all = arns(identity, *entity);
                let Some(kind) = id.kind().filter(|_| deps != identity.state().vector()) else {
                    return all;
                };
                let texts = |key: Box<[u8]>| -> Vec<String> {
                    seen(identity, &key, deps).filter_map(text).collect()
                };
                let paths = texts(PATH.key(*account, *id));
                for name in texts(NAME.key(*account, *id)) {
                    all.extend(paths.iter().map(|it| arn(*account, kind, it, &name).to_string()));
                }
                all
            }
            Self::AwsPolicy(policy) => {
                policy.exists(identity).then(|| policy.arn(identity)).into_iter().collect()
            }
            Self::AccessRequest(_)
            | Self::Account
            | Self::Scp(_)
            | Self::BoundBy(_)
            | Self::ScpTarget(..) => Vec::new(),
        }
    }

    /// Adds this subject's events. They may repeat.
    pub(super) fn report(
        &self,
        identity: &Identity,
        source: &Source,
        former: &[String],
        changes: &mut Vec<v1::AddressedChange>,
    ) {
        match self {
            Self::Entity(entity) => {
                let new = arns(identity, *entity).into_iter().filter(|arn| !former.contains(arn));
                for arn in former.iter().cloned().chain(new) {
                    let entity = entity.id.as_str().to_owned();
                    changes.push(v1::AddressedChange { entity, ..source.change(arn) });
                }
                if entity.id.kind() == Some(UniqueIdKind::DelegationRequest) {
                    report_other_half(identity, source, entity.id, changes);
                }
            }
            Self::AccessRequest(id) => {
                changes.push(source.change(access_request::arn(source.account, id)));
            }
            Self::Account => changes.push(source.change(root_arn(source.account))),
            Self::AwsPolicy(policy) => {
                let current = policy.exists(identity).then(|| policy.arn(identity));
                for arn in former.iter().cloned().chain(current) {
                    changes.extend([source.change(arn.clone()), source.change_for(None, arn)]);
                }
            }
            Self::Scp(id) => {
                let arn = identity.organization().map(|organization| scp::arn_of(organization, id));
                changes.push(source.change(arn.unwrap_or_else(|| root_arn(source.account))));
            }
            Self::BoundBy(scp) => {
                let targets = targets_of(identity, source.account, scp).into_iter();
                changes.extend(targets.filter_map(|it| reset_target(identity, source, it, scp)));
            }
            Self::ScpTarget(target, scp) => {
                changes.extend(reset_target(identity, source, *target, scp));
            }
        }
    }
}

/// A delegation request has fields in the account that asks and in the account that answers.
fn report_other_half(
    identity: &Identity,
    source: &Source,
    id: UniqueId,
    changes: &mut Vec<v1::AddressedChange>,
) {
    for account in identity.index().accounts_of(id).filter(|it| *it != source.account) {
        let arns = arns(identity, Entity { account, id }).into_iter();
        changes.extend(arns.map(|arn| source.change_for(Some(account), arn)));
    }
}

/// Returns the places at which an SCP may be attached.
fn targets_of(identity: &Identity, management: AccountId, scp: &str) -> Vec<UniqueId> {
    let prefix = [&Key::account_prefix(management), UniqueIdKind::Root.prefix().as_bytes()];
    let attached = |(key, siblings): (Box<[u8]>, &[Sibling<Meta>])| {
        Key::tag_of(&key).filter(|tag| *tag == GUARD_RAIL_EDGE.tag())?;
        let key = KeyRef::from_bytes(&key).ok()?;
        (key.qualifier == scp && siblings.iter().any(|it| it.value.is_some())).then_some(key.id)
    };
    identity.slots(&prefix.concat()).filter_map(attached).collect()
}

/// Tells the member accounts at `target` that their limits changed, and nothing more.
fn reset_target(
    identity: &Identity,
    source: &Source,
    target: UniqueId,
    scp: &str,
) -> Option<v1::AddressedChange> {
    let account = match target.as_str().strip_prefix(ROOT_PREFIX) {
        Some(number) => Some(number.parse().ok().filter(|it| *it != source.account)?),
        None => None,
    };
    // An attachment that races an update of the document is news again once both are here.
    let versions = identity.slot(&GUARD_RAIL.key_of(source.account, whole(), scp)).iter();
    let versions = versions.map(|it| format!(" {}.{}", it.dot.actor, it.dot.counter));
    let reason = source.stem() + &versions.collect::<String>();
    Some(source.address(account, reset(&reason, source.time_ms)))
}

/// Returns the values of a slot that the author saw, and those that this node sees.
fn every_value<'a>(
    identity: &'a Identity,
    key: &[u8],
    deps: &'a VersionVector,
) -> impl Iterator<Item = &'a [u8]> {
    let current = identity.slot(key).iter().filter_map(|sibling| sibling.value.as_deref());
    seen(identity, key, deps).chain(current)
}

fn seen<'a>(
    identity: &'a Identity,
    key: &[u8],
    deps: &'a VersionVector,
) -> impl Iterator<Item = &'a [u8]> {
    let siblings = identity.doubts().seen(key, identity.state().get(key), deps);
    siblings.filter_map(|sibling| sibling.value.as_deref())
}

fn text(value: &[u8]) -> Option<String> {
    Some(v1::Text::decode(value).ok()?.text)
}
