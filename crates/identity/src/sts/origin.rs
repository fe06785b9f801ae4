//! Trusted identity propagation: condition keys that name the federated user behind a session.
//!
//! **Invariants.** Only a verified token or assertion sets the keys. Chained role sessions inherit
//! them unchanged. A claim that cannot be mapped fails the call, because a `Deny` may depend on it.

use model::Timestamp;
use policy::{Context, Decision, Verdict};
use wire::v1;

use super::trust_policy::trust;
use crate::{
    Caller, Ctx, Error, Reader,
    authz::authorize::{Extra, decide_granted, denied, resource_tags},
    iam::{
        context_provider::{ContextProvider, SUBJECT_TYPES, age_key},
        provider::ProviderFault,
    },
    state::{
        entity::Entity,
        field::{CONTEXT_PROVIDER, readings::InConflict},
    },
};

/// The prefixes of the condition keys, in lower case.
pub(crate) const KEY_PREFIXES: [&str; 2] = ["aws:originidentity/", "aws:transactioncontext/"];
/// A `Deny` of this action prevents a session with an origin.
pub(crate) const SET_CONTEXT: &str = "sts:SetContext";

const IDENTITY: &str = "aws:OriginIdentity/";
const CLAIMS: &str = "aws:TransactionContext/IdentityProvider/";
const VALUE_CHARS_MAX: usize = 128;

/// A session's propagated condition keys. It is empty for most sessions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OriginContext(Vec<(String, String)>);

impl OriginContext {
    /// Returns true if the session has no origin.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the value of `aws:OriginIdentity/NAME`.
    pub fn identity(&self, name: &str) -> Option<&str> {
        self.under(IDENTITY).find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// Returns the mapped claims by target key.
    pub fn mapped_claims(&self) -> impl Iterator<Item = (&str, &str)> {
        self.under(CLAIMS)
    }

    fn under(&self, prefix: &'static str) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value.as_str())))
    }

    /// Applies a provider's settings. `claim` returns the values of a claim that is present.
    pub(crate) fn map(
        identity: &dyn Reader,
        provider: Entity,
        issuer: &str,
        claim: impl Fn(&str) -> Option<Vec<String>>,
    ) -> Result<Self, ProviderFault> {
        let settings = match identity.narrow(&CONTEXT_PROVIDER, provider) {
            Ok(None) => return Ok(Self::default()),
            Ok(Some(settings)) if identity.can_act(provider) => ContextProvider::from(settings),
            Ok(Some(_)) | Err(InConflict) => return Err(ProviderFault::ContextConflict),
        };
        let optional = |name: &str| claim(name).map(|values| single(name, values)).transpose();
        let required = |name: &str| optional(name)?.ok_or_else(|| fault(name, "is missing"));
        let subject = required(&settings.subject_source_key)?;
        if subject.trim() != subject {
            return Err(fault(&settings.subject_source_key, "starts or ends with a space"));
        }
        let subject_type = match &settings.subject_type_source_key {
            None => settings.subject_type_value,
            Some(name) => match required(name)? {
                value if SUBJECT_TYPES.contains(&value.as_str()) => Some(value),
                _ => return Err(fault(name, "must be `user` or `workload`")),
            },
        };
        let own = [
            ("Subject", Some(subject)),
            ("SubjectType", subject_type),
            ("Issuer", Some(issuer.to_owned())),
            ("FederatedProviderArn", Some(identity.face(provider).arn.to_string())),
            ("IdentityProviderAccount", Some(provider.account.to_string())),
            ("IdentityProviderOrgID", identity.organization().map(|one| one.id().to_string())),
        ];
        let own =
            own.into_iter().filter_map(|(key, value)| Some((format!("{IDENTITY}{key}"), value?)));
        let mut keys: Vec<_> = own.collect();
        for definition in &settings.key_definitions {
            let Some(value) = optional(&definition.source_key)? else { continue };
            if age_key(definition.target()).is_some() && value.parse::<u64>().is_err() {
                return Err(fault(&definition.source_key, "must be an integer"));
            }
            keys.push((format!("{CLAIMS}{}", definition.target()), value));
        }
        Ok(Self(keys))
    }

    pub(crate) fn insert(&self, context: &mut Context, now: Timestamp) {
        for (key, value) in &self.0 {
            context.insert(key, value);
            if let (Some(age), Ok(issued)) = (age_key(key), value.parse()) {
                context.insert(&age, now.secs().saturating_sub(issued).to_string());
            }
        }
    }

    pub(crate) fn from_claim(keys: &[v1::Tag]) -> Self {
        Self(keys.iter().map(|v1::Tag { key, value }| (key.clone(), value.clone())).collect())
    }

    pub(crate) fn to_claim(&self) -> Vec<v1::Tag> {
        self.0.iter().cloned().map(|(key, value)| v1::Tag { key, value }).collect()
    }
}

impl Caller {
    /// Returns the origin of the caller's session, if it has one.
    pub(crate) fn origin(&self) -> Option<&OriginContext> {
        Some(&self.session.as_ref()?.origin).filter(|origin| !origin.is_empty())
    }
}

/// Authorizes passing the caller's origin to a session of `role`. AWS: identity policies and the
/// trust policy can only deny this, but all limiting policies must allow it.
pub(super) fn permit_chaining(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (role, role_arn): (Entity, &str),
    told: &Extra,
) -> Result<(), Error> {
    let extra = [told.clone(), resource_tags(identity, role)].concat();
    let asked = (SET_CONTEXT, role_arn);
    let trusted = trust(identity, ctx, asked, role, &extra);
    // A refusal reveals neither the role's tags nor its statements: it may be another account's.
    let decision = match trusted.verdict {
        Verdict::ExplicitDeny { .. } => Decision { statements: Vec::new(), ..trusted },
        Verdict::Allow | Verdict::ImplicitDeny { .. } => {
            decide_granted(identity, ctx, SET_CONTEXT, role_arn, &extra)
        }
    };
    if decision.is_allowed() { Ok(()) } else { Err(denied(identity, ctx, &decision, asked, told)) }
}

fn single(name: &str, values: Vec<String>) -> Result<String, ProviderFault> {
    let [value] =
        <[String; 1]>::try_from(values).map_err(|_| fault(name, "must have one value"))?;
    let is_allowed = |c: char| c.is_alphanumeric() || " _.:/=+-@".contains(c);
    if value.trim().is_empty()
        || value.chars().count() > VALUE_CHARS_MAX
        || !value.chars().all(is_allowed)
    {
        return Err(fault(name, "must have 1 to 128 letters, digits, spaces or _.:/=+-@"));
    }
    Ok(value)
}

fn fault(claim: &str, cause: &'static str) -> ProviderFault {
    ProviderFault::MappedClaim { claim: claim.to_owned(), cause }
}
