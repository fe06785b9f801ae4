//! An identity provider's settings for trusted identity propagation. AWS: `ContextProvider`.
//!
//! **Invariants.** The settings are one field, so concurrent changes conflict and never mix.

use std::{collections::BTreeSet, fmt};

use model::{UniqueId, fold};
use policy::ContextValue;
use wire::v1;

use super::provider::ProviderFault;
use crate::{
    Error, Reader,
    authz::authorize::Extra,
    call::writes::Writes,
    state::{entity::Entity, field::CONTEXT_PROVIDER},
};

/// The values of `aws:OriginIdentity/SubjectType`.
pub(crate) const SUBJECT_TYPES: [&str; 2] = ["user", "workload"];

/// The target keys that AWS reserves, in lower case.
const RESERVED: [&str; 5] = [
    "subject",
    "subjecttype",
    "identitystorearn",
    "identitycenterinstancearn",
    "identitycentersessionid",
];

/// Maps the claims of a token, or the attributes of an assertion, to condition keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContextProvider {
    /// The claim for `aws:OriginIdentity/Subject`.
    pub subject_source_key: String,
    /// A fixed `aws:OriginIdentity/SubjectType`.
    pub subject_type_value: Option<String>,
    /// The claim for `aws:OriginIdentity/SubjectType`.
    pub subject_type_source_key: Option<String>,
    /// The claims for `aws:TransactionContext/IdentityProvider/…`.
    pub key_definitions: Vec<KeyDefinition>,
}

/// One mapped claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyDefinition {
    /// The claim's name.
    pub source_key: String,
    /// The last part of the condition key. `None`: the claim's name.
    pub target_key: Option<String>,
}

/// The effect of a call on the settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ContextChange {
    /// Leaves them unchanged.
    #[default]
    Keep,
    /// Replaces them.
    Set(Box<ContextProvider>),
    /// Removes them.
    Remove,
}

impl ContextChange {
    /// Returns the call's condition keys, given the issuers in the request and of the provider.
    pub(crate) fn condition_keys(&self, requested: Vec<String>, stored: ContextValue) -> Extra {
        let enables = match self {
            Self::Keep => Vec::new(),
            Self::Set(_) => vec!["true".to_owned()],
            Self::Remove => vec!["false".to_owned()],
        };
        vec![
            ("iam:EnableIdentityPropagation".to_owned(), ContextValue::Known(enables)),
            ("iam:RequestIdentityProviderIssuers".to_owned(), ContextValue::Known(requested)),
            ("iam:ResourceIdentityProviderIssuers".to_owned(), stored),
        ]
    }

    /// Validates and writes the change. Returns the new settings, if it sets any.
    pub(crate) fn write(
        &self,
        writes: &mut Writes,
        provider: UniqueId,
    ) -> Result<Option<Box<ContextProvider>>, Error> {
        match self {
            Self::Keep => {}
            Self::Remove => writes.remove_of(&CONTEXT_PROVIDER, provider, ""),
            Self::Set(settings) => {
                settings.check().map_err(|cause| ProviderFault::Context { cause })?;
                writes.put(
                    &CONTEXT_PROVIDER,
                    provider,
                    &v1::ContextProvider::from((**settings).clone()),
                );
                return Ok(Some(settings.clone()));
            }
        }
        Ok(None)
    }
}

impl ContextProvider {
    /// Returns a provider's settings, or one side of a conflict.
    pub(crate) fn shown(identity: &dyn Reader, provider: Entity) -> Option<Box<Self>> {
        Some(Box::new(identity.read(&CONTEXT_PROVIDER, provider).shown()?.clone().into()))
    }

    fn check(&self) -> Result<(), &'static str> {
        let Self {
            subject_source_key,
            subject_type_value,
            subject_type_source_key,
            key_definitions,
        } = self;
        if subject_type_value.is_some() && subject_type_source_key.is_some() {
            return Err("SubjectTypeValue and SubjectTypeSourceKey exclude each other");
        }
        if subject_type_value.as_deref().is_some_and(|value| !SUBJECT_TYPES.contains(&value)) {
            return Err("SubjectTypeValue must be `user` or `workload`");
        }
        let sources = key_definitions.iter().map(|one| one.source_key.as_str());
        let targets = key_definitions.iter().map(KeyDefinition::target);
        let subject =
            [subject_source_key.as_str()].into_iter().chain(subject_type_source_key.as_deref());
        if !subject.chain(sources.clone()).chain(targets.clone()).all(is_key) {
            return Err("a key may have only ASCII letters, digits, _.:/=+-@# and single spaces");
        }
        if targets.clone().any(|target| RESERVED.contains(&fold(target).as_str())) {
            return Err("a TargetKey is reserved");
        }
        let ages = targets.clone().filter_map(age_key);
        if has_duplicate(sources.map(str::to_owned))
            || has_duplicate(targets.map(str::to_owned).chain(ages))
        {
            return Err("each SourceKey and each TargetKey must be unique, ignoring case");
        }
        Ok(())
    }
}

impl KeyDefinition {
    pub(crate) fn target(&self) -> &str {
        self.target_key.as_ref().unwrap_or(&self.source_key)
    }
}

/// AWS derives a key such as `loginAge` from a key such as `loginIssueTime`.
pub(crate) fn age_key(key: &str) -> Option<String> {
    key.strip_suffix("IssueTime").map(|stem| format!("{stem}Age"))
}

fn is_key(key: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "_.:/=+-@#".contains(c);
    key.split(' ').all(|word| !word.is_empty() && word.chars().all(is_allowed))
}

fn has_duplicate(mut keys: impl Iterator<Item = String>) -> bool {
    let mut seen = BTreeSet::new();
    keys.any(|key| !seen.insert(fold(&key)))
}

impl fmt::Display for ContextProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "subject from `{}`", self.subject_source_key)?;
        if let Some(value) = &self.subject_type_value {
            write!(f, ", type `{value}`")?;
        }
        if let Some(key) = &self.subject_type_source_key {
            write!(f, ", type from `{key}`")?;
        }
        let mut definitions = self.key_definitions.iter();
        definitions.try_for_each(|one| write!(f, ", `{}` from `{}`", one.target(), one.source_key))
    }
}

impl From<v1::ContextProvider> for ContextProvider {
    fn from(message: v1::ContextProvider) -> Self {
        let definition = |v1::context_provider::KeyDefinition { source_key, target_key }| {
            KeyDefinition { source_key, target_key }
        };
        Self {
            subject_source_key: message.subject_source_key,
            subject_type_value: message.subject_type_value,
            subject_type_source_key: message.subject_type_source_key,
            key_definitions: message.key_definitions.into_iter().map(definition).collect(),
        }
    }
}

impl From<ContextProvider> for v1::ContextProvider {
    fn from(settings: ContextProvider) -> Self {
        let definition = |KeyDefinition { source_key, target_key }| {
            v1::context_provider::KeyDefinition { source_key, target_key }
        };
        Self {
            subject_source_key: settings.subject_source_key,
            subject_type_value: settings.subject_type_value,
            subject_type_source_key: settings.subject_type_source_key,
            key_definitions: settings.key_definitions.into_iter().map(definition).collect(),
        }
    }
}
