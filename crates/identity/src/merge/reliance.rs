//! What a caller's right to a change rested on that its author's name does not tell.
//!
//! A policy may allow a change of some users and not of others, and a session may have been given
//! policies. Whoever makes a change because of such a policy says so in the transaction
//! ([`RELIED_ON`]), so that a concurrent change of the entity's name, path, tags or permissions
//! boundary, or of the session's policies, casts doubt on it (`doubt`). So does a change of the
//! right of whoever assumed the role that it acts as.
//!
//! Who sets a password says that it found the one before, or none; who changes its own, that the
//! account's password policy may have let it besides (`login_profile`). Who changes a guard rail's
//! name alone says again what it says, as it found it (`guard_rail`). Who deletes a group, a policy
//! or a version, or makes another the default, says that others had made that possible.
//!
//! **Invariants.** Only a transaction whose right would stand whatever the entity is called says
//! nothing of it.
//!
//! **Must not know:** who is doubted.

use std::{cell::LazyCell, collections::BTreeSet};

use crdt::Write;
use model::{Arn, Credential, KeyRef, UniqueId, UniqueIdKind};
use policy::{Layers, rests_on_resource};

use super::{copies, doubt::is_brief_issue, footprint, preconditions::NO_NEW_MFA, record};
use crate::{
    Ctx, Error, Identity, Outcome,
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

/// The qualifier of [`RELIED_ON`] where a right rests on all of an entity, not on its description.
pub(crate) const THE_WHOLE: &str = "all";
/// The same where a call would have done nothing at all, had the entity been deleted.
pub(crate) const EXISTS: &str = "exists";
/// The same where it rests on the password that a user has.
pub(crate) const ITS_PASSWORD: &str = "password";
/// The same where it rests on what an account's password policy, a field of the root user, lets
/// users do.
pub(crate) const PASSWORD_RULES: &str = "password-policy";
/// The same where it rests on what others cleared away from a group or policy, or on which versions
/// a policy has.
pub(crate) const WHAT_WAS_CLEARED: &str = "cleared";
/// The call adds or removes a member of this group, which a replacement of all members would undo.
pub(crate) const NOT_REPLACED: &str = "members";
/// Before a guard rail's id: the same where it rests on what that says, not on where it is.
pub(crate) const SAYS: &str = "says ";
/// Before a guard rail's id: the same where it rests on there being that.
pub(crate) const IS_THERE: &str = "there ";
/// Before a guard rail's id, or nothing for full access: the same where it rests on that being
/// attached to a place.
pub(crate) const STAYS: &str = "stays ";
/// Before a guard rail's id: the same where it rests on how that is tagged.
pub(crate) const TAGS_OF: &str = "tags of ";
/// Before what tells one thing of an entity from others of its kind: the same where it rests on who
/// made that.
pub(crate) const WAS_MADE: &str = "made ";
/// Before a name: the same where a call would have done nothing at all, had somebody else had that.
pub(crate) const IS_FREE: &str = "free ";
/// Before an account's number and a unique id: the same where it rests on the right of that user,
/// role or identity provider to assume the role that the author acts as.
pub(crate) const RIGHTS_IN: &str = "rights in ";
/// Precedes a unique id: the call depends on the role that this instance profile contains.
pub(crate) const ROLE_IN: &str = "role in ";
/// Precedes a unique id: the author's console session depends on that principal's login profile.
pub(crate) const SIGNED_IN_BY_PASSWORD: &str = "password of ";
/// Precedes a unique id: the session depends on the removal of that principal's MFA devices.
pub(crate) const SIGNED_IN_WITHOUT_MFA: &str = "no mfa of ";
/// Precedes a unique id and a qualifier: that sign-out would end the author's console session.
pub(crate) const SIGNED_IN: &str = "signed in ";
/// Precedes the qualifier of an issue's record: the call used the credential of that issue.
pub(crate) const ISSUED_AS: &str = "issued as ";
/// The only write of a brief issue.
pub(crate) const BRIEF_ISSUE: &str = "brief issue";
/// Any concurrent change doubts the call.
pub(crate) const NO_CHANGE: &str = "no change";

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

/// Returns true from feature level 4, unless another command is running.
pub(crate) fn begins_footprint(identity: &Identity) -> bool {
    identity.feature_level() >= record::FEATURE_LEVEL && !footprint::is_collecting()
}

/// Runs a command, and adds the dependencies in its footprint to its writes. A command that another
/// one runs shares that one's footprint.
pub(crate) fn follow(
    identity: &Identity,
    ctx: &Ctx<'_>,
    command: impl FnOnce() -> Result<Outcome, Error>,
) -> Result<Outcome, Error> {
    if !begins_footprint(identity) {
        return command();
    }
    let (outcome, mut footprint) = footprint::collect(command);
    let mut outcome = outcome?;
    if let Outcome::Write { writes, reply: _ } = &mut outcome {
        if writes.iter().any(is_brief_issue) {
            writes.retain(is_brief_issue);
            return Ok(outcome);
        }
        if footprint.needs_no_change && !writes.is_empty() {
            let author = Entity { account: ctx.caller.account, id: ctx.caller.unique_id() };
            add(writes, vec![said(author, NO_CHANGE)]);
        }
        if !writes.is_empty() {
            let needed = |&id| said(Entity { account: ctx.caller.account, id }, THE_WHOLE);
            add(writes, footprint.preconditions.iter().map(needed).collect());
        }
        if !record::seal(identity, ctx, &mut footprint, writes) {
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
    let given = ctx.caller.session.iter().flat_map(|session| &session.policy_ids);
    let given = given.map(|id| Entity { account: ctx.caller.account, id: *id });
    let given =
        given.filter(|policy| identity.may_exist(*policy) || AwsPolicy::of(policy.id).is_some());
    let assumers = ctx.caller.session.iter().flat_map(|session| &session.assumers);
    // It is said of the author, who is here: whoever assumed the role may be gone and forgotten, or
    // not have arrived.
    let author = Entity { account: ctx.caller.account, id: ctx.caller.unique_id() };
    let assumers =
        assumers.map(|(account, id)| said(author, &format!("{RIGHTS_IN}{account} {id}")));
    let given = given.map(|policy| said(policy, THE_WHOLE));
    let mut relied: Vec<Write> = given.chain(assumers).collect();
    let sign_in = ctx.caller.console().into_iter().flat_map(|console| console.relied_on());
    relied.extend(sign_in.map(|part| said(author, &part)));
    // A doubt reaches this write through its session's issue only if that issue counts here.
    // An enrolment needs its device to be the first.
    if ctx.caller.is_enrolling()
        || ctx.caller.authority().is_some_and(|own| !own.is_traced(identity))
    {
        let owner = ctx.caller.console().and_then(|console| console.owner_without_mfa());
        relied.extend(owner.map(|owner| said(author, &format!("{NO_NEW_MFA}{owner}"))));
    }
    let issue = ctx.caller.authority().and_then(|own| own.relied_on(identity));
    relied.extend(issue.map(|part| said(author, &part)));
    let instance = ctx.caller.session.as_ref().and_then(|session| session.instance());
    let profile = instance.and_then(|instance| instance::profile(identity, instance));
    relied.extend(profile.map(|profile| said(author, &format!("{ROLE_IN}{}", profile.id))));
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

/// A tombstone lasts exactly as long as a concurrent write can arrive.
fn said(Entity { account, id }: Entity, qualifier: &str) -> Write {
    Write { key: RELIED_ON.key_of(account, id, qualifier), value: None }
}

/// Returns an id for qualifiers that concern no entity, and of which each call has its own.
///
/// The state keeps the slots of one id in one sorted list. While a node is away no tombstone is
/// collected, so under a single id each write would move millions of entries. No reader uses it.
pub(super) fn shard(number: u64) -> UniqueId {
    let mut text = [b'W'; UniqueId::LENGTH_MAX];
    for (letter, digit) in text.iter_mut().rev().zip(0..16) {
        *letter = b'A' + (number >> (4 * digit)) as u8 % 16;
    }
    UniqueId::from_bytes(text).expect("21 capitals are an id")
}

fn add(writes: &mut Vec<Write>, qualifiers: Vec<Write>) {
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
            relied.push(said(entity, ""));
        }
    }
    let asks_for_tags = |layers: &Layers| {
        let context = |action| context(identity, ctx, (action, "*"), &Extra::new());
        CHANGE_GUARD_RAILS
            .iter()
            .any(|action| rests_on_resource(layers, action, None, &context(action)))
    };
    let tags = guard_rails(writes).map(|(of, id)| said(of, &format!("{TAGS_OF}{id}")));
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
