//! The caller of an example, and the evaluator's decision of a trust or resource policy on it.

use std::fmt;

use model::{AccountId, Arn, UniqueId, UniqueIdKind};

use crate::{
    CallerSession, Decision, DocumentKind, Effect, Layer, Principal, Request, ResourceLayer,
    Statement, TrustCaller, TrustGrant, Verdict,
    analysis::{
        Naming, ResourcePolicy,
        encode::{ACCOUNT_KEY, ARN_KEY, Encoder, Name, Party},
        solve::Value,
    },
    budget::Budget,
    evaluate::Found,
    evaluate_federated, evaluate_service, evaluate_trust,
    statement::Principals,
    trust,
    truth::Truth,
};

/// The caller that the search chose.
pub(super) enum Caller {
    Principal { caller: TrustCaller, has_boundary: bool, text: String },
    Party(Party, String),
}

/// Returns variants of the values in which the caller's ARN and account agree.
pub(super) fn with_one_account(encoder: &Encoder<'_>, values: &[Value]) -> Vec<Vec<Value>> {
    let [arn, account] = [ARN_KEY, ACCOUNT_KEY].map(|key| {
        let dimension = encoder.find(&Name::Party).and(encoder.find(&Name::Key(key.to_owned())))?;
        Some((dimension, values.get(dimension)?.single()?))
    });
    let Some(((arn_at, arn), (account_at, account))) = arn.zip(account) else {
        return vec![values.to_vec()];
    };
    let own = arn.split(':').nth(4).unwrap_or_default();
    let changes = [(account_at, own.to_owned()), (arn_at, arn.replacen(own, account, 1))];
    let variant = |(dimension, text): (usize, String)| {
        let mut values = values.to_vec();
        values.iter_mut().skip(dimension).take(1).for_each(|value| *value = Value::text(&text));
        values
    };
    changes.into_iter().take(if own == account { 1 } else { 2 }).map(variant).collect()
}

impl Caller {
    /// Returns `None` if the question has no callers.
    pub(super) fn of(encoder: &Encoder<'_>, values: &[Value]) -> Option<Self> {
        let value = |name: Name| values.get(encoder.find(&name)?);
        let party = value(Name::Party)?.single()?;
        let Some(text) = value(Name::Key(ARN_KEY.to_owned()))?.single() else {
            let named =
                |own: Party| Some(Self::Party(own, party.strip_prefix(own.prefix())?.into()));
            return Party::ALL.into_iter().find_map(named);
        };
        let arn: Arn = text.parse().ok()?;
        let account: AccountId = arn.account().parse().ok()?;
        let (kind, name) = (arn.resource().split('/').next()?, arn.resource().rsplit('/').next()?);
        let (mut arns, mut text) = (vec![text.to_owned()], text.to_owned());
        if let Some(session) =
            value(Name::Session).and_then(Value::single).filter(|_| kind == "role")
        {
            text = format!("arn:{}:sts::{account}:assumed-role/{name}/{session}", arn.partition());
            arns.push(text.clone());
        }
        let prefix = if kind == "role" { "AROA" } else { "AIDA" };
        let named = value(Name::UniqueId).and_then(Value::single);
        let named = named.filter(|id| id.starts_with(prefix) && matches!(kind, "role" | "user"));
        text.extend(named.map(|id| format!(" with the unique id {id}")));
        let unique_id = match named {
            _ if kind == "root" => UniqueId::root(account),
            Some(id) => id.parse().ok()?,
            None => format!("{prefix}0000EXAMPLE000000").parse().ok()?,
        };
        let flag = value(Name::Flag(Party::BOUNDARY_FLAG.to_owned()));
        let has_boundary = kind != "root" && flag.is_some_and(|flag| *flag != Value::Absent);
        text += if has_boundary { " with a permissions boundary" } else { "" };
        let caller = TrustCaller { account, arns, unique_id };
        Some(Self::Principal { caller, has_boundary, text })
    }

    pub(super) fn decide(
        &self,
        policy: &ResourcePolicy,
        request: &Request<'_>,
        budget: &Budget,
    ) -> Decision {
        let ResourcePolicy { source, stale_arns, naming } = policy;
        let documents = source.alternatives.as_slice();
        let is_trust = documents.iter().all(|document| document.kind() == DocumentKind::Trust);
        let refusal = |layer| Decision::new(Verdict::ImplicitDeny { layer }, Vec::new());
        match self {
            Self::Party(Party::Service, name) if is_trust => {
                evaluate_service(documents, name, request)
            }
            Self::Party(Party::Federated, name) if is_trust => {
                evaluate_federated(documents, name, request)
            }
            Self::Party(..) if is_trust => refusal(Layer::Trust),
            Self::Party(..) if *naming == Naming::Unlimited => refusal(Layer::Resource),
            Self::Party(party, name) => {
                decide_by(policy, request, budget, &|one| names_party(one, *party, name).into())
            }
            Self::Principal { caller, has_boundary, text: _ } => {
                let current = caller.arns.iter().filter(|arn| !stale_arns.contains(arn));
                let bindings: Vec<_> = current.map(|arn| (arn.clone(), caller.unique_id)).collect();
                if is_trust {
                    let decision = evaluate_trust(documents, &bindings, caller, request);
                    let is_weak =
                        *naming != Naming::Any && decision.grant == Some(TrustGrant::Account);
                    return if is_weak { refusal(Layer::Trust) } else { decision };
                }
                let (caller, owner, session) =
                    (caller.clone(), caller.account, CallerSession::None);
                let (sources, has_boundary) = (Vec::new(), *has_boundary);
                let layer =
                    ResourceLayer { sources, bindings, caller, session, owner, has_boundary };
                decide_by(policy, request, budget, &|one| names_principal(one, &layer, *naming))
            }
        }
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Principal { text, .. } => f.write_str(text),
            Self::Party(party, name) => write!(f, "{}{name}", party.prefix()),
        }
    }
}

/// Decides a resource policy on its own. `names` says whether a statement is about the caller.
fn decide_by(
    ResourcePolicy { source, .. }: &ResourcePolicy,
    request: &Request<'_>,
    budget: &Budget,
    names: &dyn Fn(&Statement) -> Truth,
) -> Decision {
    let layer = Layer::Resource;
    let statements = |found: Vec<Found<'_>>| found.into_iter().map(|one| one.statement).collect();
    let denies = source.denies_as(request, budget, names);
    if !denies.is_empty() {
        return Decision::new(Verdict::ExplicitDeny { layer }, statements(denies));
    }
    let allows = source.alternatives.iter().map(|document| {
        let (index, statement) = document.statements().iter().enumerate().find(|(_, one)| {
            one.effect == Effect::Allow
                && names(one).and(one.applies(request, budget)) == Truth::True
        })?;
        Some(source.found(document, index, statement))
    });
    match allows.collect::<Option<Vec<_>>>().filter(|all| source.certain && !all.is_empty()) {
        Some(allows) => Decision::new(Verdict::Allow, statements(allows)),
        None => Decision::new(Verdict::ImplicitDeny { layer }, Vec::new()),
    }
}

fn names_principal(statement: &Statement, layer: &ResourceLayer, naming: Naming) -> Truth {
    if statement.effect == Effect::Deny {
        return layer.names(statement).0;
    }
    let is_role = layer.caller.unique_id.kind() == Some(UniqueIdKind::Role);
    let named = statement.principals().iter().filter(|one| naming.admits(one, statement, is_role));
    Truth::any(named.map(|principal| trust::names(principal, &layer.bindings, &layer.caller).0))
}

fn names_party(statement: &Statement, party: Party, name: &str) -> bool {
    let is_listed = statement.principals().iter().any(|principal| {
        *principal == Principal::Anyone
            || Party::of(principal).is_some_and(|own| own == (party, name) || own == (party, "*"))
    });
    is_listed == matches!(statement.principals, Principals::Any(_))
}
