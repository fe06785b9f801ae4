//! The entries of `gateways.tokens` and `gateways.visitors`, which map an application's clients to
//! principals.

use std::collections::BTreeMap;

use identity::{
    authz::ways_in::{Opening, WayIn},
    sts::web_identity::{
        TokenClaims,
        bearer::{Mapping, Options},
    },
};
use model::{AccountId, OidcProviderName};
use serde::{Deserialize, Serialize};

/// An entry as the configuration spells it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    provider: String,
    audience: String,
    services: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name_claim: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    external_id_claim: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fallback_role: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    audience_claim: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    token_type: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    claims: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    absent_claims: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    caller_verifies_cnf: bool,
}

/// A validated entry of `gateways.tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Entry", into = "Entry")]
pub struct TokenRule {
    entry: Entry,
    pub(crate) account: AccountId,
    pub(crate) issuer: OidcProviderName,
    pub(crate) opening: Opening,
    pub(crate) options: Options,
}

impl TokenRule {
    pub(crate) fn audience(&self) -> &str {
        &self.entry.audience
    }

    pub(crate) fn caller_verifies_cnf(&self) -> bool {
        self.entry.caller_verifies_cnf
    }

    /// Returns the same rule for the provider of that name in another account.
    pub(crate) fn moved_to(&self, account: AccountId) -> Self {
        let mut opening = self.opening.clone();
        opening.account = Some(account);
        Self { account, opening, ..self.clone() }
    }

    /// Returns the first setting that the token or the action does not meet. `media_type` is the
    /// token's `typ`.
    pub(crate) fn mismatch(
        &self,
        claims: &TokenClaims,
        media_type: &str,
        action: &str,
    ) -> Option<&'static str> {
        let Entry { token_type, claims: required, absent_claims, .. } = &self.entry;
        let has =
            |(name, value): (&String, _)| claims.get(name).is_some_and(|it| it.contains(value));
        let is_type =
            |own: &String| own.trim_start_matches("application/").eq_ignore_ascii_case(media_type);
        if self.issuer.as_str() != claims.issuer().as_str() {
            Some("provider")
        } else if !self.options.has_audience(claims, self.audience()) {
            Some("audience")
        } else if !self.opening.has_service(action) {
            Some("services")
        } else if !token_type.as_ref().is_none_or(is_type) {
            Some("token_type")
        } else if absent_claims.iter().any(|name| claims.get(name).is_some()) {
            Some("absent_claims")
        } else {
            (!required.iter().all(has)).then_some("claims")
        }
    }
}

impl TryFrom<Entry> for TokenRule {
    type Error = &'static str;

    fn try_from(entry: Entry) -> Result<Self, Self::Error> {
        let parts = entry.provider.strip_prefix("arn:aws:iam::");
        let parts = parts.and_then(|rest| rest.split_once(":oidc-provider/"));
        let provider = parts.and_then(|(id, name)| Some((id.parse().ok()?, name.parse().ok()?)));
        let (account, issuer) = provider
            .ok_or("`provider` must have the form arn:aws:iam::ACCOUNT:oidc-provider/HOST")?;
        check_services(&entry.services)?;
        let mapping = match (&entry.name_claim, &entry.external_id_claim, &entry.role) {
            (Some(claim), None, None) => Mapping::UserName(claim.clone()),
            (None, Some(claim), None) => Mapping::ExternalId(claim.clone()),
            (None, None, Some(role)) => {
                Mapping::Role(role.parse().map_err(|_| "`role` must be a role's name")?)
            }
            _ => return Err("set exactly one of `name_claim`, `external_id_claim` and `role`"),
        };
        let mut options = Options::default();
        options.audience_claim.clone_from(&entry.audience_claim);
        if let Some(name) = &entry.fallback_role {
            let role = name.parse().ok().filter(|_| entry.role.is_none());
            options.fallback_role =
                Some(role.ok_or("`fallback_role` must be a role's name, and excludes `role`")?);
        }
        let mut opening =
            Opening::new(WayIn::Token, Some(account), entry.services.clone(), mapping);
        opening.fallback.clone_from(&options.fallback_role);
        opening.issuer = OidcProviderName::as_str(&issuer).to_owned();
        Ok(Self { entry, account, issuer, opening, options })
    }
}

impl From<TokenRule> for Entry {
    fn from(rule: TokenRule) -> Self {
        rule.entry
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct VisitorEntry {
    role: String,
    services: Vec<String>,
}

/// A validated entry of `gateways.visitors`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "VisitorEntry", into = "VisitorEntry")]
pub struct VisitorRule {
    entry: VisitorEntry,
    pub(crate) opening: Opening,
}

impl TryFrom<VisitorEntry> for VisitorRule {
    type Error = &'static str;

    fn try_from(entry: VisitorEntry) -> Result<Self, Self::Error> {
        let parse = |arn: &str| {
            let (account, path) = arn.strip_prefix("arn:aws:iam::")?.split_once(":role/")?;
            Some((account.parse().ok()?, path.rsplit('/').next()?.parse().ok()?))
        };
        let (account, role) =
            parse(&entry.role).ok_or("`role` must have the form arn:aws:iam::ACCOUNT:role/NAME")?;
        check_services(&entry.services)?;
        let opening = Opening::new(
            WayIn::Visitor,
            Some(account),
            entry.services.clone(),
            Mapping::Role(role),
        );
        Ok(Self { entry, opening })
    }
}

impl From<VisitorRule> for VisitorEntry {
    fn from(rule: VisitorRule) -> Self {
        rule.entry
    }
}

fn check_services(services: &[String]) -> Result<(), &'static str> {
    let is_service = |name: &String| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
    };
    if services.is_empty() || !services.iter().all(is_service) {
        return Err("`services` must list the prefixes of actions, such as `shop`");
    }
    Ok(())
}
