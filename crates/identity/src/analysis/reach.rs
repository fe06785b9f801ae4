//! The principals that can make a request only under conditions, or through a chain of roles.
//!
//! **Invariants.** A path stays within the account, whose policies are the only ones that the
//! caller may read. Each principal gets one of its shortest chains.

use std::collections::{BTreeMap, BTreeSet};

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{
    analysis::{Analyzer, Policies, Requests, Texts},
    needs_resource_policy,
};

use super::{
    Account, Gaps, Step,
    probe::{ASSUME, Probe, Roles},
    subject::{Subject, scope},
};
use crate::{
    Holder, Identity, WhoCan,
    authz::{
        access::{all_principals, some_of},
        node_keys::account_in,
        question::Ownership,
    },
};

/// The most roles that a chain passes through.
pub const CHAIN_ROLES_MAX: usize = 6;
/// The most chains of one principal among which the search looks for one without conditions.
const CHAINS_TRIED_MAX: usize = 8;

/// A copy of the account's roles, and of the principals of one page.
#[derive(Debug)]
pub struct Reach {
    /// The caller reads its pages.
    pub account: Account,
    request: Requests,
    page: BTreeSet<UniqueId>,
    /// True if only a resource policy, which the question lacks, could allow the request.
    needs_resource_policy: bool,
}

/// One way in which a principal can make the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    /// The principal's ARN.
    pub principal: Arn,
    /// Its unique id.
    pub unique_id: UniqueId,
    /// The roles that it assumes in turn, and then the request.
    pub steps: Vec<Step>,
}

/// The paths of one page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// By unique id. A principal can have a direct path under conditions, and a chain too.
    pub found: Vec<Path>,
    /// The parts that are missing.
    pub gaps: Gaps,
}

impl Reach {
    /// Starts a copy for the principals of the question's page, except its `holders`. Returns
    /// `None` if the account has more than [`super::PRINCIPALS_MAX`] roles.
    pub fn start(
        identity: &Identity,
        (account, now): (AccountId, Timestamp),
        WhoCan { action, resource, context, page }: &WhoCan,
        (ownership, holders): (Ownership, &[Holder]),
    ) -> Option<Self> {
        let (ids, _) = some_of(all_principals(identity, account, page), page.max_items);
        let mut page = BTreeSet::from_iter(ids);
        page.retain(|id| holders.iter().all(|holder| holder.unique_id != *id));
        let users = page.iter().copied().filter(|id| id.kind() == Some(UniqueIdKind::User));
        let ids = users.chain(identity.index().heads(account, UniqueIdKind::Role));
        let mut request = scope(identity, (account, now), context, Some(resource));
        request.actions = Texts::only(action);
        let is_foreign = account_in(resource).is_some_and(|owner| owner != account);
        let needs_resource_policy = ownership == Ownership::Applied
            && (is_foreign || needs_resource_policy(action, resource));
        let account = Account::of(identity, (account, now), ids)?;
        Some(Self { account, request, page, needs_resource_policy })
    }

    /// Searches backwards from the roles that can make the request.
    pub fn answer(self, analyzer: &Analyzer) -> Paths {
        let (principals, probe) =
            (&self.account.principals, Probe::new(analyzer, &self.account.calls));
        let Requests { actions, resources, .. } = &self.request;
        let assumes = matches!(actions, Texts::Exactly(own) if fold(&own.concat()) == fold(ASSUME));
        let is_resource = |one: &&Subject| assumes && *resources == Texts::only(one.arn.as_str());
        let role = principals.iter().find(is_resource);
        let direct: BTreeMap<UniqueId, Vec<Step>> = principals
            .iter()
            .filter_map(|one| Some((one.entity.id, vec![self.directly(&probe, one, role)?])))
            .collect();
        let is_direct = |one: &&Subject| one.is_role() && direct.contains_key(&one.entity.id);
        let mut frontier: Vec<&Subject> = principals.iter().filter(is_direct).collect();
        let mut chains: BTreeMap<UniqueId, Vec<Step>> = BTreeMap::new();
        for length in 1..=CHAIN_ROLES_MAX + 1 {
            let roles = Roles::of(std::mem::take(&mut frontier));
            for subject in principals {
                let id = subject.entity.id;
                let is_plain = direct.get(&id).is_some_and(|steps| is_unconditional(steps));
                if is_plain || chains.contains_key(&id) {
                    continue;
                }
                let found = probe.assumable(subject, &roles).filter_map(|(role, step)| {
                    let rest = direct.get(&role.entity.id).or(chains.get(&role.entity.id))?;
                    Some([std::slice::from_ref(&step), rest].concat())
                });
                let Some(steps) = best(found) else { continue };
                if length > CHAIN_ROLES_MAX {
                    probe.note_longer_paths();
                    break;
                }
                frontier
                    .extend((subject.is_role() && !direct.contains_key(&id)).then_some(subject));
                chains.insert(id, steps);
            }
        }
        let mut found = Vec::new();
        for Subject { entity, arn, .. } in
            principals.iter().filter(|one| self.page.contains(&one.entity.id))
        {
            let all =
                [&direct, &chains].into_iter().filter_map(|paths| paths.get(&entity.id).cloned());
            found.extend(all.map(|steps| Path {
                principal: arn.clone(),
                unique_id: entity.id,
                steps,
            }));
        }
        Paths { found, gaps: probe.into_gaps() }
    }

    /// `role` is the resource, if the request is to assume a role of the account.
    fn directly(
        &self,
        probe: &Probe<'_>,
        subject: &Subject,
        role: Option<&Subject>,
    ) -> Option<Step> {
        let mut requests = subject.requests(probe.analyzer, &self.request, &|_| true);
        if let Some(role) = role {
            role.target().limit(&mut requests);
            return probe.assume_within(subject, role.trust.as_ref()?, &requests);
        }
        (!self.needs_resource_policy).then_some(())?;
        probe.ask(subject, &Policies::Principal(subject.layers.clone()), &requests)
    }
}

fn is_unconditional(steps: &[Step]) -> bool {
    steps.iter().all(|step| step.conditions.is_empty())
}

/// Returns the first chain without conditions, or else the first.
fn best(chains: impl Iterator<Item = Vec<Step>>) -> Option<Vec<Step>> {
    let mut first = None;
    for steps in chains.take(CHAINS_TRIED_MAX) {
        if is_unconditional(&steps) {
            return Some(steps);
        }
        first.get_or_insert(steps);
    }
    first
}
