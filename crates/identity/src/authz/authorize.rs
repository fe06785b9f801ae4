//! May the caller do this?
//!
//! **Invariants.** Nothing is allowed by default. A caller is asked for every ARN that the resource
//! may have. Authorization comes before existence, so that refusals tell nothing.
//!
//! A node decides by its cached policies (`authorizer.rs`). The interpreter here is the reference.
//!
//! **Must not know:** what a call does.

use model::{AccountId, Arn, SessionName, UniqueIdKind, fold};
use policy::{
    Context, ContextValue, Decision, Layers, Request, Verdict, denial_message, evaluate,
    evaluate_granted,
};

use super::{
    authorization_message,
    authorizer::Authorizer,
    effective::layers,
    node_keys::NodeKeys,
    principal::{insert_principal, request_context, tag_values},
    privileged,
    profile::KeyGroups,
};
use crate::{
    Ctx, Denial, Error, Reader,
    call::decisions::{Grounds, keys_of, note_decision, note_described},
    console::enrolment,
    credentials::service_credential,
    facts::record::KeyList,
    iam::{boundary, tag::Tag},
    organizations::scp,
    reader::entities::EntityName,
    state::entity::{Entity, arn},
};

/// Condition keys that a call adds to the request's.
pub(crate) type Extra = Vec<(String, ContextValue)>;

/// Authorizes the caller for an action on a resource, by its own policies.
///
/// # Errors
/// [`Error::AccessDenied`] in AWS's words, or [`Error::InvalidClientTokenId`] when the caller's
/// principal is gone.
pub fn authorize(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    resource: &str,
    extra: &[(String, Vec<String>)],
) -> Result<(), Error> {
    let known =
        |(key, values): &(String, Vec<String>)| (key.clone(), ContextValue::Known(values.clone()));
    demand(identity, ctx, action, resource, &extra.iter().map(known).collect())
}

/// [`authorize`], with condition keys that may be unknown.
pub(crate) fn demand(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    resource: &str,
    extra: &Extra,
) -> Result<(), Error> {
    check_caller(identity, ctx, action)?;
    let decision = decide(identity, ctx, action, resource, extra);
    if decision.is_allowed() {
        Ok(())
    } else {
        Err(denied(identity, ctx, &decision, (action, resource), extra))
    }
}

/// [`demand`] for whom something else allows it than its own policies: those need not, but can deny
/// it, and its permissions boundary and its session's policies must allow it.
pub(crate) fn demand_granted(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    resource: &str,
    extra: &Extra,
) -> Result<(), Error> {
    check_caller(identity, ctx, action)?;
    let decision = decide_granted(identity, ctx, action, resource, extra);
    if decision.is_allowed() {
        Ok(())
    } else {
        Err(denied(identity, ctx, &decision, (action, resource), extra))
    }
}

/// Refuses a credential that is not valid, or that can never call the action.
fn check_caller(identity: &dyn Reader, ctx: &Ctx<'_>, action: &str) -> Result<(), Error> {
    check_credential(identity, ctx)?;
    ctx.caller.check_may_call(identity, action)
}

/// [`Caller::check_can_act`](crate::Caller::check_can_act), unless the cache knows the answer.
pub(crate) fn check_credential(identity: &dyn Reader, ctx: &Ctx<'_>) -> Result<(), Error> {
    if Authorizer::with(identity, ctx, |it| it.has_valid_key()) == Some(true) {
        return Ok(());
    }
    identity.without_copying(|| ctx.caller.check_can_act(identity))
}

/// Returns the decision behind [`demand_granted`].
pub(crate) fn decide_granted(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    resource: &str,
    extra: &Extra,
) -> Decision {
    decide_by(identity, ctx, (action, resource), extra, true)
}

/// Evaluates the caller's policies, and notes an `Allow` for the authorization record.
fn decide_by(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    asked: (&str, &str),
    extra: &Extra,
    is_granted: bool,
) -> Decision {
    if ctx.caller.is_enrolling() && enrolment::ACTIONS.contains(&asked.0) {
        let is_own = enrolment::is_own(identity, ctx.caller, asked);
        return if is_own {
            allowed()
        } else {
            Decision {
                verdict: Verdict::ImplicitDeny { layer: policy::Layer::Session },
                ..allowed()
            }
        };
    }
    Authorizer::with(identity, ctx, |cached| cached.decide(asked, extra, is_granted))
        .unwrap_or_else(|| interpret(identity, ctx, asked, extra, is_granted))
}

/// [`decide_by`] on policies that it reads from the state, with all condition keys.
fn interpret(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, resource): (&str, &str),
    extra: &Extra,
    is_granted: bool,
) -> Decision {
    identity.without_copying(|| {
        let layers = layers(identity, ctx.caller, ctx.now);
        if layers.is_none() && !(identity.has_footprint() && scp::binds(identity, ctx.caller)) {
            return allowed();
        }
        let context = &context(identity, ctx, (action, resource), extra);
        let request = &Request { action, resource, context };
        let evaluate = if is_granted { evaluate_granted } else { evaluate };
        let decision = layers.as_ref().map_or_else(allowed, |layers| evaluate(layers, request));
        if decision.is_allowed() && identity.has_footprint() {
            let sources = || layers.iter().flat_map(Layers::sources);
            let grounds = Grounds {
                keys: &KeyList::new(keys_of(sources(), action)),
                has_conflict: sources().any(|source| !source.certain),
                session: layers.as_ref().and_then(|layers| layers.session.as_deref()),
                confirms: &|_| false,
            };
            note_decision(identity, ctx.caller, &grounds, request, is_granted);
        }
        decision
    })
}

/// The refusal of a decision in AWS's words.
pub(crate) fn denied(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    decision: &Decision,
    (action, resource): (&str, &str),
    extra: &Extra,
) -> Error {
    let arn = ctx.caller.arn(identity);
    let mut text = denial_message(decision, arn.as_str(), action, resource);
    text.extend(ctx.request.proxy_ip.map(|proxy| {
        format!(". aws:SourceIp is unknown, because the proxy {proxy} is not in trusted_proxies")
    }));
    let context = context(identity, ctx, (action, resource), extra);
    let request = Request { action, resource, context: &context };
    let encoded = authorization_message::encode(identity, ctx, decision, &request);
    Error::AccessDenied { message: Denial { text, encoded } }
}

/// What the caller's own policies say.
pub(crate) fn decide(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    resource: &str,
    extra: &Extra,
) -> Decision {
    decide_by(identity, ctx, (action, resource), extra, false)
}

/// Returns all condition keys of a call.
pub(crate) fn context(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    asked: (&str, &str),
    extra: &Extra,
) -> Context {
    let mut context = call_context(identity, ctx, asked, extra, KeyGroups::ALL);
    insert_principal(&mut context, identity, ctx.caller, ctx.now);
    context
}

/// Returns the keys of a call's connection and parameters, and the node's keys of `groups`.
pub(super) fn call_context(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    (action, resource): (&str, &str),
    extra: &Extra,
    groups: KeyGroups,
) -> Context {
    let mut context = request_context(ctx.request, action);
    for (key, value) in extra {
        match value {
            ContextValue::Known(values) => context.insert_many(key, values.clone()),
            ContextValue::Unknown => context.insert_unknown(key),
        }
    }
    let node = NodeKeys { now: ctx.now, resource, owner: ctx.caller.account };
    node.insert(&mut context, identity, groups);
    context
}

/// Root needs no statement.
pub(crate) fn allowed() -> Decision {
    Decision { verdict: Verdict::Allow, statements: Vec::new(), grant: None }
}

/// Authorizes an action of IAM on an entity: on each ARN that it may have, with its tags as
/// condition keys. The caller itself is an entity as any other.
pub(crate) fn demand_entity(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    entity: Entity,
    given: Extra,
) -> Result<(), Error> {
    let mut extra = action_keys(identity, action, entity, given);
    extra.extend(privileged::key(identity, ctx, action, entity));
    let skips_tags = Authorizer::with(identity, ctx, |it| it.ignores_resource_tags(action));
    let skips_tags = skips_tags.unwrap_or(false);
    if skips_tags {
        note_described(identity, entity);
    } else {
        extra.extend(resource_tags(identity, entity));
    }
    for arn in identity.arns(entity) {
        check_caller(identity, ctx, action)?;
        let decision = decide(identity, ctx, action, arn.as_str(), &extra);
        if !decision.is_allowed() {
            // The encoded message of a denial lists every key.
            if skips_tags {
                extra.extend(resource_tags(identity, entity));
            }
            return Err(denied(identity, ctx, &decision, (action, arn.as_str()), &extra));
        }
    }
    Ok(())
}

/// Returns the condition keys of an action on an entity.
pub(crate) fn entity_keys(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    entity: Entity,
    given: Extra,
) -> Extra {
    let mut extra = action_keys(identity, action, entity, given);
    extra.extend(privileged::key(identity, ctx, action, entity));
    extra.extend(resource_tags(identity, entity));
    extra
}

/// [`entity_keys`] without the entity's tags and privilege.
fn action_keys(identity: &dyn Reader, action: &str, entity: Entity, given: Extra) -> Extra {
    // A later key replaces an earlier one.
    let mut extra = boundary::of_action(identity, action, entity);
    extra.extend(service_credential::unknown_service(action));
    extra.extend(given);
    extra
}

/// Authorizes an action of IAM on what a name names; on an ARN at the path `/` if that is nothing.
pub(crate) fn demand_named<N: EntityName>(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    name: &N,
    extra: Extra,
) -> Result<(), Error> {
    let (account, text) = (ctx.caller.account, name.to_string());
    match identity.find(account, N::KIND, &text) {
        Some(entity) => demand_entity(identity, ctx, action, entity, extra),
        None => demand(identity, ctx, action, arn(account, N::KIND, "/", &text).as_str(), &extra),
    }
}

/// [`demand`] for a call whose resource this node lacks. It passes if the caller may act on any
/// resource that its policies name. A node that has the resource decides again.
pub(crate) fn demand_on_any(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    action: &str,
    extra: &Extra,
) -> Result<(), Error> {
    demand(identity, ctx, action, "*", extra).or_else(|refusal| {
        let (layers, keys) =
            (layers(identity, ctx.caller, ctx.now), context(identity, ctx, (action, "*"), extra));
        let documents = layers.iter().flat_map(|it| it.sources()).flat_map(|it| &it.alternatives);
        let statements =
            documents.flat_map(|it| it.statements()).filter(|it| it.is_about(&model::fold(action)));
        let mut named = statements.flat_map(|it| it.resource_patterns(&keys)).take(32);
        named
            .find_map(|resource| demand(identity, ctx, action, &resource, extra).ok())
            .ok_or(refusal)
    })
}

/// The condition keys of a resource's tags.
pub(crate) fn resource_tags(identity: &dyn Reader, entity: Entity) -> Extra {
    note_described(identity, entity);
    let (mut aws, mut iam) = (Extra::new(), Extra::new());
    for (key, value) in identity.without_copying(|| tag_values(identity, entity)) {
        let key = fold(&key);
        aws.push((["aws:resourcetag/", &key].concat(), value.clone()));
        iam.push((["iam:resourcetag/", &key].concat(), value));
    }
    aws.append(&mut iam);
    aws
}

/// The condition keys of the tags that something has which the request makes.
pub(crate) fn tags_of_new(tags: &[Tag]) -> Extra {
    let keys = |Tag { key, value }: &Tag| {
        let known = ContextValue::Known(vec![value.to_string()]);
        ["aws", "iam"].map(|service| (format!("{service}:ResourceTag/{key}"), known.clone()))
    };
    tags.iter().flat_map(keys).collect()
}

/// The condition keys of tags that a request brings.
pub(crate) fn request_tags(tags: &[Tag]) -> Extra {
    let mut extra: Extra = tags
        .iter()
        .map(|Tag { key, value }| {
            (
                ["aws:RequestTag/", key.as_str()].concat(),
                ContextValue::Known(vec![value.to_string()]),
            )
        })
        .collect();
    extra.extend(tag_keys(tags.iter().map(|tag| tag.key.to_string())));
    extra
}

/// The condition key of the tag keys that a request names.
pub(crate) fn tag_keys(keys: impl Iterator<Item = String>) -> Extra {
    let keys: Vec<String> = keys.collect();
    if keys.is_empty() {
        return Extra::new();
    }
    vec![("aws:TagKeys".to_owned(), ContextValue::Known(keys))]
}

/// The user or role of an ARN, and the session's name of a role session's.
pub(crate) fn find_arn(identity: &dyn Reader, arn: &Arn) -> Option<(Entity, Option<SessionName>)> {
    let account: AccountId = arn.account().parse().ok()?;
    if arn.partition() != "aws" || !arn.region().is_empty() {
        return None;
    }
    let (word, rest) = arn.resource().split_once('/')?;
    let (kind, name, session) = match (arn.service(), word) {
        ("iam", "user") => (UniqueIdKind::User, rest.rsplit('/').next()?, None),
        ("iam", "role") => (UniqueIdKind::Role, rest.rsplit('/').next()?, None),
        ("sts", "assumed-role") => {
            let (role, session) = rest.split_once('/')?;
            (UniqueIdKind::Role, role, Some(session.parse().ok()?))
        }
        _ => return None,
    };
    let entity = match session {
        None => identity.find_by_arn(account, kind, name, arn)?,
        Some(_) => identity.find_by_spelling(account, kind, name)?,
    };
    Some((entity, session))
}
