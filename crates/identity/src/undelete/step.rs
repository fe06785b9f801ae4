//! One transaction of an undelete. It concerns one entity, and the fields that this entity holds.
//!
//! **Invariants.** A step brings an entity's permissions and its restrictions back together. A
//! concurrent removal of a returning part or a restriction, under any id or name, doubts the step.

use std::collections::BTreeSet;

use data_encoding::HEXLOWER;
use model::{Timestamp, UniqueId};
use sha2::{Digest as _, Sha256};
use wire::v1::{self, BinCause};

use super::{demand_reading, former_ids::Restriction};
use crate::{
    Ctx, Error, Merged, Outcome, Reply,
    call::writes::Writes,
    facts::fact::Fact,
    iam::timed::Link,
    recycle_bin::{
        entries::{self, Bin, Presence, any_member},
        parts::{Fate, Part},
        restrictions::trust_denies,
    },
    state::{entity::Entity, field, index::bin_topics::Topic},
};

pub(super) const CREATE: &str = "create";
pub(super) const LINK: &str = "link";
pub(super) const NONE: &str = "none";

/// Creates a deleted entity again, or gives an existing one its links to entities that came back.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Undelete {
    /// The id that the entity had at the deletion.
    pub id: UniqueId,
    /// The former ids of the entities to link it to. Empty for a creation.
    pub linked: BTreeSet<UniqueId>,
    /// Accepts the loss of a restriction, and a second deletion.
    pub force: bool,
    /// If set, the step is refused unless it makes the previewed change.
    pub fingerprint: Option<String>,
}

pub(super) struct Step<'a> {
    pub(super) bin: Bin<'a>,
    pub(super) ctx: &'a Ctx<'a>,
    pub(super) command: &'a Undelete,
    pub(super) shown: v1::UndeleteStep,
    pub(super) writes: Writes,
    /// Records that the entity and its links came back.
    pub(super) entry: v1::BinEntry,
    /// True if a link that comes back restricts the entity.
    pub(super) restricts: bool,
    /// The policies that come back and restrict an id.
    pub(super) restrictions: Vec<Restriction>,
    hash: Sha256,
}

impl Undelete {
    /// Returns the step that creates a deleted entity again.
    pub fn new(id: UniqueId) -> Self {
        Self { id, linked: BTreeSet::new(), force: false, fingerprint: None }
    }
}

/// Describes the change that a step would make now.
///
/// # Errors
/// When the caller may not read the bin.
pub fn rehearse(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    command: &Undelete,
) -> Result<v1::UndeleteStep, Error> {
    demand_reading(identity, ctx)?;
    Ok(Step::run(Bin::new(identity, ctx.caller.account), ctx, command).0.shown)
}

pub(crate) fn undelete(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    command: &Undelete,
) -> Result<Outcome, Error> {
    demand_reading(identity, ctx)?;
    let (mut step, result) = Step::run(Bin::new(identity, ctx.caller.account), ctx, command);
    result?;
    let is_other = command.fingerprint.as_ref().is_some_and(|it| *it != step.shown.fingerprint);
    if step.shown.change != NONE && is_other {
        step.refuse("its parts have changed since the preview; preview it again".to_owned());
    }
    let mut writes = Vec::new();
    if step.shown.change != NONE && step.shown.refusal.is_empty() {
        match command.linked.is_empty() {
            true => step.depend_on(step.bin.addresses(command.id)),
            false => step.depend_on_restrictions(command.id),
        }
        step.writes.include(entries::store(identity, ctx, &step.entry, ""));
        writes = step.writes.finish();
    }
    Ok(Outcome::Write { writes, reply: Reply::Undelete(Box::new(step.shown)) })
}

impl<'a> Step<'a> {
    /// Also returns the error that an IAM call would get for the same change.
    pub(super) fn run(
        bin: Bin<'a>,
        ctx: &'a Ctx<'a>,
        command: &'a Undelete,
    ) -> (Self, Result<(), Error>) {
        let shown = v1::UndeleteStep {
            id: command.id.to_string(),
            arn: bin.arn(command.id),
            change: NONE.to_owned(),
            linked_ids: command.linked.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        let entry = v1::BinEntry { cause: BinCause::Undelete.into(), ..Default::default() };
        let (writes, hash) = (Writes::new(bin.account), Sha256::new_with_prefix(&shown.id));
        let (restricts, restrictions) = Default::default();
        let mut step =
            Self { bin, ctx, command, shown, writes, entry, restricts, restrictions, hash };
        let result = if command.linked.is_empty() { step.create() } else { step.link() };
        let hash: [u8; 32] = step.hash.finalize_reset().into();
        step.shown.fingerprint = HEXLOWER.encode(&hash[..16]);
        (step, result)
    }

    /// Returns true if the part comes back. Otherwise it notes the reason. If `is_needed`, the loss
    /// of a restriction refuses the step.
    pub(super) fn admit(&mut self, part: &Part, is_needed: bool) -> bool {
        let (bin, label) = (self.bin, self.label(part));
        let is_missing = part.target().is_some_and(|id| bin.presence(id) == Presence::Missing);
        let has_ended = part.grant().is_some_and(|grant| grant.ends_ms <= self.ctx.now.ms());
        let reason = match &part.fate {
            Fate::Revoked => format!("it was revoked by {}", part.removal.origin()),
            Fate::RemovedAgain(entry) => format!("it was also removed by {}", entry.origin()),
            Fate::Uncertain => "it was in conflict, or too large to keep".to_owned(),
            Fate::Dismantled if is_missing => "it is deleted or in conflict".to_owned(),
            // Only the leader's removal lifts the denies of an ended grant.
            Fate::Dismantled if has_ended && !bin.restricts(part) => "the grant ended".to_owned(),
            Fate::Dismantled => {
                self.take(part, label);
                return true;
            }
        };
        let label = label.unwrap_or_else(|| "a setting".to_owned());
        self.shown.notes.push(format!("{label} stays removed: {reason}"));
        if part.is_needed || is_needed && !matches!(part.fate, Fate::Revoked) && bin.restricts(part)
        {
            let remedy = if is_missing {
                "select both in one undelete, or "
            } else if self.command.linked.is_empty() {
                ""
            } else {
                "put that back first, or "
            };
            self.refuse_unless_forced(&format!("it may gain access without {label}; {remedy}"));
        }
        false
    }

    /// Moves the wanted bindings of a trust policy to the entities that came back. Returns true if
    /// it moves any.
    pub(super) fn rebind(
        &mut self,
        trust: &mut v1::Document,
        is_wanted: impl Fn(UniqueId) -> bool,
    ) -> bool {
        let noun = if trust_denies(trust) { "trust statements on" } else { "trust in" };
        let before = self.shown.restores.len();
        for binding in &mut trust.bindings {
            let Some(old) = binding.unique_id.parse().ok().filter(|id| is_wanted(*id)) else {
                continue;
            };
            match self.bin.presence(old) {
                Presence::Live(new) if new.id != old => binding.unique_id = new.id.to_string(),
                Presence::Planned(_) => {}
                Presence::Live(_) | Presence::Missing => continue,
            }
            self.hash.update(old.as_str());
            self.shown.restores.push(format!("{noun} {}", self.bin.arn(old)));
            self.shown.linked_arns.push(self.bin.arn(old));
        }
        self.shown.restores.len() > before
    }

    /// Gives a link that came back its former end.
    pub(super) fn keep_end(&mut self, holder: Entity, part: &Part) {
        if let Some((grant, target)) = part.grant().zip(part.target()) {
            Link { holder, target: self.bin.latest(target) }.put(&mut self.writes, &grant);
        }
    }

    /// Keeps the first refusal.
    pub(super) fn refuse(&mut self, reason: String) {
        if self.shown.refusal.is_empty() {
            self.shown.refusal = reason;
        }
    }

    pub(super) fn refuse_unless_forced(&mut self, start: &str) {
        if !self.command.force {
            self.refuse(format!("{start}force the undelete to accept that"));
        }
    }

    pub(super) fn take(&mut self, part: &Part, label: Option<String>) {
        let (bin, stored) = (self.bin, &part.stored);
        self.hash.update(wire::Message::encode_length_delimited_to_vec(stored));
        self.shown.restores.extend(label.map(|label| match part.lead_ms / 60_000 {
            0 => label,
            minutes => format!("{label} (removed {minutes} min before the deletion)"),
        }));
        if let Some(dot) = part.source().filter(|dot| !bin.identity.doubts().is_stable(dot)) {
            bin.identity
                .with_footprint(|footprint| _ = footprint.sources.insert((dot.actor, dot.counter)));
        }
        let Some(target) = part.target() else { return };
        self.shown.linked_arns.push(bin.arn(target));
        self.entry.parts.push(v1::BinPart { value: None, source: None, ..stored.clone() });
        if part.is(&field::MEMBERSHIP) {
            self.depend_on(bin.addresses(target).iter().map(|group| any_member(group)));
        }
    }

    pub(super) fn depend_on(&mut self, holders: impl IntoIterator<Item = String>) {
        for holder in holders {
            let marker = Topic::Holder.marker(self.bin.account, &holder);
            self.writes.declare(marker, Fact::Whole);
        }
    }

    /// Names a part. A preview does not list settings such as the description.
    pub(super) fn label(&self, part: &Part) -> Option<String> {
        let noun = field::rules(part.tag()).bin_noun()?;
        let name = (part.target().map(|id| self.bin.arn(id)))
            .or_else(|| Some(part.value(&field::INLINE_POLICY)?.name))
            .or_else(|| Some(part.value(&field::TAG)?.key))
            .filter(|name| !name.is_empty())
            .unwrap_or_else(|| part.stored.qualifier.clone());
        let end = part.grant().map(|it| format!("until {}", Timestamp::from_ms(it.ends_ms)));
        Some(format!("{noun} {name} {}", end.unwrap_or_default()).trim_end().to_owned())
    }
}
