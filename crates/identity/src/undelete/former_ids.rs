//! An entity comes back with a new id, so it would escape each policy that restricts its old one.
//!
//! **Invariants.** The entity and such a policy never both exist without `force`, in whichever
//! order they come back. `force` does not pass a policy that the account can edit first.

use std::collections::BTreeSet;

use model::{KeyRef, UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind, Effect, Principal, RestrictedIds};
use wire::v1;

use super::step::Step;
use crate::{
    authz::effective::PolicyRef,
    recycle_bin::{entries::Bin, parts::Part},
    state::{
        entity::Entity,
        field::{self, AWS_POLICY, GUARD_RAIL, INLINE_POLICY, POLICY_VERSION, TRUST_POLICY},
        index::StoredDocument,
    },
};

/// A policy that restricts some ids.
#[derive(Debug)]
pub(super) struct Restriction {
    holder: UniqueId,
    tag: u16,
    /// Names the policy for people.
    label: String,
    ids: RestrictedIds,
}

impl Restriction {
    /// Returns the refusal of an entity whose id this policy of its own account restricts.
    pub(super) fn refusal(&self, bin: Bin<'_>, entity: UniqueId) -> Option<String> {
        let id = bin.ancestry(entity).find(|id| self.binds(*id))?;
        Some(format!("{}; edit that policy first", escape(&self.label, id)))
    }

    /// The inline policy of a user or role applies to no other principal.
    fn binds(&self, id: UniqueId) -> bool {
        let is_group = |id: UniqueId| id.kind() == Some(UniqueIdKind::Group);
        let is_of_another = self.tag == INLINE_POLICY.tag() && !is_group(self.holder);
        self.ids.contains(id) && (!is_of_another || is_group(id))
    }
}

impl Step<'_> {
    /// Refuses the creation of an entity whose former id a stored policy restricts. Also refuses it
    /// if a policy that applies to it has that id as a variable of a restriction.
    pub(super) fn check_stored_policies(&mut self, kind: UniqueIdKind, parts: &[Part]) {
        let (bin, old) = (self.bin, self.command.id);
        let holders = policy_holders(bin, parts);
        let mut comparing = comparing_in_bin(bin, (old, kind), parts, &holders);
        let former = Vec::from_iter(bin.ancestry(old));
        for (key, sides) in bin.identity.index().documents(&[]) {
            let Ok(slot) = KeyRef::from_bytes(key) else { continue };
            let is_shared = field::rules(slot.tag).is_organization_policy();
            let is_own = slot.account == bin.account && !is_shared;
            let is_foreign_trust = !is_own && slot.tag == TRUST_POLICY.tag();
            if !is_own && !is_shared && !is_foreign_trust {
                continue;
            }
            for stored in sides.iter().flatten() {
                let ids = RestrictedIds::of(&stored.document);
                let applies = if kind == UniqueIdKind::Group {
                    !is_foreign_trust
                } else {
                    holders.contains(&slot.id) || slot.tag == GUARD_RAIL.tag()
                };
                if applies && ids.has_variable_for(kind) {
                    comparing.get_or_insert_with(|| stored_label(bin, slot, &stored.message));
                }
                // The step binds only the account's own trust policies to the new id.
                let is_bound = |id| is_foreign_trust && denies_bound(stored, id);
                let Some(id) = former.iter().find(|id| ids.contains(**id) || is_bound(**id)) else {
                    continue;
                };
                let label = stored_label(bin, slot, &stored.message);
                if is_own {
                    let restriction = Restriction { holder: slot.id, tag: slot.tag, label, ids };
                    self.refuse(restriction.refusal(bin, old).unwrap_or_default());
                } else {
                    self.refuse_or_note(escape(&label, *id), "have that policy edited, or ");
                }
            }
        }
        if let Some(label) = comparing {
            let cause = format!(
                "{label} has a restriction with the unique id as a variable, and an undelete \
                 changes {old}"
            );
            self.refuse_or_note(cause, "to replace that id in your data afterwards, ");
        }
    }

    /// Refuses a policy that comes back and restricts the former id of its own holder, or of an
    /// entity that is back.
    pub(super) fn check_returning_policies(&mut self, parts: &[Part]) {
        let (bin, holder) = (self.bin, self.command.id);
        let all = parts.iter().filter_map(|part| returning(bin, holder, part));
        for restriction in all.filter(|it| !it.ids.is_empty()) {
            let Restriction { ids, label, .. } = &restriction;
            let returns = |id: &UniqueId| {
                let last = bin.latest(*id);
                let is_created = last == holder && self.command.linked.is_empty();
                last != *id || is_created || bin.planned.contains_key(&last)
            };
            let known = bin.planned.keys().chain([&holder]).chain(ids.listed()).copied();
            let binds = |id: &UniqueId| *id == holder || restriction.binds(*id);
            let escaping = known.filter(|id| ids.contains(*id)).filter(returns).find(binds);
            if let Some(id) = escaping {
                self.refuse_or_note(escape(label, id), "to edit that policy afterwards, ");
            }
            self.restrictions.push(restriction);
        }
    }

    fn refuse_or_note(&mut self, cause: String, remedy: &str) {
        self.refuse_unless_forced(&format!("{cause}; {remedy}"));
        self.shown.notes.extend(self.command.force.then_some(cause));
    }
}

fn escape(label: &str, id: UniqueId) -> String {
    format!("{label} restricts the unique id {id}, which an undelete changes")
}

/// Returns true if a `Deny` names an ARN that is bound to the id.
fn denies_bound(StoredDocument { document, message }: &StoredDocument, id: UniqueId) -> bool {
    let denying = document.statements().iter().filter(|it| it.effect() == Effect::Deny);
    let mut arns = denying.flat_map(|it| it.principals()).filter_map(Principal::bindable_arn);
    arns.any(|arn| message.bindings.iter().any(|it| it.arn == arn && it.unique_id == id.as_str()))
}

fn returning(bin: Bin<'_>, holder: UniqueId, part: &Part) -> Option<Restriction> {
    let (tag, kind) = (part.tag(), field::rules(part.tag()).document()?);
    let stored = <v1::Document as wire::Message>::decode(part.stored.value.as_deref()?).ok()?;
    let ids = RestrictedIds::of(&Document::parse(&stored.text, kind).ok()?);
    let label = label(tag, (&part.stored.qualifier, &stored), &bin.arn(holder));
    Some(Restriction { holder, tag, label, ids })
}

/// Returns the groups and managed policies that the parts lead to, with those groups' policies.
fn policy_holders(bin: Bin<'_>, parts: &[Part]) -> BTreeSet<UniqueId> {
    let direct = Vec::from_iter(parts.iter().filter_map(Part::target).map(|id| bin.latest(id)));
    let mut all = BTreeSet::from_iter(direct.iter().copied());
    for group in direct.into_iter().filter(|id| id.kind() == Some(UniqueIdKind::Group)) {
        let attached = bin.identity.read_all(&field::ATTACHMENT, bin.entity(group));
        all.extend(attached.iter().filter_map(|(id, _)| id.parse::<UniqueId>().ok()));
        if bin.planned.contains_key(&group) {
            all.extend(bin.parts(group).iter().filter_map(Part::target).map(|id| bin.latest(id)));
        }
    }
    all
}

/// Names a policy of the entity, or of a planned holder, that has its id as a variable.
fn comparing_in_bin(
    bin: Bin<'_>,
    (entity, kind): (UniqueId, UniqueIdKind),
    parts: &[Part],
    holders: &BTreeSet<UniqueId>,
) -> Option<String> {
    let find = |holder, parts: &[Part]| {
        let policies = parts.iter().filter(|part| !part.is(&TRUST_POLICY));
        let mut all = policies.filter_map(|part| returning(bin, holder, part));
        all.find(|it| it.ids.has_variable_for(kind)).map(|it| it.label)
    };
    let mut planned = holders.iter().filter(|id| bin.planned.contains_key(id));
    find(entity, parts).or_else(|| planned.find_map(|id| find(*id, &bin.parts(*id))))
}

/// Does not show the names of another account.
fn stored_label(bin: Bin<'_>, slot: KeyRef<'_>, stored: &v1::Document) -> String {
    let KeyRef { account, id, tag, qualifier } = slot;
    if tag == GUARD_RAIL.tag() {
        format!("the service control policy {qualifier}")
    } else if tag == AWS_POLICY.tag() {
        format!("the policy {}", PolicyRef::of(Entity { account, id }).arn(bin.identity))
    } else if account != bin.account {
        format!("a trust policy of account {account}")
    } else {
        label(tag, (qualifier, stored), &bin.arn(id))
    }
}

fn label(tag: u16, (qualifier, stored): (&str, &v1::Document), holder: &str) -> String {
    match field::rules(tag).document() {
        Some(DocumentKind::Trust) => format!("the trust policy of {holder}"),
        _ if tag == POLICY_VERSION.tag() => format!("version {qualifier} of {holder}"),
        _ if tag == INLINE_POLICY.tag() => format!("the inline policy {} of {holder}", stored.name),
        _ => format!("a policy of {holder}"),
    }
}
