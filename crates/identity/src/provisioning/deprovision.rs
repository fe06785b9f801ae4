//! Deletes a user or group together with the things that make IAM refuse the deletion.

use model::Key;

use super::batch::Batch;
use crate::{
    Ctx, Error, Merged, Outcome, Reply,
    credentials::mfa_device,
    directory::{Kind, Subject},
    facts::fact::Fact,
    iam::{group, user_status},
    resolution,
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, MEMBERSHIP, MFA_OWNER},
    },
};

pub(crate) fn deprovision(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    subject: &Subject,
) -> Result<Outcome, Error> {
    let mut batch = Batch::new(identity, ctx);
    let Entity { account, id } = match subject.kind {
        Kind::User => batch.unlink_user(*subject)?,
        Kind::Group => batch.unlink_group(*subject)?,
    };
    let prefix = Key::entity_prefix(account, id);
    let set =
        identity.slots(&prefix).filter(|(_, sides)| sides.iter().any(|it| it.value.is_some()));
    let keys = set.filter_map(|(key, _)| Key::from_bytes(&key).ok());
    // `unlink_user` has authorized the removal of each membership, on its group.
    let is_left = |tag| field::rules(tag).blocks_deletion() && tag != MEMBERSHIP.tag();
    for key in keys.filter(|key| is_left(key.field.tag)) {
        batch.remove(&key)?;
    }
    batch.writes.remove_entity(identity, id);
    batch.writes.declare(id, Fact::Cleared);
    batch.finish(Reply::Done)
}

impl Batch<'_> {
    fn unlink_user(&mut self, subject: Subject) -> Result<Entity, Error> {
        let (identity, user) = (self.identity, self.demand("iam:DeleteUser", subject)?);
        for group in group::groups(identity, user) {
            self.demand("iam:RemoveUserFromGroup", Subject { kind: Kind::Group, id: group.id })?;
        }
        for access_key in identity.index().sources(user.account, user.id) {
            self.remove(&Key::new(user.account, access_key, ACCESS_KEY.tag(), ""))?;
        }
        for device in mfa_device::of(identity, user) {
            self.remove(&Key::new(user.account, device.id, MFA_OWNER.tag(), ""))?;
        }
        user_status::end_sessions(&mut self.writes, identity, user, self.ctx.now);
        Ok(user)
    }

    fn unlink_group(&mut self, subject: Subject) -> Result<Entity, Error> {
        let (identity, group) = (self.identity, self.demand("iam:DeleteGroup", subject)?);
        if group::members(identity, group).next().is_some() {
            self.demand("iam:RemoveUserFromGroup", subject)?;
        }
        for member in group::members(identity, group) {
            self.writes.remove_of(&MEMBERSHIP, member.id, group.id.as_str());
        }
        Ok(group)
    }

    fn remove(&mut self, key: &Key) -> Result<(), Error> {
        self.include(resolution::removal(self.identity, self.ctx, key)?);
        Ok(())
    }
}
