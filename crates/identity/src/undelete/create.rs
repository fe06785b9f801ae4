//! Creates a deleted entity again, as an import of its former definition.
//!
//! **Invariants.** The import gets only the names of entities that the bin has found by id, so no
//! link leads to a namesake.

use model::{Entropy, Key, UniqueIdKind};
use policy::{Document, DocumentKind, Principal};
use sha2::{Digest as _, Sha256};
use wire::v1::{self, ImportMode};

use super::step::{CREATE, Step};
use crate::{
    Ctx, Error, Outcome, Reply,
    authority::revocation,
    directory::{UserKey, may_name_user},
    facts::fact::Fact,
    iam::role::put_trust,
    import::{self, ImportEntity},
    recycle_bin::{
        entries::{Entry, Presence},
        parts::{Fate, Part, slot},
    },
    state::{
        entity::Entity,
        field,
        index::bin_topics::{Topic, name_in},
    },
};

impl Step<'_> {
    pub(super) fn create(&mut self) -> Result<(), Error> {
        let (bin, old) = (self.bin, self.command.id);
        if bin.successor(old).is_some() {
            return Ok(());
        }
        CREATE.clone_into(&mut self.shown.change);
        let Some((deletion, kind)) = bin.deletion(old).zip(old.kind()) else {
            self.refuse("its deletion is in conflict, or no longer on record".to_owned());
            return Ok(());
        };
        let mut parts = bin.parts(old);
        bin.raced(old).iter().for_each(|(key, _)| self.report_raced(key, &mut parts));
        parts.retain(|part| self.comes_back(part, &deletion));
        self.note_leaver(&deletion);
        self.check_namesakes(&deletion, &parts);
        let mut trust = parts.iter().find_map(|part| part.value(&field::TRUST_POLICY));
        trust.iter_mut().for_each(|trust| _ = self.rebind(trust, |_| true));
        let mut entity = v1::ImportedEntity { arn: self.shown.arn.clone(), ..Default::default() };
        entity.disabled = kind == UniqueIdKind::User;
        parts.iter().for_each(|part| self.describe(&mut entity, part));
        self.check(kind, &entity, &parts);
        self.check_stored_policies(kind, &parts);
        self.check_returning_policies(&parts);
        self.check_neighbours(bin.entity(old), &parts);
        if !self.shown.refusal.is_empty() {
            return Ok(());
        }
        let entropy = &self.entropy_of_id(kind);
        let ctx = &Ctx { entropy, ..*self.ctx };
        let new = bin.entity(import::new_id(kind, ctx));
        self.move_denials(new.id)?;
        let command = ImportEntity { entity, mode: ImportMode::Create };
        if !bin.planned.is_empty() {
            let count = bin.planned.keys().filter(|id| id.kind() == Some(kind)).count();
            self.refuse(import::dry_run(bin.identity, ctx, &command, count)?.0.reason);
        } else if let Outcome::Write { writes, reply: Reply::ImportEntity(result) } =
            import::import(bin.identity, ctx, &command)?
        {
            self.refuse(result.reason);
            self.writes.include(writes);
            if bin.identity.merges_by_name() {
                let head = v1::Head { created_ms: deletion.stored.at_ms };
                self.writes.put(&field::HEAD, new.id, &head);
            }
            self.complete(new, &parts, trust.as_ref());
        }
        Ok(())
    }

    /// Derives the new id from the old one, so that two nodes bring back the same entity. An
    /// undelete after a rejected one gets another id.
    fn entropy_of_id(&self, kind: UniqueIdKind) -> Entropy {
        let (bin, old) = (self.bin, self.command.id);
        let of = |attempt: usize| Entropy::new(Sha256::digest(format!("{old} {attempt}")).into());
        let earlier = bin.entries(Topic::Life, old.as_str());
        let is_unused = |entropy: &Entropy| {
            let id = import::new_id(kind, &Ctx { entropy, ..*self.ctx });
            earlier.iter().all(|it| it.stored.successor != id.as_str())
        };
        let unused = (0..=earlier.len()).map(of).find(is_unused);
        unused.filter(|_| bin.identity.merges_by_name()).unwrap_or_else(|| self.ctx.entropy.clone())
    }

    /// Notes that a later user with this one's name or external id has left.
    fn note_leaver(&mut self, deletion: &Entry) {
        let is_user = self.command.id.kind() == Some(UniqueIdKind::User);
        let calls = self.bin.revocations(self.command.id).deactivations(deletion);
        if let Some((call, _)) = calls.iter().find(|(it, _)| is_user && it.is_of_namesake) {
            self.shown.notes.push(format!(
                "a later user with its name or external id was already disabled or deprovisioned, \
                 by {}",
                call.entry.origin()
            ));
        }
    }

    /// Refuses to bring back more access than a later entity with this name was left with.
    fn check_namesakes(&mut self, deletion: &Entry, returning: &[Part]) {
        if let Some(part) = self.bin.narrowed_on_namesake(self.command.id, deletion, returning) {
            let noun = field::rules(part.tag()).bin_noun().unwrap_or("default version");
            let name = part.target().map_or(part.stored.qualifier.clone(), |id| self.bin.arn(id));
            self.refuse_unless_forced(&format!(
                "a later entity with its name was given the {}, which may allow less; ",
                format!("{noun} {name}").trim_end()
            ));
        }
    }

    /// The bin lacks the value of a write that raced the deletion, and has the one before it.
    fn report_raced(&mut self, key: &Key, parts: &mut [Part]) {
        let (row, name) = (field::rules(key.field.tag), &*key.field.qualifier);
        if row.tag == field::USER_DISABLED.tag() {
            return self.note_disabled();
        }
        let stale = parts.iter_mut().filter(|it| slot(&it.stored) == (row.tag.into(), name));
        stale.filter(|_| row.is_bin_part()).for_each(|part| part.fate = Fate::Uncertain);
        let label = format!("{} {name}", row.bin_noun().unwrap_or("settings"));
        self.refuse_unless_forced(&format!(
            "a call that raced its deletion changed its {}, and that change is lost; ",
            label.trim_end()
        ));
    }

    fn note_disabled(&mut self) {
        let note = "it was already disabled when it was deleted".to_owned();
        if !self.shown.notes.contains(&note) {
            self.shown.notes.push(note);
        }
    }

    fn comes_back(&mut self, part: &Part, deletion: &Entry) -> bool {
        let is_current = part.removal.dot == deletion.dot;
        if part.is(&field::USER_DISABLED) {
            if is_current {
                self.note_disabled();
            }
        } else if part.is(&field::NAME) {
            let doubt = match &part.fate {
                Fate::Dismantled => {
                    self.take(part, None);
                    return false;
                }
                Fate::RemovedAgain(by) => format!("was also deleted or revoked by {}", by.origin()),
                Fate::Revoked | Fate::Uncertain => "was in conflict, or too large".to_owned(),
            };
            self.refuse_unless_forced(&format!("it {doubt}; "));
            self.shown.notes.push(format!("it {doubt}"));
        } else if is_current || !field::rules(part.tag()).is_verbatim() {
            return self.admit(part, part.removal.is_near(deletion));
        }
        false
    }

    /// Adds a part to the import's description.
    fn describe(&self, entity: &mut v1::ImportedEntity, part: &Part) {
        if let Some(target) = part.target() {
            let arn = self.bin.arn(target);
            let name = name_in(&arn).to_owned();
            if matches!(self.bin.presence(target), Presence::Planned(_)) {
                entity.planned.extend([arn.clone(), name.clone()]);
            }
            if part.is(&field::MEMBERSHIP) {
                entity.group_names.push(name);
            } else if part.is(&field::ATTACHMENT) {
                entity.attached_policy_arns.push(arn);
            } else if part.is(&field::BOUNDARY) {
                entity.boundary_arn = Some(arn);
            } else {
                entity.role_name = Some(name);
            }
        } else if let Some(v1::Document { name, text, .. }) = part.value(&field::INLINE_POLICY) {
            entity.documents.push(v1::NamedText { name, text });
        } else if let Some(v1::Document { text, .. }) = part.value(&field::POLICY_VERSION) {
            entity.documents.push(v1::NamedText { name: part.stored.qualifier.clone(), text });
        } else if let Some(v1::Tag { key, value }) = part.value(&field::TAG) {
            entity.tags.push(v1::NamedText { name: key, text: value });
        } else if let Some(v1::Document { text, .. }) = part.value(&field::TRUST_POLICY) {
            let document = Document::parse(&text, DocumentKind::Trust);
            let principals = document.iter().flat_map(Document::principals);
            entity.withheld_arns =
                principals.filter_map(Principal::bindable_arn).map(str::to_owned).collect();
            entity.trust_policy = text;
        } else if let Some(version) = part.value(&field::DEFAULT_VERSION) {
            entity.default_version = version.text;
        } else if let Some(description) = part.value(&field::DESCRIPTION) {
            entity.description = Some(description.text);
        } else if let Some(seconds) = part.value(&field::MAX_SESSION_DURATION) {
            entity.max_session_seconds = seconds.number.try_into().ok();
        }
    }

    fn check(&mut self, kind: UniqueIdKind, entity: &v1::ImportedEntity, parts: &[Part]) {
        let (identity, account) = (self.bin.identity, self.bin.account);
        if let Some(other) = identity.find(account, kind, name_in(&entity.arn)) {
            let other = identity.face(other).arn;
            self.refuse(format!("a new {other} has its name; rename or delete that"));
        }
        let own = parts.iter().find_map(|part| Some(part.value(&field::EXTERNAL_ID)?.text));
        let combined = || parts.iter().find_map(|part| part.value(&field::DIRECTORY_PROFILE));
        let key = own.or_else(|| Some(combined()?.external_id)).map(UserKey::ExternalId);
        if kind == UniqueIdKind::User && key.is_some_and(|it| may_name_user(identity, account, &it))
        {
            self.refuse("another user has its external id; delete that user".to_owned());
        }
        let has_default = entity.documents.iter().any(|it| it.name == entity.default_version);
        if kind == UniqueIdKind::Role && entity.trust_policy.is_empty()
            || kind == UniqueIdKind::Policy && !has_default
        {
            self.refuse("its document cannot come back; create it again instead".to_owned());
        }
    }

    /// Adds the writes that an import does not make.
    fn complete(&mut self, new: Entity, parts: &[Part], trust: Option<&v1::Document>) {
        let (identity, old) = (self.bin.identity, self.command.id);
        for part in parts {
            self.keep_end(new, part);
            if field::rules(part.tag()).is_verbatim() {
                let key = Key::new(new.account, new.id, part.tag(), &part.stored.qualifier);
                self.writes.put_bytes(&key, part.stored.value.clone().map(Into::into));
            }
        }
        if let Some(trust) = trust {
            put_trust(&mut self.writes, new.id, trust);
            // A provider's token names a role by its ARN, and may have been revoked.
            let mark = (&*field::SESSIONS_REVOKED, new.id.as_str());
            revocation::mark(&mut self.writes, identity, mark, self.ctx.now);
        }
        // A node that lacks the deletion can still restrict the old entity.
        self.writes.declare(old, Fact::Whole);
        (self.entry.entity, self.entry.successor) = (old.to_string(), new.id.to_string());
    }
}
