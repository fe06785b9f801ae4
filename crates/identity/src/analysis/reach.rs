//! The principals that can make a request only under conditions, or through a chain of roles.
//!
//! **Invariants.** A path can start outside the account, but reads only the policies within it.
//! Each principal gets one of its shortest chains.

use std::collections::{BTreeMap, BTreeSet};

use model::{AccountId, Arn, Timestamp, UniqueId, UniqueIdKind, fold};
use policy::{
    Layers,
    analysis::{Analyzer, Answer, Callers, Policies, Requests, Texts, matcher},
    needs_resource_policy,
};

use super::{
    Account, Gaps, Step,
    federated::{self, FEDERATED},
    probe::{ASSUME, Probe, Roles},
    subject::{Subject, scope},
};
use crate::{
    Holder, Identity, WhoCan,
    authz::{
        access::{all_principals, some_of},
        authorize::find_arn,
        effective::everything,
        node_keys::account_in,
        privileged::derived,
        ways_in::WayIn,
    },
};

/// The most roles that a chain passes through.
pub const CHAIN_ROLES_MAX: usize = 6;
/// The most chains of one principal among which the search looks for one without conditions.
const CHAINS_TRIED_MAX: usize = 8;

/// The services whose requests are calls to Writ, and no checks.
const CALLED: [&str; 4] = ["iam", "organizations", "sts", "writ"];

/// A copy of the account's roles, and of the principals of one page.
#[derive(Debug)]
pub struct Reach {
    /// The caller reads its pages.
    pub account: Account,
    request: Requests,
    action: String,
    page: BTreeSet<UniqueId>,
    /// True if only a resource policy, which the question lacks, could allow the request.
    needs_resource_policy: bool,
    /// The resource and the action, if the request is to assume a role of the account.
    role: Option<(UniqueId, &'static str)>,
    /// The principals of the page that a check allows.
    holders: BTreeSet<UniqueId>,
}

/// One way in which a principal can make the request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path {
    /// The principal's ARN.
    pub principal: Arn,
    /// Its unique id.
    pub unique_id: UniqueId,
    /// The roles that it assumes in turn, and then the request. A first step by another caller
    /// enters the account through this role.
    pub steps: Vec<Step>,
}

/// The paths of one page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// By unique id. A principal can have a direct path under conditions, and a chain too.
    pub found: Vec<Path>,
    /// The holders that may make only some of the requests that a wildcard matches.
    pub in_part: BTreeSet<UniqueId>,
    /// The parts that are missing.
    pub gaps: Gaps,
}

impl Reach {
    /// Starts a copy for the principals of the question's page, except its `holders`. Returns
    /// `None` if the account has more than [`super::PRINCIPALS_MAX`] roles.
    ///
    /// For a request to assume a role of the account, paths replace the holders, because they also
    /// name providers and other accounts. A wildcard in the action or resource makes it a pattern.
    pub fn start(
        identity: &Identity,
        (account, now): (AccountId, Timestamp),
        WhoCan { action, resource, context, page, .. }: &WhoCan,
        holders: &mut Vec<Holder>,
    ) -> Option<Self> {
        let (ids, _) = some_of(all_principals(identity, account, page), page.max_items);
        let page = BTreeSet::from_iter(ids);
        let named = resource.parse().ok().and_then(|arn| find_arn(identity, &arn));
        let role = named.filter(|(own, _)| own.account == account);
        let role = role.map(|(own, _)| own.id).filter(|id| id.kind() == Some(UniqueIdKind::Role));
        let role = role.zip(
            WayIn::trust_actions(|_| true).into_iter().find(|entry| fold(entry) == fold(action)),
        );
        holders.retain(|_| role.is_none());
        let holders = holders.iter().map(|holder| holder.unique_id).collect();
        let users = page.iter().copied().filter(|id| id.kind() == Some(UniqueIdKind::User));
        let ids = users.chain(identity.index().heads(account, UniqueIdKind::Role));
        let context = &derived::with_key(identity, (account, action, resource), context);
        let mut request = scope(identity, (account, now), context, Some(resource));
        [request.actions, request.resources] = [action, resource].map(|text| {
            let is_pattern = text.contains(['*', '?']);
            if is_pattern { Texts::Matching(vec![text.clone()]) } else { Texts::only(text) }
        });
        let is_foreign = account_in(resource).is_some_and(|owner| owner != account);
        let needs_resource_policy = is_foreign || needs_resource_policy(action, resource);
        let mut account = Account::of(identity, (account, now), ids)?;
        account.with_passwords = matcher(&fold(action))("iam:changepassword");
        Some(Self {
            account,
            request,
            action: action.clone(),
            page,
            needs_resource_policy,
            role,
            holders,
        })
    }

    /// Searches backwards from the roles that can make the request.
    pub fn answer(self, analyzer: &Analyzer) -> Paths {
        let (principals, probe) =
            (&self.account.principals, Probe::new(analyzer, &self.account.calls));
        let role =
            principals.iter().find(|one| self.role.is_some_and(|(id, _)| id == one.entity.id));
        let direct: BTreeMap<UniqueId, Vec<Step>> = principals
            .iter()
            .filter(|one| one.is_role() || !self.holders.contains(&one.entity.id))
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
                if is_plain || self.holders.contains(&id) || chains.contains_key(&id) {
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
        let (mut found, mut in_part) = (Vec::new(), BTreeSet::new());
        for subject in principals.iter().filter(|one| self.page.contains(&one.entity.id)) {
            let unique_id = subject.entity.id;
            let mut own = Vec::from_iter(
                [&direct, &chains].into_iter().filter_map(|it| it.get(&unique_id).cloned()),
            );
            let outside = self.of_outsiders(&probe, subject, own.first());
            if self.holders.contains(&unique_id) {
                own.clear();
                in_part.extend(self.is_partial(analyzer, subject).then_some(unique_id));
            }
            let path = |steps| Path { principal: subject.arn.clone(), unique_id, steps };
            let visitors = self.account.visitors.iter().filter(|it| it.0.entity == subject.entity);
            let visits = visitors.filter_map(|it| probe.visit(it, &self.request, &self.action));
            let visits = visits.filter(|_| !self.needs_resource_policy).map(|step| vec![step]);
            found.extend(own.into_iter().chain(outside).chain(visits).map(path));
        }
        Paths { found, in_part, gaps: probe.into_gaps() }
    }

    /// Returns the paths that enter the account at a role, and go on with its own `steps`.
    fn of_outsiders(
        &self,
        probe: &Probe<'_>,
        role: &Subject,
        steps: Option<&Vec<Step>>,
    ) -> Vec<Vec<Step>> {
        let (actions, rest) = match (self.role, steps) {
            (Some((id, action)), _) if id == role.entity.id => (vec![action], &[][..]),
            (_, Some(steps)) => {
                let service = steps.first().and_then(|it| it.action.split(':').next());
                let is_call = service.is_some_and(|it| CALLED.contains(&&*fold(it)));
                (WayIn::trust_actions(|way| !is_call || way.runs("")), &steps[..])
            }
            (_, None) => return Vec::new(),
        };
        let mut entries = probe.entries(role, Callers::Outside(self.account.id), &actions);
        let public = entries.first().map(|_| probe.entries(role, Callers::Strangers, &actions));
        for mut entry in public.into_iter().flatten() {
            entries.retain(|named| named.statements != entry.statements);
            entry.principal = format!("anyone, such as {}", entry.principal);
            entries.push(entry);
        }
        entries.into_iter().map(|entry| [&[entry], rest].concat()).collect()
    }

    /// Returns true if a check like the question's may refuse a request that the patterns match.
    fn is_partial(&self, analyzer: &Analyzer, subject: &Subject) -> bool {
        let Requests { actions, resources, .. } = &self.request;
        [actions, resources].iter().any(|it| matches!(it, Texts::Matching(_))) && {
            let all = Layers { identity: vec![everything()], ..Layers::default() };
            let [all, own] = [all, subject.layers.clone()].map(Policies::Principal);
            analyzer.allows_more(&all, &own, &subject.requests(analyzer, &self.request))
                != Answer::No
        }
    }

    /// `role` is the resource, if the request is to assume a role of the account.
    fn directly(
        &self,
        probe: &Probe<'_>,
        subject: &Subject,
        role: Option<&Subject>,
    ) -> Option<Step> {
        if let Some((_, action)) = self.role {
            // The account's own policies play no part in the calls of a provider's users.
            return probe.assume(subject, role.filter(|_| action == ASSUME)?, &self.request);
        }
        let requests = subject.requests(probe.analyzer, &self.request);
        (!self.needs_resource_policy).then_some(())?;
        let ask = |it: &Subject| probe.ask(it, &Policies::Principal(it.layers.clone()), &requests);
        subject.over_time(ask).or_else(|| {
            let requests = subject.federated_requests(probe.analyzer, &self.request)?;
            let layers = federated::limited(&subject.layers);
            let mut step = probe.ask(subject, &Policies::Principal(layers), &requests)?;
            step.conditions.push(FEDERATED.to_owned());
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
