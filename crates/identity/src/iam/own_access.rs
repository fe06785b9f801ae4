//! Describes the caller's own access. It names policies, but quotes none.

use model::{Timestamp, UniqueIdKind};
use policy::{Layers, Request, evaluate};
use wire::v1;

use super::{
    access_request::{REQUEST, is_permanent_member, requester},
    account_property, boundary, group,
    group_access::GroupAccess,
    timed::{self, Link, duration_key},
};
use crate::{
    Ctx, Error, Reader,
    authz::{
        authorization_message,
        authorize::{Extra, demand, demand_entity},
        effective::{PolicyRef, layers},
        privileged::{assumable_roles, role_patterns},
    },
    console::history,
    state::{
        entity::Entity,
        field::{self, INLINE_POLICY},
    },
    sts,
};

/// The most roles that one call tries to assume.
const ROLES_MAX: usize = 1_000;
/// The most groups that one call describes.
const GROUPS_MAX: usize = 200;

/// Returns the caller's groups, policies, roles and sign-ins.
///
/// # Errors
/// When the caller lacks `writ:GetOwnAccess`.
pub fn get(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<v1::OwnAccess, Error> {
    demand(identity, ctx, "writ:GetOwnAccess", "*", &Extra::new())?;
    let own = Entity { account: ctx.caller.account, id: ctx.caller.unique_id() };
    let mut groups = group::groups(identity, own);
    groups.retain(|group| !group::link(own, *group).has_ended(identity, ctx.now));
    let holders = [own].into_iter().chain(groups);
    let policies = layers(identity, ctx.caller, ctx.now).unwrap_or_default();
    let patterns = role_patterns(&policies);
    let others = ctx.accounts.0.keys().filter(|it| **it != own.account && !patterns.is_empty());
    let accounts = [own.account].into_iter().chain(others.copied());
    let mut candidates = accounts.flat_map(|it| assumable_roles(identity, it, own, &patterns));
    let tried = candidates.by_ref().take(ROLES_MAX);
    let mut roles = Vec::from_iter(tried.filter_map(|role| arn_if_assumable(identity, ctx, role)));
    roles.sort();
    let requestable = requestable_groups(identity, ctx);
    let described = describe(identity, ctx, (own, &policies), &requestable);
    Ok(v1::OwnAccess {
        principal: ctx.caller.arn(identity).to_string(),
        sources: holders.flat_map(|holder| sources(identity, holder, ctx.now)).collect(),
        boundary: boundary::shown(identity, own).unwrap_or_default(),
        roles,
        has_more_roles: candidates.next().is_some(),
        requestable_groups: requestable.iter().map(|it| identity.face(*it).name).collect(),
        groups: described.iter().map(|it| it.summary(identity)).collect(),
        sign_ins: history::of(identity, own),
    })
}

/// Returns the memberships, attachments and inline policies of a user, role or group.
fn sources(identity: &dyn Reader, holder: Entity, now: Timestamp) -> Vec<v1::TimedGrant> {
    let permanent = |access, is_certain| v1::TimedGrant {
        holder: identity.face(holder).arn.to_string(),
        access,
        status: if is_certain { "active" } else { "conflict" }.to_owned(),
        ..Default::default()
    };
    let edges = field::tenures().flat_map(|it| identity.read_all(it, holder));
    let linked = edges.filter_map(|(target, edge)| {
        let link = Link { holder, target: target.parse().ok()? };
        let target = PolicyRef::of(Entity { id: link.target, ..holder });
        let is_usable = target.customer().is_none_or(|it| identity.can_act(it));
        let plain = || permanent(target.arn(identity), is_usable && edge.must().is_some());
        Some(timed::show(identity, link, &edge, now).unwrap_or_else(plain))
    });
    let inline = identity.read_all(&INLINE_POLICY, holder).into_iter();
    let inline =
        inline.filter_map(|(_, it)| Some(permanent(it.shown()?.name.clone(), it.must().is_some())));
    let mut all = Vec::from_iter(linked.chain(inline));
    all.sort_by(|one, other| one.access.cmp(&other.access));
    all
}

/// Runs `AssumeRole` as the console's switch does, and drops the credentials.
fn arn_if_assumable(identity: &dyn Reader, ctx: &Ctx<'_>, role: Entity) -> Option<String> {
    let (arn, caller) = (identity.face(role).arn.to_string(), ctx.caller.arn(identity));
    let call = sts::AssumeRole {
        role_arn: arn.parse().ok()?,
        session_name: format!("{:_<2}", caller.resource().rsplit('/').next()?).parse().ok()?,
        duration: None,
        policy: None,
        policy_arns: Vec::new(),
        tags: sts::session_tags::SessionTags::default(),
        external_id: None,
        source_identity: None,
        token_bytes_min: 0,
    };
    // A read replica decides the call, but has no key for the session.
    matches!(sts::assume_role(identity, ctx, &call), Ok(_) | Err(Error::NoDataKey)).then_some(arn)
}

/// Returns the ways to get the access that an encoded authorization message denied the caller.
pub fn next_step(identity: &dyn Reader, ctx: &Ctx<'_>, denial: &str) -> v1::DenialNextStep {
    v1::DenialNextStep {
        groups: helpful_groups(identity, ctx, denial).unwrap_or_default(),
        help: account_property::help(identity, ctx.caller.account).unwrap_or_default(),
    }
}

fn describe(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    user: (Entity, &Layers),
    groups: &[Entity],
) -> Vec<GroupAccess> {
    groups.iter().take(GROUPS_MAX).map(|it| GroupAccess::of(identity, user, *it, ctx.now)).collect()
}

fn helpful_groups(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    denial: &str,
) -> Option<Vec<v1::RequestableGroup>> {
    demand(identity, ctx, "writ:GetOwnAccess", "*", &Extra::new()).ok()?;
    let (action, resource, context) = authorization_message::own_request(ctx, denial)?;
    let request = Request { action: &action, resource: &resource, context: &context };
    let own = layers(identity, ctx.caller, ctx.now)?;
    let groups =
        describe(identity, ctx, (requester(ctx)?, &own), &requestable_groups(identity, ctx));
    let helps = |access: &GroupAccess| {
        let [(_, added), roles @ ..] = access.holders.as_slice() else { return None };
        let member = Layers { identity: [&*own.identity, &added.identity].concat(), ..own.clone() };
        // The user's own boundary and denies also apply to the call that assumes a role.
        let may_assume = |(role, _): &(Entity, Layers)| {
            let arn = identity.face(*role).arn;
            let call = Request { action: "sts:AssumeRole", resource: arn.as_str(), ..request };
            evaluate(&member, &call).is_allowed()
        };
        let roles = if roles.iter().any(may_assume) { roles } else { &[] };
        let mut all = [&member].into_iter().chain(roles.iter().map(|(_, layers)| layers));
        all.any(|it| evaluate(it, &request).is_allowed()).then(|| access.summary(identity))
    };
    // The caller may have got the access since.
    (!evaluate(&own, &request).is_allowed()).then(|| groups.iter().filter_map(helps).collect())
}

/// Returns them by name.
fn requestable_groups(identity: &dyn Reader, ctx: &Ctx<'_>) -> Vec<Entity> {
    let Some(user) = requester(ctx) else { return Vec::new() };
    let all = identity.index().heads(user.account, UniqueIdKind::Group);
    let open = all.map(|id| Entity { id, ..user }).filter(|&group| {
        identity.can_act(group)
            && !is_permanent_member(identity, user, group)
            && demand_entity(identity, ctx, REQUEST, group, duration_key(1)).is_ok()
    });
    let mut groups = Vec::from_iter(open);
    groups.sort_by_cached_key(|group| identity.face(*group).name);
    groups
}
