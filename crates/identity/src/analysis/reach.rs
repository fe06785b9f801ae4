//! The principals that can make a request only under conditions, or through a chain of roles.
//!
//! **Invariants.** A path stays within the account, whose policies are the only ones that the
//! caller may read. Each principal gets one of its shortest chains.

use std::collections::{BTreeMap, BTreeSet};

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{
    SourceLabel,
    analysis::{Analyzer, Policies, Requests, Texts},
    needs_resource_policy,
};

use super::{
    Account, Gaps, Step,
    federated::{self, FEDERATE, FEDERATED},
    probe::{ASSUME, Probe, Roles},
    subject::{Subject, scope},
};
use crate::{
    Holder, Identity, WhoCan,
    authz::{
        access::{all_principals, some_of},
        authorize::find_arn,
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
    /// The resource, if the request is to assume a role of the account.
    role: Option<UniqueId>,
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
    ///
    /// A check ignores trust policies. For a request to assume a role of the account, paths
    /// therefore replace the holders. A wildcard in the action or resource makes it a pattern.
    pub fn start(
        identity: &Identity,
        (account, now): (AccountId, Timestamp),
        WhoCan { action, resource, context, page }: &WhoCan,
        (ownership, holders): (Ownership, &mut Vec<Holder>),
    ) -> Option<Self> {
        let (ids, _) = some_of(all_principals(identity, account, page), page.max_items);
        let mut page = BTreeSet::from_iter(ids);
        let named = resource.parse().ok().and_then(|arn| find_arn(identity, &arn));
        let role = named.filter(|(own, _)| own.account == account && fold(action) == fold(ASSUME));
        let role = role.map(|(own, _)| own.id).filter(|id| id.kind() == Some(UniqueIdKind::Role));
        holders.retain(|_| role.is_none());
        page.retain(|id| holders.iter().all(|holder| holder.unique_id != *id));
        let users = page.iter().copied().filter(|id| id.kind() == Some(UniqueIdKind::User));
        let ids = users.chain(identity.index().heads(account, UniqueIdKind::Role));
        let mut request = scope(identity, (account, now), context, Some(resource));
        [request.actions, request.resources] = [action, resource].map(|text| {
            let is_pattern = text.contains(['*', '?']);
            if is_pattern { Texts::Matching(vec![text.clone()]) } else { Texts::only(text) }
        });
        let is_foreign = account_in(resource).is_some_and(|owner| owner != account);
        let needs_resource_policy = ownership == Ownership::Applied
            && (is_foreign || needs_resource_policy(action, resource));
        let account = Account::of(identity, (account, now), ids)?;
        Some(Self { account, request, page, needs_resource_policy, role })
    }

    /// Searches backwards from the roles that can make the request.
    pub fn answer(self, analyzer: &Analyzer) -> Paths {
        let (principals, probe) =
            (&self.account.principals, Probe::new(analyzer, &self.account.calls));
        let role = principals.iter().find(|one| Some(one.entity.id) == self.role);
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
        probe.ask(subject, &Policies::Principal(subject.layers.clone()), &requests).or_else(|| {
            probe.may(&subject.layers, FEDERATE).then_some(())?;
            let sides = std::slice::from_ref(&subject.layers);
            let requests = subject.federated_requests(probe.analyzer, &self.request, sides)?;
            let layers = federated::limited(&subject.layers);
            let mut step = probe.ask(subject, &Policies::Principal(layers), &requests)?;
            step.conditions.push(FEDERATED.to_owned());
            step.statements.retain(|statement| statement.label != SourceLabel::Session);
            Some(step)
        })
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
