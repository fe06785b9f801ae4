//! Makes and approves access requests. An approval runs `CreateGrant`.

use wire::{Message as _, v1};

use crate::{
    Authority, Command, Ctx, EntityType, Error, Merged, Outcome, SelfServiceFault as Fault,
    authz::authorize::demand_named,
    call::writes::Writes,
    facts::fact::Fact,
    iam::{
        access_request::{
            Decision, GRANT, PENDING_MS, REQUEST, RequestAccess, arn, demand_approver,
            is_permanent_member, make_room, requester, save,
            stored::{self, APPROVED, PENDING, Request},
        },
        group::{self, Membership},
        timed::{Grant, GrantDuration, GrantFault, Reason, Subject, duration_key},
    },
    merge::{
        doubt::standing,
        missed::{follow_request, missed_grant},
    },
};

pub(crate) fn create(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    RequestAccess { group, duration, reason }: &RequestAccess,
) -> Result<Outcome, Error> {
    demand_named(identity, ctx, REQUEST, group, duration_key(duration.0))?;
    let user = requester(ctx).ok_or(Fault::NotAUser)?;
    let group = identity.must_find(user.account, group)?;
    if reason.0.trim().is_empty() {
        return Err(Fault::NoReason.into());
    }
    if is_permanent_member(identity, user, group) {
        return Err(Fault::AlreadyMember.into());
    }
    let mut writes = make_room(identity, ctx, (user, group))?;
    let id = ctx.entropy.text("access-request-id", b"0123456789abcdef", 16);
    let shown = v1::AccessRequest {
        arn: arn(user.account, &id),
        id,
        user: identity.face(user).arn.to_string(),
        group: identity.face(group).arn.to_string(),
        duration_seconds: duration.0,
        reason: reason.0.clone(),
        created_ms: ctx.now.ms(),
        expires_ms: ctx.now.plus_ms(PENDING_MS).ms(),
        status: PENDING.to_owned(),
        is_own: true,
        ..Default::default()
    };
    follow_request(&mut writes, &shown.id, (user, group));
    let authority = Authority::of_request(identity, ctx, REQUEST);
    save(
        identity,
        ctx,
        Request { user, group, authority, shown },
        (|it| Fact::Releases(it), REQUEST),
        writes,
    )
}

pub(crate) fn approve(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    decision: &Decision,
) -> Result<Outcome, Error> {
    let mut request = stored::find(identity, ctx, &decision.id)?;
    let asked = request.shown.duration_seconds;
    let duration = decision.duration.unwrap_or(GrantDuration(asked));
    demand_approver(identity, ctx, &request, duration.0)?;
    let (authority, wanted) =
        (Authority::decode(&request.authority), (request.group, duration_key(asked)));
    request.close(identity, ctx, APPROVED, decision)?;
    if !authority
        .is_some_and(|it| identity.without_copying(|| it.admits_request(identity, wanted, ctx.now)))
    {
        return Err(Fault::NotEligible.into());
    }
    if duration.0 > asked {
        return Err(Fault::LongerThanAsked(asked).into());
    }
    let (user, group) = (identity.face(request.user), identity.face(request.group));
    // The grant finds both by name.
    identity.must_be_meant(request.user, EntityType::User, &user.name)?;
    identity.must_be_meant(request.group, EntityType::Group, &group.name)?;
    let edge = Membership { group: group.typed_name(), user: user.typed_name() };
    let reason = Reason(request.shown.reason.clone());
    let grant = Box::new(Grant { subject: Subject::Membership(edge), duration, reason });
    let mut all = Writes::new(ctx.caller.account);
    match crate::execute(identity, ctx, &Command::CreateGrant(grant)) {
        Ok(Outcome::Write { writes, reply: _ }) => {
            let link = group::link(request.user, request.group);
            let granted = writes.iter().find(|write| write.key == link.key());
            let granted = granted.and_then(|it| v1::Tenure::decode(it.value.as_deref()?).ok());
            all.include(writes);
            // A concurrent approval for a shorter time may have come first.
            if let Some(tenure) = granted {
                link.put(&mut all, &v1::Tenure { only_extends: false, ..tenure });
            }
            request.shown.grant_ends_ms = ctx.now.plus_ms(duration.0 * 1000).ms();
        }
        // The user is already a member for longer.
        Ok(Outcome::Control { .. })
        | Err(Error::Grant(GrantFault::EndsLater(_) | GrantFault::Permanent(_))) => {}
        Err(error) => return Err(error),
    }
    // A concurrent approval may have come first, and then an earlier removal here ended its grant.
    let approval = format!("approval {}", request.shown.id);
    all.declare(request.user.id, Fact::Overrules(&approval));
    if !identity.slot(&group::link(request.user, request.group).key()).is_empty()
        || missed_grant(identity, request.group, request.user)
    {
        all.declare(request.user.id, Fact::Follows(&approval));
    }
    all.declare(request.user.id, Fact::PasswordOf(request.user.id));
    identity.depend_on(standing::of(request.user.id));
    save(identity, ctx, request, (|it| Fact::Follows(it), GRANT), all)
}
