//! Gives an existing entity its links to the entities that came back, by the IAM calls for them.
//!
//! **Invariants.** A link comes back once, and never replaces a value that the entity has.

use model::{GroupName, RoleName, UniqueId, UniqueIdKind, UserName};
use policy::Effect;
use wire::v1;

use super::step::{LINK, Step};
use crate::{
    Command, Error, Outcome, PolicyOwner as _, Quota,
    authz::authorize::demand_entity,
    call::{reliance, writes::Writes},
    command::build::{Change, parse},
    facts::fact::Fact,
    iam::{instance_profile::RoleInProfile, role::put_trust, timed::Link},
    recycle_bin::{entries::Presence, parts::Part, restrictions::trust_denies},
    state::{entity::Entity, field, index::bin_topics::name_in},
};

impl Step<'_> {
    pub(super) fn link(&mut self) -> Result<(), Error> {
        let result = match self.bin.presence(self.command.id) {
            Presence::Live(holder) => self.links(holder).and_then(|()| self.trust(holder)),
            Presence::Planned(position) => {
                self.planned_trust(position);
                Ok(())
            }
            Presence::Missing => Ok(()),
        };
        if !self.shown.restores.is_empty() {
            LINK.clone_into(&mut self.shown.change);
        }
        result
    }

    fn links(&mut self, holder: Entity) -> Result<(), Error> {
        let (bin, linked) = (self.bin, &self.command.linked);
        let mut parts = bin.parts(self.command.id);
        parts.retain(|part| !part.has_returned && self.is_vacant(holder, part));
        let is_wanted = |part: &Part| part.target().is_some_and(|id| linked.contains(&id));
        bin.keep_restrictions(&mut parts, is_wanted);
        let (mut wanted, others): (Vec<_>, Vec<_>) = parts.into_iter().partition(is_wanted);
        wanted.retain(|part| self.admit(part, true));
        if wanted.is_empty() {
            self.shown.refusal.clear();
            return Ok(());
        }
        wanted.extend(others.into_iter().filter(|part| part.is_needed && self.admit(part, true)));
        self.check_returning_policies(&wanted);
        self.check_neighbours(holder, &wanted);
        if wanted.iter().any(|part| bin.may_have(part, Effect::Allow)) {
            bin.reassert_restrictions(holder, &mut self.writes);
        }
        self.restricts = wanted.iter().any(|part| bin.restricts(part));
        wanted.iter().try_for_each(|part| self.call(holder, part))?;
        self.check_quotas(holder, &wanted)
    }

    /// Returns true for a link or an inline policy whose place the holder has not filled since.
    pub(super) fn is_vacant(&self, holder: Entity, part: &Part) -> bool {
        if part.is(&field::INLINE_POLICY) {
            let name = &part.stored.qualifier;
            return !self.bin.identity.read_of(&field::INLINE_POLICY, holder, name).is_possible();
        }
        let (identity, Some(target)) = (self.bin.identity, part.target()) else { return false };
        if part.is(&field::BOUNDARY) {
            !identity.read(&field::BOUNDARY, holder).is_possible()
        } else if part.is(&field::INSTANCE_PROFILE_ROLE) {
            identity.read_all(&field::INSTANCE_PROFILE_ROLE, holder).is_empty()
        } else {
            !Link { holder, target: self.bin.latest(target) }.read(identity).is_possible()
        }
    }

    fn call(&mut self, holder: Entity, part: &Part) -> Result<(), Error> {
        let bin = self.bin;
        let command = self.command_for(holder, part);
        let command = command.ok_or_else(|| bin.identity.contested(holder))?;
        let is_planned = |id| matches!(bin.presence(id), Presence::Planned(_));
        // The call would be authorized for a guessed ARN.
        if part.target().is_some_and(is_planned) {
            return Ok(());
        }
        if let Outcome::Write { writes, .. } = crate::execute(bin.identity, self.ctx, &command)? {
            self.writes.include(writes);
        }
        if let Some(target) = part.target() {
            self.writes.declare(bin.latest(target), Fact::Exists);
        }
        self.keep_end(holder, part);
        Ok(())
    }

    fn command_for(&self, holder: Entity, part: &Part) -> Option<Command> {
        let own = self.bin.identity.face(holder).name;
        if let Some(inline) = part.value(&field::INLINE_POLICY) {
            return Change::Put(&inline.name, &inline.text).of(holder.id.kind()?, &own);
        }
        let other = self.bin.arn(part.target()?);
        if part.is(&field::MEMBERSHIP) {
            Change::Add(&own).of(UniqueIdKind::Group, name_in(&other))
        } else if part.is(&field::ATTACHMENT) {
            Change::Attach(&parse(&other)?).of(holder.id.kind()?, &own)
        } else if part.is(&field::BOUNDARY) {
            Change::Bound(&parse(&other)?).of(holder.id.kind()?, &own)
        } else {
            let (profile, role) = (parse(&own)?, parse(name_in(&other))?);
            Some(Command::AddRoleToInstanceProfile(RoleInProfile { profile, role }))
        }
    }

    /// Each call has counted only its own link.
    fn check_quotas(&self, holder: Entity, parts: &[Part]) -> Result<(), Error> {
        let identity = self.bin.identity;
        let attached = match holder.id.kind() {
            Some(UniqueIdKind::User) => UserName::ATTACHED_QUOTA,
            Some(UniqueIdKind::Group) => GroupName::ATTACHED_QUOTA,
            Some(UniqueIdKind::Role) => RoleName::ATTACHED_QUOTA,
            _ => return Ok(Quota::RolesPerInstanceProfile.allow(parts.len())?),
        };
        let quotas = [(&field::MEMBERSHIP, Quota::GroupsPerUser), (&field::ATTACHMENT, attached)];
        for (field, quota) in quotas {
            let added = parts.iter().filter(|part| part.is(field)).count();
            if added > 0 {
                identity.allow(quota, identity.read_all(field, holder).len() + added)?;
            }
        }
        Ok(())
    }

    /// An edit of a trust policy binds it anew, so an old id shows that the trust was not revoked.
    fn trust(&mut self, role: Entity) -> Result<(), Error> {
        let (bin, linked) = (self.bin, &self.command.linked);
        let Some(mut trust) = bin.identity.read(&field::TRUST_POLICY, role).must().cloned() else {
            return Ok(());
        };
        let denies = trust_denies(&trust);
        let moves_at_creation = |id| denies && matches!(bin.presence(id), Presence::Planned(_));
        if self.rebind(&mut trust, |id| linked.contains(&id) && !moves_at_creation(id)) {
            self.save_trust(role, &trust)?;
        }
        Ok(())
    }

    /// Binds the trust policies that have a `Deny` to a new entity, in the step that creates it.
    pub(super) fn move_denials(&mut self, new: UniqueId) -> Result<(), Error> {
        let (identity, old) = (self.bin.identity, self.command.id);
        for role in self.bin.denying_roles(old) {
            let stored = identity.read(&field::TRUST_POLICY, role);
            let mut trust = stored.must().cloned().ok_or_else(|| identity.contested(role))?;
            let own = trust.bindings.iter_mut().filter(|it| it.unique_id == old.as_str());
            own.for_each(|binding| binding.unique_id = new.to_string());
            let arn = identity.face(role).arn.to_string();
            self.shown.restores.push(format!("its place in the trust policy of {arn}"));
            self.shown.linked_arns.push(arn);
            self.save_trust(role, &trust)?;
        }
        Ok(())
    }

    fn save_trust(&mut self, role: Entity, trust: &v1::Document) -> Result<(), Error> {
        const ACTION: &str = "iam:UpdateAssumeRolePolicy";
        let (identity, mut writes) = (self.bin.identity, Writes::new(role.account));
        demand_entity(identity, self.ctx, ACTION, role, Vec::new())?;
        put_trust(&mut writes, role.id, trust);
        writes.reassert_head(identity, role.id);
        let mut writes = writes.finish();
        reliance::tell(identity, self.ctx, &[ACTION], &mut writes)?;
        self.writes.include(writes);
        Ok(())
    }

    /// Previews the trust of a planned role in itself, and in the roles that follow it in the plan.
    fn planned_trust(&mut self, position: usize) {
        let (bin, linked) = (self.bin, &self.command.linked);
        let parts = bin.parts(self.command.id);
        if let Some(mut trust) = parts.iter().find_map(|part| part.value(&field::TRUST_POLICY)) {
            let left = position..=if trust_denies(&trust) { position } else { usize::MAX };
            let is_left =
                |id| matches!(bin.presence(id), Presence::Planned(at) if left.contains(&at));
            self.rebind(&mut trust, |id| linked.contains(&id) && is_left(id));
        }
    }
}
