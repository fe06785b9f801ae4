//! Turns a command's footprint into the authorization record of its transaction.
//!
//! **Invariants.** A record is stored only if it alone shows that the call is allowed here.

use crdt::Write;
use model::{Credential, Key, UniqueId, UniqueIdKind};

use super::doubt::standing;
use crate::{
    Caller, Ctx, Merged, Principal,
    call::{decisions::note_credential, reliance::changed},
    facts::{
        fact::Fact,
        footprint::{Allowed, Footprint},
        keys::fact_in,
        marker::Marker,
        record::{Decision, Record, Target, arn_slots},
    },
    state::entity::{Entity, arn_word, is_renamable},
};

/// A transaction whose record would be longer gets the coarse rule.
const KEY_BYTES_MAX: usize = 32 << 10;

/// Adds the record to a call's sorted writes, in place of the qualifiers that make the call depend
/// on all permissions of its session's origin. Returns false if the call can have no record.
pub(crate) fn seal(
    identity: &dyn Merged,
    ctx: &Ctx<'_>,
    footprint: &mut Footprint,
    writes: &mut Vec<Write>,
) -> bool {
    let account = writes.first().and_then(|write| Key::account_of(&write.key));
    let (Some(account), Some(record)) = (account, record(identity, ctx, footprint, writes)) else {
        return false;
    };
    let passes_recheck = || identity.doubts().confirms(identity, &record);
    #[cfg(dev_build)]
    assert!(footprint.needs_recheck || passes_recheck(), "the authorizer confirmed too much");
    if footprint.needs_recheck && !passes_recheck() {
        return false;
    }
    let key = record.into_key(account);
    if key.len() > KEY_BYTES_MAX {
        return false;
    }
    writes.retain(|write| origin_in(&write.key).is_none());
    let at = writes.partition_point(|write| write.key < key);
    writes.insert(at, Write { key, value: None });
    true
}

fn record(
    identity: &dyn Merged,
    Ctx { caller, now, .. }: &Ctx<'_>,
    footprint: &mut Footprint,
    writes: &[Write],
) -> Option<Record> {
    let mut own = Footprint::default();
    note_credential(&mut own, caller);
    let is_node = matches!(caller.credential, Credential::Node(_));
    // Only the coarse rule can doubt the issue of a role's session that no transaction records.
    let is_unrecorded = matches!(caller.principal, Principal::Role(_))
        && !caller.authority().is_some_and(|own| own.is_recorded());
    if footprint.is_incomplete || own.is_incomplete || is_unrecorded {
        return None;
    }
    if is_node && !footprint.is_trusted {
        return None;
    }
    footprint.pinned.extend(own.pinned);
    let mut decisions = std::mem::take(&mut footprint.unprivileged);
    for allowed in std::mem::take(&mut footprint.decisions) {
        let decision = with_target(identity, footprint, writes, allowed)?;
        decisions.extend(Some(decision).filter(|decision| !decisions.contains(decision)));
    }
    let origin = writes.iter().filter_map(|write| origin_in(&write.key));
    footprint.markers.extend(origin.flat_map(|id| markers_of_origin(identity, caller, id)));
    footprint.markers.extend(own.markers);
    // Every transaction depends on these.
    standing::of_author(&caller.author()).for_each(|id| _ = footprint.markers.remove(&id));
    Some(Record {
        decisions,
        markers: footprint.markers.iter().copied().collect(),
        pinned: footprint.pinned.iter().cloned().collect(),
        at: *now,
        management: identity.organization().map_or(caller.account, |all| all.management()),
        issues: footprint.issues,
        excluded: footprint.excluded.iter().copied().collect(),
        trusts: std::mem::take(&mut footprint.trusts),
        counts_copied_ends: identity.merges_by_name(),
    })
}

/// Finds the entity that a decision was about. Returns `None` if two have the resource's ARN.
fn with_target(
    identity: &dyn Merged,
    footprint: &mut Footprint,
    writes: &[Write],
    Allowed { mut decision, described, session_keys }: Allowed,
) -> Option<Decision> {
    let is_resource = |entity: &Entity| {
        identity.arns(*entity).iter().any(|arn| arn.as_str() == decision.resource)
    };
    let resource = described.filter(is_resource).or_else(|| {
        let others = footprint.described.iter().copied().chain(changed(identity, writes));
        others.into_iter().find(is_resource)
    });
    if resource.is_some_and(|entity| identity.has_rival(entity)) {
        return None;
    }
    decision.target =
        resource.or(described).map(|entity| Target { entity, is_resource: resource.is_some() });
    // The new ARN of a rename may hold the old name or the old path.
    let is_renamed = |entity: &Entity| {
        let word = entity.id.kind().map(arn_word).unwrap_or_default();
        resource.is_none()
            && is_renamable(entity.id)
            && decision.resource.contains(&format!(":{word}/"))
    };
    footprint.pinned.extend(described.filter(is_renamed).into_iter().flat_map(arn_slots));
    // No node evaluates session policies again, so their inputs must stay as they are.
    if let Some(keys) = session_keys {
        footprint.pinned.extend(keys.iter().flat_map(|key| decision.slots_of(key)));
        footprint.pinned.extend(decision.renamable().into_iter().flat_map(arn_slots));
    }
    Some(decision)
}

/// Returns the principal, provider or policy behind a session, if the key names one.
fn origin_in(key: &[u8]) -> Option<UniqueId> {
    if let (_, Fact::RightsOf(_, id)) = fact_in(key)? { Some(id) } else { None }
}

/// Returns the markers that stand for one origin of a session.
fn markers_of_origin(identity: &dyn Merged, caller: &Caller, id: UniqueId) -> Vec<UniqueId> {
    let is_provider =
        matches!(id.kind(), Some(UniqueIdKind::OidcProvider | UniqueIdKind::SamlProvider));
    let is_traced = caller.authority().is_some_and(|own| own.is_traced(identity));
    if is_provider && is_traced {
        // The provider's settings decided only the issue.
        Marker::Existence(id).id().into_iter().collect()
    } else {
        standing::of(id).collect()
    }
}
