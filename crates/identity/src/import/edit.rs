//! Collects and authorizes the writes that make one entity match a dump.
//!
//! **Invariants.** An update also re-asserts the fields that stay, so a concurrent change of one of
//! them becomes a conflict. A field with conflicting values never counts as matching.

use std::collections::{BTreeMap, BTreeSet};

use model::{Path, PolicyName, PolicyPath, UniqueId, UniqueIdKind};
use twox_hash::XxHash3_128;
use wire::{
    Message,
    v1::{self, ImportMode, ImportOutcome},
};

use super::{
    Fault, Imported, Job, parse,
    repeated::{permitted_removal, repeated, revoke_omitted},
    result, undoing,
};
use crate::{
    EntityName, EntityType, Error, Quota, Read,
    authz::authorize::{Extra, demand, demand_entity, request_tags, tags_of_new},
    call::{reliance, writes::Writes},
    facts::fact::Fact,
    iam::tag::{self, Tag},
    reader::entities,
    state::{
        entity::{Entity, arn},
        field::Field,
    },
};

/// The fields with one tag, by qualifier.
pub(super) type Stored<M> = BTreeMap<Box<str>, Read<M>>;

/// The pending change of one entity.
pub(super) struct Edit<'a> {
    pub(super) job: Job<'a>,
    pub(super) entity: Entity,
    pub(super) is_new: bool,
    /// The entity type as action names spell it.
    pub(super) word: &'static str,
    pub(super) tags: Vec<Tag>,
    pub(super) writes: Writes,
    pub(super) result: v1::ImportResult,
    /// The IAM actions that the change amounts to. Empty if the entity already matches.
    pub(super) actions: BTreeSet<String>,
    /// The parts that only [`ImportMode::Update`] may overwrite.
    pub(super) differences: BTreeSet<&'static str>,
}

/// The qualifiers of the fields that change.
pub(super) struct Diff {
    pub(super) put: Vec<String>,
    pub(super) removed: Vec<String>,
}

impl<'a> Edit<'a> {
    pub(super) fn of<N: EntityName>(job: Job<'a>, path: &str, name: &str) -> Result<Self, Fault> {
        parse::<N>("name", name)?;
        parse::<Path>("path", path)?;
        Self::open(job, (N::KIND, N::NOUN, N::WORD), path, name)
    }

    pub(super) fn of_policy(job: Job<'a>, path: &str, name: &str) -> Result<Self, Fault> {
        parse::<PolicyName>("name", name)?;
        parse::<PolicyPath>("path", path)?;
        Self::open(job, (UniqueIdKind::Policy, EntityType::Policy, "Policy"), path, name)
    }

    fn open(
        job: Job<'a>,
        (kind, noun, word): (UniqueIdKind, EntityType, &'static str),
        path: &str,
        name: &str,
    ) -> Result<Self, Fault> {
        let Job { identity, ctx, wanted, .. } = job;
        let account = ctx.caller.account;
        let arn = arn(account, kind, path, name);
        if arn.as_str() != wanted.arn {
            return Err(Fault::Rejected(format!("it is not an entity of account {account}")));
        }
        let mut tags = Vec::new();
        for v1::NamedText { name, text } in &wanted.tags {
            tags.push(Tag { key: parse("tag key", name)?, value: parse("tag value", text)? });
        }
        tag::check(&tags)?;
        let mut writes = Writes::new(account);
        let found = identity.find(account, kind, name);
        let entity = if let Some(entity) = found {
            identity.must_be_meant(entity, noun, name)?;
            if let Some(other) = identity.arns(entity).iter().find(|other| **other != arn) {
                return Err(Fault::Rejected(format!(
                    "{other} has its name; rename or delete that"
                )));
            }
            writes.reassert_head(identity, entity.id);
            entity
        } else {
            identity.name_is_free(account, (kind, noun), name, None)?;
            let id = super::new_id(kind, ctx);
            entities::create(&mut writes, id, ctx.now, name, path);
            Entity { account, id }
        };
        let (is_new, result) = (found.is_none(), result(ImportOutcome::Unchanged));
        let (actions, differences) = (BTreeSet::new(), BTreeSet::new());
        Ok(Self { job, entity, is_new, word, tags, writes, result, actions, differences })
    }

    /// Authorizes the creation of a new entity with its tags, and checks the account's quota.
    pub(super) fn admit(
        &mut self,
        action: &str,
        quota: Quota,
        mut keys: Extra,
    ) -> Result<(), Fault> {
        let Some(kind) = self.entity.id.kind().filter(|_| self.is_new) else { return Ok(()) };
        let Job { identity, ctx, wanted, planned_count, .. } = self.job;
        keys.extend(request_tags(&self.tags));
        demand(identity, ctx, action, &wanted.arn, &keys)?;
        if !self.tags.is_empty() {
            demand(identity, ctx, &format!("iam:Tag{}", self.word), &wanted.arn, &keys)?;
        }
        self.actions.insert(action.to_owned());
        self.limit(quota, identity.count(self.entity.account, kind) + planned_count + 1)
    }

    /// Checks a quota that AWS may have raised for the dumped account.
    pub(super) fn limit(&mut self, quota: Quota, count: usize) -> Result<(), Fault> {
        let quotas = self.job.identity.quotas();
        let (usual, max, name) = (quotas.max(quota), quotas.import_max(quota), quota.setting());
        if count > max {
            return Err(Fault::Rejected(format!(
                "it exceeds the quota {name} of {max}; raise it in the `quotas` setting"
            )));
        }
        if count > usual {
            self.result.warnings.push(format!(
                "over the default quota {name} of {usual}, which still applies to IAM calls; raise \
                 it in the `quotas` setting"
            ));
        }
        Ok(())
    }

    /// Authorizes an action on the entity.
    pub(super) fn demand(&mut self, action: &str, mut keys: Extra) -> Result<(), Error> {
        let Job { identity, ctx, wanted, .. } = self.job;
        if !self.is_new {
            return self.demand_on(self.entity, action, keys);
        }
        self.actions.insert(action.to_owned());
        keys.extend(tags_of_new(&self.tags));
        demand(identity, ctx, action, &wanted.arn, &keys)
    }

    /// Authorizes an action on a stored entity.
    pub(super) fn demand_on(&mut self, on: Entity, action: &str, keys: Extra) -> Result<(), Error> {
        self.actions.insert(action.to_owned());
        demand_entity(self.job.identity, self.job.ctx, action, on, keys)
    }

    /// Re-asserts a group, policy or role whose deletion would fail the whole import.
    pub(super) fn require(&mut self, id: UniqueId) {
        self.writes.reassert_head(self.job.identity, id);
        self.writes.declare(id, Fact::Exists);
    }

    /// Handles a failed look-up of a dependency, which only a dry run can tolerate.
    pub(super) fn missing(
        &mut self,
        part: &'static str,
        name: &str,
        error: Error,
    ) -> Result<(), Error> {
        if !self.job.planned.iter().any(|planned| planned == name) {
            return Err(error);
        }
        self.differences.insert(part);
        Ok(())
    }

    /// Makes the entity's fields with one tag equal to `wanted`. The caller authorizes the result.
    pub(super) fn replace<M: Message + Default>(
        &mut self,
        part: &'static str,
        field: &Field<M>,
        wanted: &BTreeMap<String, M>,
        same: fn(&M, &M) -> bool,
    ) -> Diff {
        let stored = self.job.identity.read_all(field, self.entity).into_iter().collect();
        self.overwrite(part, field, (stored, wanted), same)
    }

    /// [`Self::replace`] for the fields in `stored`. The others stay.
    pub(super) fn overwrite<M: Message + Default>(
        &mut self,
        part: &'static str,
        field: &Field<M>,
        (mut stored, wanted): (Stored<M>, &BTreeMap<String, M>),
        same: fn(&M, &M) -> bool,
    ) -> Diff {
        let (identity, id) = (self.job.identity, self.entity.id);
        let mut put = Vec::new();
        for (qualifier, value) in wanted {
            let old = stored.remove(qualifier.as_str());
            if old.is_some_and(|old| old.must().is_some_and(|old| same(old, value))) {
                self.writes.reassert_of(identity, field, id, qualifier);
            } else {
                self.writes.put_of(field, id, qualifier, value);
                put.push(qualifier.clone());
            }
        }
        let removed: Vec<String> = stored.into_keys().map(String::from).collect();
        removed.iter().for_each(|qualifier| self.writes.remove_of(field, id, qualifier));
        if !put.is_empty() || !removed.is_empty() {
            self.differences.insert(part);
        }
        Diff { put, removed }
    }

    /// Sets or removes a field without a qualifier. Returns true if that changes it.
    pub(super) fn set<M: Message + Default + PartialEq>(
        &mut self,
        part: &'static str,
        field: &Field<M>,
        value: Option<M>,
    ) -> bool {
        let wanted = value.map(|value| (String::new(), value)).into_iter().collect();
        let Diff { put, removed } = self.replace(part, field, &wanted, M::eq);
        !put.is_empty() || !removed.is_empty()
    }

    /// Returns the entities that edge qualifiers name.
    pub(super) fn targets(&self, qualifiers: &[String]) -> Vec<Entity> {
        let ids = qualifiers.iter().filter_map(|id| id.parse().ok());
        ids.map(|id| Entity { id, ..self.entity }).collect()
    }

    pub(super) fn finish(self) -> Result<Imported, Fault> {
        let Self { job, entity, is_new, mut writes, mut result, mut actions, differences, .. } =
            self;
        let is_update = !is_new && job.mode == ImportMode::Update;
        let repeated = if is_update { repeated(job, entity, &writes) } else { Vec::new() };
        if !actions.is_empty() || !differences.is_empty() {
            result.set_outcome(if is_new {
                ImportOutcome::Created
            } else {
                ImportOutcome::Updated
            });
        } else if is_update && let Some(action) = permitted_removal(job, entity, self.word) {
            actions.insert(action);
        } else {
            return Ok((repeated, result));
        }
        writes.include(repeated);
        if !is_new && !differences.is_empty() && job.mode != ImportMode::Update {
            let parts = Vec::from_iter(differences).join(", ");
            return Err(Fault::Rejected(format!(
                "it exists and differs in its {parts}; pass --update to overwrite it"
            )));
        }
        if is_update {
            if job.wanted.undoing.is_none() {
                revoke_omitted(job, entity, &mut writes);
            }
            if job.identity.merges_by_name() {
                let list = XxHash3_128::oneshot(&job.wanted.encode_to_vec());
                writes.declare(entity.id, Fact::Lists(&format!("{list:032x}")));
            }
            writes.declare(entity.id, Fact::Replaces);
            // The actions that the caller needed depend on the entity's stored parts.
            writes.declare(entity.id, Fact::Whole);
        }
        let mut writes = writes.finish();
        if let Some(failure) =
            job.identity.without_copying(|| undoing::refusal(job, entity, &writes))?
        {
            return Ok((Vec::new(), failure));
        }
        let actions: Vec<&str> = actions.iter().map(String::as_str).collect();
        reliance::tell(job.identity, job.ctx, &actions, &mut writes)?;
        Ok((writes, result))
    }
}
