//! One account in memory, for tests of policies that run without a node.
//!
//! **Invariants.** Entities arrive by the import command and checks take the served path, so the
//! verdicts are those of a node that imported the same file. Nothing leaves the process.

use std::{
    cell::{LazyCell, OnceCell, RefCell},
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crdt::{Dot, Hlc, NodeId, Write};
use model::{AccountId, Arn, Entropy, Timestamp, UniqueIdKind};
use policy::{
    Effect, Explanation, Layers, Source,
    analysis::{Analyzer, Assumption, Requests},
    facts,
};
use sha2::{Digest as _, Sha256};
use wire::{
    transaction::{Meta, Transaction},
    v1::{ImportMode, ImportOutcome, ImportedEntity},
};

use super::{
    Gaps, Step, federated,
    probe::{Probe, Roles},
    subject::{Subject, documents, fix_resource_keys, scope},
};
use crate::{
    AccountInfo, Accounts, Ctx, Identity, KeyRing, Organization, Outcome, Principal, Profile,
    Reply, RequestContext,
    authz::{
        access::caller_of,
        check::resolve,
        privileged::{self, derived},
        question::Question,
    },
    call::writes::Writes,
    iam::timed::Link,
    import::{ImportEntity, import},
    quotas::Quotas,
    recycle_bin::former::may_have,
    state::entity::Entity,
};

/// The account.
#[derive(Debug)]
pub struct Sandbox {
    identity: Identity,
    accounts: Accounts,
    account: AccountId,
    now: Timestamp,
    hlc: Hlc,
    roles: Vec<Subject>,
    /// A cache of [`derived::limit`].
    privileges: OnceCell<Option<Source>>,
}

impl Sandbox {
    /// Imports the entities of a dump, which come in the order of their dependencies.
    ///
    /// # Errors
    /// The first entity that a node would refuse, and the cause.
    pub fn load(
        account: AccountId,
        now: Timestamp,
        entities: &[ImportedEntity],
    ) -> Result<Self, String> {
        let mut identity = Identity::default();
        identity.set_quotas(Quotas::generous());
        identity.set_organization(Some(Organization::new("", account, BTreeSet::from([account]))));
        let info = AccountInfo { created: now, alias: None };
        let accounts = Accounts(BTreeMap::from([(account, info)]));
        let (hlc, roles, privileges) = Default::default();
        let mut sandbox = Self { identity, accounts, account, now, hlc, roles, privileges };
        // Roles can trust each other, so each role comes again once all exist.
        let roles = entities.iter().filter(|entity| !entity.trust_policy.is_empty());
        for entity in entities.iter().chain(roles) {
            sandbox.import(entity).map_err(|cause| format!("{}: {cause}", entity.arn))?;
        }
        Ok(sandbox.with_roles())
    }

    /// Returns the next time at which the end of a grant may give more access, and the account as
    /// it is then. Every other end only takes access away.
    pub fn after_next_grant(&self) -> Option<(Timestamp, Self)> {
        let Self { identity, account, .. } = self;
        let is_derived = |key: &str| facts::is_of_groups(key) || key == privileged::KEY;
        let reads_derived = LazyCell::new(|| {
            self.principals().iter().filter_map(|arn| self.subject(arn)).any(|subject| {
                let statements = documents(&subject.layers).flat_map(|it| it.statements());
                statements.flat_map(|it| it.read_keys()).any(is_derived)
            })
        });
        let may_lift = |link: &Link| {
            may_have(identity, (*account, link.target), Effect::Deny) || *reads_derived
        };
        let (end, _) = identity.grant_ends(self.now).find(|(_, link)| may_lift(link))?;
        Some((end, self.at(end)?))
    }

    /// Returns the account without the grants that end by a time, unless it has no such grant.
    fn at(&self, now: Timestamp) -> Option<Self> {
        let Self { identity, accounts, account, hlc, .. } = self;
        let due = identity.grant_ends(self.now).take_while(|(end, _)| *end <= now);
        let ended = Vec::from_iter(due.map(|(_, link)| link));
        ended.first()?;
        let mut writes = Writes::new(*account);
        ended.into_iter().for_each(|link| link.remove(&mut writes));
        let (identity, accounts) = (identity.clone(), accounts.clone());
        let (account, hlc, (roles, privileges)) = (*account, *hlc, Default::default());
        let mut later = Self { identity, accounts, account, now, hlc, roles, privileges };
        later.apply("ExpireGrant", writes.finish()).expect("the transaction follows all others");
        Some(later.with_roles())
    }

    fn with_roles(self) -> Self {
        let Self { identity, account, now, .. } = &self;
        let read = |id| Subject::read(identity, Entity { account: *account, id }, *now);
        let roles = identity.index().heads(*account, UniqueIdKind::Role).filter_map(read).collect();
        Self { roles, ..self }
    }

    /// Returns the ARN of each user and role.
    pub fn principals(&self) -> Vec<Arn> {
        let kinds = [UniqueIdKind::User, UniqueIdKind::Role].into_iter();
        let all = kinds.flat_map(|kind| self.identity.all(self.account, kind));
        all.map(|(_, entity)| self.identity.face(entity).arn).collect()
    }

    /// Decides a check as a node does. Returns `None` if the ARN names no principal.
    pub fn explain(&self, principal: &Arn, question: &Question<'_>) -> Option<Explanation> {
        if let Some(later) = self.at(question.now) {
            return later.explain(principal, question);
        }
        let interner = RefCell::default();
        let profile = Profile::new(&self.identity, &self.accounts, principal.as_str(), || {
            interner.borrow_mut()
        });
        Some(question.explain(&self.identity, &profile?))
    }

    /// Returns each role whose trust policy names the principal, so that the principal needs no
    /// permission of its own to assume it.
    pub fn trusting_roles(&self, principal: &Arn) -> Vec<(&Arn, Assumption)> {
        let Some(subject) = self.subject(principal) else { return Vec::new() };
        let trusts = self.roles.iter().filter_map(|role| Some((&role.arn, role.trust.as_ref()?)));
        let naming = trusts
            .filter(|(_, trust)| trust.bindings.iter().any(|(_, id)| *id == subject.entity.id));
        naming.map(|(role, trust)| (role, subject.assumption(trust))).collect()
    }

    /// Returns a shortest chain of `AssumeRole` calls to each role that the principal can reach.
    pub fn chains(&self, analyzer: &Analyzer, principal: &Arn) -> (Vec<Vec<Step>>, Gaps) {
        let Some(subject) = self.subject(principal) else { return Default::default() };
        let mut calls = scope(&self.identity, (self.account, self.now), &[], None);
        fix_resource_keys(&mut calls);
        let (probe, roles) = (Probe::new(analyzer, &calls), Roles::of(&self.roles));
        let (mut seen, mut next) = (BTreeSet::from([subject.entity]), 0);
        let mut chains = vec![(&subject, Vec::new())];
        while let Some((last, steps)) = chains.get(next).cloned() {
            let new = probe.assumable(last, &roles).filter(|(role, _)| seen.insert(role.entity));
            chains.extend(new.map(|(role, step)| (role, [steps.clone(), vec![step]].concat())));
            next += 1;
        }
        (chains.into_iter().skip(1).map(|(_, steps)| steps).collect(), probe.into_gaps())
    }

    /// Returns a principal's policies, and all its requests that have the `given` keys. Returns
    /// `None` for a principal that cannot act.
    pub fn requests(
        &self,
        analyzer: &Analyzer,
        principal: &Arn,
        given: &[(String, Vec<String>)],
    ) -> Option<(Layers, Requests)> {
        let subject = self.subject(principal)?;
        let scope = scope(&self.identity, (self.account, self.now), given, None);
        let (requests, mut layers) = (subject.requests(analyzer, &scope), subject.layers);
        if documents(&layers).any(derived::is_read_by) && scope.fixed.get(privileged::KEY).is_none()
        {
            let limit =
                self.privileges.get_or_init(|| derived::limit(&self.identity, self.account));
            limit.iter().for_each(|it| layers.boundary.get_or_insert_default().push(it.clone()));
        }
        Some((layers, requests))
    }

    /// [`Self::requests`] for the sessions that a user can start with `GetFederationToken`.
    pub fn federated_requests(
        &self,
        analyzer: &Analyzer,
        principal: &Arn,
        given: &[(String, Vec<String>)],
    ) -> Option<(Layers, Requests)> {
        let subject = self.subject(principal)?;
        let scope = scope(&self.identity, (self.account, self.now), given, None);
        let requests = subject.federated_requests(analyzer, &scope)?;
        Some((federated::limited(&subject.layers), requests))
    }

    fn subject(&self, principal: &Arn) -> Option<Subject> {
        let asked = resolve(&self.identity, &self.accounts, principal.as_str())?;
        Subject::read(&self.identity, asked.caller.entity()?, self.now)
    }

    fn import(&mut self, entity: &ImportedEntity) -> Result<(), String> {
        let caller = &caller_of(self.account, Principal::Root);
        let entropy = &Entropy::new(Sha256::digest(&entity.arn).into());
        let (request, keys) = (&RequestContext::default(), &KeyRing::default());
        let ctx = Ctx { now: self.now, entropy, caller, request, keys, accounts: &self.accounts };
        let command = ImportEntity { entity: entity.clone(), mode: ImportMode::Create };
        let outcome = import(&self.identity, &ctx, &command).map_err(|error| error.to_string())?;
        let Outcome::Write { writes, reply: Reply::ImportEntity(result) } = outcome else {
            return Err("the import has an unexpected reply".to_owned());
        };
        if result.outcome() == ImportOutcome::Failed {
            return Err(result.reason);
        }
        self.apply("ImportEntity", writes)
    }

    fn apply(&mut self, action: &str, writes: Vec<Write>) -> Result<(), String> {
        let caller = caller_of(self.account, Principal::Root);
        let (deps, node) = (self.identity.state().vector().clone(), NodeId(1));
        self.hlc = self.hlc.tick(self.now.ms());
        let meta = Arc::new(Meta::new(self.hlc, caller.author(), action));
        let transaction =
            Transaction { dot: Dot::new(node, deps.get(&node) + 1), deps, meta, writes };
        self.identity.apply(&transaction).map(drop).map_err(|error| error.to_string())
    }
}
