//! The pages that change a running session: signing out and switching roles.

use aws_api::Service;
use identity::{
    Command,
    console::{login::find_account, session::SignOut},
};
use web_console::{Failure, Response};

use super::{Handled, SIGN_IN, Visit, current, enter, page, refused, submit, with_session};
use crate::runtime::{clock, random};

pub(super) async fn sign_out(visit: &Visit) -> Handled {
    let (scope, notice) = if visit.fields.has("everywhere") {
        (SignOut::Everywhere, "You are signed out of all browsers.")
    } else {
        (SignOut::ThisSession, "You are signed out.")
    };
    let (caller, command) = (&current(visit)?.original, Command::ConsoleLogout(scope));
    let response = match visit.services.sign_in.change(&visit.context, caller, command).await {
        Ok(token) => Response::redirect(SIGN_IN).with_notice(notice).with_written(token),
        Err(error) => {
            let message = format!("Only this browser is signed out: {}", error.api.message);
            Failure::new(error.api.status, message).into()
        }
    };
    Ok(with_session(response, ""))
}

pub(super) async fn switch_form(_: &Visit) -> Handled {
    Ok(page("signin/switch_role.html"))
}

/// AWS: a switch always uses the permissions of the principal that signed in.
pub(super) async fn switch_role(visit: &Visit) -> Handled {
    submit(page("signin/switch_role.html"), async {
        let (session, sign_in) = (current(visit)?, &visit.services.sign_in);
        let typed = visit.fields.get("account").trim();
        let account = sign_in.read(|node| find_account(node.accounts(), typed)).await;
        let account = account?.map_or("0".repeat(12), |id| id.to_string());
        let role = visit.fields.get("roleName").trim().trim_start_matches('/');
        let name = session.switched_from.as_ref().unwrap_or(&session.name);
        // A session name has at least two characters, and no slash or space.
        let name = format!("{:_<2}", name.rsplit('/').next().unwrap_or_default().replace(' ', ""));
        let arn = format!("arn:aws:iam::{account}:role/{role}");
        let parameters = [("RoleArn", &*arn), ("RoleSessionName", &name)];
        let called = visit.call(&session.original, Service::Sts, "AssumeRole", &parameters).await;
        // The message repeats the typed text, so that it does not reveal an alias's account.
        let called = called.map_err(|failure| Failure {
            message: failure.message.replace(&arn, &format!("arn:aws:iam::{typed}:role/{role}")),
            ..failure
        })?;
        let member = |name| called.result["Credentials"][name].as_str().unwrap_or_default();
        let cookie = sign_in.read(|node| {
            let sealing = (clock::wall(), &random::entropy(), node.keys());
            session.switch_role(sealing, member("SessionToken"), member("AccessKeyId"))
        });
        let cookie = cookie.await?.map_err(refused)?;
        Ok(enter(visit, cookie.expose()).with_written(called.token))
    })
    .await
}

pub(super) async fn switch_back(visit: &Visit) -> Handled {
    let (session, entropy) = (current(visit)?, random::entropy());
    let cookie = visit.services.sign_in.read(|node| session.switch_back(node.keys(), &entropy));
    Ok(enter(visit, cookie.await?.map_err(refused)?.expose()))
}
