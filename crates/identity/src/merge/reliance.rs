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
use model::{AccountId, Arn, Credential, Key, KeyRef, UniqueId, UniqueIdKind};
use policy::{Layers, rests_on_resource};

use super::{copies, doubt::is_brief_issue, fact::Fact, footprint, record, revocations};
use crate::{
    Command, Ctx, Error, Identity, Outcome,
    authority::{revocation::subject_of, role_names},
    authz::{
        authorize::{Extra, context},
        effective::layers,
    },
    credentials::instance,
    iam::policy::aws::AwsPolicy,
    organizations::organization::whole,
    state::{
        entity::{Entity, arn_word},
        field::{self, ACCESS_KEY, MFA_OWNER, RELIED_ON},
    },
};

/// What can be called otherwise, or moved: all else keeps its name and path.
const RENAMED: [UniqueIdKind; 3] =
    [UniqueIdKind::User, UniqueIdKind::Group, UniqueIdKind::ServerCertificate];

/// The actions that change a guard rail or where it is attached.
const CHANGE_GUARD_RAILS: [&str; 6] = [
    "organizations:UpdatePolicy",
    "organizations:DeletePolicy",
    "organizations:AttachPolicy",
    "organizations:DetachPolicy",
    "organizations:TagResource",
    "organizations:UntagResource",
];

pub(super) fn is_renamable(id: UniqueId) -> bool {
    id.kind().is_some_and(|kind| RENAMED.contains(&kind))
}

/// Runs a command, and adds the dependencies in its footprint to its writes. A command that another
/// one runs shares that one's footprint.
pub(crate) fn follow(
    identity: &Identity,
    (ctx, command): (&Ctx<'_>, &Command),
    run: impl FnOnce() -> Result<Outcome, Error>,
) -> Result<Outcome, Error> {
    if footprint::is_collecting() {
        return run();
    }
    let (outcome, mut footprint) = footprint::collect(run);
    let mut outcome = outcome?;
    if let Outcome::Write { writes, reply: _ } = &mut outcome {
        if writes.iter().any(is_brief_issue) {
            writes.retain(is_brief_issue);
            return Ok(outcome);
        }
        revocations::sent::declare(identity, (ctx.caller, command), &footprint, writes);
        if footprint.needs_no_change && !writes.is_empty() {
            let author = Entity { account: ctx.caller.account, id: ctx.caller.unique_id() };
            add(writes, vec![said(author, Fact::NoChange)]);
        }
        if !writes.is_empty() {
            let needed = |&id| said(Entity { account: ctx.caller.account, id }, Fact::Whole);
            add(writes, footprint.preconditions.iter().map(needed).collect());
        }
        let has_record = record::seal(identity, ctx, &mut footprint, writes);
        if !writes.is_empty() {
            let fact = if has_record { Fact::Untrusted } else { Fact::Whole };
            let needed = |&id| said(Entity { account: ctx.caller.account, id }, fact);
            add(writes, footprint.gains.iter().map(needed).collect());
        }
        if !has_record {
            let actions: Vec<&str> = footprint.actions.iter().map(String::as_str).collect();
            let described = descriptions(identity, ctx, &actions, writes, |_| true)?;
            add(writes, described);
        }
        copies::declare(identity, &footprint, writes);
    }
    Ok(outcome)
}

/// Adds to a call's writes the qualifiers of the facts that its caller needed for some actions.
///
/// # Errors
/// When the caller needed an entity's name, and another entity may have that name.
pub(crate) fn tell(
    identity: &Identity,
    ctx: &Ctx<'_>,
    actions: &[&str],
    writes: &mut Vec<Write>,
) -> Result<(), Error> {
    footprint::without_copying(|| qualify(identity, ctx, actions, writes))
}

fn qualify(
    identity: &Identity,
    ctx: &Ctx<'_>,
    actions: &[&str],
    writes: &mut Vec<Write>,
) -> Result<(), Error> {
    super::preconditions::add(identity, writes);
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
    if footprint::is_collecting() {
        // A record mostly makes the descriptions needless, so `follow` adds them.
        footprint::note(|footprint| {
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

/// Returns the key of the tombstone that declares a fact about an entity.
pub(crate) fn fact_key(account: AccountId, id: UniqueId, fact: Fact<'_>) -> Box<[u8]> {
    RELIED_ON.key_of(account, id, &fact.to_string())
}

/// The inverse of [`fact_key`].
pub(crate) fn fact_in(key: &[u8]) -> Option<(Entity, Fact<'_>)> {
    Key::tag_of(key).filter(|tag| *tag == RELIED_ON.tag())?;
    let KeyRef { account, id, qualifier, .. } = KeyRef::from_bytes(key).ok()?;
    Some((Entity { account, id }, Fact::parse(qualifier)))
}

fn said(Entity { account, id }: Entity, fact: Fact<'_>) -> Write {
    Write { key: fact_key(account, id, fact), value: None }
}

/// Adds to sorted writes. Of two writes to one slot, the first stays.
pub(super) fn add(writes: &mut Vec<Write>, qualifiers: Vec<Write>) {
    if !qualifiers.is_empty() {
        writes.extend(qualifiers);
        writes.sort_by(|one, other| one.key.cmp(&other.key));
        // A command that runs others repeats their qualifiers.
        writes.dedup_by(|one, other| one.key == other.key);
    }
}

/// Returns a qualifier for each changed entity, of those that `counts` accepts, whose name, path,
/// tags or boundary the caller's policies may have read.
fn descriptions(
    identity: &Identity,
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
        CHANGE_GUARD_RAILS
            .iter()
            .any(|action| rests_on_resource(layers, action, None, &context(action)))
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
pub(super) fn changed(identity: &Identity, writes: &[Write]) -> BTreeSet<Entity> {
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
