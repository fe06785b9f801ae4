//! Asks a question for all rows of a table at once.
//!
//! **Invariants.** A plan gets the layers and the context that the check of each row would get,
//! apart from the keys that have a column. So a column cannot set a key that a check would ignore.

use model::fold;
use policy::{
    Context, Layers,
    plan::{Filter, PlanError, Rows, plan},
};

use super::{Question, is_of_credential, is_of_principal};
use crate::{
    Profile, Reader,
    authz::{
        check::Asked,
        effective::{everything, layers},
        node_keys::{RESOURCE_KEYS, is_node_key},
        profile::Needed,
    },
    sts::{federation::possible_keys, provider_claims},
};

impl Question<'_> {
    /// Returns the rows for which [`Self::verdict`] would allow. The question's resource must be
    /// the [prefix](Rows::prefix) of the rows.
    ///
    /// # Errors
    /// When no filter is exact.
    pub fn plan(
        &self,
        identity: &dyn Reader,
        profile: &Profile,
        mut rows: Rows,
    ) -> Result<Filter, PlanError> {
        let provided: Vec<_> =
            possible_keys(identity, profile.account()).map(|key| fold(&key)).collect();
        self.check_columns(&rows, &provided)?;
        let claims = provider_claims::patterns(identity, profile.account());
        let is_claim =
            |key: &&str| claims.iter().any(|it| key.starts_with(it.trim_end_matches('*')));
        if let Some(key) = rows.keys().find(is_claim) {
            return Err(PlanError::ReservedKey(key.to_owned()));
        }
        rows.add_absent(claims.into_iter().chain(provided));
        rows.add_absent(self.empty_keys().map(str::to_owned));
        if rows.may_be_assumed(self.action) {
            return Err(PlanError::TrustPolicy);
        }
        if !profile.can_act {
            return Ok(Filter::None);
        }
        let asked = profile.asked();
        let context = &self.shared_context(identity, &asked, &rows);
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

    /// Returns the keys that are equal for all rows.
    pub(super) fn shared_context(
        &self,
        identity: &dyn Reader,
        asked: &Asked,
        rows: &Rows,
    ) -> Context {
        // The context must leave the keys that have a column to the rows.
        let mapped = rows.keys().filter(|key| !key.ends_with('*')).map(str::to_owned);
        let absent_keys = &Vec::from_iter(mapped.chain(self.absent_keys.iter().cloned()));
        Question { absent_keys, ..*self }.context(identity, asked, Needed::ALL)
    }

    /// Refuses a column for a key whose value a check would take from elsewhere.
    fn check_columns(&self, rows: &Rows, provided: &[String]) -> Result<(), PlanError> {
        for key in rows.keys() {
            if is_of_principal(key)
                || is_node_key(key)
                || is_of_credential(key)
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
