//! Selects the way to keep a side: by a set of permissions, or by the call that writes it.

use model::UniqueIdKind;

use super::{CREATE_KEY, ConflictKind, Slot, Way, call};
use crate::{Merged, credentials::api_key, iam::service_linked_role::is_linked, merge::creation};

/// The fields that a directory keeps for a user or group.
const PROFILE: [ConflictKind; 4] = [
    ConflictKind::DirectoryProfile,
    ConflictKind::ExternalId,
    ConflictKind::DirectoryName,
    ConflictKind::DirectoryAttribute,
];

/// The way to have a value, `None` for a removal, in a slot.
pub(crate) fn way(identity: &dyn Merged, slot: &Slot<'_>, value: Option<&[u8]>) -> Option<Way> {
    let rights = match (slot.kind, slot.entity.id.kind()?, value.is_some()) {
        (kind, UniqueIdKind::DelegationRequest, _) => Some(of_delegation(kind)?),
        (ConflictKind::Existence, UniqueIdKind::Group, true) => {
            Some(&["iam:CreateGroup", "iam:AddUserToGroup"][..])
        }
        (ConflictKind::Existence, UniqueIdKind::Policy, true) => {
            Some(&["iam:CreatePolicy", "iam:CreatePolicyVersion"][..])
        }
        (ConflictKind::Existence, UniqueIdKind::InstanceProfile, true) => {
            Some(&["iam:CreateInstanceProfile"][..])
        }
        (ConflictKind::InstanceKey, _, true) if !is_maybe_removed(identity, slot) => {
            Some(&["iam:RegisterInstance", "iam:PassRole"][..])
        }
        (ConflictKind::PolicyVersion, UniqueIdKind::Policy, true) => {
            Some(&["iam:CreatePolicyVersion"][..])
        }
        (ConflictKind::ServiceCredential, UniqueIdKind::User, true)
            if !is_maybe_removed(identity, slot) =>
        {
            Some(&["iam:ResetServiceSpecificCredential"][..])
        }
        // Who may only change a profile does not bring one back.
        (ConflictKind::LoginProfile, UniqueIdKind::User, true)
            if is_maybe_removed(identity, slot) =>
        {
            Some(&["iam:CreateLoginProfile"][..])
        }
        (ConflictKind::LoginProfile, UniqueIdKind::User, true) => {
            Some(&["iam:UpdateLoginProfile"][..])
        }
        (ConflictKind::LoginProfile, UniqueIdKind::Root, true)
            if is_any_doubted(identity, slot) =>
        {
            Some(&["iam:CreateLoginProfile"][..])
        }
        (kind, UniqueIdKind::Group, _) if PROFILE.contains(&kind) => Some(&["iam:UpdateGroup"][..]),
        (kind, ..) if PROFILE.contains(&kind) => Some(&["iam:UpdateUser"][..]),
        (ConflictKind::UserDisabled, ..) => Some(&["iam:UpdateUser"][..]),
        (ConflictKind::GuardRail, _, true) if is_maybe_removed(identity, slot) => {
            Some(&["organizations:CreatePolicy"][..])
        }
        (ConflictKind::TokenKey, _, true) => Some(&["iam:EnableOutboundWebIdentityFederation"][..]),
        (ConflictKind::TokenKey, _, false) => {
            Some(&["iam:DisableOutboundWebIdentityFederation"][..])
        }
        _ => None,
    };
    let rights = value.and_then(|_| of_creation(identity, slot)).or(rights);
    if let Some(actions) = rights {
        if api_key::is_operations_record(&slot.key(), value) {
            return Some(Way::Rights(of_operations_key(actions)));
        }
        return Some(Way::Rights(actions));
    }
    let call = call(identity, slot, value).map(|command| Way::Call(Box::new(command)));
    call.or_else(|| of_first_value(identity, slot).filter(|_| value.is_none()).map(Way::Rights))
}

/// Returns the actions that a caller needs to reject the doubted first value of a field that no
/// call empties.
fn of_first_value(identity: &dyn Merged, slot: &Slot<'_>) -> Option<&'static [&'static str]> {
    let (actions, has_owner): (&[&str], _) = match (slot.kind, slot.entity.id.kind()?) {
        (ConflictKind::Description, UniqueIdKind::Role) => {
            (&["iam:UpdateRoleDescription"], identity.can_act(slot.entity))
        }
        (ConflictKind::MaxSessionDuration, _) => {
            (&["iam:UpdateRole"], identity.can_act(slot.entity))
        }
        (ConflictKind::TokenVersion, _) => (&["iam:SetSecurityTokenServicePreferences"], true),
        _ => return None,
    };
    (has_owner && creation::may_stay(identity, &slot.key())).then_some(actions)
}

/// Adds the action that the secret of an API key for operations needs.
fn of_operations_key(actions: &[&str]) -> &'static [&'static str] {
    match actions {
        ["iam:ResetServiceSpecificCredential"] => {
            &["iam:ResetServiceSpecificCredential", CREATE_KEY]
        }
        _ => &["iam:CreateServiceSpecificCredential", CREATE_KEY],
    }
}

/// Returns the actions that a caller needs to keep a doubted creation, or to reject a doubted
/// deletion.
fn of_creation(identity: &dyn Merged, slot: &Slot<'_>) -> Option<&'static [&'static str]> {
    use ConflictKind::{AccessKey, Existence, ServiceCredential};
    let actions: &[&str] = match (slot.kind, slot.entity.id.kind()?) {
        (Existence, UniqueIdKind::User) => &["iam:CreateUser"],
        (Existence, UniqueIdKind::Role) if !is_linked(&identity.face(slot.entity).path) => {
            &["iam:CreateRole"]
        }
        (Existence, UniqueIdKind::OidcProvider) => &["iam:CreateOpenIDConnectProvider"],
        (Existence, UniqueIdKind::SamlProvider) => &["iam:CreateSAMLProvider"],
        (Existence, UniqueIdKind::Instance) => &["iam:RegisterInstance", "iam:PassRole"],
        (Existence, UniqueIdKind::MfaDevice) => &["iam:CreateVirtualMFADevice"],
        (Existence, UniqueIdKind::ServerCertificate) => &["iam:UploadServerCertificate"],
        (ConflictKind::InstanceKey, _) => &["iam:RegisterInstance", "iam:PassRole"],
        (ConflictKind::MfaOwner, _) => &["iam:EnableMFADevice"],
        (ConflictKind::SamlPrivateKey, _) => &["iam:UpdateSAMLProvider"],
        (ConflictKind::SigningCertificate, _) => &["iam:UploadSigningCertificate"],
        (ConflictKind::SshPublicKey, _) => &["iam:UploadSSHPublicKey"],
        (AccessKey, _) => &[CREATE_KEY],
        (ServiceCredential, _) => &["iam:CreateServiceSpecificCredential"],
        _ => return None,
    };
    creation::may_stay(identity, &slot.key()).then_some(actions)
}

/// The right to write a side of a delegation request. Who takes it on and who approves it does so
/// anew: nobody chooses that another did.
fn of_delegation(kind: ConflictKind) -> Option<&'static [&'static str]> {
    let made =
        [ConflictKind::Existence, ConflictKind::DelegationRequest, ConflictKind::DelegatedPolicy];
    if kind == ConflictKind::DelegationNotes {
        return Some(&["iam:UpdateDelegationRequest"]);
    }
    made.contains(&kind).then_some(&["iam:CreateDelegationRequest"])
}

/// Whether one of a slot's sides is a removal.
fn is_maybe_removed(identity: &dyn Merged, slot: &Slot<'_>) -> bool {
    identity.slot(&slot.key()).iter().any(|sibling| sibling.value.is_none())
}

fn is_any_doubted(identity: &dyn Merged, slot: &Slot<'_>) -> bool {
    let key = slot.key();
    identity
        .slot(&key)
        .iter()
        .any(|sibling| identity.doubts().doubter(&key, &sibling.dot).is_some())
}
