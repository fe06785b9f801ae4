//! The entries of `gateways.tokens`, which say whose JWTs count, for which services, and as whom.

use identity::sts::web_identity::{TokenClaims, bearer::Mapping};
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
}

/// A validated entry of `gateways.tokens`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Entry", into = "Entry")]
pub struct TokenRule {
    entry: Entry,
    pub(crate) account: AccountId,
    pub(crate) issuer: OidcProviderName,
    pub(crate) mapping: Mapping,
}

impl TokenRule {
    pub(crate) fn audience(&self) -> &str {
        &self.entry.audience
    }

    /// Returns true if the rule covers this token in a check of `action`.
    pub(crate) fn applies(&self, account: AccountId, claims: &TokenClaims, action: &str) -> bool {
        let service = action.split(':').next().unwrap_or_default();
        self.account == account
            && self.issuer.as_str() == claims.issuer().as_str()
            && claims.is_for(self.audience())
            && self.entry.services.iter().any(|own| own.eq_ignore_ascii_case(service))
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
        let is_service = |name: &String| {
            !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
        };
        if entry.services.is_empty() || !entry.services.iter().all(is_service) {
            return Err("`services` must list the prefixes of actions, such as `shop`");
        }
        let mapping = match (&entry.name_claim, &entry.external_id_claim, &entry.role) {
            (Some(claim), None, None) => Mapping::UserName(claim.clone()),
            (None, Some(claim), None) => Mapping::ExternalId(claim.clone()),
            (None, None, Some(role)) => {
                Mapping::Role(role.parse().map_err(|_| "`role` must be a role's name")?)
            }
            _ => return Err("set exactly one of `name_claim`, `external_id_claim` and `role`"),
        };
        Ok(Self { entry, account, issuer, mapping })
    }
}

impl From<TokenRule> for Entry {
    fn from(rule: TokenRule) -> Self {
        rule.entry
    }
}
