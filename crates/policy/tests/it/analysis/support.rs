//! Builds policies, and decides requests with the crate's public evaluators alone.

use std::sync::Arc;

use model::{AccountId, UniqueId};
use policy::{
    CallerSession, Document, DocumentKind, Layers, Request, ResourceLayer, Source, SourceLabel,
    TrustCaller, TrustGrant,
    analysis::{Assumption, Naming, Policies, ResourcePolicy},
    evaluate, evaluate_federated, evaluate_granted, evaluate_service, evaluate_trust,
};
use serde_json::{Value, json};

/// The caller of a trust or resource policy.
#[derive(Clone, Debug)]
pub(crate) enum Caller {
    Nobody,
    Principal { caller: TrustCaller, has_boundary: bool },
    Service(&'static str),
    Federated(&'static str),
}

pub(crate) fn text(statements: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

pub(crate) fn document(statements: &Value, kind: DocumentKind) -> Arc<Document> {
    let text = text(statements);
    Arc::new(Document::parse(&text, kind).unwrap_or_else(|error| panic!("{error}: {text}")))
}

pub(crate) fn source(alternatives: Vec<Arc<Document>>) -> Source {
    Source { label: SourceLabel::Session, certain: true, alternatives }
}

/// The first ARN is the user's or role's.
pub(crate) fn principal(arns: &[&str], unique_id: &str) -> TrustCaller {
    let account: AccountId = arns[0].split(':').nth(4).unwrap().parse().unwrap();
    let unique_id = unique_id.parse().unwrap_or_else(|_| UniqueId::root(account));
    TrustCaller { account, arns: arns.iter().map(|arn| (*arn).to_owned()).collect(), unique_id }
}

pub(crate) fn bindings(caller: &TrustCaller) -> Vec<(String, UniqueId)> {
    caller.arns.iter().map(|arn| (arn.clone(), caller.unique_id)).collect()
}

pub(crate) fn allows(policies: &Policies, caller: &Caller, request: &Request<'_>) -> bool {
    match policies {
        Policies::Principal(layers) => evaluate(layers, request).is_allowed(),
        Policies::Resource(policy) => resource_allows(policy, caller, request),
        Policies::Assumption(Assumption { layers, caller, owner, trust, bindings }) => {
            match evaluate_trust(&trust.alternatives, bindings, caller, request).grant {
                None => false,
                Some(TrustGrant::Direct) if *owner == caller.account => {
                    evaluate_granted(layers, request).is_allowed()
                }
                Some(_) => evaluate(layers, request).is_allowed(),
            }
        }
    }
}

fn resource_allows(policy: &ResourcePolicy, caller: &Caller, request: &Request<'_>) -> bool {
    let documents = &policy.source.alternatives;
    let is_trust = documents[0].kind() == DocumentKind::Trust;
    match caller {
        Caller::Nobody => false,
        Caller::Service(name) => evaluate_service(documents, name, request).is_allowed(),
        Caller::Federated(name) => evaluate_federated(documents, name, request).is_allowed(),
        Caller::Principal { caller, has_boundary } => {
            let mut bindings = bindings(caller);
            bindings.retain(|(arn, _)| !policy.stale_arns.contains(arn));
            if is_trust {
                let grant = evaluate_trust(documents, &bindings, caller, request).grant;
                let is_direct = policy.naming == Naming::Direct;
                return grant
                    >= Some(if is_direct { TrustGrant::Direct } else { TrustGrant::Account });
            }
            // In another account, the resource's policy must allow whatever the caller's do.
            let everything = json!({"Effect": "Allow", "Action": "*", "Resource": "*"});
            let resource = ResourceLayer {
                sources: vec![policy.source.clone()],
                bindings,
                caller: caller.clone(),
                session: CallerSession::None,
                owner: "999999999999".parse().unwrap(),
                has_boundary: *has_boundary,
            };
            let identity = vec![source(vec![document(&everything, DocumentKind::Identity)])];
            let layers = Layers { identity, resource: Some(resource), ..Layers::default() };
            evaluate(&layers, request).is_allowed()
        }
    }
}
