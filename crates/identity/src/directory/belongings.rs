//! Names everything that goes with the deletion of a user or group, for its audit record.

use std::collections::BTreeMap;

use model::AccountId;

use super::{Kind, Subject};
use crate::{
    Read, Reader,
    credentials::mfa_device,
    iam::{attachment, boundary, group, inline},
    state::{
        entity::Entity,
        field::{LOGIN_PROFILE, SERVICE_CREDENTIAL, SIGNING_CERTIFICATE, SSH_PUBLIC_KEY},
    },
};

/// Returns the names and ids under the parameters that IAM's own removals have for them. It checks
/// no permission.
pub fn belongings(
    identity: &dyn Reader,
    account: AccountId,
    Subject { kind, id }: Subject,
) -> BTreeMap<&'static str, Vec<String>> {
    let (entity, name) = (Entity { account, id }, |it: Entity| identity.face(it).name);
    let attached = attachment::all(identity, entity, |_| true).into_iter();
    let inline = inline::all(identity, entity).into_iter();
    let devices = mfa_device::of(identity, entity);
    let has_password = identity.read(&LOGIN_PROFILE, entity).is_possible();
    let keys = identity.index().sources(account, id);
    let mut all = BTreeMap::from([
        match kind {
            Kind::User => ("accessKeyId", keys.map(|key| key.to_string()).collect()),
            Kind::Group => ("userName", group::members(identity, entity).map(name).collect()),
        },
        ("groupName", group::groups(identity, entity).into_iter().map(name).collect()),
        ("policyArn", attached.map(|(_, (_, policy))| policy.arn).collect()),
        ("policyName", inline.map(|(_, (name, _))| name).collect()),
        ("permissionsBoundary", Vec::from_iter(boundary::shown(identity, entity))),
        ("loginProfile", Vec::from_iter(has_password.then(|| name(entity)))),
        ("serialNumber", devices.map(|device| identity.face(device).arn.to_string()).collect()),
        ("sSHPublicKeyId", ids(identity.read_all(&SSH_PUBLIC_KEY, entity))),
        ("certificateId", ids(identity.read_all(&SIGNING_CERTIFICATE, entity))),
        ("serviceSpecificCredentialId", ids(identity.read_all(&SERVICE_CREDENTIAL, entity))),
    ]);
    all.retain(|_, names| !names.is_empty());
    all.values_mut().for_each(|names| names.sort());
    all
}

fn ids<M>(credentials: Vec<(Box<str>, Read<M>)>) -> Vec<String> {
    credentials.into_iter().map(|(id, _)| id.into()).collect()
}
