//! A user's policies and those of its groups limit each other. So a permission must not come back
//! to one of them while another lacks a restriction that went at the same time.

use std::collections::BTreeSet;

use model::{UniqueId, UniqueIdKind};
use policy::Effect;

use super::step::Step;
use crate::{
    facts::fact::Fact,
    recycle_bin::{
        entries::{Bin, Presence},
        parts::{DISMANTLING_MS_MAX, Fate, Part},
    },
    state::{entity::Entity, field, index::bin_topics::Topic},
};

/// Each neighbour takes at least two of a transaction's writes.
const NEIGHBOURS_MAX: usize = 4000;

impl Step<'_> {
    /// Refuses the step if a returning permission would lack another entity's restriction. A
    /// concurrent removal of a neighbour's restriction doubts the step.
    pub(super) fn check_neighbours(&mut self, holder: Entity, returning: &[Part]) {
        let bin = self.bin;
        let allowing = returning.iter().filter(|part| bin.may_have(part, Effect::Allow));
        let times_ms: Vec<_> = allowing.map(|part| part.removal.stored.at_ms).collect();
        if times_ms.is_empty() || self.command.force {
            return;
        }
        let is_near = |part: &Part| {
            times_ms.iter().any(|at| at.abs_diff(part.removal.stored.at_ms) <= DISMANTLING_MS_MAX)
        };
        // The neighbour's own step brings these back, with the restrictions beside them.
        let is_linked = |part: &Part| {
            matches!(part.fate, Fate::Dismantled)
                && part.target().is_some_and(|id| bin.presence(id) != Presence::Missing)
        };
        let neighbours = neighbours(bin, holder, returning);
        for &id in &neighbours {
            let mut parts = bin.parts(id);
            parts.retain(|part| !part.has_returned && self.is_vacant(bin.entity(id), part));
            bin.keep_restrictions(&mut parts, is_linked);
            let returns = |part: &Part| {
                is_linked(part) || part.target().is_none() && matches!(part.fate, Fate::Dismantled)
            };
            if let Some(lost) =
                parts.iter().find(|it| is_near(it) && !returns(it) && bin.restricts(it))
            {
                let (label, arn) = (self.label(lost).unwrap_or_default(), bin.arn(id));
                return self.refuse_unless_forced(&format!(
                    "it may give more access without {label} of {arn}; put that back first, or "
                ));
            }
        }
        if neighbours.len() > NEIGHBOURS_MAX {
            return self.refuse_unless_forced(&format!(
                "no member has lost a restriction, but with over {NEIGHBOURS_MAX} members and \
                 groups the node cannot detect a concurrent loss; "
            ));
        }
        neighbours.into_iter().for_each(|id| self.depend_on_restrictions(id));
    }

    /// Makes the concurrent removal of an entity's restriction doubt the step. For the step's own
    /// entity, the returning links count too.
    pub(super) fn depend_on_restrictions(&mut self, id: UniqueId) {
        let bin = self.bin;
        let links =
            field::tenures().flat_map(|it| bin.identity.read_all(it, bin.entity(bin.latest(id))));
        let targets = links.filter_map(|(target, _)| target.parse().ok());
        // The removing node may lack the target's `Deny`.
        let denying = targets.filter(|target| bin.target_may_have(*target, Effect::Deny));
        let returning = self.entry.parts.iter().filter(|_| id == self.command.id);
        let returning = returning.filter_map(|part| part.target.parse().ok());
        let all = denying.chain(returning).flat_map(|target| bin.ancestry(bin.latest(target)));
        let targets = Vec::from_iter(all.map(|target| target.to_string())).join(" ");
        for holder in bin.addresses(id) {
            self.writes
                .declare(Topic::Holder.marker(bin.account, &holder), Fact::Restricted(&targets));
        }
    }
}

/// Returns the existing groups of a user, or the members of a group with their other groups.
fn neighbours(bin: Bin<'_>, holder: Entity, returning: &[Part]) -> BTreeSet<UniqueId> {
    let mut found = BTreeSet::from([holder.id]);
    if holder.id.kind() == Some(UniqueIdKind::Group) {
        found.extend(bin.identity.index().sources(bin.account, holder.id));
    }
    for user in found.clone() {
        let groups = bin.identity.read_all(&field::MEMBERSHIP, bin.entity(user));
        found.extend(groups.iter().filter_map(|(id, _)| id.parse::<UniqueId>().ok()));
    }
    found.extend(returning.iter().filter(|it| it.is(&field::MEMBERSHIP)).filter_map(Part::target));
    found.retain(|id| *id != holder.id && bin.identity.may_exist(bin.entity(*id)));
    found
}
