//! Tells the parts that a deletion took from those that were revoked.
//!
//! **Invariants.** Causal order decides which removal came last. Clocks only limit how long one
//! author's dismantling can take.

use std::{collections::BTreeMap, rc::Rc};

use crdt::{Dot, NodeId};
use model::{Key, Timestamp, UniqueId};
use policy::Effect;
use wire::{
    Message,
    v1::{self, BinCause},
};

use super::{
    entries::{Bin, Entry},
    revocations::{Removal, Revocations},
};
use crate::state::{
    field::{self, Field},
    index::bin_topics::Topic,
};

/// The longest time from the removal of a part to the deletion that it prepares.
pub(crate) const DISMANTLING_MS_MAX: u64 = 30 * 60_000;

/// The last value that one of an entity's fields had.
pub(crate) struct Part {
    pub(crate) stored: v1::BinPart,
    pub(crate) removal: Rc<Entry>,
    pub(crate) fate: Fate,
    /// True if an undelete that is not doubted has brought it back before.
    pub(crate) has_returned: bool,
    /// True for a restriction that applied beside a permission which comes back.
    pub(crate) is_needed: bool,
    /// The time from its removal to the deletion.
    pub(crate) lead_ms: u64,
}

pub(super) struct Dismantling {
    deletion: Rc<Entry>,
    additions: Vec<Dot>,
}

pub(crate) enum Fate {
    /// It went with the deletion of its holder or its target, or it is a needed restriction.
    Dismantled,
    /// Its removal was no part of a deletion.
    Revoked,
    /// It went with a deletion, and this later or concurrent call removed it too.
    RemovedAgain(Rc<Entry>),
    /// It went with a deletion, but the value was in conflict, doubted or too large.
    Uncertain,
}

impl Entry {
    /// Returns true if one author made both calls within the time of one dismantling.
    pub(crate) fn is_near(&self, other: &Self) -> bool {
        self.stored.author == other.stored.author
            && self.stored.at_ms.abs_diff(other.stored.at_ms) <= DISMANTLING_MS_MAX
    }

    /// Returns the author and the time, in words.
    pub(crate) fn origin(&self) -> String {
        format!("{} at {}", self.stored.author, Timestamp::from_ms(self.stored.at_ms))
    }

    fn prepares(&self, deletion: &Self) -> bool {
        let can_prepare = match self.stored.cause() {
            BinCause::Revocation | BinCause::Undelete => false,
            BinCause::IamCall => deletion.stored.cause() == BinCause::Deletion,
            // A directory that leaves other memberships to the deletion was not preparing it.
            BinCause::DirectoryUpdate => {
                deletion.stored.parts.iter().all(|it| it.tag != u32::from(field::MEMBERSHIP.tag()))
            }
            BinCause::Deletion | BinCause::DeletionWithParts => true,
        };
        can_prepare && deletion.follows(self) && self.is_near(deletion)
    }
}

impl Dismantling {
    /// A dismantling adds nothing. A part that went before another one came never applied with it.
    pub(super) fn includes(&self, removal: &Entry) -> bool {
        removal.prepares(&self.deletion) && self.additions.iter().all(|dot| removal.has_seen(dot))
    }
}

impl Part {
    pub(super) fn new(stored: v1::BinPart, removal: &Rc<Entry>) -> Self {
        let (removal, fate) = (Rc::clone(removal), Fate::Revoked);
        Self { stored, removal, fate, has_returned: false, is_needed: false, lead_ms: 0 }
    }

    pub(crate) fn is<M>(&self, field: &Field<M>) -> bool {
        self.tag() == field.tag()
    }

    pub(crate) fn tag(&self) -> u16 {
        self.stored.tag.try_into().unwrap_or(u16::MAX)
    }

    /// Returns the value, if the part is of this field.
    pub(crate) fn value<M: Message + Default>(&self, field: &Field<M>) -> Option<M> {
        M::decode(self.stored.value.as_deref().filter(|_| self.is(field))?).ok()
    }

    pub(crate) fn target(&self) -> Option<UniqueId> {
        self.stored.target.parse().ok()
    }

    /// Returns the value of a membership or an attachment that has an end.
    pub(crate) fn grant(&self) -> Option<v1::Tenure> {
        let tenure = self.value(&field::MEMBERSHIP).or_else(|| self.value(&field::ATTACHMENT));
        tenure.filter(|tenure| tenure.ends_ms > 0)
    }

    pub(crate) fn source(&self) -> Option<Dot> {
        source(&self.stored)
    }
}

impl Bin<'_> {
    /// Returns the parts that calls removed from an entity while it had this id.
    pub(crate) fn parts(self, holder: UniqueId) -> Vec<Part> {
        let (own, record) = (self.dismantling(holder), self.revocations(holder));
        let mut found = Vec::from_iter(record.all());
        found.retain(|Removal { part, .. }| part.holder == holder.as_str() && part.value.is_some());
        // The link to the original entity stands for one to its rejected copy.
        found.retain(|it| !it.part.target.parse().is_ok_and(|id| self.is_rejected(id)));
        let is_seen = |entry| own.as_ref().is_some_and(|own| own.deletion.follows(entry));
        found.sort_by_key(|it| (is_seen(&it.entry), it.entry.rank()));
        let last: BTreeMap<_, _> = found.into_iter().map(|it| (slot(&it.part), it)).collect();
        let judged = last
            .into_values()
            .map(|it| self.judge(Part::new(it.part.clone(), &it.entry), own.as_ref(), &record));
        let mut parts: Vec<_> = judged.collect();
        if own.is_some() {
            self.keep_restrictions(&mut parts, |_| true);
        }
        parts
    }

    pub(super) fn removals(
        self,
        holders: impl IntoIterator<Item = String>,
    ) -> Vec<(v1::BinPart, Rc<Entry>)> {
        let mut removals = Vec::new();
        for holder in holders {
            for entry in self.entries(Topic::Holder, &holder) {
                let own = entry.stored.parts.iter().filter(|part| part.holder == holder);
                removals.extend(own.map(|part| (part.clone(), Rc::clone(&entry))));
            }
        }
        removals
    }

    /// Sets a part's fate.
    fn judge(self, mut part: Part, own: Option<&Dismantling>, record: &Revocations<'_>) -> Part {
        let of_target = part.target().and_then(|id| self.dismantling(id));
        let ends = own.into_iter().chain(&of_target).filter(|it| it.includes(&part.removal));
        let deletions: Vec<_> = ends.map(|it| &it.deletion).collect();
        let Some(deleted_ms) = deletions.iter().map(|it| it.stored.at_ms).min() else {
            return part;
        };
        part.lead_ms = deleted_ms.saturating_sub(part.removal.stored.at_ms);
        part.fate = if self.is_certain(&part) { Fate::Dismantled } else { Fate::Uncertain };
        let unseen = record.unseen((part.tag(), slot(&part.stored).1), &part.removal);
        for Removal { part: other, entry, is_of_namesake } in &unseen {
            // A namesake's loss of a restriction lifts none here.
            let only_limits = || {
                !part.is(&field::TAG)
                    && self.restricts(&part)
                    && !self.may_have(&part, Effect::Allow)
            };
            // The name stands for the whole definition, which only a deletion removes.
            let is_part = field::rules(part.tag()).is_bin_part();
            let is_counted = if is_part {
                !*is_of_namesake || !only_limits()
            } else {
                !*is_of_namesake && part.is(&field::NAME)
            };
            if !is_counted {
                continue;
            }
            // Clients repeat their calls, and two resources of Terraform can own one link.
            let is_repetition = entry.stored.author == part.removal.stored.author
                && (entry.is_deletion()
                    || other.value.is_none()
                        && (part.is(&field::NAME)
                            || deletions.iter().any(|it| entry.prepares(it))));
            if entry.stored.cause() == BinCause::Undelete {
                part.has_returned |= !entry.is_doubted && !is_of_namesake;
            } else if !is_repetition {
                part.fate = Fate::RemovedAgain(Rc::clone(entry));
            }
        }
        part
    }

    /// Returns the deletion of an entity, with the transactions that gave it its parts.
    pub(super) fn dismantling(self, id: UniqueId) -> Option<Dismantling> {
        let deletion = self.deletion(id)?;
        let is_added = |tag| field::rules(tag).is_bin_part() || tag == field::TRUST_POLICY.tag();
        let mut parts = self.removals([id.to_string()]);
        parts.retain(|(part, entry)| {
            deletion.follows(entry) && u16::try_from(part.tag).is_ok_and(is_added)
        });
        let additions = parts.iter().filter_map(|(part, _)| source(part)).collect();
        Some(Dismantling { deletion, additions })
    }

    pub(crate) fn is_certain(self, part: &Part) -> bool {
        part.source().zip(part.stored.holder.parse().ok()).is_some_and(|(dot, holder)| {
            let key = Key::new(self.account, holder, part.tag(), slot(&part.stored).1);
            !self.identity.doubts().doubts_binned(&key.to_bytes(), &dot)
        })
    }
}

/// Returns the tag and the qualifier of a part's key.
pub(crate) fn slot(part: &v1::BinPart) -> (u32, &str) {
    let is_link = u16::try_from(part.tag).is_ok_and(|tag| field::rules(tag).is_link());
    (part.tag, if is_link { &part.target } else { &part.qualifier })
}

pub(super) fn source(part: &v1::BinPart) -> Option<Dot> {
    part.source.map(|dot| Dot::new(NodeId(dot.node), dot.seq))
}
