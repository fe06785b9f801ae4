//! The credentials, roles and permissions that have not been used for some days.
//!
//! **Invariants.** Age counts from an entity's creation or import, so nothing is unused sooner. A
//! use is an attempt, allowed or not. A finding says so if the record of uses is at its limit.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::{AccountId, Arn, Timestamp, UniqueId};
use policy::Document;

use super::{Finding, FindingKind, Severity};
use crate::{
    Reader,
    analysis::subject::Subject,
    platform,
    reports::compliance::{Inventory, days},
    state::entity::Entity,
    usage::service_access::{self, KNOWN_ACTIONS_MAX, SERVICES_MAX},
};

/// The longest period, in days.
pub const UNUSED_DAYS_MAX: u32 = 365;
/// The most services that one summary names.
const SERVICES_NAMED_MAX: usize = 12;

/// A copy of an account's usage data.
#[derive(Debug)]
pub(crate) struct Usage {
    now: Timestamp,
    days: u32,
    found: Vec<Finding>,
    /// For each principal that is old enough and active: the services that it used, and whether
    /// that list may lack some.
    active: BTreeMap<UniqueId, (BTreeSet<String>, bool)>,
}

/// The services that one document allows, and those that it denies entirely.
type Services = (Vec<String>, BTreeSet<String>);

impl Usage {
    pub(crate) fn new(
        identity: &dyn Reader,
        (account, now): (AccountId, Timestamp),
        days: u32,
    ) -> Self {
        let mut usage = Self { now, days, found: Vec::new(), active: BTreeMap::new() };
        let root = Entity { account, id: UniqueId::root(account) };
        usage.read_credentials(identity, root, &Arn::iam(account, "root"));
        usage
    }

    pub(in crate::analysis) fn read(&mut self, identity: &dyn Reader, subject: &Subject) {
        let Subject { entity, arn, .. } = subject;
        if !subject.is_role() {
            self.read_credentials(identity, *entity, arn);
        }
        let (created, uses) =
            (identity.face(*entity).created, service_access::of(identity, *entity));
        let last = |actions| service_access::last(actions, self.now).map(|last| last.at);
        let is_recent = |at: Timestamp| days(at, self.now) < u64::from(self.days);
        let used = uses.iter().filter(|(_, actions)| last(actions).is_some_and(is_recent));
        let used: BTreeSet<String> = used.map(|(service, _)| service.clone()).collect();
        if is_recent(created) {
            return;
        }
        if !used.is_empty() {
            let actions: usize = uses.values().map(BTreeMap::len).sum();
            let is_full = uses.len() >= SERVICES_MAX || actions >= KNOWN_ACTIONS_MAX;
            self.active.insert(entity.id, (used, is_full));
        } else if subject.is_role() {
            let idle = days(uses.values().filter_map(last).max().unwrap_or(created), self.now);
            let summary = format!("the role has been unused for {idle} days");
            let finding = Finding::new(FindingKind::UnusedRole, Severity::Low, arn, "");
            self.found.push(Finding { summary, ..finding });
        }
    }

    pub(super) fn findings(&self, principals: &[Subject]) -> Vec<Finding> {
        let mut known = BTreeMap::<*const Document, Arc<Services>>::new();
        let mut found = self.found.clone();
        for subject in principals {
            let Some((used, is_full)) = self.active.get(&subject.entity.id) else { continue };
            let certain = subject.layers.identity.iter().filter(|source| source.certain);
            let of_document =
                |one| Arc::clone(known.entry(Arc::as_ptr(one)).or_insert_with(|| services(one)));
            let all: Vec<_> =
                certain.flat_map(|source| &source.alternatives).map(of_document).collect();
            let is_unused = |service: &&String| {
                !used.contains(*service) && !all.iter().any(|one| one.1.contains(*service))
            };
            let unused: BTreeSet<&String> =
                all.iter().flat_map(|one| &one.0).filter(is_unused).collect();
            if !unused.is_empty() {
                found.push(self.unused_services(&subject.arn, &unused, *is_full));
            }
        }
        found
    }

    fn read_credentials(&mut self, identity: &dyn Reader, owner: Entity, arn: &Arn) {
        for (id, summary) in
            Inventory::idle_credentials(identity, owner, arn, (self.now, self.days))
        {
            let finding = Finding::new(FindingKind::UnusedCredential, Severity::Medium, arn, &id);
            self.found.push(Finding { summary, ..finding });
        }
    }

    fn unused_services(
        &self,
        principal: &Arn,
        unused: &BTreeSet<&String>,
        is_full: bool,
    ) -> Finding {
        let names: Vec<&str> = unused.iter().map(|service| service.as_str()).collect();
        let (named, others) = names.split_at(names.len().min(SERVICES_NAMED_MAX));
        let mut summary = format!("in {} days it has not used {}", self.days, named.join(", "));
        if !others.is_empty() {
            summary += &format!(" and {} other services", others.len());
        }
        if is_full {
            summary += "; its record of uses is full, so it may have used some of them";
        }
        let kind = FindingKind::UnusedPermission;
        Finding { summary, ..Finding::new(kind, Severity::Low, principal, &names.join(" ")) }
    }
}

fn services(document: &Document) -> Arc<Services> {
    let mut all = document.namespaces();
    all.extend(platform::SERVICES.iter().map(|service| service.namespace.to_owned()));
    let allowed = all.iter().filter(|service| document.allows_some_of(service)).cloned().collect();
    all.retain(|service| document.denies_all_of(service));
    Arc::new((allowed, all))
}
