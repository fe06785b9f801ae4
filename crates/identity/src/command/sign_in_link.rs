//! Creates a sign-in link, which can also reset the user's MFA devices.

use model::UniqueId;
use wire::v1;

use crate::{
    Authority, Ctx, Error, Merged, Outcome, Reply,
    authz::authorize::{Extra, demand_named},
    call::{preconditions::NEW_DEVICES, reliance, writes::Writes},
    console::{
        Purpose,
        link::{CreateSignInLink, VALID_SECS_MAX, show},
    },
    credentials::{
        login_profile,
        mfa_device::{self, OwnMfaDevice, SerialNumber},
    },
    error::SelfServiceFault,
    facts::fact::Fact,
    merge::missed::returning,
    state::field::{LOGIN_PROFILE, MFA_OWNER},
};

pub(crate) fn create(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    CreateSignInLink { user: name, valid_secs, reset_mfa }: &CreateSignInLink,
) -> Result<Outcome, Error> {
    let account = ctx.caller.account;
    let stored = identity.may_find(account, name).map(|it| identity.read(&LOGIN_PROFILE, it)).ok();
    let actions = [
        stored.as_ref().is_some_and(|it| it.may_be_absent()).then_some("iam:CreateLoginProfile"),
        stored.as_ref().is_none_or(|it| it.is_possible()).then_some("iam:UpdateLoginProfile"),
    ];
    let mut actions = Vec::from_iter(actions.into_iter().flatten());
    actions.iter().try_for_each(|it| demand_named(identity, ctx, it, name, Extra::new()))?;
    let user = identity.must_find(account, name)?;
    if !(1..=VALID_SECS_MAX).contains(valid_secs) {
        return Err(SelfServiceFault::LinkDuration.into());
    }
    if identity.is_disabled(user) {
        return Err(SelfServiceFault::UserDisabled.into());
    }
    let authority = identity.without_copying(|| Authority::of_link(identity, ctx, &actions, user));
    let ends = ctx.now.plus_ms(valid_secs * 1000);
    let link = v1::SignInLink {
        id: ctx.entropy.text("sign-in-link-id", UniqueId::BASE32, 16),
        expires_ms: authority.needs.ends().map_or(ends, |grant| grant.min(ends)).ms(),
        authority: authority.encode(),
    };
    let id = link.id.clone();
    let token = v1::SignInLinkToken { account: account.number(), user: user.id.to_string(), id };
    let token = Purpose::UserLink.seal(ctx.keys, ctx.entropy, &token)?;
    let reply = Reply::SignInLink(Box::new(show(identity, user, &link, (token, authority))));
    let (mut writes, changed_ms) = (Writes::new(account), ctx.now.ms());
    let created_ms = stored.and_then(|it| Some(it.shown()?.created_ms)).unwrap_or(changed_ms);
    let profile =
        v1::LoginProfile { created_ms, changed_ms, link: Some(link), ..Default::default() };
    login_profile::put(&mut writes, identity, user, &profile);
    for device in mfa_device::of(identity, user).filter(|_| *reset_mfa) {
        let serial = SerialNumber(identity.face(device).arn.to_string());
        // IAM's own call authorizes the removal.
        mfa_device::deactivate(identity, ctx, &OwnMfaDevice { user: Some(name.clone()), serial })?;
        mfa_device::remove_owner(&mut writes, identity, device);
    }
    // The reset also covers a device that another node enables concurrently, or that may return.
    if *reset_mfa {
        demand_named(identity, ctx, "iam:DeactivateMFADevice", name, Extra::new())?;
        actions.push("iam:DeactivateMFADevice");
        for device in returning::devices(identity, (ctx.caller, "CreateSignInLink"), user) {
            writes.remove_of(&MFA_OWNER, device.id, "");
        }
        writes.declare(user.id, Fact::Overrules(NEW_DEVICES));
    }
    let mut writes = writes.finish();
    reliance::tell(identity, ctx, &actions, &mut writes)?;
    Ok(Outcome::Write { writes, reply })
}
