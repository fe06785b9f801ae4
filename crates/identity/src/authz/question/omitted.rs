//! The meaning of the condition keys that a question omits, and the keys that a denial lacked.
//!
//! **Invariants.** An omitted key is absent only if the state, the credential or the request shows
//! that, or the caller declares it. Every other key is unknown.

use std::collections::BTreeSet;

use model::{AccountId, fold};
use policy::{
    Context, Layers, Shown,
    facts::{is_claim, is_of_groups},
    plan::{Rows, lacked_keys},
};

use super::{Question, is_vouched_by_name};
use crate::{
    Profile, Reader,
    authz::{
        effective::layers,
        node_keys::{VIA_SERVICE, is_node_key},
        principal::request_context,
        profile::Needed,
    },
    sts::{origin, provider_claims, web_identity::built_in},
};

/// The condition keys of every kind of session.
const SESSION_KEYS: [&str; 5] = [
    "aws:assumedroot",
    "aws:multifactorauthage",
    "aws:multifactorauthpresent",
    "aws:sourceidentity",
    "aws:tokenissuetime",
];

/// Returns true if the node reads a key, which is in lower case, from the principal itself.
pub fn is_of_principal(key: &str) -> bool {
    key.starts_with("aws:principal")
        || matches!(key, "aws:username" | "aws:userid")
        || is_of_groups(key)
}

/// Returns true if only a credential can set a key, which is in lower case. The claims of an
/// account's own providers are such keys too, but their names depend on the state.
pub fn is_of_credential(key: &str) -> bool {
    SESSION_KEYS.contains(&key) || is_of_provider(key)
}

fn is_of_provider(key: &str) -> bool {
    let mut prefixes = built_in::KEY_PREFIXES.iter().chain(&origin::KEY_PREFIXES);
    key == "aws:federatedprovider"
        || key.starts_with("saml:")
        || prefixes.any(|prefix| key.starts_with(prefix))
}

/// Returns true if the node cannot supply a key, which is in lower case, from its state alone.
pub(crate) fn is_open(key: &str) -> bool {
    !is_of_principal(key) && (key == VIA_SERVICE || !is_node_key(key))
}

impl Question<'_> {
    /// Returns the context to which the keys of the question and of the principal are added.
    pub(super) fn empty_context(
        &self,
        identity: &dyn Reader,
        account: AccountId,
        needed: Needed<'_>,
    ) -> Context {
        if let Some(connection) = self.connection {
            return request_context(connection, self.action);
        }
        if self.is_by_name() {
            return Context::strict([Shown(|key| !is_open(key)), self.shown], self.declared());
        }
        let claims = needed.groups.claims.then(|| provider_claims::patterns(identity, account));
        let absent = self.declared().chain(claims.iter().flatten().map(String::as_str));
        Context::strict([Shown(|key| !is_open(key) || is_of_credential(key)), self.shown], absent)
    }

    /// A principal by name may come from any provider, unless the caller declares its keys.
    pub(super) fn declare_provider_keys(&self, context: &mut Context) {
        let is_named = |key: &&str| is_claim(key) || is_of_provider(&fold(key));
        if self.is_by_name() {
            self.declared().filter(is_named).for_each(|key| context.declare_absent(key));
        }
    }

    fn is_by_name(&self) -> bool {
        self.caller().is_none_or(is_vouched_by_name)
    }

    fn declared(&self) -> impl Iterator<Item = &str> {
        self.absent_keys.iter().map(String::as_str).chain(self.empty_keys())
    }

    /// Returns the keys that `context` gives as an empty list.
    pub(super) fn empty_keys(&self) -> impl Iterator<Item = &str> {
        let empty =
            self.context.iter().filter(|(key, values)| values.is_empty() && !key.ends_with('*'));
        empty.map(|(key, _)| key.as_str())
    }

    /// Returns the unknown keys, in lower case, whose values could turn a denial into an allow.
    pub fn lacked_keys(&self, identity: &dyn Reader, profile: &Profile) -> BTreeSet<String> {
        let is_given = |key: &String| {
            let mut given = self.context.iter().filter(|(_, values)| !values.is_empty());
            given.any(|(own, _)| own.eq_ignore_ascii_case(key))
        };
        // Most denials end here, without a second look at the statements.
        let has_all =
            profile.policies(self.now).is_some_and(|(_, it)| it.open_keys.iter().all(is_given))
                && self.unreadable_keys.is_empty()
                && self.resource_policy.is_none()
                && !self.reads_trust_policy()
                && self.session_layer(identity, &profile.asked()).is_none();
        match has_all {
            true => BTreeSet::new(),
            false => self.keys_lacked_by(identity, profile, &Rows::only(self.resource)),
        }
    }

    /// As [`Self::lacked_keys`], for any of the rows of a plan.
    pub fn keys_lacked_by(
        &self,
        identity: &dyn Reader,
        profile: &Profile,
        rows: &Rows,
    ) -> BTreeSet<String> {
        if !profile.can_act {
            return BTreeSet::new();
        }
        let asked = &profile.asked();
        let context = &self.shared_context(identity, asked, rows);
        let session = self.session_layer(identity, asked);
        let resource = match self.reads_trust_policy() {
            true => self.trust_layer(identity, asked, context),
            false => self.resource_layer(identity, asked, context),
        };
        let find = |layers: &Layers| lacked_keys(layers, self.action, rows, context);
        let mut keys = match profile.policies(self.now) {
            Some((_, own)) if session.is_none() && resource.is_none() => find(&own.layers),
            cached => {
                let own = cached.map(|(_, own)| own.layers.clone());
                let own = own.or_else(|| layers(identity, &asked.caller, self.now));
                find(&Layers { session, resource, ..own.unwrap_or_default() })
            }
        };
        keys.retain(|key| is_open(key));
        keys
    }
}
