//! Finds the parts without which an entity would have more access than it had.
//!
//! **Invariants.** A part that cannot be read counts as one that both allows and denies.

use std::{collections::BTreeMap, rc::Rc};

use crdt::Dot;
use model::{UniqueId, UniqueIdKind};
use policy::{Document, DocumentKind, Effect};
use serde_json::Value;
use wire::v1;

use super::{
    entries::{Bin, Entry},
    parts::{DISMANTLING_MS_MAX, Fate, Part},
    record, twins,
};
use crate::{
    authz::effective::PolicyRef,
    call::writes::Writes,
    merge::revocations::access::{has, text_has},
    state::{entity::Entity, field},
};

impl Bin<'_> {
    /// Returns true if the holder may have more access without the part.
    pub(crate) fn restricts(self, part: &Part) -> bool {
        // A condition of a `Deny` can read a tag.
        part.is(&field::BOUNDARY) || part.is(&field::TAG) || self.may_have(part, Effect::Deny)
    }

    /// Marks each restriction that any author removed after a wanted permission, or shortly before
    /// it, or by a doubted call. One that allows nothing comes back, because that undoes no
    /// revocation.
    pub(crate) fn keep_restrictions(self, parts: &mut [Part], is_wanted: impl Fn(&Part) -> bool) {
        let wanted = parts.iter().filter(|it| matches!(it.fate, Fate::Dismantled) && is_wanted(it));
        let allowing = wanted.filter(|part| self.may_have(part, Effect::Allow));
        let removals: Vec<_> = allowing.map(|part| Rc::clone(&part.removal)).collect();
        for part in parts.iter_mut() {
            let at_ms = part.removal.stored.at_ms;
            let is_invalid = part.removal.is_doubted
                && !self
                    .identity
                    .doubts()
                    .is_authorized(self.identity.contents(), &part.removal.dot);
            if part.is(&field::TAG) && !(is_invalid && matches!(part.fate, Fate::Revoked)) {
                continue;
            }
            let was_beside = removals.iter().any(|it| {
                is_invalid
                    || !it.follows(&part.removal)
                    || it.stored.at_ms.abs_diff(at_ms) <= DISMANTLING_MS_MAX
            });
            let had_ended = part.grant().is_some_and(|grant| grant.ends_ms <= at_ms);
            part.is_needed = was_beside && !had_ended && self.restricts(part);
            if part.is_needed
                && matches!(part.fate, Fate::Revoked)
                && self.is_certain(part)
                && !part.is(&field::TAG)
                && !self.may_have(part, Effect::Allow)
            {
                part.fate = Fate::Dismantled;
            }
        }
    }

    /// Returns a restriction that a later namesake had, or a document that it had in place of a
    /// returning one. A call may have revoked access with it.
    pub(crate) fn narrowed_on_namesake(
        self,
        id: UniqueId,
        deletion: &Entry,
        returning: &[Part],
    ) -> Option<Part> {
        let record = self.revocations(id);
        let removals = record.all().filter(|it| it.is_of_namesake);
        let holders =
            removals.filter_map(|it| Some((it.part.holder.parse().ok()?, Rc::clone(&it.entry))));
        let holders = holders.filter(|(holder, _)| self.deletion(*holder).is_some());
        let later = holders.chain(self.former_holders(id)).filter(|it| !deletion.follows(&it.1));
        let meaning = |part: &Part, all: &[Part]| {
            let version = part.value(&field::DEFAULT_VERSION).and_then(|default| {
                let mut named = all.iter().filter(|it| it.stored.qualifier == default.text);
                named.find_map(|it| it.value(&field::POLICY_VERSION))
            });
            let document = (part.value(&field::INLINE_POLICY))
                .or_else(|| part.value(&field::TRUST_POLICY))
                .or(version);
            let json = document.and_then(|it| serde_json::from_str::<Value>(&it.text).ok());
            (json, part.target().map(|id| self.arn(id)), part.value(&field::TAG))
        };
        let narrows = |part: &Part, all: &[Part]| {
            let (mut own, its) =
                (returning.iter().filter(|it| it.tag() == part.tag()), meaning(part, all));
            let replaces = its.0.is_some()
                && own.clone().any(|it| it.stored.qualifier == part.stored.qualifier);
            (replaces || self.restricts(part)) && own.all(|it| meaning(it, returning) != its)
        };
        BTreeMap::from_iter(later).into_iter().find_map(|(namesake, entry)| {
            let (mut parts, creation) = self.last_parts(namesake, &entry);
            // The call that created the namesake revoked nothing.
            let is_later = |it: &Part| creation.is_none() || it.source() != creation;
            let at = parts.iter().position(|it| is_later(it) && narrows(it, &parts))?;
            Some(parts.swap_remove(at))
        })
    }

    /// Returns the parts that an entity has or had at its deletion, and the call that created it.
    fn last_parts(self, id: UniqueId, entry: &Rc<Entry>) -> (Vec<Part>, Option<Dot>) {
        if self.deletion(id).is_none() {
            let present = record::present_parts(self.identity, self.entity(id)).into_iter();
            return (present.map(|it| Part::new(it, entry)).collect(), None);
        }
        let mut parts = self.parts(id);
        parts.retain(|it| !matches!(it.fate, Fate::Revoked));
        let creation = parts.iter().find(|it| it.is(&field::NAME)).and_then(Part::source);
        (parts, creation)
    }

    /// Writes again each restriction of an existing holder that would come back after its removal.
    /// A concurrent removal is then a conflict, in which the restriction still applies.
    pub(crate) fn reassert_restrictions(self, holder: Entity, writes: &mut Writes) {
        let identity = self.identity;
        let only_denies = |has: &dyn Fn(Effect) -> bool| has(Effect::Deny) && !has(Effect::Allow);
        for (name, sides) in identity.documents(&field::INLINE_POLICY, holder) {
            if only_denies(&|effect| sides.iter().flatten().any(|it| has(&it.document, effect))) {
                writes.reassert_of(identity, &field::INLINE_POLICY, holder.id, &name);
            }
        }
        for link in field::tenures() {
            for (target, _) in identity.read_all(link, holder) {
                let restricts = |id| only_denies(&|effect| self.target_may_have(id, effect));
                if target.parse().is_ok_and(restricts) {
                    writes.reassert_of(identity, link, holder.id, &target);
                }
            }
        }
        writes.reassert_of(identity, &field::BOUNDARY, holder.id, "");
    }

    /// Returns the roles whose trust policy has a `Deny`, and is bound to this id.
    pub(crate) fn denying_roles(self, id: UniqueId) -> Vec<Entity> {
        let roles = self.identity.index().heads(self.account, UniqueIdKind::Role);
        let denies = |role: &Entity| {
            let mut sides =
                self.identity.document(&field::TRUST_POLICY, *role, "").iter().flatten();
            sides.any(|side| {
                has(&side.document, Effect::Deny)
                    && side.message.bindings.iter().any(|it| it.unique_id == id.as_str())
            })
        };
        roles.map(|role| self.entity(role)).filter(denies).collect()
    }

    pub(crate) fn may_have(self, part: &Part, effect: Effect) -> bool {
        if field::rules(part.tag()).can_end() {
            return part.target().is_none_or(|target| self.target_may_have(target, effect));
        }
        part.is(&field::INLINE_POLICY)
            && (part.source().is_none() || text_has(part.value(&field::INLINE_POLICY), effect))
    }

    /// Returns true unless a group or policy is known to have no statement with the effect.
    pub(crate) fn target_may_have(self, id: UniqueId, effect: Effect) -> bool {
        let latest = self.entity(self.latest(id));
        let mut all = twins::of(self.identity, latest).into_iter().chain([latest]);
        all.any(|entity| self.itself_may_have(entity, effect))
    }

    fn itself_may_have(self, entity @ Entity { id, .. }: Entity, effect: Effect) -> bool {
        let identity = self.identity;
        let is_group = id.kind() == Some(UniqueIdKind::Group);
        if self.deletion(entity.id).is_some() {
            let mut parts = self.parts(entity.id);
            parts.retain(|part| part.is_needed || !matches!(part.fate, Fate::Revoked));
            if is_group {
                return parts.iter().any(|part| self.may_have(part, effect));
            }
            parts.retain(|part| matches!(part.fate, Fate::Dismantled));
            let default = parts.iter().find_map(|part| part.value(&field::DEFAULT_VERSION));
            parts.retain(|it| default.as_ref().is_some_and(|id| id.text == it.stored.qualifier));
            return text_has(parts.iter().find_map(|it| it.value(&field::POLICY_VERSION)), effect);
        }
        if !is_group {
            let documents = PolicyRef::of(entity).documents(identity);
            return documents.is_empty() || documents.iter().any(|document| has(document, effect));
        }
        let inline = identity.documents(&field::INLINE_POLICY, entity);
        let attached = identity.read_all(&field::ATTACHMENT, entity);
        let policy_has =
            |id: &str| id.parse().ok().is_none_or(|id| self.target_may_have(id, effect));
        !identity.may_exist(entity)
            || inline.iter().flat_map(|it| &it.1).flatten().any(|it| has(&it.document, effect))
            || attached.iter().any(|(id, _)| policy_has(id))
    }
}

pub(crate) fn trust_denies(trust: &v1::Document) -> bool {
    Document::parse(&trust.text, DocumentKind::Trust).ok().is_none_or(|it| has(&it, Effect::Deny))
}
