//! Declares the [facts](Fact) behind a caller's right that the transaction's author does not show.
//!
//! A policy may allow a change of some users and not of others. The transaction then depends on its
//! target's name, path, tags and permissions boundary. A session's call also depends on the
//! session's policies, its sign-in and the principals that assumed its role.
//!
//! **Invariants.** A transaction omits its target's description only if no description would have
//! refused it.
//!
//! **Must not know:** which transactions are doubted.

use std::{cell::LazyCell, collections::BTreeSet};

use crdt::Write;
use model::{Arn, Credential, KeyRef, UniqueId, UniqueIdKind};
use policy::{Layers, rests_on_resource};

use crate::{
    Ctx, Error, Reader,
    authority::{revocation::subject_of, role_names},
    authz::{
        authorize::{Extra, context},
        effective::layers,
    },
    credentials::instance,
    facts::{
        fact::Fact,
        keys::{add, said},
    },
    iam::policy::aws::AwsPolicy,
    organizations::organization::whole,
    state::{
        entity::{Entity, RENAMED, arn_word},
        field::{self, ACCESS_KEY, MFA_OWNER, RELIED_ON},
    },
};

/// Adds to a call's writes the qualifiers of the facts that its caller needed for some actions.
///
/// # Errors
/// When the caller needed an entity's name, and another entity may have that name.
pub(crate) fn tell(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    actions: &[&str],
    writes: &mut Vec<Write>,
) -> Result<(), Error> {
    identity.without_copying(|| qualify(identity, ctx, actions, writes))
}

fn qualify(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    actions: &[&str],
    writes: &mut Vec<Write>,
) -> Result<(), Error> {
    crate::call::preconditions::add(identity, writes);
    // A node's own right rests on nothing, nor does what changes nothing.
    if writes.is_empty() || matches!(ctx.caller.credential, Credential::Node(_)) {
        return Ok(());
    }
    if ctx.caller.session.is_some() {
        role_names::depend_on(identity, ctx.caller.chain(), || subject_of(ctx.caller));
    }
    let given = ctx.caller.session.iter().flat_map(|session| &session.policy_ids);
    let given = given.map(|id| Entity { account: ctx.caller.account, id: *id });
    let given =
        given.filter(|policy| identity.may_exist(*policy) || AwsPolicy::of(policy.id).is_some());
    let assumers = ctx.caller.session.iter().flat_map(|session| &session.assumers);
    // It is said of the author, who is here: whoever assumed the role may be gone and forgotten, or
    // not have arrived.
    let author = Entity { account: ctx.caller.account, id: ctx.caller.unique_id() };
    let assumers = assumers.map(|&(account, id)| said(author, Fact::RightsOf(account, id)));
    let given = given.map(|policy| said(policy, Fact::Whole));
    let mut relied: Vec<Write> = given.chain(assumers).collect();
    let sign_in = ctx.caller.console().into_iter().flat_map(|console| console.relied_on());
    relied.extend(sign_in.map(|fact| said(author, fact)));
    // A doubt reaches this write through its session's issue only if that issue counts here.
    // An enrolment needs its device to be the first.
    if ctx.caller.is_enrolling()
        || ctx.caller.authority().is_some_and(|own| !own.is_traced(identity))
    {
        let owner = ctx.caller.console().and_then(|console| console.owner_without_mfa());
        relied.extend(owner.map(|owner| said(author, Fact::NoNewMfaOf(owner))));
    }
    let issue = ctx.caller.authority().and_then(|own| own.relied_on(identity));
    relied.extend(issue.map(|record| said(author, Fact::IssuedAs(&record))));
    let instance = ctx.caller.session.as_ref().and_then(|session| session.instance());
    let profile = instance.and_then(|instance| instance::profile(identity, instance));
    relied.extend(profile.map(|profile| said(author, Fact::RoleIn(profile.id))));
    if identity.has_footprint() {
        // A record mostly makes the descriptions needless, so `follow` adds them.
        identity.with_footprint(|footprint| {
            footprint.actions.extend(actions.iter().map(|&it| it.to_owned()))
        });
        if identity.may_have_rivals() {
            descriptions(identity, ctx, actions, writes, |entity| identity.has_rival(entity))?;
        }
    } else {
        relied.extend(descriptions(identity, ctx, actions, writes, |_| true)?);
    }
    add(writes, relied);
    Ok(())
}

/// Returns a qualifier for each changed entity, of those that `counts` accepts, whose name, path,
/// tags or boundary the caller's policies may have read.
pub(crate) fn descriptions(
    identity: &dyn Reader,
    ctx: &Ctx<'_>,
    actions: &[&str],
    writes: &[Write],
    counts: impl Fn(Entity) -> bool,
) -> Result<Vec<Write>, Error> {
    let mut relied = Vec::new();
    if actions.is_empty() {
        return Ok(relied);
    }
    let layers = LazyCell::new(|| layers(identity, ctx.caller, ctx.now));
    for entity in changed(identity, writes).into_iter().filter(|entity| counts(*entity)) {
        let Some(layers) = &*layers else { break };
        let Some(kind) = entity.id.kind().filter(|_| Some(entity) != ctx.caller.entity()) else {
            continue;
        };
        let beginning = Arn::iam(entity.account, format_args!("{}/", arn_word(kind)));
        let context = |action| context(identity, ctx, (action, beginning.as_str()), &Extra::new());
        let named = RENAMED.contains(&kind).then_some(beginning.as_str());
        if actions.iter().any(|action| rests_on_resource(layers, action, named, &context(action))) {
            if named.is_some() && identity.has_rival(entity) {
                return Err(identity.contested(entity));
            }
            relied.push(said(entity, Fact::Description));
        }
    }
    let asks_for_tags = |layers: &Layers| {
        let context = |action| context(identity, ctx, (action, "*"), &Extra::new());
        let mut changing = identity.actions().changing_scp.iter();
        changing.any(|action| rests_on_resource(layers, action, None, &context(action)))
    };
    let tags = guard_rails(writes).map(|(of, id)| said(of, Fact::ScpTags(id)));
    let tags: Vec<Write> = tags.collect();
    if !tags.is_empty() && (*layers).as_ref().is_some_and(asks_for_tags) {
        relied.extend(tags);
    }
    Ok(relied)
}

/// The guard rails that a call is about, each with its organization.
fn guard_rails(writes: &[Write]) -> impl Iterator<Item = (Entity, &str)> {
    let keys = writes.iter().filter_map(|write| KeyRef::from_bytes(&write.key).ok());
    keys.filter(|key| field::rules(key.tag).names_scp()).filter_map(
        |KeyRef { account, qualifier, .. }| {
            Some((Entity { account, id: whole() }, qualifier.split(' ').next()?))
        },
    )
}

/// The entities that were there before and that a call is about: whose fields change, to whom
/// something of theirs leads, or whose access keys and MFA devices change.
pub(crate) fn changed(identity: &dyn Reader, writes: &[Write]) -> BTreeSet<Entity> {
    let mut entities = BTreeSet::new();
    let keys = writes.iter().filter_map(|write| KeyRef::from_bytes(&write.key).ok());
    // What a call relies on it is not about.
    let keys = keys.filter(|key| key.tag != RELIED_ON.tag());
    for KeyRef { account, id, tag: _, qualifier } in keys {
        let entity = Entity { account, id };
        let mut add = |id: UniqueId| _ = entities.insert(Entity { account, id });
        add(id);
        qualifier.parse().into_iter().for_each(&mut add);
        if id.kind() == Some(UniqueIdKind::AccessKey) {
            let keys = identity.read(&ACCESS_KEY, entity);
            keys.may().filter_map(|key| key.owner.parse().ok()).for_each(&mut add);
        } else if id.kind() == Some(UniqueIdKind::MfaDevice) {
            let owners = identity.read(&MFA_OWNER, entity);
            owners.may().filter_map(|owner| owner.text.parse().ok()).for_each(&mut add);
        }
    }
    entities.retain(|entity| identity.may_exist(*entity));
    entities
}
