//! The calls that set or remove one value of an account's or the organization's settings.

use model::RoleName;
use wire::{Message as _, v1};

use crate::{
    Command, Merged,
    console::enrolment,
    credentials::password_policy::{DeletePasswordPolicy, from_message},
    iam::{
        account_property::{HELP, PutProperties},
        role::DeleteRole,
        service_linked_role::{DeleteServiceLinkedRole, is_linked},
        tag::{AddTags, RemoveTags, Tag},
    },
    organizations::scp::{FULL_ACCESS, ScpEdge, target_at},
    state::entity::Entity,
    sts::outbound_federation::{DisableOutboundFederation, EnableOutboundFederation},
};

/// The call that sets a property to a side of a conflict.
pub(crate) fn property_call(key: &str, value: Option<&[u8]>) -> Option<Command> {
    if key == enrolment::PROPERTY {
        return Some(Command::SetMfaRequirement(value.is_some()));
    }
    let value = match value {
        None if key == HELP => "-".to_owned(),
        _ => v1::Text::decode(value?).ok()?.text,
    };
    let properties = vec![(key.to_owned(), value)];
    Some(Command::PutAccountProperties(PutProperties { properties }))
}

/// The call that writes such a value, or removes it.
pub(crate) fn password_policy_call(value: Option<&[u8]>) -> Option<Command> {
    Some(match value {
        Some(bytes) => {
            let policy = from_message(&v1::PasswordPolicy::decode(bytes).ok()?);
            Command::UpdateAccountPasswordPolicy(policy)
        }
        None => Command::DeleteAccountPasswordPolicy(DeletePasswordPolicy),
    })
}

/// The call that writes such a value; what was never enabled is disabled. Enabling makes no new
/// keys then.
pub(crate) fn outbound_federation_call(value: Option<&[u8]>) -> Option<Command> {
    let message = value.map(v1::OutboundFederation::decode).transpose().ok()?;
    let Some(v1::OutboundFederation { issuer, enabled: true }) = message else {
        return Some(Command::DisableOutboundWebIdentityFederation(DisableOutboundFederation));
    };
    let (issuers, _account) = issuer.rsplit_once('/')?;
    let enable = EnableOutboundFederation { issuers: Some(issuers.to_owned()), keys: Vec::new() };
    Some(Command::EnableOutboundWebIdentityFederation(enable))
}

/// The call that gives a guard rail the tag that a place is for, or takes it away.
pub(crate) fn scp_tag_call(place: &str, tag: Option<&v1::Tag>) -> Option<crate::Command> {
    let (owner, fold) = place.split_once(' ')?;
    let owner = owner.to_owned();
    Some(match tag {
        Some(v1::Tag { key, value }) => {
            let tags = vec![Tag { key: key.parse().ok()?, value: value.parse().ok()? }];
            crate::Command::TagGuardRail(AddTags { owner, tags })
        }
        None => {
            let keys = vec![fold.parse().ok()?];
            crate::Command::UntagGuardRail(RemoveTags { owner, keys })
        }
    })
}

/// The call after which a guard rail, or full access if `id` is empty, is attached to a place or
/// is not.
pub(crate) fn scp_edge_call(
    identity: &dyn Merged,
    (place, id): (Entity, &str),
    is_attached: bool,
) -> Option<Command> {
    let id = if id.is_empty() { FULL_ACCESS } else { id }.to_owned();
    let edge = ScpEdge { id, target: target_at(identity, place)? };
    let call = if is_attached { Command::AttachGuardRail } else { Command::DetachGuardRail };
    Some(call(edge))
}

/// The call that deletes a role with this path.
pub(crate) fn role_deletion(name: RoleName, path: &str) -> Command {
    if is_linked(path) {
        return Command::DeleteServiceLinkedRole(DeleteServiceLinkedRole { name });
    }
    Command::DeleteRole(DeleteRole { name })
}
