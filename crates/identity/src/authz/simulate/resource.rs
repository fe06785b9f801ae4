//! The resource's side of a simulation: the given resource policy, or a role's stored trust policy.
//!
//! **Invariants.** A stored trust policy affects a result only if the requester may read the role.

use std::collections::BTreeMap;

use model::{Arn, UniqueIdKind};
use policy::{
    CallerSession, Context, Decision, DocumentKind, Layers, Request, ResourceLayer, Source,
    SourceLabel, TrustCaller, TrustGrant, Verdict, evaluate, evaluate_granted,
    needs_resource_policy,
};

use super::{Simulation, Subject, read};
use crate::{
    Ctx, Error, Reader, SimulationFault,
    authz::{
        authorize::{demand_entity, find_arn},
        check::has_issue_time,
        question::named_sessions,
    },
    sts::trust_policy::TrustPolicy,
};

/// Returns the layer for the simulated caller. Without a caller, ownership does not apply.
pub(super) fn resource_layer(
    identity: &dyn Reader,
    subject: &Subject,
    simulation: &Simulation,
    layers: &Layers,
    context: &Context,
) -> Result<Option<ResourceLayer>, Error> {
    let parse = |text| read("ResourcePolicy", text, DocumentKind::Resource);
    let document = simulation.resource_policy.as_deref().map(parse).transpose()?;
    let source = match subject {
        Subject::Nobody => None,
        Subject::Group(group) => Some(*group),
        Subject::Principal(caller) => caller.entity(),
    };
    let (entity, own) = match (&simulation.caller, source) {
        (Some(caller), _) => (caller.placeholder(), vec![caller.arn.clone()]),
        (None, Some(source)) => (source, identity.arns(source)),
        (None, None) if document.is_none() => return Ok(None),
        (None, None) => return Err(Error::Simulation(SimulationFault::NoCaller)),
    };
    // An ARN without a binding can match a `Deny` but never an `Allow`.
    let bindings = match own.as_slice() {
        [arn] => vec![(arn.to_string(), entity.id)],
        _ => Vec::new(),
    };
    let mut arns: Vec<String> = own.iter().map(Arn::to_string).collect();
    let is_role = entity.id.kind() == Some(UniqueIdKind::Role);
    if is_role && let Some(document) = &document {
        arns.extend(named_sessions(document, &own, None));
    }
    let is_temporary = is_role || has_issue_time(context);
    let source = |document| Source {
        label: SourceLabel::Resource,
        certain: true,
        alternatives: vec![document],
    };
    Ok(Some(ResourceLayer {
        sources: document.map(source).into_iter().collect(),
        bindings,
        caller: TrustCaller { account: entity.account, arns, unique_id: entity.id },
        session: if is_temporary { CallerSession::Temporary } else { CallerSession::None },
        owner: simulation.resource_owner.unwrap_or(entity.account),
        has_boundary: layers.boundary.is_some(),
    }))
}

/// The trust policies of the simulated resources that are roles of the requester's account, by ARN.
pub(super) struct StoredTrust(BTreeMap<String, TrustPolicy>);

impl StoredTrust {
    pub(super) fn read(identity: &dyn Reader, ctx: &Ctx<'_>, simulation: &Simulation) -> Self {
        let Simulation { actions, resources, caller, resource_policy, .. } = simulation;
        let read = |resource: &String| {
            let (role, _) = find_arn(identity, &resource.parse().ok()?).filter(|(role, _)| {
                role.account == ctx.caller.account
                    && identity.can_act(*role)
                    && actions.iter().any(|action| needs_resource_policy(action, resource))
            })?;
            demand_entity(identity, ctx, "iam:GetRole", role, Vec::new()).ok()?;
            let mut policy = TrustPolicy::of(identity, role)?;
            if let Some(caller) = caller {
                let named =
                    policy.bindings.iter_mut().filter(|(arn, _)| arn == caller.arn.as_str());
                named.for_each(|(_, id)| *id = caller.placeholder().id);
            }
            Some((resource.clone(), policy))
        };
        match resource_policy {
            Some(_) => Self(BTreeMap::new()),
            None => Self(resources.iter().filter_map(read).collect()),
        }
    }

    /// Returns the number of statements in the longest policy.
    pub(super) fn statements_max(&self) -> usize {
        let count = |policy: &TrustPolicy| -> usize {
            policy.alternatives.iter().map(|document| document.statements().len()).sum()
        };
        self.0.values().map(count).max().unwrap_or_default()
    }

    /// Returns the trust policy's own decision, if one applies to the request.
    pub(super) fn decide(&self, layers: &Layers, request: &Request<'_>) -> Option<Decision> {
        let (policy, layer) = (self.0.get(request.resource)?, layers.resource.as_ref()?);
        needs_resource_policy(request.action, request.resource)
            .then(|| policy.decide(&layer.caller, request))
    }
}

/// Combines a trust policy's decision with the caller's policies, as `AssumeRole` does.
pub(super) fn with_trust(layers: &Layers, request: &Request<'_>, trusted: &Decision) -> Decision {
    let mut layers = layers.clone();
    let same_account = layers.resource.take().is_some_and(|one| one.owner == one.caller.account);
    let own = if same_account && trusted.grant == Some(TrustGrant::Direct) {
        evaluate_granted(&layers, request)
    } else {
        evaluate(&layers, request)
    };
    let denies = matches!(own.verdict, Verdict::ExplicitDeny { .. });
    if denies || trusted.is_allowed() { own } else { trusted.clone() }
}
