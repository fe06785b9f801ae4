//! The principals whose access can depend on some written fields.

use std::collections::BTreeSet;

use model::{AccountId, Arn, Key, KeyRef, UniqueId, UniqueIdKind, fold};
use policy::{Context, Document, Statement, analysis::matcher};

use super::subject::{TAGS, resource_keys};
use crate::{
    NameKey, Page, Reader,
    authz::{access::all_principals, authorize::Extra},
    iam::policy::aws::AwsPolicy,
    organizations::scp,
    state::{entity::Entity, field},
};

/// The reach of one change.
#[derive(Debug, Default)]
pub(super) struct Impact {
    pub(super) principals: BTreeSet<UniqueId>,
    pub(super) relabeled: Vec<Relabeled>,
    /// The roles whose trust policies read a changed tag or name of a caller.
    pub(super) trusting: BTreeSet<Entity>,
}

/// An entity whose ARN, tags or boundary change. Other principals' policies can read those.
#[derive(Clone, Debug)]
pub(super) struct Relabeled {
    pub(super) entity: Entity,
    /// Before and after.
    pub(super) sides: [(Arn, Extra); 2],
    /// The resource keys that differ, in lower case.
    pub(super) keys: BTreeSet<String>,
    /// They differ only after a grant has ended.
    pub(super) is_later: bool,
}

/// Returns the entities of those keys that decide on access.
pub(super) fn changed<'a>(
    account: AccountId,
    keys: impl IntoIterator<Item = &'a Key>,
) -> BTreeSet<Entity> {
    let deciding = keys
        .into_iter()
        .filter(|key| field::rules(key.field.tag).preview == field::Preview::Decides);
    deciding.map(|key| Entity { account, id: key.id }).collect()
}

/// Returns the entities that are in conflict over a name which these keys give up.
pub(super) fn rivals(original: &dyn Reader, account: AccountId, keys: &[Key]) -> Vec<Entity> {
    let mut all = Vec::new();
    for key in keys.iter().filter(|key| field::rules(key.field.tag).identifies()) {
        let (own, Some(kind)) = (Entity { account, id: key.id }, key.id.kind()) else { continue };
        for name in original.read(&field::NAME, own).may() {
            let named = original.index().named(&NameKey::new(account, kind, &name.text));
            all.extend(named.filter(|id| *id != own.id).map(|id| Entity { account, id }));
        }
    }
    all
}

impl Impact {
    /// `original` has the whole account, and `states` at least the changed entities.
    pub(super) fn of(
        original: &dyn Reader,
        states: [&dyn Reader; 2],
        changed: &BTreeSet<Entity>,
    ) -> Self {
        let relabeled = Vec::from_iter(changed.iter().filter_map(|it| Relabeled::of(states, *it)));
        let mut principals =
            BTreeSet::from_iter(changed.iter().flat_map(|it| concerned(original, *it)));
        let mut trusting = BTreeSet::new();
        if let Some(account) = relabeled.first().map(|first| first.entity.account) {
            let reads = |it: &Document| relabeled.iter().any(|own| own.is_resource_in(it));
            principals.extend(readers(original, account, &reads));
            let reads = |it: &Document| relabeled.iter().any(|own| own.is_caller_in(it));
            trusting.extend(owners(original, account, true, &reads));
        }
        Self { principals, relabeled, trusting }
    }
}

/// Returns the users and roles that have a policy which passes a test.
pub(super) fn readers(
    identity: &dyn Reader,
    account: AccountId,
    test: &dyn Fn(&Document) -> bool,
) -> BTreeSet<UniqueId> {
    let passes = |source: policy::Source| source.alternatives.iter().any(|it| test(it));
    if scp::levels(identity, Some(account)).into_iter().flatten().flatten().any(passes) {
        return all_principals(identity, account, &Page { marker: None, max_items: 0 }).collect();
    }
    let used = AwsPolicy::all(identity).into_iter().filter(|it| it.is_used_in(identity, account));
    let shared =
        used.filter(|it| passes(it.source(identity))).map(|it| Entity { account, id: it.id() });
    let all = owners(identity, account, false, test).into_iter().chain(shared);
    all.flat_map(|it| concerned(identity, it)).collect()
}

/// Returns the entities with a trust policy, or with another document, that passes a test.
fn owners(
    identity: &dyn Reader,
    account: AccountId,
    is_trust: bool,
    test: &dyn Fn(&Document) -> bool,
) -> Vec<Entity> {
    let prefix = Key::account_prefix(account);
    let passing = identity.index().documents(&prefix).filter_map(|(key, sides)| {
        let KeyRef { id, tag, .. } = KeyRef::from_bytes(key).ok()?;
        let mut all =
            sides.iter().flatten().filter(|_| is_trust == (tag == field::TRUST_POLICY.tag()));
        all.any(|side| test(&side.document)).then_some(Entity { account, id })
    });
    passing.collect()
}

impl Relabeled {
    fn of(states: [&dyn Reader; 2], entity: Entity) -> Option<Self> {
        states.iter().all(|identity| identity.may_exist(entity)).then_some(())?;
        let sides = states.map(|it| (it.face(entity).arn, resource_keys(it, entity)));
        let [(_, old), (_, new)] = &sides;
        let keys = old.iter().chain(new).filter(|key| !old.contains(key) || !new.contains(key));
        let keys = keys.map(|(key, _)| fold(key)).collect();
        (sides[0] != sides[1]).then_some(Self { entity, sides, keys, is_later: false })
    }

    pub(super) fn is_renamed(&self) -> bool {
        self.sides[0].0 != self.sides[1].0
    }

    /// Returns true if a document may treat the entity differently as a resource.
    pub(super) fn is_resource_in(&self, document: &Document) -> bool {
        let reads_name = |statement: &Statement| {
            statement.resource_patterns(&Context::new()).iter().any(|pattern| {
                let [old, new] = self.sides.each_ref().map(|it| matcher(pattern)(it.0.as_str()));
                old != new || old && statement.variable_keys().next().is_some()
            })
        };
        document.statements().iter().any(|statement| {
            statement.read_keys().any(|key| self.keys.contains(key))
                || self.is_renamed() && reads_name(statement)
        })
    }

    /// Returns true if a trust policy may treat the entity differently as a caller.
    fn is_caller_in(&self, trust: &Document) -> bool {
        let is_changed = |key: &str| match key.strip_prefix(TAGS) {
            Some(tag) => self.keys.contains(&format!("aws:resourcetag/{tag}")),
            None => self.is_renamed() && ["aws:principalarn", "aws:username"].contains(&key),
        };
        let mut named = trust.principals().filter_map(policy::Principal::bindable_arn);
        trust.statements().iter().flat_map(Statement::read_keys).any(is_changed)
            || self.is_renamed()
                && named.any(|arn| self.sides.iter().any(|it| it.0.as_str() == arn))
    }
}

/// Returns the users and roles whose layers depend on an entity.
fn concerned(identity: &dyn Reader, Entity { account, id }: Entity) -> BTreeSet<UniqueId> {
    let sources = identity.index().sources(account, id);
    match id.kind() {
        Some(UniqueIdKind::User | UniqueIdKind::Role) => BTreeSet::from([id]),
        Some(UniqueIdKind::Group) => sources.collect(),
        Some(UniqueIdKind::Policy) => {
            let attached = sources.flat_map(|id| concerned(identity, Entity { account, id }));
            attached.chain(identity.index().bounded(account, id)).collect()
        }
        Some(_) | None => BTreeSet::new(),
    }
}
