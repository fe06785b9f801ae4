//! Deletes a new credential whose secret the caller will never see.
//!
//! When the wait after a write fails, the caller gets an error instead of the result. The caller
//! can read most results again, but a secret is shown only once and must not travel in an error.

use identity::{
    Caller, Command, Reply, RequestContext,
    credentials::{
        access_key::DeleteAccessKey,
        instance::RevokeInstance,
        mfa_device::{DeleteVirtualMfaDevice, SerialNumber},
        service_credential::OneServiceCredential,
    },
};

use super::{Guard, Refused};
use crate::engine::handle::{Execute, Executed};

/// Deletes the credential in `reply`, if it has one, and adds the outcome to the error. The
/// deletion has the call's request id, and the call's audit record has the error's text.
pub(super) async fn withdraw(
    guard: &Guard,
    (caller, context, request_id): (Caller, RequestContext, String),
    reply: &Reply,
    refused: &mut Refused,
) {
    let message = &mut refused.error.message;
    if let Reply::ResetServiceSpecificCredential(_) = reply {
        *message += ". The old password is invalid and the new one is lost: reset it again";
    }
    let Some((name, command)) = deletion(reply) else { return };
    // The caller may lack the permission, and a service control policy may deny it to the root.
    for caller in [guard.cluster.as_node(caller.account), caller] {
        let (request, request_id) = (context.clone(), request_id.clone());
        let execute = Execute { caller, request, request_id, command: command.clone() };
        // Shutdown ends waits, so this deletion must run when `Guard::execute` already refuses.
        if let Ok(Ok(Executed::Done(answer))) = guard.cluster.core.execute(execute).await {
            *message += &format!(". The node deleted {name} again, so the call can be repeated");
            refused.token = Some(answer.token);
            return;
        }
    }
    *message += &format!(". The secret of {name} is lost: delete it, then repeat the call");
}

/// Returns true if a failed wait would lose a secret of this reply.
pub(super) fn has_secret(reply: &Reply) -> bool {
    matches!(reply, Reply::ResetServiceSpecificCredential(_)) || deletion(reply).is_some()
}

fn deletion(reply: &Reply) -> Option<(String, Command)> {
    if let Reply::CreateAccessKey(key) = reply {
        let delete = DeleteAccessKey { user: key.user.clone(), key_id: key.id.to_string() };
        return Some((format!("access key {}", key.id), Command::DeleteAccessKey(delete)));
    }
    if let Reply::CreateServiceSpecificCredential(new) = reply {
        let (user, id) = (Some(new.credential.user.clone()), new.credential.id.clone());
        let name = format!("credential {id}");
        let delete = OneServiceCredential { user, id };
        return Some((name, Command::DeleteServiceSpecificCredential(delete)));
    }
    if let Reply::RegisterInstance(new) = reply {
        let revoke = RevokeInstance { name: new.instance.id.as_str().parse().ok()? };
        return Some((format!("instance {}", new.instance.name), Command::RevokeInstance(revoke)));
    }
    let Reply::CreateVirtualMFADevice(device) = reply else { return None };
    let delete = DeleteVirtualMfaDevice { serial: SerialNumber(device.serial.to_string()) };
    Some((format!("MFA device {}", device.serial), Command::DeleteVirtualMFADevice(delete)))
}
