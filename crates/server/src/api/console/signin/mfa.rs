//! The second-factor pages: the prompt at sign-in, and adding an authenticator app or a passkey.

use aws_api::Service;
use data_encoding::{BASE64, BASE64URL_NOPAD};
use identity::{
    Command, Principal,
    console::{
        enrolment::abandoned_device,
        login::{Factor, Pending},
        passkey::{self, Passkey, RegisterPasskey, VerifiedPasskey},
    },
};
use model::Secret;
use serde_json::json;
use web_console::{Failure, Response, url};

use super::{
    Handled, Visit, current, enter, in_field, page,
    password::{help, proceed},
    submit,
};
use crate::{
    authn::webauthn::{Expected, PasskeyResponse},
    authz,
    runtime::{clock, random},
};

const CREDENTIALS: &str = "/console/credentials";

/// Returns a sign-in that awaits its second factor, and its form.
pub(super) async fn prompt(visit: &Visit, token: &str) -> Result<(Pending, Response), Failure> {
    let pending = visit.services.sign_in.pending(token).await?;
    let pending =
        pending.ok_or_else(|| Failure::new(403, "The sign-in has expired. Start again."))?;
    let transports = pending.passkeys.iter().map(|it| it.credential.transports.join(","));
    let data = json!({
        "pending": token,
        "has_totp": pending.has_totp,
        "challenge": pending.challenge,
        "passkeys": credential_ids(&pending.passkeys),
        "transports": Vec::from_iter(transports),
        "help": help(visit, &pending.caller.account.to_string()).await,
    });
    Ok((pending, Response::page("signin/second_factor.html", data)))
}

pub(super) async fn verify(visit: &Visit) -> Handled {
    let token = visit.fields.get("pending");
    let (pending, form) = match prompt(visit, token).await {
        Ok(opened) => opened,
        Err(failure) => return Ok(page("signin/user.html").with_failure(&failure)),
    };
    submit(form, async {
        let factor = if visit.fields.has("passkey") {
            Factor::Passkey(verify_passkey(visit, &pending))
        } else {
            Factor::Code(Secret::new(code(visit, "code")))
        };
        let step = visit.services.sign_in.second_factor(&visit.context, (token, &pending), factor);
        proceed(visit, step.await?).await
    })
    .await
}

pub(super) async fn add_form(visit: &Visit) -> Handled {
    let session = current(visit)?;
    let read = visit.services.sign_in.read(|node| {
        let sealing = (clock::wall(), &random::entropy(), node.keys());
        (
            passkey::usable(node.identity(), &session.caller),
            passkey::challenge(&session.session_id, sealing),
        )
    });
    let (own, challenge) = read.await?;
    Ok(page("signin/mfa.html").with("passkeys", credential_ids(&own)).with("challenge", challenge))
}

pub(super) async fn create_totp(visit: &Visit) -> Handled {
    let name = device_name(visit).await?;
    submit(add_form(visit).await?.with("device", &*name), async {
        own_name(visit)?;
        let caller = visit.signed_in()?;
        let earlier =
            visit.services.sign_in.read(|node| abandoned_device(node.identity(), caller, &name));
        // The node shows a seed only once, so an enrolment that starts again needs a new device.
        if let Some(serial) = earlier.await? {
            let parameters = [("SerialNumber", serial.as_str())];
            let called = visit.call(caller, Service::Iam, "DeleteVirtualMFADevice", &parameters);
            called.await.map_err(|failure| in_field("name", failure))?;
        }
        let parameters = [("VirtualMFADeviceName", name.as_str())];
        let called =
            visit.call(visit.signed_in()?, Service::Iam, "CreateVirtualMFADevice", &parameters);
        let called = called.await.map_err(|failure| in_field("name", failure))?;
        let device = &called.result["VirtualMFADevice"];
        let seed =
            BASE64.decode(device["Base32StringSeed"].as_str().unwrap_or_default().as_bytes());
        // The API shows the seed once, so the form carries it through failed attempts.
        let form = json!({
            "serial": device["SerialNumber"],
            "next": visit.fields.get("next"),
            "qr": device["QRCodePNG"],
            "seed": String::from_utf8_lossy(&seed.unwrap_or_default()),
        });
        Ok(page("signin/totp.html").with("form", form).with_written(called.token))
    })
    .await
}

pub(super) async fn enable_totp(visit: &Visit) -> Handled {
    submit(page("signin/totp.html"), async {
        let parameters = [
            ("SerialNumber", visit.fields.get("serial")),
            ("UserName", &own_name(visit)?),
            ("AuthenticationCode1", &code(visit, "code1")),
            ("AuthenticationCode2", &code(visit, "code2")),
        ];
        let called = visit.call(visit.signed_in()?, Service::Iam, "EnableMFADevice", &parameters);
        let token = called.await.map_err(|failure| in_field("code1", failure))?.token;
        Ok(added(visit, "authenticator app").await?.with_written(token))
    })
    .await
}

pub(super) async fn cancel_totp(visit: &Visit) -> Handled {
    let parameters = [("SerialNumber", visit.fields.get("serial"))];
    let called =
        visit.call(visit.signed_in()?, Service::Iam, "DeleteVirtualMFADevice", &parameters);
    let back = if visit.fields.has("name") || current(visit)?.must_add_mfa() {
        url(super::ADD_MFA, &[("next", visit.fields.get("next"))])
    } else {
        CREDENTIALS.to_owned()
    };
    Ok(Response::redirect(back).with_written(called.await?.token))
}

pub(super) async fn add_passkey(visit: &Visit) -> Handled {
    submit(add_form(visit).await?, async {
        own_name(visit)?;
        let session = current(visit)?;
        let label = visit.fields.get("label").trim().parse().map_err(|_| {
            Failure::in_field("label", "Use 1 to 64 letters, digits and characters from +=,.@_-")
        })?;
        let refused = |cause| Failure::new(400, format!("The passkey was refused: {cause}."));
        let response = PasskeyResponse::parse(visit.fields.get("passkey")).map_err(refused)?;
        let challenge = &response.challenge();
        let is_own = visit.services.sign_in.read(|node| {
            passkey::is_challenge(challenge, &session.session_id, (clock::wall(), node.keys()))
        });
        if !is_own.await? {
            return Err(refused("its challenge is from another session, or over 15 minutes old"));
        }
        let (credential, sign_count) =
            response.register(Expected { origin: &visit.origin(), challenge }).map_err(refused)?;
        let command = Command::RegisterPasskey(RegisterPasskey { label, credential, sign_count });
        let token = visit.services.sign_in.change(&visit.context, &session.caller, command).await?;
        Ok(added(visit, "passkey").await?.with_written(token))
    })
    .await
}

/// Confirms a new device. In an enrolment, the device also completes the sign-in.
async fn added(visit: &Visit, noun: &str) -> Handled {
    let session = current(visit)?;
    let notice = format!("The {noun} is added. Use it at your next sign-in.");
    if !session.must_add_mfa() {
        return Ok(Response::redirect(CREDENTIALS).with_notice(notice));
    }
    let cookie = visit.services.sign_in.read(|node| {
        session.with_first_device(node.identity(), (clock::wall(), &random::entropy(), node.keys()))
    });
    let cookie = cookie.await?;
    Ok(enter(visit, cookie.as_ref().map_or("", |cookie| cookie.expose())).with_notice(notice))
}

/// Returns the typed name. It gets the user's name as a prefix if the user may manage only such
/// devices.
async fn device_name(visit: &Visit) -> Result<String, Failure> {
    let (session, typed) = (current(visit)?, visit.fields.get("name").trim());
    let (caller, prefixed) = (&session.caller, format!("{}-{typed}", session.name));
    let needs_prefix = visit.services.sign_in.read(|node| {
        let may_manage = |name: &str| {
            let arn = format!("arn:aws:iam::{}:mfa/{name}", caller.account);
            ["iam:CreateVirtualMFADevice", "iam:DeleteVirtualMFADevice"].iter().all(|action| {
                authz::authorize(node, caller, &visit.context, action, &arn, clock::wall()).is_ok()
            })
        };
        !typed.is_empty() && !may_manage(typed) && may_manage(&prefixed)
    });
    Ok(if needs_prefix.await? { prefixed } else { typed.to_owned() })
}

fn verify_passkey(visit: &Visit, pending: &Pending) -> Option<VerifiedPasskey> {
    let response = PasskeyResponse::parse(visit.fields.get("passkey")).ok()?;
    let expected = Expected { origin: &visit.origin(), challenge: &pending.challenge };
    pending.passkeys.iter().find_map(|Passkey { device, credential }| {
        let sign_count = response.assert(expected, credential).ok()?;
        Some(VerifiedPasskey { device: *device, sign_count })
    })
}

/// Returns the caller's `UserName` for MFA calls. The root user gives its account id.
fn own_name(visit: &Visit) -> Result<String, Failure> {
    let session = current(visit)?;
    match session.caller.principal {
        Principal::Root => Ok(session.caller.account.to_string()),
        Principal::User(_) => Ok(session.name.clone()),
        Principal::Role(_) => Err(Failure::new(400, "A role cannot have an MFA device.")),
    }
}

/// Authenticator apps show a code with a space in the middle.
fn code(visit: &Visit, field: &str) -> String {
    visit.fields.get(field).split_whitespace().collect()
}

fn credential_ids(passkeys: &[Passkey]) -> Vec<String> {
    passkeys.iter().map(|passkey| BASE64URL_NOPAD.encode(&passkey.credential.id)).collect()
}
