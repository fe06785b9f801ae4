//! Makes an entity's memberships or attachments match a dump, each with its end.
//!
//! **Invariants.** No import makes an active grant permanent, or gives one that has ended. A grant
//! that the dump does not list stays. Each change has the condition keys of the call that makes it.

use std::collections::{BTreeMap, BTreeSet};

use model::{Timestamp, UniqueId};
use policy::Effect;
use wire::v1;

use super::{
    Edit, Fault, Job,
    edit::{Diff, Stored},
};
use crate::{
    Read,
    authz::{authorize::Extra, effective::PolicyRef},
    iam::timed::{DURATION_SECS_MAX, GrantFault, Link, duration_key, has_ended, may_be_permanent},
    recycle_bin::former::may_have,
    state::{
        entity::Entity,
        field::{Field, readings::Term},
    },
};

/// The time by which the exporting node's clock may have been ahead.
const SKEW_SECS_MAX: u64 = 60;

/// A group or policy of the dump, by its name or id, with its end if it is a grant.
pub(super) type Listed<T> = (T, Option<Timestamp>);

/// A call that the caller must be allowed to make.
pub(super) enum Call {
    Add,
    Remove,
}

/// Returns an entity's groups or policies by name.
pub(super) fn listed<'a>(
    permanent: &'a [String],
    granted: &'a [v1::ImportedGrant],
) -> impl Iterator<Item = Listed<&'a str>> {
    let granted = granted.iter().map(|it| (it.name.as_str(), Some(Timestamp::from_ms(it.ends_ms))));
    permanent.iter().map(|name| (name.as_str(), None)).chain(granted)
}

impl Job<'_> {
    pub(super) fn has_passed(self, end: Option<Timestamp>) -> bool {
        end.is_some_and(|end| end <= self.ctx.now)
    }
}

impl Edit<'_> {
    /// [`Self::replace`] for memberships or attachments. The caller authorizes the result.
    pub(super) fn replace_links(
        &mut self,
        part: &'static str,
        field: &Field<v1::Tenure>,
        targets: &[Listed<UniqueId>],
    ) -> Result<Vec<(Call, Entity, Extra)>, Fault> {
        let (Job { identity, ctx, .. }, holder) = (self.job, self.entity);
        let (mut wanted, mut ends, mut ended) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        for &(target, end) in targets {
            let link = Link { holder, target };
            if ends.insert(target, end).is_some_and(|other| other != end) {
                let name = self.name_of(link);
                return Err(Fault::Rejected(format!("it lists {name} twice, with different ends")));
            }
            match end {
                None => drop(wanted.insert(target.to_string(), self.without_end(link))),
                Some(end) if end <= ctx.now => drop(ended.insert(target.to_string())),
                Some(end) => drop(wanted.insert(target.to_string(), self.until(link, end)?)),
            }
        }
        let is_replaced = |(id, link): &(Box<str>, Read<v1::Tenure>)| {
            wanted.contains_key(&**id)
                || may_be_permanent(link)
                || ended.contains(&**id) && !has_ended(link, ctx.now)
        };
        let stored: Stored<_> =
            identity.read_all(field, holder).into_iter().filter(is_replaced).collect();
        let same = |old: &v1::Tenure, new: &v1::Tenure| old.ends_ms == new.ends_ms;
        let Diff { put, removed } = self.overwrite(part, field, (stored, &wanted), same);
        let (mut calls, stored) =
            (Vec::new(), |it: Entity| Link { holder, target: it.id }.read(identity));
        let removal = |target: Entity| {
            let is_grant = !may_be_permanent(&stored(target));
            (Call::Remove, target, if is_grant { duration_key(0) } else { Extra::new() })
        };
        for target in self.targets(&put) {
            let end = ends.get(&target.id).copied().flatten();
            let keys = end.map(|end| duration_key(secs_between(ctx.now, end)));
            calls.push((Call::Add, target, keys.unwrap_or_default()));
            let outlasts = |end: Timestamp| {
                let old = stored(target);
                may_be_permanent(&old) || old.may().any(|side| side.ends_ms > end.ms())
            };
            calls.extend(end.is_some_and(outlasts).then(|| removal(target)));
        }
        calls.extend(self.targets(&removed).into_iter().map(removal));
        Ok(calls)
    }

    /// AWS's tools drop the ends from a dump, so an active grant keeps its end, as in an IAM call.
    fn without_end(&mut self, link: Link) -> v1::Tenure {
        let Job { identity, ctx, .. } = self.job;
        let kept = link.repeated(identity, ctx.now);
        if kept.ends_ms == 0 || link.may_be_permanent(identity) {
            return v1::Tenure::default();
        }
        let (name, end) = (self.name_of(link), Timestamp::from_ms(kept.ends_ms));
        self.result.warnings.push(format!(
            "{name} stays a grant until {end}; to make it permanent, end the grant first"
        ));
        if may_have(identity, (link.holder.account, link.target), Effect::Deny) {
            self.result.ending_restrictions.push(name);
        }
        kept
    }

    fn until(&self, link: Link, end: Timestamp) -> Result<v1::Tenure, Fault> {
        let Job { identity, ctx, .. } = self.job;
        if secs_between(ctx.now, end) > DURATION_SECS_MAX + SKEW_SECS_MAX {
            let (name, cause) = (self.name_of(link), GrantFault::Duration);
            return Err(Fault::Rejected(format!("{name} ends at {end}, but {cause}")));
        }
        // An extension keeps the start, and with it the sessions that needed the grant.
        let (starts_ms, reason) = match Term::of(&link.read(identity)) {
            Term::Until(old) if (ctx.now.ms() + 1..=end.ms()).contains(&old.ends_ms) => {
                (old.starts_ms, old.reason.clone())
            }
            Term::Until(_) | Term::Permanent | Term::Never => (ctx.now.ms(), String::new()),
        };
        let granted_by = ctx.caller.arn(identity).to_string();
        let (ends_ms, follows_permanent) = (end.ms(), link.follows_permanent(identity));
        Ok(v1::Tenure {
            ends_ms,
            starts_ms,
            reason,
            granted_by,
            only_extends: false,
            follows_permanent,
        })
    }

    fn name_of(&self, link: Link) -> String {
        let (identity, target) = (self.job.identity, Entity { id: link.target, ..link.holder });
        if link.is_membership() {
            identity.face(target).arn.to_string()
        } else {
            PolicyRef::of(target).arn(identity)
        }
    }
}

fn secs_between(now: Timestamp, end: Timestamp) -> u64 {
    end.ms().saturating_sub(now.ms()).div_ceil(1000)
}
