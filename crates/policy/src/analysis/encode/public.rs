//! The callers that count as the public. AWS: "Blocking public access to your Amazon S3 storage",
//! the meaning of "public".
//!
//! A stranger cannot choose the keys in [`TRUSTED_KEYS`]. So a stranger's request has none of the
//! values with which a policy names one account, organization, network or tenant.

use std::collections::BTreeSet;

use super::{
    Encoder, Party,
    key::View,
    pattern::{Guarded, Reading},
    principal::in_account,
};
use crate::{
    Document, Principal,
    analysis::solve::{Glob, Literal, Typed},
    condition::{Condition, Test},
    pattern::{Body, Pattern, Piece, Rest},
    truth::Bound,
};

/// Each key, with the character that ends the owner's name in a value. After that character, a
/// wildcard does not open a pattern to strangers.
const TRUSTED_KEYS: [(&str, Option<char>); 23] = [
    ("aws:ec2instancesourcevpc", None),
    ("aws:principalaccount", None),
    ("aws:principalarn", None),
    ("aws:principalisawsservice", None),
    ("aws:principalorgid", None),
    ("aws:principalorgpaths", Some('/')),
    ("aws:principalservicename", None),
    ("aws:principalservicenameslist", None),
    ("aws:sourceaccount", None),
    ("aws:sourcearn", None),
    ("aws:sourceip", None),
    ("aws:sourceorgid", None),
    ("aws:sourceorgpaths", Some('/')),
    ("aws:sourceowner", None),
    ("aws:sourcevpc", None),
    ("aws:sourcevpcarn", None),
    ("aws:sourcevpce", None),
    ("aws:userid", Some(':')),
    ("aws:vpceaccount", None),
    ("aws:vpceorgid", None),
    ("kms:calleraccount", None),
    ("s3:dataaccesspointaccount", None),
    ("s3:dataaccesspointarn", None),
];

/// The identity providers at which any person can get a token, with the claims that name a tenant.
const SHARED_PROVIDERS: [(&str, &[&str]); 6] = [
    ("accounts.google.com", &["aud", "oaud", "sub", "email", "google/organization_number"]),
    ("cognito-identity.amazonaws.com", &["aud", "sub"]),
    ("gitlab.com", &["sub", "namespace_id", "namespace_path", "project_id", "project_path"]),
    ("graph.facebook.com", &["app_id", "id"]),
    (
        "token.actions.githubusercontent.com",
        &["sub", "repository", "repository_id", "repository_owner", "repository_owner_id"],
    ),
    ("www.amazon.com", &["app_id", "sub", "user_id"]),
];

impl Encoder<'_> {
    /// `accounts` are those that the documents name.
    pub(super) fn is_stranger(
        &mut self,
        documents: &[&Document],
        accounts: &BTreeSet<String>,
    ) -> Literal {
        let mut kinds = vec![self.is_principal(), self.is_party(Party::Anonymous, "")];
        for principal in documents.iter().flat_map(|document| document.principals()) {
            if let Principal::Federated(name) = principal {
                let host =
                    name.split_once(":oidc-provider/").map_or(name.as_str(), |(_, host)| host);
                if host == "*" || SHARED_PROVIDERS.iter().any(|(shared, _)| *shared == host) {
                    kinds.push(self.is_party(Party::Federated, name));
                }
            }
        }
        let mut facts = vec![self.formula.any(&kinds)];
        facts.extend(accounts.iter().map(|account| !self.is_account(account)));
        if let Some(ids) = self.named_unique_ids(documents) {
            facts.push(!ids);
        }
        let statements = documents.iter().flat_map(|document| document.statements());
        for condition in statements.flat_map(|statement| statement.conditions.iter()) {
            if let Some(delimiter) = trusted(condition.key()) {
                let key = self.key(condition.key(), View::default());
                let mut named = self.named_values(condition, delimiter);
                named.add(Literal::TRUE, accounts.iter().map(|account| in_account(account)));
                facts.push(!self.some_inside(&key, named));
            }
        }
        self.formula.all(&facts)
    }

    fn named_unique_ids(&mut self, documents: &[&Document]) -> Option<Literal> {
        let principals = documents.iter().flat_map(|document| document.principals());
        let ids: Vec<Glob> = principals
            .filter_map(|one| if let Principal::UniqueId(id) = one { Some(id) } else { None })
            .map(|id| Glob::literal(id.as_str()))
            .collect();
        let dimension =
            (!ids.is_empty()).then(|| self.text_dimension(super::Name::UniqueId, ""))?;
        Some(self.matches(dimension, ids))
    }

    /// Returns the values with which a condition names one party.
    fn named_values(&mut self, condition: &Condition, delimiter: Option<char>) -> Guarded {
        let is_arn = matches!(condition.test, Test::Arn(_));
        let view = View::default();
        let reading = Reading { view, is_arn, is_negated: false, bound: Bound::Certainly };
        let naming = condition.patterns().iter().filter(|pattern| names_one(pattern, delimiter));
        let mut named = self.patterns(naming, reading);
        if let Test::Ip(networks) = &condition.test {
            let narrow = networks.iter().filter(|network| !network.is_vast());
            named.typed.extend(narrow.copied().map(Typed::Address));
        }
        if condition.key() == "aws:principalisawsservice" {
            named = Guarded::default();
            named.add(Literal::TRUE, [Glob::literal("true").folded()]);
        }
        named
    }
}

/// Returns the delimiter of a key that a stranger cannot choose.
fn trusted(key: &str) -> Option<Option<char>> {
    let is_tenant = |(host, claims): &(&str, &[&str])| {
        let claim = key.strip_prefix(host).and_then(|rest| rest.strip_prefix(':'));
        claim.is_some_and(|claim| claims.contains(&claim))
    };
    let global = TRUSTED_KEYS.into_iter().find(|(name, _)| *name == key).map(|(_, own)| own);
    global.or_else(|| SHARED_PROVIDERS.iter().any(is_tenant).then_some(Some('/')))
}

fn names_one(pattern: &Pattern, delimiter: Option<char>) -> bool {
    let (literal, rest) = pattern.split_literal();
    let is_owner = |piece: &Piece| {
        matches!(piece, Piece::Variable { key, .. }
            if key == "aws:resourceaccount" || key.starts_with("aws:resourceorg"))
    };
    matches!(rest, Rest::Nothing)
        || delimiter.is_some_and(|delimiter| literal.contains(delimiter))
        || matches!(pattern.body(), Body::Template(pieces) if pieces.iter().any(is_owner))
}
