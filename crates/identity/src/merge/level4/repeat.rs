//! Handles a revocation that finds nothing because another author has just deleted its subject.
//!
//! That deletion may be doubted and then rejected. The subject must not come back with its access.
//!
//! **Invariants.** These writes concern only deleted users and credentials.

use model::{Key, KeyRef, UniqueId, UniqueIdKind};
use wire::{Message as _, v1};

use crate::merge::missed::{Missed, marker::Item, removal::Owner};
use crate::{
    NameKey,
    authz::authorize::demand_entity,
    iam::user_status::{self, UserStatus},
    merge::level4::restated::is_others_write,
    state::{
        entity::Entity,
        field::{self, ACCESS_KEY, CREDENTIAL_STATUS, HEAD},
    },
};

impl Missed<'_> {
    /// Repeats the tombstones of the owner's deleted credential, which makes the deletion final.
    pub(in crate::merge) fn bury_deleted_credential(
        &mut self,
        owner: UniqueId,
        Item { tag, name }: &Item,
    ) {
        let (identity, account) = (self.identity, self.ctx.caller.account);
        let own = Key::new(account, owner, *tag, name).to_bytes();
        if field::rules(*tag).is_user_credential() && self.is_lately_deleted(&own) {
            self.bury(owner, *tag, name);
            self.bury(owner, CREDENTIAL_STATUS.tag(), name);
        }
        let Some(id) = name.parse().ok().filter(|_| *tag == ACCESS_KEY.tag()) else { return };
        let record = ACCESS_KEY.key(account, id);
        let is_owners =
            |bytes: &[u8]| v1::AccessKey::decode(bytes).is_ok_and(|it| it.owner == owner.as_str());
        let mut values = identity.doubts().gone_values(&record).map(|value| &**value);
        if self.is_lately_deleted(&record) && values.any(is_owners) {
            for (key, _) in identity.state().range(&Key::entity_prefix(account, id)) {
                if let Ok(KeyRef { tag, qualifier, .. }) = KeyRef::from_bytes(&key)
                    && self.is_lately_deleted(&key)
                {
                    self.bury(id, tag, qualifier);
                }
            }
        }
    }

    /// Disables the deleted user that an off-boarding call names, in case the user returns.
    pub(in crate::merge) fn disable_deleted_user(&mut self, owner: &Owner) {
        let Self { identity, ctx, .. } = *self;
        let account = ctx.caller.account;
        let (ids, write): (Vec<_>, fn(&mut _, _, _, _, _)) = match owner {
            Owner::Named(kind, name) => {
                let named = identity.index().named(&NameKey::new(account, *kind, name));
                (named.collect(), user_status::write)
            }
            // Only a directory names a user by id.
            Owner::Id(id) => (vec![*id], user_status::write_for_directory),
            Owner::Account
            | Owner::Caller
            | Owner::Arn(..)
            | Owner::Scp(_)
            | Owner::Unnamed(_)
            | Owner::Requester => return,
        };
        for id in ids.into_iter().filter(|id| id.kind() == Some(UniqueIdKind::User)) {
            let user = Entity { account, id };
            if self.is_lately_deleted(&HEAD.key(account, id))
                && demand_entity(identity, ctx, &self.action, user, Vec::new()).is_ok()
            {
                write(&mut self.writes, identity, user, UserStatus::Disabled, ctx.now);
            }
        }
    }

    fn is_lately_deleted(&self, key: &[u8]) -> bool {
        is_others_write(self.identity, self.ctx.caller, key, None)
            && self.identity.doubts().gone_values(key).next().is_some()
    }
}
