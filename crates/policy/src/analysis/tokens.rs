//! Reads a trust policy as a check of a bearer token does: either of [`TOKEN_ACTIONS`] admits the
//! token, and a `Deny` of either refuses it.
//!
//! **Invariants.** A comparison of each action on its own misses a token only if the old side has
//! a `Deny`. Statements keep their positions.

use std::sync::Arc;

use model::fold;

use super::{Difference, Policies, Requests, ResourcePolicy, Texts, matcher};
use crate::{
    Document, DocumentKind, Effect, Principal, Statement,
    pattern::{Pattern, Reading},
    statement::Actions,
};

/// The actions by which a trust policy admits a bearer token. The first gives nothing at STS.
pub const TOKEN_ACTIONS: [&str; 2] = ["sts:UseBearerToken", "sts:AssumeRoleWithWebIdentity"];

impl ResourcePolicy {
    /// Returns the policy in which the first of [`TOKEN_ACTIONS`] stands for both.
    #[must_use]
    pub fn for_tokens(&self) -> Self {
        let mut policy = self.clone();
        for document in &mut policy.source.alternatives {
            let statements = document.statements().iter().map(for_tokens).collect();
            *document = Arc::new(document.with_statements(statements));
        }
        policy
    }
}

/// Returns the comparison of the tokens that two trust policies admit, if it can find more.
pub(super) fn question(
    sides: [&Policies; 2],
    requests: [&Requests; 2],
) -> Option<([Policies; 2], [Requests; 2])> {
    let [Policies::Resource(new), Policies::Resource(old)] = sides else { return None };
    let has = |policy: &ResourcePolicy, test: fn(&Statement) -> bool| {
        let is_trust = |it: &&Arc<Document>| it.kind() == DocumentKind::Trust;
        policy.source.alternatives.iter().filter(is_trust).flat_map(|it| it.statements()).any(test)
    };
    let action = fold(TOKEN_ACTIONS[0]);
    let is_asked = match &requests[0].actions {
        Texts::All => true,
        Texts::Exactly(all) => all.iter().any(|it| fold(it) == action),
        Texts::Matching(all) => all.iter().any(|it| matcher(&fold(it))(&action)),
    };
    (is_asked && has(new, names_issuer) && has(old, |it| it.effect == Effect::Deny)).then(|| {
        let only =
            |it: &Requests| Requests { actions: Texts::only(TOKEN_ACTIONS[0]), ..it.clone() };
        ([new, old].map(|it| Policies::Resource(it.for_tokens())), requests.map(only))
    })
}

pub(super) fn is_of_token(difference: &Difference) -> bool {
    TOKEN_ACTIONS.iter().any(|it| it.eq_ignore_ascii_case(&difference.example.action))
}

fn for_tokens(statement: &Statement) -> Statement {
    let counts = (statement.effect == Effect::Deny || names_issuer(statement))
        && TOKEN_ACTIONS.iter().any(|action| statement.is_about(&fold(action)));
    let reading = Reading { wildcards: true, variables: false, fold: true };
    let actions = Pattern::parse(TOKEN_ACTIONS[0], reading).ok().filter(|_| counts);
    Statement { actions: Actions::Any(Vec::from_iter(actions)), ..statement.clone() }
}

fn names_issuer(statement: &Statement) -> bool {
    let is_issuer =
        |it: &Principal| matches!(it, Principal::Federated(arn) if arn.contains(":oidc-provider/"));
    statement.principals().iter().any(is_issuer)
}
