//! Asks a question for all rows of a table at once.
//!
//! **Invariants.** A plan gets the layers and the context that the check of each row would get,
//! apart from the keys that have a column. So a column cannot set a key that a check would ignore.

use model::fold;
use policy::{
    Layers,
    plan::{Filter, PlanError, Rows, plan},
};

use super::{CREDENTIAL_KEYS, Question};
use crate::{
    Identity, Profile,
    authz::{
        check::is_derived,
        effective::{everything, layers},
        node_keys::{RESOURCE_KEYS, is_node_key},
        profile::Needed,
    },
    sts::{federation::possible_keys, origin, web_identity::built_in},
};

impl Question<'_> {
    /// Returns the rows for which [`Self::verdict`] would allow. The question's resource must be
    /// the [prefix](Rows::prefix) of the rows.
    ///
    /// # Errors
    /// When no filter is exact.
    pub fn plan(
        &self,
        identity: &Identity,
        profile: &Profile,
        mut rows: Rows,
    ) -> Result<Filter, PlanError> {
        let provided: Vec<_> =
            possible_keys(identity, profile.account()).map(|key| fold(&key)).collect();
        self.check_columns(&rows, &provided)?;
        // Every claim of an identity provider begins with its host name.
        let hosts = provided.iter().filter_map(|key| key.strip_suffix(":sub"));
        let hosts = hosts.filter(|host| host.contains(['.', ':', '/'])).map(|it| format!("{it}:*"));
        rows.add_absent(
            hosts.chain(built_in::KEY_PREFIXES.map(|it| format!("{it}*"))).collect::<Vec<_>>(),
        );
        rows.add_absent(provided);
        let empty = self.context.iter().filter(|(_, values)| values.is_empty());
        rows.add_absent(empty.map(|(key, _)| key.clone()).filter(|key| !key.ends_with('*')));
        if !profile.can_act {
            return Ok(Filter::None);
        }
        let asked = profile.asked();
        let context = &self.context(identity, &asked, Needed::ALL);
        if let Some(decision) = self.without_policies(identity, &asked, context) {
            return Ok(decision.is_allowed().into());
        }
        let session = self.session_layer(identity, &asked);
        let cached = profile.policies(self.now).map(|(_, sources)| sources.layers.clone());
        let own = cached.or_else(|| layers(identity, &asked.caller, self.now));
        // Whether a resource needs a policy of its own can depend on the row.
        let has_owner = self.owner.is_some() || self.resource_policy.is_some();
        let layers = Layers {
            session,
            resource: has_owner.then(|| self.resource_side(identity, &asked, context)),
            ..own.unwrap_or_else(|| Layers { identity: vec![everything()], ..Layers::default() })
        };
        if !rows.has_fixed_account() && (self.owner.is_some() || reads_account(&layers)) {
            return Err(PlanError::VariableAccount);
        }
        plan(&layers, self.action, &rows, context)
    }

    /// Refuses a column for a key whose value a check would take from elsewhere.
    fn check_columns(&self, rows: &Rows, provided: &[String]) -> Result<(), PlanError> {
        for key in rows.keys() {
            let mut claims = built_in::KEY_PREFIXES.iter().chain(&origin::KEY_PREFIXES);
            if is_derived(key)
                || is_node_key(key)
                || CREDENTIAL_KEYS.contains(&key)
                || claims.any(|prefix| key.starts_with(prefix))
                || provided.iter().any(|own| own == key)
            {
                return Err(PlanError::ReservedKey(key.to_owned()));
            }
            if self.context.iter().any(|(given, _)| fold(given) == key) {
                return Err(PlanError::AmbiguousKey(key.to_owned()));
            }
        }
        Ok(())
    }
}

/// Returns true if a policy uses a key that derives from the resource's account.
fn reads_account(layers: &Layers) -> bool {
    let mut documents = layers.sources().flat_map(|source| &source.alternatives);
    documents.any(|one| one.context_keys().keys().any(|key| RESOURCE_KEYS.contains(&key.as_str())))
}
