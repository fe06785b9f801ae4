//! Whom guard rails bind, and how.
//!
//! **Invariants.** In each level one must allow that is attached beyond doubt, and any may deny
//! that may be attached.
//!
//! **Must not know:** what is asked.

use std::{collections::BTreeSet, sync::Arc};

use model::AccountId;
use policy::{Document, DocumentKind, Source, SourceLabel};
use wire::v1;

use super::{FULL_ACCESS, Target, arn_of, find, targets};
use crate::{
    Caller, Organization, Reader,
    authz::{effective::everything, principal::OPERATOR},
    iam::service_linked_role,
    state::{
        entity::Entity,
        field::{FULL_ACCESS_DETACHED, GUARD_RAIL, GUARD_RAIL_EDGE, readings::InConflict},
        index::deny_all,
    },
};

/// The levels of guard rails that bind a caller; `None` if there are none.
pub(crate) fn limits(identity: &dyn Reader, caller: &Caller) -> Option<Vec<Vec<Source>>> {
    binds(identity, caller).then(|| levels(identity, Some(caller.account)))?
}

/// Returns true if an SCP that is attached to the caller's account would limit the caller.
pub(crate) fn binds(identity: &dyn Reader, caller: &Caller) -> bool {
    let is_services = |entity| service_linked_role::is_services(identity, entity);
    identity.organization().is_some_and(|all| all.management() != caller.account)
        && !caller.entity().is_some_and(is_services)
        && caller.credential != OPERATOR
}

/// The levels of guard rails that bind an account's principals, or all accounts'; `None` if there
/// are none.
pub(crate) fn levels(
    identity: &dyn Reader,
    account: Option<AccountId>,
) -> Option<Vec<Vec<Source>>> {
    let organization = identity.organization()?;
    if Some(organization.management()) == account {
        return None;
    }
    let targets = [Target::Root].into_iter().chain(account.map(Target::Account));
    let level = |target: Target| level(identity, organization, target.place(organization));
    // Full access alone limits nobody.
    let levels: Vec<Vec<Source>> = targets.filter_map(level).collect();
    (!levels.is_empty()).then_some(levels)
}

/// What is attached to a place, unless that is full access alone.
fn level(identity: &dyn Reader, organization: &Organization, place: Entity) -> Option<Vec<Source>> {
    let edges = identity.narrow_all(&GUARD_RAIL_EDGE, place);
    let detached = identity.narrow(&FULL_ACCESS_DETACHED, place);
    if edges.is_empty() && !detached {
        return None;
    }
    let attached = |(id, edge): &(Box<str>, Result<Option<v1::Edge>, InConflict>)| {
        let source = source(identity, organization, id);
        Source { certain: source.certain && matches!(edge, Ok(Some(_))), ..source }
    };
    let mut sources: Vec<Source> = edges.iter().map(attached).collect();
    if !detached {
        sources.push(source(identity, organization, FULL_ACCESS));
    }
    Some(sources)
}

/// A guard rail as a policy, beyond doubt unless it may be gone. One that is gone though it may be
/// attached, since who detached it is doubted, denies everything: nobody knows what it forbade.
fn source(identity: &dyn Reader, organization: &Organization, id: &str) -> Source {
    let label = SourceLabel::Managed { arn: arn_of(organization, id) };
    if id == FULL_ACCESS {
        return Source { label, ..everything() };
    }
    let sides = identity.document(&GUARD_RAIL, organization.entity(), id);
    let documents = sides.iter().flatten().map(|stored| Arc::clone(&stored.document));
    let mut alternatives: Vec<Arc<Document>> = documents.collect();
    let certain = !alternatives.is_empty() && sides.iter().all(Option::is_some);
    if alternatives.is_empty() {
        alternatives.push(deny_all(DocumentKind::Identity));
    }
    Source { label, certain, alternatives }
}

/// A guard rail that may exist, as a policy, and the accounts that it may bind.
pub(crate) fn reach(identity: &dyn Reader, id: &str) -> Option<(Source, BTreeSet<AccountId>)> {
    let organization = identity.organization()?;
    if id != FULL_ACCESS {
        find(identity, organization, id).ok()?;
    }
    let mut bound = BTreeSet::new();
    for target in targets(identity, organization, id) {
        match target {
            Target::Root => bound.extend(organization.accounts()),
            Target::Account(account) => drop(bound.insert(account)),
        }
    }
    bound.remove(&organization.management());
    Some((source(identity, organization, id), bound))
}

/// All that [`limits`] of an account are read from.
pub(crate) fn rest_on(identity: &dyn Reader, account: AccountId) -> Vec<Entity> {
    let organization = identity.organization().filter(|of| of.management() != account);
    let places = |of| [Target::Root, Target::Account(account)].map(|target| target.place(of));
    organization.map(places).into_iter().flatten().collect()
}
