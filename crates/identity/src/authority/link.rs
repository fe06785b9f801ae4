//! The authority behind a user's sign-in link or access request.
//!
//! **Invariants.** A link works only while its creator could create it again, with the same
//! credential. Disabling the creator or the user ends it for good.

use crdt::covers;
use model::{Credential, Entropy, Secret, Timestamp};
use wire::{
    Message as _,
    v1::{self, grant::Kind},
};

use super::{
    Authority, Needs,
    grant::{permission, signed, valid_issuer},
    rely_on_rights,
};
use crate::{
    Accounts, Ctx, KeyRing, Reader, RequestContext,
    authz::authorize::{Extra, decide, entity_keys},
    call::writes::Writes,
    credentials::reencrypt::is_reencryption,
    state::{entity::Entity, field::LOGIN_PROFILE},
};

impl Authority {
    /// For a link that needed these actions on a user.
    pub(crate) fn of_link(
        identity: &dyn Reader,
        ctx: &Ctx<'_>,
        actions: &[&str],
        user: Entity,
    ) -> Self {
        let grant = lasting(identity, ctx, actions);
        let mut own = Self::without_grant(identity).issued_by(identity, ctx);
        for action in actions {
            own.needs.add(&Needs::of_entity(identity, ctx, (action, user), Extra::new()));
        }
        own.origin.push(user);
        Self { grant: Secret::new(grant.encode_to_vec()), ..own }
    }

    /// Returns true if the link is valid. The running command then depends on the same facts as a
    /// call by the creator.
    pub(crate) fn admits_link(&self, identity: &dyn Reader, user: Entity, now: Timestamp) -> bool {
        self.as_issuer(identity, |ctx, actions| {
            let caller = ctx.caller;
            let is_running = |needs: &Needs| needs.ends().is_none_or(|ends| now < ends);
            let may = |action: &String| {
                let keys = &entity_keys(identity, ctx, action, user, Extra::new());
                let mut arns = identity.arns(user).into_iter();
                arns.all(|arn| decide(identity, ctx, action, arn.as_str(), keys).is_allowed())
                    && is_running(&Needs::of_entity(identity, ctx, (action, user), Extra::new()))
            };
            // A root user's decision leaves no trace.
            identity.depend_on(caller.session.iter().filter_map(|session| session.parent_key));
            if let Credential::AccessKey(key) = caller.credential {
                identity.depend_on([key]);
            }
            is_running(&self.needs) && self.stands(identity) && actions.iter().all(may)
        })
    }

    /// Returns the encoded authority of an access request. It outlasts the requester's access key.
    pub(crate) fn of_request(identity: &dyn Reader, ctx: &Ctx<'_>, action: &str) -> Vec<u8> {
        let mut grant = lasting(identity, ctx, &[action]);
        grant.issuer.iter_mut().for_each(|issuer| issuer.access_key.clear());
        let own = Self::without_grant(identity).issued_by(identity, ctx);
        Self { grant: Secret::new(grant.encode_to_vec()), ..own }.encode()
    }

    /// Returns true if the requester could ask again, which the running command then depends on.
    /// A request from below feature level 5 lacks its condition keys, and passes.
    pub(crate) fn admits_request(
        &self,
        identity: &dyn Reader,
        (group, keys): (Entity, Extra),
        now: Timestamp,
    ) -> bool {
        let may = |ctx: &Ctx<'_>, action: &str| {
            let keys = &entity_keys(identity, ctx, action, group, keys.clone());
            identity.arns(group).iter().all(|arn| {
                let ends = Needs::find(identity, ctx, (action, arn.as_str()), keys).ends();
                decide(identity, ctx, action, arn.as_str(), keys).is_allowed()
                    && ends.is_none_or(|ends| now < ends)
            })
        };
        self.grant.expose().is_empty()
            || self.as_issuer(identity, |ctx, actions| actions.iter().all(|it| may(ctx, it)))
    }

    /// Runs a test in the context of the original call. Returns false if its caller is revoked.
    fn as_issuer(
        &self,
        identity: &dyn Reader,
        test: impl FnOnce(&Ctx<'_>, &[String]) -> bool,
    ) -> bool {
        let Some(v1::Grant {
            issuer: Some(issuer),
            kind: Some(Kind::Permission(permission)),
            at_ms,
            source_ip,
            secure_transport,
            region,
            user_agent,
        }) = self.grant()
        else {
            return false;
        };
        let Some(caller) = &valid_issuer(identity, &issuer) else { return false };
        let source_ip = source_ip.parse().ok();
        let ctx = &Ctx {
            now: Timestamp::from_ms(at_ms),
            entropy: &Entropy::new([0; 32]),
            caller,
            request: &RequestContext {
                source_ip,
                secure_transport,
                region,
                user_agent,
                ..Default::default()
            },
            keys: &KeyRing::default(),
            accounts: &Accounts::default(),
        };
        test(ctx, &permission.actions)
    }

    /// Returns true if the user's login profile may have changed after a call at this time.
    pub(crate) fn precedes_password(
        &self,
        identity: &dyn Reader,
        user: Entity,
        at_ms: u64,
    ) -> bool {
        // A re-encryption rewrites the slot, so only the profile's own time shows a change.
        let is_later = || identity.read(&LOGIN_PROFILE, user).may().any(|it| it.changed_ms > at_ms);
        let mut sides = identity.slot(&LOGIN_PROFILE.key_array(user)).iter();
        sides.any(|it| {
            !covers(&self.seen, &it.dot)
                && (!is_reencryption(&it.meta) || is_later())
                && it.value.is_some()
        })
    }

    /// Makes a node's writes depend on the link's creator and user.
    pub(crate) fn vouch_for_link(&self, identity: &dyn Reader, writes: &mut Writes) {
        identity.with_footprint(|footprint| footprint.is_trusted = true);
        crate::call::decisions::note_issue(identity, &self.needs);
        rely_on_rights(writes, self.origin.iter().copied());
    }
}

/// Returns the facts of a call. They outlast a sign-out of `writ login`, like one of a browser.
fn lasting(identity: &dyn Reader, ctx: &Ctx<'_>, actions: &[&str]) -> v1::Grant {
    let mut grant = signed(identity, ctx, None, permission(actions, "", &Extra::new()));
    if let Some(issuer) = &mut grant.issuer
        && let Ok(claims) = v1::SessionClaims::decode(issuer.session.as_slice())
    {
        issuer.session = v1::SessionClaims { sign_in: None, ..claims }.encode_to_vec();
    }
    grant
}
