//! The policies of a user or role, compiled once for many questions, for as long as they stand; and
//! once for all who have the same.
//!
//! **Invariants.** One that stands decides as the state's policies do. What it may rest on is all
//! in [`rests_on`]: a test changes everything at random and compares.
//!
//! **Must not know:** where it is kept, for how long.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use model::Timestamp;
use policy::{Compiled, Layers, Request, Verdict};

use super::{
    effective::{PolicyRef, layers_until},
    profile::Sources,
};
use crate::{
    Caller, Reader,
    iam::boundary,
    organizations::scp,
    state::{
        changes::{Bucket, SHARED_HEADS, of_aws_policy, of_entity, of_name},
        entity::Entity,
        field::{ATTACHMENT, MEMBERSHIP},
    },
};

/// The policies of a user or role that acts without a session's policies, prepared.
#[derive(Clone, Debug)]
pub struct Prepared {
    pub(crate) compiled: Arc<Compiled>,
    /// What nobody else had when these were made.
    bytes: usize,
    at: u64,
    /// The end of the principal's first grant. From then on, these policies must not decide.
    pub(crate) ends: Option<Timestamp>,
    /// `None` if they rest on more than can be told: these then stand for nobody.
    rests_on: Option<Box<[Bucket]>>,
}

impl Prepared {
    /// Those of a principal as they are; of a root user that no policy limits there are none. What
    /// its session says is not in them.
    pub fn new(identity: &dyn Reader, caller: &Caller) -> Option<Self> {
        Self::among(identity, caller, Arc::new)
    }

    /// [`Self::new`], where `same` gives what the same policies already are to others:
    /// [`PolicySetInterner::same`].
    pub fn among(
        identity: &dyn Reader,
        caller: &Caller,
        same: impl FnOnce(Compiled) -> Arc<Compiled>,
    ) -> Option<Self> {
        let alone = Caller { session: None, ..caller.clone() };
        let (layers, ends) = layers_until(identity, &alone)?;
        Some(Self::of_layers(identity, caller, (&layers, ends), same))
    }

    /// Compiles `layers`, which are the caller's policies without those of its session.
    pub(crate) fn of_layers(
        identity: &dyn Reader,
        caller: &Caller,
        (layers, ends): (&Layers, Option<Timestamp>),
        same: impl FnOnce(Compiled) -> Arc<Compiled>,
    ) -> Self {
        let documents = layers.sources().flat_map(|source| &source.alternatives);
        let documents_bytes: usize = documents.map(|document| document.first_bytes()).sum();
        let (compiled, rests_on) = (same(Compiled::new(layers)), rests_on(identity, caller));
        let own = if Arc::strong_count(&compiled) > 1 { 0 } else { compiled.own_bytes() };
        let edges = rests_on.as_deref().map_or(0, size_of_val);
        let bytes = size_of::<Self>() + own + documents_bytes + edges;
        Self { compiled, bytes, at: identity.changes().now(), ends, rests_on }
    }

    /// Whether the state's policies of its principal are still these. That they are not may be
    /// said too often.
    pub fn stands(&self, identity: &dyn Reader) -> bool {
        self.is_unchanged(identity, self.at)
    }

    pub(crate) fn is_unchanged(&self, identity: &dyn Reader, since: u64) -> bool {
        let buckets = self.rests_on.as_deref();
        buckets.is_some_and(|buckets| !identity.changes().any_after(since, buckets))
    }

    /// How many bytes it takes. What several share counts for the first of them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// What they come to.
    pub(crate) fn decide(&self, request: &Request<'_>) -> Verdict {
        self.compiled.decide(request)
    }
}

/// The sets of policies that principals have, each once: members of the same groups share theirs.
#[derive(Debug, Default)]
pub struct PolicySetInterner {
    sets: Pool<Compiled>,
    pub(crate) sources: Pool<Sources>,
}

impl PolicySetInterner {
    /// The set that equals this one, which it becomes if there is none.
    pub fn same(&mut self, made: Compiled) -> Arc<Compiled> {
        let number = made.number();
        let known = self.sets.get(number).filter(|known| **known == made);
        known.unwrap_or_else(|| self.sets.insert(number, made))
    }
}

/// Shared values by hash. It does not keep them alive.
#[derive(Debug)]
pub(crate) struct Pool<T> {
    values: BTreeMap<u64, Weak<T>>,
    /// The size at which the pool drops its dead entries.
    room: usize,
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        Self { values: BTreeMap::new(), room: 0 }
    }
}

impl<T> Pool<T> {
    pub(crate) fn get(&self, hash: u64) -> Option<Arc<T>> {
        self.values.get(&hash)?.upgrade()
    }

    pub(crate) fn insert(&mut self, hash: u64, value: T) -> Arc<T> {
        if self.values.len() >= self.room {
            self.values.retain(|_, value| value.strong_count() > 0);
            self.room = 2 * self.values.len() + 1;
        }
        let value = Arc::new(value);
        self.values.insert(hash, Arc::downgrade(&value));
        value
    }
}

/// All that the policies of a principal are read from; `None` if a group or policy has a name that
/// others contend for.
///
/// INVARIANT: whatever [`layers_until`] reads is of an entity that is here. A conflict about the
/// name of a group or policy also counts, so those names are here too.
fn rests_on(identity: &dyn Reader, caller: &Caller) -> Option<Box<[Bucket]>> {
    let guard_rails = scp::rest_on(identity, caller.account).into_iter().map(of_entity);
    let mut buckets: Vec<Bucket> = guard_rails.collect();
    if let Some(principal) = caller.entity() {
        buckets.extend(own_policies(identity, principal)?);
    }
    buckets.sort_unstable();
    buckets.dedup();
    Some(buckets.into())
}

/// What the policies of a user or role, its groups' and its boundary are read from.
fn own_policies(identity: &dyn Reader, principal: Entity) -> Option<Vec<Bucket>> {
    let of_account = |id: &str| {
        let id = id.parse().ok()?;
        Some(Entity { account: principal.account, id })
    };
    let edges = |field, owner| {
        let read = identity.read_all(field, owner);
        read.into_iter().filter_map(move |(target, _)| of_account(&target))
    };
    let groups: Vec<Entity> = edges(&MEMBERSHIP, principal).collect();
    let owners = || groups.iter().copied().chain([principal]);
    let attached = owners().flat_map(|owner| edges(&ATTACHMENT, owner)).map(PolicyRef::of);
    let limits = boundary::may_limit(identity, principal).into_iter().flatten();
    let all: Vec<PolicyRef> = attached.chain(limits).collect();
    let policies: Vec<Entity> = all.iter().filter_map(|policy| policy.customer()).collect();
    let mut buckets: Vec<Bucket> =
        owners().chain(policies.iter().copied()).map(of_entity).collect();
    let of_aws = all.iter().filter(|policy| policy.customer().is_none());
    buckets.extend(of_aws.map(|policy| of_aws_policy(policy.id())));
    for named in groups.iter().chain(&policies) {
        buckets.extend(identity.own_names(*named)?.iter().map(of_name));
        if identity.index().has_conflicts() && !identity.can_act(*named) {
            identity.doubts().twins(identity, *named).is_empty().then_some(())?;
            buckets.push(SHARED_HEADS);
        }
    }
    Some(buckets)
}

#[cfg(test)]
mod tests {
    use policy::{Context, Document, DocumentKind, Layers, Source, SourceLabel};

    use super::*;

    /// A policy that allows one action.
    fn source(action: &str) -> Source {
        let text = format!(
            r#"{{"Version":"2012-10-17","Statement":
                {{"Effect":"Allow","Action":"{action}","Resource":"*"}}}}"#
        );
        let document = Document::parse(&text, DocumentKind::Identity).unwrap();
        let label = SourceLabel::Input { name: action.to_owned() };
        Source { label, certain: true, alternatives: vec![Arc::new(document)] }
    }

    fn compiled(identity: &[&Source], session: Option<&[&Source]>) -> Compiled {
        let sources = |sources: &[&Source]| sources.iter().map(|one| (*one).clone()).collect();
        let (identity, session) = (sources(identity), session.map(sources));
        Compiled::new(&Layers { identity, session, ..Layers::default() })
    }

    fn allows(set: &Compiled, action: &str) -> bool {
        let context = Context::new();
        set.decide(&Request { action, resource: "*", context: &context }) == Verdict::Allow
    }

    #[test]
    fn only_the_same_documents_in_the_same_places_are_one_set() {
        let mut alike = PolicySetInterner::default();
        let (read, write, other) = (source("s3:Get*"), source("s3:Put*"), source("s3:Get*"));
        let first = alike.same(compiled(&[&read, &write], None));
        assert!(Arc::ptr_eq(&first, &alike.same(compiled(&[&read, &write], None))));
        // Those documents have the same number wherever they are.
        let limited = compiled(&[&read], Some(&[&write]));
        assert_eq!(limited.number(), first.number());
        let limited = alike.same(limited);
        assert!(allows(&first, "s3:GetObject") && !allows(&limited, "s3:GetObject"));
        for different in
            [compiled(&[&read], None), compiled(&[&other, &write], None), compiled(&[], None)]
        {
            assert!(!Arc::ptr_eq(&first, &alike.same(different.clone())), "{different:?}");
        }
    }

    #[test]
    fn sets_that_nobody_has_are_forgotten() {
        let mut alike = PolicySetInterner::default();
        let sources: Vec<Source> = (0..200).map(|n| source(&format!("s3:Get{n}"))).collect();
        let kept: Vec<_> =
            sources.iter().take(10).map(|one| alike.same(compiled(&[one], None))).collect();
        for one in &sources {
            alike.same(compiled(&[one], None));
            assert!(alike.sets.values.len() <= 2 * kept.len() + 1, "{}", alike.sets.values.len());
        }
        for (one, kept) in sources.iter().zip(&kept) {
            assert!(Arc::ptr_eq(kept, &alike.same(compiled(&[one], None))));
        }
    }
}
