//! What policies would decide. AWS: `SimulateCustomPolicy`, `SimulatePrincipalPolicy`,
//! `GetContextKeysForCustomPolicy`, `GetContextKeysForPrincipalPolicy`.
//!
//! **Invariants.** The simulator uses the engine that enforces. A page ends before it costs more
//! than `STATEMENTS_MAX` evaluations.
//!
//! **Must not know:** how a decision is shown.

mod caller;
mod exclusion;
mod resource;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use model::{AccountId, Arn, Credential, Timestamp, UniqueIdKind};
use policy::{
    Context, Decision, Document, DocumentKind, Layers, MatchedStatement, Position, Request, Source,
    SourceLabel, Verdict, evaluate, evaluate_granted, needs_no_permission,
};

use self::resource::{StoredTrust, resource_layer};
pub use self::{caller::CallerArn, exclusion::Excluded};
use super::{
    authorize::{allowed, demand, demand_entity, find_arn},
    check::{context_of, precluded, principal_of},
    effective::{group_layers, layers},
    node_keys::{NodeKeys, insert_time},
    profile::KeyGroups,
};
use crate::{
    Caller, Ctx, EntityType, Error, Listing, Page, Principal, Reader, SimulationFault,
    state::entity::Entity,
};

/// How many statements one page may evaluate, and so at most show.
const STATEMENTS_MAX: usize = 20_000;

/// AWS: `SimulateCustomPolicy`, and what `SimulatePrincipalPolicy` has in common with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulation {
    /// What is done, `service:Action`.
    pub actions: Vec<String>,
    /// To what; `*` if it is empty.
    pub resources: Vec<String>,
    /// Documents that count as identity policies.
    pub policies: Vec<String>,
    /// Documents that are the permissions boundary, in place of the principal's; each must allow.
    pub boundaries: Vec<String>,
    /// Guard rails, level by level from the organization's root down, in place of the principal's.
    pub guard_rails: Vec<Vec<String>>,
    /// Condition keys. Those that are derived from a principal of this account are not taken from
    /// here, nor what the ARN of a caller tells.
    pub context: Vec<(String, Vec<String>)>,
    /// The simulated caller, which need not exist. `None`: the source of the policies.
    pub caller: Option<CallerArn>,
    /// The policy that every resource has.
    pub resource_policy: Option<String>,
    /// Whose the resources are whose ARN does not say; `None`: the caller's account's.
    pub resource_owner: Option<AccountId>,
    /// Which part of the actions.
    pub page: Page,
}

/// AWS: `SimulatePrincipalPolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SimulatePrincipal {
    /// The user, group or role.
    pub source: Arn,
    /// The question, and further policies.
    pub simulation: Simulation,
    /// Which of its policies are left out.
    pub excluded: Vec<Excluded>,
}

/// AWS: `GetContextKeysForCustomPolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeysOfPolicies {
    /// The documents.
    pub policies: Vec<String>,
}

/// AWS: `GetContextKeysForPrincipalPolicy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeysOfPrincipal {
    /// The user, group or role.
    pub source: Arn,
    /// Further documents.
    pub policies: Vec<String>,
}

/// What would be decided on one action and resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulated {
    /// The action.
    pub action: String,
    /// The resource.
    pub resource: String,
    /// The decision.
    pub verdict: Verdict,
    /// The statements that made it; no guard rail's.
    pub statements: Vec<SimulatedStatement>,
    /// The condition keys that the policies name and the question leaves out.
    pub missing: Vec<String>,
    /// Whether the organization's guard rails allow it; `None` if there are none, and no
    /// organization that the principal is of.
    pub organization_allows: Option<bool>,
    /// Whether the permissions boundary allows it; `None` without one.
    pub boundary_allows: Option<bool>,
    /// What each kind of policy says by itself, if the resource is of another account and no guard
    /// rail is in the way.
    pub across: Option<Across>,
}

/// What the policies on both sides of a request to another account say. AWS:
/// `EvalDecisionDetails`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Across {
    /// The caller's own.
    pub identity: Verdict,
    /// Its permissions boundary, if it has one.
    pub boundary: Option<Verdict>,
    /// The resource's.
    pub resource: Verdict,
}

/// A statement that made a decision.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimulatedStatement {
    /// The policy it is in.
    pub label: SourceLabel,
    /// Where it begins, and where its last character stands.
    pub position: Option<(Position, Position)>,
}

/// Whose policies are simulated.
enum Subject {
    Nobody,
    Group(Entity),
    Principal(Box<Caller>),
}

/// All that decides, once for all actions.
struct Scene {
    subject: Subject,
    layers: Layers,
    context: Context,
    missing: Vec<String>,
    /// Of a contested policy those of the side that is shown; of guard rails none.
    positions: BTreeMap<SourceLabel, Vec<(Position, Position)>>,
    /// How many statements one decision evaluates.
    statements: usize,
    /// The account of resources whose ARN has none; `None` without a caller.
    owner: Option<AccountId>,
    trust: StoredTrust,
    now: Timestamp,
}

/// Reads documents that stand in a list of the call.
fn inputs(list: &str, texts: &[String]) -> Result<Vec<Source>, Error> {
    let input = |(at, text): (usize, &String)| {
        let name = format!("{list}.{}", at + 1);
        let document = read(&name, text, DocumentKind::Identity)?;
        let label = SourceLabel::Input { name };
        Ok(Source { label, certain: true, alternatives: vec![document] })
    };
    texts.iter().enumerate().map(input).collect()
}

fn read(name: &str, text: &str, kind: DocumentKind) -> Result<Arc<Document>, Error> {
    let refused = |error: policy::ParseError| {
        let name = name.to_owned();
        Error::Simulation(SimulationFault::Policy {
            name,
            detail: error.detail(),
            problem: error.problem,
        })
    };
    Document::parse(text, kind).map(Arc::new).map_err(refused)
}

/// The condition keys that policies name, by folded key.
fn keys(layers: &Layers) -> BTreeMap<String, String> {
    let mut keys = BTreeMap::new();
    for document in layers.sources().flat_map(|source| &source.alternatives) {
        for (fold, key) in document.context_keys() {
            keys.entry(fold).or_insert(key);
        }
    }
    keys
}

fn scene(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    subject: Subject,
    simulation: &Simulation,
    excluded: &[Excluded],
) -> Result<Scene, Error> {
    let Simulation { actions, policies, boundaries, guard_rails, context: given, caller, .. } =
        simulation;
    let is_action = |action: &&String| {
        let named = action.split_once(':').is_some_and(|(service, name)| {
            !service.is_empty() && !name.is_empty() && !name.contains(':')
        });
        !named || action.contains(['*', '?'])
    };
    if let Some(action) = actions.iter().find(is_action) {
        return Err(Error::Simulation(SimulationFault::ActionName { action: action.clone() }));
    }
    let own = inputs("PolicyInputList", policies)?;
    let limits = inputs("PermissionsBoundaryPolicyInputList", boundaries)?;
    let rail = |(at, texts): (usize, &Vec<String>)| {
        let list = format!("OrderedOrganizationPolicyInputList.{}", at + 1);
        inputs(&format!("{list}.ServiceControlPolicyInputList"), texts)
    };
    let rails = guard_rails.iter().enumerate().map(rail).collect::<Result<Vec<_>, Error>>()?;
    let mut layers = subject_layers(identity, &subject, ctx.now);
    excluded.iter().for_each(|excluded| excluded.leave(&mut layers));
    // What guard rails say is not the account's to read.
    let own_rails = layers.guard_rails.take();
    let rails = if rails.is_empty() { own_rails } else { Some(rails) };
    layers.identity.extend(own);
    if !limits.is_empty() {
        layers.boundary = Some(limits);
    }
    let context = match (&subject, caller) {
        (Subject::Principal(caller), None) => context_of(identity, ctx.now, caller, None, given),
        (Subject::Nobody | Subject::Group(_) | Subject::Principal(_), caller) => {
            let mut context = Context::new();
            insert_time(&mut context, ctx.now);
            for (key, values) in given {
                context.insert_many(key, values.clone());
            }
            if let Some(caller) = caller {
                caller.insert(&mut context);
            }
            context
        }
    };
    layers.resource = resource_layer(identity, &subject, simulation, &layers, &context)?;
    let trust = StoredTrust::read(identity, ctx, simulation);
    let owner = layers.resource.as_ref().map(|layer| layer.owner);
    let known = subject.complete(identity, &context, ctx.now, ("*", owner));
    let missing = keys(&layers).into_values().filter(|key| known.get(key).is_none()).collect();
    let positions = positions(&layers);
    layers.guard_rails = rails;
    let documents = layers.sources().flat_map(|source| &source.alternatives);
    let statements = documents.map(|document| document.statements().len()).sum::<usize>()
        + trust.statements_max();
    let now = ctx.now;
    Ok(Scene { subject, layers, context, missing, positions, statements, owner, trust, now })
}

/// Where the statements of each policy stand.
fn positions(layers: &Layers) -> BTreeMap<SourceLabel, Vec<(Position, Position)>> {
    let place = |source: &Source| {
        let shown = source.alternatives.first()?;
        Some((source.label.clone(), shown.statement_positions()))
    };
    layers.sources().filter_map(place).collect()
}

/// How many results of so many statements each fit a page; one always does. AWS: a page may have
/// fewer than `MaxItems`.
fn results_max(statements: usize) -> usize {
    (STATEMENTS_MAX / statements.max(1)).max(1)
}

/// How many pairs of action and resource fit a page of so many actions: all resources of each, if a
/// page takes those of one.
fn pairs_max(actions: usize, resources: usize, statements: usize) -> usize {
    let results = results_max(statements);
    match results / resources.max(1) {
        0 => results,
        whole => resources * actions.min(whole),
    }
}

/// The account that a resource's ARN names.
fn account_of(resource: &str) -> Option<AccountId> {
    resource.parse::<Arn>().ok()?.account().parse().ok()
}

fn subject_layers(identity: &dyn Reader, subject: &Subject, now: Timestamp) -> Layers {
    match subject {
        Subject::Nobody => Layers::default(),
        Subject::Group(group) => group_layers(identity, *group, now),
        Subject::Principal(caller) => layers(identity, caller, now).unwrap_or_default(),
    }
}

impl Subject {
    /// Adds the node's keys for a real principal. A simulation may replace them, as at AWS.
    fn complete(
        &self,
        identity: &dyn Reader,
        given: &Context,
        now: Timestamp,
        (resource, owner): (&str, Option<AccountId>),
    ) -> Context {
        let (mut context, mut defaults) = (given.clone(), Context::new());
        if let Self::Principal(caller) = self {
            let node = NodeKeys { now, resource, owner: owner.unwrap_or(caller.account) };
            node.insert(&mut defaults, identity, KeyGroups::ALL);
        }
        for (key, value) in defaults.iter().filter(|(key, _)| given.get(key).is_none()) {
            context.insert_value(key, value.clone());
        }
        context
    }
}

impl Scene {
    fn decide(&mut self, identity: &dyn Reader, action: &str, resource: &str) -> Simulated {
        if let (Some(layer), Some(owner)) = (&mut self.layers.resource, self.owner) {
            layer.owner = account_of(resource).unwrap_or(owner);
        }
        let Self { subject, layers, context, missing, .. } = &*self;
        let context = &subject.complete(identity, context, self.now, (resource, self.owner));
        let request = Request { action, resource, context };
        let trusted = self.trust.decide(layers, &request);
        let precluded = match subject {
            Subject::Nobody | Subject::Group(_) => None,
            Subject::Principal(caller) => precluded(identity, caller, context, action),
        };
        let Decision { verdict, statements, grant: _ } = precluded
            .or_else(|| needs_no_permission(action).then(allowed))
            .unwrap_or_else(|| match &trusted {
                Some(trusted) => resource::with_trust(layers, &request, trusted),
                None => evaluate(layers, &request),
            });
        let boundary = layers.boundary.clone().map(|boundary| {
            let limits = Layers { boundary: Some(boundary), ..Layers::default() };
            evaluate_granted(&limits, &request).verdict
        });
        let is_member = match subject {
            Subject::Principal(_) => identity.organization().is_some(),
            Subject::Nobody | Subject::Group(_) => false,
        };
        let organization_allows = (is_member || layers.guard_rails.is_some()).then(|| {
            let guard_rails = layers.guard_rails.clone();
            let limits = Layers { guard_rails, ..Layers::default() };
            evaluate_granted(&limits, &request).is_allowed()
        });
        let foreign = layers.resource.as_ref().filter(|one| one.owner != one.caller.account);
        let foreign = foreign.filter(|_| organization_allows != Some(false));
        let across = foreign.map(|resource| {
            let own = Layers { identity: layers.identity.clone(), ..Layers::default() };
            let other = Layers { resource: Some(resource.clone()), ..Layers::default() };
            Across {
                identity: evaluate(&own, &request).verdict,
                boundary,
                resource: trusted.unwrap_or_else(|| evaluate_granted(&other, &request)).verdict,
            }
        });
        Simulated {
            action: action.to_owned(),
            resource: resource.to_owned(),
            verdict,
            statements: self.place(statements),
            missing: missing.clone(),
            organization_allows,
            boundary_allows: boundary.map(|verdict| verdict == Verdict::Allow),
            across,
        }
    }

    /// Where statements stand, each once.
    fn place(&self, matched: Vec<MatchedStatement>) -> Vec<SimulatedStatement> {
        let mut seen = BTreeSet::new();
        let place = |MatchedStatement { label, sid: _, index, effect: _ }| {
            let position = self.positions.get(&label)?.get(index).copied();
            let is_new = seen.insert((label.clone(), index));
            is_new.then_some(SimulatedStatement { label, position })
        };
        matched.into_iter().filter_map(place).collect()
    }

    fn run(mut self, identity: &dyn Reader, simulation: &Simulation) -> Listing<Simulated> {
        let Simulation { actions, resources, page, .. } = simulation;
        let all = ["*".to_owned()];
        let resources = if resources.is_empty() { &all } else { resources.as_slice() };
        let pairs = actions.iter().flat_map(|action| resources.iter().map(move |r| (action, r)));
        let keyed = pairs.enumerate().map(|(at, pair)| (format!("{at:09}"), pair));
        let max_items = pairs_max(page.max_items, resources.len(), self.statements);
        let page = Page { marker: page.marker.clone(), max_items };
        let Listing { items, next } = page.cut(keyed);
        let decide =
            |(action, resource): (&String, &String)| self.decide(identity, action, resource);
        Listing { items: items.into_iter().map(decide).collect(), next }
    }
}

pub(crate) fn custom(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    simulation: &Simulation,
) -> Result<Listing<Simulated>, Error> {
    demand(identity, ctx, "iam:SimulateCustomPolicy", "*", &Vec::new())?;
    let scene = scene(identity, ctx, Subject::Nobody, simulation, &[])?;
    Ok(scene.run(identity, simulation))
}

pub(crate) fn principal(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    SimulatePrincipal { source, simulation, excluded }: &SimulatePrincipal,
) -> Result<Listing<Simulated>, Error> {
    let subject = find_subject(identity, ctx, "iam:SimulatePrincipalPolicy", source)?;
    let scene = scene(identity, ctx, subject, simulation, excluded)?;
    Ok(scene.run(identity, simulation))
}

pub(crate) fn keys_of_policies(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    KeysOfPolicies { policies }: &KeysOfPolicies,
) -> Result<Vec<String>, Error> {
    demand(identity, ctx, "iam:GetContextKeysForCustomPolicy", "*", &Vec::new())?;
    let identity = inputs("PolicyInputList", policies)?;
    Ok(keys(&Layers { identity, ..Layers::default() }).into_values().collect())
}

pub(crate) fn keys_of_principal(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    KeysOfPrincipal { source, policies }: &KeysOfPrincipal,
) -> Result<Vec<String>, Error> {
    const ACTION: &str = "iam:GetContextKeysForPrincipalPolicy";
    let subject = find_subject(identity, ctx, ACTION, source)?;
    let mut layers = subject_layers(identity, &subject, ctx.now);
    layers.guard_rails = None;
    layers.identity.extend(inputs("PolicyInputList", policies)?);
    Ok(keys(&layers).into_values().collect())
}

/// Authorizes a call on the user, group or role of an ARN, and finds it in the caller's account.
fn find_subject(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    source: &Arn,
) -> Result<Subject, Error> {
    let found = find_source(identity, source).filter(|found| found.account == ctx.caller.account);
    let Some(entity) = found else {
        demand(identity, ctx, action, source.as_str(), &Vec::new())?;
        return Err(Error::NoSuchEntity { noun: EntityType::Principal, name: source.to_string() });
    };
    demand_entity(identity, ctx, action, entity, Vec::new())?;
    let caller = |principal: Principal| Caller {
        account: entity.account,
        principal,
        credential: Credential::Node(0),
        session: None,
    };
    Ok(principal_of(entity.id)
        .map_or(Subject::Group(entity), |p| Subject::Principal(Box::new(caller(p)))))
}

fn find_source(identity: &dyn Reader, source: &Arn) -> Option<Entity> {
    if let Some((entity, session)) = find_arn(identity, source) {
        return session.is_none().then_some(entity);
    }
    let rest = source.resource().strip_prefix("group/")?;
    let account = source.account().parse().ok()?;
    identity.find_by_arn(account, UniqueIdKind::Group, rest.rsplit('/').next()?, source)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_evaluates_at_most_so_many_statements() {
        for (statements, results) in [
            (0, STATEMENTS_MAX),
            (1, STATEMENTS_MAX),
            (STATEMENTS_MAX / 2, 2),
            (STATEMENTS_MAX / 2 + 1, 1),
            (STATEMENTS_MAX + 1, 1),
        ] {
            assert_eq!(results_max(statements), results, "{statements}");
        }
        assert_eq!(pairs_max(3, 7, 1), 21);
        assert_eq!(pairs_max(3, 7, STATEMENTS_MAX / 15), 14);
        assert_eq!(pairs_max(3, 7, STATEMENTS_MAX / 6), 6);
    }
}
