//! Imports a trust policy, which may name principals that this cluster lacks.
//!
//! **Invariants.** The text is stored unchanged. A missing user or role stays unbound, so an
//! `Allow` gives it nothing and a `Deny` still applies to its name. A later import may add a
//! binding, but only an update moves one to another principal. The text that the role shows stands
//! for the stored one, and moves no binding.

use std::collections::BTreeSet;

use model::{Arn, UniqueIdKind};
use policy::{Document, DocumentKind, Principal, RestrictedIds};
use wire::v1::{self, ImportMode};

use super::{Edit, Fault, Job, malformed, same_json};
use crate::{
    Merged, Quota,
    authz::authorize::{Extra, find_arn},
    iam::{
        role::{put_trust, shown_trust},
        service_linked_role::is_linked,
    },
    recycle_bin::entries::Bin,
    state::{
        entity::{Entity, arn_word},
        field::TRUST_POLICY,
    },
    sts::web_identity::built_in::check_supported,
};

impl Edit<'_> {
    pub(super) fn trust(&mut self, path: &str) -> Result<(), Fault> {
        let Job { identity, wanted, .. } = self.job;
        let parse = |text: &str| {
            Document::parse(text, DocumentKind::Trust)
                .map_err(|error| malformed("the trust policy", &error))
        };
        let mut document = parse(&wanted.trust_policy)?;
        self.limit(Quota::TrustPolicySize, document.chars())?;
        // Service control policies do not bind a service-linked role, so no caller may assume one.
        if is_linked(path) && !document.principals().all(|one| matches!(one, Principal::Service(_)))
        {
            return Err(Fault::Rejected(
                "a service-linked role can trust only services".to_owned(),
            ));
        }
        self.result.warnings.extend(check_supported(&document).err().map(|why| why.to_string()));
        self.result.warnings.extend(document.principals().filter_map(|one| warning(identity, one)));

        let stored = identity.read(&TRUST_POLICY, self.entity);
        let mut kept: BTreeSet<&str> = wanted.withheld_arns.iter().map(String::as_str).collect();
        if let Some(stored) = stored.must() {
            let moved = shown_trust::moved(identity, stored);
            if !moved.is_empty() && same_json(&shown_trust::text(identity, stored), document.text())
            {
                document = parse(&stored.text)?;
                kept.extend(moved.into_keys());
            }
        }
        let text = document.text().to_owned();
        let stored = stored.must().filter(|stored| same_json(&stored.text, &text));
        let before = stored.map_or(&[][..], |stored| &stored.bindings);
        let bindings = bind(identity, &document, &kept, before);
        let arns = document.principals().filter_map(Principal::bindable_arn);
        let unbound = arns.filter(|arn| bindings.iter().all(|binding| binding.arn != *arn));
        self.result.unbound_arns = unbound.map(str::to_owned).collect();
        if stored.is_none() || before.iter().any(|binding| !bindings.contains(binding)) {
            self.differences.insert("trust policy");
        } else if before.len() == bindings.len() {
            self.writes.reassert_of(identity, &TRUST_POLICY, self.entity.id, "");
            return Ok(());
        }
        if stored.is_none() && self.job.mode == ImportMode::Update {
            check_undeleted(Bin::new(identity, self.entity.account), &document)?;
        }
        if !self.is_new {
            self.demand("iam:UpdateAssumeRolePolicy", Extra::new())?;
        }
        let trust = v1::Document { text, bindings, ..Default::default() };
        put_trust(&mut self.writes, self.entity.id, &trust);
        Ok(())
    }
}

/// Binds the principals that exist. A deleted, renamed or `kept` one keeps its earlier binding.
fn bind(
    identity: &dyn Merged,
    document: &Document,
    kept: &BTreeSet<&str>,
    before: &[v1::Binding],
) -> Vec<v1::Binding> {
    let bound = document.bind_principals(|arn| {
        let found = find_arn(identity, &arn.parse().ok()?).filter(|_| !kept.contains(arn));
        match found.filter(|(one, _)| identity.can_act(*one)) {
            Some((entity, _)) => Some(entity.id),
            None => before.iter().find(|binding| binding.arn == arn)?.unique_id.parse().ok(),
        }
    });
    bound.into_iter().map(|(arn, id)| v1::Binding { arn, unique_id: id.to_string() }).collect()
}

/// An export shows a deleted principal by its id. After an undelete, a `Deny` of that id misses it.
fn check_undeleted(bin: Bin<'_>, document: &Document) -> Result<(), Fault> {
    let restricted = RestrictedIds::of(document);
    match restricted.listed().iter().find(|id| bin.latest(**id) != **id) {
        Some(id) => Err(Fault::Rejected(format!(
            "the trust policy restricts the unique id {id}, which an undelete has changed; name \
             that principal by its ARN"
        ))),
        None => Ok(()),
    }
}

fn warning(identity: &dyn Merged, principal: &Principal) -> Option<String> {
    if let Principal::UniqueId(id) = principal {
        let exists = |account| identity.may_exist(Entity { account, id: *id });
        let is_unknown =
            !identity.without_copying(|| identity.index().account_of(*id).is_some_and(exists));
        return is_unknown.then(|| format!("the trust policy names the deleted principal {id}"));
    }
    let Principal::Federated(provider) = principal else { return None };
    let arn: Arn = provider.parse().ok()?;
    let (word, name) = arn.resource().split_once('/')?;
    let kinds = [UniqueIdKind::OidcProvider, UniqueIdKind::SamlProvider];
    let kind = kinds.into_iter().find(|kind| arn_word(*kind) == word)?;
    let is_missing = identity.find(arn.account().parse().ok()?, kind, name).is_none();
    is_missing.then(|| format!("a dump holds no identity providers; create {arn} to use the role"))
}
