//! The calls that write what an account prefers, or what its organization decided.
//!
//! **Must not know:** whose rights they need.

use wire::v1;

use super::{Slot, decode, settings};
use crate::{
    Command, Merged,
    iam::account::SetTokenVersion,
    organizations::{
        root_access::{RootFeature, RootFeatures},
        scp::{OneScp, UpdateScp},
    },
    state::conflict::ConflictKind,
};

/// The call that writes a value.
pub(super) fn call(
    identity: &dyn Merged,
    slot: &Slot<'_>,
    value: Option<&[u8]>,
) -> Option<Command> {
    let (at, is_there) = ((slot.entity, slot.qualifier()), value.is_some());
    if slot.kind == ConflictKind::TokenVersion {
        let version = decode::<v1::Text>(value)?.text.parse().ok()?;
        return Some(Command::SetSecurityTokenServicePreferences(SetTokenVersion { version }));
    }
    if slot.kind == ConflictKind::GuardRail {
        let id = slot.qualifier().to_owned();
        if !is_there {
            return Some(Command::DeleteGuardRail(OneScp { id }));
        }
        let v1::Document { text, name, .. } = decode(value)?;
        let (name, document) = (Some(name), Some(text));
        let update = UpdateScp { id, name, description: None, document };
        return Some(Command::UpdateGuardRail(update));
    }
    if slot.kind == ConflictKind::Description {
        let (id, description) = (slot.qualifier().to_owned(), decode::<v1::Text>(value)?.text);
        let (name, document, description) = (None, None, Some(description));
        return Some(Command::UpdateGuardRail(UpdateScp { id, name, description, document }));
    }
    if slot.kind == ConflictKind::GuardRailTag {
        return settings::scp_tag_call(slot.qualifier(), decode(value).as_ref());
    }
    if slot.kind == ConflictKind::GuardRailEdge {
        return settings::scp_edge_call(identity, at, is_there);
    }
    if slot.kind == ConflictKind::FullAccess {
        return settings::scp_edge_call(identity, at, !is_there);
    }
    switch(slot.qualifier(), is_there)
}

fn switch(feature: &str, on: bool) -> Option<Command> {
    let switch = match (RootFeature::of(feature)?, on) {
        (RootFeature::CredentialsManagement, true) => {
            Command::EnableOrganizationsRootCredentialsManagement
        }
        (RootFeature::CredentialsManagement, false) => {
            Command::DisableOrganizationsRootCredentialsManagement
        }
        (RootFeature::Sessions, true) => Command::EnableOrganizationsRootSessions,
        (RootFeature::Sessions, false) => Command::DisableOrganizationsRootSessions,
    };
    Some(switch(RootFeatures))
}
