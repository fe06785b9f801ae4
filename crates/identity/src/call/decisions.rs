//! Adds each decision of a running command to its footprint.
//!
//! **Invariants.** Every evaluation of a policy that lets a command proceed passes through here.

use std::collections::BTreeSet;

use model::{Credential, UniqueId, UniqueIdKind};
use policy::{ContextValue, Document, Request, Source, TrustGrant, Verdict, keys_read};
use wire::v1::{
    self,
    authorization_record::{self as message, Answer, Trust},
};

use crate::{
    Caller, Reader,
    authority::{Needs, revocation},
    authz::{effective::PolicyRef, privileged::Probe},
    facts::{
        footprint::{Allowed, Footprint},
        marker::Marker,
        record::{Decision, KeyList, RecordedKeys, arn_slots, resource_tag, slots_of},
    },
    organizations::scp,
    state::{
        entity::Entity,
        field::{MAX_SESSION_DURATION, TRUST_POLICY},
    },
};

/// The facts about a caller's policies that the record of one action needs.
pub(crate) struct Grounds<'a> {
    /// The keys to record for the policies outside the session.
    pub(crate) keys: &'a KeyList,
    /// True if one of those policies is in conflict.
    pub(crate) has_conflict: bool,
    pub(crate) session: Option<&'a [Source]>,
    /// Returns true only if a recheck of the decision with these keys is certain to allow.
    pub(crate) confirms: &'a dyn Fn(&RecordedKeys) -> bool,
}

/// Notes that the caller's policies allowed a request.
pub(crate) fn note_decision(
    identity: &dyn Reader,
    caller: &Caller,
    &Grounds { keys, has_conflict, session, confirms }: &Grounds<'_>,
    Request { action, resource, context }: &Request<'_>,
    is_granted: bool,
) {
    let is_node = matches!(caller.credential, Credential::Node(_)) && caller.entity().is_none();
    if is_node || !identity.has_footprint() {
        return;
    }
    let of_session = session.map(|own| Vec::from_iter(keys_of(own.iter(), action)));
    let widened = of_session.as_ref().map(|own| keys.names().chain(own.iter().copied()));
    let widened = widened.map(KeyList::new);
    // No slot of an entity holds the tags of an SCP, so they stay unknown.
    let is_scp = resource.starts_with("arn:aws:organizations:");
    let known = |key: &str| match context.get_folded(key) {
        _ if is_scp && resource_tag(key).is_some() => None,
        Some(ContextValue::Unknown) => None,
        Some(ContextValue::Known(values)) => Some(values.as_slice()),
        None => Some(&[][..]),
    };
    let decision = Decision {
        principal: Entity { account: caller.account, id: caller.unique_id() },
        action: (*action).to_owned(),
        resource: (*resource).to_owned(),
        is_bound: scp::binds(identity, caller),
        is_granted,
        is_optional: false,
        target: None,
        keys: widened.as_ref().unwrap_or(keys).record(known),
    };
    let session_keys = of_session.map(|own| own.into_iter().map(str::to_owned).collect());
    let has_conflict = has_conflict || session.into_iter().flatten().any(|it| !it.certain);
    let needs_recheck = has_conflict || !confirms(&decision.keys);
    let excluded = has_conflict.then(|| unusable(identity, decision.principal));
    identity.with_footprint(|footprint| {
        note_credential(footprint, caller);
        let described = footprint.described.last().copied();
        let allowed = Allowed { decision, described, session_keys };
        if !footprint.decisions.contains(&allowed) {
            footprint.decisions.push(allowed);
        }
        footprint.needs_recheck |= needs_recheck;
        footprint.excluded.extend(excluded.into_iter().flatten());
    });
}

/// Returns true if the caller has a permission without which the command only does less.
pub(crate) fn has_optional<T, E>(
    identity: &dyn Reader,
    demand: impl FnOnce() -> Result<T, E>,
) -> bool {
    let known = identity.with_footprint(|footprint| footprint.decisions.len()).unwrap_or_default();
    let is_allowed = demand().is_ok();
    identity.with_footprint(|footprint| {
        for mut new in footprint.decisions.split_off(known) {
            new.decision.is_optional = true;
            if !footprint.decisions.contains(&new) {
                footprint.decisions.push(new);
            }
        }
    });
    is_allowed
}

/// Notes that the call needs a principal to be unprivileged, and the markers of its gains.
pub(crate) fn note_unprivileged(
    identity: &dyn Reader,
    principal: Entity,
    (probe, seen): (Probe, String),
    gains: impl Iterator<Item = UniqueId>,
) {
    let decision = Decision {
        principal,
        action: probe.action().to_owned(),
        resource: seen,
        is_bound: false,
        is_granted: true,
        is_optional: false,
        target: None,
        keys: KeyList::new(std::iter::empty()).record(|_| None),
    };
    identity.with_footprint(|footprint| {
        if !footprint.unprivileged.contains(&decision) {
            footprint.unprivileged.push(decision);
        }
        footprint.gains.extend(gains);
        footprint.needs_recheck = true;
    });
}

/// Notes that the last decision on an action needed no `Allow` of the caller's own.
pub(crate) fn note_spared(identity: &dyn Reader, action: &str) {
    identity.with_footprint(|footprint| {
        let last = footprint.decisions.last_mut().filter(|last| last.decision.action == action);
        last.into_iter().for_each(|last| last.decision.is_granted = true);
    });
}

/// Notes that an entity's tags became condition keys.
pub(crate) fn note_described(identity: &dyn Reader, entity: Entity) {
    identity.with_footprint(|footprint| footprint.described.push(entity));
}

/// Notes that a role's trust policy decided a request. `caller` is `None` for an unsigned one.
/// `asker` returns the caller's part of the record, with the strongest answer that it may need.
pub(crate) fn note_trust(
    identity: &dyn Reader,
    (role, caller): (Entity, Option<Entity>),
    (Request { action, resource, context }, decision): (&Request<'_>, &policy::Decision),
    asker: impl FnOnce() -> Trust,
) {
    if !identity.has_footprint() {
        return;
    }
    let Entity { account, id } = role;
    let versions = || identity.document(&TRUST_POLICY, role, "").iter().flatten();
    let keys = || versions().flat_map(|stored| keys_read(&stored.document, action));
    // A principal that is bound to an id does not read the caller's name.
    let reads_arn = versions().any(|it| unbound(&it.document, &it.message).next().is_some());
    let user = caller.filter(|it| reads_arn && it.id.kind() == Some(UniqueIdKind::User));
    let slots = keys()
        .flat_map(|key| slots_of(key, caller, Some(role)))
        .chain(user.into_iter().flat_map(arn_slots))
        .chain([TRUST_POLICY.key(account, id), MAX_SESSION_DURATION.key(account, id)]);
    let trust = identity.merges_by_name().then(|| {
        let asker = asker();
        let mut names = BTreeSet::from_iter(asker.keys.iter().map(|key| key.name.as_str()));
        keys().for_each(|name| _ = names.insert(name));
        let known = |name: &str| {
            let values = match context.get_folded(name) {
                Some(ContextValue::Unknown) => return None,
                Some(ContextValue::Known(values)) => values.clone(),
                None => Vec::new(),
            };
            Some(message::Key { name: name.to_owned(), common: 0, values })
        };
        let keys = names.into_iter().filter_map(known).collect();
        let needs = asker.needs().min(answer(decision)).into();
        let (action, resource) = ((*action).to_owned(), (*resource).to_owned());
        Trust { role: id.to_string(), action, resource, keys, needs, ..asker }
    });
    identity.with_footprint(|footprint| {
        footprint.pinned.extend(slots);
        footprint.trusts.extend(trust.filter(|it| !footprint.trusts.contains(it)));
        footprint.is_trusted = true;
    });
}

/// Notes the duration of a session that a role's trust policy has just allowed.
pub(crate) fn note_duration(identity: &dyn Reader, role: Entity, seconds: u32) {
    identity.with_footprint(|footprint| {
        let own = footprint.trusts.iter_mut().filter(|it| it.role == role.id.as_str());
        own.filter(|it| it.seconds == 0).for_each(|it| it.seconds = seconds);
    });
}

/// Returns the strength of a trust policy's decision.
pub(crate) fn answer(decision: &policy::Decision) -> Answer {
    match (decision.verdict, decision.grant) {
        (Verdict::ExplicitDeny { .. }, _) => Answer::Denies,
        (Verdict::ImplicitDeny { .. }, _) => Answer::Silent,
        (Verdict::Allow, Some(TrustGrant::Direct)) => Answer::AllowsDirectly,
        (Verdict::Allow, _) => Answer::Allows,
    }
}

/// Returns the ARNs in a trust policy that stand for no unique id.
pub(crate) fn unbound<'a>(
    document: &'a Document,
    stored: &'a v1::Document,
) -> impl Iterator<Item = &'a str> {
    let arns = document.principals().filter_map(policy::Principal::bindable_arn);
    arns.filter(|arn| stored.bindings.iter().all(|it| it.arn != *arn))
}

/// Notes that the command issues a credential that ends with these grants.
pub(crate) fn note_issue(identity: &dyn Reader, needs: &Needs) {
    identity.with_footprint(|footprint| {
        footprint.issues = true;
        footprint.pinned.extend(needs.slots());
    });
}

/// Notes the facts that a node looks up at each use of a caller's session.
pub(crate) fn note_credential(footprint: &mut Footprint, caller: &Caller) {
    let key = match caller.credential {
        Credential::AccessKey(key) | Credential::ApiKey { key, .. } => Some(key),
        Credential::Session { .. } | Credential::Certificate(_) | Credential::Node(_) => None,
    };
    footprint.markers.extend(key);
    let Some(session) = &caller.session else { return };
    let marks = revocation::mark_qualifiers(caller);
    let device = session.second_factor.as_ref().map(|factor| factor.device);
    footprint.is_incomplete |=
        marks.is_none() || session.delegation.is_some() || session.task.is_some();
    footprint.markers.extend(marks.iter().flatten().filter_map(|it| Marker::Revocation(it).id()));
    footprint.markers.extend(session.parent_key.iter().chain(&device));
    footprint.markers.extend(&session.policy_ids);
    footprint.pinned.extend(caller.authority().into_iter().flat_map(|own| own.needs.slots()));
}

/// Returns the folded condition keys that policies read for an action. They may repeat.
pub(crate) fn keys_of<'a>(
    sources: impl Iterator<Item = &'a Source>,
    action: &str,
) -> impl Iterator<Item = &'a str> {
    let documents = sources.flat_map(|source| &source.alternatives);
    documents.flat_map(move |document| keys_read(document, action))
}

/// Returns the principal's groups and policies whose existence or name is in conflict.
fn unusable(identity: &dyn Reader, principal: Entity) -> BTreeSet<UniqueId> {
    let reached = identity.doubts().reach(identity.state(), principal).into_iter();
    let reached = reached.filter_map(|id| PolicyRef::of(Entity { id, ..principal }).customer());
    reached.filter(|entity| !identity.can_act(*entity)).map(|entity| entity.id).collect()
}
