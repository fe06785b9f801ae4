//! The facts from which a finding gets its id.
//!
//! **Invariants.** They cover the principals, groups and policies that a principal may obtain
//! directly, not only the reported path. So an accepted path does not hide a newer one.

use std::collections::{BTreeMap, BTreeSet};

use data_encoding::HEXLOWER;
use policy::{Document, Source};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use super::{
    call::{BOUNDARY, POLICY_KEY},
    world::World,
};
use crate::{
    analysis::{Step, subject::Subject},
    authz::effective::group_layers,
    state::entity::Entity,
};

impl World<'_> {
    /// Returns a text that changes with the cause of an escalation. `known` caches its parts.
    pub(super) fn cause(
        &mut self,
        subject: &Subject,
        steps: &[Step],
        known: &mut BTreeMap<Entity, String>,
    ) -> String {
        self.start(&[subject]);
        let (search, identity) = (self.search, &self.draft.identity);
        let mut facts = BTreeSet::from([self.digest("", subject.layers.sources())]);
        let victims = search.pools.iter().flat_map(|pool| self.victims(pool));
        for (_, victim) in victims.filter_map(|it| search.distances.get(&it)) {
            let sources =
                victim.layers.sources().chain(victim.trust.iter().map(|it| &it.policy.source));
            facts.insert(
                known
                    .entry(victim.entity)
                    .or_insert_with(|| self.digest(victim.arn.as_str(), sources))
                    .clone(),
            );
        }
        for group in self.targets("iam:AddUserToGroup") {
            let digest =
                || self.digest("", &group_layers(identity, group, self.draft.now).identity);
            facts.insert(known.entry(group).or_insert_with(digest).clone());
        }
        for (arn, _) in [POLICY_KEY, BOUNDARY].into_iter().flat_map(|key| self.policies(key)) {
            let source =
                arn.may_find(identity, search.account.id).map(|it| it.as_attached(identity));
            facts.insert(self.digest("", &source));
        }
        steps
            .iter()
            .map(|step| format!("{} {}\n", step.action, step.resource))
            .chain(facts)
            .collect()
    }

    /// Returns a hash of the statements about the search's actions, or nothing if there are none.
    fn digest<'s>(&self, name: &str, sources: impl IntoIterator<Item = &'s Source>) -> String {
        let mut all = BTreeSet::new();
        for document in sources.into_iter().flat_map(|source| &source.alternatives) {
            let actions = self.search.judge.actions_in(document);
            let texts = actions
                .iter()
                .any(|own| *own != 0)
                .then(|| canonical(document, &["Sid", "Principal"]));
            all.extend(
                texts.into_iter().flatten().zip(&*actions).filter(|it| *it.1 != 0).map(|it| it.0),
            );
        }
        if all.is_empty() {
            String::new()
        } else {
            format!("{name}{}", HEXLOWER.encode(&Sha256::digest(String::from_iter(all))))
        }
    }
}

/// Returns each statement as compact JSON, without some elements.
pub(in crate::analysis) fn canonical(document: &Document, omitted: &[&str]) -> Vec<String> {
    let whole: Value = serde_json::from_str(document.text()).unwrap_or_default();
    let Some(all) = whole.get("Statement") else {
        return vec![document.text().to_owned(); document.statements().len()];
    };
    let text = |statement: &Value| {
        let elements = statement.as_object().into_iter().flatten();
        let kept =
            BTreeMap::from_iter(elements.filter(|(name, _)| !omitted.contains(&name.as_str())));
        kept.iter().map(|(name, value)| format!("{name}:{value},")).collect()
    };
    all.as_array().map_or(std::slice::from_ref(all), Vec::as_slice).iter().map(text).collect()
}
